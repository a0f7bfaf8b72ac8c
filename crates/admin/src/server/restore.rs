//! Gives a server the identity in a backup.

use crate::server::archive::{self, Backup, Files};
use crate::server::authorities::existing_authority;
use crate::server::backup::{Stopped, check_usable};
use crate::server::backup_contents;
use crate::server::database_dir::{self, is_ours, owner_of};
use crate::server::host_files::HostFiles;
use crate::server::joined::{JoinedDir, linked, make_for};
use crate::server::last_backup::LastBackup;
use crate::server::merge::{Merged, merge, missing_authorities};
use crate::server::new_file::create;
use crate::server::saved_history;
use crate::server::settings_plan::Existing;
use crate::server::settings_restore;
use crate::server::site::ArbiterSite;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, open_unlinked};
use crate::shared::inventory::from_files;
use crate::shared::other_files::other_file;
use jiff::Timestamp;
use libqdevice::base::{escape_controls, shell_word};
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    CertError, Database, FileOwner, Filter, LockedDir, Stored, certificate_der,
};
use qdevice_system::durable;
use rustix::fs::OFlags;
use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};

/// Result of a restore.
#[derive(Debug)]
pub enum Restored {
    /// The server had the CA of the backup already.
    Merged(Merged),
    /// The server has the database of the backup. `old` is the new place of an unused one that it
    /// had.
    Replaced { old: Option<PathBuf> },
}

/// Fails if [`restore`] would refuse a backup. Unpacks it into a temporary directory that only this
/// user can enter.
///
/// Returns lines that describe the backup.
pub fn check(dir: &Path, backup: &Backup) -> Result<Vec<String>, Failure> {
    let failed = |error: io::Error| CertError::file(std::env::temp_dir(), error);
    let temporary = tempfile::tempdir().map_err(failed)?;
    let trial = temporary.path().join("nssdb");
    unpack(backup.files(), &trial, &trial, Owner::caller())?;
    // A restore cannot use the backup if its settings are damaged.
    HostFiles::of(backup)?;
    let mut lines = describe(backup, &trial, dir, &compare_identity(&trial, dir)?);
    if backup.is_history_cut {
        let warning = "Warning: this file is cut off within its history. The keys and settings \
                       are intact, but the latest events are missing.";
        lines.push(warning.to_owned());
    }
    Ok(lines)
}

/// Describes a backup that is unpacked in `new`, and what it means for the revocations and the CAs
/// of the database in `dir`.
fn describe(backup: &Backup, new: &Path, dir: &Path, present: &Present) -> Vec<String> {
    let mut lines = backup_contents::describe(backup, new);
    lines.push(
        match present {
            Present::Same => {
                "This arbiter keeps its own revocations. Later revocations on other \
            arbiters are not in the backup."
            }
            Present::Replaceable => {
                "Later revocations are undone, so the nodes that they locked out \
            can connect again. Repeat them with corosync-qnetd-tool certs revoke."
            }
        }
        .to_owned(),
    );
    if *present == Present::Same {
        match missing_authorities(new, dir) {
            Ok(missing) => lines.extend(missing.iter().map(|(one, _)| trust_notice(one, dir))),
            Err(error) => lines.push(format!("Warning: cannot compare the CAs: {error}")),
        }
    }
    lines
}

/// Announces a CA that the restore adds. It may have been deleted here, or added on another server.
fn trust_notice(authority: &Stored, dir: &Path) -> String {
    let nickname = escape_controls(authority.nickname.as_str().into());
    format!(
        "The restore adds the CA \"{nickname}\", so the arbiter will accept its nodes. If you have \
         deleted that CA on purpose, delete it again before you start the arbiter: \
         certutil -F -d {} -n {}",
        shell_word(&dir.to_string_lossy()),
        shell_word(&nickname)
    )
}

/// Restores the identity and the settings of a server from a backup. The server must be stopped.
///
/// Passes the lines of [`check`] to `announce` before it changes anything. Also returns sentences
/// about the settings. They come first, so that an interrupted restore can be repeated.
pub fn restore(
    site: &ArbiterSite,
    backup: &Backup,
    announce: impl FnOnce(Vec<String>),
) -> Result<(Restored, Vec<String>), Failure> {
    let dir = &site.database;
    let settings = HostFiles::of(backup)?;
    let _stopped = Stopped::check(site)?;
    let locked = if dir.exists() { Some(lock(dir)?) } else { None };
    let new = database_dir::spare(dir, "new");
    remove(&new)?;
    let prepare = || -> Result<_, Failure> {
        unpack(backup.files(), &new, dir, owner_of(dir))?;
        let present = compare_identity(&new, dir)?;
        announce(describe(backup, &new, dir, &present));
        let existing = match present {
            Present::Same if site.uses_database() => Existing::Keep,
            Present::Same | Present::Replaceable => Existing::Replace,
        };
        Ok((
            present,
            settings_restore::restore(site, &settings, existing)?,
        ))
    };
    let (restored, mut report) = match (prepare(), &locked) {
        (Ok((Present::Same, report)), Some(locked)) => {
            (Restored::Merged(keep_identity(site, &new, locked)?), report)
        }
        (Ok((_, report)), _) => {
            let restored = replace(&new, dir).map_err(|error| CertError::file(dir, error))?;
            (restored, report)
        }
        (Err(failure), _) => return discard(&new).and(Err(failure)),
    };
    // The restored options may name another state file.
    let site = &site.with_next_options();
    if let Restored::Replaced { .. } = restored {
        LastBackup::of(dir).store(site);
    }
    report.extend(saved_history::restore(site, backup));
    site.record(EventKind::BackupRestored, None, Some(backup.title()));
    Ok((restored, report))
}

/// Takes the news of the unpacked backup in `new`, and removes it.
fn keep_identity(site: &ArbiterSite, new: &Path, locked: &LockedDir) -> Result<Merged, Failure> {
    let merged = merge(new, locked);
    let backup = LastBackup::of(new);
    if backup == LastBackup::of(locked.dir()) {
        backup.store(site);
    }
    discard(new)?;
    // Another machine may have given votes under this identity. The server ignores state that is
    // older than its database.
    let touched = File::open(locked.dir())
        .and_then(|dir| dir.set_modified(Timestamp::now().try_into().map_err(io::Error::other)?))
        .and_then(|()| durable::sync_dir(locked.dir()));
    touched.map_err(|error| CertError::file(locked.dir(), error))?;
    merged
}

/// Puts the unpacked backup in `new` in the place of the database.
fn replace(new: &Path, dir: &Path) -> io::Result<Restored> {
    // Only here must the files be on the disk, which takes long for thousands of certificates.
    for below in [new.join(JoinedDir::NAME), new.to_owned()] {
        for entry in fs::read_dir(&below)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                open_unlinked(&entry.path(), OFlags::empty())?.sync_all()?;
            }
        }
        durable::sync_dir(&below)?;
    }
    let mut old = None;
    if database_dir::has_files(dir)? {
        database_dir::take_out(dir, old.insert(database_dir::old(dir)))?;
    }
    database_dir::put_in(new, dir)?;
    Ok(Restored::Replaced { old })
}

/// The identity that a server has before the restore.
#[derive(Debug, PartialEq, Eq)]
enum Present {
    /// The server has the identity of the backup.
    Same,
    /// The server has no identity, or one that no cluster uses.
    Replaceable,
}

/// Compares the unpacked backup in `new` with the database in `dir`. Fails if clusters use another
/// identity there.
fn compare_identity(new: &Path, dir: &Path) -> Result<Present, Failure> {
    let Some([certificates, _]) = Database::files(dir) else {
        return Ok(Present::Replaceable);
    };
    if same_authority(new, dir) {
        return Ok(Present::Same);
    }
    must_be_unused(dir, certificates)?;
    Ok(Present::Replaceable)
}

/// Unpacks the archive into the new directory `new`, and checks that a server can use it. The
/// caller moves it to `dir`.
fn unpack(files: &Files, new: &Path, dir: &Path, owner: Owner) -> Result<(), Failure> {
    let failed = |error: io::Error| CertError::file(new, error);
    fs::create_dir_all(new).map_err(failed)?;
    give(new, owner.with_mode(0o750)).map_err(failed)?;
    let joined = new.join(JoinedDir::NAME);
    make_for(dir, &joined, owner).map_err(failed)?;
    for (name, bytes) in files {
        let parts: Vec<_> = name.components().collect();
        let (below, prefix) = match parts[..] {
            [Component::Normal(_)] => (new, ""),
            [Component::Normal(below), Component::Normal(_)] if below == JoinedDir::NAME => {
                (joined.as_path(), JoinedDir::PREFIX)
            }
            _ => return Err(archive::incomplete()),
        };
        let name = name
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if !is_ours(&name, prefix) {
            continue;
        }
        let path = below.join(&name);
        let mode = if name.starts_with("qnetd-cacert") {
            0o644
        } else {
            0o640
        };
        create(&path, bytes).map_err(failed)?;
        give(&path, owner.with_mode(mode)).map_err(failed)?;
    }
    create(&new.join("pkcs11.txt"), &Database::module_list(dir)).map_err(failed)?;
    give(&new.join("pkcs11.txt"), owner.with_mode(0o640)).map_err(failed)?;
    check_usable(new).map_err(|error| {
        // Its remedy would be one for the directory `new`, which is removed.
        Failure::failed(format!("This backup cannot be used by an arbiter: {error}"))
    })
}

fn give(path: &Path, file_owner: FileOwner) -> io::Result<()> {
    file_owner.give(&open_unlinked(path, OFlags::empty())?)
}

/// Returns whether two databases have the same CA.
fn same_authority(one: &Path, other: &Path) -> bool {
    let der = |dir| certificate_der(existing_authority(dir)?.certificate());
    matches!((der(one), der(other)), (Ok(one), Ok(other)) if one == other)
}

/// Fails if the server has already signed certificates. `certificates` names the file without which
/// `dir` is not a database.
fn must_be_unused(dir: &Path, certificates: &str) -> Result<(), Failure> {
    let signed = from_files(dir, &Filter::All, Timestamp::now())?;
    let mut clusters: Vec<String> = signed
        .into_iter()
        .flat_map(|entry| entry.clusters)
        .collect();
    clusters.sort();
    clusters.dedup();
    if clusters.is_empty() {
        return Ok(());
    }
    let obstacle = if database_dir::is_mount_point(dir) || other_file(dir).is_some() {
        dir.join(certificates)
    } else {
        dir.to_owned()
    };
    Err(Failure::failed(format!(
        "This arbiter has signed certificates for {}, which would stop working. To replace its database anyway, run this first: \
         mv {1} {1}.old",
        clusters.join(", "),
        shell_word(&obstacle.to_string_lossy())
    )))
}

/// Removes a backup that this command has unpacked, with the directory to which it links.
fn discard(new: &Path) -> Result<(), Failure> {
    let link = new.join(JoinedDir::NAME);
    if let Some(target) = linked(&link).map_err(|error| CertError::file(&link, error))? {
        remove(&target)?;
    }
    remove(new)
}

fn remove(dir: &Path) -> Result<(), Failure> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CertError::file(dir, error).into())
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
