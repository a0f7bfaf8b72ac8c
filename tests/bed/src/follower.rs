//! Reads the output of a running program, line by line.

use crate::process::Process;
use rustix::process::Signal;
use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

/// A running program and its parsed output. Dropping it kills the program.
#[derive(Debug)]
pub struct Follower<T> {
    child: Process,
    lines: Receiver<T>,
    seen: Vec<T>,
}

impl<T: Send + 'static> Follower<T> {
    /// Starts a program and passes each line of its output to `read`. Keeps the values that `read`
    /// returns.
    ///
    /// # Errors
    ///
    /// The program cannot be started.
    pub fn start(
        command: &mut Command,
        read: impl Fn(&str) -> Option<T> + Send + 'static,
    ) -> io::Result<Self> {
        let mut child = Process::start(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
        let out = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let lines = BufReader::new(out).lines().map_while(Result::ok);
            for one in lines.filter_map(|line| read(&line)) {
                if sender.send(one).is_err() {
                    return;
                }
            }
        });
        Ok(Self {
            child,
            lines,
            seen: Vec::new(),
        })
    }

    /// Returns the first line of standard error, which must be a pipe.
    pub(crate) fn first_error_line(&mut self) -> io::Result<String> {
        let err = self.child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut line = String::new();
        BufReader::new(err).read_line(&mut line)?;
        Ok(line)
    }

    /// Sends a signal to the program.
    ///
    /// # Errors
    ///
    /// The program has ended.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        self.child.signal(signal)
    }

    /// Waits until the output fulfils a condition.
    ///
    /// Returns false if the program ends or prints nothing new for the time `timeout`.
    pub fn until(&mut self, timeout: Duration, is_so: impl Fn(&[T]) -> bool) -> bool {
        while !is_so(&self.seen) {
            match self.lines.recv_timeout(timeout) {
                Ok(one) => self.seen.push(one),
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return false,
            }
        }
        true
    }

    /// Returns all output so far, in order.
    pub fn seen(&mut self) -> &[T] {
        self.seen.extend(self.lines.try_iter());
        &self.seen
    }

    /// Discards the output so far.
    pub fn forget(&mut self) {
        self.seen.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    #[test]
    fn skips_unparsable_lines_and_stops_at_exit() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo 1; echo x; echo 2"]);
        let mut numbers = Follower::start(&mut shell, |line| line.parse::<u8>().ok()).unwrap();
        assert!(numbers.until(LONG, |seen| seen.len() == 2));
        assert_eq!(numbers.seen(), [1, 2]);
        assert!(!numbers.until(LONG, |seen| seen.len() == 3));
    }
}
