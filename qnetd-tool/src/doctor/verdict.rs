//! The verdict about a cluster, as far as the server can know it.
//!
//! The server knows who gets its own vote. It does not know whether that vote makes a partition
//! quorate: nodes send neither their votes, nor `expected_votes`, nor the state of their further
//! arbiters.

use libqdevice::base::{Algorithm, NodeId};
use libqdevice::report::{ClusterReport, NodeReport};
use qdevice_system::address;
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// Whether a connected node is quorate.
    pub(crate) quorate: bool,
    /// Number of nodes that have the vote, and count it.
    pub(crate) holders: usize,
    /// The node that runs on the machine of this server.
    pub(crate) local_node: Option<NodeId>,
    /// Whether this server still gives its vote to a node after any one node has failed.
    pub(crate) keeps_vote: bool,
}

impl Verdict {
    /// `is_own` says whether an address belongs to this machine.
    pub(crate) fn of(cluster: &ClusterReport, is_own: fn(IpAddr) -> bool) -> Self {
        let all = cluster.nodes.len() + cluster.missing().len();
        let holders = cluster
            .nodes
            .iter()
            .filter(|node| cluster.has_vote(node) && !cluster.awaits_nodes)
            .count();
        // That node takes the vote of this server with it.
        let local_node = local_node(cluster, is_own);
        let for_vote = match cluster.algorithm {
            Algorithm::FfSplit => all.div_ceil(2),
            Algorithm::Lms | Algorithm::TwoNodeLms | Algorithm::Test => 1,
        };
        Self {
            quorate: cluster.nodes.iter().any(|node| node.quorate),
            keeps_vote: local_node.is_none() && holders > for_vote,
            holders,
            local_node,
        }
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

    /// Returns a cluster whose nodes all serve. The first `local` of them connect from this
    /// machine.
    fn verdict(algorithm: Algorithm, nodes: usize, local: usize) -> Verdict {
        let mut cluster = crate::fixture::list().clusters.remove(0);
        cluster.algorithm = algorithm;
        cluster.nodes.truncate(nodes);
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            node.configured.truncate(nodes);
            (node.may_cast, node.quorate) = (true, true);
            let host = if index < local {
                "::ffff:127.0.1.1"
            } else {
                "203.0.113.1"
            };
            node.address = format!("{host}:40000");
        }
        Verdict::of(&cluster, |_| false)
    }

    #[test]
    fn node_on_this_machine_fails_with_the_vote() {
        for (algorithm, nodes) in [
            (Algorithm::FfSplit, 2),
            (Algorithm::FfSplit, 4),
            (Algorithm::Lms, 4),
        ] {
            assert!(verdict(algorithm, nodes, 0).keeps_vote);
            let shared = verdict(algorithm, nodes, 1);
            assert_eq!(shared.local_node, Some(NodeId(1)));
            assert!(!shared.keeps_vote);
        }
    }

    #[test]
    fn forwarder_is_not_a_node() {
        assert_eq!(
            verdict(Algorithm::FfSplit, 2, 2),
            verdict(Algorithm::FfSplit, 2, 0)
        );
    }
}
