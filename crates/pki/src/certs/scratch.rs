//! Temporary directories for tests.

use super::Database;
use std::path::Path;

/// Temporary directory, removed on drop.
pub(super) struct Scratch(tempfile::TempDir);

impl Scratch {
    pub(super) fn new() -> Self {
        // The name needs quotes in a shell and in the parameters of NSS.
        let dir = tempfile::Builder::new()
            .prefix("certs test '")
            .suffix("'")
            .tempdir();
        Self(dir.unwrap())
    }

    /// Creates a directory with an empty database. `None` if NSS is not installed; the test is then
    /// skipped.
    pub(super) fn with_database() -> Option<Self> {
        let scratch = Self::new();
        match Database::create(&scratch) {
            Ok(_) => Some(scratch),
            Err(missing @ super::CertError::NoLibrary { .. }) => {
                bed::skip::because(missing);
                None
            }
            Err(error) => panic!("{error}"),
        }
    }
}

impl std::ops::Deref for Scratch {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.0.path()
    }
}
