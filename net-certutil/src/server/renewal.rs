//! `--renew`: replaces a certificate. The old one is used until the new one is imported.

use crate::server::ca::{SignedFile, after_certificates_of, existing_authority};
use crate::server::long_options::{self, Purpose};
use crate::server::tokens::TokenRequest;
use crate::shared::check::policy_fault;
use crate::shared::command_line::Deferred;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, must_exist, read_as};
use crate::shared::inventory::{Status, certificates, date, must_not_be_revoked, names, newest};
use crate::shared::option_values::cluster_name;
use chrono::{Days, Utc};
use libqdevice::certs::{
    Access, CertError, CertifiedName, Database, Description, Identity, KeyKind, Profile,
    SERVER_NICKNAME, Side, certified_names, generate_key, parse_certificate, shell_word,
};
use openssl::x509::X509;
use std::collections::BTreeSet;
use std::path::Path;

/// Renews the certificate of a cluster. The key stays the same.
///
/// If each node has its own certificate, prints a command with which the nodes get new ones.
pub(crate) fn cluster(
    env: &mut Env<'_>,
    token: Deferred<TokenRequest>,
    given: Option<&Path>,
    days: Option<Days>,
) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Server)?;
    let token = token?;
    let name = cluster_name(token.cluster.as_ref())?;
    given.map_or(Ok(()), must_exist)?;
    let locked = lock(&dir)?;
    let file = SignedFile::of(&locked, &name, Owner::of(&env.server_dir()));
    let nodes = nodes_with_own(&dir, &name)?;
    let is_shared = given.is_some() || file.path().exists();
    if !is_shared && !nodes.is_empty() {
        if days.is_some() {
            return Err(Failure::usage(format!(
                "Each node of cluster \"{name}\" has its own certificate. The lifetime of these certificates cannot be changed (--days)"
            )));
        }
        drop(locked);
        return long_options::token(env, &token, Purpose::Renew);
    }
    let old = certificate_to_renew(&file, given, &name)?;
    env.print("Renewing cluster certificate");
    let public = old
        .public_key()
        .map_err(|_| CertError::Unsupported("the key of the certificate"))?;
    must_not_be_revoked(&dir, &public, Utc::now())?;
    let authority = existing_authority(&dir)?.valid_for(days);
    let authority = after_certificates_of(&name, &dir, authority)?;
    let certificate = authority.renew(&old, Profile::Cluster, Utc::now())?;
    file.write(&certificate)?;
    env.print(format_args!(
        "Certificate stored in {}",
        file.path().display()
    ));
    let end = date(Description::of(&certificate)?.end);
    let file = shell_word(&format!("cluster-{name}.crt"));
    env.print(format_args!(
        "\nIt is valid until {end} and keeps the cluster's key. The old certificate stays valid and in use.\n\
         Next: copy the new one to every node and run there\n  \
         corosync-qdevice-net-certutil -M -c {file}\n\
         This also writes qdevice-net-node.p12. Nodes without the key import that file instead (-m -c)."
    ));
    if !nodes.is_empty() {
        let nodes = nodes.into_iter().collect::<Vec<_>>().join(", ");
        env.print(format_args!(
            "\n\
             These nodes have their own certificates: {nodes}. To renew them, run\n  corosync-qnetd-certutil --token --add -n \
             {}\n\
             and then run the printed command on these nodes, with --renew added.",
            shell_word(name.as_str())
        ));
    }
    Ok(())
}

/// Returns the nodes of a cluster that have joined with their own certificates.
fn nodes_with_own(dir: &Path, name: &CertifiedName) -> Result<BTreeSet<String>, CertError> {
    let entries = certificates(dir, Side::Server, Utc::now())?.into_iter();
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
        read_as(given, parse_certificate)?
    } else {
        let no_certificate = |_| {
            Failure::failed(format!(
                "There is no certificate for cluster \"{name}\" in {}. Specify one with -c, or create a new request on a node: \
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

/// Renews the server's certificate.
pub(crate) fn server(env: &mut Env<'_>, days: Option<Days>) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Server)?;
    env.print("Renewing server certificate");
    let end = renew_server(&dir, days)?;
    env.print(format_args!(
        "The new certificate is valid until {end}. A running corosync-qnetd uses it for new\n\
         connections. The C version of corosync-qnetd must be restarted."
    ));
    Ok(())
}

/// Gives the server a new certificate for its key. Returns the date on which that expires.
///
/// If the key is missing or too weak, the server also gets a new key. The nodes need no change,
/// because the CA stays.
pub(super) fn renew_server(dir: &Path, days: Option<Days>) -> Result<String, CertError> {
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
    Ok(date(Description::of(&certificate)?.end))
}

/// Whether the database has the key of a certificate, and the system's crypto policy accepts the
/// certificate.
fn is_usable(dir: &Path, certificate: &X509) -> Result<bool, CertError> {
    let key = Database::open(dir, Access::Read)?.private_key_of(certificate)?;
    Ok(key.is_some() && policy_fault(certificate).is_none())
}
