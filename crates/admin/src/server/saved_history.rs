//! The history in a backup. A failure only causes a warning, because the keys matter more.

use crate::server::archive::{self, Backup, Files, HISTORY};
use crate::server::database_dir::owner_of;
use crate::server::settings_restore::create_state_dir;
use crate::server::site::ArbiterSite;
use crate::shared::failure::Failure;
use qdevice_pki::certs::Side;
use qdevice_system::os_error::Plain;
use std::io::ErrorKind;
use std::mem::take;
use std::path::Path;

/// A backup in memory. It gets the history only when it is written, because a move stops the daemon
/// in between.
pub(super) struct Packed {
    pub(super) files: Files,
    /// The archive without the history.
    pub(super) archive: Vec<u8>,
    /// A warning for each file that it lacks.
    pub(super) left_out: Vec<String>,
}

impl Packed {
    /// Writes the backup to `file` with the present history, or without it if that fails.
    pub(super) fn write(
        &mut self,
        site: &ArbiterSite,
        file: &Path,
        mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let reason = match archive_with(site, take(&mut self.files)) {
            Ok(None) => return write(&self.archive),
            Ok(Some(whole)) => match write(&whole) {
                Err(failure) if file != Path::new("-") => failure.lines(Side::Server).join(" "),
                result => return result,
            },
            Err(reason) => reason,
        };
        write(&self.archive)?;
        self.left_out.push(format!(
            "Warning: the backup does not include the history. {reason}"
        ));
        Ok(())
    }
}

/// Returns the archive of these files and the daemon's history. `None` if the daemon has none, or
/// if the command works on another database.
fn archive_with(site: &ArbiterSite, mut files: Files) -> Result<Option<Vec<u8>>, String> {
    let (Some(history), true) = (site.history(), site.uses_database()) else {
        return Ok(None);
    };
    let archive = history.export().and_then(|text| {
        files.insert(HISTORY.into(), text);
        archive::write(&files)
    });
    match archive {
        Ok(archive) => Ok(Some(archive)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!(
            "Cannot read {}: {}",
            history.path().display(),
            Plain(&error)
        )),
    }
}

/// Adds the history of a backup to that of the daemon. Returns a sentence unless there was nothing
/// to add.
pub(super) fn restore(site: &ArbiterSite, backup: &Backup) -> Option<String> {
    let saved = backup.files().get(Path::new(HISTORY))?;
    let (Some(history), true) = (site.history(), site.uses_database()) else {
        return None;
    };
    let path = history.path();
    // The gap begins at the last event that is left.
    let end = if backup.is_history_cut {
        None
    } else {
        backup.made_at()
    };
    let added = create_state_dir(path.parent()?, owner_of(&site.database).ids())
        .and_then(|()| history.import(saved, end));
    let path = path.display();
    match added {
        Ok(_) if backup.is_history_cut => Some(format!(
            "Warning: the history in this backup is cut off or damaged, so {path} may lack some of \
             its events. The other files of the backup are intact."
        )),
        Ok(true) => Some(format!("Restored the history: {path}")),
        Ok(false) => None,
        Err(error) => Some(format!(
            "Warning: cannot add the history of the backup to {path}: {}. To try again, repeat the \
             restore before you start the arbiter.",
            Plain(&error)
        )),
    }
}
