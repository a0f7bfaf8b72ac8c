//! Checks that interrupted and killed runs clean up.

use anyhow::{Result, ensure};
use real_cluster::cleanup;
use real_cluster::cluster::EVENT_TIMEOUT;
use real_cluster::interrupt::until;
use real_cluster::process::{SHORT_TIMEOUT, handle, wait_for_exit};
use real_cluster::program::{Pairing, Programs, missing_system};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

const PROGRAM: &str = env!("CARGO_BIN_EXE_real-cluster");

/// Returns why a cluster with C programs cannot run here.
fn missing() -> Vec<String> {
    let programs = Programs {
        helper: PROGRAM.into(),
        ours: PathBuf::new(),
    };
    let mut missing = missing_system();
    missing.extend(programs.missing(Pairing::CONTROL));
    missing
}

/// Starts a test run and sends it a signal when corosync runs. Waits until all its processes have
/// exited.
fn interrupted_run(folder: &Path, signal: Signal) -> Result<ExitStatus> {
    let mut run = Command::new(PROGRAM)
        .args(["run", "--exact", "manual::cluster::c-c::isolate1"])
        .env("TMPDIR", folder)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    until("start of corosync", EVENT_TIMEOUT, || {
        let runs = fs::read_dir(folder)?.flatten();
        let mut outputs = runs.map(|run| run.path().join("cluster1/n2/corosync.out"));
        Ok(outputs.any(|output| output.exists()).then_some(()))
    })?;
    kill_process(Pid::from_child(&run), signal)?;
    ensure!(
        wait_for_exit(&handle(&run)?, SHORT_TIMEOUT),
        "the run has not exited"
    );
    let status = run.wait()?;
    until("exit of all programs", SHORT_TIMEOUT, || {
        Ok((!cleanup::any(folder)).then_some(()))
    })?;
    Ok(status)
}

#[test]
fn terminated_run_cleans_up_and_exits_with_130() {
    let missing = missing();
    if !missing.is_empty() {
        return bed::skip::because(missing.join("; "));
    }
    let folder = tempfile::tempdir().unwrap();
    let status = interrupted_run(folder.path(), Signal::TERM).unwrap();
    assert_eq!(status.code(), Some(130));
    fs::remove_dir(&folder).expect("nothing is left in it");
}

#[test]
fn killed_run_ends_programs_and_can_be_cleaned() {
    let missing = missing();
    if !missing.is_empty() {
        return bed::skip::because(missing.join("; "));
    }
    let folder = tempfile::tempdir().unwrap();
    interrupted_run(folder.path(), Signal::KILL).unwrap();
    let mut clean = Command::new(PROGRAM);
    let cleaned = clean
        .arg("clean")
        .env("TMPDIR", folder.path())
        .output()
        .unwrap();
    assert!(cleaned.status.success());
    fs::remove_dir(&folder).expect("nothing is left in it");
}
