//! Fills the [`Situation`]. Together with `reach`, this is all of the diagnosis that touches the machine.

use super::situation::{Machine, Network, Situation};
use super::{DAEMON, commands, proxmox, reach};
use crate::site::{
    Addresses, CONF, COROSYNC, QDEVICE, SHARED_CONF, SbdFiles, Site, Unknown, Votequorum,
    changed_key_file, corosync_log, has_changed_since, is_own_address, is_pacemaker_stopped,
    resolve,
};
use libqdevice::base::NodeId;
use libqdevice::client::ClientConfig;
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::corosync_conf::{self, TestResult};
use libqdevice::io::os_error::Plain;
use libqdevice::ipc::QdeviceJson;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use tool_common::answer::Source;
use tool_common::doctor::{self, is_denied, no_permission, without_report};

impl Situation {
    /// Looks at this machine, but not at the network. `socket` is that of the daemon.
    pub(super) fn look(socket: &Path, votequorum: Votequorum) -> Self {
        let (site, silence) = Site::look_without_pacemaker(socket, votequorum);
        let file = read_file();
        let heuristics = match silence {
            // A daemon that hangs would cost the time limit again.
            Some(_) => None,
            None => Source::at(socket)
                .read(&QdeviceJson::Heuristics.line())
                .ok(),
        };
        let mut situation = Self {
            machine: machine(&site, file.as_ref().ok()),
            site,
            file,
            silence: silence.map(|fault| without_report(DAEMON, &fault)),
            heuristics,
            network: Network::default(),
        };
        situation.machine.last_versions = last_versions(&situation);
        situation.machine.file_tests = test_files(&situation);
        let pending = doctor::check_pending_options(Source::at(socket), DAEMON);
        situation.machine.file_tests.extend(pending);
        situation
    }

    /// Resolves the names of the arbiters and nodes.
    pub(super) fn look_up_names(&mut self) {
        if let Some(Ok(config)) = self.config() {
            self.store(self.addresses(&config));
        }
    }

    /// Resolves the names, connects to the arbiters, and lets a program check the certificates.
    pub(super) fn test_network(&mut self, certificate_program: &Path) {
        let Some(Ok(config)) = self.config() else {
            return;
        };
        let (addresses, tests) = reach::test(
            &config,
            || self.addresses(&config),
            certificate_program,
            &self.site.daemon.settings.net_nss_db_dir,
            self.edit(),
        );
        self.store(addresses);
        self.network.tests = tests;
    }

    fn addresses(&self, config: &ClientConfig) -> Addresses {
        let servers = config.each_server().into_iter().map(|one| one.host);
        let nodes = self.node_hosts().into_iter().map(|(_, name)| name);
        resolve(servers.chain(nodes).collect())
    }

    fn store(&mut self, addresses: Addresses) {
        let all = addresses.values().flatten().flatten().copied();
        self.network.own_addresses = all.filter(|one| is_own_address(*one)).collect();
        self.network.addresses = addresses;
    }
}

fn read_file() -> Result<CorosyncConf, Finding> {
    match corosync_conf::read(Path::new(CONF)) {
        Ok(bytes) => Ok(CorosyncConf::parse(&bytes)),
        Err(error) if is_denied(&error) => Err(no_permission(CONF)),
        Err(error) => Err(Finding::error(
            Code::NoConf,
            format!("Cannot read {CONF}: {}", Plain(&error)),
            "copy corosync.conf from a running node to this node. If this machine is the arbiter, run corosync-qnetd-tool \
             doctor instead",
        )),
    }
}

fn machine(site: &Site, file: Option<&CorosyncConf>) -> Machine {
    let corosync = site.corosync.iter().flatten().next();
    let resources = fs::read_to_string("/etc/pve/ha/resources.cfg");
    Machine {
        is_root: rustix::process::geteuid().is_root(),
        is_proxmox: Path::new(SHARED_CONF).exists(),
        corosync_test: match file {
            Some(file) => corosync_conf::test(&file.bytes()),
            None => TestResult::Unknown("there is no file".to_owned()),
        },
        corosync_log: match file {
            Some(file) if !corosync.is_some_and(|corosync| corosync.view.quorate) => {
                corosync_log(file.text("logging.logfile").as_deref())
            }
            Some(_) | None => String::new(),
        },
        starts_corosync_at_boot: COROSYNC.is_part_of_boot().map_err(Unknown::from),
        is_daemon_masked: QDEVICE.is_masked(),
        last_versions: BTreeMap::new(),
        is_conf_newer_than_sbd: has_changed_since(Path::new(CONF), &SbdFiles::default().pid),
        changed_key_file: corosync.and_then(changed_key_file),
        is_pacemaker_stopped: corosync.is_some() && is_pacemaker_stopped(),
        has_proxmox_ha: resources.is_ok_and(|text| has_guest(&text)),
        file_tests: Vec::new(),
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

/// Finds options with which the unit cannot start the daemon.
fn check_options() -> Option<Finding> {
    doctor::check_options(DAEMON, corosync_qdevice::cli::check_options)
}

fn test_files(situation: &Situation) -> Vec<Finding> {
    let (settings, edit) = (&situation.site.daemon.settings, situation.edit());
    let mut findings = Vec::new();
    if let Some(Ok(config)) = situation.config() {
        let last_run = situation.heuristics.as_ref();
        findings.extend(commands::check(&config, settings, last_run, edit));
        findings.extend(check_options());
        findings.extend(doctor::check_hooks(settings.event_hook.as_ref()));
        if situation.machine.is_proxmox {
            findings.extend(proxmox::check_hooks(settings.event_hook.as_ref()));
        }
    }
    findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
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
