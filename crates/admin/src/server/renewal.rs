//! `certs renew`: replaces a certificate. The old one is used until the new one is imported.

use crate::server::ca::{SignedFile, after_certificates_of, existing_authority};
use crate::server::database_dir::server_dir;
use crate::server::site::ArbiterSite;
use crate::shared::check::policy_fault;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, must_exist, read_as};
use crate::shared::inventory::{Status, certificates, date, must_be_renewable, names, newest};
use crate::shared::option_values::cluster_name;
use chrono::{Days, Utc};
use libqdevice::base::shell_word;
use openssl::x509::X509;
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    Access, CertError, CertifiedName, Database, Description, Filter, Identity, KeyKind, LockedDir,
    Profile, SERVER_NICKNAME, Side, certified_names, generate_key, parse_certificate,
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
    must_be_renewable(dir, &old, Utc::now())?;
    Ok((file, old))
}

/// Fails if [`renew_shared`] would.
pub(super) fn check_shared(dir: &Path, cluster: &str, given: Option<&Path>) -> Result<(), Failure> {
    Database::existing_files(dir)?;
    let name = cluster_name(cluster.as_ref())?;
    let locked = lock(dir)?;
    renewable(dir, &locked, &name, given)?;
    existing_authority(dir)?;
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
    let authority = existing_authority(dir)?.valid_for(days);
    let authority = after_certificates_of(&name, dir, authority)?;
    let certificate = authority.renew(&old, Profile::Cluster, Utc::now())?;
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
    let entries =
        certificates(dir, Side::Server, &Filter::Name(name.as_str()), Utc::now())?.into_iter();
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

/// Gives the server a new certificate for its key. Returns the date on which that expires.
///
/// If the key is missing or too weak, the server also gets a new key. The nodes need no change,
/// because the CA stays.
pub(super) fn renew_server(site: &ArbiterSite, days: Option<Days>) -> Result<String, CertError> {
    let dir = &site.database;
    Database::existing_files(dir)?;
    let locked = lock(dir)?;
    let authority = existing_authority(dir)?.valid_for(days);
    let new_key = || generate_key(KeyKind::default());
    let (certificate, key) = match newest(dir, SERVER_NICKNAME) {
        Ok(old) if is_usable(dir, &old)? => {
            (authority.renew(&old, Profile::Server, Utc::now())?, None)
        }
        Ok(old) => {
            let key = new_key()?;
            (authority.rekey_server(&old, &key, Utc::now())?, Some(key))
        }
        // The daemon would keep using a certificate with another nickname.
        Err(CertError::NoCertificate { .. })
            if Identity::load(dir, SERVER_NICKNAME, Side::Server, Utc::now())?
                .own
                .is_err() =>
        {
            let key = new_key()?;
            (authority.certify_server(&key, Utc::now())?, Some(key))
        }
        Err(error) => return Err(error),
    };
    locked.change(|database| {
        if let Some(key) = &key {
            database.import_key(key)?;
        }
        database.import_certificate(&certificate, SERVER_NICKNAME)
    })?;
    let what = "a new certificate for the arbiter".to_owned();
    site.record(EventKind::CertificateSigned, None, Some(what));
    Ok(date(Description::of(&certificate)?.end))
}

/// Whether the database has the key of a certificate, and the system's crypto policy accepts the
/// certificate.
fn is_usable(dir: &Path, certificate: &X509) -> Result<bool, CertError> {
    let key = Database::open(dir, Access::Read)?.private_key_of(certificate)?;
    Ok(key.is_some() && policy_fault(certificate).is_none())
}
