//! Executable scripts for tests.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Writes a file that can be executed immediately.
///
/// A separate process writes it. If the test wrote it, a program that a parallel test starts could
/// inherit the open file. Linux does not execute a file that is open for writing (ETXTBSY).
///
/// # Panics
///
/// The file cannot be written.
pub fn install(path: &Path, mode: u32, text: &str) {
    let mut install = Command::new("install")
        .args(["-m", &format!("{mode:o}"), "/dev/stdin"])
        .arg(path)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = install.stdin.take().unwrap();
    input.write_all(text.as_bytes()).unwrap();
    drop(input);
    assert!(install.wait().unwrap().success(), "{}", path.display());
}

/// Runs the command that a finding of a doctor proposes: `run COMMAND, and ...`. Returns its
/// output.
///
/// # Panics
/// If the remedy has no command, or the command fails.
pub fn apply(remedy: Option<&str>) -> String {
    let command = remedy
        .and_then(|remedy| remedy.strip_prefix("run "))
        .expect("the remedy is a command");
    let end = [",", " to find"].map(|end| command.find(end).unwrap_or(command.len()));
    let command = &command[..end[0].min(end[1])];
    let output = Command::new("sh")
        .args(["-c", command])
        .output()
        .expect("sh runs");
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
