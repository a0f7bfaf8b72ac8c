//! Process that keeps the namespaces of a host open.
//!
//! When its standard input closes, it kills all other processes of the host and exits. Only the
//! test program holds the other end of this input. So the processes of a host end with the test
//! program, even if that is killed.

use crate::cleanup;
use anyhow::{Context as _, Result};
use rustix::mount::{MountFlags, mount, mount_bind};
use std::fs;
use std::io::Write as _;
use std::path::Path;

/// Directories of a host that are stored on disk. Each entry has the name outside the host, then
/// the path inside.
pub const KEPT: [(&str, &str); 3] = [
    ("etc", "/etc/corosync"),
    ("lib", "/var/lib/corosync"),
    ("log", "/var/log/corosync"),
];

/// Directories that start empty and disappear with the host.
const FRESH: [&str; 2] = ["/dev/shm", "/run"];

/// Directories in `/run` that the programs expect.
const RUNTIME: [&str; 3] = ["/run/corosync-qdevice", "/run/corosync-qnetd", "/run/dbus"];

/// Line that this process prints when programs can enter the host.
pub const READY: &str = "ready";

/// Prepares the namespaces of this process and keeps them open until its input closes.
pub fn hold(folder: &Path) -> Result<()> {
    for (kept, place) in KEPT {
        let kept = folder.join(kept);
        fs::create_dir_all(&kept).with_context(|| kept.display().to_string())?;
        mount_bind(&kept, place).with_context(|| format!("cannot mount over {place}"))?;
    }
    let hidden = bed::host::HIDDEN
        .into_iter()
        .filter(|place| Path::new(place).is_dir());
    for place in FRESH.into_iter().chain(hidden) {
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        mount("tmpfs", place, "tmpfs", flags, c"mode=755")
            .with_context(|| format!("cannot mount over {place}"))?;
    }
    for place in RUNTIME {
        fs::create_dir(place).with_context(|| place.to_owned())?;
    }
    println!("{READY}");
    std::io::stdout().flush()?;
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    // An error does not matter: the test program no longer exists.
    let _ = cleanup::kill_all(folder);
    Ok(())
}
