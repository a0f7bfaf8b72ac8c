use crate::base::{ClusterName, NodeId, StoredFault, TlsSupport, parse_stored};
use crate::client::arbiters::StoredAgreement;
use crate::client::config::{CmapSnapshot, running_addresses};
use crate::report::DeviceReport;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Reserved id that represents a server that is no longer configured.
pub const OTHER_SERVER: u64 = 0;

/// Marker file that `corosync-qdevice-tool` creates. If the file exists at startup, the daemon
/// casts no vote until all nodes use the same arbiters, and then deletes the file.
///
/// Only the tool reads the file's contents. The file is empty for a new device.
pub const JOINING_FILE: &str = "/var/lib/corosync/qdevice-joining";

/// Persistent record of the servers that gave this node the vote, and of the nodes' agreement on
/// arbiters.
///
/// When a cluster switches servers, the new server withholds the vote until all nodes have left the
/// old server. The new server learns of the switch from the nodes, so each node must remember its
/// old server across restarts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct LastServers {
    cluster: String,
    /// This node's corosync addresses. Empty if they are unknown, as in files from older releases.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    addresses: BTreeSet<String>,
    /// Server ids by host name.
    ids: BTreeMap<String, u64>,
    /// See [`Action::StoreAgreement`](crate::client::Action::StoreAgreement).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<StoredAgreement>,
    /// Host names of the servers that this node has verified with TLS. See
    /// [`Action::RememberTls`](crate::client::Action::RememberTls).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    verified: BTreeSet<String>,
}

impl LastServers {
    /// Returns an empty list.
    pub fn new(cluster: &ClusterName) -> Self {
        Self {
            cluster: cluster.to_string(),
            ..Self::default()
        }
    }

    /// Parses the contents of the file. Returns an empty list if the file was written for another
    /// cluster.
    pub fn from_text(text: &[u8], cluster: &ClusterName) -> Result<Self, StoredFault> {
        let stored: Self = parse_stored(text, &[1])?;
        if stored.cluster == cluster.to_string() {
            Ok(stored)
        } else {
            Ok(Self::new(cluster))
        }
    }

    /// Records this node's corosync addresses. If none of them matches the previously stored
    /// addresses, clears the servers and the agreement, and returns `true`.
    ///
    /// Different addresses mean that the cluster has moved or that this machine is a clone. A clone
    /// must not connect to the original cluster's servers.
    pub fn bind(&mut self, cmap: &CmapSnapshot, node: NodeId) -> bool {
        self.bind_to(running_addresses(cmap, node).iter().map(String::as_str))
    }

    /// Like [`Self::bind`], but takes corosync's current or future addresses from the caller
    /// instead of reading them from cmap.
    pub fn bind_to<'a>(&mut self, addresses: impl Iterator<Item = &'a str>) -> bool {
        // corosync uses the loopback address while its interface is down.
        let addresses: BTreeSet<String> = addresses
            .filter(|address| !["127.0.0.1", "::1"].contains(address))
            .map(str::to_owned)
            .collect();
        if addresses.is_empty() {
            return false;
        }
        let has_moved = !self.addresses.is_empty() && self.addresses.is_disjoint(&addresses);
        if has_moved {
            self.clear();
        }
        self.addresses = addresses;
        has_moved
    }

    /// Records the TLS setting with which the daemon starts. With `tls: off`, the administrator has
    /// given up TLS, so the node forgets which servers it has verified.
    pub fn on_start(&mut self, tls: TlsSupport) {
        if tls == TlsSupport::Unsupported {
            self.verified.clear();
        }
    }

    /// Returns the names of the servers that this node has verified with TLS.
    pub const fn verified(&self) -> &BTreeSet<String> {
        &self.verified
    }

    /// Records that this node has verified the server at `host`.
    pub fn store_verified(&mut self, host: &str) {
        self.verified.insert(host.to_owned());
    }

    /// Removes the servers and the agreement.
    pub fn clear(&mut self) {
        (self.ids, self.agreement) = Default::default();
    }

    /// Returns the contents of the file.
    #[expect(
        clippy::missing_panics_doc,
        reason = "JSON can represent every value of this type"
    )]
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("all keys are texts or numbers") + "\n"
    }

    /// Returns [`StartFacts::last_server`](crate::client::StartFacts::last_server) for the
    /// connection to `host`.
    pub fn id(&self, host: &str) -> Option<u64> {
        match self.ids.get(host) {
            Some(id) => Some(*id),
            None if self.ids.is_empty() => None,
            None => Some(OTHER_SERVER),
        }
    }

    /// Whether the node has stored a server id or an agreement on arbiters.
    pub fn knows_servers(&self) -> bool {
        !self.ids.is_empty() || self.has_agreement()
    }

    /// Returns the names of the servers that have given this node the vote.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.ids.keys().map(String::as_str)
    }

    /// Returns the arbiters from which an absent node may still get the vote, according to `report`
    /// and the stored list.
    pub fn earlier_arbiters(&self, report: &DeviceReport) -> Vec<String> {
        let known = match &report.agreement {
            Some(agreement) => agreement.servers.clone(),
            None => self.hosts().map(str::to_owned).collect(),
        };
        if known.is_empty() {
            report.configured_arbiters()
        } else {
            known
        }
    }

    /// Whether an agreement is stored and contains at least one set of arbiters.
    pub fn has_agreement(&self) -> bool {
        let is_agreed = |stored: &StoredAgreement| !stored.agreement.sets.is_empty();
        self.agreement.as_ref().is_some_and(is_agreed)
    }

    /// Stores the agreement. If that ends the previous one, the servers are forgotten too.
    ///
    /// The other nodes have then set the device up again, and their arbiter would withdraw their
    /// vote if a restarted daemon told it of the previous one.
    pub fn store_agreement(&mut self, state: StoredAgreement) {
        if self.has_agreement() && state.agreement.sets.is_empty() {
            self.ids.clear();
        }
        self.agreement = Some(state);
    }

    /// Stores the id of the server at `host`. Removes servers that are no longer configured.
    pub fn store(&mut self, host: &str, id: u64, configured: &[&str]) {
        self.ids
            .retain(|host, _| configured.contains(&host.as_str()));
        self.ids.insert(host.to_owned(), id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_host_is_another_server() {
        let cluster = ClusterName::from("demo");
        let mut servers = LastServers::new(&cluster);
        assert_eq!(servers.id("a"), None);
        servers.agreement = Some(StoredAgreement::default());
        assert!(!servers.knows_servers());
        servers.clear();
        servers.store("a", 5, &["a"]);
        assert!(servers.knows_servers() && servers.hosts().eq(["a"]));
        assert_eq!(servers.id("a"), Some(5));
        assert_eq!(servers.id("b"), Some(OTHER_SERVER));
        let text = servers.to_text();
        assert_eq!(text, "{\"cluster\":\"demo\",\"ids\":{\"a\":5}}\n");
        let read = |cluster| LastServers::from_text(text.as_bytes(), cluster).unwrap();
        assert_eq!(read(&cluster), servers);
        let other_cluster = read(&"other".into());
        assert_eq!(other_cluster.id("a"), None);
    }

    #[test]
    fn verified_servers_stay_until_tls_is_off() {
        let text = br#"{"cluster":"demo","addresses":["192.0.2.1"],"ids":{},"verified":["a"]}"#;
        let mut servers = LastServers::from_text(text, &"demo".into()).unwrap();
        servers.store_verified("b");
        assert!(servers.bind_to(["192.0.2.9"].into_iter()));
        servers.on_start(TlsSupport::Supported);
        assert!(servers.verified().iter().eq(["a", "b"]));
        servers.on_start(TlsSupport::Unsupported);
        assert!(servers.verified().is_empty());
    }

    #[test]
    fn list_belongs_to_addresses_of_node() {
        let mut servers = LastServers::default();
        servers.store("a", 5, &["a"]);
        for (addresses, has_moved) in [
            ("r(0) ip(192.0.2.1) ", false),
            ("", false),
            ("r(0) ip(127.0.0.1) ", false),
            ("r(0) ip(192.0.2.1) r(1) ip(2001:db8::1) ", false),
            ("r(1) ip(2001:db8::1) ", false),
            ("r(0) ip(192.0.2.1) ", true),
        ] {
            let mut cmap = CmapSnapshot::default();
            cmap.set("runtime.members.1.ip", addresses.into());
            assert_eq!(servers.bind(&cmap, NodeId(1)), has_moved, "{addresses}");
            assert_eq!(servers.id("a").is_none(), has_moved);
        }
    }

    #[test]
    fn dropped_agreement_takes_servers_with_it() {
        let text = br#"{"cluster":"demo","ids":{"old":5},"agreement":{"number":1,"heartbeats":{},
            "agreement":{"take_overs":0,"step":1,"sets":[[{"host":"old"}]]}}}"#;
        let mut servers = LastServers::from_text(text, &"demo".into()).unwrap();
        servers.store_agreement(servers.agreement.clone().unwrap());
        assert_eq!(servers.id("new"), Some(OTHER_SERVER));
        servers.store_agreement(StoredAgreement::default());
        assert_eq!(servers.id("new"), None);

        // Without an agreement, only these ids protect a change of the arbiter.
        servers.store("old", 5, &["old"]);
        servers.store_agreement(StoredAgreement::default());
        assert_eq!(servers.id("new"), Some(OTHER_SERVER));
    }

    #[test]
    fn removed_server_is_forgotten() {
        let mut servers = LastServers::default();
        servers.store("a", 5, &["a", "b"]);
        servers.store("b", 6, &["b", "c"]);
        assert_eq!(servers.id("a"), Some(OTHER_SERVER));
        assert_eq!(servers.id("b"), Some(6));
    }
}
