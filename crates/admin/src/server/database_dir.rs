//! Moves the server's database out of its directory, and into it.
//!
//! One rename of the directory does that atomically. But a container cannot rename a volume, or a
//! directory of its image. A directory with files of other programs must stay too. The files then
//! move one by one. A directory is a database only while it has the file with the certificates, so
//! that file leaves first and arrives last.

use crate::server::joined::JoinedDir;
use crate::shared::files::{Owner, beside, names_in};
use crate::shared::other_files::other_file;
use jiff::Timestamp;
use qdevice_pki::certs::DenyList;
use qdevice_system::durable;
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use rustix::io::Errno;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// Files to back up, in addition to the certificate files.
pub(super) const FILES: [&str; 8] = [
    "cert9.db",
    "key4.db",
    "cert8.db",
    "key3.db",
    "secmod.db",
    "pwdfile.txt",
    "serial.txt",
    DenyList::FILE,
];

/// Entries that move with the database, although a backup does not have them as files.
const OTHER_ENTRIES: [&str; 4] = [
    "pkcs11.txt",
    "cert9.db-journal",
    "key4.db-journal",
    JoinedDir::NAME,
];

/// Returns the directory that contains the database in `dir`, normally `/etc/corosync/qnetd`.
pub(super) fn server_dir(dir: &Path) -> &Path {
    dir.parent().unwrap_or(Path::new(""))
}

/// Returns the owner of new files in the database in `dir`.
///
/// As with the C script, that is the owner of the directory above. But if root owns that one and
/// another user or group has got the database, the server runs as that user, and must be able to
/// read the new files.
pub(super) fn owner_of(dir: &Path) -> Owner {
    // A user counts more than a group.
    let given = |path: &Path| {
        let found = path.metadata();
        found.map_or(0, |found| match (found.uid(), found.gid()) {
            (0, 0) => 0,
            (0, _) => 1,
            _ => 2,
        })
    };
    if given(dir) > given(server_dir(dir)) {
        Owner::of(dir)
    } else {
        Owner::of(server_dir(dir))
    }
}

/// Whether a file whose name must start with `prefix` belongs into a backup.
pub(super) fn is_ours(name: &str, prefix: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name);
    let is_certificate = name.strip_suffix(".crt").is_some() && !name.starts_with('.');
    name.starts_with(prefix) && (is_certificate || FILES.contains(&name))
}

/// Returns a path for another database on the same file system as `dir`: beside it, or inside a
/// mount point.
pub(super) fn spare(dir: &Path, suffix: &str) -> PathBuf {
    let path = beside(dir, suffix);
    match path.file_name() {
        Some(name) if is_mount_point(dir) => dir.join(name),
        Some(_) | None => path,
    }
}

/// Returns a [`spare`] path for a database that is no longer used.
pub(super) fn old(dir: &Path) -> PathBuf {
    spare(
        dir,
        &format!("old-{}", Timestamp::now().strftime("%Y%m%d%H%M%S")),
    )
}

/// Whether a file system or another directory is mounted on `dir`. A link is not a mount point.
pub(super) fn is_mount_point(dir: &Path) -> bool {
    let found = statx(CWD, dir, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty());
    if found.is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)) {
        return true;
    }
    // Linux has that attribute only since 5.8.
    match (fs::symlink_metadata(dir), fs::metadata(dir.join(".."))) {
        (Ok(own), Ok(parent)) => own.is_dir() && own.dev() != parent.dev(),
        _ => false,
    }
}

/// Whether `dir` has any file of a database.
pub(super) fn has_files(dir: &Path) -> io::Result<bool> {
    Ok(!entries(dir)?.is_empty())
}

/// Moves the database from `dir` to the [`spare`] path `to`. Also completes an interrupted move.
pub(super) fn take_out(dir: &Path, to: &Path) -> io::Result<()> {
    if !to.exists() && !to.starts_with(dir) && other_file(dir).is_none() {
        match durable::rename(dir, to) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::XDEV) => {}
            renamed => return renamed,
        }
    }
    DirBuilder::new().recursive(true).mode(0o750).create(to)?;
    durable::sync_name(to)?;
    for name in entries(dir)? {
        move_entry(&name, dir, to)?;
    }
    Ok(())
}

/// Moves the database from the [`spare`] path `from` to `dir`, which has none.
pub(super) fn put_in(from: &Path, dir: &Path) -> io::Result<()> {
    if !from.exists() {
        // `take_out` has failed before it moved anything.
        return Ok(());
    }
    if !from.starts_with(dir) && durable::rename(from, dir).is_ok() {
        return Ok(());
    }
    for name in entries(from)?.iter().rev() {
        move_entry(name, from, dir)?;
    }
    fs::remove_dir(from)
}

/// Moves an entry to another directory. Never replaces a file, which could hold the only copy of a
/// key.
fn move_entry(name: &str, from: &Path, to: &Path) -> io::Result<()> {
    let target = to.join(name);
    if target.symlink_metadata().is_ok() {
        let text = format!("{} already exists", target.display());
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
    }
    durable::rename(&from.join(name), &target)
}

/// Returns the names that belong to the database in `dir`, first those of the files with the
/// certificates.
///
/// A volume may have other files, which stay where they are.
fn entries(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = match names_in(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        names => names?,
    };
    names.retain(|name| is_ours(name, "") || OTHER_ENTRIES.contains(&name.as_str()));
    names.sort_by_key(|name| !["cert9.db", "cert8.db"].contains(&name.as_str()));
    Ok(names)
}
