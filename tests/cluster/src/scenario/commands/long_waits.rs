//! Commands that must wait for long, because of the timeout of the device or a slow arbiter.

use crate::arbiters::addresses;
use crate::cluster::Cluster;
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::interrupt;
use crate::scenario::steps::administrator::run_tool;
use crate::scenario::steps::commands::{
    back_up_arbiter, expect_partitions, expect_state, on_node, quick_token, split,
    start_without_device,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::slow_link::SlowLink;
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "command-long-timeout",
            "with a timeout of 40 s, join --take-over waits until the vote of the lost arbiter must have ended",
            only_ours(long_timeout),
        )
        .release_only(),
        Scenario::new(
            "command-slow-arbiter",
            "arbiters set fails on the first node if the new arbiter is too slow, and the earlier list comes back",
            only_ours(slow_arbiter),
        )
        .release_only(),
    ]
}

fn long_timeout(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined_with(cluster, "timeout: 40000\nsync_timeout: 90000\n", "")?;
        let stop = "systemctl stop corosync-qdevice && systemctl stop corosync";
        run_tool(cluster, cluster.node(2)?.host(), stop)?;
        let stop = "systemctl stop corosync-qnetd";
        run_tool(cluster, cluster.qnetd_host(), stop)?;
        let new = addresses(2)[1];
        let second = cluster.add_host("second", new)?;
        let token = quick_token(cluster, &second, CLUSTER, &new.to_string())?;
        let output = on_first_node(cluster, &format!("join {token} --take-over --yes"))?;
        ensure!(output.ends_with("exit code 0\n"), "{output}");
        expect_partitions(cluster, &[1], &[], &[1])
    })
}

fn slow_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined_with(cluster, "timeout: 3000\n", "connect_timeout: 10000\n")?;
        // The slow link leads to the first arbiter, so the nodes must leave that one.
        let other = addresses(2)[1];
        let second = cluster.add_host("second", other)?;
        let restore = back_up_arbiter(cluster)?;
        let start = format!("mkdir -p qnetd && {restore} && systemctl start corosync-qnetd");
        run_tool(cluster, &second, &start)?;
        let set = format!("arbiters set {other}");
        on_node(cluster, 1, &set)?;
        expect_state(&on_node(cluster, 2, &set)?, "voting")?;

        let link = SlowLink::start(cluster)?;
        link.set_round_trip(1_400)?;
        let output = on_first_node(cluster, &format!("arbiters set {}", SlowLink::ADDRESS))?;
        ensure!(
            output.contains("does not reply within this node's timeout, so")
                && output.ends_with("exit code 4\n"),
            "{output}"
        );
        expect_state(&on_node(cluster, 1, &set)?, "voting")?;
        split(cluster, &[1], &[2], &[1])
    })
}

/// Starts two nodes with these lines in the sections `device` and `net`, and lets them join the
/// arbiter.
fn start_joined_with(cluster: &Cluster, device: &str, net: &str) -> Result<()> {
    let net = format!("net {{\nhost: {QNETD}\nalgorithm: ffsplit\n{net}}}\n");
    let device = format!("device {{\nmodel: net\nvotes: 1\n{device}{net}}}\n");
    start_without_device(cluster, &device)?;
    let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
    on_node(cluster, 1, &format!("join {token}"))?;
    expect_state(&on_node(cluster, 2, &format!("join {token}"))?, "voting")
}

/// Runs a command of `corosync-qdevice-tool` that may take longer than other tools. Its output ends
/// with the exit code.
fn on_first_node(cluster: &Cluster, arguments: &str) -> Result<String> {
    let (host, file) = (cluster.node(1)?.host(), "/var/lib/corosync/output");
    let command = format!("corosync-qdevice-tool {arguments}; echo exit code $?");
    host.write(file, "")?;
    run_tool(
        cluster,
        host,
        &format!("({command}) >{file} 2>&1 </dev/null &"),
    )?;
    interrupt::until(arguments, Duration::from_secs(240), || {
        Ok(Some(host.read(file)?).filter(|output| output.contains("exit code")))
    })
}
