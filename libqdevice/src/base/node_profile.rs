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

/// The links of all configured nodes of a cluster: their IP addresses as corosync has resolved
/// them, and any host names that corosync.conf has for them. With host names, a node of 4.0.0-rc.11
/// lists no IP addresses but its own.
///
/// The list is one sorted text with spaces between the entries, so it is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct RingAddresses(Arc<str>);

impl RingAddresses {
    pub fn new(addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        Self::of(addresses, [])
    }

    /// Adds those of the `configured` ring addresses that are host names.
    #[must_use]
    pub fn with_names<'a>(&self, configured: impl IntoIterator<Item = &'a str>) -> Self {
        Self::of(self.ips(), configured)
    }

    /// Creates a list, which is cut to a fixed size because a client may send anything. It omits
    /// loopback addresses, because every machine has those.
    fn of<'a>(
        addresses: impl IntoIterator<Item = IpAddr>,
        words: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let addresses: BTreeSet<String> = addresses
            .into_iter()
            .map(|address| address.to_canonical())
            .filter(|address| !address.is_loopback() && !address.is_unspecified())
            .map(|address| address.to_string())
            .collect();
        let names: BTreeSet<String> = words
            .into_iter()
            .map(|word| word.trim_end_matches('.'))
            .filter(|word| is_name(word))
            .map(|name| NodeName::new(name.as_bytes()).as_str().to_ascii_lowercase())
            .collect();
        let all = addresses.into_iter().chain(names);
        Self(all.take(MAX_ADDRESSES).collect::<Vec<_>>().join(" ").into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn ips(&self) -> impl Iterator<Item = IpAddr> {
        let words = self.0.split_whitespace();
        words.filter_map(|word| word.parse().ok())
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.0.split_whitespace().filter(|word| is_name(word))
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.ips().any(|own| own == address)
    }

    /// Whether the list has the IP addresses of all nodes, which takes one for each name.
    pub fn is_resolved(&self) -> bool {
        !self.is_empty() && self.ips().count() >= self.names().count()
    }

    /// Whether a host name is in both lists. A short name also matches a full one.
    pub fn shares_name(&self, other: &Self) -> bool {
        let has_host = |full: &str, host| full.split('.').next() == Some(host);
        self.names().any(|own| {
            let mut others = other.names();
            others.any(|name| own == name || has_host(own, name) || has_host(name, own))
        })
    }

    /// Whether the lists show two different clusters. A clone often has the same host names, so
    /// names only count if the IP addresses are too few to tell.
    pub fn are_all_different(&self, other: &Self) -> bool {
        let own: BTreeSet<IpAddr> = self.ips().collect();
        if other.ips().any(|address| own.contains(&address)) {
            return false;
        }
        let have_ips = !own.is_empty() && other.ips().next().is_some();
        let have_names = self.names().next().is_some() && other.names().next().is_some();
        have_ips && (self.is_resolved() || other.is_resolved())
            || have_names && !self.shares_name(other)
    }
}

fn is_name(word: &str) -> bool {
    !word.is_empty() && word.parse::<IpAddr>().is_err()
}

impl From<String> for RingAddresses {
    fn from(text: String) -> Self {
        let words = text.split_whitespace().take(MAX_ADDRESSES);
        Self::of(words.clone().filter_map(|word| word.parse().ok()), words)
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
    fn names_count_only_without_all_addresses() {
        let (resolved, partial) = ("192.0.2.1 192.0.2.2 db1 db2", "192.0.2.1 db1 db2");
        for (one, other, differ) in [
            (resolved, "10.0.0.1 10.0.0.2 db1 db2", true),
            (resolved, "10.0.0.1 db1 db2", true),
            (resolved, "192.0.2.2 other1 other2", false),
            (resolved, "db1 db2", false),
            (resolved, "other1 other2", true),
            ("192.0.2.1 192.0.2.2", "db1 db2", false),
            (partial, "192.0.2.2 db1 db2", false),
            (partial, "192.0.2.2 DB1.example. db2.example", false),
            (partial, "192.0.2.2 other1 other2", true),
            ("192.0.2.1 a.prod b.prod", "10.0.0.1 a.test b.test", true),
        ] {
            for (one, other) in [(one, other), (other, one)] {
                let result = list(one).are_all_different(&list(other));
                assert_eq!(result, differ, "{one} | {other}");
            }
        }
    }

    #[test]
    fn omits_loopback_addresses() {
        for own in ["127.0.0.1", "127.0.1.1", "::1", "0.0.0.0"] {
            assert_eq!(list(&format!("{own} 192.0.2.2")).as_str(), "192.0.2.2");
        }
    }

    #[test]
    fn adds_only_names_of_configuration() {
        let addresses = list("192.0.2.1 192.0.2.2").with_names(["DB1.", "10.0.0.2"]);
        assert_eq!(addresses.as_str(), "192.0.2.1 192.0.2.2 db1");
    }

    #[test]
    fn limits_size() {
        let addresses = RingAddresses::new((0..=255).map(|n| [192, 0, 2, n].into()));
        assert_eq!(addresses.ips().count(), 64);
        assert_eq!(list(addresses.as_str()), addresses);
    }
}
