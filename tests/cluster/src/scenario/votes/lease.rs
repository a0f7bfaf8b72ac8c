//! Tests failures of the node with the vote, of its qdevice and of its connection.

use crate::clock::Moment;
use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Side};
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::partitions::{outlast_old_quorum, wait_for_survivor, wait_for_winner};
use crate::scenario::steps::timing::{pause_randomly, random_fraction, time_without_quorum};
use crate::scenario::{Outcome, Scenario, Stage, TOLERANCE, Tier, total_overlap};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "stalls",
            "the last of two nodes keeps the vote while its connection to qnetd stalls for 7 s, twice",
            |stage| match stage.pairing.qdevice {
                Side::Ours => stalls(stage, 2),
                // The C qdevice may lose its vote in such a stall. `twenty-stalls` measures for how
                // long.
                Side::C => Ok(Outcome::LEFT_OUT),
            },
        ),
        Scenario::new(
            "holder-frozen",
            "in a split, the qdevice of the node with the vote hangs: the other takes over",
            |stage| holder(stage, Failure::Frozen, Device::default()),
        ),
        Scenario::new(
            "holder-killed",
            "in a split, the qdevice of the node with the vote is killed: the other takes over",
            |stage| holder(stage, Failure::Killed, Device::default()),
        ),
        Scenario::new(
            "lms-wait-for-all",
            "in a split under lms and wait_for_all, the node with the vote stays quorate without qnetd",
            wait_for_all,
        ),
        Scenario::new("twenty-stalls", "like stalls, twenty times", |stage| {
            stalls(stage, 20)
        })
        .with_c_nodes(Tier::Release)
        .with_c_arbiter(Tier::Release)
        .release_only(),
    ]
}

/// Failure of the qdevice that holds the vote.
#[derive(Debug, Clone, Copy)]
pub(super) enum Failure {
    Frozen,
    Killed,
}

/// Freezes or kills the qdevice with the vote, and measures how long both nodes are quorate.
///
/// votequorum keeps the vote of a silent device until the device timeout has passed.
pub(super) fn holder(stage: &Stage<'_>, failure: Failure, device: Device) -> Result<Outcome> {
    let tolerated = tolerated(stage.pairing, failure, device.timeout);
    let conf = Conf::of_nodes(2, device);
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        pause_randomly(cluster)?;
        let fell = Moment::now();
        match failure {
            Failure::Frozen => cluster.node(1)?.qdevice()?.suspend()?,
            Failure::Killed => cluster.node_mut(1)?.take_qdevice()?.kill()?,
        }
        let goal = "node 2 is quorate alone, node 1 has lost the vote";
        cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            let (loser, winner) = (now.node(1), now.node(2));
            winner.in_service() && winner.total == 2 && !loser.in_service() && loser.total == 1
        })?;
        let taken = cluster.votes().since(2, QuorumStatus::in_service);
        let out = cluster.votes().since(1, |s| !s.in_service());
        outcome.add("node 2 in", taken.context(goal)?.since(fell));
        outcome.add("node 1 out", out.context(goal)?.since(fell));
        outcome.add("both for", total_overlap(cluster));
        match failure {
            Failure::Frozen => cluster.node(1)?.qdevice()?.resume()?,
            Failure::Killed => cluster.start_qdevice(1)?,
        }
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Returns the maximum time for which both halves may be quorate at once.
///
/// Our qnetd grants a vote only after the old one has expired, so only the measuring error is
/// allowed.
fn tolerated(pairing: Pairing, failure: Failure, timeout: Duration) -> Duration {
    match (pairing.qnetd, pairing.qdevice, failure) {
        (Side::Ours, _, _) | (Side::C, Side::Ours, Failure::Frozen) => TOLERANCE,
        // The C qnetd sees the connection close at once, but votequorum keeps the vote.
        (Side::C, _, Failure::Killed) => timeout + Duration::from_millis(500),
        (Side::C, Side::C, Failure::Frozen) => timeout.mul_f64(0.6) + Duration::from_millis(500),
    }
}

/// Checks that node 1 stays quorate under `wait_for_all` when it loses its connection to qnetd.
///
/// Node 1 can safely keep the vote, because node 2 cannot become quorate before it has seen node 1.
fn wait_for_all(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::default()
    };
    let long = device.timeout * 2;
    let conf = Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(2, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        outlast_old_quorum(cluster)?;
        let began = cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        interrupt::pause((began + long).left())?;
        let out = time_without_quorum(cluster, 1, began);
        ensure!(out.is_zero(), "node 1 was not quorate for {out:?}");
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Interrupts the connection between node 1 and qnetd for a moment, `count` times.
///
/// Uses corosync's default timeouts.
fn stalls(stage: &Stage<'_>, count: u32) -> Result<Outcome> {
    let device = Device::with_default_times();
    let heartbeat = device.timeout.mul_f64(0.8);
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        cluster.boot()?;
        cluster.isolate(Place::Node(2))?;
        wait_for_survivor(cluster, 1)?;
        let began = Moment::now();
        for _ in 0..count {
            interrupt::pause(heartbeat.mul_f64(random_fraction()))?;
            // `cut` first drops the packets to qnetd. In the other order a reply of a C qnetd could
            // be lost between the two commands. Its TCP would then retransmit with growing delays
            // and prolong the stall.
            let path = (&[Place::Qnetd], &[Place::Node(1)]);
            cluster.cut(path.0, path.1)?;
            interrupt::pause(STALL)?;
            cluster.join(path.0, path.1)?;
            // Wait until a loss of qnetd would have been detected.
            interrupt::pause(DETECTION_TIME)?;
        }
        outcome.add("without quorum", time_without_quorum(cluster, 1, began));
        if stage.pairing.qdevice == Side::Ours {
            ensure!(
                time_without_quorum(cluster, 1, began).is_zero(),
                "a stall caused the loss of quorum"
            );
        }
        Ok(())
    })
}

const STALL: Duration = Duration::from_secs(7);
const DETECTION_TIME: Duration = Duration::from_secs(5);
