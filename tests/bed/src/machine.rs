//! Keeps tests away from a node or an arbiter that is installed on the same machine.

use crate::{bus, namespaces};
use std::path::Path;
use std::process::Command;

/// Returns whether a daemon is ours. The installed one may be, and only the C version rejects
/// `--help`.
#[must_use]
pub fn is_ours(daemon: &Path) -> bool {
    let help = Command::new(daemon).arg("--help").output();
    help.is_ok_and(|output| output.status.success())
}

/// Returns the value of `-S` with which a server, ours or C's, keeps its files and hooks in `dir`
/// and stays off the bus.
#[must_use]
pub fn private_settings(server: &Path, dir: &Path) -> String {
    let dir = dir.display();
    let common = format!("lock_file={dir}/lock,local_socket_file={dir}/socket");
    if is_ours(server) {
        format!("{common},state_file={dir}/state,event_hook={dir}/hooks.d,dbus=off")
    } else {
        common
    }
}

/// Keeps a program off the machine's system bus. A test that has its own `/run` can still offer a
/// bus there.
pub fn hide_bus(command: &mut Command) {
    const ADDRESS: &str = "DBUS_SYSTEM_BUS_ADDRESS";
    if !namespaces::has_own_run() && Path::new(bus::SOCKET).exists() {
        command.env(ADDRESS, "unix:path=/nonexistent");
    } else {
        command.env_remove(ADDRESS);
    }
}
