//! Grants, and how long the grant of a disconnected node blocks another ring.

use crate::base::{NodeId, RingId, Time};
use crate::vote::Member;
use std::collections::BTreeSet;

/// Ring for which a node may cast the vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Grant {
    pub ring: RingId,
    /// Nodes of the ring, connected or not. Empty if the ring is unknown.
    pub nodes: BTreeSet<NodeId>,
}

impl Grant {
    /// Returns the ring that a node has reported.
    pub(super) fn of(member: &Member) -> Self {
        Self {
            ring: member.ring,
            nodes: member.membership.ids().clone(),
        }
    }

    /// Whether this grant is a placeholder with an unknown ring. Placeholders represent grants that
    /// an earlier server process may have given.
    pub fn is_unknown(&self) -> bool {
        self.nodes.is_empty()
    }
}

/// The two expiry times of a disconnected node's grant. The guard chooses between them based on
/// which ring is to get the vote next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Until {
    /// Expiry that applies if a member of the grant's ring has moved to the ring that is waiting
    /// for the vote.
    ///
    /// A ring ends when any member leaves. The disconnected node must therefore form a new ring
    /// too, and its grant is not valid there.
    pub moved: Time,
    /// Expiry if the grant's ring may still be intact. It is never earlier than `moved`.
    pub apart: Time,
}

impl From<Time> for Until {
    /// Creates an expiry that is the same for every waiting ring.
    fn from(end: Time) -> Self {
        Self {
            moved: end,
            apart: end,
        }
    }
}

/// Grant of one node, with its expiry.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Holder {
    pub grant: Grant,
    /// `None` while the node renews the grant over its connection.
    pub until: Option<Until>,
    /// See [`Guard::disown`](super::Guard::disown).
    pub is_disowned: bool,
}

impl Holder {
    /// Returns the time until which this grant keeps the ring `winner` from getting the vote.
    /// `node` is the disconnected holder of the grant.
    ///
    /// Returns `None` if the grant has no expiry time. It also does so if `node` is a member of
    /// `winner`, provided that `winner` is the grant's own ring or a newer one.
    pub(super) fn blocks_until(&self, node: NodeId, winner: &Grant) -> Option<Time> {
        let until = self.until?;
        // Ring numbers only grow: a node in a newer ring has left all older ones for good.
        let is_newer = winner.ring.seq > self.grant.ring.seq;
        if self.is_disowned {
            Some(until.apart)
        } else if winner.nodes.contains(&node) && (is_newer || winner.ring == self.grant.ring) {
            None
        } else if is_newer && !self.grant.nodes.is_disjoint(&winner.nodes) {
            Some(until.moved)
        } else {
            Some(until.apart)
        }
    }

    /// Whether both expiry times have passed, so that the grant can be discarded.
    pub fn has_expired(&self, now: Time) -> bool {
        self.until.is_some_and(|until| until.apart <= now)
    }
}
