//! The one way to skip a test, or a part of it.
//!
//! ```text
//! if skip::without(&["certutil"]) || skip::without_namespaces() {
//!     return;
//! }
//! ```
//!
//! `cargo test` has no result "skipped" and prints `ok`. So a skip prints the line
//! `skip  TEST: REASON` and appends it to the file `$SKIP_LOG`, which `cargo xtask test` lists at
//! the end. Call these functions in the test's own thread, which has its name.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write as _};
use std::process::Command;
use std::sync::LazyLock;
use std::{env, thread};

const MARK: &str = "skip  ";

/// Variable that names the file of the skips. A test that [repeats](repeat) the skips of a child
/// process removes it from that child's environment.
pub const LOG: &str = "SKIP_LOG";

thread_local! {
    static PRINTED: RefCell<BTreeSet<String>> = RefCell::default();
}

/// Reports the current test as skipped.
pub fn because(reason: impl Display) {
    let reason = reason.to_string().trim().replace('\n', " ");
    let thread = thread::current();
    let name = thread.name().unwrap_or("a test");
    let line = format!("{MARK}{name}: {reason}\n");
    if PRINTED.with_borrow_mut(|lines| lines.insert(line.clone())) {
        // `eprintln!` would be captured.
        let _ = io::stderr().write_all(line.as_bytes());
        record(name, &reason);
    }
}

/// Reports a scenario, a script or a part of one as skipped.
///
/// Fails under nextest without `$SKIP_LOG`, as in the release check, because nextest sees only the
/// exit status and would report the test as passed.
pub fn unless_required(name: &str, reason: &str) -> anyhow::Result<()> {
    eprintln!("{MARK}{name}: {reason}");
    let is_noticed = record(name, reason) || env::var_os("NEXTEST").is_none();
    anyhow::ensure!(is_noticed, "cannot run: {reason}");
    Ok(())
}

/// Appends a skip to the file `$SKIP_LOG`. Returns `false` if that variable is not set.
fn record(name: &str, reason: &str) -> bool {
    let Some(path) = env::var_os(LOG) else {
        return false;
    };
    File::options()
        .append(true)
        .open(path)
        .and_then(|mut log| log.write_all(format!("{name}: {reason}\n").as_bytes()))
        .expect("SKIP_LOG names a writable file");
    true
}

/// Returns the reasons of the skips in the output of a program.
pub fn reasons_in(output: &str) -> impl Iterator<Item = &str> {
    output
        .lines()
        .filter_map(|line| Some(line.split_once(MARK)?.1.split_once(": ")?.1))
}

/// Skips the test if one of these programs or absolute paths is missing. Returns whether it is
/// skipped.
///
/// Add the package to `xtask/src/setup.rs`, so that CI has it.
#[must_use]
pub fn without(files: &[&str]) -> bool {
    let missing = files.iter().find(|file| !is_installed(file));
    missing
        .inspect(|file| because(format!("{file} is not installed")))
        .is_some()
}

/// Returns the `PATH` in which [`without`] looks for programs.
///
/// It includes the `sbin` directories, which Debian leaves out for an ordinary user, so a test
/// needs it to start a program from there.
#[must_use]
pub fn search_path() -> OsString {
    let mut path = env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");
    path
}

/// Skips the test if it may not create namespaces. Returns whether it is skipped.
#[must_use]
pub fn without_namespaces() -> bool {
    unless(may_create_namespaces(), NO_NAMESPACES)
}

/// Skips the test if it may not change users and owners. Returns whether it is skipped.
#[must_use]
pub fn without_root() -> bool {
    unless(rustix::process::geteuid().is_root(), "needs root")
}

/// Reason of [`without_namespaces`].
pub const NO_NAMESPACES: &str = "no permission to create namespaces";

/// Returns whether the machine permits namespaces. Root in a container often may not create them.
#[must_use]
pub fn may_create_namespaces() -> bool {
    static MAY: LazyLock<bool> = LazyLock::new(|| {
        let kinds = ["--mount", "--net", "--pid", "--fork", "--mount-proc"];
        let tried = Command::new("unshare").args(kinds).arg("true").output();
        tried.is_ok_and(|output| output.status.success())
    });
    *MAY
}

/// Reports the skips in the standard error of a child process as skips of the current test.
pub fn repeat(stderr: &str) {
    for reason in reasons_in(stderr) {
        because(reason);
    }
}

fn unless(is_possible: bool, reason: &str) -> bool {
    if !is_possible {
        because(reason);
    }
    !is_possible
}

fn is_installed(file: &str) -> bool {
    // An absolute path replaces the folder.
    env::split_paths(&search_path()).any(|folder| folder.join(file).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_programs_and_paths() {
        assert!(is_installed("sh") && is_installed("/bin/sh"));
        assert!(!is_installed("no-such-program") && !is_installed("/no/sh"));
    }
}
