//! A child process that does not outlive its test.

use rustix::process::{Pid, Signal, kill_process};
use std::io;
use std::ops::{Deref, DerefMut};
use std::process::{Child, Command, ExitStatus};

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
}
