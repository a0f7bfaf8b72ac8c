//! Daemons on a host.

use crate::clock::Moment;
use crate::host::Host;
use crate::process;
use anyhow::{Context as _, Result, bail, ensure};
use bed::process::Process;
use rustix::process::Signal;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

/// A running daemon. Dropping it kills the process.
#[derive(Debug)]
pub struct Daemon {
    name: String,
    child: Process,
    handle: OwnedFd,
    output: PathBuf,
}

impl Daemon {
    /// Starts a program in a host. Appends its output to the log of earlier starts.
    pub fn start(host: &Host, program: &Path, args: &[&str]) -> Result<Self> {
        let file = program
            .file_name()
            .unwrap_or(program.as_os_str())
            .to_string_lossy();
        let name = format!("{file} on {}", host.name());
        let path = host.output_of(&file);
        let mut output = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&path)
            .with_context(|| path.display().to_string())?;
        writeln!(output, "--- started at {}", Moment::now())?;
        let mut command: Command = host.command(program);
        command
            .args(args)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let child = Process::start(&mut command).with_context(|| format!("cannot start {name}"))?;
        let handle = process::handle(&child)?;
        Ok(Self {
            name,
            child,
            handle,
            output: path,
        })
    }

    /// Returns the file with the output of the program.
    #[must_use]
    pub fn output(&self) -> &Path {
        &self.output
    }

    /// Returns the process id.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(mut self) -> Result<()> {
        self.kill_now()
    }

    /// Kills the process with SIGKILL, and keeps its name and output.
    pub fn kill_now(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Suspends the process, as on a machine that swaps or hangs.
    pub fn suspend(&self) -> Result<()> {
        self.signal(Signal::STOP)
    }

    /// Resumes a suspended process.
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) -> Result<()> {
        self.signal(Signal::TERM)
    }

    /// Sends the signal with which systemd ends `corosync-qdevice` before a restart.
    pub fn end_for_restart(&self) -> Result<()> {
        self.signal(Signal::USR1)
    }

    /// Waits until the process exits. Fails after `limit`.
    pub fn wait(mut self, limit: Duration) -> Result<ExitStatus> {
        self.wait_for_exit(limit)
    }

    /// Waits until the process exits, and keeps its name and output. Fails after `limit`.
    pub fn wait_for_exit(&mut self, limit: Duration) -> Result<ExitStatus> {
        let ended = process::wait_for_exit(&self.handle, limit);
        ensure!(ended, "{} is still running after {limit:?}", self.name);
        Ok(self.child.wait()?)
    }

    /// Fails if the process has exited.
    pub fn check(&mut self) -> Result<()> {
        if let Some(status) = self.child.try_wait()? {
            bail!("{} exited unexpectedly: {status}", self.name);
        }
        Ok(())
    }

    /// Returns whether the process has exited with an error of its own.
    ///
    /// # Errors
    ///
    /// It has ended otherwise, as after a panic.
    pub fn has_given_up(&mut self) -> Result<bool> {
        if self
            .child
            .try_wait()?
            .is_some_and(|status| status.code() == Some(1))
        {
            return Ok(true);
        }
        self.check().map(|()| false)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        // The process id cannot have been reused: it stays reserved until the test program reaps
        // the child.
        self.child
            .signal(signal)
            .with_context(|| format!("cannot signal {}", self.name))
    }
}
