//! The diagnosis: one function from the site to the findings and the verdict.
//!
//! `doctor` shows all findings, `status` the verdict and the worst finding, `forecast` the rows
//! behind the verdict, and `metrics` the verdict alone. `wait --safe` repeats the diagnosis of
//! `status` until the verdict allows a reboot.
//!
//! ```text
//! look          fills the situation: the site, and further facts
//! reach         connects to the arbiters, and checks the certificates
//! routes        finds the gateways to the arbiters
//! commands      checks the heuristics commands
//! ──────────── pure from here down, except the check of the hooks in proxmox
//! situation     the value that all rules read
//! conf          checks corosync.conf
//! corosync      finds out why corosync does not run
//! timing        compares the timeouts with each other
//! sbd           finds an sbd that would reset a healthy node, or keep one from rejoining
//! combinations  finds clusters that a quorum device harms
//! machines      finds arbiters that fail together with a node
//! quorum        finds dangerous states of votequorum, and explains a missing quorum if the daemon cannot
//! loaded        compares the running votequorum with corosync.conf
//! new_device    says whether the cluster needs a quorum device, and how to add one
//! proxmox       finds what Proxmox VE cannot read, would delete or would overwrite
//! running       compares the settings of the daemon with corosync.conf
//! state         adds the state of the daemon and its vote
//! hosts         finds nodes and arbiters that do not do their part at present
//! harm          the parts of a verdict, and their sentences
//! rows          predicts the effect of each single failure
//! verdict       says which failures the cluster survives, and whether it can spare a host
//! pacemaker     finds settings of Pacemaker that defeat the vote
//! fixes         lets the planner and the judge of a command review each fix that names it, or that takes its steps by hand
//! ```

mod combinations;
mod commands;
mod conf;
mod corosync;
mod fixes;
mod harm;
mod hosts;
mod loaded;
mod look;
mod machines;
mod new_device;
mod pacemaker;
mod proxmox;
mod quorum;
mod reach;
mod routes;
mod rows;
mod running;
mod sbd;
mod situation;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod timing;
mod verdict;

pub(crate) use hosts::nodes_without_vote;
pub(crate) use pacemaker::what_defeats_vote;
pub(crate) use rows::forecast;
pub(crate) use sbd::sbd_start_warning;
pub(crate) use situation::Situation;
pub(crate) use verdict::{Verdict, is_risk};

use crate::site::{CONF, Corosync, RESTORE_DEVICE, Votequorum};
use crate::{timeouts, wait_for_all};
use libqdevice::base::Protection;
use libqdevice::base::phrases::with_port;
use libqdevice::client::{ClientConfig, ConfigFault};
use libqdevice::report::{Code, DeviceReport, Severity};
use qdevice_admin::NodeCertificates;
use qdevice_cli::doctor;
use qdevice_cli::tool::Exit;
use qdevice_health::checks::{Finding, worst};
use qdevice_health::fix::by_hand;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::corosync_conf::file::TestResult;
use qdevice_system::daemon_options;
use qdevice_system::{Format, deadline};
use std::cmp::Reverse;
use std::path::Path;

const DAEMON: &str = "corosync-qdevice";

pub(super) fn run(socket: &Path, format: Format, votequorum: Votequorum) -> Exit {
    doctor::run("qdevice-doctor", format, || {
        let mut situation = deadline::within(deadline::DOCTOR_FIRST_PART, || {
            Situation::look(&daemon_options::qdevice_socket(socket), votequorum)
        });
        situation.test_network(NodeCertificates::check);
        let Diagnosis { findings, verdict } = diagnose(&situation);
        // A good verdict is among the findings.
        match verdict.survives {
            Some(true) => (findings, Vec::new()),
            Some(false) | None => (findings, verdict.sentences),
        }
    })
}

/// The output that a quick diagnosis is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Status,
    /// Always waits for the name servers.
    Forecast,
    Verdict,
}

/// Diagnoses this node without test connections. They would fill the log of the arbiter if a timer
/// made them.
///
/// It checks names and certificates only before it would call the cluster safe, or to explain a
/// failure of TLS.
pub(crate) fn diagnose_quickly(
    socket: &Path,
    votequorum: Votequorum,
    purpose: Purpose,
) -> (Situation, Diagnosis) {
    let mut situation = Situation::look(socket, votequorum);
    situation.is_quorum_shown = purpose == Purpose::Status;
    if diagnose(&situation).seems_safe() || situation.fails_only_at_tls() {
        situation.test_without_connecting();
    } else if purpose == Purpose::Forecast {
        situation.look_up_names();
    }
    let diagnosis = diagnose(&situation);
    (situation, diagnosis)
}

/// Makes the diagnosis of `status`. If it allows a reboot, the latest votes must confirm that.
pub(crate) fn diagnose_before_reboot(socket: &Path, votequorum: Votequorum) -> Diagnosis {
    let (mut situation, diagnosis) = diagnose_quickly(socket, votequorum, Purpose::Verdict);
    if diagnosis.verdict.can_spare_host != Some(true) {
        return diagnosis;
    }
    situation.refresh_votes(socket, votequorum);
    diagnose(&situation)
}

#[derive(Debug, Clone)]
pub(crate) struct Diagnosis {
    /// The most urgent one comes first.
    pub(crate) findings: Vec<Finding>,
    pub(crate) verdict: Verdict,
}

impl Diagnosis {
    pub(crate) fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings
            .iter()
            .filter(|one| one.severity != Severity::Ok)
    }

    /// Whether only names and certificates could still show that the cluster is not safe, and no
    /// arbiter is missing.
    pub(crate) fn seems_safe(&self) -> bool {
        let is_lost = |finding: &Finding| finding.code == Code::ArbiterMissing;
        self.verdict.survives_loss_of_host && !self.problems().any(is_lost)
    }

    /// Returns what `status` says about a cluster that cannot spare a host. Empty if it can.
    pub(crate) fn reasons_against_reboot(&self) -> Vec<String> {
        let verdict = &self.verdict;
        let mut reasons = verdict.missing.clone();
        match verdict.can_spare_host {
            Some(true) => {}
            None => reasons.extend(verdict.unchecked.clone()),
            Some(false) if verdict.survives_loss_of_host => {}
            Some(false) => {
                reasons.extend(verdict.sentences.clone());
                reasons.extend(self.problems().next().map(doctor::with_fix));
                // Neither corosync nor the daemon answers, and nothing says why.
                if reasons.is_empty() {
                    reasons.push("It is unknown whether this node is quorate".to_owned());
                }
            }
        }
        reasons
    }
}

/// Runs all rules.
pub(crate) fn diagnose(situation: &Situation) -> Diagnosis {
    let mut findings = findings(situation);
    findings.extend(situation.late.clone());
    let verdict = Verdict::of(situation, &findings);
    findings.extend(verdict.finding(situation, &findings));
    let mut unreachable = findings.clone();
    unreachable.retain(|one| one.code == Code::ServerUnreachable);
    for finding in &mut findings {
        fixes::review(&situation.site, &unreachable, finding);
    }
    state::drop_repeated_arbiters(situation, &mut findings);
    // Within these groups, the order of the checks stays: causes before effects.
    findings.sort_by_key(|one| {
        let concerns_quorum = verdict::explains_fatal_failure(one) || is_risk(one);
        Reverse((one.severity, concerns_quorum, !doctor::is_unchecked(one)))
    });
    Diagnosis { findings, verdict }
}

fn findings(situation: &Situation) -> Vec<Finding> {
    // The fixes of all other findings would start a node that must not start like this.
    if let Some(masked) = corosync::check_masked(situation) {
        return vec![masked];
    }
    let conf = match &situation.file {
        Ok(conf) => conf,
        Err(unreadable) => {
            let mut findings = vec![unreadable.clone()];
            if situation.report().is_some() {
                state::add(situation, &mut findings);
            }
            return findings;
        }
    };
    let machine = &situation.machine;
    let syntax = conf::check_syntax(conf, machine.corosync_test.clone(), situation.edit());
    let corosync = corosync::check(situation);
    for cause in syntax.iter().chain(&corosync) {
        if [Code::NotANode, Code::ConfOutdated].contains(&cause.code) {
            return vec![cause.clone()];
        }
    }
    let mut findings = Vec::from_iter(syntax);
    // Any other fix could change the file that Proxmox VE is going to overwrite.
    findings.extend(proxmox::check_copy(situation));
    match situation.config() {
        Some(Ok(config)) => {
            let syntax = worst(&findings);
            findings.extend(check_device(situation, conf, &config, syntax));
        }
        Some(Err(ConfigFault::NoModel)) => {
            findings.extend(new_device::check_votes(conf, situation.edit()));
            if !situation.has_device() {
                let running = situation.corosync();
                findings.extend(running.and_then(|it| loaded::check_identity(conf, it)));
                findings.extend(state::check_boot(situation));
            }
            findings.push(check_missing_device(situation, conf));
        }
        Some(Err(_)) if situation.lacks_node_ids() => {}
        Some(Err(fault)) => findings.push(Finding::error(
            Code::ConfValue,
            format!("{CONF}: {fault}"),
            situation
                .edit()
                .remedy_for_device("correct this value (corosync-qdevice(8) lists all keys)"),
        )),
        None => {}
    }
    let is_explained = worst(&findings) == Severity::Error || situation.late.is_some();
    if let (Err(unknown), false) = (&situation.site.conf, is_explained) {
        findings.push(if machine.is_root {
            Finding::warning(Code::CheckFailed, &unknown.reason, unknown.fix.clone())
        } else {
            doctor::no_permission("the shared corosync.conf")
        });
    }
    findings.extend(machine.file_tests.iter().cloned());
    findings.extend(corosync);
    state::add(situation, &mut findings);
    // Starting such a node would fail, so its file comes first.
    findings.splice(..0, corosync::check_absent_nodes(situation));
    findings.splice(..0, corosync::check_own_address(situation));
    findings.extend(corosync::check_members(situation));
    findings.extend(corosync::check_node_lists(situation));
    findings.extend(pacemaker::check(situation));
    findings.extend(sbd::check_start(situation));
    findings
}

/// Checks a file without a device. A template may have replaced it while the daemon runs.
fn check_missing_device(situation: &Situation, conf: &CorosyncConf) -> Finding {
    let Some(view) = situation.view() else {
        return new_device::check(conf);
    };
    let mut others = situation.members();
    others.retain(|node| *node != view.node && view.is_device_registered(*node));
    // votequorum expects the votes of a device that any node has loaded, also while its daemon is
    // stopped.
    let expects_device =
        view.device_votes != 0 && u64::from(view.expected_votes) > conf.votes().node_votes();
    let other = match others.first() {
        Some(other) => situation.names().phrase(*other),
        None if expects_device => "another node".to_owned(),
        None => return new_device::check(conf),
    };
    let template = "If the file was generated from a template, add the device to the template too";
    if situation.site.daemon.works() && others.is_empty() && !situation.absent().is_empty() {
        return Finding::error(
            Code::ConfNotLoaded,
            format!("{CONF} no longer contains the quorum device that this node is still using"),
            by_hand(RESTORE_DEVICE).or(template),
        );
    }
    if situation.report().is_none() || others.is_empty() {
        return new_device::beside_device(conf, &other, view.device_votes);
    }
    Finding::error(
        Code::ConfNotLoaded,
        format!(
            "{CONF} no longer contains the quorum device that this node and {other} are still using"
        ),
        by_hand(format!(
            "copy corosync.conf from {other} to this node. If the device is missing from that file too, {RESTORE_DEVICE}. \
             {template}"
        )),
    )
}

/// Checks the device in corosync.conf, and everything that it names. `syntax` is the result of the
/// check of the file's syntax.
fn check_device(
    situation: &Situation,
    conf: &CorosyncConf,
    config: &ClientConfig,
    syntax: Severity,
) -> Vec<Finding> {
    let edit = situation.edit();
    let mut findings = check_values(situation, conf, config);
    let is_untested =
        situation.late.is_some() && situation.machine.corosync_test != TestResult::Accepted;
    if worst(&findings).max(syntax) != Severity::Error && !is_untested {
        let name = &config.cluster_name;
        let server = with_port(&config.host, config.port);
        let text = format!("{CONF} is valid: cluster \"{name}\", arbiter {server}");
        findings.insert(0, Finding::ok(text));
    }
    findings.extend(sbd::check(situation, config));
    findings.extend(state::check_boot(situation));
    if situation.machine.is_proxmox {
        findings.extend(proxmox::check_lines(conf));
    }
    let mut tests = situation.network.tests.clone();
    if situation.report().is_some_and(works_without_tls) {
        let unused = [
            Code::NoDatabase,
            Code::NoCertificate,
            Code::DatabaseUnusable,
        ];
        for finding in tests.iter_mut().filter(|one| unused.contains(&one.code)) {
            finding.severity = Severity::Warning;
        }
    }
    let report = situation.report();
    let mut outdated = report.and_then(|report| running::old_settings(report, config));
    // A restart would end a connection that works.
    if report.is_some_and(DeviceReport::reaches_arbiters)
        && tests.iter().any(state::prevents_connection)
    {
        findings.extend(outdated.take().map(|finding| Finding {
            remedy: Some(by_hand("undo this change to corosync.conf, because the new settings do not work. To keep them, apply \
                the next fix first")),
            ..finding
        }));
    }
    findings.extend(tests);
    findings.extend(outdated);
    findings.extend(state::unread_wait(situation));
    findings.extend(machines::check(situation, config));
    if let Some(report) = report {
        let view = situation.view();
        if let Some(ring_ms) = view.and_then(|view| Some(view.token_ms? + view.consensus_ms?)) {
            findings.extend(timing::check_c_nodes(report, ring_ms, edit));
        }
        let slow_link = view.and_then(|view| timeouts::of_slow_link(report, view));
        findings.extend(slow_link.map(|misfit| timing::warning(misfit, edit)));
    }
    findings
}

/// Checks the values in corosync.conf against each other and against the running votequorum.
fn check_values(situation: &Situation, conf: &CorosyncConf, config: &ClientConfig) -> Vec<Finding> {
    let edit = situation.edit();
    let mut findings = conf::check_conflicts(conf, situation.corosync(), edit);
    for notice in &config.notices {
        let remedy = edit.remedy_for_device("correct this value");
        findings.push(Finding::warning(
            Code::ConfValue,
            notice.to_string(),
            remedy,
        ));
    }
    if let Some(view) = situation.view() {
        let loaded_nodes = situation.report().map(|report| report.configured.len());
        findings.extend(quorum::check_state(view, conf, edit));
        let has_device = situation.corosync().is_none_or(Corosync::has_device);
        findings.extend(loaded::check(conf, view, loaded_nodes, has_device));
        // Another number of nodes also moves their keys.
        if !findings.iter().any(|one| one.code == Code::ConfNotLoaded) {
            let corosync = situation.corosync();
            findings.extend(corosync.and_then(|it| loaded::check_identity(conf, it)));
        }
    }
    findings.extend(combinations::check(config));
    if let Some(file) = situation.conf().map(|it| it.file) {
        findings.extend(wait_for_all::note(conf, file).map(Finding::ok));
    }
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
