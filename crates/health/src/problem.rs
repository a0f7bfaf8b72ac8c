//! The problems that a daemon tracks.

use libqdevice::base::NodeId;
use libqdevice::report::{HealthLevel, HealthState};
use serde::{Deserialize, Serialize};

/// A problem with its subject. Messages list problems in this order, and stored files have these
/// names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Problem {
    /// Nodes are missing, and this server is rejecting clients of their cluster.
    ClientRejected,
    /// No node of the cluster is connected to this server.
    ClusterLost,
    /// No node is connected, and the last one has stopped its daemon cleanly.
    ClusterStopped,
    /// This node has no quorum. On the server, none of the connected nodes has.
    NoQuorum,
    /// Another error of this node, such as a forced vote or a wrong setting.
    Fault(HealthState),
    /// This server is refusing a second cluster with the same name and certificate.
    NameShared,
    /// A node is not a member, and no clean shutdown was observed.
    NodeMissing(NodeId),
    /// This node is not connected to the arbiter of this name.
    ArbiterLost(String),
    /// A node is a member, but is not connected to the arbiter.
    NodeApart(NodeId),
    /// A node is connected to the arbiter, but lacks the vote or the quorum.
    NoVote(NodeId),
    /// A node has left the cluster with a clean shutdown.
    NodeStopped(NodeId),
}

impl Problem {
    /// Returns the word for this problem in the JSON of an event.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::ClientRejected => "client-rejected",
            Self::ClusterLost => "cluster-lost",
            Self::ClusterStopped => "cluster-stopped",
            Self::NoQuorum => "no-quorum",
            Self::Fault(state) => state.word(),
            Self::NameShared => "name-shared",
            Self::NodeMissing(_) => "node-missing",
            Self::ArbiterLost(_) => "arbiter-lost",
            Self::NodeApart(_) => "node-apart",
            Self::NoVote(_) => "no-vote",
            Self::NodeStopped(_) => "node-stopped",
        }
    }

    /// Whether a clean shutdown has caused the problem.
    pub(crate) const fn is_planned(&self) -> bool {
        matches!(self, Self::ClusterStopped | Self::NodeStopped(_))
    }

    pub(crate) const fn node(&self) -> Option<NodeId> {
        match self {
            Self::NodeMissing(node)
            | Self::NodeApart(node)
            | Self::NoVote(node)
            | Self::NodeStopped(node) => Some(*node),
            Self::ClientRejected
            | Self::ClusterLost
            | Self::ClusterStopped
            | Self::NoQuorum
            | Self::Fault(_)
            | Self::NameShared
            | Self::ArbiterLost(_) => None,
        }
    }

    /// Whether an alarm about this problem already points to the subject of `other`.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let hides_other = self.level() == HealthLevel::Gone && *other != Self::ClientRejected;
        hides_other || self.node().is_some() && self.node() == other.node()
    }

    /// Returns the level while this problem is present.
    pub(crate) const fn level(&self) -> HealthLevel {
        match self {
            Self::ClusterLost | Self::ClusterStopped => HealthLevel::Gone,
            Self::NoQuorum => HealthLevel::Inquorate,
            Self::ClientRejected
            | Self::Fault(_)
            | Self::NameShared
            | Self::NodeMissing(_)
            | Self::ArbiterLost(_)
            | Self::NodeApart(_)
            | Self::NoVote(_)
            | Self::NodeStopped(_) => HealthLevel::Degraded,
        }
    }
}
