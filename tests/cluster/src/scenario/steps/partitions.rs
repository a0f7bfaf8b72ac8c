//! Steps that scenarios with partitions share.

use super::timing::time_without_quorum;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::overlap::{self, late_notification_time};
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Stage, TOLERANCE, judge_overlaps};
use crate::{interrupt, reports};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use serde_json::Value;
use std::time::Duration;

/// Drops all traffic between two groups of nodes.
pub(in crate::scenario) fn split(cluster: &Cluster, left: &[u32], right: &[u32]) -> Result<Moment> {
    cluster.cut(&places(left), &places(right))
}

/// Drops all traffic between these nodes and the arbiter.
pub(in crate::scenario) fn cut_from_arbiter(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    cluster.cut(&places(nodes), &[Place::Qnetd])
}

fn places(nodes: &[u32]) -> Vec<Place> {
    nodes.iter().copied().map(Place::Node).collect()
}

/// Waits until exactly these nodes form a partition that is in service. Says nothing about other
/// nodes.
pub(in crate::scenario) fn wait_for_service(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    let goal = format!("{nodes:?} are a quorate partition");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(nodes, |s| s.in_service() && s.members.len() == nodes.len())
    })
}

/// Waits until one of two nodes is in service alone, with the vote of the device.
pub(in crate::scenario) fn wait_for_survivor(cluster: &Cluster, node: u32) -> Result<Moment> {
    let goal = format!("node {node} is quorate alone with the device's vote");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        let survivor = now.node(node);
        survivor.in_service() && survivor.total == 2 && survivor.members.len() == 1
    })
}

/// Waits until these nodes have formed a ring without quorum.
pub(in crate::scenario) fn wait_for_no_quorum(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    let goal = format!("{nodes:?} are a partition without quorum");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(nodes, |s| {
            !s.claims_quorum() && !s.syncing && s.members.len() == nodes.len()
        })
    })
}

/// Fails unless a node has been in service ever since `began`.
pub(in crate::scenario) fn ensure_served(
    cluster: &Cluster,
    node: u32,
    began: Moment,
) -> Result<()> {
    let lost = time_without_quorum(cluster, node, began);
    ensure!(lost.is_zero(), "node {node} was not quorate for {lost:?}");
    Ok(())
}

/// Waits until the status of our qdevice on a node meets a condition.
pub(in crate::scenario) fn wait_for_status(
    cluster: &Cluster,
    node: u32,
    goal: &str,
    holds: impl Fn(&Value) -> bool,
) -> Result<()> {
    interrupt::until(&format!("node {node} {goal}"), EVENT_TIMEOUT, || {
        let shown = cluster.qdevice_tool(node, Side::Ours, &["-s", "--json"])?;
        if shown.code == Some(0) && holds(&reports::validated(&shown.stdout)?) {
            return Ok(Some(()));
        }
        // Each query starts a program, which is costly on a busy machine.
        interrupt::pause(QUERY_INTERVAL).map(|()| None)
    })
}

const QUERY_INTERVAL: Duration = Duration::from_millis(400);

/// Waits until our qdevice on a node is connected to the arbiter.
pub(in crate::scenario) fn wait_for_connection(cluster: &Cluster, node: u32) -> Result<()> {
    wait_for_status(cluster, node, "is connected", |status| {
        status["link"]["heartbeat_ms"].is_u64()
    })
}

/// Waits until the arbiter has given up a lost node and has passed on its vote, if it ever does.
///
/// It waits 1.5 heartbeats for a silent node, and four more if that node may keep its vote under
/// `wait_for_all`. A heartbeat is 0.8 times the timeout.
pub(in crate::scenario) fn outlast_handover(cluster: &Cluster) -> Result<()> {
    let timeouts = match cluster.conf().wait_for_all {
        WaitForAll::No => 2,
        WaitForAll::Yes => 5,
    };
    interrupt::pause(cluster.conf().device.timeout * timeouts)
}

/// Waits until an absent node must have lost its quorum. With `lms` and `wait_for_all`, the vote
/// then needs no lease.
pub(in crate::scenario) fn outlast_old_quorum(cluster: &Cluster) -> Result<()> {
    let conf = cluster.conf();
    interrupt::pause(conf.token * 3 + conf.device.sync_timeout)
}

pub(in crate::scenario) fn wait_for_winner(
    cluster: &Cluster,
    winner: u32,
    loser: u32,
) -> Result<Moment> {
    let goal = format!("node {winner} is quorate alone, node {loser} is not quorate");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        let (winner, loser) = (now.node(winner), now.node(loser));
        winner.in_service()
            && winner.total == 2
            && !loser.has(Flag::Quorate)
            && !loser.syncing
            && !loser.has(Flag::Cast)
    })
}

/// Returns when the applications on any node first learnt that it had lost quorum.
pub(in crate::scenario) fn first_loss(cluster: &Cluster, since: Moment) -> Option<Moment> {
    let mut entries = cluster.votes().entries().into_iter();
    let first = entries.find(|entry| {
        entry.at > since && entry.quorum_status.as_ref().is_some_and(|it| !it.notified)
    });
    first.map(|entry| entry.at)
}

/// Waits until qnetd lists a vote for every node.
pub(in crate::scenario) fn wait_for_all_nodes(cluster: &Cluster) -> Result<()> {
    let nodes = cluster.ids().len();
    interrupt::until("all nodes are connected", EVENT_TIMEOUT, || {
        let shown = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l"])?.stdout;
        let votes = shown
            .lines()
            .filter(|line| line.trim().starts_with("Vote:"));
        Ok((votes.count() == nodes).then_some(()))
    })
}

pub(in crate::scenario) fn conf_with_wait_for_all(nodes: u32, algorithm: Algorithm) -> Conf {
    let device = Device {
        algorithm,
        ..Device::default()
    };
    Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(nodes, device)
    }
}

/// Runs `act` with a new cluster, and fails if there was a split brain.
///
/// Random faults can combine into two listed limits, which are reported by name if they stay within
/// their bounds.
pub(in crate::scenario) fn with_random_faults(
    stage: &Stage<'_>,
    conf: Conf,
    act: impl FnOnce(&mut Cluster, &mut Outcome) -> Result<()>,
) -> Result<Outcome> {
    let bound = conf.device.sync_timeout;
    let heartbeat = conf.device.timeout.mul_f64(0.8);
    stage.with_cluster_tolerating(bound, conf, |cluster, outcome| {
        act(cluster, outcome)?;
        let entries = cluster.votes().entries();
        let late = late_notification_time(entries.clone(), Moment::now(), bound)?;
        if !late.is_zero() {
            outcome.add("limit late-notification for", late);
        }
        let entries = overlap::without_late_notifications(entries);
        let (claims, others): (Vec<_>, _) = overlap::overlaps(&entries, Moment::now())
            .into_iter()
            .partition(|it| it.is_majority_without_arbiter(&entries, heartbeat.mul_f64(1.5)));
        if let Some(longest) = claims.iter().map(|claim| claim.length).max() {
            outcome.add("limit majority-without-arbiter for", longest);
        }
        judge_overlaps(cluster, others, TOLERANCE)
    })
}
