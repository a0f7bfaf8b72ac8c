//! Installs the required system packages. Only lists them without root or on other systems than
//! Debian.

use crate::run::{Outcome, status_of};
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
}

const fn program(name: &'static str, package: &'static str) -> Need {
    let thing = Thing::Program(name);
    Need { thing, package }
}

/// Packages that the build and the tests need, in this order:
///
/// - build and certificates
/// - real corosync nodes, and comparisons with the C programs
/// - Cockpit pages, completions, manual pages and metrics
/// - packages on a booted machine
pub(crate) const NEEDS: [Need; 28] = [
    program("pkg-config", "pkg-config"),
    Need {
        thing: Thing::Header("openssl/ssl.h"),
        package: "libssl-dev",
    },
    Need {
        thing: Thing::Library("libsoftokn3.so"),
        package: "libnss3",
    },
    program("corosync", "corosync"),
    program("corosync-qnetd", "corosync-qnetd"),
    program("corosync-qdevice", "corosync-qdevice"),
    program("certutil", "libnss3-tools"),
    program("openssl", "openssl"),
    program("ip", "iproute2"),
    program("iptables", "iptables"),
    program("nft", "nftables"),
    program("nsenter", "util-linux"),
    program("dbus-daemon", "dbus-daemon"),
    program("dbus-send", "dbus-bin"),
    program("busctl", "systemd"),
    program("pkcheck", "polkitd"),
    Need {
        thing: Thing::Module("gi"),
        package: "python3-gi",
    },
    Need {
        thing: Thing::Module("dbus"),
        package: "python3-dbus",
    },
    program("chromium", "chromium"),
    program("cockpit-ws", "cockpit-ws"),
    program("cockpit-bridge", "cockpit-bridge"),
    program("zsh", "zsh"),
    program("fish", "fish"),
    program("man", "man-db"),
    program("mandoc", "mandoc"),
    Need {
        thing: Thing::Module("prometheus_client"),
        package: "python3-prometheus-client",
    },
    program("dh", "debhelper"),
    program("mmdebstrap", "mmdebstrap"),
];

/// Programs that call our certificate programs.
pub(crate) const CALLERS: [Need; 2] = [program("pcs", "pcs"), program("crm", "crmsh")];

/// Packages needed to build and test the Debian packages.
pub(crate) const DEB: [Need; 4] = [
    program("mmdebstrap", "mmdebstrap"),
    program("lintian", "lintian"),
    program("dpkg-deb", "dpkg"),
    program("xz", "xz-utils"),
];

/// Packages needed to build and test the rpm packages.
pub(crate) const RPM: [Need; 4] = [
    program("rpmbuild", "rpm"),
    program("rpmlint", "rpmlint"),
    program("mmdebstrap", "mmdebstrap"),
    program("xz", "xz-utils"),
];

/// Packages needed to build a release and to install from it.
pub(crate) const RELEASE: [Need; 4] = [
    program("mmdebstrap", "mmdebstrap"),
    program("gpg", "gnupg"),
    program("python3", "python3"),
    program("xz", "xz-utils"),
];

pub(crate) fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt as _;
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// Installs missing packages, or lists them if it cannot install them. Returns the packages that are still missing.
pub(crate) fn install_or_name(needs: &[Need]) -> Result<Vec<&'static str>, String> {
    let missing = missing(needs);
    if missing.is_empty() {
        return Ok(missing);
    }
    if !is_root() || !Path::new("/usr/bin/apt-get").exists() {
        println!(
            "missing packages; dependent tests are skipped or do not build: {}",
            missing.join(" ")
        );
        println!(
            "install them as root: apt-get install --no-install-recommends {}\n",
            missing.join(" ")
        );
        return Ok(missing);
    }
    println!("==> installing {}", missing.join(" "));
    let _quiet = NoServices::start()?;
    apt(&["update", "-qq"])?;
    let mut words = vec!["install", "-y", "-qq", "--no-install-recommends"];
    words.extend(&missing);
    apt(&words)?;
    Ok(self::missing(needs))
}

fn missing(needs: &[Need]) -> Vec<&'static str> {
    needs
        .iter()
        .filter(|need| !need.thing.is_installed())
        .map(|need| need.package)
        .collect()
}

impl Thing {
    fn is_installed(&self) -> bool {
        match self {
            Self::Program(name) => {
                let path = std::env::var("PATH").unwrap_or_default();
                let path = path + ":/usr/sbin:/sbin:/usr/bin:/bin:/usr/lib/cockpit";
                path.split(':')
                    .any(|folder| Path::new(folder).join(name).is_file())
            }
            Self::Header(name) => in_or_below("/usr/include", name),
            Self::Library(name) => in_or_below("/usr/lib", name) || in_or_below("/usr/lib64", name),
            Self::Module(name) => Path::new("/usr/lib/python3/dist-packages")
                .join(name)
                .is_dir(),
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

fn apt(words: &[&str]) -> Outcome {
    let mut command = Command::new("/usr/bin/apt-get");
    command
        .args(words)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .stdout(std::process::Stdio::null());
    status_of(command, "apt-get")
}

/// Prevents newly installed packages from starting their daemons, until the value is dropped.
///
/// So the tests do not start corosync on this machine. See `policy-rc.d(8)` of invoke-rc.d.
struct NoServices {
    ours: bool,
}

const POLICY: &str = "/usr/sbin/policy-rc.d";

impl NoServices {
    fn start() -> Result<Self, String> {
        use std::os::unix::fs::PermissionsExt as _;
        if Path::new(POLICY).exists() {
            return Ok(Self { ours: false });
        }
        let with_path = |error| format!("{POLICY}: {error}");
        fs::write(POLICY, "#!/bin/sh\nexit 101\n").map_err(with_path)?;
        let guard = Self { ours: true };
        fs::set_permissions(POLICY, fs::Permissions::from_mode(0o755)).map_err(with_path)?;
        Ok(guard)
    }
}

impl Drop for NoServices {
    fn drop(&mut self) {
        if !self.ours {
            return;
        }
        if let Err(error) = fs::remove_file(POLICY) {
            eprintln!(
                "xtask: cannot remove {POLICY}: {error}. Remove it, or new services will not start"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readme_lists_required_packages_in_order() {
        let readme = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../README.md"));
        let readme = readme.unwrap();
        let words: Vec<&str> = readme.split_whitespace().collect();
        let packages = NEEDS.map(|need| need.package).join(" ");
        let sentence = format!("It is: {packages}.");
        assert!(
            words.join(" ").contains(&sentence),
            "write into README.md: {sentence}"
        );
    }

    #[test]
    fn finds_installed_files_only() {
        assert!(Thing::Program("sh").is_installed());
        assert!(!Thing::Program("no-such-program").is_installed());
        assert!(!Thing::Header("no/such/header.h").is_installed());
        assert!(!Thing::Library("libnosuchlibrary.so").is_installed());
    }
}
