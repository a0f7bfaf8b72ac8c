//! Finds arbiters that fail together with a node, or with each other.

use super::situation::Situation;
use libqdevice::base::NodeId;
use libqdevice::client::ClientConfig;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use libqdevice::report::fix::{Step, by_hand};
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(super) fn check(situation: &Situation, config: &ClientConfig) -> Vec<Finding> {
    let (names, on_nodes) = (situation.names(), arbiters_on_nodes(situation));
    let mut findings = Vec::new();
    let servers = config.each_server();
    for (index, server) in servers.iter().enumerate() {
        let shown = server.host.escape_debug();
        if let Some(node) = on_nodes.get(&server.host) {
            findings.push(Finding::warning(
                Code::SharedMachine,
                format!(
                    "The arbiter {shown} runs on a node of this cluster, so if {} fails, two votes are lost at once",
                    names.phrase(*node)
                ),
                by_hand("set up an arbiter on another machine").then([Step::MoveArbiter]),
            ));
        }
        let own = addresses(situation, &server.host);
        let is_same = |other: &&ClientConfig| {
            let other = addresses(situation, &other.host);
            own.iter().any(|one| other.contains(one))
        };
        if let Some(other) = servers[..index].iter().find(is_same) {
            let other = other.host.escape_debug();
            findings.push(Finding::warning(
                Code::SharedMachine,
                format!(
                    "The arbiters {other} and {shown} run on the same machine, so they fail together"
                ),
                by_hand("set up each arbiter on a separate machine").then([Step::MoveArbiter]),
            ));
        }
    }
    findings
}

/// Returns the arbiters that have an address of a node. Of the other nodes, only the names and addresses in corosync.conf are known.
pub(super) fn arbiters_on_nodes(situation: &Situation) -> BTreeMap<String, NodeId> {
    let Some(Ok(config)) = situation.config() else {
        return BTreeMap::new();
    };
    let nodes = situation.node_hosts();
    let node_at = |address: &IpAddr| {
        let mut listed = nodes.iter();
        match listed.find(|(_, name)| addresses(situation, name).contains(address)) {
            Some((node, _)) => Some(*node),
            None if situation.network.own_addresses.contains(address) => {
                situation.view().map(|view| view.node)
            }
            None => None,
        }
    };
    let with_node = |server: ClientConfig| {
        let node = addresses(situation, &server.host)
            .iter()
            .find_map(node_at)?;
        Some((server.host, node))
    };
    let servers = config.each_server().into_iter();
    servers.filter_map(with_node).collect()
}

fn addresses<'a>(situation: &'a Situation, name: &str) -> &'a [IpAddr] {
    match situation.network.addresses.get(name) {
        Some(Ok(found)) => found,
        Some(Err(_)) | None => &[],
    }
}
