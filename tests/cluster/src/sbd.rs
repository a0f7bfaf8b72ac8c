//! The real sbd on a test host. It watches corosync, and only logs that it would reset the node:
//! see `sbd.sh`.
//!
//! Its package is unpacked, because an installation would tie sbd to the corosync of the real
//! machine.

use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::{interrupt, process};
use anyhow::{Context as _, Result, ensure};
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// Gives every node the program `sbd`, its log, and an empty directory for its file.
pub fn install(cluster: &Cluster) -> Result<()> {
    let files = unpack(
        cluster
            .folder()
            .parent()
            .context("no directory of the run")?,
    )?;
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        host.write("/var/lib/corosync/sbd.sh", include_str!("sbd.sh"))?;
        let script = "mkdir /run/sbd; mount --bind \"$0\" /run/sbd; install -D /var/lib/corosync/sbd.sh /run/bin/sbd
            mount -t tmpfs tmpfs /etc/default";
        host.succeed("sh", &["-ec", script, &files.to_string_lossy()])?;
        collect_log(host)?;
    }
    Ok(())
}

/// Starts a process on every node that our daemon takes for diskless sbd. Unlike [`install`], this
/// downloads nothing.
pub fn imitate_diskless(cluster: &Cluster) -> Result<Vec<Daemon>> {
    let mut processes = Vec::new();
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        let script = "echo $$ >/run/sbd.pid; exec -a 'sbd: inquisitor' sleep infinity";
        processes.push(Daemon::start(host, Path::new("bash"), &["-c", script])?);
    }
    Ok(processes)
}

/// Downloads the package once for all clusters of a run. Returns the directory with its files.
fn unpack(run: &Path) -> Result<PathBuf> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let files = run.join("sbd");
    if !files.exists() {
        let mut download = Command::new("sh");
        download.args([
            "-ec",
            "apt-get -qq -o APT::Sandbox::User=root download sbd; dpkg -x sbd_*.deb sbd",
        ]);
        process::finish(download.current_dir(run), EVENT_TIMEOUT * 3)?
            .success("download of the package sbd")?;
    }
    Ok(files)
}

/// Copies the messages for syslog to a file, until the files of the host are deleted.
fn collect_log(host: &Host) -> Result<()> {
    let path = host.outside("/var/lib/corosync/sbd.socket")?;
    let (socket, mut log) = (
        UnixDatagram::bind(&path)?,
        File::create(host.outside(LOG)?)?,
    );
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    thread::spawn(move || {
        let mut buffer = [0; 2048];
        while path.exists() {
            if let Ok(length) = socket.recv(&mut buffer) {
                // A check then misses the line that shows a healthy sbd, and fails.
                let _ = log.write_all(&[&buffer[..length], b"\n"].concat());
            }
        }
    });
    Ok(())
}

/// Creates a disk that exists as long as the returned file is open. Returns its path too.
pub fn disk(cluster: &Cluster) -> Result<(File, String)> {
    let image = cluster.folder().join("disk");
    File::create(&image)?.set_len(4 << 20)?;
    let losetup = |args: &[&str]| {
        process::finish(Command::new("losetup").args(args), EVENT_TIMEOUT)?.success("losetup")
    };
    let path = losetup(&["--find", "--show", &image.to_string_lossy()])?
        .trim()
        .to_owned();
    let open = File::open(&path);
    losetup(&["--detach", &path])?;
    Ok((open?, path))
}

/// A running sbd.
#[derive(Debug)]
pub struct Sbd<'a> {
    host: &'a Host,
    holder: Daemon,
    inquisitor: u32,
}

impl<'a> Sbd<'a> {
    /// Starts sbd with the variables in `/etc/default/sbd`, and waits until it trusts the quorum.
    pub fn start(host: &'a Host) -> Result<Self> {
        let before = host.read(LOG)?.len();
        // sbd overwrites the variable by which the test finds its processes. So they get a
        // namespace that ends with the shell.
        let script =
            "set -a; . /etc/default/sbd; /run/bin/sbd -v -c -n \"$0\" watch; exec sleep infinity";
        let args = ["--pid", "--kill-child", "sh", "-ec", script, host.name()];
        let holder = Daemon::start(host, Path::new("unshare"), &args)?;
        let inquisitor = interrupt::until("a healthy sbd", EVENT_TIMEOUT, || {
            let is_healthy = host.read(LOG)?[before..].contains("members)");
            let shells = children(holder.id(), "sleep")?;
            let found = shells
                .iter()
                .flat_map(|shell| children(*shell, "sbd: inquisitor"))
                .flatten()
                .next();
            Ok(found.filter(|_| is_healthy))
        })?;
        // Outside its namespace, sbd has another id than it would write.
        host.succeed("sh", &["-c", &format!("echo {inquisitor} >/run/sbd.pid")])?;
        Ok(Self {
            host,
            holder,
            inquisitor,
        })
    }

    /// Returns the process that keeps sbd running until it is dropped.
    #[must_use]
    pub fn into_holder(self) -> Daemon {
        self.holder
    }

    pub fn wait_for_log(&self, text: &str) -> Result<()> {
        interrupt::until(text, EVENT_TIMEOUT, || {
            Ok(self.host.read(LOG)?.contains(text).then_some(()))
        })
    }

    pub fn stop(self) -> Result<()> {
        self.holder.kill()?;
        self.host.succeed("rm", &["/run/sbd.pid"]).map(drop)
    }

    /// Stops the process that reads the disk, as a disk does that hangs.
    pub fn hang_disk(&self) -> Result<()> {
        let watchers = children(self.inquisitor, "sbd: watcher: /dev/")?;
        let watcher = watchers.first().context("sbd watches no disk")?;
        self.host
            .succeed("sh", &["-c", &format!("kill -STOP {watcher}")])
            .map(drop)
    }

    /// Fails if sbd would reset the node within this time.
    pub fn expect_no_reset(&self, time: Duration) -> Result<()> {
        interrupt::pause(time)?;
        let name = self.host.name();
        ensure!(
            !children(self.inquisitor, "sbd: watcher: Cluster")?.is_empty(),
            "sbd on {name} has ended"
        );
        ensure!(!would_have_reset(self.host)?, "sbd would have reset {name}");
        Ok(())
    }
}

/// Returns whether sbd has logged that it would reset this host.
pub fn would_have_reset(host: &Host) -> Result<bool> {
    Ok(host.read(LOG)?.contains("Would have fenced"))
}

/// Returns the children of a process whose command line begins with this text.
fn children(parent: u32, command: &str) -> Result<Vec<u32>> {
    let is_wanted = |id: &u32| {
        let read = |file| fs::read_to_string(format!("/proc/{id}/{file}")).unwrap_or_default();
        read("cmdline").starts_with(command)
            && read("status").contains(&format!("\nPPid:\t{parent}\n"))
    };
    let entries = fs::read_dir("/proc")?.flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(ids.filter(is_wanted).collect())
}

const LOG: &str = "/var/log/corosync/sbd.log";
