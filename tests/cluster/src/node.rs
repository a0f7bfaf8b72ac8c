//! A cluster node: a host with corosync, a qdevice and a watcher of votequorum.

use crate::clock::Moment;
use crate::conf::{Conf, LOG, PLACE, address_of};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::network::Network;
use crate::process::Finished;
use crate::program::{Program, Programs, Side};
use crate::votes::{Entry, Votes};
use anyhow::{Context as _, Result, anyhow, bail};
use bed::process::Process;
use libqdevice::base::NodeId;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// Usual polling interval of the watcher.
const WATCH_PERIOD: Duration = Duration::from_millis(20);

/// A node. Dropping it stops its programs.
#[derive(Debug)]
pub struct Node {
    id: NodeId,
    side: Side,
    // Dropped in this order: the programs before their host.
    watcher: Option<Watcher>,
    qdevice: Option<Daemon>,
    corosync: Option<Daemon>,
    host: Host,
}

impl Node {
    /// Creates a node and starts its watcher, but not corosync or qdevice.
    pub fn new(
        programs: &Programs,
        side: Side,
        network: &Network,
        folder: &Path,
        id: NodeId,
        votes: &Arc<Votes>,
    ) -> Result<Self> {
        let host = Host::new(&programs.helper, folder.join(format!("n{id}")))?;
        network.connect(&host, address_of(id))?;
        Self::on(host, programs, side, id, votes)
    }

    /// Creates a node on a host that is connected already.
    pub fn on(
        host: Host,
        programs: &Programs,
        side: Side,
        id: NodeId,
        votes: &Arc<Votes>,
    ) -> Result<Self> {
        let mut node = Self {
            id,
            side,
            watcher: None,
            qdevice: None,
            corosync: None,
            host,
        };
        node.watch(&programs.helper, votes, WATCH_PERIOD)?;
        Ok(node)
    }

    /// Replaces the watcher with one that polls votequorum at this interval.
    pub fn watch(&mut self, helper: &Path, votes: &Arc<Votes>, period: Duration) -> Result<()> {
        let watcher = Watcher::start(helper, &self.host, self.id, Arc::clone(votes), period)?;
        self.watcher = Some(watcher);
        Ok(())
    }

    /// Kills every process of the node's host, for good.
    pub fn destroy(&mut self) {
        (self.watcher, self.corosync, self.qdevice) = (None, None, None);
        self.host.destroy();
    }

    /// Returns the node id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the node's host.
    #[must_use]
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Returns whether the qdevice of the node is ours or the C one.
    #[must_use]
    pub fn side(&self) -> Side {
        self.side
    }

    /// Chooses the qdevice for the next start.
    pub fn set_side(&mut self, side: Side) {
        self.side = side;
    }

    /// Writes corosync.conf.
    pub fn configure(&self, conf: &Conf) -> Result<()> {
        self.host.write(PLACE, &conf.to_string())
    }

    /// Starts corosync.
    pub fn start_corosync(&mut self) -> Result<()> {
        self.corosync = Some(Daemon::start(&self.host, Path::new("corosync"), &["-f"])?);
        Ok(())
    }

    /// Starts the qdevice. Corosync must be running.
    pub fn start_qdevice(&mut self, programs: &Programs, options: &[String]) -> Result<()> {
        let path = programs
            .path(self.side, Program::Qdevice)
            .map_err(|why| anyhow!(why))?;
        let options: Vec<_> = options.iter().map(String::as_str).collect();
        self.qdevice = Some(Daemon::start(&self.host, &path, &options)?);
        Ok(())
    }

    /// Removes the running corosync from the node and returns it, so that the caller can stop it.
    pub fn take_corosync(&mut self) -> Result<Daemon> {
        let not_running = || format!("corosync is not running on node {}", self.id);
        self.corosync.take().with_context(not_running)
    }

    /// Removes the running qdevice from the node and returns it, so that the caller can stop it.
    pub fn take_qdevice(&mut self) -> Result<Daemon> {
        let not_running = || format!("qdevice is not running on node {}", self.id);
        self.qdevice.take().with_context(not_running)
    }

    /// Puts back a qdevice that [`Self::take_qdevice`] removed.
    pub fn put_qdevice(&mut self, qdevice: Daemon) {
        self.qdevice = Some(qdevice);
    }

    /// Returns the running corosync.
    pub fn corosync(&self) -> Result<&Daemon> {
        let not_running = || format!("corosync is not running on node {}", self.id);
        self.corosync.as_ref().with_context(not_running)
    }

    /// Returns the running qdevice.
    pub fn qdevice(&self) -> Result<&Daemon> {
        let not_running = || format!("qdevice is not running on node {}", self.id);
        self.qdevice.as_ref().with_context(not_running)
    }

    /// Runs `corosync-qdevice-tool` on this node. `side` selects our version or the C one.
    pub fn tool(&self, programs: &Programs, side: Side, args: &[&str]) -> Result<Finished> {
        let path = programs.path(side, Program::QdeviceTool);
        self.host.run(path.map_err(|why| anyhow!(why))?, args)
    }

    /// Fails if a daemon or the watcher has exited unexpectedly.
    pub fn check(&mut self) -> Result<()> {
        let watcher = self
            .watcher
            .as_mut()
            .map(|watcher| watcher.child.try_wait());
        if let Some(status) = watcher.transpose()?.flatten() {
            bail!(
                "the watcher of node {} exited unexpectedly: {status}",
                self.id
            );
        }
        for daemon in self.corosync.iter_mut().chain(&mut self.qdevice) {
            daemon.check()?;
        }
        Ok(())
    }

    /// Returns the log of corosync.
    pub fn corosync_log(&self) -> Result<String> {
        self.host.read(LOG)
    }
}

/// Runs `real-cluster watch` on a node and records its output.
#[derive(Debug)]
struct Watcher {
    child: Process,
    reader: Option<JoinHandle<()>>,
}

impl Watcher {
    fn start(
        helper: &Path,
        host: &Host,
        node: NodeId,
        votes: Arc<Votes>,
        period: Duration,
    ) -> Result<Self> {
        let mut command = host.command(helper);
        command
            .args(["watch", &period.as_millis().to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut child = Process::start(&mut command).context("cannot start the watcher")?;
        let lines = BufReader::new(child.stdout.take().context("no pipe")?).lines();
        let reader = std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                match read(node, &line) {
                    Ok(entry) => votes.record(entry),
                    Err(error) => eprintln!("real-cluster: watcher of node {node}: {error}"),
                }
            }
        });
        Ok(Self {
            child,
            reader: Some(reader),
        })
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let _ = self.child.kill_and_wait();
        // The thread ends when the pipe closes.
        let _ = self.reader.take().map(JoinHandle::join);
    }
}

/// Parses a line of the watcher: two times in milliseconds, then the new status or `none`.
///
/// The status changed between these two times.
fn read(node: NodeId, line: &str) -> Result<Entry> {
    let time = |text: &str| text.parse().map(Moment::from_millis);
    let missing = "line without two times";
    let (confirmed, rest) = line.split_once(' ').context(missing)?;
    let (at, rest) = rest.split_once(' ').context(missing)?;
    let quorum_status = match rest {
        NONE => None,
        rest => Some(rest.parse().map_err(|why: String| anyhow!(why))?),
    };
    Ok(Entry {
        at: time(at)?,
        confirmed: time(confirmed)?,
        node,
        quorum_status,
    })
}

/// Text that the watcher prints instead of a status if corosync does not reply.
pub const NONE: &str = "none";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_lines_of_the_watcher() {
        let entry = read(NodeId(1), "1480 1500 none").unwrap();
        let times = [1480, 1500].map(Moment::from_millis);
        assert_eq!(
            ([entry.confirmed, entry.at], entry.quorum_status),
            (times, None)
        );
        let entry = read(NodeId(1), "1480 1500 ring=1.a total=2").unwrap();
        assert_eq!(entry.quorum_status.unwrap().total, 2);
        assert!(read(NodeId(1), "soon 1500 none").is_err());
    }
}
