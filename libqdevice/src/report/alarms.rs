//! Problems of clusters that the server knows from their past, and that a report of the connected
//! nodes cannot show.

use super::Moment;
use super::ReportedFinding;
use crate::base::ClusterName;
use serde::{Deserialize, Serialize};

/// Cluster that has used this server, and has no connected node now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LostCluster {
    /// Cluster name; bytes that are not UTF-8 are replaced.
    pub name: String,
    /// Name in hexadecimal, if it is not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_hex: Option<String>,
    /// When the server noticed the loss.
    pub since_ms: Moment,
    /// Whether the last node has stopped its daemon cleanly.
    pub shut_down: bool,
    /// Whether the cluster was already gone when the server started. `since_ms` is then the time of
    /// that start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub since_start: bool,
    /// Whether the server has rejected clients of the cluster since the loss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejected: bool,
}

/// Cluster with a problem that keeps returning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UnstableCluster {
    /// Cluster name; bytes that are not UTF-8 are replaced.
    pub name: String,
    /// Name in hexadecimal, if it is not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_hex: Option<String>,
    pub finding: ReportedFinding,
}

/// Cluster about which the server sends no mail for a while.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MutedCluster {
    /// Cluster name, escaped as in the log.
    pub name: String,
    /// When the mute expires.
    pub until_ms: Moment,
}

impl LostCluster {
    /// Returns the name byte for byte.
    pub fn cluster_name(&self) -> ClusterName {
        ClusterName::of_text(&self.name, self.name_hex.as_deref())
    }
}

impl UnstableCluster {
    /// Returns the name byte for byte.
    pub fn cluster_name(&self) -> ClusterName {
        ClusterName::of_text(&self.name, self.name_hex.as_deref())
    }
}
