use super::{Side, Tool};
use libqdevice::base::Verbosity;
use libqdevice::io::help_options;
use libqdevice::io::options::{
    BadOption, Given, flag, parse_with_operands, program, unexpected, valued, valued_word, word,
};
use libqdevice::ipc::Command;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// Parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Invocation {
    pub(super) task: Task,
    pub(super) form: Form,
    pub(super) verbosity: Verbosity,
    pub(super) cluster: Option<Vec<u8>>,
    pub(super) socket: PathBuf,
    /// Description of an argument that is ignored, as in the C tools.
    pub(super) ignored: Option<String>,
}

/// Operation of the tool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Task {
    /// Sends a command that the daemon can also answer in text.
    Plain(Command),
    History,
    /// Explains who has the vote and why.
    Explain,
    /// Predicts the vote for a split into these partitions, in which these nodes also lose the server.
    WhatIf(OsString, OsString),
    /// Shows events until interrupted.
    Watch,
    Quorum,
    /// Predicts the effect of every single failure.
    Forecast,
    /// Waits until every node has the vote of its device.
    Wait(Duration),
    Metrics,
    /// Prints the metrics in the text format of Prometheus.
    Prometheus,
    /// Finds problems of this host.
    Doctor,
    /// Serves metrics over HTTP.
    MetricsListen(SocketAddr),
    Help,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Text. For the options of the C tools, it is the same as theirs.
    Text,
    /// JSON as received from the daemon.
    Json,
    Table,
}

/// Reason why a command line is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum UsageError {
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

impl Tool {
    /// Parses the command line. `None` requests the usage text, which is also the default.
    pub(super) fn invocation(
        self,
        socket: &str,
        args: impl IntoIterator<Item = OsString>,
    ) -> Result<Option<Invocation>, UsageError> {
        let (mut task, mut without) = (None, None);
        let mut invocation = Invocation {
            task: Task::Explain,
            form: Form::Text,
            verbosity: Verbosity::Brief,
            cluster: None,
            socket: socket.into(),
            ignored: None,
        };
        let (options, operands) = parse_with_operands(&self.options(), args);
        let mut read = Vec::new();
        for given in options {
            let mut given = given?;
            // Partitions and nodes may have blanks: `--what-if 1, 2 / 3`.
            if matches!(given.long.as_deref(), Some(WHAT_IF | WITHOUT)) {
                given.join_operands();
            }
            read.push(given.clone());
            let Given {
                letter,
                long,
                value,
                ..
            } = given;
            match (letter, long.as_deref().unwrap_or_default()) {
                (_, JSON) => invocation.form = Form::Json,
                (_, TABLE) => invocation.form = Form::Table,
                (_, WITHOUT) => without = Some(value),
                (_, HELP) => {
                    let task = Task::Help;
                    return Ok(Some(Invocation { task, ..invocation }));
                }
                ('v', _) => invocation.verbosity = Verbosity::Verbose,
                ('c', _) => invocation.cluster = Some(value.as_bytes().to_vec()),
                ('p', _) => invocation.socket = value.into(),
                (letter, long) => match task_of(letter, long, value)? {
                    Some(chosen) => task = Some(chosen),
                    None => return Ok(None),
                },
            }
        }
        // The last task wins, as in the C tools.
        let task = match (task, without) {
            (None, _) => return Ok(None),
            (Some(task), None) => task,
            (Some(Task::WhatIf(parts, _)), Some(without)) => Task::WhatIf(parts, without),
            (Some(_), Some(_)) => return Err(UsageError::OnlyWithout),
        };
        let ignored = unexpected(&operands, &read);
        let is_of_c_tools = read.iter().all(|given| given.long.is_none());
        match ignored {
            Some(argument) if !is_of_c_tools => Err(UsageError::Operand(argument)),
            ignored => self
                .check(Invocation {
                    task,
                    ignored,
                    ..invocation
                })
                .map(Some),
        }
    }

    /// Rejects options that cannot be combined.
    fn check(self, invocation: Invocation) -> Result<Invocation, UsageError> {
        let (task, form) = (&invocation.task, invocation.form);
        let is_text = matches!(
            task,
            Task::Plain(Command::Security | Command::TakeOver | Command::Shutdown) | Task::Wait(_)
        );
        let are_sentences = matches!(
            task,
            Task::Explain
                | Task::WhatIf(..)
                | Task::Metrics
                | Task::Prometheus
                | Task::MetricsListen(_)
                | Task::Doctor
                | Task::Forecast
        );
        if form == Form::Json && is_text {
            return Err(UsageError::NoJson(match self.side {
                Side::Server => "-s, -l, --history, --explain, --what-if and --doctor",
                Side::Node => {
                    "-s, --forecast, --heuristics, --quorum, --history, --explain and --doctor"
                }
            }));
        }
        if form == Form::Table && (is_text || are_sentences) {
            return Err(UsageError::NoTable(match self.side {
                Side::Server => "-s, -l and --history",
                Side::Node => "-s, --heuristics, --quorum and --history",
            }));
        }
        if *task == Task::Plain(Command::TakeOver) && invocation.cluster.is_none() {
            return Err(UsageError::NoCluster);
        }
        Ok(invocation)
    }

    /// Returns the options of the tool. The parser, `--help`, the completions and the manual page use them.
    pub fn options(self) -> clap::Command {
        let (about, examples) = match self.side {
            Side::Server => (
                "Shows the clusters of corosync-qnetd, who has the vote, and why.",
                SERVER_EXAMPLES,
            ),
            Side::Node => (
                "Shows the state and the vote of corosync-qdevice, and finds problems.",
                NODE_EXAMPLES,
            ),
        };
        let program = program(self.name, about)
            .after_help(examples)
            .next_help_heading("Reports");
        let program = match self.side {
            Side::Server => program
                .arg(flag("s", "Show the status of the daemon"))
                .arg(flag("l", "List the connected clusters and their nodes"))
                .arg(valued(
                    "c",
                    "name",
                    "Cluster; not needed if only one is connected",
                ))
                .arg(word(DOCTOR, "Find problems of the server and their fixes"))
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
                    "With --what-if: nodes that lose the server",
                ))
                .arg(word(
                    SECURITY,
                    "Show how many clients use TLS and certificates",
                ))
                .arg(word(
                    TAKE_OVER,
                    "Replace a server that no longer runs (with -c)",
                )),
            Side::Node => program
                .arg(flag("s", "Show the status of the daemon"))
                .arg(word(DOCTOR, "Find problems of this node and their fixes"))
                .arg(word(
                    FORECAST,
                    "Predict what happens after each single failure",
                ))
                .arg(word(EXPLAIN, "Explain whether the node has the vote"))
                .arg(word(HISTORY, "Show the latest changes of the vote"))
                .arg(word(
                    HEURISTICS,
                    "Show the last run of the heuristics commands",
                ))
                .arg(word(QUORUM, "Show votes, quorum and flags from votequorum"))
                .arg(valued_word(
                    WAIT,
                    "seconds",
                    "Wait until every node has the vote of its device",
                )),
        };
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
}

const SERVER_EXAMPLES: &str = "\
# List clusters, nodes and votes
corosync-qnetd-tool -l -v
# What is wrong on the server, and how is it fixed?
corosync-qnetd-tool --doctor
# Why does this partition have the vote?
corosync-qnetd-tool --explain -c CLUSTER
# Who gets the vote if nodes 1 and 2 lose db3 and db4? Ids and names work
corosync-qnetd-tool --what-if 1,2/db3,db4 -c CLUSTER
# Follow the votes of all clusters
corosync-qnetd-tool --watch";

const NODE_EXAMPLES: &str = "\
# Show the connection to corosync-qnetd and the vote
corosync-qdevice-tool -s -v
# What is wrong on this node, and how is it fixed?
corosync-qdevice-tool --doctor
# Which nodes go on if a node, the arbiter or the network fails?
corosync-qdevice-tool --forecast
# Why does this node have no vote?
corosync-qdevice-tool --explain
# Continue a script when every node has the vote, at the latest after a minute
corosync-qdevice-tool --wait 60
# Why did the heuristics fail?
corosync-qdevice-tool --heuristics";

fn seconds(text: &str) -> Result<Duration, UsageError> {
    let seconds = text.trim().parse().map(Duration::from_secs);
    seconds.map_err(|_| UsageError::NotSeconds(text.to_owned()))
}

/// Parses an address and rejects all but loopback addresses.
fn loopback(text: &str) -> Result<SocketAddr, UsageError> {
    let address: Option<SocketAddr> = text.trim().parse().ok();
    let loopback = address.filter(|address| address.ip().is_loopback());
    loopback.ok_or_else(|| UsageError::NotLoopback(text.to_owned()))
}

/// Returns the task that an option selects. `None` if the option is unknown, or requests the usage text.
fn task_of(letter: char, long: &str, value: OsString) -> Result<Option<Task>, UsageError> {
    Ok(Some(match (letter, long) {
        ('H', _) => Task::Plain(Command::Shutdown),
        ('l', _) => Task::Plain(Command::List),
        ('s', _) => Task::Plain(Command::Status),
        (_, SECURITY) => Task::Plain(Command::Security),
        (_, HEURISTICS) => Task::Plain(Command::Heuristics),
        (_, TAKE_OVER) => Task::Plain(Command::TakeOver),
        (_, HISTORY) => Task::History,
        (_, EXPLAIN) => Task::Explain,
        (_, WHAT_IF) => Task::WhatIf(value, OsString::new()),
        (_, WATCH) => Task::Watch,
        (_, DOCTOR) => Task::Doctor,
        (_, QUORUM) => Task::Quorum,
        (_, FORECAST) => Task::Forecast,
        (_, WAIT) => Task::Wait(seconds(&value.to_string_lossy())?),
        (_, METRICS) => Task::Metrics,
        (_, PROMETHEUS) => Task::Prometheus,
        (_, METRICS_LISTEN) => Task::MetricsListen(loopback(&value.to_string_lossy())?),
        _ => return Ok(None),
    }))
}

const SECURITY: &str = "security";
const TAKE_OVER: &str = "take-over";
const HEURISTICS: &str = "heuristics";
const HELP: &str = "help";
const JSON: &str = "json";
const DOCTOR: &str = "doctor";
const HISTORY: &str = "history";
const EXPLAIN: &str = "explain";
const WHAT_IF: &str = "what-if";
const WITHOUT: &str = "without";
const WATCH: &str = "watch";
const QUORUM: &str = "quorum";
const FORECAST: &str = "forecast";
const WAIT: &str = "wait";
const TABLE: &str = "table";
const METRICS: &str = "metrics";
const PROMETHEUS: &str = "prometheus";
const METRICS_LISTEN: &str = "metrics-listen";

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeNames;
    use libqdevice::ipc::Split;

    const TOOL: Tool = Tool {
        name: "tool",
        usage: "[-x]",
        side: Side::Server,
        unreachable: "no",
        unanswered: 2,
        quorum: None,
    };

    const NODE: Tool = Tool {
        side: Side::Node,
        ..TOOL
    };

    fn of(tool: Tool, args: &[&str]) -> Result<Option<Invocation>, UsageError> {
        tool.invocation("/default", ["tool"].iter().chain(args).map(OsString::from))
    }

    fn invocation(args: &[&str]) -> Result<Option<Invocation>, UsageError> {
        of(TOOL, args)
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
    fn security_is_for_the_server_only() {
        let task = invocation(&["--security"]).unwrap().unwrap().task;
        assert_eq!(task, Task::Plain(Command::Security));
        let refused = of(NODE, &["--security"]);
        assert_eq!(refused, Err(BadOption::Unknown('-').into()));
    }

    #[test]
    fn heuristics_is_for_the_node_only() {
        let task = of(NODE, &["--heuristics"]).unwrap().unwrap().task;
        assert_eq!(task, Task::Plain(Command::Heuristics));
        assert!(invocation(&["--heuristics"]).is_err());
    }

    #[test]
    fn shows_usage_without_operation() {
        for args in [&["-v"][..], &["-s", "-h"], &["--json"]] {
            assert_eq!(invocation(args), Ok(None));
        }
    }

    #[test]
    fn node_tool_rejects_list() {
        assert_eq!(of(NODE, &["-l"]), Err(BadOption::Unknown('l').into()));
    }

    #[test]
    fn taking_over_needs_cluster_name() {
        assert_eq!(invocation(&["--take-over"]), Err(UsageError::NoCluster));
        for option in ["--history", "--explain", "--what-if=1/2"] {
            assert!(invocation(&[option]).is_ok());
            assert!(invocation(&[option, "-c", "K"]).is_ok());
        }
        assert!(of(NODE, &["--explain"]).is_ok());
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
