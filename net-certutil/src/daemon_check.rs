//! Compares the database of an operation with that of corosync-qnetd on this machine.

use crate::server_operation::ServerOperation;
use libqdevice::base::shell_word;
use qdevice_admin::Env;
use qdevice_admin::server::daemon::{Daemon, check_no_certified_nodes};
use qdevice_admin::shared::failure::Failure;
use qdevice_pki::certs::{Database, Side};
use qdevice_system::daemon_options::qnetd::NAME;
use qdevice_system::problem::Problem;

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
