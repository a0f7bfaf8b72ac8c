//! The corosync.conf that all nodes of Proxmox VE share, in its cluster file system pmxcfs.
//!
//! pmxcfs is writable only in a quorate partition, and allows no change of owners or modes. When
//! the file is replaced, every node copies it to /etc/corosync, unless its own copy has a higher
//! `config_version`. [`PVE::Corosync`, `atomic_write_conf`]

use super::retry::retry;
use crate::site::SHARED_CONF;
use anyhow::{Context as _, Result};
use std::fs::{self, File, FileTimes};
use std::io::{self, ErrorKind};
use std::time::{Duration, SystemTime};

/// The cluster-wide lock that `pvecm` takes to change the file. Dropping it releases the lock.
/// [`PVE::Cluster`, `cfs_lock_file`]
#[derive(Debug)]
pub(super) struct Lock(());

impl Lock {
    /// Waits for the lock. Also waits for pmxcfs, which becomes writable a moment after corosync is
    /// quorate.
    pub(super) fn take() -> Result<Self> {
        retry(LOCK_TIME, Self::try_take).with_context(|| {
            format!("Cannot create the lock {LOCK}. Another program holds it, or the cluster is not quorate")
        })
    }

    fn try_take() -> io::Result<Self> {
        fs::create_dir_all(LOCKS)?;
        match fs::create_dir(LOCK) {
            Ok(()) => Ok(Self(())),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                // The time 0 asks pmxcfs to remove a lock that has expired. It answers with an
                // error if the lock stays.
                let zero = SystemTime::UNIX_EPOCH;
                let times = FileTimes::new().set_accessed(zero).set_modified(zero);
                File::open(LOCK)?.set_times(times)?;
                Err(error)
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces the shared file in one step.
    #[expect(clippy::unused_self, reason = "only the holder of the lock may write")]
    pub(super) fn replace_conf(&self, bytes: &[u8]) -> io::Result<()> {
        // corosync.conf.new may hold an unfinished edit of the administrator.
        let new = format!("{SHARED_CONF}.qdevice");
        let replaced = fs::write(&new, bytes).and_then(|()| fs::rename(&new, SHARED_CONF));
        if replaced.is_err() {
            // The first error says more. The next run overwrites a file that stays.
            let _ = fs::remove_file(&new);
        }
        replaced
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Without quorum this fails, and the lock expires after two minutes.
        let _ = fs::remove_dir(LOCK);
    }
}

const LOCKS: &str = "/etc/pve/priv/lock";
const LOCK: &str = "/etc/pve/priv/lock/file-corosync_conf";
const LOCK_TIME: Duration = Duration::from_secs(20);
