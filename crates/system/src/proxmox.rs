//! Recognises a node of Proxmox VE.

use std::path::Path;

/// File that pmxcfs, the cluster file system, keeps while it runs. [pve-cluster: `CFS_PID_FN` in
/// src/pmxcfs/cfs-utils.h]
pub const PID_FILE: &str = "/run/pve-cluster.pid";

/// Whether Proxmox VE is running on this machine. This avoids `/etc/pve`, because an access to
/// that file system can block.
pub fn is_running() -> bool {
    Path::new(PID_FILE).exists()
}
