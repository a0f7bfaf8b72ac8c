//! Finds and runs the programs of the system, within the current [time limit](crate::deadline).
//!
//! A late program keeps running, because no signal ends a process that waits for a disk. The
//! standard input of its parent, `timeout`, is a locked file, so no tool starts the same command
//! again before it has ended.

use crate::deadline::{ask, time_left};
use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, MemfdFlags, flock, memfd_create};
use rustix::io::Errno;
use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::{DirBuilder, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// Runs a program with this input. The error of a late program has the kind `TimedOut`.
pub fn run(program: &str, args: &[&str], input: &[u8]) -> io::Result<Output> {
    let path = which::which_in(program, Some(search_path()), "/").or(Err(Errno::NOENT))?;
    let mut command = Command::new(&path);
    let mut lock = None;
    if time_left().is_some() {
        command = Command::new("timeout");
        // None of the programs handles this signal. SIGKILL would also end `timeout`, which must
        // keep the lock.
        command.args(["-s", "VTALRM", LONGEST_RUN]);
        // Only root can create the file.
        lock = lock_file(&path, args).ok();
        if input.is_empty() {
            // SELinux logs a denial whenever a confined program such as sbd inherits the file.
            command.args(["/bin/sh", "-c", r#"exec "$0" "$@" </dev/null"#]);
        }
        command.arg(&path);
    }
    command.args(args).env("PATH", search_path());
    let input = input.to_vec();
    let line = [&[program], args].concat().join(" ");
    ask(&line, move || output(command, lock, &input))
        .answer()
        .map_err(|late| io::Error::new(io::ErrorKind::TimedOut, late))?
}

/// Runs a program of the system that must succeed, and returns its output.
pub fn output_of(program: &str, args: &[&str]) -> anyhow::Result<String> {
    let output = run_without_input(program, args)?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        let text = stdout + &String::from_utf8_lossy(&output.stderr);
        let words: Vec<&str> = text.split_whitespace().collect();
        let command = [&[program], args].concat().join(" ");
        bail!(
            "{command} failed with {}: {}",
            output.status,
            words.join(" ")
        );
    }
    Ok(stdout)
}

/// Runs a program of the system, whatever its exit status.
pub fn run_without_input(program: &str, args: &[&str]) -> anyhow::Result<Output> {
    run(program, args, &[]).with_context(|| format!("Cannot run {program}"))
}

fn output(mut command: Command, lock: Option<File>, input: &[u8]) -> io::Result<Output> {
    let file = match lock {
        Some(file) => file,
        // The server gives its programs no input, and runs on kernels without memfd_create.
        None if input.is_empty() => return command.stdin(Stdio::null()).output(),
        None => memfd_create("input", MemfdFlags::CLOEXEC)?.into(),
    };
    flock(&file, FlockOperation::LockExclusive)?;
    file.set_len(0)?;
    file.write_all_at(input, 0)?;
    let output = command.stdin(file.try_clone()?).output();
    file.set_len(0)?;
    // A process that the program has left behind must not keep the lock.
    flock(&file, FlockOperation::Unlock)?;
    output
}

fn lock_file(program: &Path, args: &[&str]) -> io::Result<File> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(LOCKS)?;
    let mut hasher = DefaultHasher::new();
    (program, args).hash(&mut hasher);
    File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(format!("{LOCKS}/{:016x}", hasher.finish()))
}

/// Returns the directories of `PATH`, of this tool, and of the system. Under cron or `su`, `PATH`
/// lacks some of them.
fn search_path() -> OsString {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let tool = env::current_exe().ok();
    let directories: Vec<OsString> = env::split_paths(&inherited)
        // An empty entry would stand for the current directory.
        .filter(|directory| !directory.as_os_str().is_empty())
        .chain(tool.as_deref().and_then(Path::parent).map(Path::to_owned))
        .chain(env::split_paths(SYSTEM))
        .map(OsString::from)
        .collect();
    directories.join(OsStr::new(":"))
}

const SYSTEM: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const LOCKS: &str = "/run/corosync-tools";

/// Seconds after which a late program is killed. It might otherwise keep its lock after the fault
/// is over.
const LONGEST_RUN: &str = "60";
