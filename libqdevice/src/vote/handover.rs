//! Handover of the vote from a disconnected node to another partition.
//!
//! A connected node confirms that it has withdrawn its vote. A disconnected node cannot do so, and
//! may still cast the vote for a while. The server calculates when this vote expires. Until then,
//! other partitions get no vote if they could be quorate at the same time.

use super::{Member, View};
use crate::base::{NodeId, RingId, Time};
use std::collections::{BTreeMap, BTreeSet};

/// Permission of a node to cast the vote. Lasts from the ACK until the node confirms a NACK.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Grant {
    /// Ring the ACK was sent for.
    pub ring: RingId,
    /// Nodes of the ring.
    pub nodes: BTreeSet<NodeId>,
}

impl Grant {
    /// Creates a grant for the ring that a node has reported.
    pub(super) fn of(member: &Member) -> Self {
        Self {
            ring: member.ring,
            nodes: member.membership.ids().clone(),
        }
    }
}

/// State of a node's vote after it disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Departure {
    /// The vote is withdrawn.
    Withdrawn,
    /// The node may cast the vote until this moment.
    Until(Until),
}

/// Times at which the vote of a disconnected node expires.
///
/// Which time applies depends on the partition that waits for the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Until {
    /// Expiry if the waiting partition contains a node that was in the same ring as the
    /// disconnected node.
    ///
    /// That node has left the ring, so the disconnected node must form a new ring too. The old vote
    /// is not valid in the new ring.
    pub moved: Time,
    /// Expiry if the disconnected node may still be in its old ring, where its vote is valid.
    pub apart: Time,
}

impl From<Time> for Until {
    /// Creates an expiry that is the same for every waiting partition.
    fn from(end: Time) -> Self {
        Self {
            moved: end,
            apart: end,
        }
    }
}

/// Nodes whose votes a server knows, although an earlier server process may have given votes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Known {
    /// All nodes.
    All,
    /// These nodes: this server sent them an ACK, or they confirmed a NACK or withdrew their vote.
    Nodes(BTreeSet<NodeId>),
}

impl Default for Known {
    fn default() -> Self {
        Self::Nodes(BTreeSet::new())
    }
}

/// Possible votes from an earlier server process, after a start without saved state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Recovery {
    /// When the last vote from an earlier server process expires.
    pub(super) until: Time,
    /// Nodes whose vote this server knows: it sent them an ACK, or they confirmed a NACK or
    /// withdrew their vote.
    pub(super) known: BTreeSet<NodeId>,
}

impl Recovery {
    pub(super) fn knows(&self, node: NodeId) -> bool {
        self.known.contains(&node)
    }

    /// Adds an entry for every configured node that may have a vote from an earlier server process. Removes those of other
    /// nodes.
    pub(super) fn add_unknown_grants(
        &self,
        view: View<'_>,
        grants: &mut BTreeMap<NodeId, OutstandingGrant>,
    ) {
        let configured: BTreeSet<NodeId> = view
            .members()
            .flat_map(|(_, member)| member.config.ids())
            .copied()
            .collect();
        grants.retain(|node, grant| !grant.is_unknown() || configured.contains(node));
        for node in configured.into_iter().filter(|node| !self.knows(*node)) {
            grants.entry(node).or_insert_with(|| OutstandingGrant {
                grant: Grant {
                    ring: RingId::default(),
                    nodes: BTreeSet::new(),
                },
                until: self.until.into(),
            });
        }
    }
}

/// Vote that a disconnected node may still cast.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct OutstandingGrant {
    /// Ring that the vote is valid for, and the nodes of this ring.
    pub grant: Grant,
    /// When the vote expires.
    pub until: Until,
}

/// Partition that gets the vote next.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PendingWinner {
    /// Ring of the partition.
    pub ring: RingId,
    /// Nodes of the partition, connected or not.
    pub nodes: BTreeSet<NodeId>,
}

/// Disconnected node whose vote must expire before the winning partition gets the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct BlockingGrant {
    /// Id of the node.
    pub holder: NodeId,
    /// When the vote of the node expires.
    pub until: Time,
}

impl OutstandingGrant {
    /// Whether this vote is only suspected: an earlier server process may have given it.
    pub(super) fn is_unknown(&self) -> bool {
        self.grant.nodes.is_empty()
    }

    /// Returns the time until which this vote of `holder` blocks the partition `winner`.
    ///
    /// `None` if the holder belongs to the winning partition.
    pub fn blocks_until(&self, winner: &PendingWinner, holder: NodeId) -> Option<Time> {
        let grant = &self.grant;
        // Ring numbers only grow: a node in a newer ring has left all older ones for good.
        let is_newer_ring = winner.ring.seq > grant.ring.seq;
        let is_holder_winner =
            winner.nodes.contains(&holder) && (is_newer_ring || winner.ring == grant.ring);
        let has_winner_left_ring = is_newer_ring && !grant.nodes.is_disjoint(&winner.nodes);
        if is_holder_winner {
            None
        } else if has_winner_left_ring {
            Some(self.until.moved)
        } else {
            Some(self.until.apart)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOVED: Time = Time::from_millis(1);
    const APART: Time = Time::from_millis(2);

    fn ids(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// Returns how long the next winner waits for node 1, which has the vote for ring 10 of
    /// `nodes`.
    fn waits(nodes: &[u32], pending_winner: (u64, &[u32])) -> Option<Time> {
        let grant = Grant {
            ring: RingId::new(1, 10),
            nodes: ids(nodes),
        };
        let (moved, apart) = (MOVED, APART);
        let until = Until { moved, apart };
        let pending_winner = PendingWinner {
            ring: RingId::new(pending_winner.1[0], pending_winner.0),
            nodes: ids(pending_winner.1),
        };
        OutstandingGrant { grant, until }.blocks_until(&pending_winner, NodeId(1))
    }

    #[test]
    fn own_partition_does_not_wait() {
        assert_eq!(waits(&[1, 2], (10, &[1, 2])), None, "its ring");
        assert_eq!(waits(&[1], (14, &[1, 2])), None, "one it has joined since");
    }

    #[test]
    fn member_that_left_the_ring_waits_less() {
        assert_eq!(waits(&[1, 2], (14, &[2])), Some(MOVED));
        assert_eq!(waits(&[1, 2, 3], (14, &[3, 4])), Some(MOVED));
    }

    #[test]
    fn unrelated_partition_waits_for_full_time() {
        assert_eq!(waits(&[1], (10, &[2])), Some(APART));
        assert_eq!(waits(&[1, 2], (14, &[3, 4])), Some(APART));
    }

    #[test]
    fn older_ring_waits_for_the_full_time() {
        assert_eq!(waits(&[1], (6, &[1, 2])), Some(APART));
        assert_eq!(waits(&[1, 2], (6, &[2])), Some(APART));
        assert_eq!(
            waits(&[1, 2], (10, &[2])),
            Some(APART),
            "another of the same number"
        );
    }
}
