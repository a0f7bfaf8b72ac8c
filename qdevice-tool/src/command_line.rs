//! The options that work without a subcommand. [`cli`](crate::cli) has the subcommands.

use qdevice_cli::command_line::with_common_options;
use qdevice_system::options::{flag, program};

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
        .arg(flag("s", "Show the status of the daemon"));
    with_common_options(reports)
}
