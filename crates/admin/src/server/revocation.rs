//! Adds certificates to the list that the server rejects.

use crate::server::site::ArbiterSite;
use crate::server::tokens::{end_tokens, ended_text};
use crate::shared::failure::Failure;
use crate::shared::files::{lock, must_exist, read_as};
use crate::shared::inventory::{self, Entry, Location, Status, date};
use crate::shared::option_values::cluster_name;
use jiff::Timestamp;
use libqdevice::base::{Fingerprint, shell_word};
use libqdevice::report::ClusterList;
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    CertError, CertifiedName, Database, DenyList, FileOwner, Filter, LockedDir, Role, Side,
    Staging, issued_by, parse_certificate, read_deny_list, twin_fingerprint,
    twin_fingerprint_below, utc,
};
use qdevice_system::answer::Source;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Certificates to revoke.
#[derive(Debug, Clone)]
pub enum Revocation {
    Cluster(String),
    Node {
        cluster: String,
        node: String,
    },
    Fingerprint(Fingerprint),
    /// The certificate in this file.
    File(PathBuf),
}

impl Revocation {
    /// Says which certificates a revocation by name misses. `None` if it names one certificate.
    ///
    /// No database can tell whether a copy of it has signed more.
    pub fn limit(&self) -> Option<&'static str> {
        self.cluster().map(|_| {
            "This covers only the certificates that this arbiter has on record. A certificate stays valid if another arbiter \
             signed it, or if it is newer than a backup that you have restored here. Revoke such a certificate with \
             --fingerprint: corosync-qdevice-net-certutil --list on its node shows the value."
        })
    }

    /// Returns the certificates of the database, and at least those files that this may concern.
    fn candidates(&self, dir: &Path, now: Timestamp) -> Result<Vec<Entry>, CertError> {
        let filter = match self {
            Self::Cluster(cluster) | Self::Node { cluster, .. } => Filter::Name(cluster),
            Self::Fingerprint(wanted) => Filter::Fingerprint(*wanted),
            Self::File(_) => Filter::All,
        };
        inventory::certificates(dir, Side::Server, &filter, now)
    }

    fn cluster(&self) -> Option<&str> {
        match self {
            Self::Cluster(cluster) | Self::Node { cluster, .. } => Some(cluster),
            Self::Fingerprint(_) | Self::File(_) => None,
        }
    }
}

/// Result of a revocation.
#[derive(Debug, Default)]
pub struct Revoked {
    /// The certificates, and whether each was valid until now.
    certificates: Vec<(Selected, bool)>,
    /// Clusters with the number of their tokens that were valid until now.
    tokens: Vec<(String, usize)>,
    /// Names of valid certificates that also admit nodes to the cluster, with its name.
    other_spellings: Vec<(String, String)>,
}

impl Revoked {
    /// Adds each certificate that was valid until now to the history.
    fn record(&self, site: &ArbiterSite) {
        for (one, _) in self.certificates.iter().filter(|(_, is_new)| *is_new) {
            let cluster = one.clusters.first().map(|name| name.as_str().into());
            site.record(
                EventKind::CertificateRevoked,
                cluster,
                Some(one.what.clone()),
            );
        }
    }

    /// Returns a line for each certificate, and for the tokens of each cluster.
    pub fn lines(&self) -> Vec<String> {
        let of_certificate = |(one, is_new): &(Selected, bool)| {
            let done = if *is_new {
                "Revoked"
            } else {
                "Already revoked"
            };
            let other = one
                .twin
                .map_or(String::new(), |twin| format!(" and {twin}"));
            format!(
                "{done}: {}, fingerprint {}{other}",
                one.what, one.fingerprint
            )
        };
        let of_tokens = |(cluster, ended): &(String, usize)| ended_text(cluster, *ended);
        let certificates = self.certificates.iter().map(of_certificate);
        certificates
            .chain(self.tokens.iter().map(of_tokens))
            .collect()
    }

    /// Warns of certificates that stay valid because their name differs only in case.
    pub fn warnings(&self) -> Vec<String> {
        let warning = |(name, cluster): &(String, String)| {
            let reason = format!(
                "Warning: the certificates for \"{name}\" also admit nodes to \"{cluster}\", and stay valid"
            );
            let name = shell_word(name);
            let fix = format!(
                "corosync-qnetd-tool certs revoke {name} (unless another cluster has that name)"
            );
            Problem::by_hand(reason, fix).to_string()
        };
        self.other_spellings.iter().map(warning).collect()
    }
}

/// Describes each certificate that [`revoke`] would revoke.
pub(super) fn describe_selected(
    dir: &Path,
    revocation: &Revocation,
) -> Result<Vec<String>, Failure> {
    Database::existing_files(dir)?;
    let now = Timestamp::now();
    let entries = revocation.candidates(dir, now)?;
    let selected = selected(revocation, dir, &entries, now)?;
    Ok(selected.into_iter().map(|one| one.what).collect())
}

/// Revokes certificates, and all tokens of their clusters.
pub(super) fn revoke(site: &ArbiterSite, revocation: &Revocation) -> Result<Revoked, Failure> {
    let dir = &site.database;
    Database::existing_files(dir)?;
    let now = Timestamp::now();
    let locked = lock(dir)?;
    let entries = revocation.candidates(dir, now)?;
    let mut list = read_deny_list(dir)?;
    let before = list.clone();
    let mut revoked = Revoked::default();
    let mut clusters = BTreeSet::new();
    for one in selected(revocation, dir, &entries, now)? {
        clusters.extend(one.clusters.iter().cloned());
        let is_new = list.add(
            one.fingerprint,
            &format!("{}; revoked on {}", one.what, date(utc(now))),
        );
        if let Some(twin) = one.twin {
            list.add(twin, DenyList::TWIN_NOTE);
        }
        revoked.certificates.push((one, is_new));
    }
    // First of all: who has a token could get a new certificate.
    for cluster in clusters {
        let ended = end_tokens(&locked, &cluster_name(cluster.as_ref())?)?;
        if ended > 0 {
            revoked.tokens.push((cluster, ended));
        }
    }
    // Staging also removes the files of a killed run, so do it even without a change.
    let staging = locked.stage()?;
    if list != before {
        publish(&locked, &staging, &list)?;
        revoked.record(site);
    }
    if let Some(cluster) = revocation.cluster() {
        let names = other_spellings(cluster, &entries).into_iter();
        revoked.other_spellings = names
            .map(|name| (name.clone(), cluster.to_owned()))
            .collect();
    }
    Ok(revoked)
}

/// Fails if a node that a revocation names is connected with a certificate of which the database
/// has no record.
pub(super) fn check_connected(site: &ArbiterSite, revocation: &Revocation) -> Result<(), Failure> {
    let dir = &site.database;
    let (cluster, only_node) = match revocation {
        Revocation::Cluster(cluster) => (cluster.as_str(), None),
        Revocation::Node { cluster, node } => (cluster.as_str(), Some(node)),
        Revocation::Fingerprint(_) | Revocation::File(_) => return Ok(()),
    };
    let mut users = users_of_certificates(cluster, site.daemon());
    if users.is_empty() {
        return Ok(());
    }
    let recorded = inventory::from_files(dir, &Filter::Name(cluster), Timestamp::now())?;
    let denied = read_deny_list(dir)?;
    let known: BTreeSet<String> = recorded
        .iter()
        .map(|entry| &entry.fingerprint)
        .chain(denied.fingerprints())
        .map(ToString::to_string)
        .collect();
    users.retain(|certificate, names| {
        !known.contains(certificate) && only_node.is_none_or(|node| names.contains(node))
    });
    if users.is_empty() {
        return Ok(());
    }
    let commands: Vec<String> = users
        .iter()
        .map(|(certificate, names)| {
            let names = names.join(", ");
            format!("  corosync-qnetd-tool certs revoke --fingerprint {certificate}  # locks out {names}")
        })
        .collect();
    let reason = format!(
        "Cluster \"{cluster}\" is still connected using certificates that this arbiter has no record of. Either another arbiter \
         signed them, or they are newer than a restored backup"
    );
    let commands = commands.join("\n");
    let fix = format!("run the following, then this command again:\n{commands}");
    Err(Problem::by_hand(reason, fix).into())
}

/// Warns if other nodes are connected with a certificate of the node that a revocation names, as
/// after a copy of its key.
pub(super) fn danger_to_other_nodes(
    site: &ArbiterSite,
    revocation: &Revocation,
) -> Result<Option<String>, Failure> {
    let dir = &site.database;
    let Revocation::Node { cluster, node } = revocation else {
        return Ok(None);
    };
    let now = Timestamp::now();
    let entries = revocation.candidates(dir, now)?;
    let mut users = users_of_certificates(cluster, site.daemon());
    let others: Vec<String> = selected(revocation, dir, &entries, now)?
        .iter()
        .filter_map(|one| users.remove(&one.fingerprint.to_string()))
        .flatten()
        .filter(|name| name != node)
        .collect();
    if others.is_empty() {
        return Ok(None);
    }
    let others = others.join(", ");
    let reason = format!("This also locks out {others}, connected using the key of {node}");
    let fix = format!(
        "unless that is the same machine, run corosync-qnetd-tool certs renew {}, then run the printed command on the affected nodes",
        shell_word(cluster)
    );
    Ok(Some(Problem::by_hand(reason, fix).to_string()))
}

/// Returns the names of the connected nodes of a cluster, by the fingerprint of their certificate.
///
/// Without a running server of this release, nothing is known of the connections.
fn users_of_certificates(cluster: &str, daemon: Source<'_>) -> BTreeMap<String, Vec<String>> {
    let list = daemon.ask::<ClusterList>(&QnetdJson::List(Some(cluster.into())));
    let clusters = list.into_iter().flat_map(|list| list.clusters);
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in clusters.flat_map(|cluster| cluster.nodes) {
        if let Some(certificate) = node.certificate {
            let name = node.name.as_ref().map(ToString::to_string);
            let name = name.unwrap_or_else(|| format!("node {}", node.id));
            users.entry(certificate).or_default().push(name);
        }
    }
    users
}

/// Returns a warning if the list of revoked certificates in `dir` is damaged or has invalid lines.
pub fn fault_of_list(dir: &Path) -> Option<String> {
    let fault = read_deny_list(dir).map(|list| list.fault(&dir.join(DenyList::FILE)));
    let fault = fault.unwrap_or_else(Some)?;
    Some(format!(
        "Some revoked certificates may be accepted: {fault}"
    ))
}

/// Certificate to revoke.
#[derive(Debug)]
struct Selected {
    fingerprint: Fingerprint,
    /// Description of the certificate, for messages and for the list of revoked certificates.
    what: String,
    /// Cluster names in the certificate.
    clusters: Vec<String>,
    /// Fingerprint of the other form of the certificate, if it has one.
    twin: Option<Fingerprint>,
}

impl Selected {
    /// Selects `entry`, whose issuer is usually among the `entries`.
    fn of(entry: &Entry, entries: &[Entry]) -> Result<Self, CertError> {
        let certificate = &entry.certificate;
        let mut all = entries.iter().map(|one| &one.certificate);
        let twin = match all.find(|one| issued_by(certificate, one)) {
            Some(issuer) => twin_fingerprint_below(certificate, issuer)?,
            None => twin_fingerprint(certificate)?,
        };
        Ok(Self {
            fingerprint: entry.fingerprint,
            what: describe(entry),
            clusters: entry.clusters.clone(),
            twin,
        })
    }
}

/// Returns the certificates to revoke.
fn selected(
    revocation: &Revocation,
    dir: &Path,
    entries: &[Entry],
    now: Timestamp,
) -> Result<Vec<Selected>, Failure> {
    match revocation {
        Revocation::Cluster(cluster) => select_by_name(cluster, None, dir, entries),
        Revocation::Node { cluster, node } => select_by_name(cluster, Some(node), dir, entries),
        Revocation::Fingerprint(fingerprint) => {
            Ok(vec![select_by_fingerprint(*fingerprint, entries)?])
        }
        Revocation::File(file) => Ok(vec![select_in_file(file, entries, now)?]),
    }
}

fn select_by_fingerprint(fingerprint: Fingerprint, entries: &[Entry]) -> Result<Selected, Failure> {
    let Some(entry) = entries.iter().find(|one| one.fingerprint == fingerprint) else {
        return Ok(Selected {
            fingerprint,
            what: "an unknown certificate".to_owned(),
            clusters: Vec::new(),
            twin: None,
        });
    };
    check_is_cluster(entry)?;
    Ok(Selected::of(entry, entries)?)
}

fn select_in_file(file: &Path, entries: &[Entry], now: Timestamp) -> Result<Selected, Failure> {
    must_exist(file)?;
    let certificate = read_as(file, parse_certificate)?;
    let entry = Entry::of(
        Role::Cluster,
        Location::File(String::new()),
        &certificate,
        now,
    )?;
    if let Some(known) = entries
        .iter()
        .find(|one| one.fingerprint == entry.fingerprint)
    {
        check_is_cluster(known)?;
    }
    let mut authorities = entries.iter().filter(|one| one.role == Role::Authority);
    if !authorities.any(|authority| issued_by(&certificate, &authority.certificate)) {
        return Err(Failure::failed(format!(
            "The certificate was issued by a different CA. If that is an intermediate CA below the \
             arbiter's CA, revoke the certificate with --fingerprint {}",
            entry.fingerprint
        )));
    }
    Ok(Selected::of(&entry, entries)?)
}

/// Returns the certificates of a cluster, or those of one of its nodes.
fn select_by_name(
    cluster: &str,
    node: Option<&str>,
    dir: &Path,
    entries: &[Entry],
) -> Result<Vec<Selected>, Failure> {
    let name = cluster_name(cluster.as_ref())?;
    let is_of_cluster = |entry: &&Entry| {
        entry.role == Role::Cluster && entry.clusters.iter().any(|own| own == name.as_str())
    };
    let mut selected: Vec<&Entry> = entries.iter().filter(is_of_cluster).collect();
    if selected.is_empty() {
        let spelling = match other_spellings(cluster, entries).first() {
            Some(other) => format!(", but there is one for \"{other}\""),
            None => String::new(),
        };
        return Err(Failure::failed(format!(
            "There is no certificate for cluster \"{name}\" in {}{spelling}. To revoke it by --fingerprint, run \
             corosync-qdevice-net-certutil --list on a node, which shows the fingerprint",
            dir.display()
        )));
    }
    if let Some(node) = node {
        let is_of_node = |entry: &&Entry| entry.node.as_deref() == Some(node);
        if !selected.iter().any(is_of_node) {
            return Err(no_certificate_of_node(node, &name, &selected));
        }
        selected.retain(is_of_node);
    }
    let selected = selected.into_iter().map(|one| Selected::of(one, entries));
    Ok(selected.collect::<Result<_, _>>()?)
}

/// Returns the names of valid certificates that admit to `cluster` although they have its name in
/// another case.
///
/// They are not revoked with it, because they may belong to another cluster.
fn other_spellings<'a>(cluster: &str, entries: &'a [Entry]) -> BTreeSet<&'a String> {
    entries
        .iter()
        .filter(|entry| entry.role == Role::Cluster && entry.status != Status::Revoked)
        .flat_map(|entry| &entry.clusters)
        .filter(|name| *name != cluster && name.eq_ignore_ascii_case(cluster))
        .collect()
}

/// Returns the error for a node that has no certificate of its own.
fn no_certificate_of_node(node: &str, name: &CertifiedName, of_cluster: &[&Entry]) -> Failure {
    let known: BTreeSet<&str> = of_cluster
        .iter()
        .filter_map(|entry| entry.node.as_deref())
        .collect();
    let others = if known.is_empty() {
        "Its nodes share one certificate. To exclude a node, run this on another node and follow the steps that it prints: \
         corosync-qdevice-net-certutil --renew"
            .to_owned()
    } else {
        let known: Vec<&str> = known.into_iter().collect();
        format!("Nodes with certificates: {}", known.join(", "))
    };
    Failure::failed(format!(
        "Cluster \"{name}\" has no certificate for node \"{}\". {others}",
        node.escape_debug()
    ))
}

pub(super) fn describe(entry: &Entry) -> String {
    let serial = &entry.description.serial;
    let state = match entry.status {
        Status::ByDate(_) | Status::Revoked if entry.is_replaced() => " (replaced)",
        Status::ByDate(_) | Status::Revoked => "",
    };
    format!("{} with serial {serial}{state}", entry.title())
}

/// Fails unless the certificate belongs to a cluster.
///
/// The server uses the list of revoked certificates only to check clients.
fn check_is_cluster(entry: &Entry) -> Result<(), Failure> {
    match entry.role {
        Role::Cluster => Ok(()),
        Role::Authority | Role::Server => Err(Failure::failed(format!(
            "This is {}. Only cluster certificates can be revoked",
            entry.title()
        ))),
    }
}

/// Writes the list of revoked certificates.
///
/// The daemon must be able to read it, so a new file gets the owner of the database.
pub(super) fn publish(
    locked: &LockedDir,
    staging: &Staging<'_>,
    list: &DenyList,
) -> Result<(), CertError> {
    let file = locked.dir().join(DenyList::FILE);
    let file_owner = if file.exists() {
        FileOwner::of(&file)?
    } else {
        let [certificates, _] = Database::existing_files(locked.dir())?;
        FileOwner::of(&locked.dir().join(certificates))?
    };
    staging.write(DenyList::FILE, list.text())?;
    staging.publish(DenyList::FILE, file_owner)
}
