//! Compares the database of an operation with that of corosync-qnetd on this machine.

use crate::server_operation::ServerOperation;
use libqdevice::base::shell_word;
use qdevice_admin::ArbiterSite;
use qdevice_admin::Env;
use qdevice_admin::shared::failure::Failure;
use qdevice_system::daemon_options::qnetd::NAME;
use qdevice_system::problem::Problem;

/// Fails if an operation would report success, although it has missed the database of the daemon or
/// locks its nodes out.
pub(crate) fn check_database(
    env: &Env<'_>,
    site: &ArbiterSite,
    operation: &ServerOperation,
) -> Result<(), Failure> {
    let is_init = matches!(operation, ServerOperation::Init(_));
    if is_init && site.uses_database() && !site.has_database() {
        site.check_no_certified_nodes()?;
    }
    let concerns_daemon = match operation {
        ServerOperation::Move(_) | ServerOperation::Backup(_) | ServerOperation::Restore(_) => true,
        // Their output shows the database, or a node fails with their result.
        ServerOperation::Init(_)
        | ServerOperation::Add(_)
        | ServerOperation::Sign { .. }
        | ServerOperation::Bundle(_) => false,
    };
    if !concerns_daemon {
        return Ok(());
    }
    let stops_daemon = matches!(operation, ServerOperation::Move(_)) && site.is_running();
    if site.uses_database() || env.database.is_some() && !stops_daemon {
        return Ok(());
    }
    let used = site.options.database().to_string_lossy();
    let dir = site.database.display();
    let reason =
        format!("{NAME} uses the database in {used}, not the one in {dir}. Nothing was changed");
    Err(Problem::by_hand(reason, format!("use --database {}", shell_word(&used))).into())
}
