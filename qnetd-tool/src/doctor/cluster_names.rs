use libqdevice::base::{NodeId, NodeName, RingId};
use libqdevice::report::{ClusterReport, Code, NodeReport};
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_health::judgement::RENAME_CLUSTER;
use qdevice_system::address::unmapped;
use std::collections::BTreeMap;

/// Finds clusters that share a name, and clusters whose nodes use different names.
pub(super) fn check(clusters: &[ClusterReport]) -> Vec<Finding> {
    let shared = clusters.iter().filter_map(shared_name);
    shared.chain(several_names(clusters)).collect()
}

/// Finds two clusters that use the same name. Their nodes do not list each other in corosync.conf.
fn shared_name(cluster: &ClusterReport) -> Option<Finding> {
    let knows = |one: &NodeReport, other: &NodeReport| {
        one.configured.is_empty() || one.configured.iter().any(|node| node.id == other.id)
    };
    let mut pairs = cluster.nodes.iter().flat_map(|one| {
        let others = cluster.nodes.iter();
        others.map(move |other| (one, other))
    });
    let names = cluster.names();
    let (one, other) = pairs.find(|(one, other)| !knows(one, other) && !knows(other, one))?;
    Some(Finding::error(
        Code::NameShared,
        format!(
            "Two clusters have the name \"{}\": nodes {} ({}) and {} ({}) are not configured in the same cluster",
            cluster.name.escape_debug(),
            names.label(one.id),
            ip(one),
            names.label(other.id),
            ip(other)
        ),
        by_hand(RENAME_CLUSTER),
    ))
}

/// Finds clusters whose nodes use different names. The server takes them for different clusters.
fn several_names(clusters: &[ClusterReport]) -> Vec<Finding> {
    let mut partitions: BTreeMap<Partition<'_>, Vec<Member<'_>>> = BTreeMap::new();
    for cluster in clusters {
        let is_connected = |id: &NodeId| cluster.nodes.iter().any(|node| node.id == *id);
        let sees_others = |node: &&NodeReport| !node.membership.iter().all(is_connected);
        for node in cluster.nodes.iter().filter(sees_others) {
            let names: Option<Vec<&NodeName>> = node
                .configured
                .iter()
                .map(|one| one.name.as_ref())
                .collect();
            // Without names, different clusters look the same.
            if let Some(names) = names.filter(|names| !names.is_empty()) {
                let partition = (node.ring, &node.membership[..], names);
                partitions
                    .entry(partition)
                    .or_default()
                    .push((cluster, node));
            }
        }
    }
    let several = partitions.values().filter_map(|members| {
        let (cluster, node) = members.first()?;
        let is_other = |(other, of): &&Member<'_>| other.name != cluster.name && of.id != node.id;
        let (other, of) = members.iter().find(is_other)?;
        let names = cluster.names();
        Some(Finding::error(
            Code::OtherName,
            format!(
                "Clusters \"{}\" and \"{}\" appear to be one cluster with two names: {} uses the first and {} the second. A \
                 split could leave both halves quorate",
                cluster.name.escape_debug(),
                other.name.escape_debug(),
                names.label(node.id),
                names.label(of.id)
            ),
            by_hand("set the same cluster_name in corosync.conf on all nodes. On each node that you change, run systemctl \
                restart corosync corosync-qdevice"),
        ))
    });
    several.collect()
}

/// Ring, members and names of all nodes. Only nodes of one partition have all three in common.
type Partition<'a> = (RingId, &'a [NodeId], Vec<&'a NodeName>);
type Member<'a> = (&'a ClusterReport, &'a NodeReport);

pub(crate) fn ip(node: &NodeReport) -> &str {
    let address = unmapped(&node.address);
    address.rsplit_once(':').map_or(address, |(ip, _)| ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use qdevice_health::checks::text;

    fn found(change: impl FnOnce(&mut Vec<ClusterReport>)) -> String {
        let mut clusters = fixture::list().clusters;
        change(&mut clusters);
        text(&check(&clusters), "Fix")
    }

    #[test]
    fn finds_two_clusters_with_one_name() {
        let text = found(|clusters| {
            for node in &mut clusters[0].nodes {
                node.configured
                    .retain(|other| (other.id < NodeId(3)) == (node.id < NodeId(3)));
            }
        });
        assert!(
            text.contains("Two clusters have the name \"hospital-east\": nodes east1 (192.0.2.1) and east3 (192.0.2.3)"),
            "{text}"
        );
    }

    #[test]
    fn finds_one_cluster_with_two_names() {
        let divide = |clusters: &mut Vec<ClusterReport>| {
            clusters.truncate(1);
            clusters.push(clusters[0].clone());
            clusters[1].name = "Hospital-East".to_owned();
            clusters[0].nodes.retain(|node| node.id == NodeId(1));
            clusters[1].nodes.retain(|node| node.id == NodeId(2));
        };
        let text = found(divide);
        assert!(
            text.contains("\"hospital-east\" and \"Hospital-East\" appear to be one cluster with two names: east1 uses the \
                first and east2"),
            "{text}"
        );
        // Two clusters that were set up in the same way.
        let text = found(|clusters| {
            divide(clusters);
            clusters[1].nodes[0].ring.seq += 4;
        });
        assert_eq!(text, "");
    }
}
