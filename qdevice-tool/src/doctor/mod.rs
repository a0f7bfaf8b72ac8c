//! The command `doctor`: finds problems of the quorum device on this node.
//!
//! ```text
//! situation     reads corosync.conf, votequorum and the daemon
//! places        names the files and programs that the checks use
//! conf          checks corosync.conf
//! corosync      finds out why corosync does not run
//! timing        compares the timeouts with each other
//! sbd           finds an sbd that would reset a healthy node
//! combinations  finds clusters that a quorum device harms
//! commands      checks the heuristics commands
//! quorum        finds dangerous states of votequorum, and explains a missing quorum if the daemon cannot
//! loaded        compares the running votequorum with corosync.conf
//! new_device    says whether the cluster needs a quorum device, and how to add one
//! proxmox       finds what Proxmox VE cannot read, or would delete
//! reach         checks the server and the certificates
//! redundancy    finds a cluster that survives no failure
//! running       compares the settings of the daemon with corosync.conf
//! ```

mod combinations;
mod commands;
mod conf;
mod corosync;
mod loaded;
mod new_device;
mod places;
mod proxmox;
mod quorum;
mod reach;
pub(crate) mod redundancy;
mod running;
mod sbd;
mod site;
mod situation;
#[cfg(test)]
mod tests;
mod timing;

pub(crate) use places::Places;
pub(crate) use site::site;
pub(crate) use situation::{DAEMON, Situation};

use crate::site::cmap_of;
use conf::Edit;
use libqdevice::base::{NodeNames, Protection};
use libqdevice::client::{self, ClientConfig, ConfigFault, QdeviceSettings};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::corosync_conf;
use libqdevice::report::checks::{Finding, Severity, worst};
use libqdevice::report::{Code, DeviceReport, QuorumView, judge};
use std::path::{Path, PathBuf};
use tool_common::answer::Source;
use tool_common::cli::Format;
use tool_common::doctor::{self, DaemonOptions};
use tool_common::tool::Exit;

pub(super) fn run(socket: &Path, format: Format, quorum: Result<QuorumView, String>) -> Exit {
    let (socket, places) = (daemon_socket(socket), Places::default());
    let daemon = Source::at(&socket);
    doctor::run("qdevice-doctor", format, || {
        let settings = DaemonOptions::of(daemon, DAEMON).settings();
        let mut findings = examine(&Situation::read(&places, daemon, quorum), &settings);
        findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
        findings
    })
}

/// Returns the socket that the daemon is configured to use, unless the command line names one.
pub(crate) fn daemon_socket(given: &Path) -> PathBuf {
    doctor::socket(given, DAEMON, |it: QdeviceSettings| it.local_socket_file)
}

/// Runs all checks.
fn examine(situation: &Situation<'_>, settings: &QdeviceSettings) -> Vec<Finding> {
    let conf = match &situation.conf {
        Ok(conf) => conf,
        Err(unreadable) => return vec![unreadable.clone()],
    };
    let places = situation.places;
    let syntax = conf::check_syntax(conf, (places.corosync_test)(&conf.bytes()), places.edit());
    let corosync = situation.corosync_problem();
    // All other findings would follow from these, and their fixes would start a node that must not start like this.
    for cause in syntax.iter().chain(&corosync) {
        if [Code::NotANode, Code::ConfOutdated].contains(&cause.code) {
            return vec![cause.clone()];
        }
    }
    let mut causes = Vec::from_iter(syntax);
    if conf.fault().is_none() {
        causes.extend(check_configuration(
            situation,
            conf,
            settings,
            worst(&causes),
        ));
    }
    causes.extend(corosync);
    let mut findings = with_state(situation, causes);
    findings.extend(situation.outdated_nodes());
    // A missing node or arbiter has a finding of its own.
    if !findings.iter().any(explains_lack_of_redundancy) {
        findings.extend(redundancy::check(situation, conf));
    }
    findings
}

fn explains_lack_of_redundancy(finding: &Finding) -> bool {
    let causes = [
        Code::ArbiterMissing,
        Code::ConfConflict,
        Code::NoDevice,
        Code::NodeApart,
        Code::NodeMissing,
        Code::NoRedundancy,
        Code::Waiting,
    ];
    finding.severity == Severity::Error || causes.contains(&finding.code)
}

/// Adds the state of the node to the results of the other checks. Leaves it out where one of them says more.
fn with_state(situation: &Situation<'_>, mut causes: Vec<Finding>) -> Vec<Finding> {
    let Some(report) = situation.report_of_listed_nodes() else {
        if let Err(fault) = &situation.report {
            causes.extend(situation.problems_without_report(fault));
        }
        return causes;
    };
    let mut health = judge(&report, situation.quorum.as_ref().ok()).finding;
    if health.severity == Severity::Ok {
        causes.push(health);
        causes.extend(report.agreement.map(|agreement| {
            Finding::ok(format!(
                "All nodes count the vote of {}",
                agreement.servers.join(", ")
            ))
        }));
        return causes;
    }
    let is_link = [Code::NoArbiter, Code::ArbiterMissing].contains(&health.code);
    match causes.iter().find(|cause| prevents_connection(cause)) {
        Some(_) if is_link && report.quorate => return causes,
        // The daemon can only guess that the server is down.
        Some(cause) if is_link && cause.code != Code::ServerUnreachable => {
            health.remedy.clone_from(&cause.remedy);
        }
        Some(_) | None => {}
    }
    causes.insert(0, health);
    causes
}

fn prevents_connection(finding: &Finding) -> bool {
    let codes = [
        Code::Clock,
        Code::ClusterCertificateExpiry,
        Code::DatabaseUnusable,
        Code::NameUnresolved,
        Code::NoCertificate,
        Code::NoDatabase,
        Code::NoRoute,
        Code::NotQnetd,
        Code::RestartDaemon,
        Code::ServerUnreachable,
        Code::TlsFailed,
        Code::TlsOff,
        Code::TlsStalls,
        Code::WeakKey,
        Code::WrongCertificate,
    ];
    finding.severity == Severity::Error && codes.contains(&finding.code)
}

/// Checks the device in corosync.conf, and everything that it names. `syntax` is the result of the check of the file's syntax.
fn check_configuration(
    situation: &Situation<'_>,
    conf: &CorosyncConf,
    settings: &QdeviceSettings,
    syntax: Severity,
) -> Vec<Finding> {
    let (places, edit) = (situation.places, situation.places.edit());
    let file = places.conf.display().to_string();
    let cmap = cmap_of(conf);
    let config = match ClientConfig::from_cmap(&cmap, settings) {
        Ok(config) => config,
        Err(ConfigFault::NoModel) => {
            return vec![new_device::check(
                &file,
                conf,
                situation.quorum.as_ref().ok(),
                edit,
            )];
        }
        Err(fault) => {
            let remedy =
                edit.remedy_for_device("correct this value (corosync-qdevice(8) lists all keys)");
            return vec![Finding::error(
                Code::ConfValue,
                format!("{file}: {fault}"),
                remedy,
            )];
        }
    };
    let mut findings = check_values(situation, conf, &config);
    if worst(&findings).max(syntax) != Severity::Error {
        let (name, host) = (&config.cluster_name, config.host.escape_debug());
        let text = format!(
            "{file} is valid: cluster \"{name}\", server {host}:{}",
            config.port
        );
        findings.insert(0, Finding::ok(text));
    }
    findings.extend(sbd::check(places, conf, &config));
    findings.extend(situation.check_boot());
    let last_run = situation.heuristics.as_ref();
    findings.extend(commands::check(&config, settings, last_run, edit));
    findings.extend(doctor::check_hooks(settings.event_hook.as_ref()));
    if edit == Edit::Proxmox {
        findings.extend(proxmox::check_lines(conf));
        findings.extend(proxmox::check_hooks(settings.event_hook.as_ref()));
    }
    let (program, database) = (&places.certificate_program, &settings.net_nss_db_dir);
    let mut network = reach::network(&config, &cmap, program, database, edit);
    if let Ok(report) = &situation.report {
        if works_without_tls(report) {
            let unused = [
                Code::NoDatabase,
                Code::NoCertificate,
                Code::DatabaseUnusable,
            ];
            for finding in network.iter_mut().filter(|one| unused.contains(&one.code)) {
                finding.severity = Severity::Warning;
            }
        }
        network.extend(running::old_settings(report, &config));
        let view = situation.quorum.as_ref().ok();
        if let Some(ring_ms) = view.and_then(|view| Some(view.token_ms? + view.consensus_ms?)) {
            network.extend(timing::check_c_nodes(report, ring_ms, edit));
        }
    }
    findings.extend(network);
    findings
}

/// Checks the values in corosync.conf against each other and against the running votequorum.
fn check_values(
    situation: &Situation<'_>,
    conf: &CorosyncConf,
    config: &ClientConfig,
) -> Vec<Finding> {
    let edit = situation.places.edit();
    let mut findings = conf::check_conflicts(conf, edit);
    for notice in &config.notices {
        let remedy = edit.remedy_for_device("correct this value");
        findings.push(Finding::warning(
            Code::ConfValue,
            notice.to_string(),
            remedy,
        ));
    }
    if let Ok(view) = &situation.quorum {
        let loaded_nodes = situation
            .report
            .as_ref()
            .ok()
            .map(|report| report.configured.len());
        findings.extend(quorum::check_state(view, edit));
        findings.extend(loaded::check(conf, view, loaded_nodes));
    }
    findings.extend(combinations::check(config));
    findings.extend(timing::check(config, edit));
    findings
}

/// Whether every server is connected without TLS, so that no certificate is in use.
fn works_without_tls(report: &DeviceReport) -> bool {
    let servers = report.all_servers();
    servers
        .iter()
        .all(|server| server.link.protection == Some(Protection::Plain))
}

/// Returns the names of the nodes in corosync.conf. Empty if it cannot be read.
pub(super) fn node_names(places: &Places) -> NodeNames {
    let bytes = corosync_conf::read(&places.conf).unwrap_or_default();
    client::node_names(&cmap_of(&CorosyncConf::parse(&bytes)))
}

/// Finds settings that make failures worse. Empty if corosync.conf cannot be read.
pub(super) fn risky_settings(places: &Places) -> Vec<Finding> {
    let Ok(bytes) = corosync_conf::read(&places.conf) else {
        return Vec::new();
    };
    let conf = CorosyncConf::parse(&bytes);
    let Ok(config) = ClientConfig::from_cmap(&cmap_of(&conf), &QdeviceSettings::default()) else {
        return Vec::new();
    };
    let mut findings = Vec::from_iter(combinations::check(&config));
    findings.extend(sbd::check(places, &conf, &config));
    findings.retain(|finding| finding.severity != Severity::Ok);
    findings
}
