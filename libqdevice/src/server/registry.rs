//! Remembers the facts about each cluster that [admission](super::admission) needs, also while the
//! cluster is away.

use super::ServerConfig;
use super::cluster::{Candidate, Cluster, MAX_NODES, Session, lists_option};
use crate::base::{
    Change, ClusterName, Diagnostic, NodeAddresses, NodeId, StoredFault, Time, TlsSupport,
    parse_stored,
};
use crate::wire::OptType;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Facts about the clusters that have used this server. Clusters of C nodes have an entry only if
/// the server verifies certificates.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Registry {
    entries: BTreeMap<ClusterName, Entry>,
    is_changed: Diagnostic<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// Whether verified nodes have reported `tls: required` while all nodes were connected.
    requires_tls: bool,
    /// Whether the nodes know this server as one without an identity, because they first met it
    /// with `-s off`.
    is_anonymous: bool,
    /// Last admitted client of each node id, ordered by id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<KnownNode>,
    /// First time that a client had to wait since a known node has left.
    ///
    /// The head start of the known nodes begins with that attempt, because an outage of the
    /// server's network keeps a copy away for just as long as the original.
    #[serde(skip)]
    challenged_at: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct KnownNode {
    pub(super) id: NodeId,
    #[serde(flatten)]
    pub(super) addresses: NodeAddresses,
    pub(super) is_verified: bool,
    /// Random number of its process. A C node sends none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) process: Option<u64>,
    /// See [`Candidate::can_prove`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) can_prove: bool,
}

impl Entry {
    pub(super) const fn requires_tls(&self) -> bool {
        self.requires_tls
    }

    pub(super) const fn challenged_at(&self) -> Option<Time> {
        self.challenged_at
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &KnownNode> {
        self.nodes.iter()
    }

    pub(super) fn node(&self, id: NodeId) -> Option<&KnownNode> {
        self.nodes().find(|node| node.id == id)
    }
}

impl Registry {
    pub(super) fn entry(&self, name: &ClusterName) -> Option<&Entry> {
        self.entries.get(name)
    }

    /// Remembers a client that has been admitted to `cluster`. Returns the old and the new
    /// addresses of its node id if they differ.
    pub(super) fn on_admitted(
        &mut self,
        cluster: &Cluster,
        candidate: &Candidate<'_>,
        config: &ServerConfig,
    ) -> Option<Change<NodeAddresses>> {
        let name = cluster.name();
        let limit = if cluster.is_verified() {
            MAX_ENTRIES
        } else {
            MAX_UNVERIFIED_ENTRIES
        };
        let needs_entry = config.verifies()
            || candidate.init.profile.is_some()
            || lists_option(candidate.init, OptType::ServerId);
        if needs_entry && !self.entries.contains_key(name) && self.entries.len() < limit {
            let entry = Entry {
                is_anonymous: self.is_anonymous(name, config),
                ..Entry::default()
            };
            self.entries.insert(name.clone(), entry);
        }
        self.on_profile(cluster, candidate.node);

        let entry = self.entries.get_mut(name)?;
        let old = entry.node(candidate.node).copied();
        let new = KnownNode {
            id: candidate.node,
            addresses: candidate.addresses(),
            is_verified: candidate.is_verified(),
            process: candidate.init.run,
            can_prove: candidate.can_prove(),
        };
        *self.is_changed |= old != Some(new);
        entry.nodes.retain(|node| node.id != new.id);
        if entry.nodes.len() >= MAX_NODES {
            entry
                .nodes
                .retain(|node| cluster.session(node.id).is_some());
        }
        entry.nodes.reserve_exact(1);
        entry.nodes.push(new);
        entry.nodes.sort_by_key(|node| node.id);
        let (old, new) = (old?.addresses, new.addresses);
        (!old.matches(new)).then_some(Change { old, new })
    }

    /// Ends the requirement of TLS if the latest statements of `node` no longer support it.
    pub(super) fn on_profile(&mut self, cluster: &Cluster, node: NodeId) {
        let has_profile = cluster.session(node).and_then(Session::profile).is_some();
        // Without a verified node, the administrator has turned verification off for this server.
        let has_ended = !cluster.is_verified() || has_profile && !reports_required_tls(cluster);
        if let (true, Some(entry)) = (has_ended, self.entries.get_mut(cluster.name())) {
            *self.is_changed |= std::mem::take(&mut entry.requires_tls);
        }
    }

    /// Starts the head start of the known nodes, unless it has begun already.
    pub(super) fn on_challenged(&mut self, name: &ClusterName, now: Time) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.challenged_at.get_or_insert(now);
        }
    }

    /// Gives the known nodes a new head start, because one has disconnected. A client without a
    /// certificate cannot do that for verified nodes, because it could then keep a moved one out.
    pub(super) fn on_left(&mut self, name: &ClusterName, node: NodeId) {
        let Some(entry) = self.entries.get_mut(name) else {
            return;
        };
        let was_verified = entry.node(node).is_some_and(|node| node.is_verified);
        if was_verified || !entry.nodes().any(|node| node.is_verified) {
            entry.challenged_at = None;
        }
    }

    /// Forgets a client that has been displaced, so that it cannot return as a known node.
    pub(super) fn on_displaced(&mut self, name: &ClusterName, node: NodeId) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.nodes.retain(|known| known.id != node);
            *self.is_changed = true;
        }
    }

    /// Whether a node of a cluster has last connected without the certificate.
    pub(super) fn has_unverified_node(&self, name: &ClusterName) -> bool {
        let entry = self.entries.get(name);
        entry.is_some_and(|entry| entry.nodes().any(|one| !one.is_verified))
    }

    /// Records `tls: required` once all nodes are connected with the certificate. Until then, a
    /// node that has yet to follow must get the vote if the others fail.
    pub(super) fn require_tls_if_complete(&mut self, cluster: &Cluster) {
        if !reports_required_tls(cluster) {
            return;
        }
        let Some(entry) = self.entries.get_mut(cluster.name()) else {
            return;
        };
        if !entry.requires_tls
            && cluster.sessions().all(|(_, session)| session.is_verified())
            && cluster.is_complete()
        {
            entry.requires_tls = true;
            *self.is_changed = true;
        }
    }

    /// Whether the server presents itself to a cluster without its identity.
    ///
    /// Nodes can only accept another identity while all of them are present, so a change of `-s`
    /// must not change the one that they receive.
    pub(super) fn is_anonymous(&self, name: &ClusterName, config: &ServerConfig) -> bool {
        match self.entries.get(name) {
            Some(entry) => entry.is_anonymous,
            None => config.tls == TlsSupport::Unsupported,
        }
    }

    /// Records that the nodes of a cluster have been told the server's identity.
    pub(super) fn on_identity_sent(&mut self, name: &ClusterName) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.is_anonymous = false;
            *self.is_changed = true;
        }
    }

    /// Removes a cluster. Returns whether it was known.
    pub(super) fn forget(&mut self, name: &ClusterName) -> bool {
        let was_known = self.entries.remove(name).is_some();
        *self.is_changed |= was_known;
        was_known
    }

    pub(super) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut *self.is_changed)
    }

    pub(super) fn to_stored(&self) -> StoredRegistry {
        let clusters = self.entries.iter().map(|(name, entry)| {
            let (name, name_hex) = name.to_text();
            StoredEntry {
                name,
                name_hex,
                entry: Entry {
                    challenged_at: None,
                    ..entry.clone()
                },
            }
        });
        StoredRegistry {
            version: VERSION,
            clusters: clusters.collect(),
        }
    }

    pub(super) fn from_stored(stored: StoredRegistry) -> Self {
        let entries = stored
            .clusters
            .into_iter()
            .map(|stored| (stored.cluster(), stored.entry));
        Self {
            entries: entries.collect(),
            ..Self::default()
        }
    }
}

fn reports_required_tls(cluster: &Cluster) -> bool {
    cluster
        .sessions()
        .filter_map(|(_, session)| session.profile())
        .any(|profile| profile.tls == TlsSupport::Required)
}

/// Number of entries at which a cluster without certificates is no longer added. Anybody can make
/// up names, and that must not keep out the clusters with certificates.
const MAX_UNVERIFIED_ENTRIES: usize = 10_000;
const MAX_ENTRIES: usize = 100_000;

/// Contents of the file in which the server remembers its clusters across restarts and reboots.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredRegistry {
    version: u64,
    clusters: Vec<StoredEntry>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct StoredEntry {
    name: String,
    /// Name in hexadecimal, if it is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name_hex: Option<String>,
    #[serde(flatten)]
    entry: Entry,
}

impl StoredEntry {
    fn cluster(&self) -> ClusterName {
        ClusterName::of_text(&self.name, self.name_hex.as_deref())
    }
}

impl StoredRegistry {
    /// Extension of the file, which replaces that of the state file.
    pub const EXTENSION: &str = "clusters";

    pub fn names(&self) -> Vec<ClusterName> {
        self.clusters.iter().map(StoredEntry::cluster).collect()
    }

    /// Drops the facts about TLS settings, which may have changed by the time of a restore. An
    /// outdated one would cost the real cluster its vote, and the nodes report theirs again.
    #[must_use]
    pub fn for_backup(mut self) -> Self {
        self.clusters.retain(|stored| !stored.entry.is_anonymous);
        for stored in &mut self.clusters {
            stored.entry.requires_tls = false;
        }
        self
    }

    /// Parses the contents of the file.
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[VERSION])
    }
}

/// Format version. Increase it for every change that an older program would misread.
const VERSION: u64 = 1;
