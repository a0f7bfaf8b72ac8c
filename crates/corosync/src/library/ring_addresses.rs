//! The addresses to which corosync has resolved the `ringN_addr` of all nodes.

use crate::ffi::{Cfg, ConnectFault};
use libqdevice::base::{NodeId, RingAddresses};
use libqdevice::client::{CmapSnapshot, node_addresses};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Asks corosync for the addresses of the nodes in `snapshot`.
///
/// This opens a new connection, because corosync does not read existing ones while a ring forms.
pub(super) fn read(snapshot: &CmapSnapshot) -> Result<RingAddresses, ConnectFault> {
    let configured = node_addresses(snapshot).into_iter();
    let nodes: BTreeSet<NodeId> = configured.map(|(node, _)| node).collect();
    let mut cfg = Cfg::connect()?;
    let mut links = Vec::new();
    for node in nodes {
        links.push(cfg.node_addresses(node)?);
    }
    Ok(usable_addresses(&links))
}

/// Combines the links of all nodes, and undoes or omits what the wrong address family has damaged.
///
/// Beside an IPv4 link 0, an IPv6 link has only its first four bytes, which a copy of the cluster
/// would share. The nodes share them too, and that never happens on a complete link.
fn usable_addresses(nodes: &[Vec<IpAddr>]) -> RingAddresses {
    let links = nodes.iter().map(Vec::len).max().unwrap_or(0);
    let mut usable = Vec::new();
    for link in 0..links {
        let addresses: Vec<IpAddr> = nodes
            .iter()
            .filter_map(|it| it.get(link))
            .copied()
            .collect();
        if addresses.iter().collect::<BTreeSet<_>>().len() == addresses.len() {
            usable.extend(addresses.into_iter().map(without_padding));
        }
    }
    RingAddresses::new(usable)
}

/// Restores the address of an IPv4 link beside an IPv6 link 0, which corosync pads with zeros.
fn without_padding(address: IpAddr) -> IpAddr {
    let IpAddr::V6(padded) = address else {
        return address;
    };
    match padded.octets() {
        [a, b, c, d, rest @ ..] if rest == [0; 12] => [a, b, c, d].into(),
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usable(nodes: [&str; 2]) -> String {
        let parse = |links: &str| links.split(' ').map(|it| it.parse().unwrap()).collect();
        usable_addresses(&nodes.map(parse)).as_str().to_owned()
    }

    #[test]
    fn keeps_all_complete_links() {
        assert_eq!(
            usable(["192.0.2.1 198.51.100.1", "192.0.2.2 198.51.100.2"]),
            "192.0.2.1 192.0.2.2 198.51.100.1 198.51.100.2"
        );
    }

    #[test]
    fn omits_truncated_ipv6_link() {
        assert_eq!(
            usable(["192.0.2.1 32.1.13.184", "192.0.2.2 32.1.13.184"]),
            "192.0.2.1 192.0.2.2"
        );
    }

    #[test]
    fn restores_padded_ipv4_link() {
        assert_eq!(
            usable(["2001:db8::1 c000:201::", "2001:db8::2 c000:202::"]),
            "192.0.2.1 192.0.2.2 2001:db8::1 2001:db8::2"
        );
    }
}
