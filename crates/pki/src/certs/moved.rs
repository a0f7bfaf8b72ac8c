//! The directory that `backup --move` leaves on the old server.

use super::nss::Database;
use std::path::{Path, PathBuf};

/// Suffix of the directory into which a move takes the server's database.
pub const MOVED_SUFFIX: &str = "moved";

/// Returns the directory into which a move has taken the database in `dir`. It counts even if it is
/// empty.
///
/// `None` without such a directory, or if `dir` has a database again.
#[must_use]
pub fn moved_database(dir: &Path) -> Option<PathBuf> {
    if Database::files(dir).is_some() {
        return None;
    }
    let mut name = dir.file_name()?.to_owned();
    name.push(format!(".{MOVED_SUFFIX}"));
    // If `dir` is a mount point, the files stay inside it.
    [dir.with_file_name(&name), dir.join(&name)]
        .into_iter()
        .find(|moved| moved.is_dir())
}
