//! Tells a vote that a member really gets from one that votequorum merely still shows.

use libqdevice::base::{NodeId, NodeState};
use libqdevice::report::{DeviceReport, QuorumView};

/// Returns the state of votequorum without the votes of other members that are about to end.
///
/// A member that has lost the arbiters keeps its vote until its lease ends. If it has lost its
/// power, votequorum even shows that vote until corosync has formed a ring without the node. Only
/// a vote that outlasts both can come from another arbiter.
pub fn without_stale_votes(report: &DeviceReport, votequorum: &QuorumView) -> QuorumView {
    let ring_time = votequorum.token_ms.unwrap_or(0) + votequorum.consensus_ms.unwrap_or(0);
    // A lease is shorter than two timeouts, and a new ring keeps the vote of a stalled daemon.
    let longest = report.sync_timeout_ms.max(2 * report.timeout_ms) + ring_time;
    // A silent arbiter cannot report that the member has returned.
    let is_outdated = report.reaches_arbiters() && !report.hears_arbiters();
    // Each new ring waits for a dead daemon again, and shows its old vote in the meantime.
    let is_forming = report
        .quorum_nodes
        .iter()
        .any(|node| node.state == Some(NodeState::Dead) && report.membership.contains(&node.id));
    let is_stale = |node: NodeId| {
        if let Some(apart) = report.apart.iter().find(|one| one.node == node) {
            let age = report.heading.at_ms.0.saturating_sub(apart.since_ms.0);
            return age <= longest || is_outdated || is_forming;
        }
        let active = report.servers.iter().filter(|one| one.counts);
        let lost = active
            .clone()
            .filter(|one| one.link.unconnected_members.contains(&node));
        lost.count() * 2 > active.count()
    };
    let mut view = votequorum.clone();
    for voter in view.nodes.iter_mut().filter(|one| is_stale(one.id)) {
        voter.device.retain(|flag| flag != "cast-vote");
    }
    view
}
