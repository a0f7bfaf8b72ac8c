use super::{Failure, Heading, Moment};
use crate::base::{Heuristics, NodeId, RingId, Trigger, Vote};
use crate::vote::Finding;
use serde::{Deserialize, Serialize};

/// Output of `corosync-qnetd-tool history --json`: decisions about one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct History {
    #[serde(flatten)]
    pub heading: Heading,
    pub cluster: String,
    /// Whether any node of the cluster is connected.
    pub connected: bool,
    /// Latest decisions, oldest first. Older ones are discarded.
    pub decisions: Vec<Decision>,
    /// Last failure of each client that sent this cluster name, oldest first.
    pub failures: Vec<Failure>,
}

/// Decision with its inputs and results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Decision {
    /// Sequence number; grows by one with every decision of the server.
    pub sequence: u64,
    pub at_ms: Moment,
    pub trigger: Trigger,
    /// Node whose message, disconnect or expired vote led to the decision.
    pub node: Option<NodeId>,
    /// State of the connected nodes at the time of the decision.
    pub inputs: Vec<Input>,
    pub finding: Finding,
    /// Vote in the reply to the node that triggered the decision.
    pub reply: Option<Vote>,
    /// Votes that the server pushed to nodes after the decision, in order.
    pub told: Vec<Told>,
}

/// Last reports of a node before a decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Input {
    pub node: NodeId,
    pub ring: RingId,
    pub membership: Box<[NodeId]>,
    /// Number of configured nodes.
    pub configured: u32,
    pub heuristics: Heuristics,
    /// Whether the node wants the active partition to keep the vote.
    pub keep_active_partition: bool,
}

/// Vote that the server pushed to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Told {
    pub node: NodeId,
    pub vote: Vote,
    /// Ring the vote is valid for.
    pub ring: RingId,
}

/// Output of `corosync-qnetd-tool what-if --json`: decision that a given split would lead to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WhatIf {
    #[serde(flatten)]
    pub heading: Heading,
    pub cluster: String,
    /// Partitions after the split.
    pub parts: Vec<Vec<NodeId>>,
    /// Nodes that also lose the connection to the server.
    pub unreachable: Vec<NodeId>,
    /// Nodes that are not connected now. They are assumed to be configured like the connected ones.
    pub assumed: Vec<NodeId>,
    pub outcome: Outcome,
}

/// Result of a simulated split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Outcome {
    pub finding: Finding,
    /// Nodes that would finally have the vote.
    pub ack: Vec<NodeId>,
    /// Nodes that would get NACK.
    pub nack: Vec<NodeId>,
    /// Nodes that would get no decision.
    pub waiting: Vec<NodeId>,
}
