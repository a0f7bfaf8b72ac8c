//! The command `arbiters`: shows and changes the arbiters of the cluster.

use super::conf_file::ConfFile;
use super::node::{Daemon, Node, arbiters_of};
use super::port;
use super::result::{self, TakeOverOption};
use crate::quorum::Votequorum;
use crate::reports;
use anyhow::{Result, bail, ensure};
use corosync_net_certutil::ServerFault;
use libqdevice::base::Vote;
use libqdevice::certs::{host_text, parse_host};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::clock;
use libqdevice::report::{BackingServer, DeviceReport, Heading};
use serde::Serialize;
use std::collections::BTreeSet;
use std::str::FromStr;
use tool_common::change::{self, Change, ChangeOptions};
use tool_common::cli::{Context, Format};
use tool_common::tool::{Exit, print, print_json};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ArbitersCommand {
    /// Add, replace or move arbiters. Run it on every node
    Set(SetOptions),
}

#[derive(Debug, clap::Args)]
pub(crate) struct SetOptions {
    /// All arbiters. HOST:PORT also changes the port, which they share
    #[arg(value_name = "HOST", required = true)]
    arbiters: Vec<Address>,
    #[command(flatten)]
    take_over: TakeOverOption,
    #[command(flatten)]
    change: ChangeOptions,
}

/// An arbiter on the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Address {
    host: String,
    port: Option<u16>,
}

impl FromStr for Address {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let Some((host, port)) = parse_host(text) else {
            bail!("write HOST, HOST:PORT or [IPV6]:PORT, and separate arbiters with blanks");
        };
        let has_port = text != host && !text.ends_with(']');
        Ok(Self {
            host,
            port: has_port.then_some(port),
        })
    }
}

pub(crate) fn run(
    context: &Context,
    votequorum: Votequorum,
    command: Option<ArbitersCommand>,
) -> Exit {
    match command {
        None => list(context),
        Some(ArbitersCommand::Set(options)) => {
            change::run(context, "arbiters set", options.change, |change| {
                let daemon = Daemon::find(context)?;
                match Node::look(&daemon, votequorum)? {
                    Some(node) if node.conf.has_device() => set(&node, change, &options),
                    Some(_) | None => bail!(
                        "This node has no quorum device yet. Fix: run corosync-qnetd-tool token CLUSTER on the server, and \
                         here the line that it prints"
                    ),
                }
            })
        }
    }
}

fn set(node: &Node<'_>, change: &mut Change, options: &SetOptions) -> Result<()> {
    let (hosts, port) = hosts_and_port(&options.arbiters)?;
    let edit = |conf: &mut CorosyncConf| {
        conf.set_arbiters(&hosts, port);
        Ok(())
    };
    let mut planned = node.conf.clone();
    edit(&mut planned)?;
    ensure!(
        node.corosync.is_some() || node.file == ConfFile::Own,
        "/etc/pve is read-only, because corosync does not run. Fix: run systemctl start corosync"
    );
    node.check_cluster_name()?;
    check_new_arbiters(node, &planned)?;
    if planned != node.conf {
        port::confirm_change(node, change, node.config(&planned)?.port)?;
        node.daemon.confirm_restart(change)?;
        confirm_dangers(node, change, &hosts)?;
    }
    let conf = node.file.change(change, &edit)?;
    if node.corosync.is_none() {
        change.detail("state", "stopped");
        change.note("corosync does not run here. The node will use these arbiters when it starts.");
        return Ok(());
    }
    node.reload(change, &conf)?;
    node.run_daemon(change, &conf)?;
    result::finish(node, change, options.take_over, &edit)
}

fn hosts_and_port(arbiters: &[Address]) -> Result<(Vec<String>, Option<u16>)> {
    let ports: BTreeSet<u16> = arbiters.iter().filter_map(|one| one.port).collect();
    ensure!(ports.len() <= 1, "All arbiters must use the same port");
    let hosts: Vec<String> = arbiters.iter().map(|one| one.host.clone()).collect();
    let different: BTreeSet<&String> = hosts.iter().collect();
    ensure!(
        different.len() == hosts.len(),
        "Name each arbiter only once"
    );
    Ok((hosts, ports.first().copied()))
}

/// Fails unless each new arbiter would admit this node. One that stays in the list may be down.
fn check_new_arbiters(node: &Node<'_>, planned: &CorosyncConf) -> Result<()> {
    let (old, new) = (node.config(&node.conf)?, node.config(planned)?);
    let known = arbiters_of(&node.conf);
    for host in arbiters_of(planned) {
        if known.contains(&host) && old.port == new.port {
            continue;
        }
        let Err(fault) = node.check_arbiter(&host, &new) else {
            continue;
        };
        let fix = match fault {
            ServerFault::Unreachable(_) | ServerFault::NoTls => {
                "run corosync-qnetd-tool doctor there"
            }
            ServerFault::Rejected(_) | ServerFault::Certificates(_) => {
                "restore a backup of the present arbiter there. To replace all arbiters by one with other keys, run \
                 corosync-qnetd-tool token CLUSTER there, and on every node the line that it prints"
            }
        };
        let arbiter = host_text(&host, new.port);
        bail!("{arbiter} cannot be an arbiter of this node, because {fault}. Fix: {fix}");
    }
    Ok(())
}

/// Asks before a list that makes the cluster weaker, and before a change that the nodes cannot make together.
fn confirm_dangers(node: &Node<'_>, change: &mut Change, hosts: &[String]) -> Result<()> {
    // A daemon that does not run has no vote to lose, and keeps its agreement in a file.
    if let Ok(report) = node.daemon.report() {
        ensure!(
            hosts.len() == 1 || report.other_programs.is_empty(),
            "Several arbiters need this release of corosync-qdevice on every node. Fix: update it on {}",
            node.phrase(&report.other_programs)
        );
        let is_connected = report.all_servers().iter().any(BackingServer::is_connected);
        if report.agreement.is_none() && is_connected {
            change.confirm(
                "The nodes cannot change their arbiters together, because a node or the arbiter runs the C program, or the \
                 nodes have not all met yet. Until every node has run this command, a split can give two quorate halves. To \
                 prevent that, stop the present arbiter first.",
            )?;
        }
    }
    if hosts.len() == 2 {
        change.confirm(
            "Two arbiters are worse than one: the vote needs both, so the loss of either ends it. Use one or three.",
        )?;
    }
    Ok(())
}

/// Output of `arbiters --json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    heading: Heading,
    arbiters: Vec<BackingServer>,
}

fn list(context: &Context) -> Exit {
    match (reports::status(context.daemon()), context.format) {
        (Err(fault), _) => context.tool.failed(&fault),
        (Ok(report), Format::Text) => print(&text(&report)),
        (Ok(report), Format::Json) => print_json(&Report {
            heading: clock::heading("qdevice-arbiters"),
            arbiters: report.all_servers(),
        }),
    }
}

fn text(report: &DeviceReport) -> String {
    let servers = report.all_servers();
    let address = |server: &BackingServer| host_text(&server.host, server.port);
    let width = servers
        .iter()
        .map(|server| address(server).len())
        .max()
        .unwrap_or(0);
    let line = |server: &BackingServer| {
        let link = match (server.is_connected(), server.vote == Vote::Ack) {
            (true, true) => "connected, gives this node its vote",
            (true, false) => "connected, does not give this node its vote",
            (false, _) => "not connected",
        };
        let is_leaving = report
            .agreement
            .as_ref()
            .is_some_and(|agreement| !agreement.configured.contains(&server.host));
        let role = match (server.counts, is_leaving) {
            (true, false) => "",
            (true, true) => "; counts until all nodes have changed",
            (false, false) => "; does not count yet",
            (false, true) => "; no longer counts",
        };
        format!("{:width$}  {link}{role}\n", address(server))
    };
    servers.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &[&str]) -> Result<(Vec<String>, Option<u16>)> {
        let arbiters: Result<Vec<Address>> = words.iter().map(|word| word.parse()).collect();
        hosts_and_port(&arbiters?)
    }

    #[test]
    fn port_changes_only_if_it_is_given() {
        for (word, port) in [
            ("a", None),
            ("2001:db8::1", None),
            ("[2001:db8::1]", None),
            ("a:5403", Some(5403)),
            ("[2001:db8::1]:7", Some(7)),
        ] {
            assert_eq!(parsed(&[word]).unwrap().1, port, "{word}");
        }
    }

    #[test]
    fn rejects_lists_that_the_daemon_cannot_use() {
        for words in [
            &["a:1", "b:2"][..],
            &["a", "b", "a"],
            &["a,b"],
            &["a b"],
            &[""],
        ] {
            assert!(parsed(words).is_err(), "{words:?}");
        }
    }
}
