//! Where a client is on the network.

use crate::base::RingAddresses;
use std::net::IpAddr;

/// The address from which a client has connected, and the ring addresses that it has sent.
#[derive(Debug, Clone, Copy)]
pub(in crate::server) struct Place<'a> {
    pub(in crate::server) host: Option<IpAddr>,
    pub(in crate::server) ring_addresses: Option<&'a RingAddresses>,
}

impl<'a> Place<'a> {
    /// `address` has the form `address:port`.
    pub(super) fn new(address: &str, ring_addresses: Option<&'a RingAddresses>) -> Self {
        let host = address
            .rsplit_once(':')
            .and_then(|(host, _)| host.parse().ok());
        Self {
            host: host.map(|host: IpAddr| host.to_canonical()),
            ring_addresses,
        }
    }

    /// Whether the other client has connected from one of these ring addresses.
    pub(in crate::server) fn lists(self, other: Self) -> bool {
        let known = self.ring_addresses.zip(other.host);
        known.is_some_and(|(addresses, host)| addresses.contains(host))
    }

    pub(in crate::server) fn shares_name(self, other: Self) -> bool {
        let lists = self.ring_addresses.zip(other.ring_addresses);
        lists.is_some_and(|(own, others)| own.shares_name(others))
    }

    /// Whether both have sent ring addresses, and nothing connects the two.
    ///
    /// With a NAT between them, two nodes have no IP address in common, but each lists the address
    /// from which the other one connects. One direction is only enough with the same host names,
    /// because a copy that runs in guests of a real node also connects from a listed address.
    pub(in crate::server) fn is_foreign_to(self, other: Self) -> bool {
        let has_nat = match (self.lists(other), other.lists(self)) {
            (true, true) => true,
            (true, false) | (false, true) => self.shares_name(other),
            (false, false) => false,
        };
        let lists = self.ring_addresses.zip(other.ring_addresses);
        lists.is_some_and(|(own, others)| own.are_all_different(others)) && !has_nat
    }
}
