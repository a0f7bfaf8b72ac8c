//! The state of the daemon and its vote, and how it relates to the causes that the other checks
//! have found.

use super::fixes::{JOIN, START_DAEMON};
use super::situation::Situation;
use super::{DAEMON, quorum};
use crate::refusal::enrol;
use libqdevice::base::{TlsSupport, shell_word};
use libqdevice::report::{Code, DeviceReport, Severity};
use qdevice_cli::service::Start;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Place, Step, by_hand};
use qdevice_health::judgement::diagnose;

/// Adds the state of the node to the results of the other checks. Leaves it out where one of them
/// says more.
pub(super) fn add(situation: &Situation, findings: &mut Vec<Finding>) {
    match situation.report_of_listed_nodes() {
        None => findings.extend(without_report(situation)),
        Some(report) => {
            let cause = diagnose(&report, situation.view()).finding;
            let health = with_quorum(situation, report.quorate, cause);
            if (health.code, health.severity) == (Code::ArbiterMissing, Severity::Warning) {
                excuse_lost_arbiters(&report, findings);
            }
            // A test connection repeats the daemon's reason for an exclusion.
            findings.retain(|one| one.code != health.code || !health.text.ends_with(&one.text));
            if health.severity == Severity::Ok {
                findings.push(health);
                findings.extend(report.agreement.map(|agreement| {
                    let servers = agreement.servers.join(", ");
                    Finding::ok(format!("All nodes are using the vote of {servers}"))
                }));
            } else if health.code == Code::Joining {
                // Another node can join only after the fixes of the causes.
                findings.push(health);
            } else if let Some(health) = beside_causes(health, report.quorate, findings) {
                findings.insert(0, health);
            }
        }
    }
    if let Some(remedy) = for_replaced_arbiter(situation) {
        let unreachable = [Code::NoArbiter, Code::ServerUnreachable];
        for finding in findings
            .iter_mut()
            .filter(|one| unreachable.contains(&one.code))
        {
            finding.remedy = Some(by_hand(remedy.as_str()));
        }
    }
}

/// Names a missing quorum before its cause.
fn with_quorum(situation: &Situation, is_quorate: bool, mut cause: Finding) -> Finding {
    if !is_quorate && !situation.is_quorum_shown {
        cause.text = format!("No quorum. {}", cause.text);
    }
    cause
}

/// Turns failed test connections into warnings, because the other arbiters suffice. `status` does
/// not make these tests.
fn excuse_lost_arbiters(report: &DeviceReport, findings: &mut [Finding]) {
    let servers = report.all_servers();
    let lost = servers.iter().filter(|one| !one.is_connected()).count();
    let failed = findings
        .iter_mut()
        .filter(|one| one.code == Code::ServerUnreachable);
    for finding in failed.take(lost) {
        finding.severity = Severity::Warning;
    }
}

/// Removes the excused test connections, because the daemon's own finding names the same arbiters.
/// Call it after the review of the fixes, which needs them.
pub(super) fn drop_repeated_arbiters(situation: &Situation, findings: &mut Vec<Finding>) {
    let mut servers = situation
        .report()
        .into_iter()
        .flat_map(DeviceReport::all_servers);
    // An arbiter that rejects this node is reachable, so a failed test may concern another one.
    if !servers.any(|one| !one.is_connected() && one.rejects_node()) {
        findings
            .retain(|one| (one.code, one.severity) != (Code::ServerUnreachable, Severity::Warning));
    }
}

/// Lets a test connection explain a lost arbiter, because the daemon can only guess that it is
/// down.
fn beside_causes(mut health: Finding, is_quorate: bool, causes: &[Finding]) -> Option<Finding> {
    let is_link = [Code::NoArbiter, Code::ArbiterMissing].contains(&health.code);
    match causes.iter().find(|cause| prevents_connection(cause)) {
        Some(_) if is_link && is_quorate => return None,
        Some(cause) if is_link && cause.code != Code::ServerUnreachable => {
            // The name server or the router may be lost for good, together with the arbiter.
            let is_network = [Code::NameUnresolved, Code::NoRoute].contains(&cause.code);
            health.remedy = match (health.remedy, &cause.remedy) {
                (Some(guess), Some(fix)) if is_network => {
                    Some(guess.with_steps(fix.steps().to_vec()))
                }
                _ => cause.remedy.clone(),
            };
        }
        Some(_) | None => {}
    }
    Some(health)
}

pub(super) fn prevents_connection(finding: &Finding) -> bool {
    let codes = [
        Code::CertificateRequired,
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
        Code::TlsDiffers,
        Code::TlsFailed,
        Code::TlsOff,
        Code::TlsStalls,
        Code::WeakKey,
        Code::WrongCertificate,
    ];
    finding.severity == Severity::Error && codes.contains(&finding.code)
}

/// Returns the fix for a node that has reached no arbiter since its start, while other nodes have
/// the vote.
///
/// They may have taken over with another arbiter while this node was down. The earlier one must
/// then stay off.
fn for_replaced_arbiter(situation: &Situation) -> Option<String> {
    let view = situation.view()?;
    let servers = situation.report().map(DeviceReport::all_servers);
    let has_connected = servers.iter().flatten().any(|one| one.link.connects > 0);
    let mut voters = situation.members();
    voters.retain(|node| view.has_vote(*node));
    let other = *voters.first()?;
    if has_connected || voters.contains(&view.node) {
        return None;
    }
    let config = situation.config()?.ok()?;
    let cluster = shell_word(&config.cluster_name.to_text().0);
    let own = config.host.escape_debug();
    let other = situation.names().phrase(other);
    Some(format!(
        "{other} has the vote, so run corosync-qdevice-tool status on {other} to see which arbiter it uses. If that is not \
         {own}, leave {own} off: run corosync-qnetd-tool token {cluster} --add on the arbiter of {other}, then run the printed \
         command on this node. Otherwise run corosync-qnetd-tool doctor on {own}, and repair the network connection to it"
    ))
}

/// Returns what is wrong if the daemon has sent no report: with the daemon itself, then with the
/// quorum.
fn without_report(situation: &Situation) -> Vec<Finding> {
    let view = situation.view();
    let of_quorum = view.and_then(|view| {
        let cause = quorum::without_report(&situation.names(), view, &situation.absent())?;
        Some(with_quorum(situation, view.quorate, cause))
    });
    let (true, Some(silence)) = (situation.has_device(), &situation.silence) else {
        return Vec::from_iter(of_quorum);
    };
    let mut of_daemon = silence.clone();
    if silence.code == Code::DaemonStopped {
        let causes = [removing, not_joined, first_start];
        if let Some(finding) = causes.iter().find_map(|cause| cause(situation)) {
            of_daemon = finding;
        } else if let Some(view) = view.filter(|view| !view.quorate) {
            let cause = format!("{DAEMON} is not running");
            let stopped = quorum::no_quorum(Code::DaemonStopped, view, &cause, START_DAEMON.into());
            return vec![with_quorum(situation, view.quorate, stopped)];
        }
    }
    [of_daemon].into_iter().chain(of_quorum).collect()
}

/// Finds a daemon that the first round of `remove` has disabled. Starting it would bring no vote.
fn removing(situation: &Situation) -> Option<Finding> {
    let daemon = &situation.site.daemon;
    // Only `remove` holds back the vote of a daemon that has voted, and disables it.
    let is_held_back = daemon.is_joining() && daemon.has_voted && daemon.start == Ok(Start::ByHand);
    // A `join` has kept a copy of the file.
    (is_held_back && situation.conf()?.before_join.is_none()).then(|| {
        Finding::error(
            Code::DaemonStopped,
            format!("{DAEMON} is not running, because the removal of the device is not finished"),
            Step::Remove,
        )
    })
}

/// Finds a daemon that cannot start, because the device has come with the file of another node.
fn not_joined(situation: &Situation) -> Option<Finding> {
    let config = situation.config()?.ok()?;
    let lacks_certificate = !situation.site.daemon.has_certificates && situation.machine.is_root;
    (lacks_certificate && config.tls == TlsSupport::Required).then(|| {
        Finding::error(
            Code::DaemonStopped,
            format!("{DAEMON} is not running, because this node has not joined its arbiter"),
            enrol(&config, Place::ThisNode),
        )
    })
}

/// Finds the marker of a wait beside a daemon that works, as an interrupted command leaves it.
pub(super) fn unread_wait(situation: &Situation) -> Option<Finding> {
    situation.site.daemon.has_unread_wait().then(|| {
        Finding::warning(
            Code::Joining,
            format!("A previous command did not finish, so {DAEMON} would wait for the other nodes the next time it starts"),
            JOIN,
        )
    })
}

/// Finds a daemon whose plain start could cast the vote beside a node that is quorate without a
/// device.
fn first_start(situation: &Situation) -> Option<Finding> {
    let node = situation.site.node().ok()??;
    (node.lacks_first_wait() && node.corosync.is_some() && node.conf.nodes.len() > 1).then(|| {
        Finding::error(
            Code::DaemonStopped,
            format!("{DAEMON} is not running, and must not vote until all nodes have the device"),
            JOIN,
        )
    })
}

/// Finds a daemon that runs now, but not after a reboot.
pub(super) fn check_boot(situation: &Situation) -> Option<Finding> {
    let daemon = &situation.site.daemon;
    let units = [
        ("corosync", situation.site.is_corosync_masked),
        (
            DAEMON,
            situation.machine.is_daemon_masked && situation.has_device(),
        ),
    ];
    if let Some((unit, _)) = units.into_iter().find(|(_, is_masked)| *is_masked) {
        let text = format!("{unit} is masked, so it cannot start");
        return Some(Finding::error(
            Code::NotEnabled,
            text,
            by_hand(format!("run systemctl unmask {unit}")),
        ));
    }
    if !daemon.process.answers() {
        return None;
    }
    match (&situation.machine.starts_corosync_at_boot, &daemon.start) {
        (Ok(true), Ok(Start::ByHand)) => Some(Finding::warning(
            Code::NotEnabled,
            format!(
                "corosync starts at boot, but {DAEMON} does not, so this node will not have the device's vote after a reboot"
            ),
            JOIN,
        )),
        (Ok(false), _) | (Ok(true), Ok(_)) => None,
        (Err(why), _) | (_, Err(why)) => Some(Finding::warning(
            Code::CheckFailed,
            format!("It is unknown whether {DAEMON} starts at boot: {why}"),
            by_hand(format!("run systemctl is-enabled {DAEMON}")),
        )),
    }
}
