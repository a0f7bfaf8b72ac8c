//! Real Pacemaker with fencing on top of a test cluster. Judges a failure by the service, as its
//! users do.
//!
//! The fence agent can only ask the test to end the processes of another test host. Pacemaker
//! cannot reboot the real machine: it lacks the capability, and sysrq and watchdog devices are
//! hidden.

pub mod campaign;
pub mod outage;
pub mod plot;
mod record;
pub mod service;
pub mod systemd;
pub mod writes;

use std::path::Path;

/// Returns one message for each missing requirement, beyond those of every cluster.
#[must_use]
pub fn missing() -> Vec<String> {
    let needed = [
        ("/usr/sbin/pacemakerd", "pacemaker"),
        ("/usr/sbin/cibadmin", "pacemaker-cli-utils"),
        ("/usr/bin/setpriv", "util-linux"),
        ("/lib/systemd/systemd", "systemd"),
    ];
    let mut missing: Vec<String> = needed
        .into_iter()
        .filter(|(path, _)| !Path::new(path).exists())
        .map(|(path, package)| {
            format!("{path} is not installed (install Debian package {package})")
        })
        .collect();
    let file_systems = std::fs::read_to_string("/proc/filesystems").unwrap_or_default();
    if !file_systems.contains("\toverlay\n") {
        missing.push("the kernel has no overlay file system (modprobe overlay)".to_owned());
    }
    if systemd::control_groups().is_none() {
        missing.push("a writable cgroup2 file system is needed".to_owned());
    }
    missing
}
