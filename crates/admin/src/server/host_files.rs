//! The files beside the database that a backup needs in order to rebuild an arbiter: the options,
//! the mail settings, the hooks, the registry of clusters and the names of the connected ones.
//!
//! They form an archive of their own inside the backup, which earlier releases ignore. They belong
//! to the daemon's database, so a backup of any other database does not have them.

use crate::server::archive::Backup;
use crate::server::database_dir::owner_of;
use crate::server::known_clusters::connected_clusters;
use crate::server::new_file::path_in_proc;
use crate::server::options::options_in_effect;
use crate::server::saved_file::{self, MAX_MIB, SavedFile, SavedFiles};
use crate::server::settings_plan::{CONNECTED, HOOKS, MAIL, MAIL_FILE, OPTIONS, REGISTRY};
use crate::server::site::ArbiterSite;
use crate::shared::files::open_unlinked;
use libqdevice::base::{ClusterName, escape_controls};
use libqdevice::server::StoredRegistry;
use qdevice_health::events::KnownClusters;
use qdevice_pki::certs::CertError;
use qdevice_system::notify::hooks::is_trusted;
use qdevice_system::os_error::Plain;
use qdevice_system::supervisor::Supervisor;
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Name of the inner archive.
pub(super) const ARCHIVE: &str = "settings.tar";

#[derive(Default)]
pub(super) struct HostFiles {
    files: SavedFiles,
    /// Size of the files that have been read, in bytes.
    size: u64,
    /// Warnings about settings that are not in `files`.
    pub(super) left_out: Vec<String>,
}

impl HostFiles {
    /// Reads the files of the daemon, if the command works on its database.
    pub(super) fn read(site: &ArbiterSite) -> Self {
        let dir = &site.database;
        let mut found = Self::default();
        if !site.uses_database() {
            return found;
        }
        let (_, group) = owner_of(dir).ids();
        let options = options_in_effect();
        found.add(OPTIONS, &options, found.read_through_link(&options, group));
        if let (Some(unsaved), Supervisor::Systemd) = (site.options.unsaved(), site.supervisor) {
            let what = format!("these options of the running daemon: {unsaved}");
            let fix = format!("To save them, add them to {}", options.display());
            found.left_out.push(format!(
                "Warning: the backup does not include {what}. {fix}"
            ));
        }
        let mail = Path::new(MAIL_FILE);
        found.add(MAIL, mail, found.read_through_link(mail, group));
        if let Some(path) = site.options.registry_file() {
            found.add(REGISTRY, &path, found.read_registry(&path, group));
        }
        found.add_connected(&connected_clusters(site));
        let hooks = site.options.hooks();
        let added = found.add_hooks(hooks, group);
        found.note(hooks, added);
        found
    }

    fn add_connected(&mut self, names: &BTreeSet<ClusterName>) {
        if names.is_empty() {
            return;
        }
        let mut known = KnownClusters::default();
        known.expect(names);
        self.add(CONNECTED, CONNECTED.as_ref(), SavedFile::of_daemon(&known));
    }

    fn add_hooks(&mut self, path: &Path, group: u32) -> io::Result<()> {
        if path.metadata()?.is_file() {
            self.add(HOOKS, path, self.read_hook(path, group));
            return Ok(());
        }
        let dir = match open_trusted(path) {
            // An empty directory has no hooks to lose, so its owner does not matter.
            Err(_) if fs::read_dir(path)?.next().is_none() => return Ok(()),
            opened => opened?,
        };
        let mut entries = fs::read_dir(path_in_proc(&dir))?.collect::<io::Result<Vec<_>>>()?;
        // A large stray file must not take the room of the hooks.
        entries.sort_by_cached_key(|entry| entry.metadata().map(|found| found.len()).ok());
        for entry in entries {
            let (name, hook) = (entry.file_name(), self.read_hook(&entry.path(), group));
            self.add(Path::new(HOOKS).join(&name), &path.join(name), hook);
        }
        Ok(())
    }

    fn add(&mut self, name: impl Into<PathBuf>, path: &Path, file: io::Result<SavedFile>) {
        if let Some(file) = self.note(path, file) {
            self.size += file.bytes().len() as u64;
            self.files.insert(name.into(), file);
        }
    }

    /// Turns an error into a warning, because the keys must be saved in any case.
    fn note<T>(&mut self, path: &Path, result: io::Result<T>) -> Option<T> {
        match &result {
            Err(error) if error.kind() == ErrorKind::FileTooLarge => {
                let reason = format!("hooks and settings must not exceed {MAX_MIB} MiB in total");
                self.left_out.push(left_out_warning(path, reason));
            }
            Err(error) if error.kind() != ErrorKind::NotFound => {
                self.left_out.push(left_out_warning(path, Plain(error)));
            }
            Ok(_) | Err(_) => {}
        }
        result.ok()
    }

    /// Reads a file in a directory that only root can change.
    fn read_through_link(&self, path: &Path, group: u32) -> io::Result<SavedFile> {
        Ok(SavedFile::read(&fs::canonicalize(path)?, group, self.room())?.0)
    }

    /// Reads the registry. The daemon's user could have put anything else in its place.
    fn read_registry(&self, path: &Path, group: u32) -> io::Result<SavedFile> {
        let (mut file, _) = SavedFile::read(path, group, self.room())?;
        let registry = StoredRegistry::from_text(file.bytes()).map_err(io::Error::other)?;
        if let SavedFile::Regular { bytes, .. } = &mut file {
            *bytes = serde_json::to_vec(&registry.for_backup())?;
        }
        Ok(file)
    }

    /// Reads a hook. A restore gives it to root, so it must not be one that the daemon would
    /// refuse.
    fn read_hook(&self, path: &Path, group: u32) -> io::Result<SavedFile> {
        let (file, found) = SavedFile::read(path, group, self.room())?;
        check_trusted(&found)?;
        Ok(file)
    }

    /// Returns the number of bytes that further files may have.
    const fn room(&self) -> u64 {
        (MAX_MIB << 20).saturating_sub(self.size)
    }

    pub(super) const fn files(&self) -> &SavedFiles {
        &self.files
    }

    /// Returns the inner archive. `None` if it would be empty.
    pub(super) fn pack(&self) -> io::Result<Option<Vec<u8>>> {
        if self.files.is_empty() {
            return Ok(None);
        }
        saved_file::pack(&self.files).map(Some)
    }

    pub(super) fn of(backup: &Backup) -> Result<Self, CertError> {
        let archive = backup.files().get(Path::new(ARCHIVE));
        let files = saved_file::unpack(archive.map_or(&[], Vec::as_slice));
        Ok(Self {
            files: files.map_err(|error| CertError::file(ARCHIVE, error))?,
            ..Self::default()
        })
    }
}

/// Returns the warning about a file that a backup lacks.
pub(super) fn left_out_warning(path: &Path, reason: impl Display) -> String {
    let text = format!(
        "Warning: the backup does not include {}: {reason}",
        path.display()
    );
    escape_controls(text.into()).into_owned()
}

pub(super) fn open_trusted(dir: &Path) -> io::Result<File> {
    if dir.is_symlink() {
        return Err(io::Error::other("the directory of the hooks is a link"));
    }
    let dir = open_unlinked(dir, OFlags::DIRECTORY)?;
    check_trusted(&dir.metadata()?)?;
    Ok(dir)
}

fn check_trusted(found: &Metadata) -> io::Result<()> {
    if is_trusted(found, 0) || found.is_symlink() && found.uid() == 0 {
        return Ok(());
    }
    let reason = "hooks and their directory must be owned by root and writable only by root";
    Err(io::Error::other(reason))
}
