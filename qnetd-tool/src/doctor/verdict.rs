//! The verdict about a cluster, as far as the server can know it. It assumes one vote for each node.

use libqdevice::base::{Algorithm, NodeId, Vote};
use libqdevice::report::{ClusterReport, NodeReport};
use std::net::IpAddr;
use tool_common::{address, words};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// Whether a connected node is quorate. `None` if the daemon is of a release that does not say it.
    pub(crate) quorate: Option<bool>,
    /// Number of nodes that have the vote, and count it.
    pub(crate) holders: usize,
    /// The node that runs on the machine of this server.
    pub(crate) local_node: Option<NodeId>,
    /// Whether the cluster stays quorate if any one node fails.
    pub(crate) survives_node_failure: bool,
}

impl Verdict {
    /// `is_own` says whether an address belongs to this machine.
    pub(crate) fn of(cluster: &ClusterReport, is_own: fn(IpAddr) -> bool) -> Self {
        let all = cluster.nodes.len() + words::missing(cluster).len();
        let holders = cluster
            .nodes
            .iter()
            .filter(|node| has_vote(cluster, node) && !cluster.awaits_nodes);
        let serving = holders.clone().filter(|node| node.quorate != Some(false));
        let local_node = local_node(cluster, is_own);
        // That node takes the vote of this server with it.
        let needed = match (cluster.algorithm, local_node) {
            (Algorithm::FfSplit, None) => all.div_ceil(2),
            (Algorithm::FfSplit, Some(_)) => all.div_ceil(2) + 1,
            (Algorithm::Lms | Algorithm::TwoNodeLms, None) => 1,
            (Algorithm::Lms | Algorithm::TwoNodeLms, Some(_)) | (Algorithm::Test, _) => all,
        };
        Self {
            quorate: cluster
                .nodes
                .iter()
                .map(|node| node.quorate)
                .max()
                .flatten(),
            survives_node_failure: serving.count() > needed,
            holders: holders.count(),
            local_node,
        }
    }
}

pub(crate) fn has_vote(cluster: &ClusterReport, node: &NodeReport) -> bool {
    match cluster.algorithm {
        Algorithm::Test => node.ruling == Some(Vote::Ack),
        Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms => node.may_cast,
    }
}

/// Whether a node connects from an address of this machine.
pub(super) fn is_local(node: &NodeReport, is_own: fn(IpAddr) -> bool) -> bool {
    address::ip(&node.address).is_some_and(|ip| ip.is_loopback() || is_own(ip))
}

/// Behind a forwarder, all nodes connect from this machine. So exactly one of several must do that.
fn local_node(cluster: &ClusterReport, is_own: fn(IpAddr) -> bool) -> Option<NodeId> {
    let mut local = cluster.nodes.iter().filter(|node| is_local(node, is_own));
    match (local.next(), local.next()) {
        (Some(node), None) if cluster.nodes.len() > 1 => Some(node.id),
        (_, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a cluster whose nodes all serve. The first `local` of them connect from this machine.
    fn verdict(algorithm: Algorithm, nodes: usize, local: usize) -> (bool, Option<NodeId>) {
        let mut cluster = crate::fixture::list().clusters.remove(0);
        cluster.algorithm = algorithm;
        cluster.nodes.truncate(nodes);
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            node.configured.truncate(nodes);
            (node.may_cast, node.quorate) = (true, Some(true));
            let host = if index < local {
                "::ffff:127.0.1.1"
            } else {
                "203.0.113.1"
            };
            node.address = format!("{host}:40000");
        }
        let verdict = Verdict::of(&cluster, |_| false);
        (verdict.survives_node_failure, verdict.local_node)
    }

    #[test]
    fn node_on_this_machine_fails_with_the_vote() {
        let first = Some(NodeId(1));
        assert_eq!(verdict(Algorithm::FfSplit, 2, 0), (true, None));
        assert_eq!(verdict(Algorithm::FfSplit, 2, 1), (false, first));
        assert_eq!(verdict(Algorithm::FfSplit, 3, 1), (false, first));
        assert_eq!(verdict(Algorithm::FfSplit, 4, 1), (true, first));
        assert_eq!(verdict(Algorithm::Lms, 4, 1), (false, first));
    }

    #[test]
    fn forwarder_is_not_a_node() {
        assert_eq!(verdict(Algorithm::FfSplit, 2, 2), (true, None));
    }
}
