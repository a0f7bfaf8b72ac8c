//! The steps that several commands need in order to prepare and start the arbiter.

use anyhow::{Result, bail};
use qdevice_admin::{ArbiterSite, ServerCertificates};
use qdevice_cli::change::Change;
use qdevice_cli::service::Service;
use qdevice_system::problem::Problem;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;

pub(crate) const QNETD: Service = Service("corosync-qnetd");

/// Returns the certificates of the arbiter. Fails if the caller may not read them.
pub(crate) fn certificates(site: &ArbiterSite) -> Result<ServerCertificates<'_>> {
    let entries = site.database.read_dir();
    if entries.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        let reason = format!("Cannot read {}: permission denied", site.database.display());
        bail!(Problem::by_hand(reason, "run this command as root"));
    }
    Ok(ServerCertificates::of(site))
}

/// Creates the directory above the database if it is missing, as the package does. A new database
/// gets its owner.
pub(crate) fn create_dir(site: &ArbiterSite, change: &mut Change) -> Result<()> {
    let above = site.database.parent();
    let Some(dir) = above.filter(|dir| dir.is_absolute() && !dir.exists()) else {
        return Ok(());
    };
    if let Some(user) = QNETD.user() {
        let action = format!("Create {} for the daemon's user", dir.display());
        change.step(&action, || Ok(create_dir_for(dir, user)?))?;
    }
    Ok(())
}

/// Warns if the list of revoked certificates is damaged.
pub(crate) fn check_revocations(site: &ArbiterSite, change: &mut Change) {
    if let Some(warning) = ServerCertificates::of(site).fault_of_revocations() {
        change.note(&warning);
    }
}

/// Starts the service, and checks that the server answers.
pub(crate) fn start(site: &ArbiterSite, change: &mut Change) -> Result<()> {
    QNETD.start(change)?;
    if !change.is_dry_run() && !site.is_running() {
        let socket = site.daemon().socket().display();
        let reason = format!("corosync-qnetd is not responding on {socket}");
        bail!(Problem::by_hand(reason, "run corosync-qnetd-tool doctor"));
    }
    Ok(())
}

fn create_dir_for(dir: &Path, (user, group): (u32, u32)) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    fs::set_permissions(dir, Permissions::from_mode(0o770))?;
    chown(dir, Some(user), Some(group))
}
