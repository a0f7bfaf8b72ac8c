//! `join` on a working cluster that has `tls: off`.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, Conf, Device};
use crate::interrupt;
use crate::scenario::steps::administrator::{enrol_two_nodes, run_tool};
use crate::scenario::steps::commands::{
    STOP, conf_of, expect_no_change, expect_state, on_node, type_on,
};
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "command-tls",
            "join gives a cluster with tls: off certificates and TLS, but only with all nodes up",
            only_ours(without_certificates),
        ),
        Scenario::new(
            "command-tls-signed",
            "join turns on TLS for nodes that have unused certificates, as after pcs with tls=off",
            only_ours(with_certificates),
        )
        .release_only(),
        Scenario::new(
            "command-tls-required",
            "the fix of status brings back a cluster with tls: off that -s req has locked out",
            only_ours(locked_out),
        )
        .release_only(),
    ]
}

fn without_certificates(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        create_ca(cluster)?;
        start(cluster)?;
        let join = join_of(cluster, &format!("token {CLUSTER} --add"))?;
        type_on(cluster, 2, STOP)?;
        wait_for_survivor(cluster, 1)?;
        expect_no_change(cluster, 1, &join, "All nodes must be up to turn on TLS")?;
        // A stopped node may be a replacement, so it must not turn on TLS alone.
        let report = on_node(cluster, 2, &join)?.to_string();
        ensure!(report.contains("To turn on TLS"), "{report}");
        ensure!(conf_of(cluster, 2)?.contains("tls: off"), "{report}");
        cluster.wait_for_all_votes()?;

        let before = conf_of(cluster, 1)?;
        on_node(cluster, 1, &format!("{join} --dry-run"))?;
        ensure!(conf_of(cluster, 1)? == before, "a dry run has changed n1");
        turn_on(cluster, &join, "voting")
    })
}

fn with_certificates(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        enrol_two_nodes(cluster)?;
        start(cluster)?;
        let report = on_node(cluster, 1, "join")?.to_string();
        ensure!(report.contains("sets tls: off"), "{report}");
        let join = join_of(cluster, &proposed_token(cluster, "doctor")?)?;
        turn_on(cluster, &join, "voting")
    })
}

fn locked_out(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        create_ca(cluster)?;
        start(cluster)?;
        let require = "mount -t tmpfs none /etc/default \
            && echo 'COROSYNC_QNETD_OPTIONS=\"-s req\"' >/etc/default/corosync-qnetd \
            && systemctl restart corosync-qnetd";
        run_tool(cluster, cluster.qnetd_host(), require)?;
        let join = join_of(cluster, &proposed_token(cluster, "status")?)?;
        turn_on(cluster, &join, "waiting")
    })
}

fn create_ca(cluster: &Cluster) -> Result<String> {
    let command = "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256";
    run_tool(cluster, cluster.qnetd_host(), command)
}

fn start(cluster: &Cluster) -> Result<()> {
    let arbiter = cluster.qnetd_host();
    run_tool(cluster, arbiter, "systemctl start corosync-qnetd")?;
    for id in cluster.ids() {
        type_on(cluster, id, "systemctl start corosync-qdevice")?;
    }
    cluster.wait_for_all_votes().map(drop)
}

/// Waits until a command of node 1 proposes a token. Returns the arguments for the arbiter's tool.
fn proposed_token(cluster: &Cluster, command: &str) -> Result<String> {
    interrupt::until("a fix with a token", EVENT_TIMEOUT, || {
        let output = type_on(cluster, 1, &format!("corosync-qdevice-tool {command}; :"))?;
        let proposed = output
            .split_once("Fix: run corosync-qnetd-tool token ")
            .and_then(|(_, rest)| rest.split_once(" on the arbiter host, then run the printed"));
        Ok(proposed.map(|(arguments, _)| format!("token {arguments}")))
    })
}

/// Runs the arbiter's tool, and returns the arguments of the command that it prints.
fn join_of(cluster: &Cluster, arguments: &str) -> Result<String> {
    let command = format!("corosync-qnetd-tool {arguments}");
    let output = run_tool(cluster, cluster.qnetd_host(), &command)?;
    let last = output.lines().last().unwrap_or_default();
    let join = last.strip_prefix("corosync-qdevice-tool ");
    Ok(join.with_context(|| output.clone())?.to_owned())
}

/// Joins one node after the other. Both must then use TLS, and never have lost quorum. `between`
/// is the state after the first node.
fn turn_on(cluster: &Cluster, join: &str, between: &str) -> Result<()> {
    let began = Moment::now();
    expect_state(&on_node(cluster, 1, join)?, between)?;
    expect_state(&on_node(cluster, 2, join)?, "voting")?;
    cluster.wait_for_all_votes()?;
    let list = run_tool(cluster, cluster.qnetd_host(), "corosync-qnetd-tool -l -v")?;
    ensure!(list.matches("certificate verified").count() == 2, "{list}");
    for id in cluster.ids() {
        let conf = conf_of(cluster, id)?;
        ensure!(conf.contains("tls: required"), "{conf}");
        let outage = time_inquorate(cluster, id, began);
        ensure!(outage.is_zero(), "node {id} had no quorum for {outage:?}");
    }
    Ok(())
}
