//! Lists the certificates of this host: those in its database and in files beside it.

use crate::shared::failure::Failure;
use crate::shared::files;
use jiff::Timestamp;
use jiff::civil::DateTime;
use libqdevice::base::{Fingerprint, is_unprintable};
use openssl::pkey::{HasPublic, PKeyRef};
use openssl::x509::{X509, X509Ref};
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, CLUSTER_NICKNAME, CertError, Crls, Database, Description, Filter,
    Identity, Phase, Role, SERVER_NAME, SERVER_NICKNAME, Side, Stored, certified_names,
    fingerprint, fingerprints_in, issued_by, parse_certificate, read_deny_list, shown_name,
};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

/// A certificate with its location and status.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) role: Role,
    pub(crate) location: Location,
    /// Cluster names in the certificate. Empty for the CA and the server.
    pub(crate) clusters: Vec<String>,
    /// Node that has joined with this certificate. `None` if the nodes of the cluster share it.
    pub(crate) node: Option<String>,
    pub(crate) description: Description,
    pub(crate) fingerprint: Fingerprint,
    /// Whether the database has the private key. `None` for a certificate in a file.
    pub(crate) has_key: Option<bool>,
    /// Whether the daemon on this host uses the certificate.
    pub(crate) in_use: bool,
    /// Whether the certificate is about to expire, but all of its nodes have newer ones.
    pub(crate) is_superseded: bool,
    pub(crate) status: Status,
    pub(crate) certificate: X509,
}

/// Location of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Location {
    /// In the database, with this nickname.
    Database(String),
    /// In a file of this name beside the database.
    File(String),
}

/// Status of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    /// The certificate is not revoked. Its dates decide whether it is valid.
    ByDate(Phase),
    /// Revoked.
    Revoked,
}

impl Entry {
    /// Creates an entry for the certificate at `location`.
    pub(crate) fn of(
        role: Role,
        location: Location,
        certificate: &X509Ref,
        now: Timestamp,
    ) -> Result<Self, CertError> {
        let description = Description::of(certificate)?;
        let clusters = match role {
            Role::Cluster => names(certificate),
            Role::Authority | Role::Server => Vec::new(),
        };
        Ok(Self {
            role,
            location,
            clusters,
            node: None,
            status: Status::ByDate(description.phase(now)),
            description,
            fingerprint: fingerprint(certificate)?,
            has_key: None,
            in_use: false,
            is_superseded: false,
            certificate: certificate.to_owned(),
        })
    }

    /// Whether a newer certificate has replaced this one.
    pub(crate) fn is_replaced(&self) -> bool {
        self.is_superseded
            || matches!(&self.location, Location::File(file) if file.starts_with(REPLACED))
    }

    /// Returns the name of the certificate in messages.
    pub(crate) fn title(&self) -> String {
        match self.role {
            Role::Authority => "the CA's certificate".to_owned(),
            Role::Server => "the arbiter's certificate".to_owned(),
            Role::Cluster => match &self.node {
                Some(node) => {
                    format!(
                        "the certificate of node {node} in cluster {}",
                        self.cluster()
                    )
                }
                None => format!("the certificate of cluster {}", self.cluster()),
            },
        }
    }

    /// Returns the quoted cluster names.
    pub(crate) fn cluster(&self) -> String {
        format!("\"{}\"", self.clusters.join("\", \""))
    }

    /// Returns a warning about the dates. `None` if the certificate is valid and does not expire
    /// soon.
    pub(crate) fn date_warning(&self) -> Option<String> {
        let Status::ByDate(phase) = self.status else {
            return None;
        };
        let Description { begin, end, .. } = &self.description;
        match phase {
            Phase::Good => None,
            Phase::Early => Some(format!("is not valid before {}", date(*begin))),
            Phase::Ending(0) => Some(format!("expires within a day, on {}", date(*end))),
            Phase::Ending(days) => Some(format!("expires in {days} days, on {}", date(*end))),
            Phase::Ended => Some(format!("expired on {}", date(*end))),
        }
    }
}

/// Formats a time that is in UTC.
pub(crate) fn date(moment: DateTime) -> String {
    moment.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Returns the names in a certificate, for display.
pub(crate) fn names(certificate: &X509Ref) -> Vec<String> {
    let names = certified_names(certificate).into_iter();
    names
        .map(|name| String::from_utf8_lossy(&name).replace(is_unprintable, "?"))
        .collect()
}

/// Returns all certificates in the database. On the server, also returns those it has signed,
/// if they pass the filter.
pub(crate) fn certificates(
    dir: &Path,
    side: Side,
    filter: &Filter<'_>,
    now: Timestamp,
) -> Result<Vec<Entry>, CertError> {
    let mut entries = from_database(dir, now)?;
    let used_by_daemon = used_by_daemon(dir, side, now);
    for entry in &mut entries {
        entry.in_use = used_by_daemon.as_ref() == Some(&entry.fingerprint);
    }
    if side == Side::Server {
        entries.extend(from_files(dir, filter, now)?);
        mark_revoked(dir, &mut entries)?;
    }
    Ok(entries)
}

/// Marks the certificates that are on the server's deny list, or in a revocation list of its
/// database.
pub(crate) fn mark_revoked(dir: &Path, entries: &mut [Entry]) -> Result<(), CertError> {
    let denied = read_deny_list(dir)?;
    let crls = read_crls(dir)?;
    for entry in entries {
        let is_in_crl = entry.role == Role::Cluster && crls.contains(&entry.certificate);
        if is_in_crl || denied.contains(&entry.fingerprint) {
            entry.status = Status::Revoked;
        }
    }
    Ok(())
}

/// Returns the revocation lists that `crlutil` has stored in a database.
pub(crate) fn read_crls(dir: &Path) -> Result<Crls, CertError> {
    Database::open(dir, Access::Read)?.crls()
}

/// Returns the certificates that this server has signed for clusters and nodes, if their files
/// still exist and pass the filter.
///
/// The latest certificate of a cluster is in `cluster-NAME.crt`. Every other certificate has its
/// own file.
pub(crate) fn from_files(
    dir: &Path,
    filter: &Filter<'_>,
    now: Timestamp,
) -> Result<Vec<Entry>, CertError> {
    let read = |names: Vec<String>| {
        let entries = names
            .into_iter()
            .filter_map(|name| from_file(dir, name, filter, now));
        entries.collect::<Result<Vec<_>, _>>()
    };
    let mut entries = read(files_of_clusters(dir)?)?;
    let mut of_nodes = read(files_of_nodes(dir)?)?;
    of_nodes.sort_by_cached_key(|entry| (entry.clusters.clone(), entry.description.begin));
    entries.append(&mut of_nodes);
    Ok(entries)
}

/// Returns the certificates that this server has signed for exactly this name.
pub(crate) fn of_cluster(dir: &Path, name: &str) -> Result<Vec<Entry>, CertError> {
    let mut entries = from_files(dir, &Filter::Name(name), Timestamp::now())?;
    entries.retain(|entry| entry.clusters == [name]);
    Ok(entries)
}

/// Returns the clusters for which this server has signed certificates, and whether any of these has
/// not been revoked.
pub(crate) fn clusters(dir: &Path) -> Result<BTreeMap<String, bool>, CertError> {
    let mut entries = from_files(dir, &Filter::All, Timestamp::now())?;
    mark_revoked(dir, &mut entries)?;
    let mut clusters = BTreeMap::new();
    for entry in entries {
        for name in entry.clusters {
            *clusters.entry(name).or_default() |= entry.status != Status::Revoked;
        }
    }
    Ok(clusters)
}

/// Whether this server has signed a certificate for any cluster.
pub(crate) fn has_clusters(dir: &Path) -> Result<bool, CertError> {
    for name in [files_of_clusters(dir)?, files_of_nodes(dir)?].concat() {
        let entry = from_file(dir, name, &Filter::All, Timestamp::now()).transpose()?;
        if entry.is_some_and(|entry| !entry.clusters.is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the fingerprints of the certificates issued to single nodes, with the name of the node.
pub(crate) fn owners(dir: &Path) -> Result<BTreeMap<Fingerprint, String>, CertError> {
    let owner = |name: String| {
        let bytes = files::read(&dir.join(name)).ok()?;
        Some((*fingerprints_in(&bytes).first()?, node_of(&bytes)?))
    };
    Ok(files_of_nodes(dir)?.into_iter().filter_map(owner).collect())
}

fn files_of_clusters(dir: &Path) -> Result<Vec<String>, CertError> {
    let mut names = files::names_in(dir).map_err(|error| CertError::file(dir, error))?;
    names.retain(|name| name.starts_with("cluster-") || name.starts_with(REPLACED));
    names.retain(|name| name.strip_suffix(".crt").is_some());
    names.sort();
    Ok(names)
}

/// Returns the paths of the files in the directory [`JOINED`], relative to the database.
fn files_of_nodes(database: &Path) -> Result<Vec<String>, CertError> {
    let dir = database.join(JOINED);
    let mut names = match files::names_in(&dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        names => names.map_err(|error| CertError::file(&dir, error))?,
    };
    names.retain(|name| name.starts_with(JOINED_FILE));
    Ok(names
        .iter()
        .map(|name| format!("{JOINED}/{name}"))
        .collect())
}

/// Reads the file with this path below `dir`. `None` if it does not pass the filter, or is not a
/// certificate: the scripts leave empty files when they fail.
fn from_file(
    dir: &Path,
    name: String,
    filter: &Filter<'_>,
    now: Timestamp,
) -> Option<Result<Entry, CertError>> {
    let bytes = files::read(&dir.join(&name)).ok()?;
    if !filter.passes(&bytes) {
        return None;
    }
    let certificate = parse_certificate(&bytes).ok()?;
    let node = if name.starts_with(JOINED) {
        node_of(&bytes)
    } else {
        None
    };
    let entry = Entry::of(Role::Cluster, Location::File(name), &certificate, now);
    Some(entry.map(|entry| Entry { node, ..entry }))
}

/// Returns the name of the node in the first line of a file.
fn node_of(bytes: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(bytes);
    let node = text.lines().next()?.strip_prefix(JOINED_NODE)?;
    Some(node.escape_debug().to_string())
}

/// Fails if a certificate with this key is revoked: the key may be stolen.
pub(crate) fn must_not_be_revoked<T: HasPublic>(
    dir: &Path,
    key: &PKeyRef<T>,
    now: Timestamp,
) -> Result<(), Failure> {
    let entries = certificates(dir, Side::Server, &Filter::key(key), now)?;
    must_not_be_revoked_in(&entries, key)
}

/// Like [`must_not_be_revoked`], for a certificate of which the server may have no record.
pub(crate) fn must_be_renewable(
    dir: &Path,
    certificate: &X509Ref,
    now: Timestamp,
) -> Result<(), Failure> {
    let key = certificate
        .public_key()
        .map_err(|_| CertError::Unsupported("the key of the certificate"))?;
    must_not_be_revoked(dir, &key, now)?;
    let location = Location::File(String::new());
    let mut given = [Entry::of(Role::Cluster, location, certificate, now)?];
    mark_revoked(dir, &mut given)?;
    must_not_be_revoked_in(&given, &key)
}

/// Like [`must_not_be_revoked`], for a caller that has read the [`certificates`].
pub(crate) fn must_not_be_revoked_in<T: HasPublic>(
    entries: &[Entry],
    key: &PKeyRef<T>,
) -> Result<(), Failure> {
    let revoked = entries.iter().find(|entry| {
        let public = entry.certificate.public_key();
        entry.status == Status::Revoked && public.is_ok_and(|public| public.public_eq(key))
    });
    let Some(revoked) = revoked else {
        return Ok(());
    };
    Err(Failure::failed(format!(
        "This key belongs to {} with serial {}, which is revoked. Create a new key and request on a node: \
         corosync-qdevice-net-certutil --renew",
        revoked.title(),
        revoked.description.serial
    )))
}

fn from_database(dir: &Path, now: Timestamp) -> Result<Vec<Entry>, CertError> {
    let database = Database::open(dir, Access::Read)?;
    let mut entries = Vec::new();
    for stored in database.certificates()? {
        let role = role(&stored);
        let Stored {
            nickname,
            certificate,
        } = stored;
        let mut entry = Entry::of(role, Location::Database(nickname), &certificate, now)?;
        let public = certificate.public_key();
        entry.has_key = public
            .ok()
            .and_then(|public| database.has_private_key(&public).ok());
        entries.push(entry);
    }
    entries.sort_by_key(|entry| (entry.role != Role::Authority, entry.description.begin));
    Ok(entries)
}

fn role(stored: &Stored) -> Role {
    if stored.nickname == AUTHORITY_NICKNAME || is_authority(&stored.certificate) {
        Role::Authority
    } else if is_of_server(stored) {
        Role::Server
    } else {
        Role::Cluster
    }
}

/// Returns whether a certificate is self-signed. If OpenSSL cannot read its key, the names decide.
pub(crate) fn is_authority(certificate: &X509Ref) -> bool {
    if certificate.public_key().is_err() {
        return shown_name(certificate.subject_name()) == shown_name(certificate.issuer_name());
    }
    issued_by(certificate, certificate)
}

/// Returns whether a certificate has the nickname or the name of the server.
pub(crate) fn is_of_server(stored: &Stored) -> bool {
    let is_server = |name: &String| name.eq_ignore_ascii_case(SERVER_NAME);
    stored.nickname == SERVER_NICKNAME || names(&stored.certificate).iter().any(is_server)
}

/// Returns the fingerprint of the certificate that the daemon of this host uses.
fn used_by_daemon(dir: &Path, side: Side, now: Timestamp) -> Option<Fingerprint> {
    let nickname = match side {
        Side::Server => SERVER_NICKNAME,
        Side::Node => CLUSTER_NICKNAME,
    };
    let own = Identity::load(dir, nickname, side, now).ok()?.own.ok()?;
    fingerprint(&own.certificate).ok()
}

/// Directory beside the database with the certificates of single nodes.
pub(crate) const JOINED: &str = "joined";

/// Prefix of the file names in the directory [`JOINED`]. The rest of the name is the fingerprint.
pub(crate) const JOINED_FILE: &str = "node-";

/// Start of the first line of a file in the directory [`JOINED`]. The rest of the line is the host
/// name of the node.
pub(crate) const JOINED_NODE: &str = "Node: ";

/// Prefix of the files that keep replaced certificates.
pub(crate) const REPLACED: &str = "replaced-";

/// Returns the newest certificate with this nickname, even if its key is missing.
pub(crate) fn newest(dir: &Path, nickname: &str) -> Result<X509, CertError> {
    let mut named = Database::open(dir, Access::Read)?.named(nickname)?;
    named.sort_by(|a, b| {
        let order = a.not_before().compare(b.not_before());
        order.unwrap_or(std::cmp::Ordering::Equal)
    });
    named.pop().ok_or_else(|| CertError::NoCertificate {
        dir: dir.to_owned(),
        nickname: nickname.to_owned(),
    })
}
