//! Compares the database of a command with that of corosync-qnetd on this machine.

use crate::server::operation::ServerOperation;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use libqdevice::base::{Protection, shell_word};
use libqdevice::certs::{Database, Side};
use libqdevice::ipc::QnetdJson;
use libqdevice::report::ClusterList;
use libqdevice::server::QnetdSettings;
use std::fs;
use std::path::{Path, PathBuf};
use tool_common::answer::Source;
use tool_common::doctor::{self, DaemonOptions};
use tool_common::problem::Problem;
use tool_common::supervisor::Supervisor;

const NAME: &str = "corosync-qnetd";

/// corosync-qnetd as it runs, or as its unit would start it.
pub(crate) struct Daemon {
    socket: PathBuf,
    database: PathBuf,
}

impl Daemon {
    pub(crate) fn find() -> Self {
        let socket = doctor::qnetd_socket(QnetdSettings::default().local_socket_file.as_ref());
        let options = DaemonOptions::of(Source::at(&socket), NAME);
        let settings: QnetdSettings = options.settings();
        Self {
            socket,
            database: settings.nss_db_dir.into(),
        }
    }

    pub(crate) fn source(&self) -> Source<'_> {
        Source::at(&self.socket)
    }

    /// Whether the daemon has its database in `dir`, possibly by another path.
    pub(crate) fn uses(&self, dir: &Path) -> bool {
        let paths = (fs::canonicalize(dir), fs::canonicalize(&self.database));
        dir == self.database || matches!(paths, (Ok(one), Ok(other)) if one == other)
    }
}

/// Returns the command with which an administrator starts or stops the daemon.
pub(super) fn control(action: &str) -> String {
    Supervisor::find().command(action, NAME)
}

/// Fails if an operation would report success, although it has missed the database of the daemon or
/// locks its nodes out.
pub(crate) fn check_database(env: &Env<'_>, operation: &ServerOperation) -> Result<(), Failure> {
    if matches!(operation, ServerOperation::Init(_)) {
        let daemon = Daemon::find();
        let dir = env.database(Side::Server);
        if daemon.uses(&dir) && Database::files(&dir).is_none() {
            check_no_certified_nodes(daemon.source())?;
        }
    }
    let concerns_daemon = match operation {
        ServerOperation::Move(_) | ServerOperation::Backup(_) | ServerOperation::Restore(_) => true,
        // Their output shows the database, or a node fails with their result.
        ServerOperation::Init(_) | ServerOperation::Sign { .. } | ServerOperation::Bundle(_) => {
            false
        }
    };
    if !concerns_daemon {
        return Ok(());
    }
    let daemon = Daemon::find();
    let dir = env.database(Side::Server);
    let stops_daemon =
        matches!(operation, ServerOperation::Move(_)) && daemon.source().process().is_some();
    if daemon.uses(&dir) || env.database.is_some() && !stops_daemon {
        return Ok(());
    }
    let used = daemon.database.to_string_lossy();
    let dir = dir.display();
    let reason =
        format!("{NAME} uses the database in {used}, not the one in {dir}. Nothing was changed");
    Err(Problem::by_hand(reason, format!("use --database {}", shell_word(&used))).into())
}

/// Fails if the running server has nodes of a CA whose files are missing. With a new CA, it would
/// reject them at their next start.
pub(super) fn check_no_certified_nodes(daemon: Source<'_>) -> Result<(), Failure> {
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
