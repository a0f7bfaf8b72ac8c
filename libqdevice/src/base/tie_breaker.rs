use super::NodeId;
use serde::{Deserialize, Serialize};

/// Rule that decides between equal halves: `quorum.device.net.tie_breaker`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "rule", content = "node", rename_all = "kebab-case")]
pub enum TieBreaker {
    /// The half with the lowest node id wins.
    #[default]
    Lowest,
    /// The half with the highest node id wins.
    Highest,
    /// The half with this node wins.
    Node(NodeId),
}

/// Whether the half that already has the vote wins a tie:
/// `quorum.device.net.keep_active_partition_tie_breaker`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum KeepActivePartition {
    /// Only the tie-breaker decides between equal halves.
    #[default]
    Disabled,
    /// The half that already has the vote wins. If neither half has it, the tie-breaker decides.
    Enabled,
}
