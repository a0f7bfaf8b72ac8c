//! `certs renew`: replaces a certificate. The old one is used until the new one is imported.

use crate::server::authorities::{authority_for, existing_authority, issuer_of, server_nicknames};
use crate::server::ca::{SignedFile, after_certificates_of};
use crate::server::database_dir::server_dir;
use crate::server::site::ArbiterSite;
use crate::shared::check::policy_fault;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, must_exist, read_as};
use crate::shared::inventory::{Status, certificates, date, must_be_renewable, names, newest};
use crate::shared::option_values::cluster_name;
use jiff::Timestamp;
use libqdevice::base::shell_word;
use openssl::x509::X509;
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    Access, CertError, CertifiedName, Database, Days, Description, Filter, Identity, Key, KeyKind,
    LockedDir, Profile, SERVER_NICKNAME, Side, certified_names, generate_key, kind_of,
    parse_certificate,
};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A new certificate for the key that the nodes of a cluster share.
#[derive(Debug)]
pub struct Renewed {
    file: PathBuf,
    end: String,
    cluster: CertifiedName,
    /// Nodes that do not use this key.
    nodes_with_own: BTreeSet<String>,
}

impl Renewed {
    /// Says where the certificate is, and how the nodes get it.
    pub fn next_steps(&self) -> String {
        let Self { end, cluster, .. } = self;
        let copy = shell_word(&format!("cluster-{cluster}.crt"));
        let steps = format!(
            "Certificate stored in {}\n\
             It is valid until {end} and keeps the cluster's key. The old certificate stays valid and in use.\n\
             Next: copy the new one to every node and run there\n  \
             corosync-qdevice-net-certutil -M -c {copy}\n\
             This also writes qdevice-net-node.p12. Nodes without the key import that file instead (-m -c).",
            self.file.display()
        );
        if self.nodes_with_own.is_empty() {
            return steps;
        }
        let nodes = self
            .nodes_with_own
            .iter()
            .cloned()
            .collect::<Vec<_>>()
            .join(", ");
        format!(
            "{steps}\nThese nodes have their own certificates: {nodes}. To renew them, run this command without --shared."
        )
    }
}

/// Returns the file of a cluster's shared certificate and the old certificate, unless that must not
/// be renewed.
fn renewable<'a>(
    dir: &Path,
    locked: &'a LockedDir,
    name: &CertifiedName,
    given: Option<&Path>,
) -> Result<(SignedFile<'a>, X509), Failure> {
    let file = SignedFile::of(locked, name, Owner::of(server_dir(dir)));
    let old = certificate_to_renew(&file, given, name)?;
    must_be_renewable(dir, &old, Timestamp::now())?;
    Ok((file, old))
}

/// Fails if [`renew_shared`] would.
pub(super) fn check_shared(dir: &Path, cluster: &str, given: Option<&Path>) -> Result<(), Failure> {
    Database::existing_files(dir)?;
    let name = cluster_name(cluster.as_ref())?;
    let locked = lock(dir)?;
    let (_, old) = renewable(dir, &locked, &name, given)?;
    authority_for(dir, &old)?;
    Ok(())
}

/// Renews the certificate that the nodes of a cluster share. The key stays the same.
///
/// `given` is a file with the old certificate, for a database that has no record of it.
pub(super) fn renew_shared(
    site: &ArbiterSite,
    cluster: &str,
    given: Option<&Path>,
    days: Option<Days>,
) -> Result<Renewed, Failure> {
    let dir = &site.database;
    Database::existing_files(dir)?;
    let name = cluster_name(cluster.as_ref())?;
    let locked = lock(dir)?;
    let (file, old) = renewable(dir, &locked, &name, given)?;
    let nodes_with_own = nodes_with_own(dir, &name)?;
    let authority = authority_for(dir, &old)?.valid_for(days);
    let authority = after_certificates_of(&name, dir, authority)?;
    let certificate = authority.renew(&old, Profile::Cluster, Timestamp::now())?;
    file.write(&certificate)?;
    site.record_signing(name.as_str());
    Ok(Renewed {
        file: file.path(),
        end: date(Description::of(&certificate)?.end),
        cluster: name.clone(),
        nodes_with_own,
    })
}

/// Returns the nodes of a cluster that have joined with their own certificates.
fn nodes_with_own(dir: &Path, name: &CertifiedName) -> Result<BTreeSet<String>, CertError> {
    let entries = certificates(
        dir,
        Side::Server,
        &Filter::Name(name.as_str()),
        Timestamp::now(),
    )?
    .into_iter();
    let valid = entries
        .filter(|entry| entry.clusters == [name.as_str()] && entry.status != Status::Revoked);
    Ok(valid.filter_map(|entry| entry.node).collect())
}

/// Returns the certificate to renew.
fn certificate_to_renew(
    file: &SignedFile<'_>,
    given: Option<&Path>,
    name: &CertifiedName,
) -> Result<X509, Failure> {
    let certificate = if let Some(given) = given {
        must_exist(given)?;
        read_as(given, parse_certificate)?
    } else {
        let no_certificate = |_| {
            Failure::failed(format!(
                "There is no certificate for cluster \"{name}\" in {}. Specify one with --file, or create a new request on a node: \
                 corosync-qdevice-net-certutil --renew",
                file.path().display()
            ))
        };
        file.read().map_err(no_certificate)?
    };
    let certified = certified_names(&certificate);
    if certified.iter().any(|own| own == name.as_str().as_bytes()) {
        return Ok(certificate);
    }
    Err(Failure::failed(format!(
        "The certificate is for cluster \"{}\" and not for \"{name}\"",
        names(&certificate).join("\", \"")
    )))
}

/// Fails if [`renew_server`] would. It signs the certificates, but does not store them.
pub(super) fn check_server(site: &ArbiterSite, days: Option<Days>) -> Result<(), CertError> {
    Database::existing_files(&site.database)?;
    let _locked = lock(&site.database)?;
    for nickname in nicknames_to_renew(site)? {
        successor(&site.database, &nickname, days)?;
    }
    Ok(())
}

/// Renews the server's certificates that a CA of this database has issued, and replaces a lost one.
/// Returns the date on which the first of them expires.
pub(super) fn renew_server(site: &ArbiterSite, days: Option<Days>) -> Result<String, CertError> {
    let dir = &site.database;
    Database::existing_files(dir)?;
    let locked = lock(dir)?;
    let mut renewed = Vec::new();
    let mut ends = BTreeSet::new();
    for nickname in nicknames_to_renew(site)? {
        let (certificate, key) = successor(dir, &nickname, days)?;
        ends.insert(Description::of(&certificate)?.end);
        renewed.push((nickname, certificate, key));
    }
    locked.change(|database| {
        for (nickname, certificate, key) in &renewed {
            if let Some(key) = key {
                database.import_key(key)?;
            }
            database.import_certificate(certificate, nickname)?;
        }
        Ok(())
    })?;
    let what = "a new certificate for the arbiter".to_owned();
    site.record(EventKind::CertificateSigned, None, Some(what));
    Ok(date(
        ends.pop_first()
            .expect("a server has at least one nickname"),
    ))
}

fn nicknames_to_renew(site: &ArbiterSite) -> Result<BTreeSet<String>, CertError> {
    let dir = &site.database;
    let mut nicknames = BTreeSet::new();
    let present = server_nicknames(dir)?;
    for nickname in &present {
        match issuer_of(dir, &*newest(dir, nickname)?) {
            Ok(Some(_)) => nicknames.insert(nickname.clone()),
            Ok(None) | Err(CertError::KeyType { .. } | CertError::Unsupported(_)) => continue,
            Err(error) => return Err(error),
        };
    }
    if nicknames.is_empty() {
        nicknames.extend(site.nicknames());
    } else if site.uses_database() {
        let listed = site.nicknames().into_iter();
        nicknames.extend(listed.filter(|nickname| !present.contains(nickname)));
    }
    Ok(nicknames)
}

/// Issues a new certificate for the key of the server's certificate with this nickname.
///
/// If the key is missing or too weak, it also returns a new key. The nodes need no change, because
/// the CA stays.
fn successor(
    dir: &Path,
    nickname: &str,
    days: Option<Days>,
) -> Result<(X509, Option<Key>), CertError> {
    let now = Timestamp::now();
    let old = match newest(dir, nickname) {
        Ok(old) => old,
        // The daemon would keep using a certificate with another nickname.
        Err(CertError::NoCertificate { .. })
            if nickname == SERVER_NICKNAME
                && Identity::load(dir, nickname, Side::Server, now)?
                    .own
                    .is_err() =>
        {
            let authority = existing_authority(dir)?.valid_for(days);
            let key = generate_key(KeyKind::default())?;
            return Ok((authority.certify_server(&key, now)?, Some(key)));
        }
        Err(error) => return Err(error),
    };
    let authority = authority_for(dir, &old)?.valid_for(days);
    if is_usable(dir, &old)? {
        return Ok((authority.renew(&old, Profile::Server, now)?, None));
    }
    // Among several certificates, the type of a key decides which nodes get it.
    let kind = match old.public_key().ok().and_then(|key| kind_of(&key)) {
        Some(kind) if server_nicknames(dir)?.len() > 1 => match kind {
            KeyKind::Rsa(bits) => KeyKind::Rsa(bits.max(3072)),
            KeyKind::P256 | KeyKind::P384 | KeyKind::P521 | KeyKind::MlDsa(_) => kind,
        },
        Some(_) | None => KeyKind::default(),
    };
    let key = generate_key(kind)?;
    Ok((authority.rekey_server(&old, &key, now)?, Some(key)))
}

/// Whether the database has the key of a certificate, and the system's crypto policy accepts the
/// certificate.
fn is_usable(dir: &Path, certificate: &X509) -> Result<bool, CertError> {
    let key = Database::open(dir, Access::Read)?.private_key_of(certificate)?;
    Ok(key.is_some() && policy_fault(certificate).is_none())
}
