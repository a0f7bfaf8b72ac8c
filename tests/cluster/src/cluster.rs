//! A cluster with its arbiter and network, and functions that cause failures in them.

mod network_faults;

use crate::clock::Moment;
use crate::conf::{Conf, PLACE, QNETD, Tls};
use crate::daemon::Daemon;
use crate::fake_server::FakeServer;
use crate::host::Host;
use crate::interrupt;
use crate::network::Network;
use crate::node::Node;
use crate::process::{self, Finished};
use crate::program::{Pairing, Program, Programs, Side};
use crate::run_folder::RunFolder;
use crate::votes::{Entry, Votes};
use anyhow::{Context as _, Result, anyhow};
use libqdevice::base::NodeId;
use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// Time limit for events that normally happen within seconds.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster and its arbiter. Dropping it stops all programs and removes the network.
#[derive(Debug)]
pub struct Cluster {
    programs: Programs,
    pairing: Pairing,
    conf: Conf,
    qdevice_options: Vec<String>,
    votes: Arc<Votes>,
    created: Moment,
    notes: Vec<String>,
    // Dropped in this order: programs before hosts, hosts before the network.
    nodes: BTreeMap<NodeId, Node>,
    qnetd: Option<Daemon>,
    qnetd_host: Host,
    network: Network,
    folder: PathBuf,
}

/// Host at one end of a network path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// A node.
    Node(u32),
    /// The host of the arbiter.
    Qnetd,
}

impl Cluster {
    /// Creates the hosts of a cluster and configures them. Starts no daemon.
    pub fn new(run: &RunFolder, programs: &Programs, pairing: Pairing, conf: Conf) -> Result<Self> {
        let folder = run.next_cluster();
        let network = Network::new(&programs.helper, folder.join("network"))?;
        let qnetd_host = Host::new(&programs.helper, folder.join("qnetd"))?;
        network.connect(&qnetd_host, QNETD)?;
        let mut cluster = Self {
            programs: programs.clone(),
            pairing,
            conf: conf.clone(),
            qdevice_options: vec!["-f".into(), "-d".into()],
            votes: Arc::default(),
            created: Moment::now(),
            notes: Vec::new(),
            nodes: BTreeMap::new(),
            qnetd: None,
            qnetd_host,
            network,
            folder,
        };
        for &id in &conf.nodes {
            cluster.add_node(id)?;
        }
        Ok(cluster)
    }

    /// Starts all daemons and waits until every node counts all votes.
    pub fn boot(&mut self) -> Result<()> {
        self.start_qnetd(&[])?;
        self.start_cluster()?;
        self.wait_for_all_votes()?;
        Ok(())
    }

    /// Starts corosync on every node, waits for the membership, then starts every qdevice.
    pub fn start_cluster(&mut self) -> Result<()> {
        self.start_corosync()?;
        for node in self.nodes.values_mut() {
            node.start_qdevice(&self.programs, &self.qdevice_options)?;
        }
        Ok(())
    }

    /// Starts corosync on every node and waits until they are one partition.
    pub fn start_corosync(&mut self) -> Result<()> {
        for node in self.nodes.values_mut() {
            node.start_corosync()?;
        }
        let ids = self.ids();
        let members = self.conf.nodes.clone();
        self.votes
            .settle("single partition", EVENT_TIMEOUT, |now| {
                now.all(&ids, |s| s.members == members && !s.syncing)
            })?;
        Ok(())
    }

    /// Waits until every node is quorate and counts all votes, including the vote of the device.
    /// Returns the time at which this state began.
    pub fn wait_for_all_votes(&self) -> Result<Moment> {
        let (ids, votes) = (self.ids(), self.conf.expected_votes());
        let goal = format!("{votes} votes on every node");
        self.votes.settle(&goal, EVENT_TIMEOUT, |now| {
            now.all(&ids, |s| s.total == votes && s.in_service())
        })
    }

    /// Adds a node. The caller must also add it to the node list in corosync.conf.
    pub fn add_node(&mut self, id: NodeId) -> Result<&mut Node> {
        let (side, votes) = (self.pairing.qdevice, &self.votes);
        let node = Node::new(&self.programs, side, &self.network, &self.folder, id, votes)?;
        node.configure(&self.conf)?;
        Ok(self.nodes.entry(id).or_insert(node))
    }

    /// Creates a further host in the network of the cluster. The caller must drop it before the
    /// cluster.
    pub fn add_host(&self, name: &str, address: Ipv4Addr) -> Result<Host> {
        let host = Host::new(&self.programs.helper, self.folder.join(name))?;
        self.network.connect(&host, address)?;
        Ok(host)
    }

    /// Writes a new corosync.conf on every node. Does not make corosync reload it.
    pub fn configure(&mut self, conf: Conf) -> Result<()> {
        self.conf = conf;
        self.nodes
            .values()
            .try_for_each(|node| node.configure(&self.conf))
    }

    /// Writes corosync.conf on every node, but leaves out this part of it.
    pub fn configure_without(&self, part: &str) -> Result<()> {
        let text = self.conf.to_string().replace(part, "");
        self.nodes
            .values()
            .try_for_each(|node| node.host().write(PLACE, &text))
    }

    /// Starts the arbiter and waits until its tool can connect.
    pub fn start_qnetd(&mut self, options: &[&str]) -> Result<()> {
        self.note("qnetd starts");
        self.qnetd = Some(self.run_qnetd(self.pairing.qnetd, QNETD_NAME, options)?);
        Ok(())
    }

    /// Starts a qnetd on the arbiter's host and waits until its tool can connect. `name` is that of
    /// its files.
    pub fn run_qnetd(&self, side: Side, name: &str, options: &[&str]) -> Result<Daemon> {
        let path = self
            .programs
            .path(side, Program::Qnetd)
            .map_err(|why| anyhow!(why))?;
        let tls = match self.conf.device.tls {
            Tls::Off => "off",
            Tls::On | Tls::Required => "on",
        };
        let lock = format!("lock_file=/var/run/corosync-qnetd/{name}.pid");
        let socket = socket_of(name);
        let socket_file = format!("local_socket_file={socket}");
        let state = format!("state_file={}", state_of(name));
        let mut args = vec!["-f", "-d", "-s", tls, "-S", &lock, "-S", &socket_file];
        if side == Side::Ours {
            args.extend(["-S", &state]);
        }
        args.extend(options);
        let mut daemon = Daemon::start(&self.qnetd_host, &path, &args)?;
        interrupt::until("reply of qnetd to its tool", EVENT_TIMEOUT, || {
            daemon.check()?;
            let status = self.qnetd_tool(side, &["-s", "-p", &socket])?;
            Ok((status.code == Some(0)).then_some(()))
        })?;
        Ok(daemon)
    }

    /// Removes what a stopped qnetd has stored, except its certificates.
    pub fn remove_qnetd_state(&self, name: &str) -> Result<()> {
        let state = state_of(name);
        let id = state.replace(".json", ".id");
        self.qnetd_host.succeed("rm", &["-f", &state, &id])?;
        Ok(())
    }

    /// Starts a fake server in place of the arbiter.
    pub fn start_fake_server(&mut self, fake_server: FakeServer) -> Result<()> {
        let args = ["fake-server", &fake_server.to_string()];
        self.qnetd = Some(Daemon::start(
            &self.qnetd_host,
            &self.programs.helper,
            &args,
        )?);
        Ok(())
    }

    /// Returns the running arbiter.
    pub fn qnetd(&self) -> Result<&Daemon> {
        self.qnetd.as_ref().context("qnetd is not running")
    }

    /// Removes the running arbiter from the cluster and returns it, so that the caller can stop it.
    pub fn take_qnetd(&mut self) -> Result<Daemon> {
        self.note("qnetd is about to be stopped");
        self.qnetd.take().context("qnetd is not running")
    }

    /// Returns the host of the arbiter.
    #[must_use]
    pub fn qnetd_host(&self) -> &Host {
        &self.qnetd_host
    }

    /// Returns the directory with the files of all hosts.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the paths of the programs.
    #[must_use]
    pub fn programs(&self) -> &Programs {
        &self.programs
    }

    /// Runs `corosync-qnetd-tool` on the arbiter's host. `side` selects our version or the C one.
    pub fn qnetd_tool(&self, side: Side, args: &[&str]) -> Result<Finished> {
        let path = self.programs.path(side, Program::QnetdTool);
        self.qnetd_host.run(path.map_err(|why| anyhow!(why))?, args)
    }

    /// Runs `corosync-qdevice-tool` on a node. `side` selects our version or the C one.
    pub fn qdevice_tool(&self, id: u32, side: Side, args: &[&str]) -> Result<Finished> {
        self.node(id)?.tool(&self.programs, side, args)
    }

    /// Returns the path of our `corosync-qdevice-tool`.
    pub fn our_qdevice_tool(&self) -> Result<String> {
        let path = self.programs.path(Side::Ours, Program::QdeviceTool);
        Ok(path.map_err(anyhow::Error::msg)?.display().to_string())
    }

    /// Returns a node.
    pub fn node(&self, id: u32) -> Result<&Node> {
        let unknown = || format!("there is no node {id}");
        self.nodes.get(&NodeId(id)).with_context(unknown)
    }

    /// Returns a node, to start or stop its programs.
    pub fn node_mut(&mut self, id: u32) -> Result<&mut Node> {
        let unknown = || format!("there is no node {id}");
        self.nodes.get_mut(&NodeId(id)).with_context(unknown)
    }

    /// Starts the qdevice of a node.
    pub fn start_qdevice(&mut self, id: u32) -> Result<()> {
        let (programs, options) = (self.programs.clone(), self.qdevice_options.clone());
        self.node_mut(id)?.start_qdevice(&programs, &options)
    }

    /// Restarts the qdevice of a node as `systemctl restart` does, and leaves it stopped for
    /// `pause`.
    pub fn restart_qdevice(&mut self, id: u32, pause: Duration) -> Result<()> {
        let qdevice = self.node_mut(id)?.take_qdevice()?;
        match self.pairing.qdevice {
            Side::Ours => qdevice.end_for_restart()?,
            Side::C => qdevice.terminate()?,
        }
        qdevice.wait(EVENT_TIMEOUT)?;
        interrupt::pause(pause)?;
        self.start_qdevice(id)
    }

    /// Kills all programs of a node, as a power failure does. Returns the time before.
    pub fn kill_node(&mut self, id: u32) -> Result<Moment> {
        let killed = Moment::now();
        let node = self.node_mut(id)?;
        let (corosync, qdevice) = (node.take_corosync()?, node.take_qdevice()?);
        corosync.kill()?;
        qdevice.kill()?;
        // The watcher may wait a second for a reply of the killed corosync.
        self.record_gone(id);
        Ok(killed)
    }

    /// Kills every process of a node's host, for good.
    pub fn destroy_node(&mut self, id: u32) -> Result<()> {
        self.node_mut(id)?.destroy();
        self.record_gone(id);
        Ok(())
    }

    /// Records that a node has no quorum status from now on.
    pub fn record_gone(&mut self, id: u32) {
        let gone = Moment::now();
        self.votes.record(Entry {
            at: gone,
            confirmed: gone,
            node: NodeId(id),
            quorum_status: None,
        });
    }

    /// Saves processor time: the watchers report notifications at once, but other changes up to a
    /// second late.
    pub fn watch_rarely(&mut self) -> Result<()> {
        let (helper, votes) = (&self.programs.helper, &self.votes);
        let mut nodes = self.nodes.values_mut();
        nodes.try_for_each(|node| node.watch(helper, votes, Duration::from_secs(1)))
    }

    /// Stops all programs of a node in order.
    pub fn stop_node(&mut self, id: u32) -> Result<()> {
        let node = self.node_mut(id)?;
        for daemon in [node.take_qdevice()?, node.take_corosync()?] {
            daemon.terminate()?;
            daemon.wait(EVENT_TIMEOUT)?;
        }
        let goal = format!("end of node {id}");
        interrupt::until(&goal, EVENT_TIMEOUT, || {
            let present = self.votes.present();
            let is_gone = present.iter().all(|(node, _)| node != NodeId(id));
            Ok(is_gone.then_some(()))
        })
    }

    /// Starts all programs of a node that does not run.
    pub fn start_node(&mut self, id: u32) -> Result<()> {
        // The last corosync of the node may have only just ended.
        self.wait_for_presence("end of the last corosync", id, false)?;
        self.node_mut(id)?.start_corosync()?;
        self.wait_for_presence("reply of corosync", id, true)?;
        self.start_qdevice(id)
    }

    fn wait_for_presence(&self, goal: &str, id: u32, is_present: bool) -> Result<()> {
        interrupt::until(goal, EVENT_TIMEOUT, || {
            let present = self.votes.present();
            let is_up = present.iter().any(|(node, _)| node == NodeId(id));
            Ok((is_up == is_present).then_some(()))
        })
    }

    /// Chooses the programs for the daemons and tools that start from now on.
    pub fn set_programs(&mut self, programs: &Programs) {
        self.programs = programs.clone();
    }

    /// Sets the options of every qdevice started from now on; the default is `-f -d`.
    pub fn set_qdevice_options(&mut self, options: &[&str]) {
        self.qdevice_options = options.iter().map(ToString::to_string).collect();
    }

    /// Returns the ids of all nodes.
    #[must_use]
    pub fn ids(&self) -> Vec<u32> {
        self.nodes.keys().map(|id| id.0).collect()
    }

    /// Returns the quorum status of the nodes and its history.
    #[must_use]
    pub fn votes(&self) -> &Votes {
        &self.votes
    }

    /// Returns the quorum status of the nodes and its history, for use in another thread.
    #[must_use]
    pub fn shared_votes(&self) -> &Arc<Votes> {
        &self.votes
    }

    /// Returns whether the qdevices and qnetd are our programs or the C ones.
    #[must_use]
    pub fn pairing(&self) -> Pairing {
        self.pairing
    }

    /// Returns the configuration of the nodes.
    #[must_use]
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// Fails if a daemon has ended unexpectedly.
    pub fn check(&mut self) -> Result<()> {
        self.qnetd.iter_mut().try_for_each(Daemon::check)?;
        self.nodes.values_mut().try_for_each(Node::check)
    }

    /// Adds a step of the test to the logs, with the time.
    pub fn note(&mut self, step: impl Display) {
        let millis = Moment::now().since(self.created).as_millis();
        self.notes.push(format!("{millis:>7} ms  {step}"));
    }

    /// Copies the files of all hosts with their complete logs.
    pub fn save(&self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        std::fs::write(self.folder.join("steps"), self.logs())?;
        let mut copy = Command::new("cp");
        copy.arg("-a").arg(&self.folder).arg(folder);
        process::finish(&mut copy, EVENT_TIMEOUT)?.success("cp")?;
        Ok(())
    }

    /// Returns the history of the quorum status and the last lines of all logs, to explain a
    /// failure.
    #[must_use]
    pub fn logs(&self) -> String {
        let votes = self.votes.describe(self.created);
        let mut text = format!("steps:\n{}\nvotes:\n{votes}", self.notes.join("\n"));
        let hosts = self.nodes.values().map(Node::host);
        for host in hosts.chain([&self.qnetd_host]) {
            for (name, log) in host.logs() {
                let lines: Vec<&str> = log.lines().collect();
                let tail = &lines[lines.len().saturating_sub(TAIL)..];
                writeln!(text, "{name} on {}:\n{}", host.name(), tail.join("\n"))
                    .expect("a String takes everything");
            }
        }
        text
    }
}

/// Number of lines shown of each log.
const TAIL: usize = 60;

/// Name of the files of [`Cluster::start_qnetd`], as in the packages.
pub const QNETD_NAME: &str = "corosync-qnetd";

/// Returns the local socket of a qnetd.
#[must_use]
pub fn socket_of(name: &str) -> String {
    format!("/var/run/corosync-qnetd/{name}.sock")
}

fn state_of(name: &str) -> String {
    format!("/var/lib/corosync/{name}.json")
}
