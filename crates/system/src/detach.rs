//! Daemonizing: starts the program again as a child process.
//!
//! The parent waits until the daemon is ready, so its exit code shows whether the daemon has
//! started. In the C programs the parent exits earlier and hides a failed start.

use rustix::process::{getppid, setsid};
use rustix::stdio::{dup2_stderr, dup2_stdout};
use std::env;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Why the daemon did not start. The text is for stderr.
#[derive(Debug, thiserror::Error)]
pub enum DetachError {
    #[error("Can't create child process: {0}")]
    NotStarted(#[from] io::Error),
    /// The daemon failed to start and reported the reason.
    #[error("{0}")]
    Refused(String),
    #[error("the daemon exited before it was ready ({0})")]
    Died(std::process::ExitStatus),
}

/// Starts this program again as a daemon and waits until it is ready.
///
/// The daemon reports its readiness with [`Readiness`].
pub fn start_daemon() -> Result<(), DetachError> {
    let mut command = Command::new(env::current_exe()?);
    let mut args = env::args_os();
    if let Some(name) = args.next() {
        command.arg0(name);
    }
    let mut daemon = command
        .args(args)
        .env(PARENT, std::process::id().to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut text = String::new();
    if let Some(mut pipe) = daemon.stdout.take() {
        pipe.read_to_string(&mut text)?;
    }
    if text == READY {
        return Ok(());
    }
    let status = daemon.wait()?;
    match text.trim_end() {
        "" => Err(DetachError::Died(status)),
        reason => Err(DetachError::Refused(reason.to_owned())),
    }
}

/// Whether this process was started by [`start_daemon`].
pub fn is_daemon() -> bool {
    let parent = getppid().map(|pid| pid.as_raw_nonzero().to_string());
    parent.is_some() && env::var(PARENT).ok() == parent
}

/// Pipe from the daemon to the process that started it.
#[derive(Debug)]
pub struct Readiness {
    pipe: File,
}

impl Readiness {
    /// Detaches a daemon from its session and terminal. Stderr stays open until the daemon is
    /// ready.
    ///
    /// `None` in a process that was not started by [`start_daemon`].
    pub fn of_daemon() -> io::Result<Option<Self>> {
        if !is_daemon() {
            return Ok(None);
        }
        let pipe = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        dup2_stdout(null()?)?;
        setsid()?;
        Ok(Some(Self { pipe }))
    }

    /// Reports that the daemon is ready, and closes its stderr.
    pub fn ready(mut self) -> io::Result<()> {
        dup2_stderr(null()?)?;
        self.send(READY);
        Ok(())
    }

    /// Reports why the daemon cannot start.
    pub fn failed(mut self, reason: &str) {
        self.send(reason);
    }

    fn send(&mut self, text: &str) {
        // The parent may have been killed.
        let _ = self.pipe.write_all(text.as_bytes());
    }
}

fn null() -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open("/dev/null")
}

/// Environment variable that marks the process of a daemon.
///
/// Its value is the process id of the parent, so other processes that inherit it are not marked.
const PARENT: &str = "COROSYNC_DAEMON_OF";

const READY: &str = "ready\n";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_process_is_not_a_daemon() {
        assert!(Readiness::of_daemon().unwrap().is_none());
    }
}
