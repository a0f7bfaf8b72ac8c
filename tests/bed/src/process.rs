//! Child processes that have a time limit, or that do not outlive their test.

use crate::clock::Moment;
use anyhow::{Context as _, Result, bail};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use std::io::{self, Read};
use std::ops::{Deref, DerefMut};
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::Duration;

/// A child process. Dropping it kills the process and waits for its end.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Starts a command.
    ///
    /// # Errors
    ///
    /// The program cannot be started. The error names it.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        match command.spawn() {
            Ok(child) => Ok(Self(child)),
            Err(error) => {
                let program = command.get_program().to_string_lossy();
                let text = format!("cannot start {program}: {error}");
                Err(io::Error::new(error.kind(), text))
            }
        }
    }

    /// Sends a signal.
    ///
    /// # Errors
    ///
    /// The process has ended, and its end has been awaited.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Kills the process unless it has ended, and returns its exit status.
    ///
    /// # Errors
    ///
    /// The process cannot be killed.
    pub fn kill_and_wait(&mut self) -> io::Result<ExitStatus> {
        self.0.kill()?;
        self.0.wait()
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // A test that ends cannot do anything about an error.
        let _ = self.kill_and_wait();
    }
}

/// Time limit for a program that normally ends at once. Long enough for a busy machine.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(30);

/// Result of a program that has exited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finished {
    /// Exit code; `None` if a signal killed the program.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Finished {
    /// Returns the standard output. Fails unless the exit code is 0.
    pub fn success(self, name: &str) -> Result<String> {
        if self.code == Some(0) {
            return Ok(self.stdout);
        }
        let code = self.code.map_or("a signal".into(), |code| code.to_string());
        bail!("{name} ended with {code}: {}{}", self.stderr, self.stdout)
    }
}

/// Runs a program until it exits. If this takes longer than `limit`, kills the program and fails.
pub fn finish(command: &mut Command, limit: Duration) -> Result<Finished> {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {}", command.get_program().display()))?;
    let stdout = collect(child.stdout.take().context("no pipe")?);
    let stderr = collect(child.stderr.take().context("no pipe")?);
    let ended = wait_for_exit(&handle(&child)?, limit);
    if !ended {
        // This fails if the program has just exited; wait() then returns its status.
        let _ = child.kill();
    }
    let status = child.wait()?;
    if !ended {
        bail!("timed out after {limit:?}: {command:?}");
    }
    Ok(Finished {
        code: status.code(),
        stdout: text(stdout),
        stderr: text(stderr),
    })
}

/// Opens a pidfd for a running child process.
pub fn handle(child: &Child) -> Result<OwnedFd> {
    pidfd_open(Pid::from_child(child), PidfdFlags::empty())
        .context("cannot open a process descriptor (needs Linux 5.3)")
}

/// Waits until a process exits. Returns false after `limit`.
#[must_use]
pub fn wait_for_exit(process: &impl AsFd, limit: Duration) -> bool {
    let end = Moment::now() + limit;
    loop {
        let left = end.left();
        let timeout = Timespec {
            tv_sec: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: left.subsec_nanos().into(),
        };
        match poll(&mut [PollFd::new(process, PollFlags::IN)], Some(&timeout)) {
            Ok(0) | Err(rustix::io::Errno::INTR) if !left.is_zero() => {}
            Ok(ready) => return ready > 0,
            Err(_) => return false,
        }
    }
}

fn collect(mut pipe: impl Read + Send + 'static) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        // Output before an error is still useful.
        let _ = pipe.read_to_end(&mut bytes);
        bytes
    })
}

fn text(pipe: JoinHandle<Vec<u8>>) -> String {
    String::from_utf8_lossy(&pipe.join().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn drop_ends_process() {
        let process = Process::start(Command::new("sleep").arg("1000")).unwrap();
        let entry = format!("/proc/{}", process.id());
        assert!(Path::new(&entry).exists());
        drop(process);
        assert!(!Path::new(&entry).exists());
    }

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn returns_exit_code_and_both_outputs() {
        let finished = finish(&mut shell("echo out; echo err >&2; exit 3"), SHORT_TIMEOUT).unwrap();
        let expected = Finished {
            code: Some(3),
            stdout: "out\n".into(),
            stderr: "err\n".into(),
        };
        assert_eq!(finished, expected);
    }

    #[test]
    fn timeout_error_names_the_command() {
        let error = finish(&mut shell("exec sleep 60"), Duration::from_millis(50)).unwrap_err();
        assert!(error.to_string().contains("sleep 60"), "{error}");
    }

    #[test]
    fn failure_includes_output_of_program() {
        let run = |script| finish(&mut shell(script), SHORT_TIMEOUT).unwrap();
        assert_eq!(run("echo fine").success("sh").unwrap(), "fine\n");
        let error = run("echo bad >&2; exit 1").success("sh").unwrap_err();
        assert_eq!(error.to_string(), "sh ended with 1: bad\n");
    }
}
