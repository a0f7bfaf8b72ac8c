//! Finds out why NSS cannot use the `SQLite` files of a database. NSS itself gives no reason.
//!
//! The header is described in section 1.3 of its "Database File Format".

use crate::certs::CertError;
use rustix::process::{FlockType, fcntl_getlk};
use std::fs::{self, File};
use std::path::Path;

/// First bytes of a database file.
pub(super) const MAGIC: &[u8] = b"SQLite format 3\0";

const FILES: [&str; 2] = ["cert9.db", "key4.db"];

/// Returns whether a write to the database is unfinished.
///
/// The directory then contains a rollback journal. The writer is still active or was killed.
pub(in crate::certs) fn is_interrupted(dir: &Path) -> bool {
    let journals = FILES.map(|file| fs::metadata(dir.join(format!("{file}-journal"))));
    journals.iter().flatten().any(|journal| journal.len() > 0)
}

/// Returns whether another process has locked a file of the database.
pub(super) fn is_locked(dir: &Path) -> bool {
    let holder = |file| {
        let file = File::open(dir.join(file)).ok()?;
        fcntl_getlk(file, &FlockType::WriteLock.into()).ok()?
    };
    FILES.into_iter().any(|file| holder(file).is_some())
}

/// Returns the error for a damaged file of the database, if it has one.
///
/// Only explains a failure: NSS may not need the damaged part, and a daemon must then still start.
pub(super) fn find_damage(dir: &Path) -> Option<CertError> {
    // An unfinished write looks like damage, but is rolled back.
    if is_interrupted(dir) {
        return None;
    }
    FILES.into_iter().find_map(|file| {
        let path = dir.join(file);
        let reason = damage(&fs::read(&path).ok()?)?;
        Some(CertError::Damaged { path, reason })
    })
}

/// Compares a file with its header.
fn damage(bytes: &[u8]) -> Option<String> {
    let length = bytes.len();
    let Some(header) = bytes.get(..100) else {
        return Some(format!("it has only {length} bytes"));
    };
    let number = |at: usize, size: usize| {
        header[at..at + size]
            .iter()
            .fold(0, |number, digit| number << 8 | usize::from(*digit))
    };
    let page_size = match number(16, 2) {
        1 => 1 << 16,
        size => size,
    };
    if !page_size.is_power_of_two() {
        return Some("its header is invalid".to_owned());
    }
    let pages = number(28, 4);
    let free_pages = number(36, 4);
    let expected = pages.saturating_mul(page_size);
    if length < expected {
        return Some(format!("it has only {length} of {expected} bytes"));
    }
    let is_blank = |page: &&[u8]| page.iter().all(|byte| *byte == 0);
    let blank = bytes.chunks(page_size).take(pages).filter(is_blank).count();
    (blank > free_pages).then(|| "parts of it have been overwritten with zeros".to_owned())
}
