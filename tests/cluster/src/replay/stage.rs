//! Causes the faults of a simulated world on real nodes, and takes the place of systemd.

use super::file::{FAILING, File};
use crate::arbiters::addresses;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{PLACE, QNETD, address_of};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::program::Side;
use crate::votes::Present;
use anyhow::{Result, bail};
use libqdevice::base::NodeId;
use sim::{FaultKind, Plan, id_of};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;
use votequorum::Conf;

/// Interval in which programs that should run are started.
const SUPERVISION: Duration = Duration::from_millis(500);

/// Time by which the nodes of an undisturbed world have met, in milliseconds.
const START_TIME: u64 = 6_000;

/// Plays the plan until its cluster has settled. Returns the state of the nodes at that time.
pub(super) fn play(cluster: &mut Cluster, plan: &Plan) -> Result<Present> {
    let mut stage = Stage::new(cluster, plan)?;
    let mut steps = Vec::new();
    for (number, fault) in plan.faults.iter().enumerate() {
        steps.push((fault.at, Step::Begin, number));
        steps.extend(plan.end_of(fault).map(|end| (end, Step::End, number)));
    }
    steps.sort_unstable();
    let later_steps = steps.split_off(steps.partition_point(|&(at, ..)| at == 0));
    for (_, step, number) in steps {
        stage.take(step, number)?;
    }
    // A daemon that registers while the nodes first meet can abort corosync, which the simulator
    // does not model.
    if !stage.is_installed.contains(&false) && has_calm_start(plan) {
        stage.form_first_rings()?;
    }
    let start = Moment::now();
    for (at, step, number) in later_steps {
        stage.run_until(start + Duration::from_millis(at))?;
        stage.take(step, number)?;
    }
    stage.run_until(start + Duration::from_millis(plan.settled_at()))?;
    Ok(stage.cluster.votes().present())
}

/// Returns whether the only faults before [`START_TIME`] are network faults that last throughout
/// that time.
fn has_calm_start(plan: &Plan) -> bool {
    plan.faults.iter().all(|fault| {
        let is_in_network = matches!(fault.kind, FaultKind::Partition(_) | FaultKind::Cut { .. });
        let lasts = fault.at == 0 && plan.end_of(fault).is_none_or(|end| end >= START_TIME);
        fault.at >= START_TIME || is_in_network && lasts
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Begin,
    End,
}

struct Stage<'a> {
    cluster: &'a mut Cluster,
    plan: &'a Plan,
    conf: Conf,
    /// Arbiters in the file of each node.
    lists: Vec<Vec<usize>>,
    /// Network partition of each node.
    parts: Vec<u8>,
    is_installed: Vec<bool>,
    /// Numbers of the faults that have begun and not ended.
    active: Vec<usize>,
    arbiters: Vec<Option<Daemon>>,
    /// Whether each arbiter is kept down. As in the simulator, one start ends all earlier stops.
    is_stopped: Vec<bool>,
    /// Commands of the administrator that may still wait for corosync.
    commands: Vec<Daemon>,
}

impl<'a> Stage<'a> {
    fn new(cluster: &'a mut Cluster, plan: &'a Plan) -> Result<Self> {
        for address in addresses(plan.all_servers()) {
            if address != QNETD {
                let add = ["address", "add", &format!("{address}/24"), "dev", "eth0"];
                cluster.qnetd_host().succeed("ip", &add)?;
            }
        }
        let conf = plan.file();
        let stage = Self {
            lists: vec![(0..plan.servers).collect(); plan.nodes],
            parts: vec![0; plan.nodes],
            is_installed: (0..plan.nodes)
                .map(|node| conf.nodes.contains_key(&id_of(node)))
                .collect(),
            active: Vec::new(),
            arbiters: (0..plan.all_servers()).map(|_| None).collect(),
            is_stopped: vec![false; plan.all_servers()],
            commands: Vec::new(),
            cluster,
            plan,
            conf,
        };
        for node in 0..plan.c_nodes {
            stage.cluster.node_mut(id_of(node))?.set_side(Side::C);
        }
        stage.write_files()?;
        Ok(stage)
    }

    /// Starts corosync on every node, and waits until each network partition has formed one ring.
    fn form_first_rings(&mut self) -> Result<()> {
        let nodes = 0..self.plan.nodes;
        for node in nodes.clone() {
            self.cluster.node_mut(id_of(node))?.start_corosync()?;
        }
        let has_met = |now: &Present, node: usize| {
            let status = now.node(id_of(node));
            let peers = self.parts.iter().filter(|&&part| part == self.parts[node]);
            status.members.len() == peers.count() && !status.syncing
        };
        let votes = self.cluster.votes();
        votes.settle("one ring in each partition", EVENT_TIMEOUT, |now| {
            nodes.clone().all(|node| has_met(now, node))
        })?;
        Ok(())
    }

    fn run_until(&mut self, end: Moment) -> Result<()> {
        while !end.left().is_zero() {
            self.start_arbiters()?;
            for node in 0..self.plan.nodes {
                self.start_programs(node)?;
            }
            interrupt::pause(end.left().min(SUPERVISION))?;
        }
        Ok(())
    }

    fn active_faults(&self) -> impl Iterator<Item = &FaultKind> {
        self.active
            .iter()
            .map(|&number| &self.plan.faults[number].kind)
    }

    /// Returns whether an active fault of an arbiter matches.
    fn arbiter_has(&self, arbiter: usize, matches: impl Fn(&FaultKind) -> bool) -> bool {
        let concerns = |kind: &FaultKind| kind.servers(self.arbiters.len()).contains(&arbiter);
        self.active_faults()
            .any(|kind| concerns(kind) && matches(kind.of_one()))
    }

    fn is_arbiter_off(&self, arbiter: usize) -> bool {
        self.arbiter_has(arbiter, |kind| {
            matches!(kind, FaultKind::CrashServer | FaultKind::LoseServer)
        })
    }

    fn is_node_off(&self, node: usize) -> bool {
        !self.is_installed[node]
            || self
                .active_faults()
                .any(|kind| *kind == FaultKind::Crash(node))
    }

    fn start_arbiters(&mut self) -> Result<()> {
        for (index, address) in addresses(self.arbiters.len()).into_iter().enumerate() {
            if self.arbiters[index].is_some()
                || self.is_stopped[index]
                || self.is_arbiter_off(index)
            {
                continue;
            }
            let side = if self.plan.c_servers.contains(&index) {
                Side::C
            } else {
                Side::Ours
            };
            let address = address.to_string();
            let mut options = vec!["-l", &address];
            options.extend(settings_for(side, &self.plan.server_settings));
            self.arbiters[index] = Some(self.cluster.run_qnetd(side, &address, &options)?);
        }
        Ok(())
    }

    fn start_programs(&mut self, index: usize) -> Result<()> {
        let id = id_of(index);
        if self.is_node_off(index)
            || !self.conf.nodes.contains_key(&id) && self.cluster.node(id)?.corosync().is_err()
        {
            return Ok(());
        }
        let stops = [FaultKind::KillDevice(index), FaultKind::EndDevice(index)];
        let is_kept_down = self.active_faults().any(|kind| stops.contains(kind));
        let node = self.cluster.node_mut(id)?;
        if node.corosync().is_err() {
            return node.start_corosync();
        }
        if let Ok(mut qdevice) = node.take_qdevice() {
            if qdevice.check().is_ok() {
                node.put_qdevice(qdevice);
            }
            return Ok(());
        }
        let mut options = vec!["-f", "-d", "-S", "net_test_algorithm_enabled=on"];
        options.extend(settings_for(node.side(), &self.plan.settings));
        if self.plan.master_wins {
            options.extend(["-S", "master_wins=on"]);
        }
        if is_kept_down || self.conf.device.is_none() {
            return Ok(());
        }
        self.cluster.set_qdevice_options(&options);
        self.cluster.start_qdevice(id)
    }

    fn take(&mut self, step: Step, number: usize) -> Result<()> {
        let kind = &self.plan.faults[number].kind;
        self.cluster.note(format!("{step:?} of {kind:?}"));
        match (step, kind) {
            (Step::Begin, _) => self.active.push(number),
            // A lost machine never returns.
            (Step::End, _) if *kind.of_one() == FaultKind::LoseServer => {}
            (Step::End, _) => self.active.retain(|other| *other != number),
        }
        match (step, kind) {
            (Step::Begin, FaultKind::Partition(parts)) => self.parts.clone_from(parts),
            (Step::End, FaultKind::Partition(parts)) if self.parts == *parts => self.parts.fill(0),
            (Step::Begin, FaultKind::Install(node)) => self.is_installed[*node] = true,
            (Step::Begin, FaultKind::Uninstall(node)) => self.is_installed[*node] = false,
            _ => {}
        }
        // A machine that loses power sends nothing, so the filters come first.
        self.set_filters()?;
        for arbiter in kind.servers(self.arbiters.len()) {
            self.change_arbiter(step, arbiter, kind.of_one())?;
        }
        match step {
            Step::Begin => self.begin_on_node(kind),
            Step::End => self.end_on_node(kind),
        }
    }

    fn change_arbiter(&mut self, step: Step, index: usize, kind: &FaultKind) -> Result<()> {
        if matches!(
            kind,
            FaultKind::KillServer | FaultKind::RestartServer | FaultKind::CrashServer
        ) {
            self.is_stopped[index] = step == Step::Begin;
        }
        let Some(daemon) = self.arbiters[index].take() else {
            return Ok(());
        };
        match (step, kind) {
            (
                Step::Begin,
                FaultKind::KillServer | FaultKind::CrashServer | FaultKind::LoseServer,
            ) => return daemon.kill(),
            (Step::Begin, FaultKind::RestartServer) => {
                daemon.resume()?;
                daemon.terminate()?;
                return daemon.wait(EVENT_TIMEOUT).map(drop);
            }
            (Step::Begin, FaultKind::StopServer) => daemon.suspend()?,
            (Step::End, FaultKind::StopServer) => daemon.resume()?,
            _ => {}
        }
        self.arbiters[index] = Some(daemon);
        Ok(())
    }

    fn begin_on_node(&mut self, kind: &FaultKind) -> Result<()> {
        match kind {
            FaultKind::StopDevice(node) => self.signal(*node, Daemon::suspend),
            FaultKind::EndDevice(node) => self.signal(*node, Daemon::terminate),
            FaultKind::KillDevice(node) => {
                let qdevice = self.cluster.node_mut(id_of(*node))?.take_qdevice();
                qdevice.map_or(Ok(()), Daemon::kill)
            }
            FaultKind::RestartDevice(node) => self.restart_device(*node),
            FaultKind::Crash(node) | FaultKind::Uninstall(node) => self.power_off(*node),
            FaultKind::FailingHeuristics(node) => self.host(*node)?.write(FAILING, ""),
            FaultKind::Edit(key) => {
                key.apply(&mut self.conf);
                self.write_files()
            }
            FaultKind::List { node, list } => {
                self.lists[*node].clone_from(list);
                self.write_files()?;
                // The C daemon can hang if it is stopped while it handles the change. It starts
                // again after this step.
                self.restart_device(*node)?;
                self.set_host_key(*node)
            }
            FaultKind::Reload(node) => self.start_command(*node, "corosync-cfgtool", &["-R"]),
            FaultKind::ExpectVotes(node, votes) => {
                self.start_command(*node, "corosync-quorumtool", &["-e", &votes.to_string()])
            }
            FaultKind::TakeOverOn(node) => {
                // The daemon may refuse, as in the simulation.
                let tool = self.cluster.our_qdevice_tool()?;
                self.start_command(*node, &tool, &["take-over", "--yes"])
            }
            _ => Ok(()),
        }
    }

    fn end_on_node(&self, kind: &FaultKind) -> Result<()> {
        match kind {
            FaultKind::StopDevice(node) => self.signal(*node, Daemon::resume),
            FaultKind::FailingHeuristics(node) => {
                self.host(*node)?.succeed("rm", &["-f", FAILING]).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Signals the qdevice of a node, if it runs.
    fn signal(&self, node: usize, send: fn(&Daemon) -> Result<()>) -> Result<()> {
        self.cluster
            .node(id_of(node))?
            .qdevice()
            .map_or(Ok(()), send)
    }

    fn restart_device(&self, node: usize) -> Result<()> {
        match self.cluster.node(id_of(node))?.side() {
            Side::Ours => self.signal(node, Daemon::end_for_restart),
            Side::C => self.signal(node, Daemon::terminate),
        }
    }

    fn power_off(&mut self, node: usize) -> Result<()> {
        let id = id_of(node);
        let node = self.cluster.node_mut(id)?;
        for daemon in [node.take_corosync(), node.take_qdevice()]
            .into_iter()
            .flatten()
        {
            daemon.kill()?;
        }
        self.cluster.record_gone(id);
        Ok(())
    }

    /// Starts a command of corosync on a node that is up.
    ///
    /// The administrator may choose a bad moment. So the command may fail, or wait until a ring has
    /// formed.
    fn start_command(&mut self, node: usize, program: &str, args: &[&str]) -> Result<()> {
        if !self.is_node_off(node) {
            let command = Daemon::start(self.host(node)?, Path::new(program), args)?;
            self.commands.push(command);
        }
        Ok(())
    }

    /// Sets the arbiters of one node in cmap. A reload would apply the files of all nodes.
    fn set_host_key(&self, node: usize) -> Result<()> {
        let text = self.host(node)?.read(PLACE)?;
        let Some(hosts) = text.lines().find_map(|line| line.strip_prefix(" host: ")) else {
            bail!("the file of node {} has no device", id_of(node));
        };
        if !self.is_node_off(node) {
            let args = ["-s", "quorum.device.net.host", "str", hosts];
            self.host(node)?.run("corosync-cmapctl", &args)?;
        }
        Ok(())
    }

    fn write_files(&self) -> Result<()> {
        for (node, arbiters) in self.lists.iter().enumerate() {
            let (plan, conf) = (self.plan, &self.conf);
            self.host(node)?.write(
                PLACE,
                &File {
                    plan,
                    conf,
                    arbiters,
                }
                .to_string(),
            )?;
        }
        Ok(())
    }

    fn set_filters(&self) -> Result<()> {
        let address = |node| address_of(NodeId(id_of(node)));
        let mut to_arbiters = Vec::new();
        for node in 0..self.plan.nodes {
            let is_apart = |other: &usize| self.parts[*other] != self.parts[node] && *other != node;
            let mut sources: Vec<Ipv4Addr> =
                (0..self.plan.nodes).filter(is_apart).map(address).collect();
            for (index, arbiter) in addresses(self.arbiters.len()).into_iter().enumerate() {
                let is_off = self.is_node_off(node) || self.is_arbiter_off(index);
                if is_off || self.arbiter_has(index, |kind| matches!(kind, FaultKind::Cut { node: cut, down: true, .. } if *cut == node)) {
                    sources.push(arbiter);
                }
                if is_off || self.arbiter_has(index, |kind| matches!(kind, FaultKind::Cut { node: cut, up: true, .. } if *cut == node)) {
                    to_arbiters.push((address(node), arbiter));
                }
            }
            let paths: Vec<_> = sources
                .into_iter()
                .map(|source| (source, address(node)))
                .collect();
            drop_packets(self.host(node)?, &paths)?;
        }
        drop_packets(self.cluster.qnetd_host(), &to_arbiters)
    }

    fn host(&self, node: usize) -> Result<&Host> {
        Ok(self.cluster.node(id_of(node))?.host())
    }
}

/// Replaces the packet filter of a host. Each path is a source and a destination.
fn drop_packets(host: &Host, paths: &[(Ipv4Addr, Ipv4Addr)]) -> Result<()> {
    let rule = |(source, destination): &(Ipv4Addr, Ipv4Addr)| {
        format!("-A INPUT -s {source} -d {destination} -j DROP\n")
    };
    let rules: Vec<String> = paths.iter().map(rule).collect();
    let table = format!("*filter\n{}COMMIT", rules.concat());
    host.succeed("sh", &["-c", r#"echo "$0" | iptables-restore -w"#, &table])
        .map(drop)
}

/// Returns the options for those advanced settings that a program knows.
fn settings_for(side: Side, settings: &str) -> impl Iterator<Item = &str> {
    let is_only_ours =
        |setting: &str| setting.starts_with("net_adaptive") || setting.starts_with("vote_handover");
    let known = settings
        .split_whitespace()
        .filter(move |setting| side == Side::Ours || !is_only_ours(setting));
    known.flat_map(|setting| ["-S", setting])
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::Algorithm;
    use sim::Fault;

    #[test]
    fn calm_start_allows_lasting_partition() {
        let is_calm = |at, duration, kind| {
            has_calm_start(&Plan {
                faults: vec![Fault { at, duration, kind }],
                faults_end: 20_000,
                ..Plan::quiet(0, Algorithm::FfSplit, 2)
            })
        };
        let split = || FaultKind::Partition(vec![0, 1]);
        assert!(is_calm(0, u64::MAX, split()));
        assert!(is_calm(START_TIME, 1, FaultKind::Crash(1)));
        assert!(!is_calm(1, u64::MAX, split()));
        assert!(!is_calm(0, START_TIME - 1, split()));
        assert!(!is_calm(0, u64::MAX, FaultKind::Crash(1)));
    }
}
