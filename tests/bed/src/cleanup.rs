//! Finds and kills the processes of a cluster.
//!
//! Each process has an environment variable that names the directory of its host. Child processes
//! inherit the variable. Processes without the variable are never killed.

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

/// Environment variable that marks a process.
pub const MARK: &str = "COROSYNC_TEST";

/// Kills every process marked with `folder` or a directory below it, except the current process.
/// Returns their number.
#[must_use]
pub fn kill_all(folder: &Path) -> usize {
    kill_all_but(folder, std::process::id())
}

/// Like [`kill_all`], but also spares the process `spared`.
pub(crate) fn kill_all_but(folder: &Path, spared: u32) -> usize {
    let (mut ended, mut quiet) = (0, 0);
    // A process may start another during the search, and during exec it shows no environment. So
    // only two searches without a result mean that none is left.
    for _ in 0..MAX_SEARCHES {
        let found = find(folder, spared);
        quiet = if found.is_empty() { quiet + 1 } else { 0 };
        if quiet == 2 {
            break;
        }
        for process in found {
            ended += usize::from(pidfd_send_signal(&process, Signal::KILL).is_ok());
            // The next search finds a process that takes longer.
            let _ = crate::process::wait_for_exit(&process, crate::process::SHORT_TIMEOUT);
        }
    }
    ended
}

/// Returns whether any process is marked with `folder` or a directory below it.
#[must_use]
pub fn any(folder: &Path) -> bool {
    !find(folder, std::process::id()).is_empty()
}

const MAX_SEARCHES: usize = 20;

/// Finds the marked processes.
///
/// Opens each process before it reads the mark. Otherwise the process id could be reused in
/// between, and another process would be killed.
fn find(folder: &Path, spared: u32) -> Vec<OwnedFd> {
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    entries
        .filter_map(Result::ok)
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|&pid: &i32| {
            u32::try_from(pid).is_ok_and(|pid| pid != spared && pid != std::process::id())
        })
        .filter_map(|pid| {
            let process = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
            let environment = fs::read(format!("/proc/{pid}/environ")).ok()?;
            has_mark(&environment, folder).then_some(process)
        })
        .collect()
}

fn has_mark(environment: &[u8], folder: &Path) -> bool {
    environment
        .split(|&byte| byte == 0)
        .filter_map(|variable| variable.strip_prefix(MARK.as_bytes())?.strip_prefix(b"="))
        .any(|mark| Path::new(std::ffi::OsStr::from_bytes(mark)).starts_with(folder))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::SHORT_TIMEOUT;

    #[test]
    fn mark_matches_its_directory_and_parents() {
        let environment = b"PATH=/bin\0COROSYNC_TEST=/tmp/run.1/n1\0HOME=/\0";
        assert!(has_mark(environment, Path::new("/tmp/run.1/n1")));
        assert!(has_mark(environment, Path::new("/tmp/run.1")));
        assert!(!has_mark(environment, Path::new("/tmp/run")));
        assert!(!has_mark(environment, Path::new("/tmp/run.1/n2")));
    }

    #[test]
    fn unmarked_process_does_not_match() {
        assert!(!has_mark(b"PATH=/tmp/run.1\0", Path::new("/tmp/run.1")));
    }

    #[test]
    fn kills_marked_processes_only() {
        let folder = format!("/nowhere/marked.{}", std::process::id());
        let sleeper = |mark: &str| {
            std::process::Command::new("sleep")
                .arg("60")
                .env(MARK, mark)
                .spawn()
                .unwrap()
        };
        let mut ours = sleeper(&format!("{folder}/n1"));
        let mut other = sleeper(&format!("{folder}x"));
        let folder = Path::new(&folder);
        crate::interrupt::until("environment of the child", SHORT_TIMEOUT, || {
            Ok(any(folder).then_some(()))
        })
        .unwrap();
        assert_eq!(kill_all(folder), 1);
        assert!(!ours.wait().unwrap().success());
        assert!(other.try_wait().unwrap().is_none());
        other.kill().unwrap();
        other.wait().unwrap();
    }
}
