//! The keys of corosync.conf that votequorum reads, and changes of them.

use crate::plan::Plan;
use libqdevice::base::Algorithm;
use votequorum::{Conf, Device, TieBreaker};

/// Votes in corosync.conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Votes {
    /// `quorum_votes` of the nodes that the file lists at first. Any further node of the plan is
    /// not installed yet.
    pub nodes: Vec<u32>,
    /// `quorum.device.votes`.
    pub device: Option<u32>,
    /// `quorum.expected_votes`.
    pub expected: Option<u32>,
}

/// How a cluster without a device decides between two halves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldQuorum {
    /// Neither half is quorate.
    Majority,
    /// `quorum.two_node`: both are.
    TwoNode,
    /// `quorum.auto_tie_breaker`.
    AutoTieBreaker(TieBreaker),
}

impl OldQuorum {
    fn apply(self, file: &mut Conf) {
        (file.device, file.expected_votes) = (None, None);
        match self {
            Self::Majority => {}
            Self::TwoNode => file.two_node = true,
            Self::AutoTieBreaker(node) => file.auto_tie_breaker = Some(node),
        }
    }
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
    /// The file gets a device with these `votes` and `expected_votes`, and loses the keys that
    /// contradict it.
    AddDevice(Option<u32>, Option<u32>),
    /// The file loses its device.
    RemoveDevice(OldQuorum),
}

impl Key {
    /// Changes a file.
    pub fn apply(self, file: &mut Conf) {
        match self {
            Self::WaitForAll(is_on) => file.wait_for_all = Some(is_on),
            Self::DeviceVotes(votes) => file.device.get_or_insert_default().votes = votes,
            Self::ExpectedVotes(votes) => file.expected_votes = votes,
            Self::NodeVotes(node, votes) => drop(file.nodes.insert(id_of(node), votes)),
            Self::AddNode(node) => {
                file.nodes.insert(id_of(node), 1);
                file.expected_votes = file.expected_votes.map(|votes| votes + 1);
            }
            Self::AddDevice(votes, expected) => {
                file.device.get_or_insert_default().votes = votes;
                (file.two_node, file.auto_tie_breaker) = (false, None);
                file.expected_votes = expected;
            }
            Self::RemoveDevice(old) => old.apply(file),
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
        let mut file = Conf {
            nodes: (1..).zip(votes.nodes).collect(),
            device: Some(Device {
                votes: votes.device,
                timeout: self.timeout,
                sync_timeout: self.sync_timeout,
            }),
            expected_votes: votes.expected,
            wait_for_all: Some(self.wait_for_all),
            ..Conf::default()
        };
        if let Some(old) = self.old_quorum {
            old.apply(&mut file);
        }
        file
    }
}

/// Returns the id of a node that is numbered from 0.
///
/// # Panics
///
/// The number does not fit into a node id.
#[must_use]
pub fn id_of(node: usize) -> u32 {
    u32::try_from(node + 1).expect("few nodes")
}
