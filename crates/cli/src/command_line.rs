//! Parser for the letters of the C tools, and for the long options of unattended programs.
//!
//! A new operation is a subcommand: see [`cli`](crate::cli).

use crate::metrics_output::{MetricsOutput, loopback};
use libqdevice::base::Verbosity;
use qdevice_system::answer::TextRequest;
use qdevice_system::help_options;
use qdevice_system::ipc::Command;
use qdevice_system::options::{
    BadOption, Given, flag, parse_with_operands, unexpected, valued, valued_word, word,
};
use qdevice_system::problem::{Problem, fix_sentence};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

/// The wish of a command line.
#[derive(Debug)]
pub(crate) enum Invocation {
    Usage,
    Help,
    Version,
    Run {
        operation: Operation,
        socket: Option<PathBuf>,
        /// Description of an argument that is ignored, as in the C tools.
        ignored: Option<String>,
    },
}

/// Operation that options select.
#[derive(Debug)]
pub enum Operation {
    /// `-s`, `-l` or `-H`. The daemon replies with the text of the C version.
    Text(TextRequest),
    /// `-s --json`.
    StatusAsJson,
    /// `-l --json`, with the cluster of `-c`.
    ListAsJson(Option<OsString>),
    Metrics(MetricsOutput),
}

/// Reason why a command line is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UsageError {
    #[error(transparent)]
    Option(#[from] BadOption),
    #[error("{0}")]
    Operand(String),
    #[error("--json cannot be used with {0}")]
    NoJson(String),
    #[error(transparent)]
    NotLoopback(#[from] Problem),
    #[error("{0} and {1} cannot be used together. {fix}", fix = fix_sentence("run a separate command for each"))]
    TwoOperations(String, String),
}

/// Parses a command line without a subcommand. `args` starts with the program name.
pub(crate) fn parse(
    program: &clap::Command,
    args: Vec<OsString>,
) -> Result<Invocation, UsageError> {
    let (options, operands) = parse_with_operands(program, args);
    let mut given = Vec::new();
    for option in options {
        let option = option?;
        match option.name().as_str() {
            "-h" => return Ok(Invocation::Usage),
            "--help" => return Ok(Invocation::Help),
            "--version" => return Ok(Invocation::Version),
            _ => given.push(option),
        }
    }
    let value = |name| {
        let last = given.iter().rfind(|option| option.name() == name);
        last.map(|option| option.value.clone())
    };
    let is_operation = |option: &&Given| !["-v", "-c", "-p", "--json"].contains(&&*option.name());
    let operations: Vec<&Given> = given.iter().filter(is_operation).collect();
    // The last operation wins, as in the C tools.
    let Some(last) = operations.last() else {
        return Ok(Invocation::Usage);
    };
    check_one_operation(&operations)?;
    let text = |command| {
        Operation::Text(TextRequest {
            command,
            verbosity: value("-v").map_or(Verbosity::Brief, |_| Verbosity::Verbose),
            cluster: value("-c").map(OsString::into_vec),
        })
    };
    let operation = match (last.name().as_str(), value("--json").is_some()) {
        ("-s", true) => Operation::StatusAsJson,
        ("-l", true) => Operation::ListAsJson(value("-c")),
        (other, true) => return Err(UsageError::NoJson(other.to_owned())),
        ("-s", false) => text(Command::Status),
        ("-l", false) => text(Command::List),
        ("-H", false) => text(Command::Shutdown),
        ("--prometheus", false) => Operation::Metrics(MetricsOutput::Prometheus),
        ("--metrics-listen", false) => {
            let address = loopback(&last.value.to_string_lossy())?;
            Operation::Metrics(MetricsOutput::Http(address))
        }
        (_, false) => Operation::Metrics(MetricsOutput::OpenMetrics),
    };
    let is_of_c_tools = given.iter().all(|option| option.long.is_none());
    match unexpected(&operands, &given) {
        Some(argument) if !is_of_c_tools => Err(UsageError::Operand(argument)),
        ignored => Ok(Invocation::Run {
            operation,
            socket: value("-p").map(PathBuf::from),
            ignored,
        }),
    }
}

/// Adds the options that follow the reports in both tools.
pub fn with_common_options(program: clap::Command) -> clap::Command {
    program
        .next_help_heading("Monitoring")
        .arg(word("metrics", "Print metrics in OpenMetrics format"))
        .arg(word(
            "prometheus",
            "Print metrics for node_exporter and promtool",
        ))
        .arg(valued_word(
            "metrics-listen",
            "address",
            "Serve metrics over HTTP on a loopback address",
        ))
        .next_help_heading("Output")
        .arg(flag("v", "Show more details"))
        .arg(word("json", "Print JSON"))
        .next_help_heading("Daemon")
        .arg(valued("p", "path", "Path to the daemon's local socket"))
        .arg(flag("H", "Shut the daemon down"))
        .next_help_heading("Help")
        .args(help_options())
}

/// Rejects a letter of the C tools beside an option for metrics, so that no mistake stops the
/// daemon.
fn check_one_operation(operations: &[&Given]) -> Result<(), UsageError> {
    let long = operations.iter().find(|option| option.long.is_some());
    let letter = operations.iter().find(|option| option.long.is_none());
    match long.zip(letter) {
        Some((long, letter)) => Err(UsageError::TwoOperations(long.name(), letter.name())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_system::options::program;

    fn invocation(line: &str) -> Result<Invocation, UsageError> {
        let letters = [flag("s", ""), flag("l", ""), valued("c", "", "")];
        let program = with_common_options(program("tool", "").args(letters));
        let words = ["tool"].into_iter().chain(line.split(' '));
        parse(&program, words.map(OsString::from).collect())
    }

    #[test]
    fn last_operation_wins() {
        let Ok(Invocation::Run {
            operation: Operation::Text(request),
            socket,
            ..
        }) = invocation("-svlc one -p /other")
        else {
            panic!();
        };
        assert_eq!(
            (request.command, request.verbosity),
            (Command::List, Verbosity::Verbose)
        );
        assert_eq!(request.cluster, Some(b"one".to_vec()));
        assert_eq!(socket, Some("/other".into()));
    }

    #[test]
    fn shows_usage_without_operation() {
        for line in ["-v", "-s -h", "--json"] {
            assert!(matches!(invocation(line), Ok(Invocation::Usage)), "{line}");
        }
    }

    #[test]
    fn rejects_json_without_json_reply() {
        assert!(invocation("-l --json").is_ok());
        for line in ["-H --json", "--prometheus --json"] {
            assert!(
                matches!(invocation(line), Err(UsageError::NoJson(_))),
                "{line}"
            );
        }
    }

    #[test]
    fn serves_metrics_on_loopback_only() {
        for (address, is_served) in [
            ("127.0.0.1:9643", true),
            ("[::1]:0", true),
            ("0.0.0.0:9643", false),
            ("192.0.2.1:1", false),
            ("localhost", false),
        ] {
            let invocation = invocation(&format!("--metrics-listen {address}"));
            assert_eq!(invocation.is_ok(), is_served, "{address}: {invocation:?}");
        }
    }

    #[test]
    fn only_options_of_c_tools_ignore_words() {
        assert!(invocation("-l -c my cluster").is_ok());
        let refused = invocation("-l --json -c my cluster");
        assert!(
            matches!(refused, Err(UsageError::Operand(_))),
            "{refused:?}"
        );
    }
}
