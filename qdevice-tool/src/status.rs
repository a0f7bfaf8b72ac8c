//! The command `status`: the verdict about the cluster, then its nodes and arbiters.

use crate::doctor::{self, Places, Situation, redundancy};
use crate::site::Votequorum;
use libqdevice::base::{Algorithm, NodeId, NodeName, NodeNames, NodeState, Protection, Vote};
use libqdevice::io::clock;
use libqdevice::report::checks::{Finding, Severity};
use libqdevice::report::{
    BackingServer, Code, ConnectionState, Heading, QuorumView, SingleFailure, diagnose,
};
use serde::Serialize;
use tool_common::answer::Source;
use tool_common::cli::{Context, Format};
use tool_common::doctor::describe;
use tool_common::screen::Screen;
use tool_common::table::table_unless_empty;
use tool_common::tool::{Exit, print, print_json};
use tool_common::words;

pub(crate) fn run(context: &Context, votequorum: Votequorum) -> Exit {
    let (socket, places) = (doctor::daemon_socket(&context.socket), Places::default());
    let situation = Situation::read(&places, Source::at(&socket), votequorum.view());
    let summary = Summary::of(&situation, clock::heading("qdevice-summary"));
    let printed = match context.format {
        Format::Json => print_json(&summary),
        Format::Text => print(&summary.text(Screen::of_stdout())),
    };
    let is_incomplete =
        summary.quorate.is_none() || situation.has_device() && situation.report.is_err();
    if printed == Exit::Done && is_incomplete {
        Exit::Unreachable
    } else {
        printed
    }
}

/// Output of `status --json`. What the tool could not find out is `null`.
#[derive(Debug, Serialize)]
struct Summary {
    #[serde(flatten)]
    heading: Heading,
    cluster: Option<String>,
    node: Option<NodeId>,
    algorithm: Option<Algorithm>,
    quorate: Option<bool>,
    votes: Option<Votes>,
    /// Single failures after which no node is quorate.
    fatal_failures: Option<Vec<SingleFailure>>,
    /// Whether `two_node` makes both nodes quorate after a split.
    #[serde(skip)]
    has_two_node: bool,
    /// The most urgent problem, if there is one.
    findings: Vec<Finding>,
    nodes: Vec<Node>,
    arbiters: Vec<Arbiter>,
}

#[derive(Debug, Serialize)]
struct Votes {
    total: u32,
    expected: u32,
    quorum: u32,
}

#[derive(Debug, Serialize)]
struct Node {
    id: NodeId,
    name: Option<NodeName>,
    /// Whether the node is in this partition.
    member: bool,
    votes: Option<u32>,
    /// Vote of the node's device: `cast`, `withheld` or `stopped`.
    device: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct Arbiter {
    host: String,
    port: u16,
    state: ConnectionState,
    protection: Option<Protection>,
    vote: Vote,
    counts: bool,
}

impl Summary {
    fn of(situation: &Situation<'_>, heading: Heading) -> Self {
        let (report, view) = (
            situation.report.as_ref().ok(),
            situation.quorum.as_ref().ok(),
        );
        let conf = situation.conf.as_ref().ok();
        let configured_name = || conf?.text("totem.cluster_name");
        let servers = report.iter().flat_map(|report| report.all_servers());
        Self {
            heading,
            cluster: report
                .map(|report| report.cluster.clone())
                .or_else(configured_name),
            node: view
                .map(|view| view.node)
                .or(report.map(|report| report.node)),
            algorithm: report.map(|report| report.server.algorithm),
            quorate: view
                .map(|view| view.quorate)
                .or(report.map(|report| report.quorate)),
            votes: view.map(|view| Votes {
                total: view.total_votes,
                expected: view.expected_votes,
                quorum: view.quorum,
            }),
            fatal_failures: situation.fatal_failures(),
            has_two_node: situation.has_two_node(),
            findings: Vec::from_iter(problem(situation)),
            nodes: nodes(situation),
            arbiters: servers.map(Arbiter::from).collect(),
        }
    }

    fn text(&self, screen: Screen) -> String {
        let verdict = [self.quorum_line()].into_iter().chain(self.survival_line());
        let sections = [
            verdict
                .map(|(severity, line)| screen.tint(severity, &line) + "\n")
                .collect(),
            self.findings
                .iter()
                .map(|finding| describe(finding, screen))
                .collect(),
            screen.paint(&self.node_table(screen.width)),
            screen.paint(&self.arbiter_table(screen.width)),
        ];
        let filled: Vec<String> = sections
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect();
        filled.join("\n")
    }

    fn quorum_line(&self) -> (Severity, String) {
        let cluster = match &self.cluster {
            Some(name) => format!("cluster \"{}\"", name.escape_debug()),
            None => "its cluster".to_owned(),
        };
        let (severity, state) = match self.quorate {
            Some(true) => (Severity::Ok, format!("This node is quorate in {cluster}")),
            Some(false) => (
                Severity::Error,
                format!("This node has NO QUORUM in {cluster}"),
            ),
            None => (
                Severity::Warning,
                format!("It is unknown whether {cluster} is quorate"),
            ),
        };
        let line = match &self.votes {
            Some(Votes {
                total,
                expected,
                quorum,
            }) => {
                format!("{state}: it has {total} of {expected} votes and needs {quorum}.")
            }
            None => format!("{state}."),
        };
        (severity, line)
    }

    fn survival_line(&self) -> Option<(Severity, String)> {
        if self.quorate != Some(true) {
            return None;
        }
        Some(match self.fatal_failures.as_deref() {
            Some([]) if self.has_two_node => (
                Severity::Warning,
                "After a split, both nodes are quorate (two_node). Only fence devices then prevent split brain.".to_owned(),
            ),
            Some([]) => (
                Severity::Ok,
                "The cluster survives any single failure.".to_owned(),
            ),
            Some(fatal) => {
                let named = self
                    .nodes
                    .iter()
                    .filter_map(|node| Some((node.id, node.name.clone()?)));
                let failures = redundancy::describe(&named.collect::<NodeNames>(), fatal);
                (
                    Severity::Warning,
                    format!("The cluster does NOT survive {failures}."),
                )
            }
            None => (
                Severity::Warning,
                "It is unknown whether the cluster survives the next failure.".to_owned(),
            ),
        })
    }

    fn node_table(&self, width: u16) -> String {
        let row = |node: &Node| {
            let mark = if self.node == Some(node.id) {
                " (this node)"
            } else {
                ""
            };
            vec![
                words::cell(node.id, node.name.as_ref()) + mark,
                if node.member { "member" } else { "missing" }.to_owned(),
                node.votes.map_or("-".to_owned(), |votes| votes.to_string()),
                node.device.unwrap_or("-").to_owned(),
            ]
        };
        table_unless_empty(
            width,
            &["NODE", "STATE", "VOTES", "DEVICE VOTE"],
            self.nodes.iter().map(row).collect(),
        )
    }

    fn arbiter_table(&self, width: u16) -> String {
        let row = |arbiter: &Arbiter| {
            let vote = match (arbiter.vote, arbiter.state) {
                _ if !arbiter.counts => "does not count",
                (Vote::Ack, _) => "granted",
                (Vote::Nack, ConnectionState::Connected) => "refused",
                (_, ConnectionState::Connected) => "undecided",
                (_, _) => "-",
            };
            vec![
                format!("{}:{}", arbiter.host.escape_debug(), arbiter.port),
                arbiter.state.word().to_owned(),
                arbiter.protection.map_or("-", Protection::word).to_owned(),
                self.algorithm.map_or("-", Algorithm::word).to_owned(),
                vote.to_owned(),
            ]
        };
        table_unless_empty(
            width,
            &["ARBITER", "STATE", "TLS", "ALGORITHM", "VOTE"],
            self.arbiters.iter().map(row).collect(),
        )
    }
}

/// Returns the most urgent problem that needs no test connection. `doctor` finds the others.
fn problem(situation: &Situation<'_>) -> Option<Finding> {
    let found = if let Err(fault) = &situation.report {
        let unreadable = situation.conf.as_ref().err().cloned();
        let of_daemon = || situation.problems_without_report(fault).into_iter().next();
        unreadable
            .or_else(|| situation.corosync_problem())
            .or_else(of_daemon)
    } else {
        let report = situation.report_of_listed_nodes()?;
        Some(diagnose(&report, situation.quorum.as_ref().ok()).finding)
    };
    match found {
        // A daemon without a report may be the C program, which is worth a line.
        Some(finding) if finding.code != Code::Passed || situation.report.is_err() => Some(finding),
        Some(_) | None => {
            let conf = situation.conf.as_ref().ok()?;
            let causes = [
                situation.missing_device(),
                redundancy::check(situation, conf),
                situation.check_boot(),
            ];
            causes
                .into_iter()
                .flatten()
                .find(|cause| cause.severity != Severity::Ok)
        }
    }
}

fn nodes(situation: &Situation<'_>) -> Vec<Node> {
    let names = situation.names();
    let node = |id: NodeId| {
        let voter = situation
            .quorum
            .as_ref()
            .ok()
            .and_then(|view: &QuorumView| {
                view.nodes
                    .iter()
                    .find(|voter| voter.id == id && voter.state == NodeState::Member)
            });
        let is_in_ring = situation
            .report
            .as_ref()
            .is_ok_and(|report| report.membership.contains(&id));
        let device = match voter {
            Some(voter) if situation.has_device() => Some(device_vote(&voter.device)),
            Some(_) | None => None,
        };
        Node {
            id,
            name: names.get(id).cloned(),
            member: voter.is_some() || is_in_ring,
            votes: voter.map(|voter| voter.votes),
            device,
        }
    };
    if situation.quorum.is_err() && situation.report.is_err() {
        // Nothing is known about the other nodes.
        return Vec::new();
    }
    situation.nodes().into_iter().map(node).collect()
}

fn device_vote(flags: &[String]) -> &'static str {
    let has = |wanted: &str| flags.iter().any(|flag| flag == wanted);
    if !has("alive") {
        "stopped"
    } else if has("cast-vote") {
        "cast"
    } else {
        "withheld"
    }
}

impl From<BackingServer> for Arbiter {
    fn from(server: BackingServer) -> Self {
        Self {
            host: server.host,
            port: server.port,
            state: server.link.state,
            protection: server.link.protection,
            vote: server.vote,
            counts: server.counts,
        }
    }
}
