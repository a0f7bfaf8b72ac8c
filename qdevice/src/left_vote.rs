//! File with the vote that a process leaves in votequorum for the next one. It is beside the lock
//! file.

use libqdevice::client::LeftVote;
use qdevice_system::log::tell;
use qdevice_system::os_error::Numbered;
use qdevice_system::stored_file::{self, READABLE};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

fn path(lock_file: &str) -> PathBuf {
    Path::new(lock_file).with_extension("vote")
}

/// Writes the file. Returns false if that failed.
pub(crate) fn store(lock_file: &str, vote: &LeftVote) -> bool {
    let path = path(lock_file);
    let text = vote.to_text();
    let written = stored_file::replace(&path, READABLE, |file| file.write_all(text.as_bytes()));
    if let Err(error) = &written {
        let path = path.display();
        let error = Numbered(error);
        tell!(
            Warning,
            "Can't write {path}: {error}. The vote will be withdrawn during this restart"
        );
    }
    written.is_ok()
}

/// Reads and deletes the file.
pub(crate) fn take(lock_file: &str) -> Option<LeftVote> {
    let path = path(lock_file);
    let vote = stored_file::read(&path, LeftVote::from_text).unwrap_or_else(|reason| {
        tell!(
            Warning,
            "{reason}. The vote will be withdrawn during this restart"
        );
        None
    })?;
    fs::remove_file(&path).ok()?;
    Some(vote)
}
