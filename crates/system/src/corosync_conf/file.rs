//! Reads `corosync.conf` and asks corosync whether it accepts one.

use crate::corosync_conf::CorosyncConf;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Reads the bytes of `corosync.conf`. Rejects a file that is much too large.
pub fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?
        .take(CorosyncConf::MAX_SIZE + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > CorosyncConf::MAX_SIZE {
        return Err(io::Error::other("the file is larger than 1 MiB"));
    }
    Ok(bytes)
}

/// Answer of `corosync -t`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TestResult {
    Accepted,
    /// corosync does not start with the file, for this reason.
    Rejected(String),
    /// corosync is not installed, did not answer, or lacks permissions.
    Unknown(String),
}

/// Runs `corosync -t` with these contents of `corosync.conf`.
///
/// It checks the syntax and section `totem`, reads the key and looks for this node in the node
/// list. It does not check section `quorum`. It also works beside a running corosync, and logs
/// nothing.
pub fn test(conf: &[u8]) -> TestResult {
    // Some shells of administrators do not search /usr/sbin.
    let started = start("corosync").or_else(|_| start("/usr/sbin/corosync"));
    result_of(started.and_then(|child| answer(child, conf)))
}

/// Like [`test()`], but the caller runs corosync. `run` gets its arguments and its standard input.
pub fn test_with(
    conf: &[u8],
    run: impl FnOnce(&[&str], &[u8]) -> io::Result<Output>,
) -> TestResult {
    result_of(run(&ARGUMENTS, &[conf, NO_LOG].concat()).map(|output| {
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.success(), log)
    }))
}

fn result_of(answer: io::Result<(bool, String)>) -> TestResult {
    match answer {
        Ok((true, _)) => TestResult::Accepted,
        Ok((false, log)) if log.contains("Permission denied") => TestResult::Unknown(reason(&log)),
        Ok((false, log)) => TestResult::Rejected(reason(&log)),
        Err(error) => TestResult::Unknown(error.to_string()),
    }
}

/// Answer of `corosync -t` about a change of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeTest {
    Accepted,
    /// corosync does not start with the new file, because of the change.
    Rejected(String),
    /// corosync rejects both files for the same reason. For example, the node may have no address
    /// yet.
    BothRejected(String),
    /// See [`TestResult::Unknown`].
    Unknown(String),
}

/// Finds out whether a change keeps corosync from starting.
pub fn test_change(old: &[u8], new: &[u8]) -> ChangeTest {
    let reason = match test(new) {
        TestResult::Accepted => return ChangeTest::Accepted,
        TestResult::Unknown(why) => return ChangeTest::Unknown(why),
        TestResult::Rejected(reason) => reason,
    };
    // A line may have another number in the new file.
    let text = |reason: &str| reason.split_once(": ").map(|(_, text)| text.to_owned());
    match test(old) {
        TestResult::Rejected(found) if found == reason || text(&found) == text(&reason) => {
            ChangeTest::BothRejected(reason)
        }
        TestResult::Rejected(_) | TestResult::Accepted | TestResult::Unknown(_) => {
            ChangeTest::Rejected(reason)
        }
    }
}

fn start(program: &str) -> io::Result<Child> {
    Command::new(program)
        .args(ARGUMENTS)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
}

/// Returns whether corosync accepts the file, and its messages.
fn answer(mut child: Child, conf: &[u8]) -> io::Result<(bool, String)> {
    let stdin = child.stdin.take();
    let stderr = child.stderr.take();
    let (sender, messages) = mpsc::channel();
    thread::spawn(move || {
        let mut log = Vec::new();
        let read = stderr.map(|mut stderr| stderr.read_to_end(&mut log));
        // Sending fails after a timeout, when nobody waits for the result.
        let _ = sender.send(read.transpose().map(|_| log));
    });
    if let Some(mut stdin) = stdin {
        // corosync does not read on after a fault.
        let _ = stdin.write_all(&[conf, NO_LOG].concat());
    }
    let log = messages.recv_timeout(TIMEOUT);
    if log.is_err() {
        child.kill()?;
    }
    let status = child.wait()?;
    let log = log.map_err(|_| io::Error::other("it did not respond in time"))??;
    Ok((status.success(), String::from_utf8_lossy(&log).into_owned()))
}

/// Returns the first error in the messages of corosync.
fn reason(log: &str) -> String {
    let line = log
        .lines()
        .find(|line| line.contains("error"))
        .or_else(|| log.lines().next())
        .unwrap_or("no reason given");
    // The line of a log starts with a time and "error   [MAIN  ] ".
    let message = line.split_once("] ").map_or(line, |(_, text)| text);
    let line = message.trim_start_matches("parser error: ");
    match line
        .strip_prefix(FILE)
        .and_then(|rest| rest.strip_prefix(':'))
    {
        Some(numbered) => format!("line {numbered}"),
        None => line.to_owned(),
    }
}

const FILE: &str = "/dev/stdin";
const ARGUMENTS: [&str; 3] = ["-t", "-c", FILE];

/// Keeps the test out of the cluster's log. The last value of a key applies.
const NO_LOG: &[u8] =
    b"\nlogging {\nto_logfile: no\nto_syslog: no\nto_stderr: yes\ndebug: off\n}\n";

/// Maximum time for an answer. corosync may ask the name server for each node.
const TIMEOUT: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_is_the_first_error() {
        let parser = "parser error: /dev/stdin:12: Line too long\n";
        assert_eq!(reason(parser), "line 12: Line too long");
        let log = "Dec 22 14:34:41.155 notice  [MAIN  ] x\nDec 22 14:34:41.155 error   [MAIN  ] parse error in config: No valid \
                   name found for local host\nDec 22 14:34:41.155 error   [MAIN  ] exiting with status 8\n";
        assert_eq!(
            reason(log),
            "parse error in config: No valid name found for local host"
        );
    }
}
