//! Tests two nodes, one of which loses its connections.

use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::program::Side;
use crate::quorum_status::{Flag, QuorumStatus};
use crate::scenario::steps::partitions::{
    wait_for_no_quorum, wait_for_service, wait_for_winner, with_random_faults,
};
use crate::scenario::steps::timing::pause_randomly;
use crate::scenario::{Outcome, Scenario, Stage, TOLERANCE, Tier, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::Algorithm;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "isolate1",
            "the preferred node is cut off from everything: the other keeps quorum",
            isolate,
        ).with_c_arbiter(Tier::Quick),
        Scenario::new(
            "isolate1-short",
            "like isolate1, but sooner, with a short heartbeat of our qdevice",
            |stage| isolate_with(stage, "2000", Duration::from_secs(6)),
        ).quick(),
        Scenario::new(
            "isolate-minority",
            "one of four nodes is cut off while qnetd dies: it gives up its quorum when its lease ends",
            only_ours(minority),
        ),
        Scenario::new(
            "minority-of-three",
            "node 3 is cut off while qnetd dies and node 2 starts: the limit majority-without-arbiter",
            only_ours(minority_of_three),
        )
        .release_only(),
        Scenario::new(
            "steady-split",
            "in a split, the node with the vote loses qnetd: the other takes over",
            |stage| steady_split(stage, Algorithm::FfSplit, Device::default()),
        ).quick().with_c_nodes(Tier::Ci),
        Scenario::new(
            "steady-split-lms",
            "like steady-split with lms, where a C qnetd sends the other node no vote",
            |stage| steady_split(stage, Algorithm::Lms, Device::default()),
        ),
    ]
}

/// Isolates node 1, to cause a failover to node 2. Uses corosync's default timeouts.
///
/// Node 1 must lose its quorum before node 2 becomes quorate, unless both daemons are C programs.
pub(super) fn isolate(stage: &Stage<'_>) -> Result<Outcome> {
    // The server gives up a node after 12 s.
    isolate_with(stage, "auto", Duration::from_secs(15))
}

/// Like [`isolate`]. Our qdevice has this short `heartbeat`, and node 2 must then be quorate within
/// `limit`.
fn isolate_with(stage: &Stage<'_>, heartbeat: &str, limit: Duration) -> Result<Outcome> {
    let device = Device::with_default_times();
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        if stage.pairing.qdevice == Side::Ours {
            let setting = format!("net_adaptive_heartbeat_interval={heartbeat}");
            cluster.set_qdevice_options(&["-f", "-d", "-S", &setting]);
        }
        cluster.boot()?;
        if stage.pairing.qdevice == Side::Ours {
            // The short heartbeat interval starts with the second echo reply.
            cluster.wait_for_all_votes()?;
        }
        let cut = cluster.isolate(Place::Node(1))?;
        wait_for_winner(cluster, 2, 1)?;
        let goal = "node 2 has the vote, node 1 has lost it";
        let out = cluster.votes().since(1, |s| !s.has(Flag::Quorate));
        let taken = cluster.votes().since(2, |s| s.in_service() && s.total == 2);
        let (out, taken) = (out.context(goal)?, taken.context(goal)?);
        outcome.add("node 2 in", taken.since(cut));
        outcome.add("node 1 out", out.since(cut));
        if stage.pairing.qdevice == Side::Ours {
            ensure!(taken.since(cut) < limit, "node 2 took over late");
        }
        if [stage.pairing.qdevice, stage.pairing.qnetd].contains(&Side::Ours) {
            let last = cluster.votes().last(1, |s| s.has(Flag::Quorate));
            ensure!(
                last.context(goal)? < taken + TOLERANCE,
                "node 1 gave up after node 2 took over"
            );
        }
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// The three other nodes need no vote, so they serve at once. Node 4 cannot tell this from a short
/// outage of the whole network, so it claims its old quorum until its lease ends. That is a limit
/// in docs/design/split-brain.md.
fn minority(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(4, Device::default()), |cluster, _| {
        cluster.boot()?;
        let timeout = cluster.conf().device.timeout;
        // The lease is 1.12 timeouts. The rest is for a busy machine.
        cluster.votes().excuse_claims(timeout.mul_f64(1.5));
        cluster.isolate(Place::Node(4))?;
        cluster.take_qnetd()?.kill()?;
        wait_for_service(cluster, &[1, 2, 3])?;
        wait_for_no_quorum(cluster, &[4]).map(drop)
    })
}

/// corosync does not expect the vote of the device until all nodes have met, so two of three nodes
/// need no arbiter.
fn minority_of_three(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(3, Device::with_default_times());
    with_random_faults(stage, conf, |cluster, _| {
        cluster.start_qnetd(&[])?;
        cluster.start_node(1)?;
        cluster.start_node(3)?;
        cluster
            .votes()
            .settle("three votes", EVENT_TIMEOUT, |now| {
                now.all(&[1, 3], |s| s.in_service() && s.total == 3)
            })?;
        cluster.isolate(Place::Node(3))?;
        cluster.take_qnetd()?.kill()?;
        cluster.start_node(2)?;
        wait_for_service(cluster, &[1, 2])?;
        wait_for_no_quorum(cluster, &[3]).map(drop)
    })
}

/// Separates two nodes, then cuts the connection between qnetd and the node with the vote.
///
/// The other node must not get the vote before the first node has withdrawn it:
///
/// - Our qdevice withdraws its vote within 1.5 heartbeat intervals. Only then does qnetd disconnect
///   the silent node.
/// - The C qdevice withdraws its vote 1 to 2 intervals after the cut. Our qnetd waits for the
///   withdrawal. The C qnetd does not, so both halves may be quorate for up to half an interval.
pub(super) fn steady_split(
    stage: &Stage<'_>,
    algorithm: Algorithm,
    times: Device,
) -> Result<Outcome> {
    let device = Device { algorithm, ..times };
    let heartbeat = device.timeout.mul_f64(0.8);
    let tolerated = match (stage.pairing.qdevice, stage.pairing.qnetd) {
        (Side::Ours, _) | (_, Side::Ours) => TOLERANCE,
        (Side::C, Side::C) => heartbeat / 2 + Duration::from_millis(500),
    };
    let conf = Conf::of_nodes(2, device);
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        pause_randomly(cluster)?;
        let cut = cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        if (algorithm, stage.pairing.qnetd) == (Algorithm::Lms, Side::C) {
            cluster
                .votes()
                .settle("no node is quorate", EVENT_TIMEOUT, |now| {
                    now.all(&[1, 2], |s| !s.has(Flag::Quorate) && !s.syncing)
                })?;
            let healed = cluster.heal()?;
            outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
            return Ok(());
        }
        wait_for_winner(cluster, 2, 1)?;
        let goal = "node 2 has the vote, node 1 has lost it";
        let out = cluster.votes().since(1, |s| !s.has(Flag::Quorate));
        let taken = cluster.votes().since(2, QuorumStatus::in_service);
        let (out, taken) = (out.context(goal)?, taken.context(goal)?);
        outcome.add("node 2 in", taken.since(cut));
        outcome.add("node 1 out", out.since(cut));
        outcome.add("both for", out.since(taken));
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}
