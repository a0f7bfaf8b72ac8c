//! A file or symbolic link in a backup that lives outside the database.

use crate::server::new_file::create;
use crate::shared::files::open_unlinked;
use nix::unistd;
use qdevice_pki::certs::FileOwner;
use qdevice_system::durable;
use qdevice_system::stored_file::{PRIVATE, with_suffix};
use rustix::fs::OFlags;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use tar::{EntryType, Header};

/// Limit for the size of all saved files. A backup and a restore keep several copies in memory.
pub(super) const MAX_MIB: u64 = 64;

/// Saved files by their names in the archive.
pub(super) type SavedFiles = BTreeMap<PathBuf, SavedFile>;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum SavedFile {
    Regular {
        bytes: Vec<u8>,
        mode: u32,
        group: Group,
    },
    Link(PathBuf),
}

/// Group of a saved file. Its number may differ between machines.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Group {
    Root,
    Daemon,
    /// The name of any other group, or its number if it has no name that fits into an archive.
    Other(String),
}

impl Group {
    fn of(id: u32, daemon_group: u32) -> Self {
        if id == 0 {
            return Self::Root;
        }
        if id == daemon_group {
            return Self::Daemon;
        }
        match unistd::Group::from_gid(id.into()) {
            Ok(Some(group)) if group.name.len() <= MAX_GROUP_NAME => Self::Other(group.name),
            Ok(_) | Err(_) => Self::Other(id.to_string()),
        }
    }

    fn in_header(header: &Header) -> io::Result<Self> {
        Ok(match header.groupname_bytes() {
            Some(name) if !name.is_empty() => Self::Other(String::from_utf8_lossy(name).into()),
            Some(_) | None if header.gid()? == 1 => Self::Daemon,
            Some(_) | None => Self::Root,
        })
    }
}

/// Returns the number of a group. `None` if this machine lacks it.
fn group_id(name: &str) -> Option<u32> {
    Some(unistd::Group::from_name(name).ok()??.gid.as_raw())
}

/// Size of the field in a tar header, in bytes.
const MAX_GROUP_NAME: usize = 32;

impl SavedFile {
    /// Reads a file or link, without following the link. Fails for a file that is larger than
    /// `room` bytes.
    pub(super) fn read(path: &Path, daemon_group: u32, room: u64) -> io::Result<(Self, Metadata)> {
        let found = path.symlink_metadata()?;
        if found.is_symlink() {
            return Ok((Self::Link(fs::read_link(path)?), found));
        }
        let file = open_unlinked(path, OFlags::NONBLOCK)?;
        let found = file.metadata()?;
        if !found.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        if found.len() > room {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let mut bytes = Vec::new();
        file.take(found.len()).read_to_end(&mut bytes)?;
        let saved = Self::Regular {
            bytes,
            mode: found.mode() & 0o777,
            group: Group::of(found.gid(), daemon_group),
        };
        Ok((saved, found))
    }

    /// Creates a private file of the daemon with this value as JSON.
    pub(super) fn of_daemon(value: &impl Serialize) -> io::Result<Self> {
        Ok(Self::Regular {
            bytes: serde_json::to_vec(value)?,
            mode: PRIVATE,
            group: Group::Daemon,
        })
    }

    /// Returns the contents of a file of the daemon, whose user could have put anything else there.
    pub(super) fn contents(path: &Path) -> io::Result<Vec<u8>> {
        Ok(Self::read(path, 0, MAX_MIB << 20)?.0.bytes().to_vec())
    }

    /// Whether the same file is at `path`.
    pub(super) fn is_at(&self, path: &Path, daemon_group: u32) -> bool {
        let size = self.bytes().len() as u64;
        Self::read(path, daemon_group, size).is_ok_and(|(present, _)| present == *self)
    }

    /// Returns the group of the file, if this machine lacks it. [`write`](Self::write) then gives
    /// the file to the group root.
    pub(super) fn missing_group(&self) -> Option<&str> {
        match self {
            Self::Regular {
                group: Group::Other(name),
                ..
            } if group_id(name).is_none() => Some(name),
            Self::Regular { .. } | Self::Link(_) => None,
        }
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
            Self::Regular { bytes, mode, group } => {
                let file = create(&temporary, bytes)?;
                let group = match group {
                    Group::Root => 0,
                    Group::Daemon => daemon_group,
                    Group::Other(name) => group_id(name).unwrap_or(0),
                };
                let owner = Some((user, group));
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
        let mut header = Header::new_gnu();
        header.set_size(file.bytes().len() as u64);
        match file {
            SavedFile::Link(target) => {
                header.set_entry_type(EntryType::Symlink);
                header.set_mode(0o777);
                archive.append_link(&mut header, name, target)?;
            }
            SavedFile::Regular { bytes, mode, group } => {
                header.set_mode(*mode);
                header.set_gid((*group == Group::Daemon).into());
                if let Group::Other(name) = group {
                    header.set_groupname(name)?;
                }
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
                group: Group::in_header(entry.header())?,
            };
            files.insert(name, file);
        }
    }
    Ok(files)
}
