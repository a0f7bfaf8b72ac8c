//! The file with which `corosync-qdevice-tool join` lets the node wait for the others. The node decides how long.

use libqdevice::client::JOINING_FILE;
use libqdevice::io::log::tell;
use libqdevice::io::os_error::Numbered;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use tokio::task::spawn_blocking;

/// Whether this node has joined, and has not yet ended its wait.
pub(crate) fn is_joining() -> bool {
    Path::new(JOINING_FILE).exists()
}

/// Deletes the file. A thread does that, because a slow disk must not delay the vote.
pub(crate) fn end_joining() {
    spawn_blocking(|| match delete_durably(Path::new(JOINING_FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => tell!(
            Warning,
            "Can't delete {JOINING_FILE}: {}. The next start will wait for all nodes again",
            Numbered(&error)
        ),
        Ok(()) | Err(_) => {}
    });
}

/// A file that returned after a power failure would keep a lone node waiting.
fn delete_durably(file: &Path) -> io::Result<()> {
    fs::remove_file(file)?;
    File::open(file.parent().unwrap_or(file))?.sync_all()
}
