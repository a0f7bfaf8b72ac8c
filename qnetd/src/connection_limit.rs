use crate::handshakes::MAX_ACTIVE;
use crate::permits::Permits;
use libqdevice::base::{Level, RejectReason};
use qdevice_system::log::{counted, tell_of};
use qdevice_system::open_file_advice;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Limits the number of connections, so that file descriptors do not run out.
///
/// Each source address also has a limit for connections that have not joined a cluster yet. Without
/// this limit, a single address could use all descriptors with silent connections.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    slots: usize,
    /// Maximum number of pending connections of one address.
    max_pending: usize,
    pending: Pending,
}

/// Slot of a connection that has not joined a cluster yet. Released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    pending: Pending,
    network: IpAddr,
    /// Permits for TLS handshakes that all connections of this address share.
    pub(crate) handshakes: Arc<Permits>,
}

/// Connections that have not joined a cluster yet, by source network.
type Pending = Arc<Mutex<BTreeMap<IpAddr, Network>>>;

#[derive(Debug)]
struct Network {
    connections: usize,
    /// Permits for TLS handshakes.
    handshakes: Arc<Permits>,
}

impl ConnectionLimit {
    /// Creates the limit for a process that may open `descriptors` files and admit `max_clients`.
    pub(crate) fn new(descriptors: usize, max_clients: Option<u64>) -> Self {
        let slots = descriptors - RESERVED.min(descriptors / 8);
        let clients = max_clients.and_then(|max| usize::try_from(max).ok());
        // Many clusters may connect through one address, so it may use half of all slots.
        let half = clients.map_or(slots, |max| max.max(FEW).min(slots)) / 2;
        Self {
            slots,
            max_pending: half.max(1),
            pending: Pending::default(),
        }
    }

    pub(crate) const fn room(&self, connected: usize) -> usize {
        self.slots.saturating_sub(connected)
    }

    /// Reserves a slot for a new connection, in addition to `connected` others.
    ///
    /// Logs the reason and returns `None` if the connection has to be closed.
    pub(crate) fn reserve(&self, connected: usize, address: IpAddr) -> Option<Slot> {
        let network = source_network(address);
        let (reason, limit) = {
            let mut pending = lock(&self.pending);
            let count = pending.get(&network).map_or(0, |found| found.connections);
            if connected >= self.slots {
                ("all file descriptors for clients are in use", self.slots)
            } else if count >= self.max_pending {
                (
                    "too many pending connections from this address",
                    self.max_pending,
                )
            } else {
                let found = pending.entry(network).or_insert_with(|| Network {
                    connections: 0,
                    handshakes: Permits::new(MAX_ACTIVE / 2),
                });
                found.connections += 1;
                return Some(Slot {
                    pending: Arc::clone(&self.pending),
                    network,
                    handshakes: Arc::clone(&found.handshakes),
                });
            }
        };
        // No `peer` here: lines about all addresses then share one rate limit. Otherwise a client
        // with many addresses could flood the log.
        let facts = counted(RejectReason::TooManyClients.word());
        // `-m` may be what limits the pending connections.
        let advice = if limit < self.slots / 2 {
            "This limit follows from the option -m".to_owned()
        } else {
            open_file_advice()
        };
        let text = format!("Closing connection from {address}: {reason} (limit {limit}). {advice}");
        tell_of(Level::Error, &facts, &text);
        None
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut pending = lock(&self.pending);
        if let Some(found) = pending.get_mut(&self.network) {
            found.connections -= 1;
            if found.connections == 0 {
                pending.remove(&self.network);
            }
        }
    }
}

fn lock(pending: &Pending) -> MutexGuard<'_, BTreeMap<IpAddr, Network>> {
    // A panic cannot leave the numbers inconsistent.
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the network of an address: a /64 for IPv6, because one host can use all its addresses.
/// An IPv4 address stays as it is.
pub(crate) fn source_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// Descriptors reserved for tools and for the daemon itself.
const RESERVED: usize = 64;

/// With fewer clients allowed than this, an address may have half of this number. Nodes often
/// connect at the same moment.
const FEW: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn one_address_gets_half_of_all_slots() {
        let limit = ConnectionLimit::new(1064, None);
        let reserve = |network: &str| limit.reserve(0, address(network));
        let mut slots: Vec<_> = std::iter::from_fn(|| reserve("192.0.2.1")).collect();
        assert_eq!(slots.len(), 500);
        assert!(reserve("::ffff:192.0.2.1").is_none());
        assert!(reserve("192.0.2.2").is_some());
        slots.pop();
        assert!(reserve("192.0.2.1").is_some());
    }

    #[test]
    fn one_address_gets_half_of_allowed_clients() {
        for (max, expected) in [(200, 100), (3, 16), (9_999, 500)] {
            let limit = ConnectionLimit::new(1064, Some(max));
            let reserve = || limit.reserve(0, address("192.0.2.1"));
            let slots: Vec<_> = std::iter::from_fn(reserve).collect();
            assert_eq!(slots.len(), expected);
        }
    }

    #[test]
    fn one_address_gets_half_of_all_handshakes() {
        let limit = ConnectionLimit::new(1024, None);
        let sources = ["192.0.2.1", "192.0.2.1", "192.0.2.2"];
        let slots = sources.map(|from| limit.reserve(0, address(from)).unwrap());
        let [one, same, other] = slots.each_ref().map(|slot| &slot.handshakes);
        assert!(Arc::ptr_eq(one, same) && !Arc::ptr_eq(one, other));
        assert_eq!(one.available_permits(), MAX_ACTIVE / 2);
    }

    #[test]
    fn ipv6_network_counts_as_one_address() {
        let limit = ConnectionLimit::new(4, None);
        let _first = limit.reserve(0, address("2001:db8::1")).unwrap();
        let _second = limit.reserve(0, address("2001:db8::2")).unwrap();
        assert!(limit.reserve(0, address("2001:db8::3")).is_none());
        assert!(limit.reserve(0, address("2001:db8:0:1::3")).is_some());
    }

    #[test]
    fn reserves_descriptors_for_tools() {
        let limit = ConnectionLimit::new(1024, None);
        assert!(limit.reserve(959, address("192.0.2.1")).is_some());
        assert!(limit.reserve(960, address("192.0.2.1")).is_none());
    }
}
