//! A real service manager on one node, which starts and stops its daemons in the order of their
//! units.

use super::service::CONFINED;
use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::daemon::Daemon;
use crate::interrupt;
use crate::process::SHORT_TIMEOUT;
use crate::program::{Program, Side};
use anyhow::{Context as _, Result, anyhow};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A running service manager. Dropping it kills its processes.
#[derive(Debug)]
pub struct Manager {
    daemon: Daemon,
    _group: ControlGroup,
}

impl Manager {
    /// Starts corosync, the qdevice and Pacemaker on a node that is prepared for Pacemaker.
    pub fn start(cluster: &Cluster, id: u32) -> Result<Self> {
        let node = cluster.node(id)?;
        let program = cluster.programs().path(node.side(), Program::Qdevice);
        let program = program.map_err(|why| anyhow!(why))?;
        let unit = match node.side() {
            Side::Ours => {
                let unit = "/etc/corosync/corosync-qdevice.service";
                let text = include_str!("../../../../dist/corosync-qdevice.service");
                node.host().write(unit, text)?;
                unit
            }
            Side::C => "/lib/systemd/system/corosync-qdevice.service",
        };
        let root = control_groups().context("no cgroup2 file system")?;
        let group = ControlGroup(root.join(format!("corosync-test.{}", node.host().pid())));
        fs::create_dir(&group.0).with_context(|| group.0.display().to_string())?;
        let (group_text, program) = (group.0.to_string_lossy(), program.to_string_lossy());
        let script = ["-c", include_str!("systemd.sh"), "systemd"];
        let args = [
            &script[..],
            &[&group_text, unit, &program, "setpriv"],
            &CONFINED,
        ]
        .concat();
        let daemon = Daemon::start(node.host(), Path::new("sh"), &args)?;
        Ok(Self {
            daemon,
            _group: group,
        })
    }

    /// Begins to stop all units, as a shutdown does.
    pub fn shut_down(&self) -> Result<()> {
        self.daemon.terminate()
    }

    /// Whether the manager has exited.
    pub fn has_ended(&mut self) -> bool {
        self.daemon.check().is_err()
    }
}

/// Returns the mount point of cgroup2, if this process may create groups there.
pub(super) fn control_groups() -> Option<PathBuf> {
    let mounts = fs::read_to_string("/proc/mounts").ok()?;
    mounts.lines().find_map(|line| {
        let mut words = line.split(' ').skip(1);
        let (place, kind, options) = (words.next()?, words.next()?, words.next()?);
        (kind == "cgroup2" && options.starts_with("rw")).then(|| place.into())
    })
}

#[derive(Debug)]
struct ControlGroup(PathBuf);

impl Drop for ControlGroup {
    fn drop(&mut self) {
        let _ = fs::write(self.0.join("cgroup.kill"), "1");
        let end = Moment::now() + SHORT_TIMEOUT;
        // A group can be removed only after its processes have ended.
        while remove_groups(&self.0).is_err() && !end.left().is_zero() && self.0.exists() {
            let _ = interrupt::pause(Duration::from_millis(50));
        }
    }
}

fn remove_groups(group: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(group)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_groups(&entry.path())?;
        }
    }
    fs::remove_dir(group)
}
