//! Statements by which a server tells the nodes of a cluster from other clients of the same name.

use super::{NodeName, TlsSupport};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// Statements of a node about its corosync.conf and its program. C nodes send none.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NodeProfile {
    /// `quorum.device.net.tls` as corosync has loaded it. After a reload, this can differ from the
    /// setting with which the daemon runs.
    pub tls: TlsSupport,
    pub addresses: RingAddresses,
    /// Version of the node's program, restricted to the harmless characters of a name.
    pub version: NodeName,
}

impl NodeProfile {
    /// Creates the profile of a node that runs this program.
    pub fn new(tls: TlsSupport, addresses: RingAddresses) -> Self {
        Self {
            tls,
            addresses,
            version: NodeName::new(env!("CARGO_PKG_VERSION").as_bytes()),
        }
    }

    /// Returns the ring addresses, or `None` if the node knows none.
    pub fn ring_addresses(&self) -> Option<&RingAddresses> {
        (!self.addresses.is_empty()).then_some(&self.addresses)
    }
}

/// Ring addresses of all configured nodes of a cluster, as IP addresses or host names.
///
/// The list is one sorted text with spaces between the addresses, so it is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct RingAddresses(Arc<str>);

impl RingAddresses {
    /// Creates a list in which equal addresses have the same spelling. A client may send anything,
    /// so the list is cut to a fixed size.
    pub fn new<'a>(addresses: impl IntoIterator<Item = &'a str>) -> Self {
        let sorted: BTreeSet<String> = addresses.into_iter().filter_map(canonical).collect();
        let kept: Vec<String> = sorted.into_iter().take(MAX_ADDRESSES).collect();
        Self(kept.join(" ").into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether at least one address is in both lists.
    pub fn overlaps(&self, other: &Self) -> bool {
        let own: BTreeSet<&str> = self.0.split_whitespace().collect();
        let mut others = other.0.split_whitespace();
        others.any(|address| own.contains(address))
    }
}

impl From<String> for RingAddresses {
    fn from(text: String) -> Self {
        Self::new(text.split_whitespace().take(MAX_ADDRESSES))
    }
}

/// Returns the spelling under which an address is compared. Returns `None` for `127.0.0.1` and
/// `::1`, which corosync uses on any machine while its interface is down.
fn canonical(address: &str) -> Option<String> {
    let spelling = if let Ok(ip) = address.parse::<IpAddr>() {
        ip.to_string()
    } else {
        let name = NodeName::new(address.trim_end_matches('.').as_bytes());
        name.as_str().to_ascii_lowercase()
    };
    let is_specific = !["", "127.0.0.1", "::1"].contains(&spelling.as_str());
    is_specific.then_some(spelling)
}

/// Enough for 32 nodes with two links. Longer lists still overlap after they have been cut.
const MAX_ADDRESSES: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> RingAddresses {
        text.to_owned().into()
    }

    #[test]
    fn one_common_address_is_an_overlap() {
        assert!(list("192.0.2.1 192.0.2.2").overlaps(&list("192.0.2.2 192.0.2.3")));
        assert!(!list("192.0.2.1 192.0.2.2").overlaps(&list("192.0.2.11 192.0.2.21")));
        assert!(!list("").overlaps(&list("")));
    }

    #[test]
    fn spelling_does_not_matter() {
        assert_eq!(
            list("DB1.Example. 2001:DB8:0::1"),
            list("2001:db8::1 db1.example")
        );
    }

    #[test]
    fn omits_address_of_interface_that_is_down() {
        assert!(list("127.0.0.1 ::1").is_empty());
    }

    #[test]
    fn limits_size_and_characters() {
        let names: Vec<String> = (0..1000).map(|n| format!("{n}\x1b{:0999}", 0)).collect();
        let addresses = RingAddresses::new(names.iter().map(String::as_str));
        assert_eq!(addresses.as_str().len(), 64 * 65 - 1);
        assert!(!addresses.as_str().contains('\x1b'));
        assert_eq!(list(addresses.as_str()), addresses);
    }
}
