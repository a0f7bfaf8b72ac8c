//! A file or symbolic link in a backup that lives outside the database.

use crate::server::new_file::create;
use crate::shared::files::open_unlinked;
use qdevice_pki::certs::FileOwner;
use qdevice_system::durable;
use qdevice_system::stored_file::with_suffix;
use rustix::fs::OFlags;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use tar::EntryType;

/// Saved files by their names in the archive.
pub(super) type SavedFiles = BTreeMap<PathBuf, SavedFile>;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum SavedFile {
    Regular {
        bytes: Vec<u8>,
        mode: u32,
        /// Whether the file has the group of the daemon, whose number differs between machines.
        has_daemon_group: bool,
    },
    Link(PathBuf),
}

impl SavedFile {
    /// Reads a file or link, without following the link.
    pub(super) fn read(path: &Path, daemon_group: u32) -> io::Result<(Self, Metadata)> {
        let found = path.symlink_metadata()?;
        if found.is_symlink() {
            return Ok((Self::Link(fs::read_link(path)?), found));
        }
        let mut file = open_unlinked(path, OFlags::NONBLOCK)?;
        let found = file.metadata()?;
        if !found.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let saved = Self::Regular {
            bytes,
            mode: found.mode() & 0o777,
            has_daemon_group: found.gid() == daemon_group && daemon_group != 0,
        };
        Ok((saved, found))
    }

    /// Returns the contents. A link has none.
    pub(super) fn bytes(&self) -> &[u8] {
        match self {
            Self::Regular { bytes, .. } => bytes,
            Self::Link(_) => &[],
        }
    }

    /// Puts the file at `path`, after renaming an existing one to `copy`. `user` becomes its owner.
    pub(super) fn write(
        &self,
        path: &Path,
        copy: Option<&Path>,
        (user, daemon_group): (u32, u32),
    ) -> io::Result<()> {
        // The daemon does not run a hook with this suffix.
        let temporary = with_suffix(path, ".tmp-0");
        let _ = fs::remove_file(&temporary);
        match self {
            Self::Link(target) => symlink(target, &temporary)?,
            Self::Regular {
                bytes,
                mode,
                has_daemon_group,
            } => {
                let file = create(&temporary, bytes)?;
                let owner = Some((user, if *has_daemon_group { daemon_group } else { 0 }));
                FileOwner { mode: *mode, owner }.give(&file)?;
                file.sync_all()?;
            }
        }
        if let Some(copy) = copy {
            durable::rename_to_new(path, copy)?;
        }
        durable::rename(&temporary, path)
    }
}

/// Returns a tar archive, in which the group 1 stands for that of the daemon.
pub(super) fn pack(files: &SavedFiles) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, file) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(file.bytes().len() as u64);
        match file {
            SavedFile::Link(target) => {
                header.set_entry_type(EntryType::Symlink);
                header.set_mode(0o777);
                archive.append_link(&mut header, name, target)?;
            }
            SavedFile::Regular {
                bytes,
                mode,
                has_daemon_group,
            } => {
                header.set_mode(*mode);
                header.set_gid((*has_daemon_group).into());
                archive.append_data(&mut header, name, bytes.as_slice())?;
            }
        }
    }
    archive.into_inner()
}

pub(super) fn unpack(archive: &[u8]) -> io::Result<SavedFiles> {
    let mut files = SavedFiles::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        if let Some(target) = entry.link_name()? {
            files.insert(name, SavedFile::Link(target.into_owned()));
        } else if entry.header().entry_type().is_file() {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes)?;
            let file = SavedFile::Regular {
                bytes,
                mode: entry.header().mode()? & 0o777,
                has_daemon_group: entry.header().gid()? == 1,
            };
            files.insert(name, file);
        }
    }
    Ok(files)
}
