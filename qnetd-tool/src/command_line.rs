//! The options that work without a subcommand. [`cli`](crate::cli) has the subcommands.

use qdevice_cli::command_line::with_common_options;
use qdevice_system::options::{flag, program, valued};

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
        .arg(valued("c", "name", "With -l, list only this cluster"));
    with_common_options(reports)
}
