use anyhow::{Context, Result};
use bed::process::Process;
use rustix::process::Signal;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

/// A process that logs to a file. Dropping it kills the process.
#[derive(Debug)]
pub(super) struct LoggedProcess {
    pub(super) child: Process,
    name: String,
    log: PathBuf,
}

impl LoggedProcess {
    /// Starts a process and appends its stderr to `log`.
    pub(super) fn start(name: &str, command: &mut Command, log: &Path) -> Result<Self> {
        let stderr = OpenOptions::new().create(true).append(true).open(log)?;
        let child = Process::start(command.stderr(stderr))?;
        Ok(Self {
            child,
            name: name.to_owned(),
            log: log.to_owned(),
        })
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        self.child.signal(signal).context("cannot send a signal")
    }

    pub(super) fn kill(&mut self) -> Result<ExitStatus> {
        Ok(self.child.kill_and_wait()?)
    }

    /// Returns the log of the process, below a heading.
    pub(super) fn log(&self) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        format!("--- {} ---\n{text}", self.name)
    }
}
