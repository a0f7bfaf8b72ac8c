//! Files and programs that the doctor examines.

use super::conf::Edit;
use super::corosync;
use crate::site::{CONF, Daemon, Known, SHARED_CONF, SbdFiles, corosync_log};
use libqdevice::base::NodeId;
use libqdevice::client::JOINING_FILE;
use libqdevice::io::corosync_conf::{self, TestResult};
use std::path::PathBuf;

/// Files and programs of this node. Tests use others.
#[derive(Debug)]
pub(crate) struct Places {
    pub(super) conf: PathBuf,
    /// File that all nodes share on Proxmox.
    pub(super) proxmox: PathBuf,
    pub(super) sbd: SbdFiles,
    /// File that exists while the daemon waits for the other nodes to join.
    pub(super) joining: PathBuf,
    pub(super) certificate_program: PathBuf,
    /// Asks corosync whether it accepts the configuration.
    pub(super) corosync_test: fn(&[u8]) -> TestResult,
    /// Whether a reboot brings corosync back, but not the daemon.
    pub(super) is_missing_at_boot: fn() -> Known<bool>,
    /// Finds out why corosync does not answer.
    pub(super) corosync_process: fn() -> corosync::Process,
    /// Returns the latest lines of corosync's log. The argument is its log file, if it has one.
    pub(super) corosync_log: fn(Option<&str>) -> String,
    /// Returns the `config_version` that a node has last sent to this one.
    pub(super) last_version: fn(NodeId) -> Option<u64>,
}

impl Default for Places {
    fn default() -> Self {
        Self {
            conf: CONF.into(),
            proxmox: SHARED_CONF.into(),
            sbd: SbdFiles::default(),
            certificate_program: "corosync-qdevice-net-certutil".into(),
            corosync_test: corosync_conf::test,
            joining: JOINING_FILE.into(),
            is_missing_at_boot: Daemon::is_missing_at_boot,
            corosync_process: corosync::process,
            corosync_log,
            last_version: corosync::last_version,
        }
    }
}

impl Places {
    pub(super) fn edit(&self) -> Edit {
        if self.proxmox.exists() {
            Edit::Proxmox
        } else {
            Edit::EachNode
        }
    }
}
