//! The arbiter on this machine, whether or not it runs. A command reads it once and passes it down,
//! so that all of its steps concern the same daemon.

use crate::server::options::ArbiterOptions;
use crate::shared::failure::Failure;
use crate::shared::inventory::has_clusters;
use libqdevice::base::{ClusterName, Protection};
use libqdevice::report::ClusterList;
use libqdevice::server::{Memory, QnetdSettings};
use qdevice_health::events::{self, Event, EventKind};
use qdevice_pki::certs::{CertError, Database, SERVER_NICKNAME, moved_database};
use qdevice_system::answer::Source;
use qdevice_system::daemon_options::qnetd::NAME;
use qdevice_system::daemon_options::{DaemonOptions, qnetd_socket};
use qdevice_system::history::HistoryFile;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use qdevice_system::supervisor::Supervisor;
use std::fs;
use std::path::{Path, PathBuf};

/// corosync-qnetd as it runs, or as its unit would start it, and the database that a command works
/// on.
#[derive(Debug, Clone)]
pub struct ArbiterSite {
    socket: PathBuf,
    pub options: ArbiterOptions,
    /// That of the daemon, unless the command line names another one. It need not exist.
    pub database: PathBuf,
    pub supervisor: Supervisor,
}

impl ArbiterSite {
    /// Describes the daemon on the socket that a command line has or implies. This reads none of
    /// the daemon's files, so a stalled disk cannot delay it.
    pub fn read(socket: &Path) -> Self {
        let socket = qnetd_socket(socket);
        let options = ArbiterOptions::of(DaemonOptions::of(Source::at(&socket), NAME));
        Self {
            socket,
            database: options.database().to_owned(),
            options,
            supervisor: Supervisor::find(),
        }
    }

    /// Describes the daemon for a program that has no option for the socket.
    pub fn usual() -> Self {
        Self::read(QnetdSettings::default().local_socket_file.as_ref())
    }

    #[must_use]
    pub fn with_database(self, database: PathBuf) -> Self {
        Self { database, ..self }
    }

    /// Reads the options again, after the daemon has stopped or its options file has changed.
    #[must_use]
    pub fn with_next_options(&self) -> Self {
        Self::read(&self.socket).with_database(self.database.clone())
    }

    pub fn daemon(&self) -> Source<'_> {
        Source::at(&self.socket)
    }

    pub fn is_running(&self) -> bool {
        self.daemon().process().is_some()
    }

    /// Whether the command works on the database of the daemon.
    pub fn uses_database(&self) -> bool {
        self.options.uses(&self.database)
    }

    /// Returns the nicknames of the server's certificates in the database of the command.
    pub(crate) fn nicknames(&self) -> Vec<String> {
        if self.uses_database() {
            self.options.settings.cert_nickname.all().to_vec()
        } else {
            vec![SERVER_NICKNAME.to_owned()]
        }
    }

    /// Returns the command with which an administrator starts or stops the daemon.
    pub fn control(&self, action: &str) -> String {
        self.supervisor.command(action, NAME)
    }

    pub fn has_database(&self) -> bool {
        Database::files(&self.database).is_some()
    }

    /// Whether the state file names a cluster.
    pub fn has_served(&self) -> bool {
        let text = fs::read(&self.options.settings.state_file).unwrap_or_default();
        Memory::from_text(&text).is_ok_and(|memory| memory.has_clusters())
    }

    /// Whether nothing shows that this machine has been a server before.
    pub fn is_new(&self) -> bool {
        !self.has_database() && !self.has_served()
    }

    /// Whether nodes may be waiting for this server. Without TLS, nothing shows that they are not.
    pub fn may_have_nodes(&self) -> Result<bool, CertError> {
        Ok(self.options.is_plain()
            || moved_database(&self.database).is_some()
            || self.has_database() && (self.has_served() || has_clusters(&self.database)?))
    }

    /// Returns the daemon's history. `None` if it keeps none.
    pub fn history(&self) -> Option<HistoryFile> {
        HistoryFile::beside(&self.options.settings.state_file, events::Source::Qnetd)
    }

    /// Adds an event to the daemon's history, unless the command works on another database.
    ///
    /// A failure costs only history, so it is ignored.
    pub fn record(&self, kind: EventKind, cluster: Option<ClusterName>, text: Option<String>) {
        if let (Some(file), true) = (self.history(), self.uses_database()) {
            let _ = file.add(&Event {
                cluster,
                text,
                ..kind.into()
            });
        }
    }

    /// Records in the history that a cluster has got a certificate for all its nodes.
    pub(super) fn record_signing(&self, cluster: &str) {
        let what = format!("a certificate for cluster \"{cluster}\"");
        self.record(
            EventKind::CertificateSigned,
            Some(cluster.into()),
            Some(what),
        );
    }

    /// Fails if the running server has nodes of a CA whose files are missing. With a new CA, it
    /// would reject them at their next start.
    pub fn check_no_certified_nodes(&self) -> Result<(), Failure> {
        // Without a running server of this release, nothing is known of the connections.
        let Ok(list) = self.daemon().ask::<ClusterList>(&QnetdJson::List(None)) else {
            return Ok(());
        };
        let mut nodes = list.clusters.iter().flat_map(|cluster| &cluster.nodes);
        if nodes.any(|node| node.protection != Protection::Plain) {
            let reason = "This arbiter's certificates are missing, but nodes still use them. With a new CA, these nodes would lose \
            the vote";
            let fix = format!(
                "put the files back. Or run {}, and then corosync-qnetd-tool restore FILE. If you have no backup, stop the arbiter, \
             run this command again, and have every node of every cluster join again",
                self.control("stop")
            );
            return Err(Problem::by_hand(reason, fix).into());
        }
        Ok(())
    }
}
