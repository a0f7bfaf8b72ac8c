//! The options that both tools have, and the rules for all options.

use crate::answer::Source;
use libqdevice::base::Verbosity;
use libqdevice::io::help_options;
use libqdevice::io::options::{
    BadOption, Given, flag, parse_with_operands, unexpected, valued, valued_word, word,
};
use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

/// Parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invocation<T> {
    pub task: T,
    pub form: Form,
    pub verbosity: Verbosity,
    pub cluster: Option<Vec<u8>>,
    pub socket: PathBuf,
    /// Description of an argument that is ignored, as in the C tools.
    pub ignored: Option<String>,
}

/// Operation of a tool.
pub trait Task: Sized {
    /// The task of `--help`.
    const HELP: Self;
    /// The options that `--json` supports, for a message.
    const WITH_JSON: &str;
    /// The options that `--table` supports, for a message.
    const WITH_TABLE: &str;
    /// Long options whose value may continue in the next arguments.
    const WITH_BLANKS: &[&str] = &[];

    /// Returns the task that an option selects, if any.
    fn selected_by(option: &Given) -> Result<Option<Self>, UsageError>;

    /// Adds what other options say about the task.
    fn completed(self, _options: &[Given]) -> Result<Self, UsageError> {
        Ok(self)
    }

    /// Whether the task accepts this output format.
    fn accepts(&self, form: Form) -> bool;
}

/// Where the metrics go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsOutput {
    OpenMetrics,
    /// The text format of Prometheus.
    Prometheus,
    Http(SocketAddr),
}

impl MetricsOutput {
    /// Returns the output that an option selects, if any.
    pub fn selected_by(option: &Given) -> Result<Option<Self>, UsageError> {
        Ok(match option.long.as_deref() {
            Some(METRICS) => Some(Self::OpenMetrics),
            Some(PROMETHEUS) => Some(Self::Prometheus),
            Some(METRICS_LISTEN) => Some(Self::Http(loopback(&option.value.to_string_lossy())?)),
            _ => None,
        })
    }
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Text. For the options of the C tools, it is the same as theirs.
    Text,
    /// JSON as received from the daemon.
    Json,
    Table,
}

/// Reason why a command line is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UsageError {
    #[error(transparent)]
    Option(#[from] BadOption),
    #[error("{0}")]
    Operand(String),
    #[error("--without is supported with --what-if only")]
    OnlyWithout,
    #[error("--json is supported with {0} only")]
    NoJson(&'static str),
    #[error("--table is supported with {0} only")]
    NoTable(&'static str),
    #[error("Cluster name missing. Fix: add -c NAME")]
    NoCluster,
    #[error("'{0}' is not a number of seconds")]
    NotSeconds(String),
    #[error(
        "'{0}' is not a loopback address with a port. Metrics are served unencrypted to everybody. Fix: use \
         127.0.0.1:9643 or [::1]:9643"
    )]
    NotLoopback(String),
}

impl<T> Invocation<T> {
    /// Returns the daemon that the command line names.
    pub fn daemon(&self) -> Source<'_> {
        Source::at(&self.socket)
    }
}

impl<T: Task> Invocation<T> {
    /// Parses the command line. `None` requests the usage text, which is also the default.
    pub fn parse(
        program: &clap::Command,
        socket: &str,
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Option<Self>, UsageError> {
        let mut task = None;
        let mut invocation = Self {
            task: T::HELP,
            form: Form::Text,
            verbosity: Verbosity::Brief,
            cluster: None,
            socket: socket.into(),
            ignored: None,
        };
        let (options, operands) = parse_with_operands(program, args);
        let mut read = Vec::new();
        for given in options {
            let mut given = given?;
            if T::WITH_BLANKS.contains(&given.long.as_deref().unwrap_or_default()) {
                given.join_operands();
            }
            match (given.letter, given.long.as_deref().unwrap_or_default()) {
                (_, JSON) => invocation.form = Form::Json,
                (_, TABLE) => invocation.form = Form::Table,
                (_, HELP) => return Ok(Some(invocation)),
                ('h', _) => return Ok(None),
                ('v', _) => invocation.verbosity = Verbosity::Verbose,
                ('c', _) => invocation.cluster = Some(given.value.as_bytes().to_vec()),
                ('p', _) => invocation.socket = given.value.clone().into(),
                // The last task wins, as in the C tools.
                _ => task = T::selected_by(&given)?.or(task),
            }
            read.push(given);
        }
        let Some(task) = task else {
            return Ok(None);
        };
        invocation.task = task.completed(&read)?;
        let is_of_c_tools = read.iter().all(|given| given.long.is_none());
        match unexpected(&operands, &read) {
            Some(argument) if !is_of_c_tools => return Err(UsageError::Operand(argument)),
            ignored => invocation.ignored = ignored,
        }
        match (invocation.form, invocation.task.accepts(invocation.form)) {
            (Form::Json, false) => Err(UsageError::NoJson(T::WITH_JSON)),
            (Form::Table, false) => Err(UsageError::NoTable(T::WITH_TABLE)),
            (Form::Text, _) | (_, true) => Ok(Some(invocation)),
        }
    }
}

/// Adds the options that follow the reports in both tools.
pub fn with_common_options(program: clap::Command) -> clap::Command {
    program
        .next_help_heading("Monitoring")
        .arg(word(WATCH, "Show events as they happen"))
        .arg(word(METRICS, "Print metrics in OpenMetrics format"))
        .arg(word(
            PROMETHEUS,
            "Print metrics for node_exporter and promtool",
        ))
        .arg(valued_word(
            METRICS_LISTEN,
            "address",
            "Serve metrics over HTTP on a loopback address",
        ))
        .next_help_heading("Output")
        .arg(flag("v", "Show more details"))
        .arg(word(TABLE, "Print a table"))
        .arg(word(JSON, "Print JSON"))
        .next_help_heading("Daemon")
        .arg(valued("p", "path", "Local socket of the daemon"))
        .arg(flag("H", "Shut the daemon down"))
        .next_help_heading("Help")
        .args(help_options())
}

/// Parses an address and rejects all but loopback addresses.
fn loopback(text: &str) -> Result<SocketAddr, UsageError> {
    let address: Option<SocketAddr> = text.trim().parse().ok();
    let loopback = address.filter(|address| address.ip().is_loopback());
    loopback.ok_or_else(|| UsageError::NotLoopback(text.to_owned()))
}

pub const WATCH: &str = "watch";
const HELP: &str = "help";
const JSON: &str = "json";
const TABLE: &str = "table";
const METRICS: &str = "metrics";
const PROMETHEUS: &str = "prometheus";
const METRICS_LISTEN: &str = "metrics-listen";
