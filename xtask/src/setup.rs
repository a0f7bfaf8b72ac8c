//! Installs the required system packages. Only lists them if it may not install them, or on other
//! systems than Debian.

use crate::machine;
use crate::run::{Outcome, status_of, step};
use std::fs;
use std::path::Path;
use std::process::Command;

/// A required file and the package that contains it.
pub(crate) struct Need {
    thing: Thing,
    package: &'static str,
}

/// File whose presence shows that a package is installed.
enum Thing {
    /// Program that the demo or the tests start.
    Program(&'static str),
    /// C header needed by the build. Its package also has the library.
    Header(&'static str),
    /// Library that our programs load at run time.
    Library(&'static str),
    /// Python module in the directory that Debian uses.
    Module(&'static str),
    /// Any other file, with its whole path.
    File(&'static str),
}

const fn program(name: &'static str, package: &'static str) -> Need {
    let thing = Thing::Program(name);
    Need { thing, package }
}

const fn header(name: &'static str, package: &'static str) -> Need {
    let thing = Thing::Header(name);
    Need { thing, package }
}

const fn library(name: &'static str, package: &'static str) -> Need {
    let thing = Thing::Library(name);
    Need { thing, package }
}

const fn module(name: &'static str, package: &'static str) -> Need {
    let thing = Thing::Module(name);
    Need { thing, package }
}

/// Configuration of the system bus, from which the tests derive their own. `dbus-daemon` does not
/// depend on its package.
const SYSTEM_BUS: Need = Need {
    thing: Thing::File("/usr/share/dbus-1/system.conf"),
    package: "dbus-system-bus-common",
};

/// Packages that the build needs.
pub(crate) const BUILD: &[Need] = &[
    program("pkg-config", "pkg-config"),
    header("openssl/ssl.h", "libssl-dev"),
];

/// Packages that real corosync nodes need, also those of the demo.
pub(crate) const CLUSTER: &[Need] = &[
    program("corosync", "corosync"),
    program("ip", "iproute2"),
    program("iptables", "iptables"),
    program("nsenter", "util-linux"),
];

/// Further packages that the quick tests need. A test that skips without a package needs a line
/// here or below, or CI fails.
const QUICK_TESTS: &[Need] = &[
    library("libsoftokn3.so", "libnss3"),
    program("corosync-qnetd", "corosync-qnetd"),
    program("corosync-qdevice", "corosync-qdevice"),
    program("certutil", "libnss3-tools"),
    program("openssl", "openssl"),
    program("ps", "procps"),
    program("strace", "strace"),
    program("mkfs.exfat", "exfatprogs"),
    program("mount.exfat-fuse", "exfat-fuse"),
    program("nft", "nftables"),
    module("prometheus_client", "python3-prometheus-client"),
];

/// Further packages that the gates and the other tests need.
const OTHER_TESTS: &[Need] = &[
    program("git", "git"),
    program("patch", "patch"),
    program("shellcheck", "shellcheck"),
    program("tsc", "node-typescript"),
    program("dbus-daemon", "dbus-daemon"),
    SYSTEM_BUS,
    program("dbus-send", "dbus-bin"),
    program("busctl", "systemd"),
    program("pkcheck", "polkitd"),
    module("gi", "python3-gi"),
    module("dbus", "python3-dbus"),
    program("chromium", "chromium"),
    program("cockpit-ws", "cockpit-ws"),
    program("cockpit-bridge", "cockpit-bridge"),
    program("zsh", "zsh"),
    program("fish", "fish"),
    program("man", "man-db"),
    program("mandoc", "mandoc"),
    program("dh", "debhelper"),
    program("mmdebstrap", "mmdebstrap"),
    program("pacemakerd", "pacemaker"),
    program("cibadmin", "pacemaker-cli-utils"),
    program("promtool", "prometheus"),
    program("jq", "jq"),
    program("rpmbuild", "rpm"),
];

/// Everything that `cargo xtask test` installs.
pub(crate) const QUICK: [&[Need]; 3] = [BUILD, CLUSTER, QUICK_TESTS];

/// Everything that `cargo xtask test --all` installs.
pub(crate) const ALL: [&[Need]; 4] = [BUILD, CLUSTER, QUICK_TESTS, OTHER_TESTS];

/// Packages that only the fuzzer needs. libFuzzer is written in C++.
pub(crate) const FUZZER: &[Need] = &[program("c++", "g++")];

/// Packages needed to build the Debian packages.
pub(crate) const DEB: &[Need] = &[
    program("git", "git"),
    program("mmdebstrap", "mmdebstrap"),
    program("xz", "xz-utils"),
];

/// Packages that `dist/sign` needs.
pub(crate) const SIGNING: &[Need] = &[
    program("gpg-agent", "gnupg"),
    program("apt-ftparchive", "apt-utils"),
    program("rpmsign", "rpm"),
    program("createrepo_c", "createrepo-c"),
];

/// Further packages needed to test the Debian packages.
pub(crate) const DEB_TRIALS: &[Need] = &[
    program("python3", "python3"),
    program("ip", "iproute2"),
    program("curl", "curl"),
    program("readelf", "binutils"),
    program("rsync", "rsync"),
    program("chromedriver", "chromium-driver"),
];

/// Packages needed to build and test the rpm packages.
pub(crate) const RPM: &[Need] = &[
    program("rpmbuild", "rpm"),
    program("rpmlint", "rpmlint"),
    program("mmdebstrap", "mmdebstrap"),
    program("xz", "xz-utils"),
];

/// Packages needed to run our programs in a network of their own, with certificates and D-Bus.
pub(crate) const RUNNING: &[Need] = &[
    library("libsoftokn3.so", "libnss3"),
    program("dbus-daemon", "dbus-daemon"),
    SYSTEM_BUS,
    program("busctl", "systemd"),
    program("ip", "iproute2"),
];

/// Further packages needed to install from a release.
pub(crate) const RELEASE_TRIALS: &[Need] = &[
    program("python3", "python3"),
    program("readelf", "binutils"),
    program("qemu-aarch64-static", "qemu-user-static"),
    program("tini", "tini"),
];

/// Installs missing packages, or lists them if it cannot install them.
pub(crate) fn install_or_name(needs: &[&[Need]]) -> Outcome {
    let missing = missing(needs);
    if missing.is_empty() {
        return Ok(());
    }
    if !machine::may_install() {
        println!(
            "Packages are missing. On Debian, run as root: apt-get install --no-install-recommends {}\n",
            missing.join(" ")
        );
        return Ok(());
    }
    step(&format!("installing {}", missing.join(" ")), || {
        apt(&["update", "-qq"])?;
        let mut words = vec!["install", "-y", "-qq", "--no-install-recommends"];
        words.push("--no-remove");
        words.extend(&missing);
        apt(&words)
    })
}

/// Installs the pinned version of a tool that Debian lacks, unless the tool is there already.
pub(crate) fn install_tool(root: &Path, name: &str) -> Outcome {
    let mut script = Command::new(root.join("xtask/install-tool"));
    script
        .arg(name)
        .env("CARGO", env!("CARGO"))
        .env("PATH", machine::path());
    status_of(script, &format!("installing {name}"))
}

/// Returns the packages that are not installed.
pub(crate) fn missing(needs: &[&[Need]]) -> Vec<&'static str> {
    needs
        .iter()
        .copied()
        .flatten()
        .filter(|need| !need.thing.is_installed())
        .map(|need| need.package)
        .collect()
}

impl Thing {
    fn is_installed(&self) -> bool {
        match self {
            Self::Program(name) => {
                let path = machine::path() + ":/usr/lib/cockpit";
                path.split(':')
                    .any(|folder| Path::new(folder).join(name).is_file())
            }
            Self::Header(name) => in_or_below("/usr/include", name),
            Self::Library(name) => in_or_below("/usr/lib", name) || in_or_below("/usr/lib64", name),
            Self::Module(name) => Path::new("/usr/lib/python3/dist-packages")
                .join(name)
                .is_dir(),
            Self::File(path) => Path::new(path).is_file(),
        }
    }
}

/// Returns whether a file is in a directory or one level below.
///
/// Debian has a subdirectory for each architecture.
fn in_or_below(folder: &str, name: &str) -> bool {
    let below = fs::read_dir(folder).into_iter().flatten().flatten();
    Path::new(folder).join(name).is_file()
        || below
            .into_iter()
            .any(|entry| entry.path().join(name).is_file())
}

const APT_SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/apt");

/// Runs apt-get so that new packages do not start their daemons.
///
/// Only this run finds the stand-ins for the programs that start services, so an interruption
/// leaves nothing to undo.
fn apt(words: &[&str]) -> Outcome {
    let path = format!("DPkg::Path={APT_SCRIPTS}/no-services:/usr/sbin:/usr/bin:/sbin:/bin");
    let mut command = Command::new("/usr/bin/apt-get");
    command
        .args(["-o", "DPkg::Lock::Timeout=600", "-o", &path])
        .args(words)
        .env("PATH", machine::path())
        .env("DEBIAN_FRONTEND", "noninteractive")
        .stdout(std::process::Stdio::null());
    status_of(command, "apt-get")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_installed_files_only() {
        assert!(Thing::Program("sh").is_installed());
        assert!(!Thing::Program("no-such-program").is_installed());
        assert!(!Thing::Header("no/such/header.h").is_installed());
        assert!(!Thing::Library("libnosuchlibrary.so").is_installed());
    }
}
