//! The hosts and links of the test world, and a node's view of them.

use libqdevice::base::NodeId;

pub(super) const N1: usize = 0;
pub(super) const N2: usize = 1;
pub(super) const ARBITER: usize = 2;

/// Indexes of links. [`N1`] and [`N2`] are those from a node to the arbiter.
pub(super) const RING: usize = 2;

pub(super) const IDS: [NodeId; 2] = [NodeId(1), NodeId(2)];

/// The state of the cluster as one node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sight {
    pub(super) links: [bool; 3],
    pub(super) has_vote: bool,
}

impl Sight {
    pub(super) fn is_quorate(self) -> bool {
        self.has_vote || self.links[RING]
    }

    pub(super) fn membership(self, node: usize) -> Vec<NodeId> {
        if self.links[RING] {
            IDS.to_vec()
        } else {
            vec![IDS[node]]
        }
    }
}
