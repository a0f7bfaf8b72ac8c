//! TLS settings of a node and its arbiter that do not work together, and changes of them.

use super::wait_for;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::Tls;
use crate::interrupt;
use crate::keys::enrol;
use crate::program::Side;
use crate::scenario::steps::arbiters::{
    CERTIFICATES, OLD, boot, reload, restart_arbiter, with_arbiter,
};
use crate::scenario::steps::doctor::{examine, wait_for_exclusion};
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::NodeId;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "tls-mismatch",
            "a node retries and names TLS settings that differ, and never falls back",
            mismatch,
        ),
        Scenario::new(
            "tls-switch",
            "the nodes change from tls: off to required and back, one at a time, and stay quorate",
            switch,
        )
        .release_only(),
        Scenario::new(
            "tls-arbiter-on",
            "the arbiter is restarted from -s off to -s on while node 2 is off",
            arbiter_turns_tls_on,
        )
        .release_only(),
    ]
}

fn mismatch(stage: &Stage<'_>) -> Result<Outcome> {
    // A C node exits instead.
    if stage.pairing.qdevice == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    let mut conf = with_arbiter(OLD, Tls::Off);
    conf.nodes = vec![NodeId(1)];
    stage.with_cluster(conf, |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "req"])?;
        cluster.start_cluster()?;
        expect_mismatch(
            cluster,
            "has tls: off, but the arbiter is running with -s req",
            "run corosync-qnetd-tool token test --host 10.77.0.100 --add on the arbiter host",
        )?;
        set_tls(cluster, 1, Tls::Required)?;
        expect_health(cluster)?;

        let turn_on = "restart corosync-qnetd on 10.77.0.100 with -s on";
        restart_arbiter(cluster, &["-s", "off"])?;
        let settings = "has tls: required, but the arbiter is running with -s off";
        expect_mismatch(cluster, settings, turn_on)?;
        restart_arbiter(cluster, &["-s", "on"])?;
        expect_health(cluster)?;

        set_tls(cluster, 1, Tls::On)?;
        cluster.stop_node(1)?;
        restart_arbiter(cluster, &["-s", "off"])?;
        cluster.start_node(1)?;
        let settings = "has tls: on and has used this arbiter with TLS before";
        expect_mismatch(cluster, settings, turn_on)?;
        set_tls(cluster, 1, Tls::Off)?;
        expect_health(cluster)
    })
}

/// Checks that both logs, `status` and `doctor` name the settings, and that the node has no vote.
fn expect_mismatch(cluster: &mut Cluster, settings: &str, fix: &str) -> Result<()> {
    wait_for_exclusion(cluster, cluster.node(1)?, "tls-differs", &[settings, fix])?;
    if cluster.pairing().qnetd == Side::Ours {
        wait_for(cluster.qnetd()?.output(), settings)?;
    }
    let goal = "no vote without a connection";
    let votes = cluster.votes();
    votes.settle(goal, EVENT_TIMEOUT, |now| now.node(1).total == 1)?;

    // Without the daemon, the doctor depends on its own test connection.
    cluster.check()?;
    let daemon = cluster.node_mut(1)?.take_qdevice()?;
    daemon.terminate()?;
    daemon.wait(EVENT_TIMEOUT)?;
    let found = examine(cluster, &["doctor"])?.stdout;
    ensure!(
        found.contains(settings) && !found.contains("accepts connections"),
        "{found}"
    );
    cluster.start_qdevice(1)
}

/// Waits for the vote. The arbiter must not take the tools' test connections for a mismatch.
fn expect_health(cluster: &Cluster) -> Result<()> {
    cluster.wait_for_all_votes()?;
    let log = cluster.qnetd()?.output();
    let start = fs::read_to_string(log)?.len();
    let found = examine(cluster, &["doctor"])?.stdout;
    ensure!(found.contains("accepts connections"), "{found}");
    // This tests whether the arbiter would accept a restarted daemon.
    examine(cluster, &["join", "--dry-run"])?;
    let text = fs::read_to_string(log)?;
    let new = text.get(start..).context("the log has shrunk")?;
    ensure!(!new.contains("when it learnt that"), "{new}");
    Ok(())
}

/// Changes `tls` on one node, reloads corosync.conf, and restarts the daemon of that node.
fn set_tls(cluster: &mut Cluster, id: u32, tls: Tls) -> Result<()> {
    cluster.note(format!("n{id} gets tls {tls:?}"));
    let mut conf = cluster.conf().clone();
    conf.device.tls = tls;
    cluster.node(id)?.configure(&conf)?;
    reload(cluster, id)?;
    cluster.restart_qdevice(id, Duration::ZERO)
}

/// Starts the nodes. They can agree on their arbiter only if it is ours.
fn start_nodes(cluster: &mut Cluster) -> Result<()> {
    if cluster.pairing().qnetd == Side::Ours {
        return boot(cluster);
    }
    cluster.start_cluster()?;
    cluster.wait_for_all_votes().map(drop)
}

fn switch(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "on"])?;
        start_nodes(cluster)?;
        let began = Moment::now();
        for (tls, verified) in [(Tls::Required, 2), (Tls::Off, 0)] {
            set_tls(cluster, 1, tls)?;
            // The node without a certificate is refused, and its lease ends meanwhile.
            interrupt::pause(cluster.conf().device.timeout * 2)?;
            set_tls(cluster, 2, tls)?;
            wait_for_verified_nodes(cluster, verified)?;
            cluster.wait_for_all_votes()?;
        }
        for id in cluster.ids() {
            let lost = time_inquorate(cluster, id, began);
            ensure!(lost.is_zero(), "node {id} had no quorum for {lost:?}");
        }
        Ok(())
    })
}

/// Waits until both nodes are connected, and this number of them is verified.
fn wait_for_verified_nodes(cluster: &Cluster, count: usize) -> Result<()> {
    let goal = format!("two nodes at the arbiter, {count} of them verified");
    interrupt::until(&goal, EVENT_TIMEOUT, || {
        let list = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l", "-v"])?;
        let found = |text: &str| list.stdout.matches(text).count();
        let is_reached = found("Node ID ") == 2 && found("certificate verified") == count;
        Ok(is_reached.then_some(()))
    })
}

fn arbiter_turns_tls_on(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::On), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "off"])?;
        start_nodes(cluster)?;
        cluster.stop_node(2)?;
        wait_for_survivor(cluster, 1)?;
        let began = Moment::now();
        restart_arbiter(cluster, &["-s", "on"])?;
        super::wait_for_verification(cluster)?;
        // A vote that the node has merely kept would have ended by then.
        interrupt::pause(cluster.conf().device.timeout * 2)?;
        wait_for_survivor(cluster, 1)?;
        outcome.add("node 1 without quorum", time_inquorate(cluster, 1, began));
        cluster.start_node(2)?;
        wait_for_verified_nodes(cluster, 2)?;
        cluster.wait_for_all_votes().map(drop)
    })
}
