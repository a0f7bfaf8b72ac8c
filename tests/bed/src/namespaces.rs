//! Runs a test in its own namespaces, isolated from the machine's bus, corosync and processes.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::{host, skip};
use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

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
            empty(&host::HIDDEN);
            empty(&["/etc/corosync"]);
            return true;
        }
        if skip::without_namespaces() || skip::without(self.programs) {
            return false;
        }
        // When unshare dies, the kernel kills everything inside, so no process is left behind.
        let output = Command::new("unshare")
            .args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .args(self.options)
            .arg("--")
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", name, "--nocapture"])
            .env(INSIDE, name)
            // Process ids start at 1 inside, so names made from them would collide in the shared
            // directory.
            .env("TMPDIR", "/run")
            .env_remove("DBUS_SYSTEM_BUS_ADDRESS")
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
