//! `corosync-qnetd-tool`: shows and manages the local arbiter. [C: corosync-qnetd-tool.c]

mod alarms;
mod backup;
mod certs;
mod cli;
mod clusters;
mod command_line;
mod doctor;
mod explain;
#[cfg(test)]
mod fixture;
mod forget;
mod history;
mod metrics;
mod mute;
mod reports;
mod service;
mod status;
mod table;
mod take_over;
mod watch;

pub use command_line::options;

use cli::Command;
use libqdevice::server::QnetdSettings;
use qdevice_admin::ArbiterSite;
use qdevice_cli::cli::Context;
use qdevice_cli::shutdown;
use qdevice_cli::tool::Exit;
use qdevice_system::answer::Failed;
use std::ffi::{OsStr, OsString};
use std::process::ExitCode;

/// Runs the tool. `args` starts with the program name.
pub fn run(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let socket = QnetdSettings::default().local_socket_file;
    qdevice_cli::cli::run(&socket, args, |command, context| {
        execute(command, context).unwrap_or_else(|fault| context.tool.failed(&fault))
    })
}

/// Returns the subcommands of the tool, for its manual page and its completions.
pub fn commands() -> clap::Command {
    qdevice_cli::cli::declaration::<Command>()
}

fn execute(command: Command, context: &Context) -> Result<Exit, Failed> {
    // `status` and `doctor` read it within their time limits, and mere requests do not need it.
    let site = || ArbiterSite::read(&context.socket);
    Ok(match command {
        Command::Status { table: true, .. } | Command::Server => reports::server(context)?,
        Command::Status {
            cluster, timeout, ..
        } => status::run(context, cluster.map(reports::name_of).as_ref(), timeout),
        Command::Nodes { cluster } => reports::nodes(context, cluster)?,
        Command::Doctor => doctor::run(&context.socket, context.format),
        Command::Explain { cluster } => reports::explain(context, cluster.name())?,
        Command::History { cluster, options } => {
            history::run(context, &site(), cluster.name(), options)?
        }
        Command::Clusters => clusters::run(context, &site()),
        Command::WhatIf {
            partitions,
            without,
            cluster,
        } => {
            // The shell splits `1, 2 / 3` into several words.
            let partitions = partitions.join(OsStr::new(" "));
            reports::what_if(context, cluster, &partitions, &without.unwrap_or_default())?
        }
        Command::Security => reports::security(context)?,
        Command::Watch => reports::watch(context)?,
        Command::TestHooks => qdevice_cli::doctor::test_hooks(context),
        Command::Mute { cluster, options } => {
            mute::mute(context, &site(), reports::name_of(cluster), options)
        }
        Command::Unmute { cluster, options } => {
            mute::unmute(context, &site(), reports::name_of(cluster), options)
        }
        Command::Metrics(options) => reports::metrics(context, options),
        Command::Token(command) => certs::token(context, &site(), &command),
        Command::Certs(options) => certs::certs(context, site(), options),
        Command::Backup(options) => backup::backup(context, &site(), &options),
        Command::Restore(options) => backup::restore(context, &site(), &options),
        Command::TakeOver { cluster, options } => {
            take_over::run(context, &reports::name_of(cluster), options)
        }
        Command::Forget { cluster, options } => {
            forget::run(context, &site(), &reports::name_of(cluster), options)
        }
        Command::Shutdown(options) => shutdown::run(context, options, WITHOUT_DAEMON),
        Command::Text(request) => context.tool.ask_for_text(context.daemon(), &request),
    })
}

const WITHOUT_DAEMON: &str = "All clusters will lose this arbiter, and any partition that depends on its vote will lose quorum.";

/// Returns the schema of each report that this crate defines.
#[cfg(feature = "schema")]
pub fn schemas(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
    use schemars::JsonSchema as _;
    vec![
        ("qnetd-summary", status::Summary::json_schema(generator)),
        ("qnetd-clusters", clusters::Report::json_schema(generator)),
    ]
}
