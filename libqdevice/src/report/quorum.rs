use super::{Heading, Moment};
use crate::base::{NodeId, NodeState};
use serde::{Deserialize, Serialize};

/// Output of `corosync-qdevice-tool quorum --json`: data of votequorum, as in
/// corosync-quorumtool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuorumView {
    #[serde(flatten)]
    pub heading: Heading,
    pub node: NodeId,
    /// Whether this partition is quorate.
    pub quorate: bool,
    pub expected_votes: u32,
    /// Highest number of expected votes so far.
    pub highest_expected: u32,
    /// Votes of this partition.
    pub total_votes: u32,
    /// Votes needed for quorum.
    pub quorum: u32,
    /// Flags of votequorum: `quorate`, `two-node`, `wait-for-all`, `qdevice` and so on.
    pub flags: Vec<String>,
    /// Nodes known to votequorum.
    pub nodes: Vec<VoterReport>,
    pub device_votes: u32,
    /// Time without a token after which corosync looks for a failed node. `null` if corosync does
    /// not say it.
    pub token_ms: Option<u64>,
    /// Time that corosync then waits for a silent node. `null` if corosync does not say it.
    pub consensus_ms: Option<u64>,
}

impl QuorumView {
    /// Creates a view for tests: that of node 1 in a quorate cluster, in which each node and the
    /// device have one vote.
    ///
    /// `nodes` has the state and the device flags of the nodes 1, 2 and so on.
    #[doc(hidden)]
    pub fn example(nodes: &[(NodeState, &[&str])]) -> Self {
        let voters: Vec<VoterReport> = (1..)
            .zip(nodes)
            .map(|(id, (state, device))| VoterReport {
                id: NodeId(id),
                state: *state,
                votes: 1,
                device: device.iter().map(ToString::to_string).collect(),
            })
            .collect();
        let total = 1 + voters.iter().map(|voter| voter.votes).sum::<u32>();
        Self {
            heading: Heading::of("qdevice-quorum", Moment(0)),
            node: NodeId(1),
            quorate: true,
            expected_votes: total,
            highest_expected: total,
            total_votes: total,
            quorum: total / 2 + 1,
            flags: Vec::new(),
            nodes: voters,
            device_votes: 1,
            token_ms: None,
            consensus_ms: None,
        }
    }

    /// Whether the device of a node casts its vote.
    pub fn has_vote(&self, node: NodeId) -> bool {
        let mut voters = self.nodes.iter().filter(|voter| voter.id == node);
        voters.any(|voter| voter.device.iter().any(|flag| flag == "cast-vote"))
    }

    /// Whether a node is in this partition.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.member(node).is_some()
    }

    /// Whether a node of this partition has registered a device. Its corosync then runs with no
    /// setting that excludes one.
    pub fn is_device_registered(&self, node: NodeId) -> bool {
        self.has_device_flag(node, "registered")
    }

    /// Whether the device of a node of this partition polls, with or without a vote.
    pub fn is_device_alive(&self, node: NodeId) -> bool {
        self.has_device_flag(node, "alive")
    }

    fn has_device_flag(&self, node: NodeId, flag: &str) -> bool {
        self.member(node)
            .is_some_and(|voter| voter.device.iter().any(|found| found == flag))
    }

    /// Returns the report of a node, if it is a member of this partition.
    pub fn member(&self, node: NodeId) -> Option<&VoterReport> {
        self.nodes
            .iter()
            .find(|voter| voter.id == node && voter.state == NodeState::Member)
    }

    /// Returns the members of this partition.
    pub fn members(&self) -> impl Iterator<Item = &VoterReport> {
        self.nodes.iter().filter(|voter| self.is_member(voter.id))
    }

    /// Whether votequorum has this flag, such as `two-node`.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|found| found == flag)
    }

    /// Whether votequorum has the flag of a key in section `quorum`, such as `quorum.two_node`.
    pub fn runs_with(&self, key: &str) -> bool {
        self.has_flag(&key.trim_start_matches("quorum.").replace('_', "-"))
    }

    /// Whether this partition has enough votes, but no quorum until it has seen all nodes.
    pub fn waits_for_all(&self) -> bool {
        self.has_flag("wait-for-all") && !self.quorate && self.total_votes >= self.quorum
    }
}

/// Votes of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VoterReport {
    pub id: NodeId,
    pub state: NodeState,
    pub votes: u32,
    /// Flags of the node's quorum device: `registered`, `alive`, `cast-vote`, `master-wins`.
    pub device: Vec<String>,
}
