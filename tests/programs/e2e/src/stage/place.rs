use anyhow::{Context, Result};
use bed::servers::{free_address, write_clean_state};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Temporary directory and unused network address of a testbed. Dropping the value removes the
/// directory.
#[derive(Debug)]
pub(super) struct Place {
    dir: TempDir,
    pub(super) address: SocketAddr,
}

impl Place {
    pub(super) fn new() -> Result<Self> {
        let dir = TempDir::new().context("cannot create a temporary directory")?;
        write_clean_state(&dir.path().join("arbiter.state"))?;
        Ok(Self {
            dir,
            address: free_address().context("no free port on loopback")?,
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }
}
