//! Parser for the options of the C tools and of earlier releases, such as `-s` and `--doctor`.
//!
//! These options are frozen. A new operation is a subcommand: see [`cli`](crate::cli).

use crate::answer::no_cluster;
use crate::metrics_output::{MetricsOutput, loopback};
use crate::problem::{Problem, fix_sentence};
use libqdevice::base::Verbosity;
use libqdevice::io::help_options;
use libqdevice::io::options::{
    BadOption, Given, flag, parse_with_operands, unexpected, valued, valued_word, word,
};
use std::ffi::OsString;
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
pub trait Task: Sized + PartialEq {
    /// The task of `--help`.
    const HELP: Self;
    /// The task of `--version`.
    const VERSION: Self;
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

    /// Whether this is the task of `-H`.
    fn stops_daemon(&self) -> bool;
}

/// Returns the output of metrics that an option selects, if any.
pub fn metrics_selected_by(option: &Given) -> Result<Option<MetricsOutput>, UsageError> {
    Ok(match option.long.as_deref() {
        Some(METRICS) => Some(MetricsOutput::OpenMetrics),
        Some(PROMETHEUS) => Some(MetricsOutput::Prometheus),
        Some(METRICS_LISTEN) => Some(MetricsOutput::Http(loopback(
            &option.value.to_string_lossy(),
        )?)),
        _ => None,
    })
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
    #[error("--without can only be used with --what-if")]
    OnlyWithout,
    #[error("--json can only be used with {0}")]
    NoJson(&'static str),
    #[error("--table can only be used with {0}")]
    NoTable(&'static str),
    #[error("{}", no_cluster(""))]
    NoCluster,
    #[error("'{0}' is not a number of seconds")]
    NotSeconds(String),
    #[error(transparent)]
    NotLoopback(#[from] Problem),
    #[error("{0} and {1} cannot be used together. {fix}", fix = fix_sentence("run a separate command for each"))]
    TwoOperations(String, String),
}

impl<T: Task> Invocation<T> {
    /// Parses the command line. `None` requests the usage text, which is also the default.
    pub fn parse(
        program: &clap::Command,
        socket: &str,
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Option<Self>, UsageError> {
        let mut task = None;
        let mut operations = Vec::new();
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
                (_, VERSION) => {
                    invocation.task = T::VERSION;
                    return Ok(Some(invocation));
                }
                ('h', _) => return Ok(None),
                ('v', _) => invocation.verbosity = Verbosity::Verbose,
                ('c', _) => invocation.cluster = Some(given.value.as_bytes().to_vec()),
                ('p', _) => invocation.socket = given.value.clone().into(),
                // The last task wins, as in the C tools.
                _ => {
                    if let Some(selected) = T::selected_by(&given)? {
                        task = Some(selected);
                        operations.push(given.clone());
                    }
                }
            }
            read.push(given);
        }
        let Some(task) = task else {
            return Ok(None);
        };
        check_one_operation(&operations)?;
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
        .arg(valued("p", "path", "Path to the daemon's local socket"))
        .arg(flag("H", "Shut the daemon down"))
        .next_help_heading("Help")
        .args(help_options())
}

/// Rejects two different operations, unless both are letters of the C tools.
fn check_one_operation(operations: &[Given]) -> Result<(), UsageError> {
    let Some(long) = operations.iter().find(|option| option.long.is_some()) else {
        return Ok(());
    };
    let operation = |option: &Given| match option.long.as_deref() {
        Some(PROMETHEUS | METRICS_LISTEN) => format!("--{METRICS}"),
        _ => option.name(),
    };
    match operations
        .iter()
        .find(|other| operation(other) != operation(long))
    {
        Some(other) => Err(UsageError::TwoOperations(long.name(), other.name())),
        None => Ok(()),
    }
}

pub const WATCH: &str = "watch";
const HELP: &str = "help";
const VERSION: &str = "version";
const JSON: &str = "json";
const TABLE: &str = "table";
const METRICS: &str = "metrics";
const PROMETHEUS: &str = "prometheus";
const METRICS_LISTEN: &str = "metrics-listen";
