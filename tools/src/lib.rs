//! Library of `corosync-qnetd-tool` and `corosync-qdevice-tool`: asks a daemon and prints its
//! reply.
//!
//! For the options of the C tools, output and exit codes are the same as theirs. All other options
//! need a daemon that supports JSON, which the C daemons do not.

mod answer;
mod command_line;
mod doctor;
mod explain;
#[cfg(test)]
mod fixture;
mod forecast;
mod history;
mod listen;
mod metrics;
mod quorum;
mod screen;
mod table;
mod wait;
mod watch;
mod words;

use answer::{Failed, Source};
use command_line::{Form, Invocation, Task};
use libqdevice::base::ClusterName;
use libqdevice::client::QdeviceSettings;
use libqdevice::io::clock;
use libqdevice::io::ipc_client::{AskError, ask, connect};
use libqdevice::io::os_error::Plain;
use libqdevice::io::{help, help_hint};
use libqdevice::ipc::{Command, QdeviceJson, QnetdJson, Split, Status, command_line};
use libqdevice::report::checks::{self, Finding};
use libqdevice::report::{ClusterList, DeviceReport, Heading, History, QuorumView, WhatIf};
use libqdevice::server::QnetdSettings;
use screen::Screen;
use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::process::ExitCode;

/// Properties in which `corosync-qnetd-tool` and `corosync-qdevice-tool` differ.
#[derive(Debug, Clone, Copy)]
pub struct Tool {
    /// Program name.
    pub name: &'static str,
    /// Options that the usage line shows.
    pub usage: &'static str,
    /// Daemon that the tool asks.
    pub side: Side,
    /// Error message for an unreachable daemon. pcs searches for this text.
    pub unreachable: &'static str,
    /// Exit code when the daemon closes the connection without a reply.
    pub unanswered: u8,
    /// Function that reads the state of the local votequorum. `None` for the tool of the server.
    pub quorum: Option<QuorumSource>,
}

/// Function that reads the state of votequorum. Its error is one line of text.
pub type QuorumSource = fn(Heading) -> Result<QuorumView, String>;

/// Daemon that a tool asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// corosync-qnetd.
    Server,
    /// corosync-qdevice.
    Node,
}

/// Result of a tool. Scripts depend on its exit code. [C: corosync-qnetd-tool.c,
/// corosync-qdevice-tool.c]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exit {
    Done,
    Usage,
    Internal,
    Unreachable,
    Refused,
    Unanswered,
    /// `--wait` timed out.
    Missing,
    /// Highest severity that `--doctor` found.
    Found(checks::Severity),
}

/// Properties of `corosync-qnetd-tool`. [C: corosync-qnetd-tool.c]
pub const QNETD_TOOL: Tool = Tool {
    name: "corosync-qnetd-tool",
    usage: "[-Hhlsv] [-c cluster_name] [-p qnetd_ipc_socket_path]",
    side: Side::Server,
    unreachable: "Can't connect to qnetd socket (is QNetd running?)",
    unanswered: 2,
    quorum: None,
};

/// Properties of `corosync-qdevice-tool`. [C: corosync-qdevice-tool.c]
pub const QDEVICE_TOOL: Tool = Tool {
    name: "corosync-qdevice-tool",
    usage: "[-Hhsv] [-p qdevice_ipc_socket_path]",
    side: Side::Node,
    unreachable: "Can't connect to QDevice socket (is QDevice running?)",
    unanswered: 3,
    quorum: None,
};

impl Tool {
    /// Runs the tool. `args` starts with the program name.
    pub fn run(self, args: impl IntoIterator<Item = OsString>) -> ExitCode {
        let socket = match self.side {
            Side::Server => QnetdSettings::default().local_socket_file,
            Side::Node => QdeviceSettings::default().local_socket_file,
        };
        let exit = match self.invocation(&socket, args) {
            Ok(Some(invocation)) => {
                if let Some(argument) = &invocation.ignored {
                    self.complain(&format_args!("Warning: {argument}. It is ignored"));
                }
                self.execute(&invocation)
            }
            Ok(None) => self.show_usage(),
            Err(error) => {
                self.complain(&error);
                self.show_usage()
            }
        };
        self.code(exit)
    }

    fn code(self, exit: Exit) -> ExitCode {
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

    fn execute(self, invocation: &Invocation) -> Exit {
        match self.with_cluster(invocation) {
            Ok(None) => self.execute_complete(invocation),
            Ok(Some(complete)) => self.execute_complete(&complete),
            Err(fault) => self.failed(&fault),
        }
    }

    /// Adds the name of the only connected cluster, if the operation needs one. `None` if nothing is missing.
    fn with_cluster(self, invocation: &Invocation) -> Result<Option<Invocation>, Failed> {
        let is_about_cluster = matches!(
            invocation.task,
            Task::History | Task::Explain | Task::WhatIf(..)
        );
        if self.side == Side::Node || !is_about_cluster || invocation.cluster.is_some() {
            return Ok(None);
        }
        let list: ClusterList = Source::of(invocation).ask(&QnetdJson::List(None))?;
        let [only] = &list.clusters[..] else {
            let names = list.clusters.into_iter().map(|cluster| cluster.name);
            return Err(Failed::NoCluster(names.collect()));
        };
        Ok(Some(Invocation {
            cluster: Some(only.cluster_name().as_bytes().to_vec()),
            ..invocation.clone()
        }))
    }

    fn execute_complete(self, invocation: &Invocation) -> Exit {
        match (&invocation.task, invocation.form) {
            (Task::Plain(command), Form::Text) => self.ask_for_text(*command, invocation),
            (Task::Help, _) => print(&help(&self.options())),
            (Task::Doctor, _) => self.examine(invocation),
            (Task::Metrics, _) => self.show_metrics(invocation),
            (Task::Prometheus, _) => print(&metrics::as_prometheus(&self.metrics(invocation))),
            (Task::Watch, _) => self.watch(invocation),
            (Task::Quorum, form) => self.show_quorum(form),
            (Task::Forecast, _) => self.show_forecast(invocation),
            (Task::Wait(limit), _) => self.wait_for_votes(*limit),
            (Task::MetricsListen(address), _) => self.serve_metrics(invocation, *address),
            (_, Form::Json) => self.print_json(invocation),
            (_, Form::Text) => self.show(self.sentences(invocation)),
            (_, Form::Table) => self.show(self.table(invocation)),
        }
    }

    /// Runs `--doctor`.
    fn examine(self, invocation: &Invocation) -> Exit {
        let socket = doctor::socket(&invocation.socket, self.side);
        let daemon = Source::at(&socket);
        let mut shown = 0;
        let mut show = |findings: &[Finding]| {
            if invocation.form != Form::Json {
                print(&checks::text(findings, "Fix"));
                shown = findings.len();
            }
        };
        let (report, mut findings) = match self.side {
            Side::Server => {
                let places = doctor::ServerPlaces::of(daemon);
                ("qnetd-doctor", doctor::examine_server(&places, daemon))
            }
            Side::Node => {
                let places = doctor::Places::default();
                let quorum = self.quorum_view();
                let findings = doctor::examine(&places, daemon, &quorum, &mut show);
                ("qdevice-doctor", findings)
            }
        };
        findings.extend(doctor::check_option_files("/etc".as_ref(), self.side));
        let rest = match invocation.form {
            Form::Json => doctor::json(&findings, clock::heading(report)),
            Form::Text | Form::Table => checks::text(&findings[shown..], "Fix"),
        };
        let printed = print(&rest);
        if printed == Exit::Done {
            Exit::Found(checks::worst(&findings))
        } else {
            printed
        }
    }

    /// Prints the text reply of the daemon, like the C tools.
    fn ask_for_text(self, command: Command, invocation: &Invocation) -> Exit {
        let daemon = match connect(&invocation.socket) {
            Ok(daemon) => daemon,
            Err(error) => return self.cannot_connect(&error),
        };
        let cluster = invocation.cluster.as_deref();
        let line = match command_line(command, invocation.verbosity, cluster, LINE_MAX) {
            Ok(line) => line,
            Err(error) => {
                self.complain(&format_args!("Can't store command: {error}"));
                return Exit::Internal;
            }
        };
        let (out, err) = (&mut io::stdout().lock(), &mut io::stderr().lock());
        match ask(daemon, &line, out, err) {
            Ok(Status::Ok) => Exit::Done,
            Ok(Status::Error) => Exit::Refused,
            // A reader like `head` closed the pipe.
            Err(AskError::Write(error)) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Done,
            Err(error) => {
                let _ = writeln!(err, "{}: {error}", self.name);
                exit_of(&error)
            }
        }
    }

    fn print_json(self, invocation: &Invocation) -> Exit {
        let out = &mut io::stdout().lock();
        let printed = self
            .line(invocation)
            .and_then(|line| Source::of(invocation).pass_on(&line, out));
        printed.map_or_else(|fault| self.failed(&fault), |()| Exit::Done)
    }

    /// Returns the request for a JSON reply.
    fn line(self, invocation: &Invocation) -> Result<Vec<u8>, Failed> {
        let name = invocation.cluster.clone().map(ClusterName::new);
        let required_name = name.clone().ok_or(Failed::NoCluster(Vec::new()));
        let line = match (self.side, &invocation.task) {
            (Side::Node, Task::Plain(Command::Heuristics)) => Ok(QdeviceJson::Heuristics.line()),
            (Side::Node, _) => Ok(QdeviceJson::Status.line()),
            (Side::Server, Task::Plain(Command::List)) => QnetdJson::List(name).line(LINE_MAX),
            (Side::Server, Task::History | Task::Explain) => {
                QnetdJson::History(required_name?).line(LINE_MAX)
            }
            (Side::Server, Task::WhatIf(parts, without)) => {
                let names = Source::names(invocation)?;
                let split = Split::parse(parts.as_bytes(), without.as_bytes(), &names);
                QnetdJson::WhatIf(required_name?, split.map_err(Failed::Split)?).line(LINE_MAX)
            }
            (
                Side::Server,
                Task::Plain(_)
                | Task::Doctor
                | Task::Metrics
                | Task::Prometheus
                | Task::MetricsListen(_)
                | Task::Quorum
                | Task::Forecast
                | Task::Wait(_)
                | Task::Watch
                | Task::Help,
            ) => QnetdJson::Status.line(LINE_MAX),
        };
        line.map_err(Failed::NotSendable)
    }

    fn show(self, text: Result<String, Failed>) -> Exit {
        match text {
            Ok(text) => print(&text),
            Err(fault) => self.failed(&fault),
        }
    }

    /// Formats the JSON reply as sentences.
    fn sentences(self, invocation: &Invocation) -> Result<String, Failed> {
        match (self.side, &invocation.task) {
            (Side::Node, Task::History) => self.device_history(invocation),
            (Side::Server, Task::History) => self.history(invocation),
            (Side::Server, Task::WhatIf(..)) => self.what_if(invocation),
            (_, _) => self.explain(invocation),
        }
    }

    /// Formats the JSON reply as a table.
    fn table(self, invocation: &Invocation) -> Result<String, Failed> {
        let (screen, line) = (Screen::of_stdout(), self.line(invocation)?);
        let (source, width) = (Source::of(invocation), screen.width);
        let text = match (self.side, &invocation.task) {
            (Side::Node, Task::Plain(Command::Heuristics)) => {
                table::heuristics(&source.read(&line)?, width)
            }
            (Side::Node, Task::History) => {
                let report: DeviceReport = source.read(&line)?;
                table::device_history(&report.history, width)
            }
            (Side::Node, _) => {
                let report: DeviceReport = source.read(&line)?;
                table::node(&report, width) + &self.quorum_table(&report.names(), width)
            }
            (Side::Server, Task::History) => {
                table::history(&Source::names(invocation)?, &source.read(&line)?, width)
            }
            (Side::Server, Task::Plain(Command::List)) => {
                table::clusters(&source.read(&line)?, width)
            }
            (Side::Server, _) => table::arbiter(&source.read(&line)?, width),
        };
        Ok(screen.paint(&text))
    }

    fn explain(self, invocation: &Invocation) -> Result<String, Failed> {
        let source = Source::of(invocation);
        if self.side == Side::Node {
            let report: DeviceReport = source.read(&QdeviceJson::Status.line())?;
            return Ok(explain::device(&report));
        }
        let history: History = source.read(&self.line(invocation)?)?;
        Ok(explain::cluster(
            Source::cluster(invocation)?.as_ref(),
            &history,
        ))
    }

    fn history(self, invocation: &Invocation) -> Result<String, Failed> {
        let history: History = Source::of(invocation).read(&self.line(invocation)?)?;
        Ok(history::of_cluster(&Source::names(invocation)?, &history))
    }

    fn device_history(self, invocation: &Invocation) -> Result<String, Failed> {
        let report: DeviceReport = Source::of(invocation).read(&self.line(invocation)?)?;
        Ok(history::of_device(&report.history))
    }

    fn what_if(self, invocation: &Invocation) -> Result<String, Failed> {
        let answer: WhatIf = Source::of(invocation).read(&self.line(invocation)?)?;
        let cluster = Source::cluster(invocation)?;
        Ok(explain::what_if(&answer, cluster.as_ref()))
    }

    /// Prints metrics even if the daemon is down, so that the textfile collector always has a file.
    fn show_metrics(self, invocation: &Invocation) -> Exit {
        print(&self.metrics(invocation))
    }

    fn serve_metrics(self, invocation: &Invocation, address: SocketAddr) -> Exit {
        if let Err(error) = listen::serve(address, &|| self.metrics(invocation), &mut io::stdout())
        {
            self.complain(&format_args!(
                "Cannot serve metrics on {address}: {}",
                Plain(&error)
            ));
        }
        Exit::Internal
    }

    fn metrics(self, invocation: &Invocation) -> String {
        let source = Source::of(invocation);
        let metrics = match self.side {
            Side::Server => Self::arbiter(source).map(|it| metrics::of_arbiter(&it)),
            Side::Node => Self::node(source).map(|it| metrics::of_node(&it)),
        };
        metrics.unwrap_or_else(|fault| {
            self.failed(&fault);
            match fault {
                // The daemon responds, but not in a way that this tool understands.
                Failed::NoJson | Failed::NotRead(_) => metrics::up(self.side),
                Failed::Connect(_)
                | Failed::Refused(_)
                | Failed::NoCluster(_)
                | Failed::Split(_)
                | Failed::Quorum(_)
                | Failed::Ask(_)
                | Failed::NotSendable(_) => metrics::down(self.side),
            }
        })
    }

    fn arbiter(source: Source<'_>) -> Result<metrics::Arbiter, Failed> {
        Ok(metrics::Arbiter {
            status: source.ask(&QnetdJson::Status)?,
            list: source.ask(&QnetdJson::List(None))?,
        })
    }

    fn node(source: Source<'_>) -> Result<metrics::Node, Failed> {
        Ok(metrics::Node {
            status: source.read(&QdeviceJson::Status.line())?,
            run: source.read(&QdeviceJson::Heuristics.line())?,
        })
    }

    fn show_usage(self) -> Exit {
        let (name, usage) = (self.name, self.usage);
        print(&format!("usage: {name} {usage}\n{}", help_hint(name)));
        Exit::Usage
    }

    fn cannot_connect(self, error: &io::Error) -> Exit {
        self.complain(&format_args!("{}: {}", self.unreachable, Plain(error)));
        Exit::Unreachable
    }

    fn failed(self, fault: &Failed) -> Exit {
        match fault {
            Failed::Connect(error) => self.cannot_connect(error),
            Failed::Refused(text) => {
                let _ = write!(io::stderr(), "Error: {text}");
                Exit::Refused
            }
            Failed::Ask(AskError::Write(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                Exit::Done
            }
            Failed::Ask(error) => {
                self.complain(error);
                exit_of(error)
            }
            Failed::NoJson => {
                self.complain(fault);
                Exit::Refused
            }
            Failed::NoCluster(_) | Failed::Split(_) => {
                self.complain(fault);
                Exit::Usage
            }
            Failed::NotSendable(_) | Failed::NotRead(_) | Failed::Quorum(_) => {
                self.complain(fault);
                Exit::Internal
            }
        }
    }

    fn complain(self, what: &dyn Display) {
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

fn print(text: &str) -> Exit {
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

/// Maximum length of a request in bytes, as in the C tools.
const LINE_MAX: usize = 4095;
