//! The file with which `corosync-qdevice-tool join` lets the node wait for the others. The node
//! decides how long.

use libqdevice::client::JOINING_FILE;
use qdevice_system::log::tell;
use qdevice_system::os_error::Numbered;
use qdevice_system::stored_file;
use std::path::Path;
use tokio::task::spawn_blocking;

/// Whether this node has joined, and has not yet ended its wait.
pub(crate) fn is_joining() -> bool {
    Path::new(JOINING_FILE).exists()
}

/// Deletes the file. A thread does that, because a slow disk must not delay the vote.
pub(crate) fn end_joining() {
    spawn_blocking(|| {
        if let Err(error) = stored_file::remove(Path::new(JOINING_FILE)) {
            tell!(
                Warning,
                "Can't delete {JOINING_FILE}: {}. The daemon will wait for all nodes again the next time it starts",
                Numbered(&error)
            );
        }
    });
}
