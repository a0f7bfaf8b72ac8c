//! Deferring the decision while a ring may be about to merge again.
//!
//! During a network outage, the nodes form separate rings. When the network returns, their reports
//! reach the server at once, but corosync needs about two seconds to merge the rings. A decision in
//! that time would stop or fence nodes for no reason.

use super::guard::Guard;
use super::{Grant, View};
use crate::base::{NodeId, Time};
use std::collections::BTreeSet;

/// Wait for the ring that has the vote to form again.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ExpectedMerge {
    /// The ring and its nodes.
    grant: Grant,
    /// Nodes that have returned from the outage.
    returned: BTreeSet<NodeId>,
    until: Time,
    /// Whether a decision is due at the end of the wait.
    has_deferred: bool,
}

impl ExpectedMerge {
    pub(super) const fn new(grant: Grant, until: Time) -> Self {
        Self {
            grant,
            returned: BTreeSet::new(),
            until,
            has_deferred: false,
        }
    }

    pub(super) fn on_return(&mut self, node: NodeId) {
        self.returned.insert(node);
    }

    pub(super) fn has_expired(&self, now: Time) -> bool {
        self.until <= now
    }

    /// Whether a later ring has got the vote. The other nodes claim their old quorum until they get
    /// a NACK, so that must not wait.
    pub(super) fn is_overtaken(&self, guard: &Guard) -> bool {
        let ring = self.grant.ring;
        guard
            .holders()
            .any(|(_, holder)| holder.grant.ring != ring && holder.grant.ring.seq >= ring.seq)
    }

    /// Returns when the deferred decision is due. `None` if none is deferred.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.has_deferred.then_some(self.until)
    }

    /// Decides whether a decision on this view has to wait, and remembers the answer.
    ///
    /// It waits while the membership of a connected node lacks a node of the ring that may be about
    /// to join: one that is connected or has returned. Any other node may be dead, so nobody waits
    /// for it.
    pub(super) fn defers(&mut self, view: View<'_>) -> bool {
        let awaited: Vec<NodeId> = self
            .grant
            .nodes
            .iter()
            .copied()
            .filter(|node| view.member(*node).is_some() || self.returned.contains(node))
            .collect();
        let mut connected = awaited.iter().filter_map(|node| view.member(*node));
        self.has_deferred = awaited.len() > 1
            && connected.any(|member| {
                awaited
                    .iter()
                    .any(|node| !member.membership.contains(*node))
            });
        self.has_deferred
    }
}
