//! Servers for tests: the C server and ours.

use crate::skip;
use std::env;
use std::fmt;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// An installed C server to compare with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CServer {
    /// The program.
    pub path: PathBuf,
    /// Version of its package, or `unpackaged`.
    pub version: String,
}

/// Known releases of the C programs, oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// 3.0.3 as released upstream.
    Debian12,
    /// With the fix for CVE-2026-137818: rejects repeated options and a second PREINIT.
    Debian12u1,
}

impl CServer {
    /// Finds the installed C server. Skips the test if there is none.
    ///
    /// The environment variable `C_QNETD` selects another program, and `C_QNETD_VERSION` its
    /// version.
    #[must_use]
    pub fn find() -> Option<Self> {
        if let Some(path) = env::var_os("C_QNETD").map(PathBuf::from) {
            let version = env::var("C_QNETD_VERSION")
                .ok()
                .unwrap_or_else(|| package_version(&path));
            return Some(Self { path, version });
        }
        let places = [
            "/usr/bin/corosync-qnetd",
            "/usr/sbin/corosync-qnetd",
            "/usr/local/bin/corosync-qnetd",
        ];
        let found = places.into_iter().map(PathBuf::from).find(|p| p.is_file());
        if found.is_none() {
            skip::because("corosync-qnetd is not installed");
        }
        found.map(|path| Self {
            version: package_version(&path),
            path,
        })
    }

    /// Returns the release whose behaviour the tests expect: the newest one if the version is
    /// unknown.
    #[must_use]
    pub fn release(&self) -> Release {
        self.known_release().unwrap_or(Release::NEWEST)
    }

    /// Fails if there are differences from the expected behaviour.
    ///
    /// Skips the test instead if the version of the C server is unknown: the differences may be its
    /// own.
    ///
    /// # Panics
    ///
    /// A known release has differences.
    pub fn expect_none(&self, differences: &[String]) {
        let Some(first) = differences.first() else {
            return;
        };
        let (count, text) = (differences.len(), differences.join("\n"));
        let is_known = self.known_release().is_some();
        assert!(!is_known, "{count} differences:\n{text}");
        println!("{text}");
        skip::because(format!(
            "the unknown C server {} has {count} differences from {}, such as {first}",
            self.version,
            Release::NEWEST,
        ));
    }

    fn known_release(&self) -> Option<Release> {
        Release::ALL
            .into_iter()
            .find(|release| release.version() == self.version)
    }
}

impl Release {
    /// All releases, oldest first.
    pub const ALL: [Self; 2] = [Self::Debian12, Self::Debian12u1];
    /// Release whose behaviour our server copies.
    pub const NEWEST: Self = Self::Debian12u1;

    /// Version of the Debian package.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::Debian12 => "3.0.3-1",
            Self::Debian12u1 => "3.0.3-1+deb12u1",
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.version())
    }
}

/// Returns a free port on a loopback address that no other test uses.
///
/// The kernel does not choose it for other sockets, because it is below the range of
/// `ip_local_port_range`. So it is still free when the server starts.
///
/// # Errors
/// No port is free.
pub fn free_address() -> io::Result<SocketAddr> {
    // Process ids are not unique: a test may run in its own namespace.
    let random = RandomState::new().build_hasher().finish().to_be_bytes();
    let [high, middle, low, ..] = random;
    // All of 127/8 is loopback. The machine may use 127.0.
    let address = [127, high.clamp(1, 254), middle, low];
    // A child that another thread is starting keeps the probe open for a moment. So the probe uses
    // the next address, where the same listeners on all addresses are in its way.
    let probe = [127, address[1], middle, low ^ 1];
    let mut ports = 10_000..32_768;
    let port = ports.find(|port| TcpListener::bind(SocketAddr::from((probe, *port))).is_ok());
    Ok(SocketAddr::from((
        address,
        port.ok_or(io::ErrorKind::AddrInUse)?,
    )))
}

/// Writes a state file without votes. A server that starts with it does not wait for old votes to
/// expire.
///
/// # Errors
///
/// The file cannot be written.
pub fn write_clean_state(path: &Path) -> io::Result<()> {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let state = serde_json::json!({
        "version": 3,
        "boot_id": boot_id.trim(),
        // Never too old.
        "saved_at_ms": u64::MAX,
        "clusters": []
    });
    std::fs::write(path, state.to_string())
}

/// Returns the path of one of our programs, for a test of another package.
///
/// # Panics
///
/// The program is missing and cannot be built.
#[must_use]
pub fn ours(name: &str) -> PathBuf {
    build_missing(&[name]);
    build_directory().join(name)
}

/// Builds the programs that do not exist yet, because `cargo test -p PACKAGE` builds only those of
/// that package.
///
/// An existing program is left alone even if it is outdated, since other tests may be about to
/// start it.
///
/// # Panics
///
/// The build fails.
pub fn build_missing(names: &[&str]) {
    static BUILDING: Mutex<()> = Mutex::new(());
    let _turn = BUILDING.lock().expect("no earlier build has failed");
    let directory = build_directory();
    let mut missing = names.to_vec();
    missing.retain(|name| !directory.join(name).is_file());
    if missing.is_empty() {
        return;
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["build", "--locked", "--workspace", "--target-dir"])
        .args(directory.parent())
        .args(missing.iter().flat_map(|name| ["--bin", name]));
    if !directory.ends_with("debug") {
        cargo.arg("--profile").args(directory.file_name());
    }
    let output = cargo.output().expect("cargo starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "Cannot build {missing:?}: {errors}"
    );
}

/// Returns the directory with the programs of the packages, if `$SHIPPED` names them, as it does in
/// the release check.
#[must_use]
pub fn shipped_programs() -> Option<PathBuf> {
    env::var_os("SHIPPED").map(|path| PathBuf::from(path).join("release"))
}

/// Returns the directory of our programs. The running test is in its subdirectory `deps`.
///
/// # Panics
///
/// The caller is not a test program.
#[must_use]
pub fn build_directory() -> PathBuf {
    let test = env::current_exe().expect("the test has a path");
    test.ancestors().nth(2).expect("target directory").into()
}

/// Returns the version of the package that contains `program`. The output of `program -v` does not
/// name the exact release.
fn package_version(program: &Path) -> String {
    let program = program.to_string_lossy();
    let deb = || {
        let owner = output("dpkg-query", &["-S", &program])?;
        let (package, _) = owner.lines().last()?.split_once(':')?;
        output("dpkg-query", &["-W", "-f", "${source:Version}", package])
    };
    let rpm = || output("rpm", &["-qf", "--qf", "%{VERSION}-%{RELEASE}", &program]);
    deb().or_else(rpm).unwrap_or_else(|| "unpackaged".into())
}

/// Returns the standard output of a command, or `None` if it fails or prints nothing.
fn output(command: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(command).args(args).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    (output.status.success() && !text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(version: &str) -> CServer {
        CServer {
            path: "corosync-qnetd".into(),
            version: version.into(),
        }
    }

    #[test]
    fn unknown_version_counts_as_newest() {
        assert_eq!(server("3.0.4-1").release(), Release::NEWEST);
    }

    #[test]
    #[should_panic(expected = "1 differences:\none")]
    fn known_version_fails_on_differences() {
        server("3.0.3-1").expect_none(&["one".into()]);
    }
}
