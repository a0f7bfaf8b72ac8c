//! Starts an arbiter and nodes on the loopback interface. Dropping a [`Testbed`] stops all
//! processes.

mod arbiter;
mod place;
mod process;
mod standing;
mod two_nodes;

use crate::node::SOCKET;
use crate::report::Report;
use anyhow::{Context, Result, bail};
pub use arbiter::upstream_arbiter;
use libqdevice::base::{Millis, RingId, Time};
use place::Place;
use process::LoggedProcess;
use qdevice_system::ipc::Status;
use qdevice_system::{clock, ipc_client};
pub use rustix::process::Signal;
pub use standing::VoteState;
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
pub use two_nodes::{LEFT, RIGHT, TOGETHER};

/// Programs to run.
#[derive(Debug, Clone)]
pub struct Programs {
    /// Program and first arguments of the arbiter.
    pub arbiter: Vec<PathBuf>,
    /// Program and first arguments of a node.
    pub node: Vec<PathBuf>,
    /// `quorum.device.timeout` of the nodes in milliseconds. `None` keeps the default.
    pub timeout: Option<u32>,
}

/// A running arbiter with its nodes.
#[derive(Debug)]
pub struct Testbed {
    // Processes are dropped before `place`, because they use its directory.
    arbiter: Option<LoggedProcess>,
    nodes: BTreeMap<u32, Node>,
    programs: Programs,
    events: Receiver<TestEvent>,
    sender: Sender<TestEvent>,
    history: Vec<(u32, Report)>,
    place: Place,
}

#[derive(Debug)]
struct Node {
    process: LoggedProcess,
    /// Stdin of the process, which exits when stdin is closed.
    cluster_events: ChildStdin,
    vote_state: VoteState,
    status: Option<ExitStatus>,
}

/// Event for a testbed: output of a node, or an interruption by the user.
#[derive(Debug, Clone, Copy)]
pub enum TestEvent {
    /// A report of a node.
    Report(u32, Report),
    /// A node has closed its stdout.
    Ended(u32),
    /// The user pressed Ctrl-C.
    Interrupted,
}

impl Testbed {
    /// Creates a testbed without processes.
    pub fn new(programs: Programs) -> Result<Self> {
        let (sender, events) = channel();
        Ok(Self {
            arbiter: None,
            nodes: BTreeMap::new(),
            programs,
            events,
            sender,
            history: Vec::new(),
            place: Place::new()?,
        })
    }

    /// Returns a sender for events from outside the testbed, such as Ctrl-C.
    #[must_use]
    pub fn sender(&self) -> Sender<TestEvent> {
        self.sender.clone()
    }

    /// Starts node `id` of a cluster that consists of `nodes`. `extra` contains additional options
    /// of `fake-node`.
    pub fn start_node(&mut self, id: u32, nodes: &[u32], extra: &[&str]) -> Result<()> {
        let dir = self.node_dir(id);
        fs::create_dir_all(&dir)?;
        let nodes: Vec<String> = nodes.iter().map(u32::to_string).collect();
        let mut command = program(&self.programs.node)?;
        command
            .args(["--node", &id.to_string(), "--nodes", &nodes.join(",")])
            .args(["--server", &self.place.address.to_string()])
            .arg("--dir")
            .arg(&dir)
            .args(extra)
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        if let Some(timeout) = self.programs.timeout {
            command.args(["--timeout", &timeout.to_string()]);
        }
        let mut process =
            LoggedProcess::start(&format!("node {id}"), &mut command, &dir.join("log"))?;
        let cluster_events = process.child.stdin.take().context("no stdin")?;
        let reports = BufReader::new(process.child.stdout.take().context("no stdout")?);
        let sender = self.sender.clone();
        std::thread::spawn(move || {
            for report in reports
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| line.parse().ok())
            {
                // Fails only after the testbed was dropped.
                let _ = sender.send(TestEvent::Report(id, report));
            }
            let _ = sender.send(TestEvent::Ended(id));
        });
        let node = Node {
            process,
            cluster_events,
            vote_state: VoteState::default(),
            status: None,
        };
        self.nodes.insert(id, node);
        Ok(())
    }

    /// Sends a cluster event to a node's corosync, in the format of
    /// [`ClusterEvent`](crate::fake::ClusterEvent).
    pub fn send_event(&mut self, node: u32, line: &str) -> Result<()> {
        Ok(writeln!(self.node_mut(node)?.cluster_events, "{line}")?)
    }

    /// Sends a command to a node's local socket and returns the reply.
    pub fn ask(&self, node: u32, command: &str) -> Result<String> {
        ask(&self.node_dir(node).join(SOCKET), command)
    }

    /// Returns the path of a node's local socket.
    #[must_use]
    pub fn node_socket(&self, node: u32) -> PathBuf {
        self.node_dir(node).join(SOCKET)
    }

    /// Sends a signal to a node.
    pub fn signal(&self, node: u32, signal: Signal) -> Result<()> {
        self.nodes
            .get(&node)
            .context("no such node")?
            .process
            .signal(signal)
    }

    /// Returns the latest state of a node.
    #[must_use]
    pub fn vote_state(&self, node: u32) -> VoteState {
        self.nodes
            .get(&node)
            .map(|node| node.vote_state)
            .unwrap_or_default()
    }

    /// Returns all reports in order of arrival, each with its node id.
    #[must_use]
    pub fn history(&self) -> &[(u32, Report)] {
        &self.history
    }

    /// Waits for the next event until `end`. Returns `None` if no event arrives in time.
    pub fn follow(&mut self, end: Time) -> Result<Option<TestEvent>> {
        let left = Duration::from_millis(end.since(clock::now()));
        let Ok(event) = self.events.recv_timeout(left) else {
            return Ok(None);
        };
        match event {
            TestEvent::Report(id, report) => {
                self.history.push((id, report));
                self.node_mut(id)?.vote_state.note(report.kind);
            }
            TestEvent::Ended(id) => {
                let node = self.node_mut(id)?;
                node.status = Some(node.process.child.wait()?);
            }
            TestEvent::Interrupted => bail!("interrupted"),
        }
        Ok(Some(event))
    }

    /// Handles events until `done` returns true. Fails after the time limit.
    pub fn until(&mut self, what: &str, done: impl Fn(&Self) -> bool) -> Result<()> {
        let end = clock::now().after(Millis(TIME_LIMIT_MS));
        while !done(self) {
            if self.follow(end)?.is_none() {
                bail!(
                    "timed out waiting for {what}\n{}{}",
                    self.reports(),
                    self.logs()
                );
            }
        }
        Ok(())
    }

    /// Waits until the device of each node has polled votequorum with this ring and vote.
    pub fn until_cast(&mut self, nodes: &[u32], ring: RingId, vote: bool) -> Result<()> {
        self.until(&format!("{nodes:?} to cast {vote} for {ring}"), |testbed| {
            nodes
                .iter()
                .all(|node| testbed.vote_state(*node).cast == Some((ring, vote)))
        })
    }

    /// Waits until a node exits.
    pub fn end_of(&mut self, id: u32) -> Result<ExitStatus> {
        self.until(&format!("the end of node {id}"), |testbed| {
            testbed.status(id).is_some()
        })?;
        self.status(id).context("no exit status")
    }

    /// Returns the exit status of a node. `None` while it runs.
    #[must_use]
    pub fn status(&self, id: u32) -> Option<ExitStatus> {
        self.nodes.get(&id)?.status
    }

    fn reports(&self) -> String {
        let line = |(node, report): &(u32, Report)| format!("node {node}: {report}\n");
        self.history.iter().map(line).collect()
    }

    /// Returns the logs of all processes.
    #[must_use]
    pub fn logs(&self) -> String {
        let nodes = self.nodes.values().map(|node| &node.process);
        self.arbiter
            .iter()
            .chain(nodes)
            .map(LoggedProcess::log)
            .collect()
    }

    fn node_mut(&mut self, id: u32) -> Result<&mut Node> {
        self.nodes
            .get_mut(&id)
            .with_context(|| format!("node {id} does not exist"))
    }

    fn node_dir(&self, id: u32) -> PathBuf {
        self.place.dir().join(format!("node{id}"))
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
    }
}

fn program(words: &[PathBuf]) -> Result<Command> {
    let (program, arguments) = words.split_first().context("no program is set")?;
    let mut command = Command::new(program);
    command.args(arguments);
    bed::machine::hide_bus(&mut command);
    Ok(command)
}

fn ask(socket: &Path, command: &str) -> Result<String> {
    let daemon = ipc_client::connect(socket)
        .with_context(|| format!("cannot connect to {}", socket.display()))?;
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let line = format!("{command}\n");
    match ipc_client::ask(daemon, line.as_bytes(), &mut out, &mut err)? {
        Status::Ok => Ok(String::from_utf8(out)?),
        Status::Error => bail!("{}", String::from_utf8_lossy(&err)),
    }
}

/// Time limit of a single step.
const TIME_LIMIT_MS: u32 = 30_000;
const TIME_LIMIT: Duration = Duration::from_millis(TIME_LIMIT_MS as u64);
