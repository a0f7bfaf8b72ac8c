//! The options of the C tool and of earlier releases. [`cli`](crate::cli) has the commands that
//! they stand for.

use libqdevice::io::options::{Given, flag, program, valued, valued_word, word};
use libqdevice::ipc::Command;
use std::ffi::OsString;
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
    /// Predicts the vote for a split into these partitions, in which these nodes also lose the
    /// server.
    WhatIf(OsString, OsString),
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
    const WITH_JSON: &str = "-s, -l, --history, --explain, --what-if and --doctor";
    const WITH_TABLE: &str = "-s, -l and --history";
    // `--what-if 1, 2 / 3`
    const WITH_BLANKS: &[&str] = &[WHAT_IF, WITHOUT];

    fn selected_by(option: &Given) -> Result<Option<Self>, UsageError> {
        Ok(Some(
            match (option.letter, option.long.as_deref().unwrap_or_default()) {
                ('H', _) => Self::Plain(Command::Shutdown),
                ('s', _) => Self::Plain(Command::Status),
                ('l', _) => Self::Plain(Command::List),
                (_, SECURITY) => Self::Plain(Command::Security),
                (_, TAKE_OVER) => Self::Plain(Command::TakeOver),
                (_, WHAT_IF) => Self::WhatIf(option.value.clone(), OsString::new()),
                (_, HISTORY) => Self::History,
                (_, EXPLAIN) => Self::Explain,
                (_, DOCTOR) => Self::Doctor,
                (_, WATCH) => Self::Watch,
                _ => return Ok(metrics_selected_by(option)?.map(Self::Metrics)),
            },
        ))
    }

    fn completed(self, options: &[Given]) -> Result<Self, UsageError> {
        let without = options
            .iter()
            .rfind(|option| option.long.as_deref() == Some(WITHOUT));
        match (self, without) {
            (task, None) => Ok(task),
            (Self::WhatIf(parts, _), Some(without)) => {
                Ok(Self::WhatIf(parts, without.value.clone()))
            }
            (_, Some(_)) => Err(UsageError::OnlyWithout),
        }
    }

    fn accepts(&self, form: Form) -> bool {
        match self {
            Self::Plain(Command::Security | Command::TakeOver | Command::Shutdown) => {
                form == Form::Text
            }
            Self::Explain | Self::WhatIf(..) | Self::Doctor | Self::Metrics(_) => {
                form != Form::Table
            }
            Self::Plain(_) | Self::History | Self::Watch | Self::Help | Self::Version => true,
        }
    }

    fn stops_daemon(&self) -> bool {
        *self == Self::Plain(Command::Shutdown)
    }
}

/// Parses the command line. `None` requests the usage text.
pub(crate) fn parse(
    socket: &str,
    args: impl IntoIterator<Item = OsString>,
) -> Result<Option<Invocation>, UsageError> {
    match Invocation::parse(&options(), socket, args)? {
        Some(Invocation {
            task: Task::Plain(Command::TakeOver),
            cluster: None,
            ..
        }) => Err(UsageError::NoCluster),
        invocation => Ok(invocation),
    }
}

pub(crate) const NAME: &str = "corosync-qnetd-tool";

/// Examples for `--help` and the manual page.
pub(crate) const EXAMPLES: &str = "\
# Add a cluster: prints the command to run on each of its nodes
corosync-qnetd-tool token CLUSTER
# Is every cluster quorate, and will it keep the vote if a node fails?
corosync-qnetd-tool status
# What is wrong with the arbiter, and how do I fix it?
corosync-qnetd-tool doctor
# Why does this partition have the vote?
corosync-qnetd-tool explain CLUSTER
# Who gets the vote if nodes 1 and 2 lose contact with db3 and db4?
corosync-qnetd-tool what-if 1,2/db3,db4 -c CLUSTER
# Follow the votes of all clusters
corosync-qnetd-tool watch";

/// Returns the options of the tool. The parser, the completions and the manual page use them.
pub fn options() -> clap::Command {
    let about = "Shows the clusters that use corosync-qnetd, which nodes have the vote, and why.";
    let reports = program(NAME, about)
        .after_help(EXAMPLES)
        .next_help_heading("Reports")
        .arg(flag("s", "Show the status of the daemon"))
        .arg(flag("l", "List the connected clusters and their nodes"))
        .arg(valued(
            "c",
            "name",
            "Cluster name (optional if only one is connected)",
        ))
        .arg(word(DOCTOR, "Diagnose problems and suggest fixes"))
        .arg(word(EXPLAIN, "Explain who has the vote and why"))
        .arg(word(HISTORY, "Show the latest decisions"))
        .arg(valued_word(
            WHAT_IF,
            "parts",
            "Predict the vote for a split",
        ))
        .arg(valued_word(
            WITHOUT,
            "nodes",
            "With --what-if: nodes cut off from the arbiter",
        ))
        .arg(word(
            SECURITY,
            "Show how many clients use TLS and certificates",
        ))
        .arg(word(
            TAKE_OVER,
            "Take over from a stopped arbiter (with -c)",
        ));
    with_common_options(reports)
}

const SECURITY: &str = "security";
const TAKE_OVER: &str = "take-over";
const DOCTOR: &str = "doctor";
const HISTORY: &str = "history";
const EXPLAIN: &str = "explain";
const WHAT_IF: &str = "what-if";
const WITHOUT: &str = "without";

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::{NodeNames, Verbosity};
    use libqdevice::ipc::Split;
    use std::os::unix::ffi::OsStrExt as _;

    fn invocation(args: &[&str]) -> Result<Option<Invocation>, UsageError> {
        parse("/default", ["tool"].iter().chain(args).map(OsString::from))
    }

    #[test]
    fn last_operation_wins() {
        let expected = Invocation {
            task: Task::Plain(Command::List),
            form: Form::Text,
            verbosity: Verbosity::Verbose,
            cluster: Some(b"one".to_vec()),
            socket: "/other".into(),
            ignored: None,
        };
        assert_eq!(
            invocation(&["-svlc", "one", "-p", "/other"]),
            Ok(Some(expected))
        );
    }

    #[test]
    fn has_security_but_no_heuristics() {
        let task = invocation(&["--security"]).unwrap().unwrap().task;
        assert_eq!(task, Task::Plain(Command::Security));
        assert!(invocation(&["--heuristics"]).is_err());
    }

    #[test]
    fn shows_usage_without_operation() {
        for args in [&["-v"][..], &["-s", "-h"], &["--json"]] {
            assert_eq!(invocation(args), Ok(None));
        }
    }

    #[test]
    fn taking_over_needs_cluster_name() {
        assert_eq!(invocation(&["--take-over"]), Err(UsageError::NoCluster));
        for option in ["--history", "--explain", "--what-if=1/2"] {
            assert!(invocation(&[option]).is_ok());
            assert!(invocation(&[option, "-c", "K"]).is_ok());
        }
    }

    #[test]
    fn rejects_json_without_json_reply() {
        assert!(invocation(&["-l", "--json"]).is_ok());
        assert!(matches!(
            invocation(&["--security", "--json"]),
            Err(UsageError::NoJson(_))
        ));
        assert!(matches!(
            invocation(&["-H", "--json"]),
            Err(UsageError::NoJson(_))
        ));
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
            let invocation = invocation(&["--metrics-listen", address]);
            assert_eq!(invocation.is_ok(), is_served, "{address}: {invocation:?}");
        }
    }

    #[test]
    fn split_can_have_blanks() {
        let split = |words: &[&str]| {
            let Task::WhatIf(parts, without) = invocation(words).unwrap().unwrap().task else {
                panic!("{words:?}");
            };
            Split::parse(parts.as_bytes(), without.as_bytes(), &NodeNames::default())
        };
        let expected = split(&["--what-if", "3,4/1,2", "--without", "1,3", "-c", "K"]);
        assert!(expected.is_ok());
        for words in [
            "--what-if 3,4 / 1,2 --without 1, 3 -c K",
            "-c K --without 1 , 3 --what-if 3, 4/ 1 , 2",
        ] {
            let words: Vec<&str> = words.split(' ').collect();
            assert_eq!(split(&words), expected, "{words:?}");
        }
        // Not nodes 12 and 34.
        let refused = split(&["--what-if", "1", "2/3", "4", "-c", "K"]);
        assert!(refused.is_err(), "{refused:?}");
    }

    #[test]
    fn only_options_of_c_tools_ignore_words() {
        let listed = invocation(&["-l", "-c", "my", "cluster"]).unwrap().unwrap();
        assert_eq!(listed.cluster, Some(b"my".to_vec()));
        assert!(listed.ignored.unwrap().ends_with("-c 'my cluster'"));
        for args in [
            &["--explain", "-c", "my", "cluster"][..],
            &["-l", "--json", "-c", "my", "cluster"],
            &["--history", "cluster", "-c", "my"],
        ] {
            let refused = invocation(args);
            assert!(
                matches!(refused, Err(UsageError::Operand(_))),
                "{refused:?}"
            );
        }
        let refused = invocation(&["--explain", "-c", "K", "--without", "1"]);
        assert_eq!(refused, Err(UsageError::OnlyWithout));
    }
}
