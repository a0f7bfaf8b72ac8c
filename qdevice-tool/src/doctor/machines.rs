//! Finds arbiters that fail together with a node, or with each other.

use super::routes::FirstHop;
use super::situation::Situation;
use crate::site::is_of_family;
use libqdevice::base::NodeId;
use libqdevice::client::ClientConfig;
use libqdevice::report::Code;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Step, by_hand};
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(super) fn check(situation: &Situation, config: &ClientConfig) -> Vec<Finding> {
    let names = situation.names();
    let on_nodes = arbiters_on_nodes(situation);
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
        } else if let Some(node) = gateway_node(situation, server) {
            let node = names.phrase(node);
            findings.push(Finding::warning(
                Code::SharedMachine,
                format!(
                    "This node's route to the arbiter {shown} uses {node} as its gateway, so if {node} fails, this node loses \
                     the arbiter too"
                ),
                by_hand("give this node a route to the arbiter that does not pass through another node"),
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

/// Returns the arbiters that this node loses together with a node, because they run on it or are
/// reached through it.
pub(super) fn arbiters_lost_with_nodes(situation: &Situation) -> BTreeMap<String, NodeId> {
    let mut arbiters = arbiters_on_nodes(situation);
    if let Some(Ok(config)) = situation.config() {
        for server in config.each_server() {
            if let Some(node) = gateway_node(situation, &server) {
                arbiters.entry(server.host).or_insert(node);
            }
        }
    }
    arbiters
}

/// Returns the other node that is the gateway for all usable addresses of an arbiter.
fn gateway_node(situation: &Situation, server: &ClientConfig) -> Option<NodeId> {
    let own = situation.view()?.node;
    let hosts = situation.node_hosts();
    let node_at = |hop: &FirstHop| {
        let FirstHop::Gateway(gateway) = hop else {
            return None;
        };
        // A wildcard in DNS can resolve the names of all nodes to the router.
        let owners = hosts
            .iter()
            .filter(|(_, name)| addresses(situation, name).contains(gateway));
        common_value(owners.map(|(node, _)| *node))
    };
    let hops = addresses(situation, &server.host)
        .iter()
        .filter(|address| is_of_family(**address, server.addresses))
        .filter_map(|address| situation.network.routes.get(address));
    common_value(hops.map(node_at))?.filter(|node| *node != own)
}

/// Returns `None` if the list is empty or its values differ.
fn common_value<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// Returns the arbiters that have an address of a node. Of the other nodes, only the names and
/// addresses in corosync.conf are known.
fn arbiters_on_nodes(situation: &Situation) -> BTreeMap<String, NodeId> {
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
