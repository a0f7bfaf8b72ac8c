//! Error messages and exit codes of a tool.

use libqdevice::report::Severity;
use qdevice_system::answer::{Failed, Source, TextRequest};
use qdevice_system::help_hint;
use qdevice_system::ipc::Status;
use qdevice_system::ipc_client::{AskError, ask, connect};
use qdevice_system::os_error::Plain;
use serde::Serialize;
use std::fmt::Display;
use std::io::{self, Write};
use std::process::ExitCode;

/// Properties in which `corosync-qnetd-tool` and `corosync-qdevice-tool` differ.
#[derive(Debug, Clone, Copy)]
pub struct Tool {
    /// Program name.
    pub name: &'static str,
    /// Options that the usage line shows.
    pub usage: &'static str,
    /// Error message for an unreachable daemon. pcs searches for this text.
    pub unreachable: &'static str,
    /// Exit code when the daemon closes the connection without a reply.
    pub unanswered: u8,
}

/// Result of a tool. Scripts depend on its exit code. [C: corosync-qnetd-tool.c,
/// corosync-qdevice-tool.c]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done,
    Usage,
    Internal,
    Unreachable,
    Refused,
    Unanswered,
    /// `wait` timed out.
    Missing,
    /// Highest severity that `doctor` found.
    Found(Severity),
}

impl Tool {
    /// Returns the exit code of the process.
    pub fn code(self, exit: Exit) -> ExitCode {
        ExitCode::from(match exit {
            Exit::Done => 0,
            Exit::Usage | Exit::Missing => 1,
            Exit::Internal => 2,
            Exit::Unreachable => 3,
            Exit::Refused => 4,
            Exit::Unanswered => self.unanswered,
            Exit::Found(severity) => severity as u8,
        })
    }

    /// Prints the text reply of the daemon, like the C tools.
    pub fn ask_for_text(self, daemon: Source<'_>, request: &TextRequest) -> Exit {
        let daemon = match connect(daemon.socket()) {
            Ok(daemon) => daemon,
            Err(error) => return self.cannot_connect(&error),
        };
        let line = match request.line() {
            Ok(line) => line,
            Err(error) => return self.failed(&Failed::NotSendable(error)),
        };
        let out = &mut io::stdout().lock();
        let err = &mut io::stderr().lock();
        match ask(daemon, &line, out, err) {
            Ok(Status::Ok) => Exit::Done,
            Ok(Status::Error) => Exit::Refused,
            Err(error) => self.failed(&Failed::Ask(error)),
        }
    }

    /// Prints the JSON reply to a request as it arrives.
    pub fn pass_on(self, daemon: Source<'_>, request: &[u8]) -> Exit {
        let printed = daemon.pass_on(request, &mut io::stdout().lock());
        printed.map_or_else(|fault| self.failed(&fault), |()| Exit::Done)
    }

    /// Prints a text, or the reason why there is none.
    pub fn show(self, text: Result<String, Failed>) -> Exit {
        match text {
            Ok(text) => print(&text),
            Err(fault) => self.failed(&fault),
        }
    }

    pub(crate) fn show_usage(self) -> Exit {
        let name = self.name;
        let usage = self.usage;
        print(&format!("usage: {name} {usage}\n{}", help_hint(name)));
        Exit::Usage
    }

    fn cannot_connect(self, error: &io::Error) -> Exit {
        self.complain(&format_args!("{}: {}", self.unreachable, Plain(error)));
        Exit::Unreachable
    }

    pub fn failed(self, fault: &Failed) -> Exit {
        let exit = match fault {
            Failed::Connect(error) => return self.cannot_connect(error),
            Failed::Refused(text) => {
                let _ = write!(io::stderr(), "Error: {text}");
                return Exit::Refused;
            }
            // A reader like `head` closed the pipe.
            Failed::Ask(AskError::Write(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                return Exit::Done;
            }
            Failed::Ask(error) => exit_of(error),
            Failed::Late => Exit::Unreachable,
            Failed::NoJson => Exit::Refused,
            Failed::NoCluster(_) | Failed::Split(_) => Exit::Usage,
            Failed::NotSendable(_) | Failed::NotRead(_) | Failed::Quorum(_) => Exit::Internal,
        };
        self.complain(fault);
        exit
    }

    pub fn complain(self, what: &dyn Display) {
        let _ = writeln!(io::stderr(), "{}: {what}", self.name);
    }
}

/// Returns the result of the tool after a failed request.
///
/// If the daemon closes the connection without a reply, this is an error. The C tools report
/// success.
const fn exit_of(error: &AskError) -> Exit {
    match error {
        AskError::NoAnswer => Exit::Unanswered,
        AskError::UnknownStatus => Exit::Unreachable,
        AskError::Send(_) | AskError::StatusTooLong | AskError::Read(_) | AskError::Write(_) => {
            Exit::Internal
        }
    }
}

/// Writes to standard output. A closed pipe is no error.
pub fn print(text: &str) -> Exit {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => Exit::Done,
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Done,
        Err(error) => {
            let _ = writeln!(io::stderr(), "Cannot write the output: {}", Plain(&error));
            Exit::Internal
        }
    }
}

/// Writes a report to standard output as one line of JSON.
pub fn print_json(report: &impl Serialize) -> Exit {
    match serde_json::to_string(report) {
        Ok(line) => print(&(line + "\n")),
        Err(error) => {
            let _ = writeln!(io::stderr(), "Cannot format the report: {error}");
            Exit::Internal
        }
    }
}
