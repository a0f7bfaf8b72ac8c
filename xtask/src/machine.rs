//! Finds out what this machine permits, by trying it. Root in a container may do less than root on
//! a host.

use std::fs::{self, OpenOptions};
use std::path::Path;
use std::process::Command;

/// Returns whether Debian packages can be installed.
pub(crate) fn may_install() -> bool {
    Path::new("/usr/bin/apt-get").exists() && may_write("/var/lib/dpkg/status")
}

/// Returns whether namespaces can be created.
pub(crate) fn may_create_namespaces() -> bool {
    succeeds_in_namespaces("true")
}

/// Returns whether namespaces can be connected and cut apart. Needs `ip` and `iptables`.
pub(crate) fn may_create_networks() -> bool {
    succeeds_in_namespaces(
        "ip link add type bridge && ip link add type veth && iptables -A INPUT -j DROP",
    )
}

/// Returns whether every test may run, also those that boot systemd.
pub(crate) fn permits_everything() -> bool {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let mut groups = mounts.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        (fields.get(2) == Some(&"cgroup2")).then(|| format!("{}/cgroup.procs", fields[1]))
    });
    may_create_namespaces() && groups.next().is_some_and(|file| may_write(&file))
}

/// Returns whether this is a run of CI.
pub(crate) fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|value| value == "true")
}

/// Returns `PATH` with the directories that only root has in it, and with that of `install-tool`.
pub(crate) fn path() -> String {
    const INSTALLED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/tools/bin");
    std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin:/usr/bin:/bin:" + INSTALLED
}

/// Returns whether a program starts and succeeds. Discards its output.
pub(crate) fn succeeds(program: &str, args: &[&str]) -> bool {
    Command::new(program)
        .args(args)
        .env("PATH", path())
        .output()
        .is_ok_and(|output| output.status.success())
}

fn succeeds_in_namespaces(script: &str) -> bool {
    let kinds = ["--mount", "--net", "--pid", "--fork", "--mount-proc"];
    succeeds("unshare", &[&kinds[..], &["sh", "-c", script]].concat())
}

fn may_write(file: &str) -> bool {
    OpenOptions::new().append(true).open(file).is_ok()
}
