//! Temporary directory of a test run.
//!
//! A running test locks its directory. A directory without a lock is left over from an earlier run
//! and can be removed.

use crate::{cleanup, interrupt};
use anyhow::{Context as _, Result};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// Directory for all files of a run. Dropping it removes the directory.
#[derive(Debug)]
pub struct RunFolder {
    path: PathBuf,
    clusters: AtomicU32,
    _lock: File,
}

const PREFIX: &str = "corosync-test.";

impl RunFolder {
    /// Creates a new directory.
    pub fn new() -> Result<Self> {
        // A process never uses a name twice, so a removed directory does not come back as that of
        // another thread.
        static NEXT_NUMBER: AtomicU32 = AtomicU32::new(0);
        for _ in 0..u32::MAX {
            interrupt::check()?;
            let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
            let name = format!("{PREFIX}{}.{number}", std::process::id());
            let path = std::env::temp_dir().join(name);
            if let Some(lock) = make(&path).with_context(|| path.display().to_string())? {
                return Ok(Self {
                    path,
                    clusters: AtomicU32::new(1),
                    _lock: lock,
                });
            }
        }
        anyhow::bail!(
            "no free directory name for a run in {}",
            std::env::temp_dir().display()
        )
    }

    /// Returns the directory of the next cluster of this run.
    pub fn next_cluster(&self) -> PathBuf {
        let number = self.clusters.fetch_add(1, Ordering::Relaxed);
        self.path.join(format!("cluster{number}"))
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Removes the processes and directories that earlier test runs left behind. Returns one line for
/// each of these runs.
pub fn clean() -> Result<Vec<String>> {
    let mut lines = Vec::new();
    let parent = std::env::temp_dir();
    for entry in fs::read_dir(&parent).with_context(|| parent.display().to_string())? {
        let path = entry?.path();
        let has_prefix = path
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(PREFIX));
        if !has_prefix || !is_our_folder(&path) {
            continue;
        }
        // An unreadable directory is not ours; a locked one is in use.
        let Ok(folder) = File::open(&path) else {
            continue;
        };
        if flock(&folder, FlockOperation::NonBlockingLockExclusive).is_err() {
            continue;
        }
        let processes = cleanup::kill_all(&path);
        remove(&path);
        lines.push(format!("{}: killed {processes} processes", path.display()));
    }
    Ok(lines)
}

/// Creates and locks a directory. `None` if another run has taken the name or removed the
/// directory.
fn make(path: &Path) -> Result<Option<File>> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => return Ok(None),
        made => made?,
    }
    let folder = File::open(path)?;
    if flock(&folder, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Ok(None);
    }
    let still_there = fs::symlink_metadata(path).is_ok_and(|now| {
        folder
            .metadata()
            .is_ok_and(|locked| (now.dev(), now.ino()) == (locked.dev(), locked.ino()))
    });
    Ok(still_there.then_some(folder))
}

fn is_our_folder(path: &Path) -> bool {
    let us = rustix::process::geteuid().as_raw();
    fs::symlink_metadata(path).is_ok_and(|entry| entry.is_dir() && entry.uid() == us)
}

fn remove(path: &Path) {
    if let Err(error) = fs::remove_dir_all(path) {
        eprintln!("real-cluster: cannot remove {}: {error}", path.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clean_removes_dead_runs_only() {
        let alive = RunFolder::new().unwrap();
        let name = format!("{PREFIX}{}.dead", std::process::id());
        let dead = std::env::temp_dir().join(name);
        fs::create_dir(&dead).unwrap();
        let lines = clean().unwrap();
        assert!(alive.path.exists());
        assert!(!dead.exists());
        assert!(
            lines
                .iter()
                .any(|line| line.starts_with(dead.to_str().unwrap())),
            "{lines:?}"
        );
    }

    #[test]
    fn dropped_run_removes_its_directory() {
        let folder = RunFolder::new().unwrap();
        let path = folder.path.clone();
        fs::create_dir_all(folder.next_cluster().join("n1")).unwrap();
        drop(folder);
        assert!(!path.exists());
    }
}
