//! Addresses in the reports of the server, and those of this machine.

pub use libqdevice::base::phrases::unmapped;

use crate::interface_addresses;
use libqdevice::base::phrases::with_port;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, UdpSocket};

/// Splits `host:port` of a report, in which IPv6 addresses have no brackets.
pub fn split(endpoint: &str) -> Option<(&str, u16)> {
    let (host, port) = endpoint.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

/// Returns the IP address of `host:port`. An IPv4 client of an IPv6 socket has an IPv4 address.
pub fn ip(endpoint: &str) -> Option<IpAddr> {
    let address: IpAddr = split(endpoint)?.0.parse().ok()?;
    Some(address.to_canonical())
}

/// Formats `host:port` of a report for people.
pub fn shown(endpoint: &str) -> String {
    match split(unmapped(endpoint)) {
        Some((host, port)) => with_port(host, port),
        None => endpoint.to_owned(),
    }
}

/// Whether an address belongs to this machine. A loopback address does not count, because a tunnel
/// may begin there.
///
/// Binding alone proves nothing with `ip_nonlocal_bind`. Connecting a UDP socket asks for a route,
/// and sends no packet.
pub fn is_own_address(address: IpAddr) -> bool {
    // Linux checks a given source only for IPv4, and chooses each own address as its own source
    // only for IPv6.
    let source = match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let chosen = UdpSocket::bind((source, 0)).and_then(|socket| {
        socket.connect((address, 9))?;
        socket.local_addr()
    });
    !address.is_loopback() && chosen.is_ok_and(|chosen| chosen.ip() == address)
}

/// Whether a host in another network can use an address.
pub fn is_remote(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !is_link_local && !address.is_loopback() && !address.is_unspecified()
}

/// Returns the source address of the default route, preferably that of IPv4. Connects a UDP socket,
/// which sends no packet.
pub fn source_address() -> Option<IpAddr> {
    let routes = [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")];
    routes.into_iter().find_map(|(any, remote)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(remote).ok()?;
        let address = socket.local_addr().ok()?.ip();
        is_remote(address).then_some(address)
    })
}

/// The version of IP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    V4,
    V6,
}

impl Family {
    pub const fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }

    /// Returns the addresses of this host that other hosts can reach.
    pub fn own_addresses(self) -> BTreeSet<IpAddr> {
        let mut addresses = interface_addresses();
        addresses.retain(|address| Self::of(*address) == self && is_remote(*address));
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_addresses_are_ipv4() {
        assert_eq!(unmapped("::ffff:10.0.0.1:40001"), "10.0.0.1:40001");
        for other in ["10.0.0.1", "2001:db8::1", "::ffff:1:2"] {
            assert_eq!(unmapped(other), other);
        }
    }

    #[test]
    fn only_ipv6_addresses_get_brackets() {
        for (endpoint, expected) in [
            ("2001:db8::1:5403", "[2001:db8::1]:5403"),
            ("::ffff:192.0.2.1:40001", "192.0.2.1:40001"),
            ("*:5403", "*:5403"),
        ] {
            assert_eq!(shown(endpoint), expected);
        }
        assert_eq!(ip("::ffff:192.0.2.1:7"), Some([192, 0, 2, 1].into()));
    }
}
