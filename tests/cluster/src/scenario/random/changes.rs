//! Changes the arbiters of a cluster at random while nodes, arbiters and the network fail.
//!
//! There must be no split brain. When all daemons run and reach all arbiters, one partition must
//! serve, however the nodes are split and whatever change is unfinished. At the end, the nodes must
//! agree on the last list.

use super::faults::{Rings, cause_fault, restart_ended_qdevices, running_nodes, split};
use crate::arbiters::{Arbiters, addresses, socket, wait_for_client};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{CLUSTER, Conf, Device, Tls};
use crate::interrupt;
use crate::keys::{CertificateSource, enrol};
use crate::program::{Pairing, Side};
use crate::scenario::steps::arbiters::reload;
use crate::scenario::steps::partitions::with_random_faults;
use crate::scenario::steps::timing::millis;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result};
use libqdevice::base::{Algorithm, SplitMix64};
use qdevice_pki::certs::KeyKind;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "arbiters-change",
        "arbiters are added, removed, replaced and renamed while others fail; --minutes prolongs it",
        |stage| match stage.pairing {
            Pairing {
                qdevice: Side::Ours,
                qnetd: Side::Ours,
            } => arbiters_change(stage),
            // A C node knows one arbiter, and a C arbiter does not wait for a vote of another one.
            _ => Ok(Outcome::LEFT_OUT),
        },
    )]
}

fn arbiters_change(stage: &Stage<'_>) -> Result<Outcome> {
    let mut rng = stage.random.numbers("arbiters-change");
    let mut list = List::new(if rng.below(2) == 0 { 1 } else { 3 });
    let times = match stage.random.length {
        Some(_) if rng.below(2) == 0 => Device::with_default_times(),
        _ => Device::default(),
    };
    let device = Device {
        algorithm: match rng.below(2) {
            0 => Algorithm::FfSplit,
            _ => Algorithm::Lms,
        },
        tls: match rng.below(2) {
            0 => Tls::Off,
            _ => Tls::Required,
        },
        host: list.to_string(),
        ..times
    };
    let conf = Conf::of_nodes(2 + rng.below(3), device);
    with_random_faults(stage, conf, |cluster, outcome| {
        for id in cluster.ids() {
            cluster.node(id)?.host().set_names(&names())?;
        }
        enrol(cluster, CertificateSource::Library(KeyKind::P256))?;
        let mut arbiters = Arbiters::start(cluster, POOL)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        // A short run might otherwise draw no change at all.
        list.change(cluster, &mut rng);
        let end = Moment::now() + stage.random.length.unwrap_or(DURATION);
        let mut longest = Duration::ZERO;
        while !end.left().is_zero() {
            match rng.below(12) {
                0 if list.missing.is_empty() && running_nodes(cluster) == cluster.ids() => {
                    list.replace_lost_arbiters(cluster, &mut arbiters, &mut rng)?;
                }
                0..=4 if list.missing.is_empty() => list.change(cluster, &mut rng),
                0..=5 => list.load_somewhere(cluster, &mut rng)?,
                6 => start_or_kill_node(cluster, &mut rng)?,
                7 => longest = longest.max(time_to_service(cluster, &mut rng)?),
                _ => cause_fault_that_allows_reloads(cluster, &mut arbiters, &mut rng)?,
            }
            interrupt::pause(millis(&mut rng, 50, 2_000))?;
            restart_ended_qdevices(cluster)?;
        }
        longest = longest.max(time_to_service(cluster, &mut rng)?);
        outcome.add("nobody served for", longest);
        cluster.note("the end");
        start_killed_nodes(cluster)?;
        cluster.heal()?;
        while !list.missing.is_empty() {
            list.load_somewhere(cluster, &mut rng)?;
        }
        cluster.wait_for_all_votes()?;
        let whole = Moment::now();
        list.wait_for_agreement(cluster)?;
        outcome.add("agreed after", Moment::now().since(whole));
        println!("arbiters-change: {} changes", list.changes);
        Ok(())
    })
}

/// Causes a fault. A broken link is soon repaired, because a node cannot reload its file until one
/// of its rings completes.
fn cause_fault_that_allows_reloads(
    cluster: &mut Cluster,
    arbiters: &mut Arbiters,
    rng: &mut SplitMix64,
) -> Result<()> {
    if cause_fault(cluster, arbiters, rng)? == Rings::MayStall {
        interrupt::pause(millis(rng, 50, 4_000))?;
        cluster.note("network repaired");
        cluster.heal()?;
    }
    Ok(())
}

/// Duration in a run of all scenarios.
const DURATION: Duration = Duration::from_secs(20);

/// Number of running arbiters. At most three of them are in the list.
const POOL: usize = 4;

/// Returns `/etc/hosts`. Each arbiter has two names.
fn names() -> String {
    let addresses = addresses(POOL).into_iter().enumerate();
    let line = |(arbiter, address)| {
        let [short, long] = SUFFIXES.map(|suffix| Name { arbiter, suffix });
        format!("{address} {short} {long}\n")
    };
    addresses.map(line).collect()
}

const SUFFIXES: [&str; 2] = ["", ".test"];

/// A name of an arbiter.
#[derive(Debug, Clone, Copy)]
struct Name {
    /// Index of the arbiter.
    arbiter: usize,
    suffix: &'static str,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "qnetd{}{}", self.arbiter, self.suffix)
    }
}

/// The list of arbiters that an administrator brings to all nodes.
struct List {
    names: Vec<Name>,
    /// Nodes that have not loaded it.
    missing: BTreeSet<u32>,
    changes: usize,
}

impl List {
    fn new(count: usize) -> Self {
        let suffix = "";
        Self {
            names: (0..count).map(|arbiter| Name { arbiter, suffix }).collect(),
            missing: BTreeSet::new(),
            changes: 0,
        }
    }

    /// Adds, removes, replaces or renames an arbiter in the list.
    fn change(&mut self, cluster: &mut Cluster, rng: &mut SplitMix64) {
        let new = self.unused(rng);
        let mut below = |count: usize| rng.below(u32::try_from(count).unwrap_or_default()) as usize;
        let old = below(self.names.len());
        match (below(4), self.names.len()) {
            (0, 1..3) => self.names.push(new),
            (1, 2..) => drop(self.names.remove(old)),
            (2, _) => self.names[old] = new,
            _ => {
                let suffix = &mut self.names[old].suffix;
                *suffix = SUFFIXES[usize::from(suffix.is_empty())];
            }
        }
        self.announce(cluster);
    }

    /// Returns the name of an arbiter that is not in the list.
    fn unused(&self, rng: &mut SplitMix64) -> Name {
        let is_listed = |arbiter: &usize| self.names.iter().any(|name| name.arbiter == *arbiter);
        let unused: Vec<usize> = (0..POOL).filter(|one| !is_listed(one)).collect();
        let count = u32::try_from(unused.len()).unwrap_or_default();
        Name {
            arbiter: unused[rng.below(count) as usize],
            suffix: SUFFIXES[rng.below(2) as usize],
        }
    }

    fn announce(&mut self, cluster: &mut Cluster) {
        self.missing = cluster.ids().into_iter().collect();
        self.changes += 1;
        cluster.note(format!("new list: {self}"));
    }

    /// Loses a node and all arbiters in the list, and lets a new arbiter take over. The old ones
    /// return.
    fn replace_lost_arbiters(
        &mut self,
        cluster: &mut Cluster,
        arbiters: &mut Arbiters,
        rng: &mut SplitMix64,
    ) -> Result<()> {
        cluster.heal()?;
        self.wait_for_agreement(cluster)?;
        start_or_kill_node(cluster, rng)?;
        let old: Vec<usize> = self.names.iter().map(|name| name.arbiter).collect();
        cluster.note(format!("arbiters {old:?} die"));
        old.iter().try_for_each(|&index| arbiters.kill(index))?;
        let new = self.unused(rng);
        self.names = vec![new];
        self.announce(cluster);
        let running = running_nodes(cluster);
        while running.iter().any(|id| self.missing.contains(id)) {
            self.load_somewhere(cluster, rng)?;
        }
        let socket = socket(new.arbiter);
        interrupt::until("the new arbiter to take over", EVENT_TIMEOUT, || {
            let options = ["take-over", CLUSTER, "--yes", "-p", &socket];
            let done = cluster.qnetd_tool(Side::Ours, &options)?;
            Ok((done.code == Some(0)).then_some(()))
        })?;
        cluster.note(format!("{new} takes over"));
        wait_for_service(cluster)?;
        cluster.note("the old arbiters return");
        for &index in &old {
            arbiters.start_again(cluster, index)?;
        }
        // A node that reaches the old arbiters first does not hear of the new one: the limit
        // `other-agreement`.
        for &index in &old {
            wait_for_client(cluster, index, running[0])?;
        }
        interrupt::pause(millis(rng, 50, 10_000))?;
        start_killed_nodes(cluster)?;
        interrupt::pause(Duration::from_secs(2))
    }

    /// Loads the list on one of the nodes that run without it, or on all of them.
    fn load_somewhere(&mut self, cluster: &mut Cluster, rng: &mut SplitMix64) -> Result<()> {
        let mut nodes = running_nodes(cluster);
        nodes.retain(|id| self.missing.contains(id));
        if nodes.len() > 1 && rng.below(3) > 0 {
            nodes = vec![nodes[rng.below(u32::try_from(nodes.len())?) as usize]];
        }
        let mut conf = cluster.conf().clone();
        conf.device.host = self.to_string();
        // The timeouts of the nodes may differ.
        if rng.below(3) == 0 {
            conf.device.timeout *= 2;
        }
        for &id in &nodes {
            cluster.node(id)?.configure(&conf)?;
        }
        let restarts_corosync = rng.below(4) == 0;
        for id in nodes {
            if restarts_corosync {
                cluster.note(format!("node {id} restarts with the new list"));
                cluster.stop_node(id)?;
                cluster.start_node(id)?;
            } else {
                cluster.note(format!("node {id} loads the new list"));
                reload(cluster, id)?;
                cluster.restart_qdevice(id, Duration::from_millis(200))?;
            }
            self.missing.remove(&id);
        }
        Ok(())
    }

    /// Waits until all nodes count the servers in the list.
    fn wait_for_agreement(&self, cluster: &Cluster) -> Result<()> {
        let wanted: BTreeSet<String> = self.names.iter().map(Name::to_string).collect();
        for id in cluster.ids() {
            let goal = format!("agreement of node {id} on {wanted:?}");
            interrupt::until(&goal, EVENT_TIMEOUT, || {
                let output = cluster.qdevice_tool(id, Side::Ours, &["-s", "--json"])?;
                let report: serde_json::Value = serde_json::from_str(&output.stdout)?;
                let agreed: BTreeSet<String> = report["agreement"]["servers"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(|one| one.as_str())
                    .map(str::to_owned)
                    .collect();
                Ok((agreed == wanted).then_some(()))
            })?;
        }
        Ok(())
    }
}

/// Value of `quorum.device.net.host`.
impl fmt::Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.names.iter().map(Name::to_string).collect();
        f.write_str(&names.join(", "))
    }
}

/// Kills a node, or starts the one that was killed. At most one is down.
fn start_or_kill_node(cluster: &mut Cluster, rng: &mut SplitMix64) -> Result<()> {
    let ids = cluster.ids();
    if running_nodes(cluster).len() < ids.len() {
        return start_killed_nodes(cluster);
    }
    let id = ids[rng.below(u32::try_from(ids.len())?) as usize];
    cluster.note(format!("node {id} dies"));
    cluster.kill_node(id).map(drop)
}

fn start_killed_nodes(cluster: &mut Cluster) -> Result<()> {
    let running = running_nodes(cluster);
    for id in cluster.ids() {
        if !running.contains(&id) {
            cluster.note(format!("node {id} starts"));
            cluster.start_node(id)?;
        }
    }
    Ok(())
}

/// Repairs all connections to the arbiters and perhaps splits the nodes. Waits until a partition
/// serves.
fn time_to_service(cluster: &mut Cluster, rng: &mut SplitMix64) -> Result<Duration> {
    let all_run = running_nodes(cluster).len() == cluster.ids().len();
    if all_run && rng.below(3) > 0 {
        split(cluster, rng)?;
    } else {
        cluster.note("network repaired");
        cluster.heal()?;
    }
    let repaired = Moment::now();
    let waited = wait_for_service(cluster)?.since(repaired);
    cluster.note(format!("served after {waited:?}"));
    Ok(waited)
}

fn wait_for_service(cluster: &Cluster) -> Result<Moment> {
    let limit = cluster.conf().device.timeout * 4 + Duration::from_secs(5);
    let settled = cluster.votes().settle("a node serves", limit, |now| {
        now.iter().any(|(_, status)| status.in_service())
    });
    settled.context("nobody serves, but somebody could")
}
