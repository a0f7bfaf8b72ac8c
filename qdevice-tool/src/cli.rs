//! The commands of the tool. The first paragraph of each doc comment is its line in `--help`.

use crate::command_line;
use crate::setup::arbiters::ArbitersCommand;
use crate::setup::commands::JoinOptions;
use clap::Subcommand;
use qdevice_cli::change::ChangeOptions;
use qdevice_cli::cli::Commands;
use qdevice_cli::command_line::Operation;
use qdevice_cli::history::HistoryOptions;
use qdevice_cli::metrics::MetricsOptions;
use qdevice_cli::mute::MuteOptions;
use qdevice_cli::table::TableOption;
use qdevice_cli::tool::Tool;
use qdevice_system::answer::TextRequest;
use qdevice_system::deadline::TimeoutOption;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show whether the cluster is quorate and can survive a failure
    Status {
        /// Show the settings and connections of the daemon instead
        #[arg(long, conflicts_with_all = ["json", "timeout"])]
        table: bool,
        #[command(flatten)]
        timeout: TimeoutOption,
    },
    /// Check this node for problems and suggest fixes
    Doctor,
    /// Predict what happens after each single failure
    Forecast,
    /// Explain whether this node has the vote and why
    Explain,
    /// Show what has happened on this node, and when
    History(HistoryOptions),
    /// Show the last run of the heuristics commands
    Heuristics(TableOption),
    /// Show the votes and flags that votequorum reports
    Quorum,
    /// Show events as they happen
    Watch,
    /// Test the daemon's hooks, for example by sending a test email
    TestHooks,
    /// Hold back this node's email for a while
    Mute(MuteOptions),
    /// End a mute early
    Unmute(ChangeOptions),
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
    /// Prints the whole report of the daemon: `-s --json`.
    #[command(skip)]
    Device,
}

impl Commands for Command {
    const TOOL: Tool = Tool {
        name: command_line::NAME,
        usage: "[-Hhsv] [-p qdevice_ipc_socket_path]",
        unreachable: "Can't connect to QDevice socket (is QDevice running?)",
        unanswered: 3,
    };
    const ABOUT: &str = "Shows and manages the quorum device corosync-qdevice on this node.";
    const EXAMPLES: &str = command_line::EXAMPLES;

    fn status() -> Self {
        Self::Status {
            table: false,
            timeout: TimeoutOption::default(),
        }
    }

    fn options() -> clap::Command {
        command_line::options()
    }

    fn of_options(operation: Operation) -> Self {
        match operation {
            Operation::Text(request) => Self::Text(request),
            // This tool has no option `-l`.
            Operation::StatusAsJson | Operation::ListAsJson(_) => Self::Device,
            Operation::Metrics(output) => Self::Metrics(output.into()),
        }
    }
}
