//! The name or address of this server, for a token without `--host`.

use super::lifetime::{is_temporary, most_lasting};
use crate::shared::failure::Failure;
use libqdevice::io::host_name;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs as _};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};
use tool_common::address::{is_remote, source_address};

/// Returns the name or address under which other hosts probably reach this one.
///
/// A short host name is not used, because the nodes may be in another domain.
pub(super) fn own_host() -> Result<String, Failure> {
    let name = host_name();
    if name.contains('.') && name.parse::<IpAddr>().is_err() && !remote_addresses(&name).is_empty()
    {
        return Ok(name);
    }
    let address = source_address().or_else(only_address).ok_or_else(|| {
        Failure::usage("Cannot determine the address of this arbiter. Add --host HOST[:PORT]")
    })?;
    Ok(most_lasting(address).to_string())
}

/// Returns the addresses of a name that other hosts can reach, or none if the name servers do not reply soon.
pub(super) fn remote_addresses(name: &str) -> Vec<IpAddr> {
    let (sender, reply) = mpsc::channel();
    let name = name.to_owned();
    thread::spawn(move || {
        let addresses = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
        let remote = addresses.map(|it| it.ip()).filter(|it| is_remote(*it));
        let _ = sender.send(remote.collect());
    });
    reply.recv_timeout(LOOKUP_TIMEOUT).unwrap_or_default()
}

/// Maximum time to resolve a name.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether this host has an IPv6 address that other hosts can reach.
pub(super) fn has_ipv6() -> bool {
    fs::read_to_string("/proc/net/if_inet6").is_ok_and(|list| !ipv6_addresses(&list).is_empty())
}

/// Returns the only IPv4 address that other hosts can reach, or without any, the only such IPv6 address.
fn only_address() -> Option<IpAddr> {
    // A kernel without one of the families has no file for it.
    let read = |file| fs::read_to_string(file).unwrap_or_default();
    let mut addresses = ipv4_addresses(&read("/proc/net/fib_trie"));
    if addresses.is_empty() {
        addresses = ipv6_addresses(&read("/proc/net/if_inet6"));
        addresses.retain(|address| !is_temporary(*address));
    }
    let only = addresses.pop_first()?;
    addresses.is_empty().then_some(only)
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
