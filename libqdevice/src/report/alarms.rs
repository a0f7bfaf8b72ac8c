//! Problems of clusters that the server knows from their past, and that a report of the connected
//! nodes cannot show.

use super::Moment;
use super::checks::Finding;
use crate::base::{ClusterName, shell_command};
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
    pub finding: Finding,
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

/// Returns what to do about a lost cluster.
pub fn lost_cluster_fix(name: &ClusterName) -> String {
    format!(
        "check the nodes now, and the network between them and this arbiter. {}",
        if_retired(name)
    )
}

/// Returns what to do about a cluster whose last node has stopped its daemon cleanly.
pub fn stopped_cluster_fix(name: &ClusterName) -> String {
    format!(
        "if this is not planned, start the cluster on its nodes. {}",
        if_retired(name)
    )
}

fn if_retired(name: &ClusterName) -> String {
    format!(
        "If you are sure that the cluster will not use this arbiter again, run {}",
        shell_command("corosync-qnetd-tool forget", &[name.to_text().0])
    )
}

/// Fix for nodes that reach the server, but are rejected.
pub const REJECTION_FIX: &str = "run corosync-qnetd-tool doctor to see why the nodes are rejected. The usual causes are a wrong clock, \
    a changed tls setting, and a revoked or expired certificate";
