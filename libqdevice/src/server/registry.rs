//! Decides which clients may use the name of a cluster, and remembers the facts that this needs
//! while the cluster is away.
//!
//! A refusal keeps a client from the vote, and a displaced client is a lost node to the guard. That
//! is only safe for a client whose vote expires, hence [`Candidate::keeps_vote_alone`].

use super::cluster::{Candidate, Cluster, MAX_NODES, Place, Session};
use super::{Refusal, ServerConfig};
use crate::base::{
    Change, ClusterName, Diagnostic, Millis, NodeId, RingAddresses, RingId, StoredFault, Time,
    TlsSupport, parse_stored,
};
use crate::vote::guard::GuardStore;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Facts about the clusters that have used this server. Clusters of C nodes have an entry only if
/// the server verifies certificates.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Registry {
    entries: BTreeMap<ClusterName, Entry>,
    /// First attempt of a client with other ring addresses since the known nodes have left.
    challenged_at: BTreeMap<ClusterName, Time>,
    is_changed: Diagnostic<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
struct Entry {
    /// Whether verified nodes have reported `tls: required` while all nodes were connected.
    requires_tls: bool,
    addresses: RingAddresses,
    /// Whether `addresses` come from a verified node.
    is_verified: bool,
    /// Whether the nodes know this server as one without an identity, because they first met it
    /// with `-s off`.
    is_anonymous: bool,
    /// Last admission of each node id, oldest first, except for [usurpers](Origin::is_usurped_by).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<Origin>,
}

/// Where a node has connected from, and whether it had the certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Origin {
    id: NodeId,
    host: IpAddr,
    is_verified: bool,
    /// Its ring, if it has been displaced since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    displaced_in: Option<RingId>,
}

impl Entry {
    fn origin(&self, node: NodeId) -> Option<&Origin> {
        self.nodes.iter().find(|origin| origin.id == node)
    }

    /// Whether a client must give the nodes at the known addresses time to return.
    ///
    /// With the same host names, it may be the cluster itself at new addresses. It then only waits
    /// while it could not get the vote anyway, unless the outstanding grant is its own.
    fn has_precedence(&self, candidate: &Candidate<'_>, may_have_grant: bool) -> bool {
        let place = candidate.place();
        let known = Place {
            host: None,
            ring_addresses: Some(&self.addresses),
        };
        let last = self.origin(candidate.node);
        let is_same_host = last.is_some_and(|last| Some(last.host) == place.host);
        (self.is_verified || !candidate.is_verified())
            && known.is_foreign_to(place)
            && (!known.shares_name(place) || may_have_grant && !is_same_host)
    }

    fn set_origin(&mut self, origin: Origin) {
        self.nodes.retain(|one| one.id != origin.id);
        if self.nodes.len() >= MAX_NODES {
            self.nodes.remove(0);
        }
        self.nodes.push(origin);
    }

    /// Returns the connected clients that have the id of a verified node from another host.
    fn usurpers(&self, cluster: &Cluster) -> Vec<Origin> {
        if !self.nodes.iter().any(|last| last.is_verified) {
            return Vec::new();
        }
        cluster
            .sessions()
            .filter(|(_, session)| !session.is_verified())
            .filter_map(|(id, session)| Origin::new(id, session.place(), false))
            .filter(|client| self.nodes.iter().any(|last| last.is_usurped_by(client)))
            .collect()
    }
}

impl Origin {
    fn new(id: NodeId, place: Place<'_>, is_verified: bool) -> Option<Self> {
        Some(Self {
            id,
            host: place.host?,
            is_verified,
            displaced_in: None,
        })
    }

    /// Whether a client with this node's id has neither its certificate nor its host. Such a client
    /// only counts as the node beside verified nodes, or once its whole cluster is connected.
    fn is_usurped_by(&self, client: &Self) -> bool {
        self.id == client.id && self.is_verified && !client.is_verified && self.host != client.host
    }

    /// Whether a candidate is this node, which has worked without a certificate before.
    ///
    /// A real node is only displaced if its report was outdated, so it returns with another ring.
    fn is_plain_return(&self, candidate: &Candidate<'_>) -> bool {
        !self.is_verified
            && Some(self.host) == candidate.place().host
            && self.displaced_in != Some(candidate.ring)
    }
}

impl Registry {
    /// Checks whether a client may use the name of a cluster, whose connected nodes are `cluster`.
    ///
    /// If a client passes, the caller must disconnect those that it displaces.
    ///
    /// # Errors
    ///
    /// The name belongs to nodes with a certificate, or to nodes with other ring addresses.
    pub(super) fn check(
        &mut self,
        name: &ClusterName,
        candidate: &Candidate<'_>,
        cluster: Option<&Cluster>,
        guards: &GuardStore,
        now: Time,
        config: &ServerConfig,
    ) -> Result<(), Refusal> {
        let is_verified = candidate.is_verified();
        let entry = self.entries.get(name);
        let last = entry.and_then(|entry| entry.origin(candidate.node));
        let is_real = cluster.is_some_and(|cluster| is_ring_member(cluster, candidate, last));
        if let (false, Some(cluster)) = (is_verified, cluster) {
            // In a split, no node can vouch for one that works without a certificate.
            let is_returning = last.is_some_and(|last| last.is_plain_return(candidate))
                && cluster.may_be_configured(candidate.node);
            if cluster.is_verified() && !(is_real || is_returning || cluster.must_admit(candidate))
            {
                return Err(Refusal::CertificateInUse);
            }
        }
        if !is_verified && config.verifies() && entry.is_some_and(|entry| entry.requires_tls) {
            return Err(Refusal::ClusterRequiresTls);
        }
        if is_real || candidate.ring_addresses().is_none() {
            return Ok(());
        }
        // The statements of unverified clients count only where nobody has a certificate.
        let needs_certificate = is_verified || cluster.is_some_and(Cluster::is_verified);
        let mut places = sessions(cluster)
            .filter(|session| session.is_verified() == needs_certificate)
            .map(Session::place)
            .filter(|place| place.ring_addresses.is_some())
            .peekable();
        if places.peek().is_some() {
            // While a cluster moves, its last nodes at the old addresses have no use for the vote.
            let has_moved = |place: Place<'_>| {
                place.shares_name(candidate.place()) && cluster.is_some_and(Cluster::lacks_quorum)
            };
            if places.all(|place| place.is_foreign_to(candidate.place()) && !has_moved(place)) {
                return Err(Refusal::OtherAddresses);
            }
            return Ok(());
        }
        let may_have_grant = guards.may_have_grant(now, name, candidate.heartbeat);
        if entry.is_some_and(|entry| entry.has_precedence(candidate, may_have_grant)) {
            // The wait begins with this attempt, because an outage of the server's network keeps a
            // copy away for just as long as the original.
            let since = *self.challenged_at.entry(name.clone()).or_insert(now);
            if now < since.after(precedence(candidate.heartbeat)) {
                return Err(Refusal::KnownAddressesFirst);
            }
        }
        Ok(())
    }

    /// Records the statements of a cluster's nodes, after `latest` has been admitted or has sent a
    /// new profile. Returns the old and the new ring addresses if they have changed.
    pub(super) fn learn(
        &mut self,
        cluster: &Cluster,
        latest: &Session,
        config: &ServerConfig,
    ) -> Option<Change<RingAddresses>> {
        let name = cluster.name();
        let is_verified = cluster.is_verified();
        let old = self.entries.get(name);
        let limit = if is_verified {
            MAX_ENTRIES
        } else {
            MAX_UNVERIFIED_ENTRIES
        };
        let needs_entry = latest.is_extended() || config.verifies();
        if old.is_none() && (!needs_entry || self.entries.len() >= limit) {
            return None;
        }
        let mut new = old.cloned().unwrap_or_default();
        new.is_anonymous = self.is_anonymous(name, config);
        if !is_verified {
            // If this was set, the administrator has turned verification off for this server.
            new.requires_tls = false;
        } else if latest.profile().is_some() {
            new.requires_tls &= reports_required_tls(cluster);
        }
        let mut change = None;
        if let (Some(addresses), true) =
            (latest.ring_addresses(), latest.is_verified() == is_verified)
        {
            let old = std::mem::replace(&mut new.addresses, addresses.clone());
            if old.is_resolved() && addresses.is_resolved() && !old.ips().eq(addresses.ips()) {
                let new = addresses.clone();
                change = Some(Change { old, new });
            }
            new.is_verified = is_verified;
            self.challenged_at.remove(name);
        }
        if old != Some(&new) {
            self.entries.insert(name.clone(), new);
            *self.is_changed = true;
        }
        change
    }

    /// Records where a client has connected from, after it has been admitted to `cluster`.
    pub(super) fn on_admitted(&mut self, cluster: &Cluster, candidate: &Candidate<'_>) {
        let origin = Origin::new(candidate.node, candidate.place(), candidate.is_verified());
        let (Some(entry), Some(origin)) = (self.entries.get_mut(cluster.name()), origin) else {
            return;
        };
        let is_usurper = entry.nodes.iter().any(|last| last.is_usurped_by(&origin));
        if !entry.nodes.contains(&origin) && (!is_usurper || cluster.is_verified()) {
            entry.set_origin(origin);
            *self.is_changed = true;
        }
    }

    /// Returns the ids that clients without a certificate have taken from verified nodes.
    pub(super) fn usurped_ids(&self, cluster: &Cluster) -> Vec<NodeId> {
        let entry = self.entries.get(cluster.name());
        let usurpers = entry.into_iter().flat_map(|entry| entry.usurpers(cluster));
        usurpers.map(|client| client.id).collect()
    }

    /// Accepts the new hosts of a cluster that has given up TLS, once all its nodes are connected.
    pub(super) fn accept_hosts_if_complete(&mut self, cluster: &Cluster) {
        let Some(entry) = self.entries.get_mut(cluster.name()) else {
            return;
        };
        let usurpers = entry.usurpers(cluster);
        if !usurpers.is_empty() && cluster.is_complete() {
            for origin in usurpers {
                entry.set_origin(origin);
            }
            *self.is_changed = true;
        }
    }

    /// Records that a client has been displaced. In that ring, it needs a node to vouch for it.
    pub(super) fn on_displaced(&mut self, name: &ClusterName, node: NodeId, ring: RingId) {
        let entry = self.entries.get_mut(name);
        if let Some(last) = entry.and_then(|it| it.nodes.iter_mut().find(|one| one.id == node)) {
            last.displaced_in = Some(ring);
            *self.is_changed = true;
        }
    }

    /// Whether a node of a cluster has last connected without the certificate.
    pub(super) fn has_unverified_node(&self, name: &ClusterName) -> bool {
        let entry = self.entries.get(name);
        entry.is_some_and(|entry| entry.nodes.iter().any(|one| !one.is_verified))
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
            && sessions(Some(cluster)).all(Session::is_verified)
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
        self.challenged_at.remove(name);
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
                entry: entry.clone(),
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

/// Whether a connected node vouches for a client. `last` is the last admission with its node id.
///
/// Ring ids are small counters, so anybody can guess one, and two clusters can have the same. If
/// the client lacks the voucher's certificate or IP addresses, its host must therefore fit too. A
/// client that has none of its host names either belongs to another cluster.
fn is_ring_member(cluster: &Cluster, candidate: &Candidate<'_>, last: Option<&Origin>) -> bool {
    let place = candidate.place();
    let is_same_host = last.is_none_or(|last| Some(last.host) == place.host);
    let mut vouchers = cluster.vouchers(candidate.node, candidate.ring);
    vouchers.any(|voucher| {
        if voucher.place().is_foreign_to(place) {
            return is_same_host && voucher.place().shares_name(place);
        }
        let lacks_certificate = voucher.is_verified() && !candidate.is_verified();
        !lacks_certificate || is_same_host || voucher.place().lists(place)
    })
}

fn sessions(cluster: Option<&Cluster>) -> impl Iterator<Item = &Session> {
    let all = cluster.into_iter().flat_map(Cluster::sessions);
    all.map(|(_, session)| session)
}

fn reports_required_tls(cluster: &Cluster) -> bool {
    sessions(Some(cluster))
        .filter_map(Session::profile)
        .any(|profile| profile.tls == TlsSupport::Required)
}

/// Returns how long the known addresses keep their precedence. By default, one heartbeat is the
/// time limit of a node's attempt to connect, and the next attempt follows within half of one.
fn precedence(heartbeat: Millis) -> Millis {
    Millis(heartbeat.0.saturating_mul(4)).max(MIN_PRECEDENCE)
}

const MIN_PRECEDENCE: Millis = Millis(30_000);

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
