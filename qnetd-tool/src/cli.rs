//! The commands of the tool. The first paragraph of each doc comment is its line in `--help`.

use crate::backup::{BackupOptions, RestoreOptions};
use crate::certs::{CertsOptions, TokenCommand};
use crate::command_line;
use clap::{Args, Subcommand};
use qdevice_cli::change::ChangeOptions;
use qdevice_cli::cli::Commands;
use qdevice_cli::command_line::Operation;
use qdevice_cli::history::HistoryOptions;
use qdevice_cli::metrics::MetricsOptions;
use qdevice_cli::mute::MuteOptions;
use qdevice_cli::tool::Tool;
use qdevice_system::answer::TextRequest;
use qdevice_system::deadline::TimeoutOption;
use std::ffi::OsString;

/// The cluster that a report is about. `-c` is accepted too, because the options of the C tool have
/// it.
#[derive(Debug, Args)]
pub(crate) struct OneCluster {
    /// Cluster name (optional if only one is connected)
    #[arg(value_name = "CLUSTER")]
    cluster: Option<OsString>,
    #[arg(
        short = 'c',
        value_name = "CLUSTER",
        hide = true,
        conflicts_with = "cluster"
    )]
    option: Option<OsString>,
}

impl OneCluster {
    pub(crate) fn name(self) -> Option<OsString> {
        self.cluster.or(self.option)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show whether each cluster is quorate and would keep the vote
    Status {
        /// Show only this cluster
        #[arg(value_name = "CLUSTER")]
        cluster: Option<OsString>,
        /// Show the settings and counters of the daemon instead
        #[arg(long, conflicts_with_all = ["cluster", "json", "timeout"])]
        table: bool,
        #[command(flatten)]
        timeout: TimeoutOption,
    },
    /// Diagnose problems with the arbiter and suggest fixes
    Doctor,
    /// List all known clusters with their states and versions
    Clusters,
    /// List the connected nodes with their rings and votes
    Nodes {
        /// Show only the nodes of this cluster
        #[arg(value_name = "CLUSTER")]
        cluster: Option<OsString>,
    },
    /// Explain who has the vote and why
    Explain {
        #[command(flatten)]
        cluster: OneCluster,
    },
    /// Show what has happened to one cluster or to all, and when
    #[command(mut_arg("cluster", |arg| arg.help("Show only this cluster")))]
    History {
        #[command(flatten)]
        cluster: OneCluster,
        #[command(flatten)]
        options: HistoryOptions,
    },
    /// Predict who gets the vote after a split
    WhatIf {
        /// Partitions by node id or name, such as 1,2/db3,db4
        #[arg(value_name = "PARTITIONS", required = true)]
        partitions: Vec<OsString>,
        /// Nodes that also lose contact with the arbiter
        #[arg(long, value_name = "NODES")]
        without: Option<OsString>,
        /// Cluster name (optional if only one is connected)
        #[arg(short, long, value_name = "CLUSTER")]
        cluster: Option<OsString>,
    },
    /// Show how many clients use TLS and certificates
    Security,
    /// Show events as they happen
    Watch,
    /// Test the daemon's hooks, for example by sending an email
    TestHooks,
    /// Hold back the arbiter's email about one cluster for a while
    Mute {
        /// The cluster
        #[arg(value_name = "CLUSTER")]
        cluster: OsString,
        #[command(flatten)]
        options: MuteOptions,
    },
    /// End the mute of a cluster early
    Unmute {
        /// The cluster
        #[arg(value_name = "CLUSTER")]
        cluster: OsString,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Print or serve metrics
    Metrics(MetricsOptions),
    /// Print the command that a cluster's nodes run to join
    Token(TokenCommand),
    /// List, renew or revoke certificates
    Certs(CertsOptions),
    /// Back up the arbiter's keys, certificates and settings to a file
    Backup(BackupOptions),
    /// Restore the keys, certificates and settings from a backup
    Restore(RestoreOptions),
    /// Stop waiting for offline nodes after replacing an arbiter
    TakeOver {
        /// The cluster
        #[arg(value_name = "CLUSTER")]
        cluster: OsString,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Stop reporting a lost cluster, and let other nodes use its name
    Forget {
        /// The cluster
        #[arg(value_name = "CLUSTER")]
        cluster: OsString,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Shut the daemon down
    Shutdown(ChangeOptions),
    /// Prints the text with which the daemon replies. Only options such as `-s` select it.
    #[command(skip)]
    Text(TextRequest),
    /// Prints the settings and counters of the daemon: `-s --json`.
    #[command(skip)]
    Server,
}

impl Commands for Command {
    const TOOL: Tool = Tool {
        name: command_line::NAME,
        usage: "[-Hhlsv] [-c cluster_name] [-p qnetd_ipc_socket_path]",
        unreachable: "Can't connect to qnetd socket (is QNetd running?)",
        unanswered: 2,
    };
    const ABOUT: &str = "Monitors and manages the arbiter (corosync-qnetd) on this machine.";
    const EXAMPLES: &str = command_line::EXAMPLES;

    fn status() -> Self {
        Self::Status {
            cluster: None,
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
            Operation::StatusAsJson => Self::Server,
            Operation::ListAsJson(cluster) => Self::Nodes { cluster },
            Operation::Metrics(output) => Self::Metrics(output.into()),
        }
    }
}
