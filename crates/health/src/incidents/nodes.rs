//! The state of a cluster's nodes, as far as the events have shown it.

use super::incident::Ground;
use crate::events::Farewell;
use libqdevice::base::{DisconnectReason, NodeId, RingId, VoteReason};
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) sight: Sight,
    pub(super) ring: Option<RingId>,
    /// Its last membership. Empty until it has reported one.
    pub(super) members: BTreeSet<NodeId>,
    /// Whether the last report of another node lacks it.
    pub(super) has_left: bool,
    /// Whether its connection follows an earlier one.
    pub(super) has_returned: bool,
    pub(super) fails_heuristics: bool,
    /// The last event that a message of the node has caused.
    pub(super) reported_at: Moment,
    /// How its last connection has ended, until it reports again.
    pub(super) departure: (Option<DisconnectReason>, Option<Farewell>),
    /// The last event of the process that died while this node was connected to it.
    pub(super) last_heard_by: Option<Moment>,
}

/// Whether the daemon receives the reports of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Sight {
    /// No event has shown that it does not.
    #[default]
    Present,
    Lost,
    /// The node has connected, but has not reported yet.
    Awaited,
}

impl Node {
    pub(super) fn on_connect(&mut self) {
        self.has_returned = self.sight == Sight::Lost;
        self.sight = Sight::Awaited;
        self.fails_heuristics = false;
    }

    /// Whether the node has timed out without any report after this time.
    pub(super) fn is_silent(&self, since: Moment) -> bool {
        self.departure.0 == Some(DisconnectReason::Silent) && self.reported_at <= since
    }
}

/// Returns the memberships of the connected nodes that no other one overlaps. An overlap means that
/// one of the reports is outdated.
pub(super) fn partitions(nodes: &BTreeMap<NodeId, Node>) -> Vec<Vec<NodeId>> {
    let present = nodes.values().filter(|it| it.sight == Sight::Present);
    let mut reported: Vec<&BTreeSet<NodeId>> = present.map(|node| &node.members).collect();
    reported.sort_by_key(|members| members.len());
    let mut parts: Vec<Vec<NodeId>> = Vec::new();
    for members in reported {
        let is_new = parts.iter().flatten().all(|node| !members.contains(node));
        if is_new && !members.is_empty() {
            parts.push(members.iter().copied().collect());
        }
    }
    parts.sort();
    parts
}

/// Returns why the arbiter has chosen the `winners`. Its own reason does not say whether the
/// connections or the heuristics have decided the score.
pub(super) fn ground(
    nodes: &BTreeMap<NodeId, Node>,
    winners: &[NodeId],
    reason: VoteReason,
) -> Ground {
    let is_present = |id: &&NodeId| nodes.get(id).is_some_and(|it| it.sight == Sight::Present);
    let mut failed = Vec::new();
    for (id, node) in nodes {
        if node.fails_heuristics && node.sight == Sight::Present {
            let rivals = node.members.iter().filter(is_present).count();
            if winners.contains(id) || rivals < winners.iter().filter(is_present).count() {
                return Ground::Rule(reason);
            }
            failed.push(*id);
        }
    }
    if reason == VoteReason::Score && !failed.is_empty() && !winners.is_empty() {
        Ground::Heuristics(failed)
    } else {
        Ground::Rule(reason)
    }
}
