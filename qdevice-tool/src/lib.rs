//! `corosync-qdevice-tool`: shows and manages the quorum device of this node. [C:
//! corosync-qdevice-tool.c]

mod cli;
mod command_line;
mod doctor;
mod explain;
#[cfg(test)]
mod fixture;
mod force_quorum;
mod forecast;
mod metrics;
mod mute;
mod order;
mod outcome;
mod quorum;
mod refusal;
mod reports;
mod setup;
mod site;
mod status;
mod table;
mod take_over;
mod timeouts;
mod wait;
mod wait_for_all;
mod watchdog;

pub use command_line::options;
pub use site::Votequorum;

use cli::Command;
use libqdevice::client::QdeviceSettings;
use qdevice_cli::cli::Context;
use qdevice_cli::shutdown;
use qdevice_cli::tool::Exit;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

/// Runs the tool. `args` starts with the program name.
pub fn run(args: impl IntoIterator<Item = OsString>, votequorum: Votequorum) -> ExitCode {
    let socket = QdeviceSettings::default().local_socket_file;
    qdevice_cli::cli::run(&socket, args, |command, context| {
        execute(command, context, votequorum)
    })
}

/// Returns the subcommands of the tool, for its manual page and its completions.
pub fn commands() -> clap::Command {
    qdevice_cli::cli::declaration::<Command>()
}

fn execute(command: Command, context: &Context, votequorum: Votequorum) -> Exit {
    let tool = context.tool;
    let daemon = context.daemon();
    let format = context.format;
    match command {
        Command::Status { table: true, .. } | Command::Device => {
            reports::device(context, votequorum)
        }
        Command::Status { timeout, .. } => status::run(context, votequorum, timeout),
        Command::Doctor => doctor::run(&context.socket, format, votequorum),
        Command::Forecast => forecast::run(context, votequorum),
        Command::Explain => reports::explain(context),
        Command::History(options) => reports::history(context, options),
        Command::Heuristics(table) => reports::heuristics(context, table.layout()),
        Command::Quorum => quorum::run(tool, votequorum, format),
        Command::Watch => reports::watch(context),
        Command::TestHooks => qdevice_cli::doctor::test_hooks(context),
        Command::Mute(options) => mute::mute(context, options),
        Command::Unmute(options) => mute::unmute(context, options),
        Command::Metrics(options) => reports::metrics(context, votequorum, options),
        Command::Wait { seconds, safe } => {
            let goal = if safe {
                wait::Goal::SafeReboot
            } else {
                wait::Goal::Votes
            };
            wait::run(context, votequorum, goal, Duration::from_secs(seconds))
        }
        Command::Join(options) => setup::commands::join(context, votequorum, &options),
        Command::Arbiters { command } => setup::arbiters::run(context, votequorum, command),
        Command::Remove(options) => setup::commands::remove(context, votequorum, options),
        Command::TakeOver(options) => take_over::run(context, votequorum, options),
        Command::ForceQuorum(options) => force_quorum::run(context, options),
        Command::Shutdown(options) => shutdown::run(context, options, WITHOUT_DAEMON),
        Command::Text(request) => tool.ask_for_text(daemon, &request),
    }
}

const WITHOUT_DAEMON: &str =
    "This node will lose the device's vote, and will also lose quorum if it depends on that vote.";

/// Returns the schema of each report that this crate defines.
#[cfg(feature = "schema")]
pub fn schemas(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
    use schemars::JsonSchema as _;
    vec![
        ("qdevice-summary", status::Summary::json_schema(generator)),
        ("qdevice-wait", wait::Report::json_schema(generator)),
        (
            "qdevice-arbiters",
            setup::arbiters::Report::json_schema(generator),
        ),
    ]
}
