//! Takes the steps of one sequence on real corosync nodes.

use super::device::{Device, Reply};
use crate::clock::Moment;
use crate::conf::{LOG, PLACE, address_of};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::network::Network;
use crate::process::SHORT_TIMEOUT;
use anyhow::{Context as _, Result, bail};
use bed::corosync::PRIORITY;
use libqdevice::base::NodeId;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use votequorum::{Comparison, Conf, Observation, Step, TieBreaker};

/// `totem.token`, in milliseconds.
const TOKEN: u64 = 600;
/// Time for which the nodes must show the same before a step counts as settled.
const QUIET: Duration = Duration::from_millis(150);
/// [`QUIET`] if the model disagrees.
const QUIET_IF_DIFFERENT: Duration = Duration::from_millis(1_500);

/// Error of a sequence in which totem or the clock did something else than the step says.
#[derive(Debug)]
pub(super) struct Disturbed(String);

impl fmt::Display for Disturbed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Disturbed {}

/// Real nodes. Dropping them stops all programs.
#[derive(Debug)]
pub(super) struct Nodes {
    // Dropped in this order: programs before hosts, hosts before the network.
    running: BTreeMap<u32, Running>,
    hosts: BTreeMap<u32, Host>,
    network: Network,
    helper: PathBuf,
    folder: PathBuf,
    created: Moment,
}

#[derive(Debug)]
struct Running {
    device: Device,
    _corosync: Daemon,
    /// Nodes that this one can reach, including itself.
    partition: Vec<u32>,
}

type Replies = BTreeMap<u32, Reply>;

impl Nodes {
    /// Creates a network without nodes. The first file of a node creates its host.
    pub(super) fn new(helper: &Path, folder: PathBuf) -> Result<Self> {
        Ok(Self {
            running: BTreeMap::new(),
            hosts: BTreeMap::new(),
            network: Network::new(helper, folder.join("network"))?,
            helper: helper.to_owned(),
            folder,
            created: Moment::now(),
        })
    }

    fn add_host(&mut self, id: u32) -> Result<()> {
        let host = Host::new(&self.helper, self.folder.join(format!("n{id}")))?;
        self.network.connect(&host, address_of(NodeId(id)))?;
        // Nodes that meet again must find each other at once, or they form smaller rings first.
        let quick_arp = "ntable change name arp_cache dev eth0 retrans 50";
        host.succeed("ip", &quick_arp.split(' ').collect::<Vec<_>>())?;
        self.hosts.insert(id, host);
        Ok(())
    }

    /// Takes a step and waits until it has settled. Returns the time at which it took effect, and
    /// what the nodes show.
    pub(super) fn take(&mut self, step: &Step, model: &Comparison) -> Result<(u64, Observation)> {
        let before = self.ask_all(Device::begin_step)?;
        let regrouped = self.act(step)?;
        interrupt::until("new rings", SHORT_TIMEOUT, || {
            let replies = self.ask_all(Device::peek)?;
            let has_ring = |id| !replies[id].new_rings.is_empty();
            Ok(regrouped.iter().all(has_ring).then_some(()))
        })?;
        let at = self.now();
        let replies = self.settle(step, &model.allowed(step))?;
        for (id, reply) in &replies {
            let partition = &self.running[id].partition;
            let planned = Vec::from_iter(regrouped.contains(id).then(|| partition.clone()));
            if reply.new_rings != planned {
                let rings = &reply.new_rings;
                bail!(Disturbed(format!("node {id} has entered {rings:?}")));
            }
        }
        for id in regrouped {
            // totem adds 4 for each ring, also for one that votequorum had no time to report.
            let partition = self.running[&id].partition.iter();
            let highest = partition.map(|member| before[member].ring).max();
            if highest.is_some_and(|highest| replies[&id].ring > highest + 4) {
                bail!(Disturbed(format!("node {id} has skipped a ring")));
            }
        }
        let is_late = model
            .next_timeout()
            .is_some_and(|due| due < self.now() + 100);
        if is_late && !matches!(step, Step::Silence(_)) {
            bail!(Disturbed("a step has outlasted a device's timer".into()));
        }
        Ok((at, observation(&replies)))
    }

    /// Begins a step. Returns the nodes that must enter a new ring.
    fn act(&mut self, step: &Step) -> Result<Vec<u32>> {
        match step {
            Step::Edit(ids, conf) => {
                for id in ids {
                    if !self.hosts.contains_key(id) {
                        self.add_host(*id)?;
                    }
                    self.hosts[id].write(PLACE, &file_of(conf)?)?;
                }
            }
            Step::Start(id) => self.start(*id)?,
            Step::Stop(id) => {
                let mut others = self.node(*id)?.partition.clone();
                others.retain(|other| other != id);
                self.running.remove(id);
                self.regroup(&[&others, &[*id]])?;
                return Ok(others);
            }
            Step::Split(leaving, meanwhile) => {
                let all = self.node(leaving[0])?.partition.clone();
                let mut others = all.clone();
                others.retain(|id| !leaving.contains(id));
                self.regroup(&[leaving, &others])?;
                if let Some((id, call)) = *meanwhile {
                    // The token is certainly lost by then, and the next ring is far off.
                    interrupt::pause(Duration::from_millis(TOKEN * 2 / 3))?;
                    if !self.node(id)?.device.call(call)?.new_rings.is_empty() {
                        bail!(Disturbed("a call came after the new ring".into()));
                    }
                }
                return Ok(all);
            }
            Step::Merge(one, other) => {
                let mut all = self.node(*one)?.partition.clone();
                all.extend(&self.node(*other)?.partition);
                all.sort_unstable();
                self.regroup(&[&all])?;
                return Ok(all);
            }
            Step::Reload(id) => drop(self.hosts[id].succeed("corosync-cfgtool", &["-R"])?),
            Step::Call(id, call) => drop(self.node(*id)?.device.call(*call)?),
            Step::CancelWaitForAll(id) => {
                let words = ["-s", "quorum.cancel_wait_for_all", "u8", "1"];
                self.hosts[id].succeed("corosync-cmapctl", &words)?;
            }
            Step::Expect(id, votes) => {
                self.hosts[id].run("corosync-quorumtool", &["-e", &votes.to_string()])?;
            }
            Step::Silence(id) => {
                let device = &mut self.node(*id)?.device;
                // An old message may restore the flags at once, but then a notification remains.
                let before = device.peek()?;
                interrupt::until("timeout of the device", 2 * SHORT_TIMEOUT, || {
                    Ok((device.peek()? != before).then_some(()))
                })?;
            }
        }
        Ok(Vec::new())
    }

    /// Starts corosync and the device, unless corosync rejects its file.
    fn start(&mut self, id: u32) -> Result<()> {
        self.regroup(&[&[id]])?;
        let host = &self.hosts[&id];
        host.write(LOG, "")?;
        let mut corosync = Daemon::start(host, Path::new("corosync"), &["-f"])?;
        let runs = interrupt::until("start of corosync", SHORT_TIMEOUT, || {
            let has_exited = corosync.check().is_err();
            let log = host.read(LOG)?;
            if has_exited && !log.contains("configuration error") {
                bail!("corosync has exited:\n{log}");
            }
            let is_ready = log.contains("Completed service synchronization");
            Ok((has_exited || is_ready).then_some(is_ready))
        })?;
        if runs {
            let running = Running {
                device: Device::start(&self.helper, host)?,
                _corosync: corosync,
                partition: vec![id],
            };
            self.running.insert(id, running);
        }
        Ok(())
    }

    /// Connects the nodes of each partition only with one another. The lowest id numbers a
    /// partition.
    fn regroup(&mut self, partitions: &[&[u32]]) -> Result<()> {
        let mut places = Vec::new();
        for partition in partitions {
            for id in *partition {
                places.push((&self.hosts[id], partition[0]));
                if let Some(node) = self.running.get_mut(id) {
                    node.partition = partition.to_vec();
                }
            }
        }
        self.network.set_partitions(&places)
    }

    /// Waits until the nodes show the same for a while, and longer if the model does not allow what
    /// they show.
    fn settle(&mut self, step: &Step, allowed: &[Observation]) -> Result<Replies> {
        let mut replies = self.ask_all(Device::show)?;
        if matches!(step, Step::Edit(..)) {
            return Ok(replies);
        }
        let began = Moment::now();
        let mut since = began;
        while since.since(began) < SHORT_TIMEOUT {
            interrupt::pause(QUIET)?;
            let next = self.ask_all(Device::show)?;
            if next != replies {
                (replies, since) = (next, Moment::now());
            } else if allowed.contains(&observation(&replies))
                || Moment::now().since(since) > QUIET_IF_DIFFERENT
            {
                return Ok(replies);
            }
        }
        bail!(Disturbed("the nodes do not settle".into()))
    }

    fn ask_all(&mut self, ask: fn(&mut Device) -> Result<Reply>) -> Result<Replies> {
        let nodes = self.running.iter_mut();
        nodes
            .map(|(id, node)| Ok((*id, ask(&mut node.device)?)))
            .collect()
    }

    fn node(&mut self, id: u32) -> Result<&mut Running> {
        let node = self.running.get_mut(&id);
        node.with_context(|| format!("corosync is not running on node {id}"))
    }

    fn now(&self) -> u64 {
        let millis = Moment::now().since(self.created).as_millis();
        u64::try_from(millis).unwrap_or(u64::MAX)
    }
}

fn observation(replies: &Replies) -> Observation {
    let lines = replies.iter().map(|(id, reply)| (*id, reply.shown.clone()));
    lines.collect()
}

/// Returns the text of corosync.conf. votequorum does not depend on the transport, and udpu is the
/// cheapest.
fn file_of(conf: &Conf) -> Result<String, fmt::Error> {
    let mut text = format!(
        "totem {{\n version: 2\n cluster_name: test\n transport: udpu\n token: {TOKEN}\n token_coefficient: 0\n}}\n\
         {PRIORITY}logging {{\n to_stderr: no\n to_syslog: no\n to_logfile: yes\n logfile: {LOG}\n}}\n\
         quorum {{\n provider: corosync_votequorum\n"
    );
    if let Some(votes) = conf.expected_votes {
        writeln!(text, " expected_votes: {votes}")?;
    }
    if let Some(is_on) = conf.wait_for_all {
        writeln!(text, " wait_for_all: {}", u8::from(is_on))?;
    }
    if conf.two_node {
        writeln!(text, " two_node: 1")?;
    }
    if let Some(tie_breaker) = conf.auto_tie_breaker {
        let node = match tie_breaker {
            TieBreaker::Lowest => "lowest",
            TieBreaker::Highest => "highest",
        };
        writeln!(text, " auto_tie_breaker: 1\n auto_tie_breaker_node: {node}")?;
    }
    if let Some(device) = conf.device {
        writeln!(
            text,
            " device {{\n  model: net\n  timeout: {}",
            device.timeout
        )?;
        writeln!(text, "  sync_timeout: {}", device.sync_timeout)?;
        if let Some(votes) = device.votes {
            writeln!(text, "  votes: {votes}")?;
        }
        writeln!(text, " }}")?;
    }
    writeln!(text, "}}\nnodelist {{")?;
    for (&id, votes) in &conf.nodes {
        let address = address_of(NodeId(id));
        writeln!(text, " node {{\n  ring0_addr: {address}\n  nodeid: {id}")?;
        writeln!(text, "  quorum_votes: {votes}\n }}")?;
    }
    writeln!(text, "}}")?;
    Ok(text)
}
