//! The diagnosis of the server on this host, and of its clusters.
//!
//! `doctor` shows all findings, `status` the verdicts and the worst findings, and `metrics` the verdicts.
//!
//! ```text
//! daemon        checks that the daemon runs, and its options
//! files         checks that the daemon can use its keys and save its votes
//! firewall      checks that the firewall accepts nodes
//! verdict       says whether a cluster keeps the vote of this server if a node fails
//! clusters      finds nodes that fail or keep reconnecting
//! cluster_names finds clusters that share a name, and clusters with two names
//! shared_keys   finds nodes that use the key of another node
//! ```

mod cluster_names;
mod clusters;
mod daemon;
mod files;
mod firewall;
mod shared_keys;
mod verdict;

pub(crate) use daemon::DAEMON;
pub(crate) use verdict::{Verdict, has_vote};

use corosync_net_certutil::{ServerCertificates, check_moved};
use daemon::{check_daemon, check_tls, listens_on_loopback};
use libqdevice::base::TlsSupport;
use libqdevice::ipc::QnetdJson;
use libqdevice::report::checks::{Finding, Severity};
use libqdevice::report::{ClusterList, ClusterReport, Code, ServerReport};
use libqdevice::server::QnetdSettings;
use std::cmp::Reverse;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tool_common::address::{self, is_own_address};
use tool_common::answer::{Failed, Source};
use tool_common::cli::Format;
use tool_common::doctor::{self, DaemonOptions};
use tool_common::tool::Exit;

/// Directories, program and port that the checks of the server use. Tests use other values.
#[derive(Debug)]
struct Places {
    /// Directory of the NSS database. Its parent belongs to the user of the daemon.
    database: PathBuf,
    /// Directory in which the daemon saves votes. `None` if it does not.
    state: Option<PathBuf>,
    certificate_program: PathBuf,
    /// Directory of the hooks.
    hooks: PathBuf,
    /// Port to check if the daemon is not running.
    port: u16,
}

impl Places {
    /// Returns those that the daemon uses.
    fn of(daemon: Source<'_>) -> Self {
        let options = DaemonOptions::of(daemon, DAEMON);
        let settings: QnetdSettings = options.settings();
        let port = options
            .value('p')
            .and_then(|port| port.to_str()?.parse().ok());
        Self {
            database: settings.nss_db_dir.into(),
            state: Path::new(&settings.state_file).parent().map(Path::to_owned),
            certificate_program: "corosync-qnetd-certutil".into(),
            hooks: settings.event_hook.into(),
            port: port.unwrap_or(5403),
        }
    }
}

pub(super) fn run(socket: &Path, format: Format) -> Exit {
    doctor::run("qnetd-doctor", format, || {
        let diagnosis = diagnose(socket);
        let of_clusters = diagnosis.clusters.into_iter().flat_map(|one| one.problems);
        diagnosis.findings.into_iter().chain(of_clusters).collect()
    })
}

#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub(crate) server: Result<ServerReport, Failed>,
    /// All findings that are not the problem of one cluster. Causes come before their effects.
    pub(crate) findings: Vec<Finding>,
    pub(crate) clusters: Vec<ClusterDiagnosis>,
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
    /// Returns the worst problem of the server that costs a vote: now, or after a failure or a reboot.
    pub(crate) fn worst_risk(&self) -> Option<&Finding> {
        let risks = [Code::EarlyHandover, Code::NotEnabled, Code::RestartDaemon];
        let findings = self.findings.iter();
        findings
            .filter(|one| one.severity == Severity::Error || risks.contains(&one.code))
            .min_by_key(|one| Reverse(one.severity))
    }
}

/// Runs all checks. `socket` is that of the command line.
pub(crate) fn diagnose(socket: &Path) -> Diagnosis {
    let socket = daemon_socket(socket);
    let daemon = Source::at(&socket);
    let places = Places::of(daemon);
    let (server, reports) = match read(daemon) {
        Ok((server, list)) => (Ok(server), list.clusters),
        Err(fault) => (Err(fault), Vec::new()),
    };
    let findings = match check_moved(&places.database) {
        // All other fixes would start this server again.
        Some(moved) => vec![Finding::error(Code::NoDatabase, moved, STAY_OFF)],
        None => examine(&places, daemon, &server, &reports),
    };
    Diagnosis {
        server,
        findings,
        clusters: reports
            .into_iter()
            .map(|report| ClusterDiagnosis::of(report, is_own_address))
            .collect(),
    }
}

const STAY_OFF: &str = "leave this server off. If the move has failed and no other machine runs with these keys, run \
    corosync-qnetd-tool restore FILE with the backup";

fn read(daemon: Source<'_>) -> Result<(ServerReport, ClusterList), Failed> {
    Ok((
        daemon.ask(&QnetdJson::Status)?,
        daemon.ask(&QnetdJson::List(None))?,
    ))
}

/// Returns the socket that the daemon is configured to use, unless the command line names one.
fn daemon_socket(given: &Path) -> PathBuf {
    doctor::socket(given, DAEMON, |it: QnetdSettings| it.local_socket_file)
}

/// Checks the server. Problems that keep the daemon from starting come before the stopped daemon.
fn examine(
    places: &Places,
    daemon: Source<'_>,
    reply: &Result<ServerReport, Failed>,
    clusters: &[ClusterReport],
) -> Vec<Finding> {
    let status = reply.as_ref().ok();
    let user = daemon.user().or_else(|| {
        let home = fs::metadata(places.database.parent()?).ok()?;
        Some((home.uid(), home.gid()))
    });
    let mut findings = Vec::from_iter(daemon::check_boot());
    findings.extend(doctor::check_options(DAEMON, qnetd::check_options));
    findings.extend(status.map(check_tls));
    if status.is_none_or(|status| status.tls != TlsSupport::Unsupported) {
        findings.extend(user.and_then(|user| files::check_access(&places.database, user)));
        findings.extend(user.and_then(|user| files::check_tokens(&places.database, user)));
        findings.extend(check_certificates(places));
    }
    findings.extend(check_clock());
    if let Some(state) = &places.state {
        findings.push(files::check_state(state, user));
    }
    findings.extend(doctor::check_hooks(&places.hooks));
    // A forwarder may have any port.
    if !status.is_some_and(listens_on_loopback) {
        let listen = status.and_then(|status| address::split(&status.listen));
        let port = listen.map_or(places.port, |(_, port)| port);
        let mut nodes = clusters.iter().flat_map(|cluster| &cluster.nodes);
        findings.extend(firewall::check(port, || {
            nodes.any(|node| !verdict::is_local(node, is_own_address))
        }));
    }
    findings.push(check_daemon(reply, places.port));
    if let Some(status) = status {
        findings.extend(clusters::check(status, clusters));
        // The check of the certificates reports a database that cannot be read.
        if let Ok(owners) = ServerCertificates::at(places.database.clone()).owners() {
            findings.extend(shared_keys::check(clusters, &owners));
        }
    }
    findings.extend(doctor::check_pending_options(daemon, DAEMON));
    findings.extend(daemon::check_handover(daemon));
    findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
    findings
}

/// Returns the findings of the certificate program. Their fixes use this tool where it has a command.
fn check_certificates(places: &Places) -> Vec<Finding> {
    let database = places.database.to_string_lossy();
    let mut findings = doctor::check_certificates(&places.certificate_program, &database);
    for finding in &mut findings {
        if finding.code == Code::NoDatabase {
            // The packages create a database, so clusters may trust the CA that is missing.
            let new_ca = finding.remedy.take().unwrap_or_default();
            finding.remedy = Some(format!(
                "put the database back. Or, with a backup, stop corosync-qnetd, run corosync-qnetd-tool restore FILE, and \
                 start it again. Otherwise {new_ca}: all nodes must then join again"
            ));
        } else if finding.code == Code::ServerCertificateExpiry {
            finding.remedy = Some("run corosync-qnetd-tool certs renew".to_owned());
        } else if finding.code == Code::ClusterCertificateExpiry {
            finding.remedy = Some(
                "run corosync-qnetd-tool certs renew CLUSTER, and the command that it prints on every node".to_owned(),
            );
        }
    }
    findings
}

/// Checks that the clock is synchronised. `None` if systemd does not know.
fn check_clock() -> Option<Finding> {
    let asked = ["show", "--property=NTPSynchronized", "--value"];
    let output = Command::new("timedatectl").args(asked).output().ok()?;
    judge_clock(&output.stdout)
}

fn judge_clock(answer: &[u8]) -> Option<Finding> {
    match answer {
        b"yes\n" => Some(Finding::ok("The clock is synchronised")),
        b"no\n" => Some(Finding::warning(
            Code::Clock,
            "The clock is not synchronised: if it is wrong, nodes and server reject each other's certificates",
            "run timedatectl set-ntp true, or install an NTP client such as chrony",
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::checks::Severity;

    #[test]
    fn clock_without_ntp_is_a_warning() {
        assert_eq!(judge_clock(b"yes\n").unwrap().severity, Severity::Ok);
        assert_eq!(judge_clock(b"no\n").unwrap().severity, Severity::Warning);
        assert_eq!(judge_clock(b""), None);
    }
}
