//! Configured nodes from corosync.conf. [C: qdevice-cmap.c, `qdevice_cmap_get_nodelist`]

use super::{CmapSnapshot, CmapValue, ConfigFault};
use crate::base::{NodeId, NodeInfo, NodeList, NodeName, NodeNames};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Reads the nodes from `nodelist.node.*`, in cmap's order and without duplicate ids.
///
/// Nodes that have neither `ring0_addr` nor `name` are included. The C program skips such nodes,
/// which makes the server miscalculate how many nodes are half of the cluster.
pub(super) fn configured_nodes(cmap: &CmapSnapshot) -> Result<NodeList, ConfigFault> {
    let mut nodes = NodeList::default();
    for position in positions(cmap) {
        let id = node_id(cmap, position)?;
        if !nodes.contains(id) {
            let data_center = cmap.u32(&key(position, "datacenterid")).unwrap_or(0);
            nodes.0.push(NodeInfo {
                id,
                data_center,
                state: None,
            });
        }
    }
    if nodes.is_empty() {
        Err(ConfigFault::NoNodes)
    } else {
        Ok(nodes)
    }
}

/// Reads each node's name from its `name` key. If the key is missing, `ring0_addr` is used instead,
/// provided that it is a host name.
pub fn node_names(cmap: &CmapSnapshot) -> NodeNames {
    positions(cmap)
        .filter_map(|position| Some((node_id(cmap, position).ok()?, node_name(cmap, position)?)))
        .collect()
}

fn node_name(cmap: &CmapSnapshot, position: &str) -> Option<NodeName> {
    let name = cmap.text(&key(position, "name")).or_else(|| {
        let address = cmap.text(&key(position, "ring0_addr"));
        address.filter(|text| text.parse::<IpAddr>().is_err())
    })?;
    Some(NodeName::new(name.as_bytes()))
}

/// Reads the address or host name of every corosync link, paired with the id of its node.
pub fn node_addresses(cmap: &CmapSnapshot) -> Vec<(NodeId, String)> {
    let mut found = Vec::new();
    for position in positions(cmap) {
        let Ok(id) = node_id(cmap, position) else {
            continue;
        };
        // knet has up to eight links.
        let links =
            (0..8).filter_map(|link| cmap.text(&key(position, &format!("ring{link}_addr"))));
        found.extend(links.map(|address| (id, address.into_owned())));
    }
    found
}

/// Returns the IP addresses that corosync uses on a node.
pub(in crate::client) fn running_addresses(cmap: &CmapSnapshot, node: NodeId) -> Vec<String> {
    // The value looks like "r(0) ip(192.0.2.1) r(1) ip(2001:db8::1) ". Unlike corosync.conf, it
    // never contains host names.
    let text = cmap.text(&format!("runtime.members.{node}.ip"));
    text.as_deref()
        .unwrap_or_default()
        .split_whitespace()
        .filter_map(|word| word.strip_prefix("ip(")?.strip_suffix(')'))
        .map(str::to_owned)
        .collect()
}

/// Reads the votes of the nodes that have `quorum_votes`.
pub(super) fn node_votes(cmap: &CmapSnapshot) -> BTreeMap<NodeId, u32> {
    positions(cmap)
        .filter_map(|position| {
            let votes = cmap.u32(&key(position, "quorum_votes"))?;
            Some((node_id(cmap, position).ok()?, votes))
        })
        .collect()
}

/// Whether two lists contain the same nodes in any order.
pub(in crate::client) fn same_nodes(first: &NodeList, second: &NodeList) -> bool {
    places(first) == places(second)
}

/// Returns the id and the data center of each node.
fn places(list: &NodeList) -> BTreeSet<(NodeId, u32)> {
    list.0
        .iter()
        .map(|node| (node.id, node.data_center))
        .collect()
}

/// Returns the host names that the caller has to resolve.
///
/// If a node has no `nodeid`, corosync derives the id from the first IPv4 address of the node's
/// host name. The caller must look up that address and pass it to [`CmapSnapshot::resolve`].
pub fn unresolved_names(cmap: &CmapSnapshot) -> BTreeSet<String> {
    positions(cmap)
        .filter(|position| cmap.get(&key(position, "nodeid")).is_none())
        .filter_map(|position| cmap.text(&key(position, "ring0_addr")))
        .filter(|name| cmap.address(name).is_none())
        .map(std::borrow::Cow::into_owned)
        .collect()
}

/// Returns the numbers `N` of the keys `nodelist.node.N.*`, each once.
fn positions(cmap: &CmapSnapshot) -> impl Iterator<Item = &str> {
    let mut last = None;
    cmap.starting_with(PREFIX)
        .filter_map(|(key, _)| key[PREFIX.len()..].split_once('.'))
        .map(|(position, _)| position)
        .filter(|position| !position.is_empty() && position.bytes().all(|b| b.is_ascii_digit()))
        .filter(move |position| last.replace(*position) != Some(*position))
}

fn node_id(cmap: &CmapSnapshot, position: &str) -> Result<NodeId, ConfigFault> {
    let id_key = key(position, "nodeid");
    match cmap.get(&id_key) {
        Some(CmapValue::U32(id)) if *id != 0 => Ok(NodeId(*id)),
        Some(_) => Err(ConfigFault::BadNodeId { key: id_key }),
        None => {
            let name = cmap
                .text(&key(position, "ring0_addr"))
                .ok_or(ConfigFault::NodeWithoutId)?;
            generated_id(cmap, &name)
        }
    }
}

/// Returns the id that corosync generates for a node without `nodeid`: its IPv4 address.
fn generated_id(cmap: &CmapSnapshot, name: &str) -> Result<NodeId, ConfigFault> {
    let address = cmap.address(name).map_or(0, u32::from);
    let clear_high_bit = cmap
        .text("totem.clear_node_high_bit")
        .is_some_and(|v| v == "yes");
    match if clear_high_bit {
        address & 0x7fff_ffff
    } else {
        address
    } {
        0 => Err(ConfigFault::NoIdForAddress {
            name: name.to_owned(),
        }),
        id => Ok(NodeId(id)),
    }
}

fn key(position: &str, name: &str) -> String {
    format!("{PREFIX}{position}.{name}")
}

const PREFIX: &str = "nodelist.node.";

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn cmap(keys: &[(&str, CmapValue)]) -> CmapSnapshot {
        keys.iter()
            .map(|(key, value)| (*key, value.clone()))
            .collect()
    }

    fn ids(cmap: &CmapSnapshot) -> Vec<u32> {
        configured_nodes(cmap)
            .unwrap()
            .ids()
            .map(|id| id.0)
            .collect()
    }

    #[test]
    fn nodes_keep_key_order_without_duplicates() {
        let cmap = cmap(&[
            ("nodelist.local_node_pos", CmapValue::U32(0)),
            ("nodelist.node.0.name", "b".into()),
            ("nodelist.node.0.nodeid", CmapValue::U32(7)),
            ("nodelist.node.1.nodeid", CmapValue::U32(3)),
            ("nodelist.node.1.ring0_addr", "a".into()),
            ("nodelist.node.2.name", "again".into()),
            ("nodelist.node.2.nodeid", CmapValue::U32(7)),
        ]);
        assert_eq!(ids(&cmap), [7, 3]);
    }

    #[test]
    fn host_name_is_name_of_node() {
        let cmap = cmap(&[
            ("nodelist.node.0.name", "a".into()),
            ("nodelist.node.0.nodeid", CmapValue::U32(1)),
            ("nodelist.node.0.ring0_addr", "a.example".into()),
            ("nodelist.node.1.nodeid", CmapValue::U32(2)),
            ("nodelist.node.1.ring0_addr", "b.example".into()),
            ("nodelist.node.2.nodeid", CmapValue::U32(3)),
            ("nodelist.node.2.ring0_addr", "2001:db8::3".into()),
        ]);
        let names = node_names(&cmap);
        assert_eq!(names.list(&[1, 2, 3].map(NodeId)), "a, b.example, 3");
    }

    #[test]
    fn node_without_name_and_ring0_addr_counts() {
        let cmap = cmap(&[
            ("nodelist.node.0.nodeid", CmapValue::U32(1)),
            ("nodelist.node.0.ring1_addr", "192.0.2.1".into()),
        ]);
        assert_eq!(ids(&cmap), [1]);
    }

    #[test]
    fn missing_node_id_is_ipv4_address() {
        let mut cmap = cmap(&[
            ("nodelist.node.0.ring0_addr", "192.0.2.1".into()),
            ("nodelist.node.1.ring0_addr", "two".into()),
        ]);
        assert_eq!(
            unresolved_names(&cmap).into_iter().collect::<Vec<_>>(),
            ["two"]
        );
        assert_eq!(
            configured_nodes(&cmap),
            Err(ConfigFault::NoIdForAddress { name: "two".into() })
        );
        cmap.resolve("two", Ipv4Addr::new(10, 0, 0, 2));
        assert!(unresolved_names(&cmap).is_empty());
        assert_eq!(ids(&cmap), [0xc000_0201, 0x0a00_0002]);
        cmap.set("totem.clear_node_high_bit", "yes".into());
        assert_eq!(ids(&cmap), [0x4000_0201, 0x0a00_0002]);
    }

    #[test]
    fn rejects_node_without_id_and_address() {
        let fault = configured_nodes(&cmap(&[("nodelist.node.0.name", "a".into())])).unwrap_err();
        assert_eq!(
            fault.to_string(),
            "Cant find nodeid or ring0_addr for a node. One of them needs to be defined for every node."
        );
    }

    #[test]
    fn rejects_node_id_0_or_non_u32() {
        for bad in [CmapValue::U32(0), "1".into(), CmapValue::U64(1)] {
            let fault = configured_nodes(&cmap(&[("nodelist.node.4.nodeid", bad)])).unwrap_err();
            assert_eq!(
                fault,
                ConfigFault::BadNodeId {
                    key: "nodelist.node.4.nodeid".into()
                }
            );
        }
    }

    #[test]
    fn data_center_must_be_u32() {
        let cmap = cmap(&[
            ("nodelist.node.0.datacenterid", CmapValue::U32(5)),
            ("nodelist.node.0.nodeid", CmapValue::U32(1)),
            ("nodelist.node.1.datacenterid", "5".into()),
            ("nodelist.node.1.nodeid", CmapValue::U32(2)),
        ]);
        let nodes = configured_nodes(&cmap).unwrap();
        assert_eq!(
            nodes.0.iter().map(|n| n.data_center).collect::<Vec<_>>(),
            [5, 0]
        );
    }

    #[test]
    fn rejects_empty_node_list() {
        assert_eq!(
            configured_nodes(&CmapSnapshot::default()),
            Err(ConfigFault::NoNodes)
        );
    }

    #[test]
    fn comparing_node_lists_ignores_order() {
        let (two, three) = (NodeList::of_ids([1, 2]), NodeList::of_ids([1, 2, 3]));
        assert!(same_nodes(&two, &NodeList::of_ids([2, 1])));
        assert!(!same_nodes(&two, &three));
        assert!(!same_nodes(&three, &two));
    }

    #[test]
    fn reads_votes_and_addresses_of_a_file() {
        let cmap = cmap(&[
            ("nodelist.node.0.nodeid", CmapValue::U32(4)),
            ("nodelist.node.0.quorum_votes", CmapValue::U32(3)),
            ("nodelist.node.0.ring0_addr", CmapValue::Str("a".into())),
            ("nodelist.node.0.ring7_addr", CmapValue::Str("b".into())),
        ]);
        assert_eq!(node_votes(&cmap), [(NodeId(4), 3)].into());
        assert_eq!(
            node_addresses(&cmap),
            ["a", "b"].map(|address| (NodeId(4), address.to_owned()))
        );
    }

    #[test]
    fn position_must_be_a_number() {
        let keys = [
            "nodelist.node.0.nodeid",
            "nodelist.node..nodeid",
            "nodelist.node.x.nodeid",
        ];
        let cmap = cmap(&keys.map(|key| (key, CmapValue::U32(1))));
        assert_eq!(positions(&cmap).collect::<Vec<_>>(), ["0"]);
    }
}
