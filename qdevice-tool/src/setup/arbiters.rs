//! The command `arbiters`: shows and changes the arbiters of the cluster.

use super::commands::TakeOverOption;
use super::procedure;
use super::wish::{SetArbiters, Wish};
use crate::reports;
use crate::site::Votequorum;
use anyhow::{Result, bail, ensure};
use libqdevice::base::{Vote, host_text};
use libqdevice::report::{BackingServer, DeviceReport, Heading};
use libqdevice::wire::is_same_host;
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_pki::certs::parse_address;
use qdevice_system::{Format, clock};
use serde::Serialize;
use std::collections::BTreeSet;
use std::str::FromStr;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ArbitersCommand {
    /// Add, replace or move arbiters. Run it on every node
    Set(SetOptions),
}

#[derive(Debug, clap::Args)]
pub(crate) struct SetOptions {
    /// Complete list of arbiters. HOST:PORT also changes their shared port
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
        let Some((host, port)) = parse_address(text) else {
            bail!("use HOST, HOST:PORT or [IPV6]:PORT, and separate arbiters with spaces");
        };
        Ok(Self { host, port })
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
                let (hosts, port) = hosts_and_port(&options.arbiters)?;
                let take_over = options.take_over.take_over;
                let wish = Wish::SetArbiters(SetArbiters {
                    hosts,
                    port,
                    take_over,
                });
                procedure::run(context, votequorum, change, wish, None)
            })
        }
    }
}

fn hosts_and_port(arbiters: &[Address]) -> Result<(Vec<String>, Option<u16>)> {
    let ports: BTreeSet<u16> = arbiters.iter().filter_map(|one| one.port).collect();
    ensure!(ports.len() <= 1, "All arbiters must use the same port");
    let hosts: Vec<String> = arbiters.iter().map(|one| one.host.clone()).collect();
    for (count, host) in hosts.iter().enumerate() {
        let mut earlier = hosts[..count].iter();
        ensure!(
            !earlier.any(|other| is_same_host(host, other)),
            "List each arbiter only once"
        );
    }
    Ok((hosts, ports.first().copied()))
}

/// Output of `arbiters --json`.
#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report {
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
            (true, true) => "connected, grants its vote to this node",
            (true, false) => "connected, does not grant its vote to this node",
            (false, _) => "not connected",
        };
        let is_leaving = report
            .agreement
            .as_ref()
            .is_some_and(|agreement| !agreement.configured.contains(&server.host));
        let role = match (server.counts, is_leaving) {
            (true, false) => "",
            (true, true) => "; active until all nodes have switched",
            (false, false) => "; not active yet",
            (false, true) => "; no longer active",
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
            &["a", "b", "A."],
            &["a,b"],
            &["a b"],
            &[""],
        ] {
            assert!(parsed(words).is_err(), "{words:?}");
        }
    }
}
