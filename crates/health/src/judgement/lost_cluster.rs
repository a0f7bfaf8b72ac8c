//! Advice for a cluster that has no connected node.

use libqdevice::base::{ClusterName, shell_command};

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
