//! The options of the C tool and of earlier releases. [`cli`](crate::cli) has the commands that
//! they stand for.

use libqdevice::io::options::{Given, flag, program, valued_word, word};
use libqdevice::ipc::Command;
use std::ffi::OsString;
use std::time::Duration;
use tool_common::command_line::{
    self as common, Form, UsageError, WATCH, metrics_selected_by, with_common_options,
};
use tool_common::metrics_output::MetricsOutput;

pub(crate) type Invocation = common::Invocation<Task>;

/// Operation of the tool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Task {
    /// Sends a command that the daemon can also answer in text.
    Plain(Command),
    History,
    /// Explains who has the vote and why.
    Explain,
    Quorum,
    /// Predicts the effect of every single failure.
    Forecast,
    /// Waits until every node has the vote of its device.
    Wait(Duration),
    /// Finds problems of this host.
    Doctor,
    /// Shows events until interrupted.
    Watch,
    Metrics(MetricsOutput),
    Help,
    Version,
}

impl common::Task for Task {
    const HELP: Self = Self::Help;
    const VERSION: Self = Self::Version;
    const WITH_JSON: &str =
        "-s, --forecast, --heuristics, --quorum, --history, --explain and --doctor";
    const WITH_TABLE: &str = "-s, --heuristics, --quorum and --history";

    fn selected_by(option: &Given) -> Result<Option<Self>, UsageError> {
        Ok(Some(
            match (option.letter, option.long.as_deref().unwrap_or_default()) {
                ('H', _) => Self::Plain(Command::Shutdown),
                ('s', _) => Self::Plain(Command::Status),
                (_, HEURISTICS) => Self::Plain(Command::Heuristics),
                (_, TAKE_OVER) => Self::Plain(Command::TakeOver),
                (_, QUORUM) => Self::Quorum,
                (_, FORECAST) => Self::Forecast,
                (_, WAIT) => Self::Wait(seconds(&option.value.to_string_lossy())?),
                (_, HISTORY) => Self::History,
                (_, EXPLAIN) => Self::Explain,
                (_, DOCTOR) => Self::Doctor,
                (_, WATCH) => Self::Watch,
                _ => return Ok(metrics_selected_by(option)?.map(Self::Metrics)),
            },
        ))
    }

    fn accepts(&self, form: Form) -> bool {
        match self {
            Self::Plain(Command::Shutdown | Command::TakeOver) | Self::Wait(_) => {
                form == Form::Text
            }
            Self::Explain | Self::Forecast | Self::Doctor | Self::Metrics(_) => form != Form::Table,
            Self::Plain(_)
            | Self::History
            | Self::Quorum
            | Self::Watch
            | Self::Help
            | Self::Version => true,
        }
    }

    fn stops_daemon(&self) -> bool {
        *self == Self::Plain(Command::Shutdown)
    }
}

fn seconds(text: &str) -> Result<Duration, UsageError> {
    let seconds = text.trim().parse().map(Duration::from_secs);
    seconds.map_err(|_| UsageError::NotSeconds(text.to_owned()))
}

/// Parses the command line. `None` requests the usage text.
pub(crate) fn parse(
    socket: &str,
    args: impl IntoIterator<Item = OsString>,
) -> Result<Option<Invocation>, UsageError> {
    Invocation::parse(&options(), socket, args)
}

pub(crate) const NAME: &str = "corosync-qdevice-tool";

/// Examples for `--help` and the manual page.
pub(crate) const EXAMPLES: &str = "\
# Set up this node with the command that corosync-qnetd-tool token prints
corosync-qdevice-tool join TOKEN
# Is the cluster quorate, and will it survive the next failure?
corosync-qdevice-tool status
# What is wrong on this node, and how do I fix it?
corosync-qdevice-tool doctor
# Which nodes keep running if a node, the arbiter or the network fails?
corosync-qdevice-tool forecast
# Why does this node have no vote?
corosync-qdevice-tool explain
# In a script, wait until every node has the vote, or fail after a minute
corosync-qdevice-tool wait 60";

/// Returns the options of the tool. The parser, the completions and the manual page use them.
pub fn options() -> clap::Command {
    let about = "Shows the state and vote of corosync-qdevice, and diagnoses problems.";
    let reports = program(NAME, about)
        .after_help(EXAMPLES)
        .next_help_heading("Reports")
        .arg(flag("s", "Show the status of the daemon"))
        .arg(word(
            DOCTOR,
            "Check this node for problems and suggest fixes",
        ))
        .arg(word(
            FORECAST,
            "Predict what happens after each single failure",
        ))
        .arg(word(EXPLAIN, "Explain whether the node has the vote"))
        .arg(word(HISTORY, "Show recent vote changes"))
        .arg(word(
            HEURISTICS,
            "Show the last run of the heuristics commands",
        ))
        .arg(word(QUORUM, "Show votes, quorum and flags from votequorum"))
        .arg(valued_word(
            WAIT,
            "seconds",
            "Wait until every node has the device's vote",
        ))
        .arg(word(
            TAKE_OVER,
            "Replace an arbiter that is no longer running",
        ));
    with_common_options(reports)
}

const HEURISTICS: &str = "heuristics";
const TAKE_OVER: &str = "take-over";
const DOCTOR: &str = "doctor";
const HISTORY: &str = "history";
const EXPLAIN: &str = "explain";
const QUORUM: &str = "quorum";
const FORECAST: &str = "forecast";
const WAIT: &str = "wait";

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::io::options::BadOption;

    fn invocation(args: &[&str]) -> Result<Option<Invocation>, UsageError> {
        parse("/default", ["tool"].iter().chain(args).map(OsString::from))
    }

    #[test]
    fn has_heuristics_and_explain() {
        let task = invocation(&["--heuristics"]).unwrap().unwrap().task;
        assert_eq!(task, Task::Plain(Command::Heuristics));
        assert!(invocation(&["--explain"]).is_ok());
    }

    #[test]
    fn rejects_options_of_the_other_tool() {
        assert_eq!(invocation(&["-l"]), Err(BadOption::Unknown('l').into()));
        assert_eq!(
            invocation(&["--security"]),
            Err(BadOption::Unknown('-').into())
        );
    }
}
