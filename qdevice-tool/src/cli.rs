//! The commands of the tool. The first paragraph of each doc comment is its line in `--help`.

use crate::command_line::{self, Invocation, Task};
use crate::setup::arbiters::ArbitersCommand;
use crate::setup::commands::JoinOptions;
use clap::Subcommand;
use libqdevice::ipc;
use std::ffi::OsString;
use tool_common::answer::TextRequest;
use tool_common::change::ChangeOptions;
use tool_common::cli::Commands;
use tool_common::command_line::{Form, UsageError};
use tool_common::deadline::TimeoutOption;
use tool_common::metrics::MetricsOptions;
use tool_common::table::TableOption;
use tool_common::tool::Tool;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show whether the cluster is quorate and can survive a failure
    Status(TimeoutOption),
    /// Check this node for problems and suggest fixes
    Doctor,
    /// Predict what happens after each single failure
    Forecast,
    /// Explain whether this node has the vote and why
    Explain,
    /// Show recent vote changes
    History(TableOption),
    /// Show the last run of the heuristics commands
    Heuristics(TableOption),
    /// Show the votes and flags that votequorum reports
    Quorum,
    /// Show events as they happen
    Watch,
    /// Test the daemon's hooks, for example by sending a test email
    TestHooks,
    /// Print or serve metrics
    Metrics(MetricsOptions),
    /// Wait until every node has the device's vote
    Wait {
        /// Give up after this many seconds
        #[arg(default_value_t = 60)]
        seconds: u64,
        /// Wait until the cluster can survive the loss of any one host, so that it is safe to
        /// reboot the next
        #[arg(long)]
        safe: bool,
    },
    /// Set up the quorum device on this node. Run it on every node
    Join(JoinOptions),
    /// Show or change the arbiters
    Arbiters {
        #[command(subcommand)]
        command: Option<ArbitersCommand>,
    },
    /// Remove the quorum device. Run it on every node
    Remove(ChangeOptions),
    /// Activate a new arbiter when the old one is no longer running
    TakeOver(ChangeOptions),
    /// Force quorum when nodes are off and no arbiter responds
    ForceQuorum(ChangeOptions),
    /// Shut the daemon down
    Shutdown(ChangeOptions),
    /// Prints the text with which the daemon replies. Only options such as `-s` select it.
    #[command(skip)]
    Text(TextRequest),
    /// Prints the whole report of the daemon: `-s` with `--table` or `--json`.
    #[command(skip)]
    Device,
}

impl Commands for Command {
    type Task = Task;

    const TOOL: Tool = Tool {
        name: command_line::NAME,
        usage: "[-Hhsv] [-p qdevice_ipc_socket_path]",
        unreachable: "Can't connect to QDevice socket (is QDevice running?)",
        unanswered: 3,
    };
    const ABOUT: &str = "Shows and manages the quorum device corosync-qdevice on this node.";
    const EXAMPLES: &str = command_line::EXAMPLES;

    fn status() -> Self {
        Self::Status(TimeoutOption::default())
    }

    fn parse_options(socket: &str, args: Vec<OsString>) -> Result<Option<Invocation>, UsageError> {
        command_line::parse(socket, args)
    }

    fn of_options(invocation: Invocation) -> Option<Self> {
        let table = TableOption {
            table: invocation.form == Form::Table,
        };
        Some(match (invocation.task, invocation.form) {
            (Task::Plain(command), Form::Text) => Self::Text(TextRequest {
                command,
                verbosity: invocation.verbosity,
                cluster: invocation.cluster,
            }),
            (Task::Plain(ipc::Command::Heuristics), _) => Self::Heuristics(table),
            (Task::Plain(_), _) => Self::Device,
            (Task::History, _) => Self::History(table),
            (Task::Explain, _) => Self::Explain,
            (Task::Quorum, _) => Self::Quorum,
            (Task::Forecast, _) => Self::Forecast,
            (Task::Wait(limit), _) => Self::Wait {
                seconds: limit.as_secs(),
                safe: false,
            },
            (Task::Doctor, _) => Self::Doctor,
            (Task::Watch, _) => Self::Watch,
            (Task::Metrics(output), _) => Self::Metrics(output.into()),
            (Task::Help | Task::Version, _) => return None,
        })
    }
}
