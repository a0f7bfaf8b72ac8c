//! Reboots of arbiters and nodes. A reboot of an arbiter is a kill here, because it trusts no state
//! of an earlier boot.

use crate::arbiters::{Arbiters, Failure};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::arbiters::boot;
use crate::scenario::steps::partitions::{
    conf_with_wait_for_all, wait_for_connection, wait_for_no_quorum, wait_for_service,
};
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "reboot-after-shutdown",
            "lms, wait_for_all, default times: node 1 shuts down, the arbiter reboots 15 s later, and the quorum returns",
            only_ours(after_shutdown),
        ),
        Scenario::new(
            "reboot-after-cancel",
            "lms, wait_for_all: only node 2 boots, its wait is cancelled, the arbiter reboots, and the quorum returns",
            only_ours(after_cancel),
        ),
        Scenario::new(
            "reboot-in-turn",
            "wait_for_all, default times: node 1 is off, three arbiters reboot 2 s apart, and the quorum returns",
            only_ours(in_turn),
        ),
        Scenario::new(
            "reboot-rolling",
            "two nodes and three arbiters reboot with wait --safe between them, and the quorum stays",
            only_ours(rolling),
        ),
    ]
}

/// Longest time from the return of the vote to the return of the quorum.
const RETURN_TIME: Duration = Duration::from_secs(5);

fn conf_with_default_times(algorithm: Algorithm, arbiters: usize) -> Conf {
    Conf {
        device: Device {
            algorithm,
            host: Arbiters::host_names(arbiters),
            ..Device::with_default_times()
        },
        token: Duration::from_secs(3),
        ..conf_with_wait_for_all(2, algorithm)
    }
}

fn after_shutdown(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_default_times(Algorithm::Lms, 1),
        |cluster, outcome| {
            cluster.start_qnetd(&[])?;
            boot(cluster)?;
            cluster.stop_node(1)?;
            wait_for_service(cluster, &[2])?;
            interrupt::pause(Duration::from_secs(15))?;
            reboot_arbiter(cluster)?;
            let status = cluster.qdevice_tool(2, Side::Ours, &["status"])?.stdout;
            expect_quorum_with_vote(cluster, outcome)?;
            ensure!(status.contains("restarted, waiting about"), "{status}");
            Ok(())
        },
    )
}

fn after_cancel(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_wait_for_all(2, Algorithm::Lms),
        |cluster, outcome| {
            cluster.start_qnetd(&[])?;
            boot(cluster)?;
            cluster.stop_node(1)?;
            cluster.stop_node(2)?;
            cluster.start_node(2)?;
            wait_for_vote(cluster)?;
            interrupt::pause(Duration::from_secs(2))?;
            ensure!(
                !cluster.votes().present().node(2).claims_quorum(),
                "a ring that has never served has ended its wait"
            );
            let cancel = ["-s", "quorum.cancel_wait_for_all", "u8", "1"];
            cluster
                .node(2)?
                .host()
                .succeed("corosync-cmapctl", &cancel)?;
            wait_for_service(cluster, &[2])?;
            reboot_arbiter(cluster)?;
            expect_quorum_with_vote(cluster, outcome)
        },
    )
}

fn in_turn(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_default_times(Algorithm::FfSplit, 3),
        |cluster, outcome| {
            let mut arbiters = Arbiters::start(cluster, 3)?;
            cluster.start_cluster()?;
            cluster.wait_for_all_votes()?;
            cluster.stop_node(1)?;
            wait_for_service(cluster, &[2])?;
            let began = Moment::now();
            for index in 0..3 {
                interrupt::pause(Duration::from_secs(2))?;
                // The reboot outlasts the lease.
                arbiters.fail(cluster, index, Failure::Killed, Duration::from_secs(12))?;
            }
            ensure!(
                !time_inquorate(cluster, 2, began).is_zero(),
                "the reboots have not interrupted the vote"
            );
            expect_quorum_with_vote(cluster, outcome)?;
            outcome.add("without quorum", time_inquorate(cluster, 2, began));
            Ok(())
        },
    )
}

fn rolling(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_default_times(Algorithm::FfSplit, 3),
        |cluster, _| {
            let mut arbiters = Arbiters::start(cluster, 3)?;
            cluster.start_cluster()?;
            wait_until_safe(cluster, 1)?;
            // Each node leaves right after an arbiter has returned, which is when the vote is at
            // risk.
            for (index, leaving, staying) in [(0, 1, 2), (1, 2, 1), (2, 1, 2)] {
                let began = Moment::now();
                arbiters.kill(index)?;
                let early = cluster.qdevice_tool(leaving, Side::Ours, &["wait", "--safe", "12"])?;
                ensure!(
                    early.code != Some(0) && early.stdout.contains("is not connected"),
                    "{early:?}"
                );
                arbiters.start_again(cluster, index)?;
                wait_until_safe(cluster, leaving)?;
                cluster.stop_node(leaving)?;
                wait_for_service(cluster, &[staying])?;
                cluster.start_node(leaving)?;
                wait_until_safe(cluster, leaving)?;
                let lost = time_inquorate(cluster, staying, began);
                ensure!(lost.is_zero(), "node {staying} had no quorum for {lost:?}");
            }
            Ok(())
        },
    )
}

fn wait_until_safe(cluster: &Cluster, node: u32) -> Result<()> {
    let waited = cluster.qdevice_tool(node, Side::Ours, &["wait", "--safe", "25"])?;
    ensure!(waited.code == Some(0), "{waited:?}");
    Ok(())
}

/// Keeps the only arbiter off until node 2 has lost its quorum. Returns when that node has
/// reconnected.
fn reboot_arbiter(cluster: &mut Cluster) -> Result<()> {
    cluster.take_qnetd()?.kill()?;
    wait_for_no_quorum(cluster, &[2])?;
    cluster.start_qnetd(&[])?;
    wait_for_connection(cluster, 2)
}

fn wait_for_vote(cluster: &Cluster) -> Result<Moment> {
    cluster
        .votes()
        .settle("the vote of node 2", EVENT_TIMEOUT, |now| {
            now.node(2).has(Flag::Cast)
        })
}

fn expect_quorum_with_vote(cluster: &Cluster, outcome: &mut Outcome) -> Result<()> {
    let voted = wait_for_vote(cluster)?;
    let served = cluster
        .votes()
        .settle("the quorum of node 2", RETURN_TIME, |now| {
            now.node(2).in_service()
        })?;
    outcome.add("quorate after the vote", served.since(voted));
    Ok(())
}
