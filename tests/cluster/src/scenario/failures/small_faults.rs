//! Tests small faults after which the remaining node must stay quorate, and failures after which
//! only one half may be.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::partitions::{wait_for_service, wait_for_winner};
use crate::scenario::steps::timing::time_without_quorum;
use crate::scenario::{Outcome, Scenario, Stage, total_overlap};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "fault-qdevice-killed",
            "wait_for_all, one node left: its qdevice is killed and started again",
            |stage| last_node(stage, WaitForAll::Yes, kill_qdevice),
        ),
        Scenario::new(
            "fault-connection-reset",
            "one node left: a firewall resets its connection, and qnetd does not notice",
            |stage| last_node(stage, WaitForAll::No, reset_connection),
        ),
        Scenario::new(
            "fault-node-dies",
            "wait_for_all: a node dies while qnetd restarts",
            node_dies_while_server_restarts,
        ),
        Scenario::new(
            "fault-short-heartbeat",
            "net_heartbeat_interval_max=3000, in a split: the qdevice of the node with the vote is killed",
            |stage| match stage.pairing.qdevice {
                Side::Ours => holder_dies(stage, &["-f", "-S", SHORT_HEARTBEAT], None),
                // The C qdevice accepts a heartbeat that is too short for the timeout.
                Side::C => Ok(Outcome::LEFT_OUT),
            },
        )
        .release_only(),
        Scenario::new(
            "fault-cut-off-and-killed",
            "in a split: the node with the vote loses qnetd, and its qdevice is killed after 12 s",
            |stage| holder_dies(stage, &["-f"], Some(Duration::from_secs(12))),
        )
        .release_only(),
        Scenario::new(
            "fault-timeouts-differ",
            "device timeout of 30 s on node 1 and 10 s on node 2, in a split: node 1 loses qnetd, which crashes",
            timeouts_differ,
        )
        .release_only(),
        Scenario::new(
            "fault-node-lists-differ",
            "three of five nodes have loaded a list with a sixth, then the network splits between them and the others",
            node_lists_differ,
        )
        .release_only(),
        Scenario::new(
            "fault-kept-without-server",
            "lms, wait_for_all: node 1 has no qdevice when the network splits, and gets it back when node 2 has the vote but loses qnetd",
            kept_without_server,
        )
        .release_only(),
    ]
}

const SHORT_HEARTBEAT: &str = "net_heartbeat_interval_max=3000";

/// Lets a fault happen while node 1 is quorate only because of the device's vote. It must stay
/// quorate.
fn last_node(
    stage: &Stage<'_>,
    wait_for_all: WaitForAll,
    fault: fn(&mut Cluster) -> Result<()>,
) -> Result<Outcome> {
    let device = Device::with_default_times();
    let conf = Conf {
        wait_for_all,
        ..Conf::of_nodes(2, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.isolate(Place::Node(2))?;
        wait_for_service(cluster, &[1])?;
        let began = Moment::now();
        fault(cluster)?;
        interrupt::pause(cluster.conf().device.timeout * 2)?;
        add_outage(stage, cluster, outcome, began, SYNC)
    })
}

fn kill_qdevice(cluster: &mut Cluster) -> Result<()> {
    cluster.node_mut(1)?.take_qdevice()?.kill()?;
    interrupt::pause(Duration::from_millis(100))?;
    cluster.start_qdevice(1)
}

/// Ends the connection on node 1. The reset does not reach qnetd.
fn reset_connection(cluster: &mut Cluster) -> Result<()> {
    let drop_resets = |what: &str| {
        let rule = [what, "OUTPUT", "-p", "tcp", "--tcp-flags", "RST", "RST"];
        let host = cluster.node(1)?.host();
        host.succeed("iptables", &[&rule[..], &["-j", "DROP"]].concat())
    };
    drop_resets("-A")?;
    let host = cluster.node(1)?.host();
    // `ss` also succeeds if it finds no connection, or the kernel cannot end it.
    let ended = host.succeed("ss", &["--kill", "--tcp", "dport", "=", ":5403"])?;
    ensure!(ended.contains(":5403"), "no connection was reset: {ended}");
    interrupt::pause(Duration::from_millis(100))?;
    drop_resets("-D")?;
    Ok(())
}

fn node_dies_while_server_restarts(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(2, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let began = Moment::now();
        let qnetd = cluster.take_qnetd()?;
        qnetd.terminate()?;
        qnetd.wait(EVENT_TIMEOUT)?;
        cluster.isolate(Place::Node(2))?;
        interrupt::pause(Duration::from_secs(2))?;
        cluster.start_qnetd(&[])?;
        interrupt::pause(cluster.conf().device.timeout * 2)?;
        // corosync waits until the server has given up node 2. A lost quorum would not return.
        add_outage(
            stage,
            cluster,
            outcome,
            began,
            SYNC + Duration::from_secs(12),
        )
    })
}

/// Adds the time for which node 1 was not quorate. With our programs it must be below `limit`.
fn add_outage(
    stage: &Stage<'_>,
    cluster: &Cluster,
    outcome: &mut Outcome,
    began: Moment,
    limit: Duration,
) -> Result<()> {
    let lost = time_without_quorum(cluster, 1, began);
    outcome.add("without quorum", lost);
    let is_ours = [stage.pairing.qdevice, stage.pairing.qnetd] == [Side::Ours; 2];
    ensure!(
        !is_ours || lost < limit,
        "node 1 was not quorate for {lost:?}"
    );
    Ok(())
}

/// Time for which a membership change may interrupt the service.
const SYNC: Duration = Duration::from_secs(5);

/// Kills the qdevice with the vote, perhaps some time after it has lost qnetd. With our qnetd, two
/// halves must never be quorate.
fn holder_dies(
    stage: &Stage<'_>,
    options: &[&str],
    cut_off_for: Option<Duration>,
) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::with_default_times());
    let tolerated = match stage.pairing.qnetd {
        Side::Ours => crate::scenario::TOLERANCE,
        Side::C => Duration::from_secs(20),
    };
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.set_qdevice_options(options);
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        interrupt::pause(Duration::from_secs(10))?;
        let fell = Moment::now();
        if let Some(time) = cut_off_for {
            cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
            interrupt::pause(time)?;
        }
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
        let goal = "node 2 is quorate alone, node 1 has lost the vote";
        cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            now.node(2).in_service() && now.node(2).total == 2 && !now.node(1).in_service()
        })?;
        let taken = cluster.votes().since(2, QuorumStatus::in_service);
        outcome.add(
            "node 2 in",
            taken.map_or(Duration::ZERO, |at| at.since(fell)),
        );
        outcome.add("both for", total_overlap(cluster));
        cluster.start_qdevice(1)?;
        cluster.heal()?;
        Ok(())
    })
}

/// Lets qnetd forget the node with the vote, whose lease is longer than that of the other node.
fn timeouts_differ(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::with_default_times());
    let slow = Device {
        timeout: Duration::from_secs(30),
        ..Device::with_default_times()
    };
    let tolerated = match (stage.pairing.qdevice, stage.pairing.qnetd) {
        (Side::Ours, Side::Ours) => crate::scenario::TOLERANCE,
        _ => slow.timeout * 3,
    };
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.node(1)?.configure(&Conf::of_nodes(2, slow))?;
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        interrupt::pause(Duration::from_secs(30))?;
        let fell = cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        cluster.take_qnetd()?.kill()?;
        interrupt::pause(Duration::from_millis(500))?;
        cluster.start_qnetd(&[])?;
        let goal = "node 2 is quorate alone, node 1 has lost the vote";
        let taken = cluster.votes().settle(goal, EVENT_TIMEOUT * 2, |now| {
            now.node(2).in_service() && now.node(2).total == 2 && !now.node(1).in_service()
        })?;
        outcome.add("decided", taken.since(fell));
        outcome.add("both for", total_overlap(cluster));
        Ok(())
    })
}

/// Splits five nodes of which three know a sixth. Only these three can be quorate.
fn node_lists_differ(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = |nodes, version| Conf {
        version: Some(version),
        ..Conf::of_nodes(nodes, Device::with_default_times())
    };
    stage.with_cluster(conf(5, 1), |cluster, outcome| {
        cluster.boot()?;
        // A new server would also wait for the sixth node.
        interrupt::pause(Duration::from_secs(20))?;
        for id in [1, 2, 3] {
            cluster.node(id)?.configure(&conf(6, 2))?;
        }
        let host = cluster.node(1)?.host();
        host.succeed("corosync-cfgtool", &["-R"])?;
        interrupt::pause(Duration::from_secs(1))?;
        for (id, has_sixth) in [(3, true), (4, false)] {
            let host = cluster.node(id)?.host();
            let list = host.succeed("corosync-cmapctl", &["nodelist."])?;
            ensure!(
                list.contains("node.5.nodeid") == has_sixth,
                "node {id}: {list}"
            );
        }
        let (left, right) = ([1, 2, 3].map(Place::Node), [4, 5].map(Place::Node));
        let began = cluster.cut(&left, &right)?;
        interrupt::pause(Duration::from_secs(60))?;
        add_outage(stage, cluster, outcome, began, SYNC)
    })
}

/// Starts the qdevice of node 1 again while its corosync still waits for a poll.
fn kept_without_server(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::with_default_times()
    };
    let conf = Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(2, device)
    };
    let tolerated = match (stage.pairing.qdevice, stage.pairing.qnetd) {
        (Side::Ours, Side::Ours) => crate::scenario::TOLERANCE,
        _ => Duration::from_secs(60),
    };
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.boot()?;
        interrupt::pause(Duration::from_secs(10))?;
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        // The new qdevice starts well within this time.
        let bound = cluster.conf().device.sync_timeout;
        cluster.votes().excuse_claims(bound);
        wait_for_service(cluster, &[2])?;
        cluster.cut(&[Place::Node(2)], &[Place::Qnetd])?;
        cluster.start_qdevice(1)?;
        interrupt::pause(Duration::from_secs(40))?;
        outcome.add("both for", total_overlap(cluster));
        Ok(())
    })
}
