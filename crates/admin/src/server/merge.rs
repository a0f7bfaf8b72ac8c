//! Adds to a server's database what a backup of the same CA has in addition.
//!
//! Either may be the newer one, or each may have news, as two arbiters of one cluster do. So
//! nothing is removed, and a certificate that either has revoked is revoked afterwards.

use crate::server::authorities::{own_authorities, server_nicknames};
use crate::server::ca::{SignedFile, export};
use crate::server::database_dir::owner_of;
use crate::server::joined::JoinedDir;
use crate::server::revocation::publish;
use crate::shared::failure::Failure;
use crate::shared::inventory::{Entry, Status, from_files, mark_revoked, newest, read_crls};
use crate::shared::option_values::cluster_name;
use jiff::Timestamp;
use libqdevice::base::{Fingerprint, shell_word};
use openssl::x509::X509;
use qdevice_pki::certs::{
    Access, CertError, Crls, Database, DenyList, Filter, Identity, Key, LockedDir, SERVER_NICKNAME,
    Side, Stored, authority_file, read_deny_list,
};
use qdevice_system::problem::Problem;
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

/// Additions from a backup. `Display` describes them in whole sentences.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Merged {
    /// Entries of the list of revoked certificates.
    revocations: usize,
    /// Entries of the revocation lists of `crlutil`.
    crl_entries: usize,
    /// Descriptions of the certificates that this server has accepted until now.
    locked_out: Vec<String>,
    /// Certificates of clusters and nodes.
    certificates: usize,
    /// Nicknames of the CAs that `-I` has added elsewhere.
    authorities: Vec<String>,
    is_renewed: bool,
    /// Whether the list of the backup is damaged or has invalid lines.
    has_invalid_list: bool,
}

impl fmt::Display for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("This arbiter already has the identity stored in the backup. ")?;
        if *self == Self::default() {
            return f.write_str("No certificates were changed.");
        }
        write!(
            f,
            "Revoked fingerprints added from it: {}. Cluster and node certificates added: {}.",
            self.revocations, self.certificates
        )?;
        if self.crl_entries > 0 {
            write!(f, " Revoked serial numbers added: {}.", self.crl_entries)?;
        }
        if !self.locked_out.is_empty() {
            write!(
                f,
                " The arbiter now rejects {}.",
                self.locked_out.join(", and ")
            )?;
        }
        for nickname in &self.authorities {
            write!(f, " The CA {nickname:?} was added.")?;
        }
        if self.is_renewed {
            f.write_str(
                " The arbiter has also switched to the newer certificate from the backup.",
            )?;
        }
        if self.has_invalid_list {
            f.write_str(
                " Some revoked certificates may be accepted, because revoked.txt in the backup has invalid lines.",
            )?;
        }
        Ok(())
    }
}

/// Merges the unpacked backup in `backup` into a database. The revocations come first, in case this
/// is interrupted.
pub(super) fn merge(backup: &Path, database: &LockedDir) -> Result<Merged, Failure> {
    let revoked = read_deny_list(backup)?;
    let mut valid = from_files(database.dir(), &Filter::All, Timestamp::now())?;
    let known = valid.iter().map(|entry| entry.fingerprint).collect();
    mark_revoked(database.dir(), &mut valid)?;
    valid.retain(|entry| entry.status != Status::Revoked);
    let crls = read_crls(backup)?;
    let locked_out = valid
        .iter()
        .filter(|entry| revoked.contains(&entry.fingerprint) || crls.contains(&entry.certificate));
    let merged = Merged {
        locked_out: locked_out.map(Entry::title).collect(),
        has_invalid_list: revoked.fault(backup).is_some(),
        revocations: add_revocations(&revoked, database)?,
        crl_entries: add_crls(&crls, database)?,
        certificates: add_certificates(backup, database, &known)?,
        authorities: add_authorities(backup, database)?,
        is_renewed: add_server_certificates(backup, database)?,
    };
    check_crls_merged(&crls, database.dir())?;
    Ok(merged)
}

/// Stores the revocation lists of `crlutil` that only add entries. Returns the number of new
/// entries.
fn add_crls(of_backup: &Crls, database: &LockedDir) -> Result<usize, Failure> {
    let present = read_crls(database.dir())?;
    let longer = present.extensions_in(of_backup);
    let added = longer.missing_from(&present);
    if added > 0 {
        database.change(|database| database.import_crls(&longer))?;
    }
    Ok(added)
}

/// Fails if the backup and the database have lists of the same CA, and each has entries that the
/// other lacks. A database holds only one list per CA.
fn check_crls_merged(of_backup: &Crls, dir: &Path) -> Result<(), Failure> {
    if of_backup.missing_from(&read_crls(dir)?) == 0 {
        return Ok(());
    }
    let reason = "The revocation list (CRL) of the backup was not restored, because it lacks entries \
                  of this arbiter's list. Everything else was restored, but the arbiter still \
                  accepts certificates that only the backup's list revokes";
    let fix = format!(
        "unpack the backup with tar, show its list with crlutil -L -d DIRECTORY -n 'QNet CA', and \
         add the missing serial numbers with crlutil -M -d {} -n 'QNet CA'",
        shell_word(&dir.to_string_lossy())
    );
    Err(Problem::by_hand(reason, fix).into())
}

fn add_revocations(of_backup: &DenyList, database: &LockedDir) -> Result<usize, Failure> {
    let mut list = read_deny_list(database.dir())?;
    let mut added = 0;
    for fingerprint in of_backup.fingerprints() {
        let note = if of_backup.contains_with_twin(fingerprint) {
            "revoked in a restored backup"
        } else {
            DenyList::TWIN_NOTE
        };
        added += usize::from(list.add(*fingerprint, note));
    }
    if added > 0 {
        publish(database, &database.stage()?, &list)?;
    }
    Ok(added)
}

/// Adds the certificates that were signed elsewhere, so that they can be revoked by name.
fn add_certificates(
    backup: &Path,
    database: &LockedDir,
    known: &BTreeSet<Fingerprint>,
) -> Result<usize, Failure> {
    let owner = owner_of(database.dir());
    let mut new = from_files(backup, &Filter::All, Timestamp::now())?;
    new.retain(|entry| !known.contains(&entry.fingerprint));
    for Entry {
        node,
        clusters,
        certificate,
        ..
    } in &new
    {
        if let Some(node) = node {
            JoinedDir::create(database, owner)?.store(certificate, node)?;
        } else if let Some(cluster) = clusters.first() {
            SignedFile::of(database, &cluster_name(cluster.as_ref())?, owner).add(certificate)?;
        }
    }
    Ok(new.len())
}

/// Returns the CAs that the backup has with their keys, and that the database in `dir` lacks.
pub(super) fn missing_authorities(
    backup: &Path,
    dir: &Path,
) -> Result<Vec<(Stored, Key)>, CertError> {
    let present = Database::open(dir, Access::Read)?.certificates()?;
    let mut missing = Vec::new();
    for saved in own_authorities(backup)? {
        if present
            .iter()
            .any(|one| one.certificate == saved.certificate)
        {
            continue;
        }
        if let Some(key) =
            Database::open(backup, Access::Read)?.private_key_of(&saved.certificate)?
        {
            missing.push((saved, key));
        }
    }
    Ok(missing)
}

/// Adds the CAs whose keys only the backup has. Returns their nicknames.
fn add_authorities(backup: &Path, database: &LockedDir) -> Result<Vec<String>, Failure> {
    let dir = database.dir();
    let present = Database::open(dir, Access::Read)?.certificates()?;
    let mut added = Vec::new();
    for (saved, key) in missing_authorities(backup, dir)? {
        let Stored {
            nickname,
            certificate,
        } = saved;
        let is_namesake = |one: &Stored| {
            let public = one.certificate.public_key();
            one.nickname == nickname && !public.is_ok_and(|public| public.public_eq(&key))
        };
        if present.iter().any(is_namesake) {
            let reason = format!(
                "The backup and this arbiter have different CAs with the nickname {nickname:?}, so \
                 the arbiter keeps its own certificates. The revocations were restored"
            );
            let fix = format!(
                "to use the CAs of the backup instead, move {} away and restore the backup again",
                shell_word(&dir.to_string_lossy())
            );
            return Err(Problem::by_hand(reason, fix).into());
        }
        database.change(|database| {
            database.import_key(&key)?;
            database.import_certificate(&certificate, &nickname)?;
            database.trust_authority(&certificate, Side::Server)
        })?;
        if !nickname.contains('/') {
            export(
                database,
                &authority_file(&nickname),
                &certificate,
                owner_of(dir),
            )?;
        }
        added.push(nickname);
    }
    Ok(added)
}

/// Adds the server's certificates that are missing or newer. Returns whether one has replaced
/// another.
fn add_server_certificates(backup: &Path, database: &LockedDir) -> Result<bool, Failure> {
    let mut is_renewed = false;
    for nickname in server_nicknames(backup)? {
        let present = newest(database.dir(), &nickname).ok();
        let is_outdated = |saved: &X509| {
            let present = present.as_ref();
            present.is_some_and(|present| present.not_before() >= saved.not_before())
        };
        // This comes first, because this host may be unable to read the key.
        if is_outdated(&newest(backup, &nickname)?) {
            continue;
        }
        let own = match Identity::load(backup, &nickname, Side::Server, Timestamp::now())?.own {
            // This is the certificate of another arbiter, which the database only trusts.
            Err(CertError::NoKey { .. }) => continue,
            own => own?,
        };
        if is_outdated(&own.certificate) {
            continue;
        }
        database.change(|database| {
            database.import_key(&own.key)?;
            database.import_certificate(&own.certificate, &nickname)
        })?;
        is_renewed |= present.is_some() || nickname == SERVER_NICKNAME;
    }
    Ok(is_renewed)
}
