//! Finds nodes that use the key of another node, as after `crm cluster join`. Such a node cannot be
//! revoked alone.

use libqdevice::base::{Fingerprint, NodeId, shell_word};
use libqdevice::report::{ClusterReport, Code};
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use std::collections::BTreeMap;

/// `owners` has the certificates that were issued to one node each.
pub(super) fn check(
    clusters: &[ClusterReport],
    owners: &BTreeMap<Fingerprint, String>,
) -> Vec<Finding> {
    let owners: BTreeMap<String, &String> = owners
        .iter()
        .map(|(key, node)| (key.to_string(), node))
        .collect();
    let mut findings = Vec::new();
    for cluster in clusters {
        let mut users: BTreeMap<&String, Vec<NodeId>> = BTreeMap::new();
        for node in &cluster.nodes {
            if let Some(certificate) = &node.certificate {
                users.entry(certificate).or_default().push(node.id);
            }
        }
        for (certificate, nodes) in users {
            if let (Some(owner), [_, _, ..]) = (owners.get(certificate), &nodes[..]) {
                findings.push(shared_key(cluster, owner, &nodes));
            }
        }
    }
    findings
}

fn shared_key(cluster: &ClusterReport, owner: &str, nodes: &[NodeId]) -> Finding {
    let who = words::nodes(&cluster.names(), nodes);
    Finding::warning(
        Code::WrongCertificate,
        format!(
            "In cluster \"{}\", {who} share the key of {owner}, so they cannot be revoked individually",
            cluster.name.escape_debug()
        ),
        by_hand(format!(
            "run corosync-qnetd-tool certs renew {}, then run the printed command on {who}. Finally, run systemctl restart \
             corosync-qdevice there",
            shell_word(&cluster.name)
        )),
    )
}
