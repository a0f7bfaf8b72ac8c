//! Steps that scenarios with partitions share.

use super::lease::time_without_quorum;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::interrupt;
use crate::program::Side;
use crate::reports;
use anyhow::{Result, ensure};
use libqdevice::vote::WaitForAll;
use serde_json::Value;
use std::time::Duration;

/// Drops all traffic between two groups of nodes.
pub(super) fn split(cluster: &Cluster, left: &[u32], right: &[u32]) -> Result<Moment> {
    cluster.cut(&places(left), &places(right))
}

/// Drops all traffic between these nodes and the arbiter.
pub(super) fn cut_from_arbiter(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    cluster.cut(&places(nodes), &[Place::Qnetd])
}

fn places(nodes: &[u32]) -> Vec<Place> {
    nodes.iter().copied().map(Place::Node).collect()
}

/// Waits until exactly these nodes form a partition that is in service. Says nothing about other nodes.
pub(super) fn wait_for_service(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    let goal = format!("{nodes:?} are a quorate partition");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(nodes, |s| s.in_service() && s.members.len() == nodes.len())
    })
}

/// Waits until one of two nodes is in service alone, with the vote of the device.
pub(super) fn wait_for_survivor(cluster: &Cluster, node: u32) -> Result<Moment> {
    let goal = format!("node {node} is quorate alone with the device's vote");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        let survivor = now.node(node);
        survivor.in_service() && survivor.total == 2 && survivor.members.len() == 1
    })
}

/// Waits until these nodes have formed a ring without quorum.
pub(super) fn wait_for_no_quorum(cluster: &Cluster, nodes: &[u32]) -> Result<Moment> {
    let goal = format!("{nodes:?} are a partition without quorum");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(nodes, |s| {
            !s.claims_quorum() && !s.syncing && s.members.len() == nodes.len()
        })
    })
}

/// Fails unless a node has been in service ever since `began`.
pub(super) fn ensure_served(cluster: &Cluster, node: u32, began: Moment) -> Result<()> {
    let lost = time_without_quorum(cluster, node, began);
    ensure!(lost.is_zero(), "node {node} was not quorate for {lost:?}");
    Ok(())
}

/// Waits until the status of our qdevice on a node meets a condition.
pub(super) fn wait_for_status(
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
pub(super) fn wait_for_connection(cluster: &Cluster, node: u32) -> Result<()> {
    wait_for_status(cluster, node, "is connected", |status| {
        status["link"]["heartbeat_ms"].is_u64()
    })
}

/// Waits until the arbiter has given up a lost node and has passed on its vote, if it ever does.
///
/// It waits 1.5 heartbeats for a silent node, and four more if that node may keep its vote under `wait_for_all`. A heartbeat
/// is 0.8 times the timeout.
pub(super) fn outlast_handover(cluster: &Cluster) -> Result<()> {
    let timeouts = match cluster.conf().wait_for_all {
        WaitForAll::No => 2,
        WaitForAll::Yes => 5,
    };
    interrupt::pause(cluster.conf().device.timeout * timeouts)
}

/// Waits until an absent node must have lost its quorum. With `lms` and `wait_for_all`, the vote then needs no lease.
pub(super) fn outlast_old_quorum(cluster: &Cluster) -> Result<()> {
    let conf = cluster.conf();
    interrupt::pause(conf.token * 3 + conf.device.sync_timeout)
}
