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

/// IP addresses of the links of all configured nodes of a cluster, as corosync has resolved them.
///
/// The list is one sorted text with spaces between the addresses, so it is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct RingAddresses(Arc<str>);

impl RingAddresses {
    /// Creates a list, which is cut to a fixed size because a client may send anything.
    ///
    /// The list is empty if it would have a loopback address. A node then resolves its own name
    /// differently from its peers, so its list says nothing about its cluster.
    pub fn new(addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        let mut sorted = BTreeSet::new();
        for address in addresses {
            let address = address.to_canonical();
            if address.is_loopback() || address.is_unspecified() {
                return Self::default();
            }
            sorted.insert(address.to_string());
        }
        let kept: Vec<String> = sorted.into_iter().take(MAX_ADDRESSES).collect();
        Self(kept.join(" ").into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_whitespace()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.iter().any(|own| own.parse() == Ok(address))
    }

    /// Whether both lists have addresses, but none in common.
    pub fn are_all_different(&self, other: &Self) -> bool {
        let own: BTreeSet<&str> = self.iter().collect();
        !self.is_empty() && !other.is_empty() && !other.iter().any(|one| own.contains(one))
    }
}

impl From<String> for RingAddresses {
    /// Returns an empty list if the text has a host name, as lists of 4.0.0-rc.11 can. Such a list
    /// lacks the addresses of some nodes, so it cannot show that a client is a copy.
    fn from(text: String) -> Self {
        let words = text.split_whitespace().take(MAX_ADDRESSES);
        match words.map(str::parse).collect::<Result<Vec<IpAddr>, _>>() {
            Ok(addresses) => Self::new(addresses),
            Err(_) => Self::default(),
        }
    }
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
    fn lists_differ_only_without_common_address() {
        let real = list("192.0.2.1 192.0.2.2");
        assert!(real.are_all_different(&list("192.0.2.11 192.0.2.21")));
        assert!(!real.are_all_different(&list("192.0.2.2 192.0.2.3")));
        assert!(!real.are_all_different(&list("")));
        assert!(!list("").are_all_different(&real));
    }

    #[test]
    fn spelling_does_not_matter() {
        assert_eq!(
            list("::ffff:192.0.2.1 2001:DB8:0::1"),
            list("2001:db8::1 192.0.2.1")
        );
    }

    #[test]
    fn list_with_host_name_is_unknown() {
        assert!(list("192.0.2.1 db1 db2").is_empty());
    }

    #[test]
    fn list_with_loopback_address_is_unknown() {
        for own in ["127.0.0.1", "127.0.1.1", "::1", "0.0.0.0"] {
            assert!(list(&format!("{own} 192.0.2.2")).is_empty());
        }
    }

    #[test]
    fn limits_size() {
        let addresses = RingAddresses::new((0..=255).map(|n| [192, 0, 2, n].into()));
        assert_eq!(addresses.iter().count(), 64);
        assert_eq!(list(addresses.as_str()), addresses);
    }
}
