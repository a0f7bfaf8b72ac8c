//! The command `doctor`: finds problems of the server on this host.
//!
//! ```text
//! daemon        checks that the daemon runs, and its options
//! files         checks that the daemon can use its keys and save its votes
//! firewall      checks that the firewall accepts nodes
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

pub(crate) use clusters::problems;
pub(crate) use daemon::DAEMON;

use corosync_net_certutil::ServerCertificates;
use daemon::{check_daemon, check_tls, listens_on_loopback, split_address};
use libqdevice::base::TlsSupport;
use libqdevice::ipc::QnetdJson;
use libqdevice::report::checks::{Finding, Severity};
use libqdevice::report::{ClusterList, Code, ServerReport};
use libqdevice::server::QnetdSettings;
use std::cmp::Reverse;
use std::fs;
use std::net::{IpAddr, TcpListener};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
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
    let socket = daemon_socket(socket);
    let daemon = Source::at(&socket);
    doctor::run("qnetd-doctor", format, || all_findings(daemon))
}

fn all_findings(daemon: Source<'_>) -> Vec<Finding> {
    let places = Places::of(daemon);
    if let Some(moved) = check_moved(&places.database) {
        return vec![moved];
    }
    let mut findings = Vec::from_iter(doctor::check_settings::<QnetdSettings>(DAEMON));
    findings.extend(examine(&places, daemon));
    if daemon.process().is_some() {
        findings.extend(daemon::check_boot());
        findings.extend(daemon::check_handover(daemon));
        // The daemon has started with a database, so its clusters trust that CA.
        for finding in findings
            .iter_mut()
            .filter(|one| one.code == Code::NoDatabase)
        {
            let new_ca = finding.remedy.take().unwrap_or_default();
            finding.remedy = Some(format!(
                "put the database back. Or, with a backup, stop corosync-qnetd, run corosync-qnetd-tool restore FILE, and \
                 start it again. Without one, all nodes must join again: {new_ca}"
            ));
        }
    }
    findings.extend(doctor::check_option_files("/etc".as_ref(), DAEMON));
    findings
}

/// Returns the worst problem of this server that a failure or a reboot would turn into a lost vote.
pub(crate) fn worst_risk(daemon: Source<'_>) -> Option<Finding> {
    let mut findings = all_findings(daemon);
    let of_clusters = [
        Code::EarlierServer,
        Code::NoQuorum,
        Code::NodeApart,
        Code::Split,
    ];
    let risks = [Code::EarlyHandover, Code::NotEnabled];
    findings.retain(|one| {
        !of_clusters.contains(&one.code)
            && (one.severity == Severity::Error || risks.contains(&one.code))
    });
    findings.into_iter().min_by_key(|one| Reverse(one.severity))
}

/// Finds a server whose keys have moved to another machine. All other fixes would start it again.
fn check_moved(database: &Path) -> Option<Finding> {
    let moved = PathBuf::from(format!("{}.moved", database.display()));
    (moved.exists() && !database.join("cert9.db").exists() && !database.join("cert8.db").exists()).then(|| {
        Finding::error(
            Code::NoDatabase,
            format!("This arbiter has moved to another machine: its keys are in {}", moved.display()),
            "leave this server off. If the move has failed and no other machine runs with these keys, run \
             corosync-qnetd-tool restore FILE with the backup",
        )
    })
}

/// Returns the socket that the daemon is configured to use, unless the command line names one.
pub(crate) fn daemon_socket(given: &Path) -> PathBuf {
    doctor::socket(given, DAEMON, |it: QnetdSettings| it.local_socket_file)
}

/// Runs all checks. Problems that keep the daemon from starting come before the stopped daemon.
fn examine(places: &Places, daemon: Source<'_>) -> Vec<Finding> {
    let reply: Result<ServerReport, Failed> = daemon.ask(&QnetdJson::Status);
    let status = reply.as_ref().ok();
    let user = daemon.user().or_else(|| {
        let home = fs::metadata(places.database.parent()?).ok()?;
        Some((home.uid(), home.gid()))
    });
    let mut findings = Vec::from_iter(status.map(check_tls));
    if status.is_none_or(|status| status.tls != TlsSupport::Unsupported) {
        findings.extend(user.and_then(|user| files::check_access(&places.database, user)));
        findings.extend(check_certificates(places));
    }
    findings.extend(check_clock());
    if let Some(state) = &places.state {
        findings.push(files::check_state(state, user));
    }
    findings.extend(doctor::check_hooks(&places.hooks));
    // A forwarder may have any port.
    if !status.is_some_and(listens_on_loopback) {
        let listen = status.and_then(|status| split_address(&status.listen));
        let port = listen.map_or(places.port, |(_, port)| port);
        findings.extend(firewall::check(port, || has_nodes(daemon)));
    }
    findings.push(check_daemon(&reply, places.port));
    if let Some(status) = status {
        match daemon.ask::<ClusterList>(&QnetdJson::List(None)) {
            Ok(list) => {
                findings.extend(clusters::check(status, &list.clusters));
                // The check of the certificates reports a database that cannot be read.
                if let Ok(owners) = ServerCertificates::at(places.database.clone()).owners() {
                    findings.extend(shared_keys::check(&list.clusters, &owners));
                }
            }
            Err(fault) => findings.push(doctor::without_report(DAEMON, &fault)),
        }
    }
    findings
}

/// Returns the findings of the certificate program. Their fixes use this tool where it has a command.
fn check_certificates(places: &Places) -> Vec<Finding> {
    let database = places.database.to_string_lossy();
    let mut findings = doctor::check_certificates(&places.certificate_program, &database);
    for finding in &mut findings {
        if finding.code == Code::ServerCertificateExpiry {
            finding.remedy = Some("run corosync-qnetd-tool certs renew".to_owned());
        } else if finding.code == Code::ClusterCertificateExpiry {
            finding.remedy = Some(
                "run corosync-qnetd-tool certs renew CLUSTER, and the command that it prints on every node".to_owned(),
            );
        }
    }
    findings
}

/// Whether nodes of other hosts are connected.
fn has_nodes(daemon: Source<'_>) -> bool {
    let Ok(list) = daemon.ask::<ClusterList>(&QnetdJson::List(None)) else {
        return false;
    };
    list.clusters
        .iter()
        .flat_map(|cluster| &cluster.nodes)
        .filter_map(|node| split_address(&node.address)?.0.parse().ok())
        // Only an address of this host can be bound.
        .any(|address: IpAddr| TcpListener::bind((address.to_canonical(), 0)).is_err())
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
