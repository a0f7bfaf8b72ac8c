//! Problems of clusters that the server knows from their past, and that a report of the connected nodes cannot show.

use super::Moment;
use super::checks::Finding;
use crate::base::{ClusterName, shell_command};
use serde::{Deserialize, Serialize};

/// Cluster that has used this server, and has no connected node now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
}

/// Cluster with a problem that keeps returning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
        "check the nodes and their network now. If you are sure that the cluster will not use this arbiter again, run {}",
        shell_command("corosync-qnetd-tool forget", &[name.to_text().0])
    )
}
