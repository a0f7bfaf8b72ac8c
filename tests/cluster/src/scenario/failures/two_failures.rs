//! Two failures, one after the other, in each set-up. The table in docs/reference/arbiters.md has
//! the results.

use crate::arbiters::Arbiters;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm::{self, FfSplit, Lms};
use libqdevice::vote::WaitForAll::{self, No, Yes};
use std::time::Duration;

/// Machine that loses power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Arbiter,
    Node(u32),
}

/// The node with the lowest id fails, because it is the tie-breaker.
const FAILURES: [(&str, [Loss; 2]); 3] = [
    ("arbiter-node", [Loss::Arbiter, Loss::Node(1)]),
    ("node-arbiter", [Loss::Node(1), Loss::Arbiter]),
    ("node-node", [Loss::Node(1), Loss::Node(2)]),
];

/// Name, algorithm, `wait_for_all` and number of arbiters.
type Setup = (&'static str, Algorithm, WaitForAll, usize);

/// Each set-up, and for each of the [`FAILURES`] the sizes of the clusters that survive it.
const SETUPS: [(Setup, [&[u32]; 3]); 5] = [
    (("one-ffsplit", FfSplit, No, 1), [&[4], &[4], &[4]]),
    (("one-lms", Lms, No, 1), [&[], &[], &[3, 4]]),
    (("one-wait", Lms, Yes, 1), [&[], ALL, &[3, 4]]),
    (("three-ffsplit", FfSplit, No, 3), [ALL, ALL, &[4]]),
    (("three-lms", Lms, No, 3), [ALL, ALL, &[3, 4]]),
];

const ALL: &[u32] = &[2, 3, 4];

/// Time after each failure. Longer than every lease, and than corosync waits for a vote in a new
/// ring.
const OBSERVED: Duration = Duration::from_secs(45);

/// Line in the log of corosync for every loss of quorum, however short.
const INQUORATE: &str = "within the non-primary component";

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for (setup, survivors) in SETUPS {
        for ((failures, losses), survivors) in FAILURES.into_iter().zip(survivors) {
            for &nodes in ALL {
                if left(nodes, &losses).is_empty() {
                    continue;
                }
                let survives = survivors.contains(&nodes);
                let scenario = Scenario::new(
                    format!("two-failures-{}-{nodes}-{failures}", setup.0),
                    "two machines lose power: the other nodes keep or lose quorum as the guide says",
                    move |stage| play(stage, setup, nodes, losses, survives),
                );
                scenarios.push(scenario.release_only());
            }
        }
    }
    scenarios
}

/// Returns the nodes that still run.
fn left(nodes: u32, losses: &[Loss]) -> Vec<u32> {
    let runs = |id: &u32| !losses.contains(&Loss::Node(*id));
    (1..=nodes).filter(runs).collect()
}

fn play(
    stage: &Stage<'_>,
    (_, algorithm, wait_for_all, count): Setup,
    nodes: u32,
    losses: [Loss; 2],
    survives: bool,
) -> Result<Outcome> {
    if count > 1 && stage.pairing.qdevice == Side::C {
        // The C qdevice knows only one arbiter.
        return Ok(Outcome::LEFT_OUT);
    }
    let device = Device {
        host: Arbiters::host_names(count),
        algorithm,
        ..Device::with_default_times()
    };
    let conf = Conf {
        wait_for_all,
        token: Duration::from_secs(3),
        ..Conf::of_nodes(nodes, device)
    };
    stage.with_cluster(conf, |cluster, _| {
        cluster.watch_rarely()?;
        let arbiters = Arbiters::start(cluster, count)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        let survivors = left(nodes, &losses);
        let before = losses_of_quorum(cluster, &survivors)?;
        // Every set-up survives the first failure.
        for (index, serves) in [true, survives].into_iter().enumerate() {
            let loss = losses[index];
            cluster.note(format!("{loss:?} loses power"));
            match loss {
                Loss::Arbiter => (1..=nodes).try_for_each(|id| arbiters.cut(cluster, id, 0))?,
                Loss::Node(id) => {
                    cluster.isolate(Place::Node(id))?;
                    cluster.kill_node(id)?;
                }
            }
            interrupt::pause(OBSERVED)?;
            let left = left(nodes, &losses[..=index]);
            let goal = format!("after the loss of {loss:?}, quorate is {serves} on {left:?}");
            cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
                now.all(&left, |status| {
                    let is_settled = !status.syncing && status.members.len() == left.len();
                    is_settled && status.has(Flag::Quorate) == serves
                })
            })?;
            // Pacemaker stops its services after the shortest loss of quorum.
            let has_kept_quorum = losses_of_quorum(cluster, &survivors)? == before;
            ensure!(
                has_kept_quorum == serves,
                "after the loss of {loss:?}, quorum without a gap is {has_kept_quorum}"
            );
        }
        Ok(())
    })
}

/// Counts how often these nodes have lost quorum.
fn losses_of_quorum(cluster: &Cluster, nodes: &[u32]) -> Result<usize> {
    let count = |&id| Ok(cluster.node(id)?.corosync_log()?.matches(INQUORATE).count());
    nodes.iter().map(count).sum()
}
