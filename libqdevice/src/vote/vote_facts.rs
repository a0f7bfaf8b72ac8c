//! Values from votequorum that the client half of the algorithms needs.

use crate::base::NodeId;
use std::collections::BTreeMap;

/// Value of `quorum.wait_for_all`: after losing quorum, wait for all nodes before becoming quorate
/// again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum WaitForAll {
    /// Disabled.
    #[default]
    No,
    /// Enabled.
    Yes,
}

/// Votes of a node and its device in votequorum. [C: `struct votequorum_info`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeVotes {
    pub node_votes: u32,
    pub qdevice_votes: u32,
}

/// Results of `votequorum_getinfo` for the configured nodes.
///
/// Nodes unknown to votequorum (`CS_ERR_NOT_EXIST`) have no entry. Other errors are stored by name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct VoteFacts(BTreeMap<NodeId, Result<NodeVotes, String>>);

impl VoteFacts {
    /// Returns the result for `node`. `None` if votequorum does not know the node.
    pub fn of(&self, node: NodeId) -> Option<&Result<NodeVotes, String>> {
        self.0.get(&node)
    }
}

impl FromIterator<(NodeId, Result<NodeVotes, String>)> for VoteFacts {
    fn from_iter<I: IntoIterator<Item = (NodeId, Result<NodeVotes, String>)>>(facts: I) -> Self {
        Self(facts.into_iter().collect())
    }
}

/// Reason why an algorithm cannot work with this cluster. The text is the log line.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum StrategyFault {
    #[error(
        "50:50 split algorithm works only if quorum.device.votes configuration key is set to 1!"
    )]
    ConfiguredVotes,
    #[error(
        "50:50 split algorithm works only if all nodes have exactly 1 vote. \
         Node {node} has {votes} votes!"
    )]
    NodeVotes { node: NodeId, votes: u32 },
    #[error(
        "50:50 split algorithm works only if qdevice has exactly 1 vote. \
         Node {node} has {votes} votes!"
    )]
    DeviceVotes { node: NodeId, votes: u32 },
    #[error("Can't get votequorum information for node {node}. Error {error}")]
    NoVotes { node: NodeId, error: String },
}
