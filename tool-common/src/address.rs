//! Addresses in the reports of the server, and those of this machine.

use libqdevice::report::phrases::with_port;
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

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
    match split(crate::words::address(endpoint)) {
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

    /// Returns the versions with which other hosts can reach this one. Without any address, that is
    /// IPv4.
    pub fn of_this_host() -> Vec<Self> {
        let mut families = vec![Self::V4, Self::V6];
        families.retain(|family| !family.own_addresses().is_empty());
        if families.is_empty() {
            families.push(Self::V4);
        }
        families
    }

    /// Returns the addresses of this host that other hosts can reach.
    pub fn own_addresses(self) -> BTreeSet<IpAddr> {
        // A kernel without one of the families has no file for it.
        let read = |file| fs::read_to_string(file).unwrap_or_default();
        match self {
            Self::V4 => ipv4_addresses(&read("/proc/net/fib_trie")),
            Self::V6 => ipv6_addresses(&read("/proc/net/if_inet6")),
        }
    }

    /// Returns its name in the tables and matches of nft, which also begins the name of `iptables`
    /// or `ip6tables`.
    pub(crate) const fn short_name(self) -> &'static str {
        match self {
            Self::V4 => "ip",
            Self::V6 => "ip6",
        }
    }

    /// Returns its name in firewalld, and in `meta nfproto` of nft.
    pub(crate) const fn long_name(self) -> &'static str {
        match self {
            Self::V4 => "ipv4",
            Self::V6 => "ipv6",
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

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
