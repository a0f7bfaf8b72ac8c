//! Restores the settings in a backup: collects the facts for the plan, and performs its steps.

use crate::server::archive::Backup;
use crate::server::database_dir::owner_of;
use crate::server::host_files::{HostFiles, open_trusted};
use crate::server::new_file::path_in_proc;
use crate::server::options::{ArbiterOptions, options_in_effect};
use crate::server::saved_file::SavedFile;
use crate::server::settings_plan::{
    Existing, Facts, Kind, Layout, OPTIONS, Obstacle, Omission, SavedOptions, Step,
};
use crate::server::site::ArbiterSite;
use crate::shared::inventory::has_clusters;
use jiff::Timestamp;
use libqdevice::base::escape_controls;
use qdevice_health::events::{KnownClusters, StoredAlarms};
use qdevice_pki::certs::CertError;
use qdevice_system::os_error::Plain;
use qdevice_system::stored_file::with_suffix;
use qdevice_system::supervisor::Supervisor;
use rustix::process::geteuid;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, chown};
use std::path::{Path, PathBuf};

/// Returns the database directory of the daemon after a restore, if that restores its options.
pub fn database_of(site: &ArbiterSite, backup: &Backup) -> Option<PathBuf> {
    let facts = facts(site, &HostFiles::of(backup).ok()?, Existing::Replace);
    Some(facts.activated()?.layout.database.clone())
}

/// Puts the files in their places, if the daemon will then use the database of `site`. Returns
/// sentences about what it has done.
pub(super) fn restore(
    site: &ArbiterSite,
    settings: &HostFiles,
    existing: Existing,
) -> Result<Vec<String>, CertError> {
    let facts = facts(site, settings, existing);
    let mut restore = Restore {
        existing,
        daemon: owner_of(&site.database).ids(),
        suffix: Timestamp::now().strftime("old-%Y%m%d%H%M%S%3f").to_string(),
        report: Vec::new(),
    };
    let files = settings.files();
    let names: Vec<&Path> = files.keys().map(PathBuf::as_path).collect();
    for step in facts.plan(&names) {
        match step {
            Step::Put { kind, name, path } => restore.put(kind, &files[&name], &path)?,
            Step::SetOptionsAside(obstacle) => {
                restore.set_aside(&files[Path::new(OPTIONS)], &facts.options_file, obstacle)?;
            }
            Step::Omit(omission) => restore.tell(omission_text(&omission)),
        }
    }
    Ok(restore.report)
}

fn facts(site: &ArbiterSite, settings: &HostFiles, existing: Existing) -> Facts {
    let options_file = options_in_effect();
    let own_text = fs::read(&options_file).unwrap_or_default();
    let layout = |options: &ArbiterOptions| Layout {
        database: options.database().to_owned(),
        is_restored: options.uses(&site.database),
        hooks: options.hooks().to_owned(),
        registry: options.registry_file(),
        health: options.health_file(),
    };
    let saved = settings.files().get(Path::new(OPTIONS)).and_then(|file| {
        let options = ArbiterOptions::in_text(file.bytes())?;
        let present = site.options.database();
        Some(SavedOptions {
            layout: layout(&options),
            is_installed: own_text == file.bytes(),
            can_listen: options.can_listen(),
            abandons_clusters: !options.uses(present)
                && has_clusters(present).unwrap_or(present.exists()),
        })
    });
    Facts {
        existing,
        may_write_etc: geteuid().is_root() && site.supervisor != Supervisor::Container,
        has_options: ArbiterOptions::in_text(&own_text).is_some(),
        has_served: site.has_served(),
        options_file,
        own: layout(&site.options),
        saved,
    }
}

fn omission_text(omission: &Omission) -> String {
    match omission {
        Omission::NotInBackup => {
            "This backup does not include hooks or options such as -s req.".to_owned()
        }
        Omission::OtherDatabase(database) => format!(
            "The options and hooks in the backup were not restored, because they belong to a \
             daemon with the database {}.",
            database.display()
        ),
        Omission::NotRoot => "The options, such as -s req, the hooks and the mail settings in the \
            backup were not restored, because only root can do that, and not in a container."
            .to_owned(),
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
    /// Adds a sentence to the report. The names in a backup may contain any character.
    fn tell(&mut self, sentence: String) {
        self.report
            .push(escape_controls(sentence.into()).into_owned());
    }

    fn put(&mut self, kind: Kind, file: &SavedFile, path: &Path) -> Result<(), CertError> {
        match (self.put_in_dir(kind, file, path), kind) {
            (Ok(()), _) => {}
            // No vote needs these files.
            (Err(error), Kind::Connected | Kind::Mail | Kind::Hook) => {
                let (path, error) = (path.display(), Plain(&error));
                self.tell(format!("Warning: cannot restore {path}: {error}"));
            }
            (Err(error), Kind::Registry | Kind::Options) => {
                return Err(CertError::file(path, error));
            }
        }
        Ok(())
    }

    fn put_in_dir(&mut self, kind: Kind, file: &SavedFile, path: &Path) -> io::Result<()> {
        let (Some(dir), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(ErrorKind::InvalidInput.into());
        };
        let create_dir = || DirBuilder::new().recursive(true).mode(0o755).create(dir);
        let dir = match kind {
            Kind::Registry => {
                create_state_dir(dir, self.daemon)?;
                return self.write(kind, file, path, path, self.daemon.0);
            }
            Kind::Connected => {
                create_state_dir(dir, self.daemon)?;
                return self.expect(file, path);
            }
            // The daemon's user owns the directory above the hooks, and could exchange it
            // meanwhile.
            Kind::Hook => create_dir().and_then(|()| open_trusted(dir))?,
            Kind::Options | Kind::Mail => create_dir().and_then(|()| File::open(dir))?,
        };
        self.write(kind, file, &path_in_proc(&dir).join(name), path, 0)?;
        if let (SavedFile::Link(target), false) = (file, path.exists()) {
            self.tell(format!(
                "Warning: {} is a link to {}, which this machine does not have yet.",
                path.display(),
                target.display()
            ));
        }
        Ok(())
    }

    /// Adds the clusters that were connected to the daemon's health file at `path`.
    fn expect(&mut self, connected: &SavedFile, path: &Path) -> io::Result<()> {
        let parse =
            |text: &[u8]| StoredAlarms::<KnownClusters>::from_text(text).map_err(io::Error::other);
        let saved = parse(connected.bytes())?;
        let names = saved.problems.names().into_keys().collect();
        let mut health = match SavedFile::contents(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(text) if !text.is_empty() => parse(&text)?,
            Ok(_) | Err(_) => saved,
        };
        health.problems.expect(&names);
        SavedFile::of_daemon(&health)?.write(path, None, self.daemon)?;
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        self.tell(format!(
            "These clusters were connected at the time of the backup, and will be reported as lost \
             unless they connect: {}. If one will not use this arbiter, run corosync-qnetd-tool \
             forget CLUSTER once the arbiter is running.",
            names.join(", ")
        ));
        Ok(())
    }

    /// Writes the file to `path`, which messages call `shown`.
    fn write(
        &mut self,
        kind: Kind,
        file: &SavedFile,
        path: &Path,
        shown: &Path,
        user: u32,
    ) -> io::Result<()> {
        let (_, group) = self.daemon;
        let (what, place) = (kind.title(), shown.display());
        if path.symlink_metadata().is_err() {
            file.write(path, None, (user, group))?;
            self.tell(format!("Restored {what}: {place}"));
        } else if file.is_at(path, group) {
            return Ok(());
        } else if self.existing == Existing::Keep {
            self.tell(format!(
                "Kept {place}, although the backup has another version of {what}."
            ));
            return Ok(());
        } else {
            // The daemon does not run a hidden file as a hook.
            let name = shown.file_name().unwrap_or_default().to_string_lossy();
            let copy = format!(".{name}.{}", self.suffix);
            file.write(path, Some(&path.with_file_name(&copy)), (user, group))?;
            let copy = shown.with_file_name(copy);
            self.tell(format!(
                "Restored {what}: {place} (the previous file is now {})",
                copy.display()
            ));
        }
        if let Some(missing) = file.missing_group() {
            self.tell(format!(
                "Warning: {place} had the group {missing}, which this machine lacks. It now has \
                 the group root, so the daemon may be unable to use it."
            ));
        }
        Ok(())
    }

    fn set_aside(
        &mut self,
        options: &SavedFile,
        options_file: &Path,
        obstacle: Obstacle,
    ) -> Result<(), CertError> {
        let beside = with_suffix(options_file, ".from-backup");
        let written = options.write(&beside, None, (0, self.daemon.1));
        written.map_err(|error| CertError::file(&beside, error))?;
        let reason = match obstacle {
            Obstacle::InUse => "this arbiter has its own options or is already in use",
            Obstacle::ForeignAddress => "their -l names an address that this machine does not have",
        };
        self.tell(format!(
            "Warning: the options in the backup were not activated, because {reason}. Copy those \
             that you need from {} to {}, and restart the arbiter.",
            beside.display(),
            options_file.display()
        ));
        Ok(())
    }
}

/// Creates the directory of the daemon's state for this user and group, unless it exists.
pub(super) fn create_state_dir(dir: &Path, (user, group): (u32, u32)) -> io::Result<()> {
    if !dir.exists() {
        DirBuilder::new().recursive(true).mode(0o750).create(dir)?;
        chown(dir, Some(user), Some(group))?;
    }
    Ok(())
}
