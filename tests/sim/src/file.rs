//! The keys of corosync.conf that votequorum reads, and changes of them.

use crate::plan::Plan;
use libqdevice::base::Algorithm;
use votequorum::{Conf, Device};

/// Votes in corosync.conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Votes {
    /// `quorum_votes` of the nodes that the file lists at first. Any further node of the plan is not installed yet.
    pub nodes: Vec<u32>,
    /// `quorum.device.votes`.
    pub device: Option<u32>,
    /// `quorum.expected_votes`.
    pub expected: Option<u32>,
}

/// A change of corosync.conf. Nodes are numbered from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key {
    /// `quorum.wait_for_all`.
    WaitForAll(bool),
    /// `quorum.device.votes`; `None` removes the key.
    DeviceVotes(Option<u32>),
    /// `quorum.expected_votes`; `None` removes the key.
    ExpectedVotes(Option<u32>),
    /// `quorum_votes` of a node.
    NodeVotes(usize, u32),
    /// The node list gets a node with one vote. `expected_votes` rises with it.
    AddNode(usize),
    /// The node list loses a node. `expected_votes` falls with it.
    RemoveNode(usize),
}

impl Key {
    pub(crate) fn apply(self, file: &mut Conf) {
        match self {
            Self::WaitForAll(is_on) => file.wait_for_all = Some(is_on),
            Self::DeviceVotes(votes) => file.device.get_or_insert_default().votes = votes,
            Self::ExpectedVotes(votes) => file.expected_votes = votes,
            Self::NodeVotes(node, votes) => drop(file.nodes.insert(id_of(node), votes)),
            Self::AddNode(node) => {
                file.nodes.insert(id_of(node), 1);
                file.expected_votes = file.expected_votes.map(|votes| votes + 1);
            }
            Self::RemoveNode(node) => {
                let removed = file.nodes.remove(&id_of(node)).unwrap_or(0);
                file.expected_votes = file.expected_votes.map(|votes| votes - removed);
            }
        }
    }
}

impl Plan {
    /// Returns the votes that the algorithm needs, or corosync's defaults.
    pub(crate) fn usual_votes(&self) -> Votes {
        Votes {
            nodes: vec![1; self.nodes],
            device: (self.algorithm == Algorithm::FfSplit).then_some(1),
            expected: None,
        }
    }

    /// Returns corosync.conf at the beginning.
    #[must_use]
    pub fn file(&self) -> Conf {
        let votes = self.votes.clone().unwrap_or_else(|| self.usual_votes());
        Conf {
            nodes: (1..).zip(votes.nodes).collect(),
            device: Some(Device {
                votes: votes.device,
                ..Device::default()
            }),
            expected_votes: votes.expected,
            wait_for_all: Some(self.wait_for_all),
            ..Conf::default()
        }
    }
}

/// Returns the id of a node that is numbered from 0.
pub(crate) fn id_of(node: usize) -> u32 {
    u32::try_from(node + 1).expect("few nodes")
}
