use crate::checks::Finding;
use crate::judgement::Health;
use libqdevice::base::NodeId;
use libqdevice::report::Heading;
use serde::{Deserialize, Serialize};

/// Output of `corosync-qdevice-tool forecast --json`: every single failure of the cluster as it
/// is now, and its effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Forecast {
    #[serde(flatten)]
    pub heading: Heading,
    pub node: NodeId,
    pub cluster: String,
    /// Most urgent problem of this node now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// Whether this partition is quorate now. If not, `predictions` is empty.
    pub quorate: bool,
    /// Whether this node has the vote of the device now.
    pub has_vote: bool,
    /// Configured nodes that are not in this partition now. They are assumed to be down.
    pub absent: Vec<NodeId>,
    /// Servers that this node cannot reach now.
    pub unreachable: Vec<String>,
    /// Single failures and their effects.
    pub predictions: Vec<Prediction>,
    /// Whether Proxmox VE manages guests with HA. A node with such guests may then reset itself
    /// after 50 s without quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_proxmox_ha: bool,
    /// The forecast in English sentences, which may change.
    pub sentences: Vec<String>,
    /// Settings that make failures worse.
    pub findings: Vec<Finding>,
}

/// Effect of a single failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Prediction {
    pub failure: SingleFailure,
    /// Nodes that are quorate afterwards.
    pub go_on: Vec<NodeId>,
    /// Expected time until these nodes are quorate again. 0 if the failure does not interrupt them,
    /// `null` if there are none.
    pub resume_ms: Option<u64>,
    /// Shortest and longest value of `resume_ms`, if the program, heuristics or link of another
    /// node can make it vary by seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resume_range_ms: Option<[u64; 2]>,
    /// Whether the heuristics decide which nodes go on. `go_on` and `stop` then assume equal
    /// results on all nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub depends_on_heuristics: bool,
    /// Other nodes that still run. They lose their quorum.
    pub stop: Vec<NodeId>,
    /// Nodes in `stop` that stay quorate if their vote comes from another arbiter. With `lms` and
    /// `wait_for_all`, this node cannot tell such a vote from one that they have kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may_go_on: Vec<NodeId>,
    /// Expected time until the nodes in `stop` lose their quorum. It varies with `resume_ms`.
    /// `null` if there are none.
    pub stop_ms: Option<u64>,
    /// Whether another single failure could then stop all nodes.
    pub next_stops_all: bool,
}

impl Prediction {
    /// Returns the number of partitions that are quorate afterwards. More than one is split brain.
    pub fn serving_parts(&self) -> usize {
        let serves = |part: &&Vec<NodeId>| part.iter().any(|node| self.go_on.contains(node));
        match &self.failure {
            SingleFailure::Split { parts } => parts.iter().filter(serves).count(),
            SingleFailure::Node { .. } | SingleFailure::Server { .. } => {
                usize::from(!self.go_on.is_empty())
            }
        }
    }
}

/// Single failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum SingleFailure {
    /// A node loses its power or its whole network.
    Node { node: NodeId },
    /// A server loses its power or its network.
    Server {
        /// Host name or address.
        host: String,
    },
    /// The nodes cannot see each other, but still reach the servers that do not run on a node.
    Split { parts: Vec<Vec<NodeId>> },
}
