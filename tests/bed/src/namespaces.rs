//! Runs a program or a test in its own namespaces, isolated from the machine's bus, corosync and
//! processes. The script `enter` creates them.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::skip;
use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

/// Path of the script behind [`enter`], for tests that start a host from a script of their own.
pub const ENTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/enter");

/// A private directory of a host, with the path under which its programs see it.
#[derive(Debug)]
pub enum Mount {
    /// Starts empty and disappears with the host.
    Empty(&'static str),
    /// Is stored in this directory of the real machine.
    Stored(PathBuf, &'static str),
}

/// Returns a command that runs a program in a new mount namespace, and in those that the `options`
/// of `unshare` add.
pub fn enter(options: &[&str], mounts: &[Mount], program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(ENTER);
    command.arg(options.join(" "));
    for mount in mounts {
        match mount {
            Mount::Empty(place) => command.args(["empty", place]),
            Mount::Stored(source, place) => command.arg(source).arg(place),
        };
    }
    command.arg("--").arg(program);
    command
}

/// Like [`enter`], but the program also has its own processes and an empty `/etc/corosync`.
///
/// When the command dies, the kernel kills everything inside, so no process is left behind.
pub fn isolate(options: &[&str], program: impl AsRef<OsStr>) -> Command {
    let options = [
        &["--pid", "--fork", "--kill-child", "--mount-proc"],
        options,
    ]
    .concat();
    let mut command = enter(&options, &[Mount::Empty("/etc/corosync")], program);
    // Process ids start at 1 inside, so names made from them would collide in the shared directory.
    command
        .env("TMPDIR", "/run")
        .env_remove("DBUS_SYSTEM_BUS_ADDRESS");
    command
}

/// Requirements of an isolated test.
#[derive(Debug, Clone, Copy)]
pub struct IsolatedTest<'a> {
    /// Options of `unshare`, in addition to those for mounts and processes.
    pub options: &'a [&'a str],
    /// Required programs. The test is skipped if one is missing.
    pub programs: &'a [&'a str],
}

impl IsolatedTest<'_> {
    /// Returns whether this process runs in the test's own namespaces. If not, runs the test `name`
    /// in them.
    ///
    /// A test must return at once if the result is false. Without namespaces or a required program,
    /// the test is skipped.
    ///
    /// # Panics
    ///
    /// The test fails inside the namespaces.
    #[must_use]
    pub fn is_inside(self, name: &str) -> bool {
        if std::env::var_os(INSIDE).is_some_and(|test| test == name) {
            return true;
        }
        if skip::without_namespaces() || skip::without(self.programs) {
            return false;
        }
        let output = isolate(self.options, std::env::current_exe().unwrap())
            .args(["--exact", name, "--nocapture", "--include-ignored"])
            .env(INSIDE, name)
            .env_remove(skip::LOG)
            .output()
            .unwrap();
        // `print!` is captured: the output appears only if the test fails, and not as the result of
        // another test.
        let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        print!("{out}");
        eprint!("{err}");
        assert!(output.status.success());
        assert!(out.contains("running 1 test"), "no test is named {name}");
        skip::repeat(&err);
        false
    }
}

/// Mounts an empty tmpfs over each of the given directories that exists.
///
/// # Panics
///
/// Mounting fails.
pub fn empty(places: &[&str]) {
    let mount = |words: &[&str]| {
        let status = Command::new("mount").args(words).status().unwrap();
        assert!(status.success(), "mount {words:?}");
    };
    mount(&["--make-rprivate", "/"]);
    for place in places {
        if fs::exists(place).unwrap() {
            mount(&["-t", "tmpfs", "-o", "mode=755", "tmpfs", place]);
        }
    }
    OWN_RUN.fetch_or(places.contains(&"/run"), Ordering::Relaxed);
}

/// Returns whether [`empty`] has hidden the machine's `/run`.
pub(crate) fn has_own_run() -> bool {
    OWN_RUN.load(Ordering::Relaxed)
}

static OWN_RUN: AtomicBool = AtomicBool::new(false);

const INSIDE: &str = "BED_INSIDE";
