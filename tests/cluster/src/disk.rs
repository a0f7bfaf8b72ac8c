//! Snapshots of the files of a host, and a disk that runs full.

use crate::host::Host;
use crate::process::{self, SHORT_TIMEOUT};
use anyhow::{Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Directory in which corosync and qdevice store their state.
const STATE: &str = "/var/lib/corosync";

/// Directories of a snapshot: configuration with certificates, and state.
const SAVED: [(&str, &str); 2] = [("etc", "/etc/corosync"), ("lib", STATE)];

/// Copy of the configuration, the certificates and the state of a host.
#[derive(Debug)]
pub struct Snapshot(PathBuf);

impl Snapshot {
    /// Copies the files of a host to the new directory `folder`.
    pub fn take(host: &Host, folder: PathBuf) -> Result<Self> {
        fs::create_dir(&folder)?;
        for (name, place) in SAVED {
            copy(&host.outside(place)?, &folder.join(name))?;
        }
        Ok(Self(folder))
    }

    /// Replaces the files of a host. Its daemons must not run.
    pub fn restore(&self, host: &Host) -> Result<()> {
        for (name, place) in SAVED {
            host.succeed("find", &[place, "-mindepth", "1", "-delete"])?;
            copy(&self.0.join(name), &host.outside(place)?)?;
        }
        Ok(())
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    let mut command = Command::new("cp");
    command.arg("-aT").arg(from).arg(to);
    process::finish(&mut command, SHORT_TIMEOUT)?.success("cp")?;
    Ok(())
}

/// Gives a host a small, empty disk for its state. Its daemons must not run yet.
pub fn mount_small(host: &Host) -> Result<()> {
    let options = ["-t", "tmpfs", "-o", "size=256k,mode=755", "tmpfs", STATE];
    host.succeed("mount", &options).map(drop)
}

/// Fills the disk of [`mount_small`].
pub fn fill(host: &Host) -> Result<()> {
    let file = format!("of={FILLER}");
    let filled = host.run("dd", &["if=/dev/zero", &file, "bs=4k", "count=256"])?;
    ensure!(filled.stderr.contains("No space left"), "{filled:?}");
    Ok(())
}

/// Frees the space that [`fill`] has taken.
pub fn free(host: &Host) -> Result<()> {
    host.succeed("rm", &[FILLER]).map(drop)
}

const FILLER: &str = "/var/lib/corosync/filler";
