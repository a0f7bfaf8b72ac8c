//! D-Bus objects of the server's reports.

use super::{ROOT, micros};
use libqdevice::base::{ClusterName, TieBreaker, Vote, VoteReason};
use libqdevice::report::{ClusterReport, HealthLevel, NodeReport};
use libqdevice::vote::Finding;
use qdevice_health::events::NO_VOTE;
use qdevice_health::explanation;
use qdevice_system::notify::bus::{Interface, Objects, numbers, path};

const CLUSTER: &str = "org.corosync.Qnetd1.Cluster";
const NODE: &str = "org.corosync.Qnetd1.Node";

/// Returns the objects of a cluster and its nodes.
pub(super) fn of_cluster(
    name: &ClusterName,
    report: &ClusterReport,
    level: HealthLevel,
) -> Objects {
    let mut objects = Objects::new();
    for node in &report.nodes {
        let path = path::node(ROOT, name, node.id);
        objects.insert(path, vec![of_node(name, node)]);
    }
    let path = path::cluster(ROOT, name);
    objects.insert(format!("{path}/node"), Vec::new());
    let tie_breaker = match report.tie_breaker {
        TieBreaker::Lowest => "lowest".to_owned(),
        TieBreaker::Highest => "highest".to_owned(),
        TieBreaker::Node(node) => node.to_string(),
    };
    let names: Vec<(u32, String)> = report
        .names()
        .iter()
        .map(|(id, name)| (id.0, name.to_string()))
        .collect();
    // The nodes would not cast a vote of this server.
    let finding = if report.awaits_nodes {
        &Finding::Nobody
    } else {
        &report.finding
    };
    let reason = finding.vote_reason().unwrap_or(VoteReason::Unsettled);
    let interface = Interface {
        name: CLUSTER,
        constants: vec![
            ("Name", name.to_string().into()),
            ("Algorithm", report.algorithm.word().into()),
            ("TieBreaker", tie_breaker.into()),
        ],
        variables: vec![
            ("Chosen", numbers(&finding.nodes()).into()),
            ("Explanation", explanation::of_cluster(report).into()),
            ("HealthLevel", level.word().into()),
            ("NodeNames", names.into()),
            ("Reason", reason.word().into()),
        ],
        unsignalled: Vec::new(),
    };
    objects.insert(path, vec![interface]);
    objects
}

fn of_node(cluster: &ClusterName, node: &NodeReport) -> Interface {
    let configured: Vec<u32> = node.configured.iter().map(|node| node.id.0).collect();
    Interface {
        name: NODE,
        constants: vec![
            ("Cluster", cluster.to_string().into()),
            ("NodeId", node.id.0.into()),
            ("Address", node.address.clone().into()),
            ("Protection", node.protection.word().into()),
        ],
        variables: vec![
            ("Ring", (node.ring.node.0, node.ring.seq).into()),
            ("Configured", configured.into()),
            ("Membership", numbers(&node.membership).into()),
            ("Heuristics", node.heuristics.latest.word().into()),
            ("Quorate", node.quorate.into()),
            ("Vote", node.current_vote.map_or(NO_VOTE, Vote::word).into()),
        ],
        unsignalled: vec![
            ("ConnectedSince", micros(node.connected_at_ms).into()),
            ("LastHeard", micros(node.last_heard_at_ms).into()),
        ],
    }
}
