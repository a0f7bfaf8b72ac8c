//! Fills the [`Situation`]. Together with `reach` and `routes`, this is all of the diagnosis that
//! touches the machine.

use super::situation::{Machine, Network, Situation};
use super::{DAEMON, commands, reach, routes};
use crate::reports;
use crate::site::{
    Addresses, CONF, COROSYNC, Known, Pacemaker, Process, QDEVICE, SHARED_CONF, SbdFiles, Site,
    Unknown, Votequorum, corosync_log, is_own_address, known, resolve,
};
use libqdevice::base::{Millis, NodeId};
use libqdevice::report::Code;
use qdevice_admin::NodeCertificates;
use qdevice_cli::doctor::{self, is_denied, no_permission, without_report};
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_system::answer::Source;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::corosync_conf::file::{self as conf_file, TestResult};
use qdevice_system::daemon_options;
use qdevice_system::deadline::{Question, ask, unlisted, within};
use qdevice_system::ipc::QdeviceJson;
use qdevice_system::os_error::Plain;
use qdevice_system::program;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

impl Situation {
    /// Looks at this machine, but not at the network. `socket` is that of the daemon.
    pub(super) fn look(socket: &Path, votequorum: Votequorum) -> Self {
        let file = read_file();
        let questions = MachineQuestions::ask(file.as_ref().ok());
        let path = socket.to_owned();
        let heuristics = ask("the heuristics report", move || {
            Source::at(&path).read(&QdeviceJson::Heuristics.line()).ok()
        });
        let (site, silence) = Site::look_without_pacemaker(socket, votequorum);
        let mut situation = Self {
            machine: questions.answers(),
            site,
            file,
            silence: silence.map(|fault| without_report(DAEMON, &fault)),
            heuristics: heuristics.answer().ok().flatten(),
            network: Network::default(),
            late: None,
            is_quorum_shown: false,
        };
        situation.machine.last_versions = last_versions(&situation);
        let copy = situation.clone();
        let path = socket.to_owned();
        let file_tests = ask("the hook and heuristics files", move || {
            test_files(&copy, &path)
        });
        situation.machine.corosync_log = log_without_quorum(&situation);
        situation.machine.file_tests = file_tests.answer().unwrap_or_default();
        let pending = daemon_options::check_pending_options(Source::at(socket), DAEMON);
        situation.machine.file_tests.extend(pending);
        situation.late = doctor::check_late_sources();
        situation
    }

    /// Asks votequorum and the daemon again. Their first answers are as old as the slowest source.
    pub(super) fn refresh_votes(&mut self, socket: &Path, votequorum: Votequorum) {
        match (&mut self.site.corosync, votequorum.view()) {
            (Ok(Some(corosync)), Ok(view)) => corosync.view = view,
            (corosync, Err(why)) => *corosync = Err(Unknown(why)),
            (_, Ok(_)) => {}
        }
        if self.report().is_some() {
            let report = reports::status(Source::at(socket));
            self.silence = report
                .as_ref()
                .err()
                .map(|fault| without_report(DAEMON, fault));
            self.site.daemon.process =
                report.map_or(Process::WithoutReport, |it| Process::Running(Box::new(it)));
        }
    }

    /// Resolves the names of the arbiters and nodes.
    pub(super) fn look_up_names(&mut self) {
        if let Some(Ok(config)) = self.config() {
            let nodes = self.ask_for_nodes();
            let servers = config.each_server().into_iter().map(|one| one.host);
            self.store(resolve(servers.collect()), nodes);
        }
    }

    /// Resolves the names, and checks the certificates of this node. The arbiters notice nothing.
    pub(super) fn test_without_connecting(&mut self) {
        if let Some(Ok(config)) = self.config() {
            let nodes = self.ask_for_nodes();
            let (servers, tests) =
                reach::test_without_connecting(&config, &self.site.daemon, self.edit());
            self.store(servers, nodes);
            self.network.tests = tests;
        }
    }

    /// Resolves the names, connects to the arbiters, and checks the certificates.
    pub(super) fn test_network(&mut self, check: fn(&NodeCertificates) -> Vec<Finding>) {
        if let Some(Ok(config)) = self.config() {
            let nodes = self.ask_for_nodes();
            let (servers, tests) = reach::test(&config, &self.site.daemon, self.edit(), check);
            self.store(servers, nodes);
            self.network.tests = tests;
        } else if !self.absent().is_empty() {
            // The name of this node may be the reason, with or without a device.
            self.store(Addresses::new(), self.ask_for_nodes());
        }
    }

    /// The name of a node need not resolve. It only helps to find an arbiter on that node, which
    /// the node itself sees too.
    fn ask_for_nodes(&self) -> Question<Addresses> {
        let names = self
            .node_hosts()
            .into_iter()
            .map(|(_, name)| name)
            .collect();
        ask("the lookup of node names", || {
            unlisted(|| within(NODE_NAMES, || resolve(names)))
        })
    }

    fn store(&mut self, servers: Addresses, nodes: Question<Addresses>) {
        self.network.routes = servers
            .values()
            .flatten()
            .flatten()
            .filter_map(|address| Some((*address, routes::first_hop(*address)?)))
            .collect();
        let mut addresses = nodes.answer().unwrap_or_default();
        addresses.extend(servers);
        let all = addresses.values().flatten().flatten().copied();
        self.network.own_addresses = all.filter(|one| is_own_address(*one)).collect();
        self.network.addresses = addresses;
        self.late = doctor::check_late_sources();
    }
}

/// Time limit for the names of the nodes.
const NODE_NAMES: Millis = Millis(500);

fn read_file() -> Result<CorosyncConf, Finding> {
    match conf_file::read(Path::new(CONF)) {
        Ok(bytes) => Ok(CorosyncConf::parse(&bytes)),
        Err(error) if is_denied(&error) => Err(no_permission(CONF)),
        Err(error) => Err(Finding::error(
            Code::NoConf,
            format!("Cannot read {CONF}: {}", Plain(&error)),
            by_hand(
                "copy corosync.conf from a running node to this node. If this machine is the arbiter host, run \
                 corosync-qnetd-tool doctor instead",
            ),
        )),
    }
}

/// The questions for a [`Machine`], while they run.
struct MachineQuestions {
    corosync_test: Question<TestResult>,
    starts_corosync_at_boot: Question<anyhow::Result<bool>>,
    is_daemon_masked: Question<bool>,
    pacemaker: Question<Known<Pacemaker>>,
    sbd_start_limit: Question<Option<u64>>,
    pacemaker_delay: Question<u64>,
    /// Whether the shared file exists, and whether HA manages a guest.
    proxmox: Question<(bool, bool)>,
}

impl MachineQuestions {
    fn ask(file: Option<&CorosyncConf>) -> Self {
        let bytes = file.map(CorosyncConf::bytes);
        Self {
            corosync_test: ask("the check of corosync.conf", move || match bytes {
                Some(bytes) => conf_file::test_with(&bytes, |args, input| {
                    program::run("corosync", args, input)
                }),
                None => TestResult::Unknown("there is no file".to_owned()),
            }),
            starts_corosync_at_boot: ask("the list of units started at boot", || {
                COROSYNC.is_part_of_boot()
            }),
            is_daemon_masked: ask("the check for a masked corosync-qdevice unit", || {
                QDEVICE.is_masked()
            }),
            pacemaker: ask("Pacemaker", Pacemaker::look),
            sbd_start_limit: ask("the sbd unit", || SbdFiles::default().start_limit()),
            pacemaker_delay: ask("the Pacemaker unit", || {
                SbdFiles::default().pacemaker_delay()
            }),
            proxmox: ask("/etc/pve", || {
                let resources = fs::read_to_string("/etc/pve/ha/resources.cfg");
                (
                    Path::new(SHARED_CONF).exists(),
                    resources.is_ok_and(|text| has_guest(&text)),
                )
            }),
        }
    }

    fn answers(self) -> Machine {
        // Only on Proxmox VE can that directory hang.
        let (is_proxmox, has_proxmox_ha) = self.proxmox.answer().unwrap_or((true, false));
        Machine {
            is_root: rustix::process::geteuid().is_root(),
            is_proxmox,
            corosync_test: self
                .corosync_test
                .answer()
                .unwrap_or_else(|late| TestResult::Unknown(late.to_string())),
            corosync_log: String::new(),
            starts_corosync_at_boot: known(self.starts_corosync_at_boot),
            is_daemon_masked: self.is_daemon_masked.answer() == Ok(true),
            last_versions: BTreeMap::new(),
            pacemaker: known(self.pacemaker),
            sbd_start_limit: self.sbd_start_limit.answer().ok().flatten(),
            pacemaker_delay: self.pacemaker_delay.answer().unwrap_or(0),
            has_proxmox_ha,
            file_tests: Vec::new(),
        }
    }
}

/// The log can only explain a fault that is found anyway, so a late log is not a finding.
fn log_without_quorum(situation: &Situation) -> String {
    match &situation.file {
        Ok(file) if !situation.view().is_some_and(|view| view.quorate) => {
            unlisted(|| corosync_log(file.text("logging.logfile").as_deref()))
        }
        Ok(_) | Err(_) => String::new(),
    }
}

/// Whether the HA resources of Proxmox VE include a guest.
fn has_guest(resources: &str) -> bool {
    resources
        .lines()
        .any(|line| line.starts_with("vm:") || line.starts_with("ct:"))
}

/// corosync keeps the version of a node after that node has left.
fn last_versions(situation: &Situation) -> BTreeMap<NodeId, u64> {
    let version = |node: NodeId| {
        let corosync = situation.corosync()?;
        let value = corosync.key(&format!("runtime.members.{node}.config_version"))?;
        Some((node, value.parse().ok()?))
    };
    situation.nodes().into_iter().filter_map(version).collect()
}

fn test_files(situation: &Situation, socket: &Path) -> Vec<Finding> {
    let settings = &situation.site.daemon.settings;
    let edit = situation.edit();
    let mut findings = Vec::new();
    if let Some(Ok(config)) = situation.config() {
        let last_run = situation.heuristics.as_ref();
        findings.extend(commands::check(&config, settings, last_run, edit));
        let check_options = daemon_options::qdevice::check_options;
        findings.extend(daemon_options::check_options(DAEMON, check_options));
        findings.extend(doctor::check_hooks(
            settings.event_hook.as_ref(),
            crate::command_line::NAME,
            socket,
        ));
        let daemon = qdevice_health::events::Source::Qdevice;
        findings.extend(doctor::check_history(daemon, &settings.server_file, socket));
    }
    findings.extend(daemon_options::check_option_files("/etc".as_ref(), DAEMON));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_guests_count_as_ha_resources() {
        assert!(has_guest("vm: 100\n\tstate started\n"));
        assert!(!has_guest("# vm: 100\n"));
    }
}
