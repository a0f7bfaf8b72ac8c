//! corosync-qdevice on this node. It need not run.

use super::corosync::COROSYNC;
use super::outdated::old_settings;
use super::{Known, known};
use libqdevice::base::NodeId;
use libqdevice::client::{ClientConfig, JOINING_FILE, LastServers, QdeviceSettings, server_names};
use libqdevice::report::{AwaitedFor, DeviceReport, HeuristicsMode};
use qdevice_admin::NodeCertificates;
use qdevice_cli::service::{Service, Start};
use qdevice_system::answer::{Failed, Source, TextRequest};
use qdevice_system::daemon_options::DaemonOptions;
use qdevice_system::deadline::{Question, ask};
use qdevice_system::ipc::{Command, QdeviceJson};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) const QDEVICE: Service = Service("corosync-qdevice");

/// While this file exists, corosync-qdevice-resume.service starts the daemon with corosync, even if
/// it is disabled.
pub(crate) const INTERRUPTED_FILE: &str = "/run/corosync-qdevice/interrupted";

/// Contents of [`JOINING_FILE`] during a change of the arbiters. Any other contents stand for a new
/// device.
pub(crate) const CHANGE_MARKER: &[u8] = b"version 1\nchange\n";

#[derive(Debug, Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each one says whether a file exists"
)]
pub(crate) struct Daemon {
    pub(crate) settings: QdeviceSettings,
    pub(crate) process: Process,
    /// Host and port in the status of a daemon that sends no report.
    pub(crate) arbiter_in_text: Option<(String, u16)>,
    /// Options in the files of the unit that the running daemon does not have.
    pub(crate) pending_options: Option<String>,
    /// When the daemon starts, compared with corosync.
    pub(crate) start: Known<Start>,
    /// Whether [`JOINING_FILE`] exists. A daemon reads it only when it starts.
    pub(crate) has_joining_file: bool,
    /// Whether that file holds back only a change of the arbiters. All nodes then have the device.
    pub(crate) waits_for_change: bool,
    /// Whether the daemon has written the file with the arbiters that gave it the vote.
    pub(crate) has_voted: bool,
    /// The arbiters in that file. The daemon also writes it if it has only met the other nodes.
    pub(crate) stored_arbiters: Vec<String>,
    /// The arbiters that the daemon has used with TLS, and so refuses without it.
    pub(crate) verified_arbiters: BTreeSet<String>,
    /// Whether the nodes have agreed on their arbiters, so that they change them together.
    pub(crate) has_agreement: bool,
    /// See [`INTERRUPTED_FILE`].
    pub(crate) is_interrupted: bool,
    pub(crate) has_certificates: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Process {
    Stopped,
    /// The daemon has no socket, but the service manager has started it or will try again.
    Starting,
    /// The daemon sends no report. It may be the C program.
    WithoutReport,
    Running(Box<DeviceReport>),
}

impl Process {
    /// Whether a daemon listens on the socket.
    pub(crate) const fn answers(&self) -> bool {
        matches!(self, Self::WithoutReport | Self::Running(_))
    }
}

/// The questions about the daemon, while they run.
pub(super) struct DaemonQuestions {
    socket: PathBuf,
    state: Question<State>,
    start: Question<anyhow::Result<Start>>,
}

/// The replies of the daemon.
struct State {
    process: Process,
    /// The status of a daemon that sends no report.
    text: Option<String>,
    silence: Option<Failed>,
}

impl State {
    fn read(source: Source<'_>) -> Self {
        let reply: Result<Box<DeviceReport>, Failed> = source.read(&QdeviceJson::Status.line());
        let process = match &reply {
            Ok(report) => Process::Running(report.clone()),
            // Without a service manager, nothing starts the daemon again.
            Err(Failed::Connect(_)) if QDEVICE.is_started().unwrap_or(false) => Process::Starting,
            Err(Failed::Connect(_)) => Process::Stopped,
            Err(_) => Process::WithoutReport,
        };
        let text = if matches!(process, Process::WithoutReport) {
            source.text(&TextRequest::brief(Command::Status)).ok()
        } else {
            None
        };
        Self {
            process,
            text,
            silence: reply.err(),
        }
    }
}

impl Daemon {
    pub(super) fn ask(socket: &Path) -> DaemonQuestions {
        let socket = socket.to_owned();
        DaemonQuestions {
            socket: socket.clone(),
            state: ask(QDEVICE.0, move || State::read(Source::at(&socket))),
            start: ask("the corosync-qdevice unit", || {
                QDEVICE.start_beside(COROSYNC)
            }),
        }
    }

    /// Also returns why the daemon has sent no report. `read_record` reads its `server_file`.
    pub(super) fn look(
        questions: DaemonQuestions,
        read_record: impl FnOnce(&Path) -> LastServers + Send + 'static,
    ) -> (Self, Option<Failed>) {
        let source = Source::at(&questions.socket);
        let settings: QdeviceSettings = DaemonOptions::of(source, QDEVICE.0).settings();
        let file = PathBuf::from(&settings.server_file);
        let stored = ask(&settings.server_file, move || read_record(&file))
            .answer()
            .unwrap_or_default();
        let State {
            process,
            text,
            silence,
        } = questions.state.answer().unwrap_or(State {
            process: Process::WithoutReport,
            text: None,
            silence: Some(Failed::Late),
        });
        let daemon = Self {
            arbiter_in_text: text.as_deref().and_then(arbiter_in),
            has_agreement: keeps_agreement(&process, &stored),
            process,
            pending_options: DaemonOptions::pending(source, QDEVICE.0),
            start: known(questions.start),
            has_joining_file: Path::new(JOINING_FILE).exists(),
            waits_for_change: has_change_marker(),
            has_voted: Path::new(&settings.server_file).exists(),
            stored_arbiters: stored.hosts().map(str::to_owned).collect(),
            verified_arbiters: stored.verified().clone(),
            is_interrupted: Path::new(INTERRUPTED_FILE).exists(),
            has_certificates: certificates(&settings).exist(),
            settings,
        };
        (daemon, silence)
    }

    pub(crate) fn report(&self) -> Option<&DeviceReport> {
        match &self.process {
            Process::Running(report) => Some(report),
            Process::Stopped | Process::Starting | Process::WithoutReport => None,
        }
    }

    /// Whether a daemon runs that does not wait for other nodes to join.
    pub(crate) fn works(&self) -> bool {
        self.report().is_some_and(|report| report.joining.is_none())
    }

    /// Whether this node holds its vote back until the other nodes have joined.
    pub(crate) fn is_joining(&self) -> bool {
        self.has_joining_file && !self.works()
    }

    /// Whether the daemon works, but the next one would wait for the other nodes.
    pub(crate) fn has_unread_wait(&self) -> bool {
        self.has_joining_file && self.works()
    }

    pub(crate) fn certificates(&self) -> NodeCertificates {
        certificates(&self.settings)
    }

    /// Returns the names and the port of the arbiters with which the running daemon has started.
    pub(crate) fn arbiters(&self) -> Option<(Vec<String>, u16)> {
        let Some(report) = self.report() else {
            let (host, port) = self.arbiter_in_text.clone()?;
            return Some((server_names(&host).map(str::to_owned).collect(), port));
        };
        Some((report.configured_arbiters(), report.server.port))
    }

    /// Whether the heuristics of a new daemon can outlast the vote of this one. See "Restarts" in
    /// docs/reference/timing.md.
    pub(crate) fn has_slow_heuristics(&self) -> bool {
        const SLOW_MS: u64 = 4_000;
        self.report().is_some_and(|report| {
            let heuristics = &report.heuristics;
            heuristics.mode != HeuristicsMode::Off && heuristics.sync_timeout_ms >= SLOW_MS
        })
    }

    /// Describes the edits that a restart brings into effect beside the arbiters. The text can
    /// follow "runs".
    pub(crate) fn other_settings(&self, config: &ClientConfig) -> Option<String> {
        let mut settings = old_settings(self.report()?, config);
        settings.retain(|setting| !setting.is_address());
        let mut parts: Vec<String> = settings.iter().map(|one| format!("with {one}")).collect();
        let options = self.pending_options.iter();
        parts.extend(options.map(|options| format!("without the options {options}")));
        (!parts.is_empty()).then(|| parts.join(", and "))
    }

    /// Whether our daemon runs, and has started with the arbiters of these settings.
    pub(crate) fn uses_arbiters(&self, config: &ClientConfig) -> bool {
        self.report().is_some() && !self.has_other_arbiters(config)
    }

    /// Whether these settings have the arbiters of the running daemon, or else those that last gave
    /// this node the vote.
    pub(crate) fn keeps_arbiters(&self, config: &ClientConfig) -> bool {
        match self.arbiters() {
            Some(_) => !self.has_other_arbiters(config),
            None => server_names(&config.host).eq(&self.stored_arbiters),
        }
    }

    /// Whether any daemon runs that has started with other arbiters than those of these settings.
    pub(super) fn has_other_arbiters(&self, config: &ClientConfig) -> bool {
        self.arbiters().is_some_and(|(hosts, port)| {
            let started: BTreeSet<&str> = hosts.iter().map(String::as_str).collect();
            started != server_names(&config.host).collect() || port != config.port
        })
    }
}

/// Finds the arbiter in the status of the C program. An IPv6 address has no brackets there.
fn arbiter_in(status: &str) -> Option<(String, u16)> {
    let address = status
        .lines()
        .find_map(|line| line.strip_prefix("QNetd host:"))?;
    let (host, port) = address.trim().rsplit_once(':')?;
    Some((host.to_owned(), port.parse().ok()?))
}

/// Returns the nodes on which a daemon that waits after `join` has not seen another daemon.
pub(crate) fn not_joined(report: &DeviceReport) -> Vec<NodeId> {
    report.awaited_after_join(&[AwaitedFor::Connection])
}

/// Whether the next daemon will have an agreement. It gets one only from the file, whatever the
/// present daemon reports.
fn keeps_agreement(process: &Process, stored: &LastServers) -> bool {
    let may_have_one = match process {
        Process::Running(report) => report.agreement.is_some(),
        Process::Stopped | Process::Starting => true,
        Process::WithoutReport => false,
    };
    may_have_one && stored.has_agreement()
}

fn certificates(settings: &QdeviceSettings) -> NodeCertificates {
    NodeCertificates::at(PathBuf::from(&settings.net_nss_db_dir))
}

/// Whether a command has begun a wait for the other nodes, because it changes the arbiters.
pub(crate) fn has_change_marker() -> bool {
    fs::read(JOINING_FILE).is_ok_and(|text| text == CHANGE_MARKER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::ClusterName;
    use libqdevice::client::StoredAgreement;
    use libqdevice::report::AgreementReport;
    use libqdevice::wire::Arbiter;

    fn stored(file: &Path, cluster: &ClusterName) -> LastServers {
        crate::site::record::read(file, cluster, None, None)
    }

    #[test]
    fn only_own_stored_agreement_counts() {
        let arbiter = Arbiter {
            host: "a".to_owned(),
            id: Some(5).into(),
        };
        let mut agreed = StoredAgreement::default();
        agreed.agreement.sets.push([arbiter].into());
        let mut servers = LastServers::new(&"old".into());
        servers.agreement = Some(agreed);
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, servers.to_text()).unwrap();
        assert!(stored(file.path(), &"old".into()).has_agreement());
        assert!(!stored(file.path(), &"new".into()).has_agreement());

        // A running daemon may have an agreement that no file holds, as with an empty
        // `server_file`.
        let mut report = crate::fixture::device();
        report.agreement = Some(AgreementReport {
            servers: vec!["a".to_owned()],
            configured: vec!["a".to_owned()],
            is_configured: true,
            awaited: Vec::new(),
        });
        let process = Process::Running(Box::new(report));
        assert!(keeps_agreement(
            &process,
            &stored(file.path(), &"old".into())
        ));
        assert!(!keeps_agreement(
            &process,
            &stored(Path::new(""), &"old".into())
        ));
    }

    #[test]
    fn finds_the_arbiter_in_the_status_of_c() {
        let status = "Cluster name:\t\tc\nQNetd host:\t\t2001:db8::1:5403\nAlgorithm:\t\tLMS\n";
        assert_eq!(arbiter_in(status), Some(("2001:db8::1".to_owned(), 5403)));
    }
}
