//! Remembers which revocations the last backup has, because a restore would undo later ones.
//!
//! The file is beside the daemon's state file, because any change of the database directory makes
//! the daemon discard its saved votes.

use crate::server::site::ArbiterSite;
use libqdevice::base::parse_stored;
use qdevice_pki::certs::{DenyList, read_deny_list};
use qdevice_system::durable;
use qdevice_system::stored_file::{self, READABLE};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LastBackup {
    version: u64,
    /// Fingerprints of the revoked certificates.
    revoked: BTreeSet<String>,
}

impl LastBackup {
    /// Describes a backup of the database in `dir` that is about to be made.
    pub(super) fn of(dir: &Path) -> Self {
        Self {
            version: VERSION,
            // The doctor reports a list that cannot be read.
            revoked: read_deny_list(dir).iter().flat_map(revoked).collect(),
        }
    }

    /// Stores the record, if the daemon uses this database. A failure costs only a reminder, so it
    /// is ignored.
    pub(super) fn store(&self, site: &ArbiterSite) {
        if let Some(path) = file_for(site) {
            let write = |file: &mut _| Ok(serde_json::to_writer(file, self)?);
            let _ = stored_file::replace(&path, READABLE, write)
                .and_then(|()| durable::sync_name(&path));
        }
    }

    /// Whether a backup is known to have been made, and lacks an entry of `list`.
    pub(super) fn is_outdated(site: &ArbiterSite, list: &DenyList) -> bool {
        if list.fingerprints().is_empty() {
            return false;
        }
        let text = file_for(site).and_then(|path| fs::read(path).ok());
        let record = text.and_then(|text| parse_stored::<Self>(&text, &[VERSION]).ok());
        record.is_some_and(|record| revoked(list).any(|one| !record.revoked.contains(&one)))
    }
}

fn revoked(list: &DenyList) -> impl Iterator<Item = String> {
    list.fingerprints().iter().map(ToString::to_string)
}

fn file_for(site: &ArbiterSite) -> Option<PathBuf> {
    let path = site.options.state_file("backup")?;
    site.uses_database().then_some(path)
}

const VERSION: u64 = 1;
