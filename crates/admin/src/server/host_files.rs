//! The files beside the database that a backup needs in order to rebuild an arbiter: the options,
//! the mail settings, the hooks and the registry of clusters.
//!
//! They form an archive of their own inside the backup, which earlier releases ignore. They belong
//! to the daemon's database, so a backup of any other database does not have them.

use crate::server::archive::Backup;
use crate::server::database_dir::owner_of;
use crate::server::new_file::path_in_proc;
use crate::server::options::ArbiterOptions;
use crate::server::saved_file::{self, SavedFile, SavedFiles};
use crate::server::site::ArbiterSite;
use crate::shared::files::open_unlinked;
use crate::shared::inventory::has_clusters;
use chrono::Utc;
use libqdevice::server::StoredRegistry;
use qdevice_pki::certs::CertError;
use qdevice_system::daemon_options::qnetd::NAME;
use qdevice_system::daemon_options::{DaemonOptions, options_file};
use qdevice_system::notify::hooks::is_trusted;
use qdevice_system::os_error::Plain;
use qdevice_system::stored_file::with_suffix;
use qdevice_system::supervisor::Supervisor;
use rustix::fs::OFlags;
use rustix::process::geteuid;
use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, chown};
use std::path::{Path, PathBuf};

/// Name of the inner archive.
pub(super) const ARCHIVE: &str = "settings.tar";

const OPTIONS: &str = "options";
const MAIL: &str = "mail";
const CLUSTERS: &str = "clusters";
/// Directory with the hooks, or the only hook if `event_hook` names a program.
const HOOKS: &str = "hooks";

const HOOK: &str = "the hook";

const MAIL_FILE: &str = "/etc/corosync/qdevice-mail.conf";

#[derive(Default)]
pub(super) struct HostFiles {
    files: SavedFiles,
    /// Sentences about files that could not be read.
    left_out: Vec<String>,
}

/// Treatment of a file that differs from the one in the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    Replace,
    /// An arbiter that already has the identity of the backup may be another one with its own
    /// options.
    Keep,
}

/// Returns a warning for each file that a backup lacks.
pub fn left_out(site: &ArbiterSite) -> Vec<String> {
    HostFiles::read(site).left_out
}

/// Returns the database directory of the daemon after a restore, if that restores its options.
pub fn database_of(site: &ArbiterSite, backup: &Backup) -> Option<PathBuf> {
    let options = HostFiles::of(backup).ok()?.options(site)?;
    Some(options.database().to_owned())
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
        found.add(OPTIONS, &options, read_through_link(&options, group));
        let mail = Path::new(MAIL_FILE);
        found.add(MAIL, mail, read_through_link(mail, group));
        if let Some(path) = site.options.registry_file() {
            found.add(CLUSTERS, &path, read_registry(&path, group));
        }
        let hooks = site.options.hooks();
        let added = found.add_hooks(hooks, group);
        found.note(hooks, added);
        found
    }

    fn add_hooks(&mut self, path: &Path, group: u32) -> io::Result<()> {
        if path.metadata()?.is_file() {
            self.add(HOOKS, path, read_hook(path, group));
            return Ok(());
        }
        let dir = open_trusted(path)?;
        for entry in fs::read_dir(path_in_proc(&dir))? {
            let entry = entry?;
            let (name, hook) = (entry.file_name(), read_hook(&entry.path(), group));
            self.add(Path::new(HOOKS).join(&name), &path.join(name), hook);
        }
        Ok(())
    }

    fn add(&mut self, name: impl Into<PathBuf>, path: &Path, file: io::Result<SavedFile>) {
        if let Some(file) = self.note(path, file) {
            self.files.insert(name.into(), file);
        }
    }

    /// Turns an error into a warning, because the keys must be saved in any case.
    fn note<T>(&mut self, path: &Path, result: io::Result<T>) -> Option<T> {
        match &result {
            Err(error) if error.kind() != ErrorKind::NotFound => self.left_out.push(format!(
                "Warning: the backup does not include {}: {}",
                path.display(),
                Plain(error)
            )),
            Ok(_) | Err(_) => {}
        }
        result.ok()
    }

    fn get(&self, name: &str) -> Option<&SavedFile> {
        self.files.get(Path::new(name))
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
            left_out: Vec::new(),
        })
    }

    /// Returns the options, if a restore may activate them on this machine.
    fn options(&self, site: &ArbiterSite) -> Option<ArbiterOptions> {
        let options = ArbiterOptions::in_text(self.get(OPTIONS)?.bytes())?;
        let is_usable =
            can_write_etc(site) && is_new_arbiter(site, &options) && options.can_listen();
        is_usable.then_some(options)
    }

    /// Puts the files in their places, if the daemon will then use the database of `site`. Returns
    /// sentences about what it has done.
    pub(super) fn restore(
        &self,
        site: &ArbiterSite,
        existing: Existing,
    ) -> Result<Vec<String>, CertError> {
        let dir = &site.database;
        if self.files.is_empty() && existing == Existing::Replace {
            return Ok(vec![NO_FILES.to_owned()]);
        }
        let options = match existing {
            Existing::Replace => self.options(site),
            Existing::Keep => None,
        };
        let next = options.as_ref().unwrap_or(&site.options);
        if !self.files.is_empty() && !next.uses(dir) {
            return Ok(vec![format!(
                "The options and hooks in the backup were not restored, because they belong to a \
                 daemon with the database {}.",
                next.database().display()
            )]);
        }
        let mut restore = Restore {
            existing,
            daemon: owner_of(dir).ids(),
            suffix: Utc::now().format("old-%Y%m%d%H%M%S%3f").to_string(),
            report: Vec::new(),
        };
        if let (Some(file), Some(path)) = (self.get(CLUSTERS), next.registry_file()) {
            let restored = restore.put_registry(file, &path);
            restored.map_err(|error| CertError::file(path, error))?;
        }
        if can_write_etc(site) {
            self.restore_options(&mut restore, options.is_some())?;
            self.restore_others(&mut restore, next.hooks());
        } else if self.files.keys().any(|name| name != Path::new(CLUSTERS)) {
            restore.report.push(NOT_ROOT.to_owned());
        }
        Ok(restore.report)
    }

    /// Puts the options in their place if they are to be activated, and otherwise beside it.
    fn restore_options(&self, restore: &mut Restore, is_activated: bool) -> Result<(), CertError> {
        let Some(file) = self.get(OPTIONS) else {
            return Ok(());
        };
        let path = options_in_effect();
        let failed = |error| CertError::file(&path, error);
        if is_activated {
            return restore
                .put_for_root("the options", file, &path)
                .map_err(failed);
        }
        let Some(saved) = ArbiterOptions::in_text(file.bytes()) else {
            return Ok(());
        };
        if fs::read(&path).is_ok_and(|present| present == file.bytes()) {
            return Ok(());
        }
        let beside = with_suffix(&path, ".from-backup");
        file.write(&beside, None, (0, restore.daemon.1))
            .map_err(failed)?;
        let reason = if saved.can_listen() {
            "this arbiter has its own options or is already in use"
        } else {
            "their -l names an address that this machine does not have"
        };
        restore.report.push(format!(
            "Warning: the options in the backup were not activated, because {reason}. Copy those \
             that you need from {} to {}, and restart the arbiter.",
            beside.display(),
            path.display()
        ));
        Ok(())
    }

    /// Restores the hooks and the mail settings. No vote needs them, so a failure is a warning.
    fn restore_others(&self, restore: &mut Restore, hooks: &Path) {
        for (name, file) in &self.files {
            let (what, path) = match (name.to_str(), name.parent(), name.file_name()) {
                (Some(MAIL), ..) => ("the mail settings", MAIL_FILE.into()),
                (Some(HOOKS), ..) => (HOOK, hooks.to_owned()),
                (_, Some(dir), Some(name)) if dir == Path::new(HOOKS) => (HOOK, hooks.join(name)),
                _ => continue,
            };
            if let Err(error) = restore.put_for_root(what, file, &path) {
                let (path, error) = (path.display(), Plain(&error));
                restore
                    .report
                    .push(format!("Warning: cannot restore {path}: {error}"));
            }
        }
    }
}

/// A restore in progress.
struct Restore {
    existing: Existing,
    /// User and group of the daemon.
    daemon: (u32, u32),
    /// End of the names of replaced files.
    suffix: String,
    report: Vec<String>,
}

impl Restore {
    fn put_registry(&mut self, file: &SavedFile, path: &Path) -> io::Result<()> {
        let (user, group) = self.daemon;
        let dir = path.with_file_name("");
        if !dir.exists() {
            DirBuilder::new().recursive(true).mode(0o750).create(&dir)?;
            chown(&dir, Some(user), Some(group))?;
        }
        self.put("the known clusters", file, path, path, user)
    }

    fn put_for_root(&mut self, what: &str, file: &SavedFile, path: &Path) -> io::Result<()> {
        let (Some(dir), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(ErrorKind::InvalidInput.into());
        };
        DirBuilder::new().recursive(true).mode(0o755).create(dir)?;
        // The daemon's user owns the directory above the hooks, and could exchange it meanwhile.
        let dir = if what == HOOK {
            open_trusted(dir)?
        } else {
            File::open(dir)?
        };
        self.put(
            what,
            file,
            &Path::new(&path_in_proc(&dir)).join(name),
            path,
            0,
        )?;
        if let (SavedFile::Link(target), false) = (file, path.exists()) {
            self.report.push(format!(
                "Warning: {} is a link to {}, which this machine does not have yet.",
                path.display(),
                target.display()
            ));
        }
        Ok(())
    }

    /// Writes the file to `path`, which messages call `shown`.
    fn put(
        &mut self,
        what: &str,
        file: &SavedFile,
        path: &Path,
        shown: &Path,
        user: u32,
    ) -> io::Result<()> {
        let (_, group) = self.daemon;
        let place = shown.display();
        let sentence = if path.symlink_metadata().is_err() {
            file.write(path, None, (user, group))?;
            format!("Restored {what}: {place}")
        } else if SavedFile::read(path, group).is_ok_and(|(present, _)| present == *file) {
            return Ok(());
        } else if self.existing == Existing::Keep {
            format!("Kept {place}, although the backup has another version of {what}.")
        } else {
            // The daemon does not run a hidden file as a hook.
            let name = shown.file_name().unwrap_or_default().to_string_lossy();
            let copy = format!(".{name}.{}", self.suffix);
            file.write(path, Some(&path.with_file_name(&copy)), (user, group))?;
            let copy = shown.with_file_name(copy);
            format!(
                "Restored {what}: {place} (the previous file is now {})",
                copy.display()
            )
        };
        self.report.push(sentence);
        Ok(())
    }
}

/// Returns the options file. The unit reads both, and that in `/etc/sysconfig` wins if it sets the
/// options.
fn options_in_effect() -> PathBuf {
    let [default, sysconfig] = ["default", "sysconfig"].map(|dir| format!("/etc/{dir}/{NAME}"));
    let is_set = |text: Vec<u8>| DaemonOptions::in_text(&text, NAME).is_some();
    if Path::new(&default).exists() && !fs::read(&sysconfig).is_ok_and(is_set) {
        return default.into();
    }
    options_file(NAME).into()
}

/// Whether the daemon has no options or clusters that it could lose by getting these settings.
fn is_new_arbiter(site: &ArbiterSite, saved: &ArbiterOptions) -> bool {
    let text = fs::read(options_in_effect()).unwrap_or_default();
    let has_options = ArbiterOptions::in_text(&text).is_some();
    let database = site.options.database();
    // The checks of a restore protect only the database that it writes.
    let abandons_clusters =
        !saved.uses(database) && has_clusters(database).unwrap_or(database.exists());
    !(has_options || site.has_served() || abandons_clusters)
}

fn can_write_etc(site: &ArbiterSite) -> bool {
    geteuid().is_root() && site.supervisor != Supervisor::Container
}

/// Reads a file in a directory that only root can change.
fn read_through_link(path: &Path, group: u32) -> io::Result<SavedFile> {
    Ok(SavedFile::read(&fs::canonicalize(path)?, group)?.0)
}

/// Reads the registry. The daemon's user could have put anything else in its place.
fn read_registry(path: &Path, group: u32) -> io::Result<SavedFile> {
    let (mut file, _) = SavedFile::read(path, group)?;
    let registry = StoredRegistry::from_text(file.bytes()).map_err(io::Error::other)?;
    if let SavedFile::Regular { bytes, .. } = &mut file {
        *bytes = serde_json::to_vec(&registry.for_backup())?;
    }
    Ok(file)
}

/// Reads a hook. A restore gives it to root, so it must not be one that the daemon would refuse.
fn read_hook(path: &Path, group: u32) -> io::Result<SavedFile> {
    let (file, found) = SavedFile::read(path, group)?;
    check_trusted(&found)?;
    Ok(file)
}

fn open_trusted(dir: &Path) -> io::Result<File> {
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

const NO_FILES: &str = "This backup does not include hooks or options such as -s req.";

const NOT_ROOT: &str = "The options, such as -s req, the hooks and the mail settings in the backup \
    were not restored, because only root can do that, and not in a container.";
