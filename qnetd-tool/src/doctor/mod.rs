//! The diagnosis of the server on this host, and of its clusters.
//!
//! `doctor` shows all findings, `status` the verdicts and the worst findings, and `metrics` the
//! verdicts.
//!
//! ```text
//! daemon        checks that the daemon runs, and its options
//! files         checks that the daemon can use its keys and save its votes
//! verdict       says whether a cluster keeps the vote of this server if a node fails
//! clusters      finds nodes that fail or keep reconnecting
//! cluster_names finds clusters that share a name, and clusters with two names
//! shared_keys   finds nodes that use the key of another node
//! ```

mod cluster_names;
mod clusters;
mod daemon;
mod files;
mod shared_keys;
mod verdict;

pub(crate) use cluster_names::ip;
pub(crate) use daemon::DAEMON;
pub(crate) use verdict::Verdict;

use crate::service::QNETD;
use daemon::{check_daemon, check_tls};
use libqdevice::base::TlsSupport;
use libqdevice::report::{ClusterList, ClusterReport, Code, LostCluster, ServerReport, Severity};
use qdevice_admin::{ArbiterSite, KnownCluster, ServerCertificates, check_moved, missed_clusters};
use qdevice_cli::doctor;
use qdevice_cli::tool::Exit;
use qdevice_health::checks::{Finding, worst};
use qdevice_health::fix::by_hand;
use qdevice_system::address::is_own_address;
use qdevice_system::answer::{Failed, Source};
use qdevice_system::daemon_options;
use qdevice_system::deadline::{self, Question, ask};
use qdevice_system::ipc::QnetdJson;
use qdevice_system::{Format, program};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

pub(super) fn run(socket: &Path, format: Format) -> Exit {
    doctor::run("qnetd-doctor", format, || {
        let diagnosis = diagnose(socket, Checks::All);
        let of_clusters = diagnosis.clusters.into_iter().flat_map(|one| one.problems);
        let findings = diagnosis.findings.into_iter().chain(of_clusters);
        (findings.chain(diagnosis.late).collect(), Vec::new())
    })
}

#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub(crate) server: Result<ServerReport, Failed>,
    /// All findings that are not the problem of one cluster. Causes come before their effects.
    pub(crate) findings: Vec<Finding>,
    pub(crate) clusters: Vec<ClusterDiagnosis>,
    /// The clusters that the daemon misses, for `status`. Empty if their certificates could not be
    /// read in time.
    pub(crate) missed: BTreeMap<String, KnownCluster>,
    /// Names the sources that did not answer in time.
    pub(crate) late: Option<Finding>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checks {
    All,
    /// Without the clock and the certificates of the clusters. `status` does not show
    /// their findings, and they are slow.
    OfStatus,
}

#[derive(Debug)]
pub(crate) struct ClusterDiagnosis {
    pub(crate) report: ClusterReport,
    pub(crate) verdict: Verdict,
    /// The most urgent one comes first.
    pub(crate) problems: Vec<Finding>,
}

impl ClusterDiagnosis {
    pub(crate) fn of(report: ClusterReport, is_own: fn(IpAddr) -> bool) -> Self {
        let verdict = Verdict::of(&report, is_own);
        Self {
            problems: clusters::problems(&report, &verdict),
            verdict,
            report,
        }
    }
}

impl Diagnosis {
    /// Returns the worst problem of the server that costs a vote: now, or after a failure or a
    /// reboot.
    pub(crate) fn worst_risk(&self) -> Option<&Finding> {
        let risks = [Code::EarlyHandover, Code::NotEnabled, Code::RestartDaemon];
        let findings = self.findings.iter();
        findings
            .filter(|one| one.severity == Severity::Error || risks.contains(&one.code))
            .min_by_key(|one| Reverse(one.severity))
            .or(self.late.as_ref())
    }
}

/// Runs the checks. `socket` is that of the command line.
pub(crate) fn diagnose(socket: &Path, checks: Checks) -> Diagnosis {
    let site = ArbiterSite::read(socket);
    let daemon = site.daemon();
    let reply = match checks {
        Checks::All => deadline::within(deadline::DOCTOR_FIRST_PART, || read(daemon)),
        Checks::OfStatus => read(daemon),
    };
    let (server, reports) = match reply {
        Ok((server, list)) => (Ok(server), list.clusters),
        Err(fault) => (Err(fault), Vec::new()),
    };
    let database = site.database.clone();
    let moved = ask("the database directory", move || check_moved(&database));
    let findings = examine(&site, &server, &reports, checks);
    let findings = match moved.answer().ok().flatten() {
        // All other fixes would start this server again.
        Some(moved) => vec![Finding::error(Code::NoDatabase, moved, by_hand(STAY_OFF))],
        None => findings,
    };
    let missed = match (&server, checks) {
        (Ok(server), Checks::OfStatus) => ask_missed(site, server.lost_clusters.clone()),
        (Ok(_), Checks::All) | (Err(_), _) => BTreeMap::new(),
    };
    Diagnosis {
        server,
        missed,
        findings,
        late: doctor::check_late_sources(),
        clusters: reports
            .into_iter()
            .map(|report| ClusterDiagnosis::of(report, is_own_address))
            .collect(),
    }
}

/// Other checks report a database that is slow or cannot be read.
fn ask_missed(site: ArbiterSite, lost: Vec<LostCluster>) -> BTreeMap<String, KnownCluster> {
    let question = || ask("the revocations", move || missed_clusters(&site, lost)).answer();
    deadline::unlisted(question)
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default()
}

const STAY_OFF: &str = "leave this arbiter off. If the move failed and no other machine is using these keys, run \
    corosync-qnetd-tool restore FILE with the backup";

fn read(daemon: Source<'_>) -> Result<(ServerReport, ClusterList), Failed> {
    Ok((
        daemon.ask(&QnetdJson::Status)?,
        daemon.ask(&QnetdJson::List(None))?,
    ))
}

/// Checks the server. Problems that keep the daemon from starting come before the stopped daemon.
fn examine(
    site: &ArbiterSite,
    reply: &Result<ServerReport, Failed>,
    clusters: &[ClusterReport],
    checks: Checks,
) -> Vec<Finding> {
    let status = reply.as_ref().ok();
    let supervisor = site.supervisor;
    let boot = ask("the corosync-qnetd unit", move || {
        daemon::check_boot(supervisor)
    });
    let copy = site.clone();
    let owners = ask("the certificate list", move || match checks {
        Checks::All => ServerCertificates::of(&copy).owners().ok(),
        Checks::OfStatus => None,
    });
    let of_machine = match checks {
        Checks::All => vec![ask("the clock", || Vec::from_iter(check_clock()))],
        Checks::OfStatus => Vec::new(),
    };
    let of_files = ask_files(site, status, checks);
    // This check may run a program, for which a late answer would leave no time.
    let pending = daemon_options::check_pending_options(site.daemon(), DAEMON);

    let mut findings = Vec::from_iter(boot.answer().ok().flatten());
    findings.extend(daemon_options::check_options(
        DAEMON,
        daemon_options::qnetd::check_options,
    ));
    findings.extend(status.map(|status| check_tls(status, supervisor)));
    for question in of_files.into_iter().chain(of_machine) {
        findings.extend(question.answer().unwrap_or_default());
    }
    // Another check reports an invalid port, and port 0 is never in use.
    let port = site.options.port().unwrap_or(0);
    findings.push(check_daemon(reply, port, supervisor));
    // The check of the certificates reports a database that cannot be read.
    let owners = owners.answer().ok().flatten();
    if let Some(status) = status {
        findings.extend(clusters::check(status, clusters, supervisor));
        if let Some(owners) = owners {
            findings.extend(shared_keys::check(clusters, &owners));
        }
    }
    findings.extend(pending);
    findings.extend(daemon::check_handover(site));
    findings.extend(daemon_options::check_option_files("/etc".as_ref(), DAEMON));
    findings
}

/// Starts the checks of the keys, the saved votes and the hooks.
fn ask_files(
    site: &ArbiterSite,
    status: Option<&ServerReport>,
    checks: Checks,
) -> Vec<Question<Vec<Finding>>> {
    let daemon = site.daemon();
    let running = daemon.user();
    let process = daemon.process();
    let supervisor = site.supervisor;
    let mut questions = Vec::new();
    if status.is_none_or(|status| status.tls != TlsSupport::Unsupported) {
        let site = site.clone();
        questions.push(ask("the certificate database", move || {
            check_keys(&site, running.or_else(|| next_user(&site.database)), checks)
        }));
    }
    let (database, hooks) = (site.database.clone(), site.options.hooks().to_owned());
    if let Some(state) = site.options.state_dir().map(Path::to_owned) {
        questions.push(ask("the state directory", move || {
            let user = running.or_else(|| next_user(&database));
            vec![
                files::check_read_only(&state, process)
                    .unwrap_or_else(|| files::check_state(supervisor, &state, user)),
            ]
        }));
    }
    let socket = daemon.socket().to_owned();
    let (daemon_socket, state_file) = (socket.clone(), site.options.settings.state_file.clone());
    questions.push(ask("the history", move || {
        let source = qdevice_health::events::Source::Qnetd;
        doctor::check_history(source, &state_file, &daemon_socket)
    }));
    questions.push(ask("the hooks directory", move || {
        doctor::check_hooks(&hooks, crate::command_line::NAME, &socket)
    }));
    questions
}

/// Returns the user and group of a daemon that does not run. Without systemd, these are the owners
/// of its directory.
fn next_user(database: &Path) -> Option<(u32, u32)> {
    QNETD.user().or_else(|| {
        let home = fs::metadata(database.parent()?).ok()?;
        Some((home.uid(), home.gid()))
    })
}

fn check_keys(site: &ArbiterSite, user: Option<(u32, u32)>, checks: Checks) -> Vec<Finding> {
    let (supervisor, database) = (site.supervisor, &site.database);
    let mut findings =
        Vec::from_iter(user.and_then(|user| files::check_access(supervisor, database, user)));
    let is_unreadable = worst(&findings) == Severity::Error;
    findings.extend(user.and_then(|user| files::check_tokens(supervisor, database, user)));
    findings.extend(check_certificates(site, checks));
    if is_unreadable {
        // This tool has read the database with other rights than the daemon has.
        findings.retain(|finding| finding.severity != Severity::Ok);
    }
    findings
}

fn check_certificates(site: &ArbiterSite, checks: Checks) -> Vec<Finding> {
    let database = site.database.to_string_lossy();
    let copy = site.clone();
    let checked = match checks {
        // With many clusters this can be late, and the findings about the files must not wait for
        // it.
        Checks::All => ask(&database, move || ServerCertificates::of(&copy).check()).answer(),
        Checks::OfStatus => Ok(ServerCertificates::of(site).check_own_files()),
    };
    doctor::of_certificate_check(checked.unwrap_or_default(), &database)
}

/// Checks that the clock is synchronised. `None` if systemd does not know.
fn check_clock() -> Option<Finding> {
    let asked = ["show", "--property=NTPSynchronized", "--value"];
    let output = program::run("timedatectl", &asked, &[]).ok()?;
    judge_clock(&output.stdout)
}

fn judge_clock(answer: &[u8]) -> Option<Finding> {
    match answer {
        b"yes\n" => Some(Finding::ok("The clock is synchronised")),
        b"no\n" => Some(Finding::warning(
            Code::Clock,
            "The clock is not synchronised. If it is wrong, the nodes and the arbiter will reject each other's certificates",
            by_hand("run timedatectl set-ntp true, or install an NTP client such as chrony"),
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::Severity;

    #[test]
    fn clock_without_ntp_is_a_warning() {
        assert_eq!(judge_clock(b"yes\n").unwrap().severity, Severity::Ok);
        assert_eq!(judge_clock(b"no\n").unwrap().severity, Severity::Warning);
        assert_eq!(judge_clock(b""), None);
    }
}
