//! The name or address of this server, for a token without `--host`.

use crate::shared::failure::Failure;
use libqdevice::io::host_name;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};

/// Returns the name or address under which other hosts probably reach this one.
///
/// A short host name is not used, because the nodes may be in another domain.
pub(super) fn own_host() -> Result<String, Failure> {
    let name = host_name();
    if name.contains('.') && name.parse::<IpAddr>().is_err() && is_remote(&name) {
        return Ok(name);
    }
    source_address().or_else(only_address).ok_or_else(|| {
        Failure::usage("Cannot find out the address of this server. Add --host HOST[:PORT]")
    })
}

/// Returns whether a name has an address that other hosts can reach. False if the name servers do not reply soon.
fn is_remote(name: &str) -> bool {
    let (sender, reply) = mpsc::channel();
    let name = name.to_owned();
    thread::spawn(move || {
        let mut addresses = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
        let _ = sender.send(addresses.any(|address: SocketAddr| !address.ip().is_loopback()));
    });
    reply.recv_timeout(LOOKUP_TIMEOUT).unwrap_or(false)
}

/// Maximum time to resolve the name of this host.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the source address of the default route. Connects a UDP socket, which sends no packet.
fn source_address() -> Option<String> {
    let routes = [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")];
    routes.into_iter().find_map(|(any, remote)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(remote).ok()?;
        let address = socket.local_addr().ok()?.ip();
        (!address.is_loopback() && !address.is_unspecified()).then(|| address.to_string())
    })
}

/// Returns the only IPv4 address that other hosts can reach, or without any, the only such IPv6 address.
fn only_address() -> Option<String> {
    // A kernel without one of the families has no file for it.
    let read = |file| fs::read_to_string(file).unwrap_or_default();
    let mut addresses = ipv4_addresses(&read("/proc/net/fib_trie"));
    if addresses.is_empty() {
        addresses = ipv6_addresses(&read("/proc/net/if_inet6"));
    }
    let only = addresses.pop_first()?;
    addresses.is_empty().then(|| only.to_string())
}

/// Parses the routing table. A line `/32 host LOCAL` follows each address of this host.
fn ipv4_addresses(table: &str) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    let mut last: Option<Ipv4Addr> = None;
    for line in table.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address.parse().ok();
        } else if line == "/32 host LOCAL" {
            let remote = last.filter(|one| !one.is_loopback() && !one.is_link_local());
            addresses.extend(remote.map(IpAddr::V4));
        }
    }
    addresses
}

/// Parses the list of addresses. Each line begins with one, as 32 hexadecimal digits.
fn ipv6_addresses(list: &str) -> BTreeSet<IpAddr> {
    let parse = |line: &str| u128::from_str_radix(line.get(..32)?, 16).ok();
    let addresses = list.lines().filter_map(parse).map(Ipv6Addr::from);
    let remote = addresses.filter(|one| !one.is_loopback() && !one.is_unicast_link_local());
    remote.map(IpAddr::V6).collect()
}
