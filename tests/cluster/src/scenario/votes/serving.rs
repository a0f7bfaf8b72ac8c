//! Tests that the half that serves keeps the vote, and that the other half gets it only when the
//! first has lost its quorum.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::network::Link;
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::partitions::{
    cut_from_arbiter, outlast_handover, split, wait_for_service,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours, total_overlap};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let partner_dies = |seconds: u64| {
        Scenario::new(
            format!("serving-partner-dies-{seconds:02}"),
            "a node of the half that serves dies; the name ends in the token timeout in seconds",
            move |stage| second_fault(stage, SecondFault::Death, seconds),
        )
    };
    let reboot = |seconds: u64| {
        Scenario::new(
            format!("serving-survivor-{seconds}"),
            "the tie-breaker's node reboots, and its cluster link comes late; the name ends in the seconds that it is off",
            move |stage| rebooted_node(stage, Duration::from_secs(seconds)),
        )
    };
    vec![
        partner_dies(30).release_only(),
        partner_dies(10),
        partner_dies(5),
        Scenario::new(
            "serving-switch-fails",
            "the nodes of the half that serves lose each other and the arbiter, with a long token timeout",
            only_ours(|stage| second_fault(stage, SecondFault::Isolation, 8)),
        ),
        reboot(3),
        reboot(7),
        Scenario::new(
            "serving-node-cut",
            "in a split, one node of the half that serves loses the arbiter: its partner serves on",
            partner_serves_on,
        ),
        Scenario::new(
            "serving-daemon-stopped",
            "the same with lms, while the daemon of that node is stopped",
            partner_serves_on_with_lms,
        ),
        Scenario::new(
            "serving-after-removal",
            "a node is removed while the daemon of another one does not run, and that one shuts down later",
            only_ours(removal_without_daemon),
        ),
        Scenario::new(
            "serving-corosync-leaves",
            "corosync of the other node leaves before its daemon, with a `sync_timeout` that is shorter than a lease",
            corosync_leaves,
        ),
        Scenario::new(
            "serving-loser-stuck",
            "a split with `wait_for_all`, while the daemon of a losing node is dead",
            only_ours(loser_is_stuck),
        ),
    ]
}

const SERVING: [u32; 2] = [1, 2];
const OTHERS: [u32; 2] = [3, 4];

/// Fault of the half that serves. Either leaves its corosync without the token.
#[derive(Debug, Clone, Copy)]
enum SecondFault {
    /// Node 1 dies, and node 2 still reaches the arbiter.
    Death,
    /// Both nodes lose their network.
    Isolation,
}

fn second_fault(stage: &Stage<'_>, fault: SecondFault, token_seconds: u64) -> Result<Outcome> {
    let token = Duration::from_secs(token_seconds);
    let conf = Conf {
        token,
        ..Conf::of_nodes(4, Device::default())
    };
    // A new ring takes `token` and `consensus`, which is 1.2 times as long.
    let timeout = EVENT_TIMEOUT + token * 22 / 10;
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        split(cluster, &SERVING, &OTHERS)?;
        wait_for_half(cluster, SERVING, OTHERS, timeout)?;
        let began = Moment::now();
        match fault {
            SecondFault::Death => crash(cluster, 1)?,
            SecondFault::Isolation => {
                cluster.isolate(Place::Node(1))?;
                cluster.isolate(Place::Node(2))?;
            }
        }
        let moved = wait_for_half(cluster, OTHERS, SERVING, timeout)?;
        outcome.add("other half in", moved.since(began));
        outcome.add("both for", total_overlap(cluster));
        Ok(())
    })
}

/// Node 1 wins ties, but node 2 has never lost its quorum.
fn rebooted_node(stage: &Stage<'_>, off: Duration) -> Result<Outcome> {
    let conf = Conf {
        token: Duration::from_secs(3),
        ..Conf::of_nodes(2, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let crashed = Moment::now();
        crash(cluster, 1)?;
        split(cluster, &[1], &[2])?;
        interrupt::pause((crashed + off).left())?;
        cluster.set_links(&[Place::Node(1)], Link::Up)?;
        cluster.start_node(1)?;
        // The first daemon is refused as a duplicate, and would wait for a random time.
        interrupt::pause(Duration::from_millis(500))?;
        cluster.restart_qdevice(1, Duration::ZERO)?;
        let decided = cluster
            .votes()
            .settle("node 2 is alone", EVENT_TIMEOUT, |now| {
                now.node(2).members.len() == 1 && !now.node(2).syncing
            })?;
        outcome.add("node 2 in", decided.since(crashed));
        cluster.heal()?;
        cluster.wait_for_all_votes()?;
        ensure_quorate_since(cluster, 2, crashed)
    })
}

fn partner_serves_on(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(4, Device::default()), |cluster, _| {
        let began = split_in_halves(cluster)?;
        cut_from_arbiter(cluster, &[1])?;
        outlast_handover(cluster)?;
        cluster.join(&[Place::Node(1)], &[Place::Qnetd])?;
        ensure_quorate_since(cluster, 2, began)?;
        wait_for_service(cluster, &SERVING)?;
        ensure_quorate_since(cluster, 2, began)
    })
}

fn partner_serves_on_with_lms(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(4, device), |cluster, _| {
        let began = split_in_halves(cluster)?;
        stop_daemon(cluster, 1)?;
        outlast_handover(cluster)?;
        ensure_quorate_since(cluster, 2, began)?;
        cluster.start_qdevice(1)?;
        wait_for_service(cluster, &SERVING)?;
        ensure_quorate_since(cluster, 2, began)
    })
}

/// The arbiter never hears the new list from node 2.
fn removal_without_daemon(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(3, Device::default()), |cluster, _| {
        cluster.boot()?;
        stop_daemon(cluster, 2)?;
        cluster.stop_node(3)?;
        cluster
            .votes()
            .settle("two members", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2], |status| {
                    status.members.len() == 2 && !status.syncing
                })
            })?;
        cluster.configure(Conf::of_nodes(2, Device::default()))?;
        let first = cluster.node(1)?.host();
        first.succeed("corosync-cfgtool", &["-R"])?;
        first.succeed("corosync-quorumtool", &["-e", "3"])?;
        cluster
            .votes()
            .settle("three votes", EVENT_TIMEOUT, |now| {
                now.node(1).expected == 3 && now.node(1).in_service()
            })?;
        stop_corosync_of_partner(cluster)
    })
}

/// The daemon cannot withdraw its vote, and so says no goodbye.
fn corosync_leaves(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        sync_timeout: Duration::from_secs(6),
        ..Device::with_default_times()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        cluster.boot()?;
        stop_corosync_of_partner(cluster)
    })
}

/// The ring of the losers forms only after `sync_timeout`. A winner that waited so long would never
/// become quorate again.
fn loser_is_stuck(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(4, Device::default())
    };
    stage.with_cluster(conf, |cluster, _| {
        cluster.boot()?;
        let began = Moment::now();
        cluster.node_mut(4)?.take_qdevice()?.kill()?;
        outlast_handover(cluster)?;
        split(cluster, &SERVING, &OTHERS)?;
        wait_for_half(cluster, SERVING, OTHERS, EVENT_TIMEOUT)?;
        ensure_quorate_since(cluster, 1, began)
    })
}

/// Stops corosync on node 2 while its daemon may still run. Node 1 must keep its quorum.
fn stop_corosync_of_partner(cluster: &mut Cluster) -> Result<()> {
    let began = Moment::now();
    let daemon = cluster.node_mut(2)?.take_qdevice().ok();
    let corosync = cluster.node_mut(2)?.take_corosync()?;
    corosync.terminate()?;
    corosync.wait(EVENT_TIMEOUT)?;
    cluster
        .votes()
        .settle("node 1 is alone", EVENT_TIMEOUT, |now| {
            now.node(1).members.len() == 1 && !now.node(1).syncing
        })?;
    drop(daemon);
    ensure_quorate_since(cluster, 1, began)
}

/// Starts the cluster and splits it. Returns a time at which the first half serves.
fn split_in_halves(cluster: &mut Cluster) -> Result<Moment> {
    cluster.boot()?;
    split(cluster, &SERVING, &OTHERS)?;
    wait_for_half(cluster, SERVING, OTHERS, EVENT_TIMEOUT)?;
    Ok(Moment::now())
}

/// Waits until the `winners` serve alone, and none of the `losers` claims quorum.
fn wait_for_half(
    cluster: &Cluster,
    winners: [u32; 2],
    losers: [u32; 2],
    timeout: Duration,
) -> Result<Moment> {
    let goal = format!("only {winners:?} are quorate");
    cluster.votes().settle(&goal, timeout, |now| {
        now.all(&winners, |status| {
            status.in_service() && status.members.len() == 2
        }) && now.all(&losers, |status| !status.claims_quorum())
    })
}

/// Cuts the power of a node. The arbiter does not hear of it.
fn crash(cluster: &mut Cluster, node: u32) -> Result<()> {
    cluster.isolate(Place::Node(node))?;
    cluster.kill_node(node)?;
    cluster.node(node)?.host().forget_connections()
}

fn stop_daemon(cluster: &mut Cluster, node: u32) -> Result<()> {
    let daemon = cluster.node_mut(node)?.take_qdevice()?;
    daemon.terminate()?;
    daemon.wait(EVENT_TIMEOUT)?;
    Ok(())
}

/// Fails if a node has told its applications at any time since `began` that it has no quorum.
fn ensure_quorate_since(cluster: &Cluster, node: u32, began: Moment) -> Result<()> {
    let since = cluster.votes().since(node, QuorumStatus::claims_quorum);
    ensure!(
        since.is_some_and(|since| since <= began),
        "node {node} has lost its quorum"
    );
    Ok(())
}
