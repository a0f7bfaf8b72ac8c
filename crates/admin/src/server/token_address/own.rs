//! The name or address of this server, for a token without `--host`.

use super::lifetime::{is_temporary, most_lasting};
use crate::shared::failure::Failure;
use qdevice_system::address::{Family, is_remote, source_address};
use qdevice_system::host_name;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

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

/// Returns the addresses of a name that other hosts can reach, or none if the name servers do not
/// reply soon.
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
    !Family::V6.own_addresses().is_empty()
}

/// Returns the only IPv4 address that other hosts can reach, or without any, the only such IPv6
/// address.
fn only_address() -> Option<IpAddr> {
    let mut addresses = Family::V4.own_addresses();
    if addresses.is_empty() {
        addresses = Family::V6.own_addresses();
        addresses.retain(|address| !is_temporary(*address));
    }
    let only = addresses.pop_first()?;
    addresses.is_empty().then_some(only)
}
