//! What the C server stores about a node.

use libqdevice::base::{Heuristics, Millis, NodeId, RingId, Time, Vote};
use std::collections::{BTreeMap, BTreeSet};

/// The admitted nodes of the cluster.
pub(super) type Clients = BTreeMap<NodeId, Client>;

/// An admitted node.
#[derive(Debug, Clone, Default)]
pub(super) struct Client {
    pub(super) heartbeat: Millis,
    pub(super) ring: RingId,
    pub(super) config: BTreeSet<NodeId>,
    pub(super) membership: BTreeSet<NodeId>,
    pub(super) heuristics: Heuristics,
    pub(super) keeps_active_partition: bool,
    /// Sequence number of the last pushed vote.
    pub(super) pushed: u32,
    /// With `ffsplit`, the vote that the node must still get or confirm. With the other algorithms,
    /// its last result.
    pub(super) vote: Option<Vote>,
    /// Time at which `lms` judges a waiting node again.
    pub(super) timer: Option<Time>,
}

/// A vote that the server sends without a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Push {
    pub(super) to: NodeId,
    pub(super) seq: u32,
    pub(super) vote: Vote,
    pub(super) ring: RingId,
}

impl Client {
    /// Returns what the node adds to the score of its partition.
    pub(super) const fn score(&self) -> u32 {
        match self.heuristics {
            Heuristics::Fail => 0,
            Heuristics::Undefined => 1,
            Heuristics::Pass => 2,
        }
    }

    pub(super) const fn push(&mut self, to: NodeId, vote: Vote, ring: RingId) -> Push {
        self.pushed += 1;
        Push {
            to,
            seq: self.pushed,
            vote,
            ring,
        }
    }
}
