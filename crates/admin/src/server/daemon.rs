//! Facts about corosync-qnetd on this machine that matter for a change of its certificates.

use crate::shared::failure::Failure;
use libqdevice::base::Protection;
use libqdevice::report::ClusterList;
use libqdevice::server::QnetdSettings;
use qdevice_health::events::{self, Event, EventKind};
use qdevice_system::answer::Source;
use qdevice_system::daemon_options;
use qdevice_system::daemon_options::DaemonOptions;
use qdevice_system::history::HistoryFile;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use qdevice_system::supervisor::Supervisor;
use std::fs;
use std::path::{Path, PathBuf};

pub(super) const NAME: &str = "corosync-qnetd";

/// corosync-qnetd as it runs, or as its unit would start it.
#[derive(Debug)]
pub struct Daemon {
    socket: PathBuf,
    pub database: PathBuf,
    pub(super) settings: QnetdSettings,
}

impl Daemon {
    pub fn find() -> Self {
        let socket =
            daemon_options::qnetd_socket(QnetdSettings::default().local_socket_file.as_ref());
        let options = DaemonOptions::of(Source::at(&socket), NAME);
        let settings: QnetdSettings = options.settings();
        Self {
            socket,
            database: settings.nss_db_dir.clone().into(),
            settings,
        }
    }

    pub fn source(&self) -> Source<'_> {
        Source::at(&self.socket)
    }

    /// Whether the daemon has its database in `dir`, possibly by another path.
    pub fn uses(&self, dir: &Path) -> bool {
        is_same_dir(dir, &self.database)
    }
}

pub fn is_same_dir(one: &Path, other: &Path) -> bool {
    let paths = (fs::canonicalize(one), fs::canonicalize(other));
    one == other || matches!(paths, (Ok(one), Ok(other)) if one == other)
}

/// Adds an event about certificates to the daemon's history, if `dir` is its database. There is one
/// event for each cluster name and description in `certificates`.
///
/// A failure costs only history, so it is ignored.
pub(super) fn record(dir: &Path, kind: &EventKind, certificates: &[(Option<&str>, &str)]) {
    let daemon = Daemon::find();
    let file = HistoryFile::beside(&daemon.settings.state_file, events::Source::Qnetd);
    let (Some(file), true) = (file, daemon.uses(dir)) else {
        return;
    };
    for (cluster, what) in certificates {
        let _ = file.add(&Event {
            cluster: cluster.map(Into::into),
            text: Some((*what).to_owned()),
            ..kind.clone().into()
        });
    }
}

/// Records in the daemon's history that a cluster has got a certificate for all its nodes.
pub(super) fn record_signing(dir: &Path, cluster: &str) {
    let what = format!("a certificate for cluster \"{cluster}\"");
    record(
        dir,
        &EventKind::CertificateSigned,
        &[(Some(cluster), &what)],
    );
}

/// Returns the command with which an administrator starts or stops the daemon.
pub fn control(action: &str) -> String {
    Supervisor::find().command(action, NAME)
}

/// Fails if the running server has nodes of a CA whose files are missing. With a new CA, it would
/// reject them at their next start.
pub fn check_no_certified_nodes(daemon: Source<'_>) -> Result<(), Failure> {
    // Without a running server of this release, nothing is known of the connections.
    let Ok(list) = daemon.ask::<ClusterList>(&QnetdJson::List(None)) else {
        return Ok(());
    };
    let mut nodes = list.clusters.iter().flat_map(|cluster| &cluster.nodes);
    if nodes.any(|node| node.protection != Protection::Plain) {
        let reason = "This arbiter's certificates are missing, but nodes still use them. With a new CA, these nodes would lose \
            the vote";
        let fix = format!(
            "put the files back. Or run {}, and then corosync-qnetd-tool restore FILE. If you have no backup, stop the arbiter, \
             run this command again, and have every node of every cluster join again",
            control("stop")
        );
        return Err(Problem::by_hand(reason, fix).into());
    }
    Ok(())
}
