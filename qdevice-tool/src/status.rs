//! The command `status`: the verdict about the cluster, then its nodes and arbiters.

use crate::doctor::{self, Diagnosis, Purpose, Situation, Verdict};
use crate::site::{Votequorum, not_joined};
use libqdevice::base::phrases::with_port;
use libqdevice::base::{Algorithm, NodeId, NodeName, Protection, Vote};
use libqdevice::report::{
    AwaitedNode, BackingServer, ConnectionState, DeviceReport, Heading, Moment, Severity,
};
use qdevice_cli::cli::Context;
use qdevice_cli::doctor::describe;
use qdevice_cli::screen::Screen;
use qdevice_cli::table::table_unless_empty;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_cli::{mute, words};
use qdevice_health::checks::Finding;
use qdevice_health::forecast::SingleFailure;
use qdevice_system::deadline::{self, TimeoutOption};
use qdevice_system::{Format, clock};
use serde::Serialize;

pub(crate) fn run(context: &Context, votequorum: Votequorum, timeout: TimeoutOption) -> Exit {
    let socket = qdevice_system::daemon_options::qdevice_socket(&context.socket);
    let (situation, diagnosis) = deadline::within(timeout.limit(), || {
        doctor::diagnose_quickly(&socket, votequorum, Purpose::Status)
    });
    let summary = Summary::of(&situation, diagnosis, clock::heading("qdevice-summary"));
    let printed = match context.format {
        Format::Json => print_json(&summary),
        Format::Text => print(&summary.text(Screen::of_stdout())),
    };
    let is_incomplete =
        summary.quorate.is_none() || situation.has_device() && situation.report().is_none();
    if printed == Exit::Done && is_incomplete {
        Exit::Unreachable
    } else {
        printed
    }
}

/// Output of `status --json`. What the tool could not find out is `null`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Summary {
    #[serde(flatten)]
    heading: Heading,
    cluster: Option<String>,
    node: Option<NodeId>,
    /// Whether this node has a quorum device. True if corosync.conf cannot be read.
    has_device: bool,
    algorithm: Option<Algorithm>,
    quorate: Option<bool>,
    votes: Option<Votes>,
    /// Single failures after which no node is quorate.
    fatal_failures: Option<Vec<SingleFailure>>,
    /// The quorum, the verdict and remarks on it in English. The wording may change.
    sentences: Vec<String>,
    verdict: Verdict,
    /// The most urgent problem, if there is one.
    findings: Vec<Finding>,
    nodes: Vec<Node>,
    arbiters: Vec<Arbiter>,
    /// When the mute of this node's mail expires, if an administrator has set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    muted_until_ms: Option<Moment>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Votes {
    total: u32,
    expected: u32,
    quorum: u32,
}

#[derive(Debug, Serialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "NodeSummary")
)]
struct Node {
    id: NodeId,
    name: Option<NodeName>,
    /// Whether the node is in this partition.
    member: bool,
    votes: Option<u32>,
    /// Vote of the node's device: `cast`, `withheld`, `waiting` or `stopped`.
    device: Option<&'static str>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "ArbiterSummary")
)]
struct Arbiter {
    host: String,
    port: u16,
    state: ConnectionState,
    protection: Option<Protection>,
    vote: Vote,
    /// State of the vote in English. The wording may change.
    vote_text: String,
    counts: bool,
    /// Rest of the wait after a restart.
    waits_seconds: Option<u64>,
}

impl Summary {
    fn of(situation: &Situation, diagnosis: Diagnosis, heading: Heading) -> Self {
        let report = situation.report();
        let view = situation.view();
        let conf = situation.file.as_ref().ok();
        let configured_name = || conf?.text("totem.cluster_name");
        let servers = report.iter().flat_map(|report| report.all_servers());
        let now = heading.at_ms;
        let joining = report.and_then(|report| report.joining.as_deref());
        let arbiter = |server| Arbiter::of(server, now, joining);
        let mut summary = Self {
            heading,
            sentences: Vec::new(),
            cluster: report
                .map(|report| report.cluster.clone())
                .or_else(configured_name),
            node: view
                .map(|view| view.node)
                .or(report.map(|report| report.node)),
            has_device: situation.has_device(),
            algorithm: report.map(|report| report.server.algorithm),
            quorate: situation.is_quorate(),
            votes: view.map(|view| Votes {
                total: view.total_votes,
                expected: view.expected_votes,
                quorum: view.quorum,
            }),
            findings: Vec::from_iter(worst_finding(situation, &diagnosis)),
            fatal_failures: diagnosis.verdict.fatal.clone(),
            verdict: diagnosis.verdict,
            nodes: nodes(situation),
            arbiters: servers.map(arbiter).collect(),
            muted_until_ms: report.and_then(|report| report.muted_until_ms),
        };
        summary.sentences = summary.headline().map(|(_, line)| line).collect();
        summary
    }

    fn headline(&self) -> impl Iterator<Item = (Severity, String)> {
        let severity = match self.verdict.survives {
            Some(true) => Severity::Ok,
            Some(false) | None => Severity::Warning,
        };
        let sentences = self.verdict.sentences.iter();
        let survival = sentences.map(move |line| (severity, line.clone()));
        let remarks = self
            .remarks()
            .into_iter()
            .map(|line| (Severity::Warning, line));
        [self.quorum_line()]
            .into_iter()
            .chain(survival)
            .chain(remarks)
    }

    fn text(&self, screen: Screen) -> String {
        let sections = [
            self.headline()
                .map(|(severity, line)| screen.tint(severity, &line) + "\n")
                .collect(),
            self.findings
                .iter()
                .map(|finding| describe(finding, screen))
                .collect(),
            self.mute_line(),
            screen.paint(&self.node_table(screen.width)),
            screen.paint(&self.arbiter_table(screen.width)),
        ];
        let filled: Vec<String> = sections
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect();
        filled.join("\n")
    }

    fn mute_line(&self) -> String {
        match (&self.cluster, self.muted_until_ms) {
            (Some(name), Some(until)) => mute::line(&name.escape_debug().to_string(), until),
            (None, _) | (_, None) => String::new(),
        }
    }

    /// Returns the parts of the verdict that neither its sentences nor the finding show.
    fn remarks(&self) -> Vec<String> {
        let verdict = &self.verdict;
        let mut remarks = Vec::new();
        if verdict.survives_loss_of_host && !verdict.missing.is_empty() {
            let missing = verdict.missing.join(". ");
            remarks.push(format!("Do not reboot any host now. {missing}."));
        } else if verdict.survives_loss_of_host && verdict.survives == Some(false) {
            remarks.push(
                "As long as the SBD disk is responding, you can reboot any one host.".to_owned(),
            );
        }
        for text in &verdict.unchecked {
            if self.findings.iter().all(|shown| shown.text != *text) {
                remarks.push(format!("Not checked: {text}."));
            }
        }
        remarks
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
            vec![
                with_port(&arbiter.host, arbiter.port),
                arbiter.state.word().to_owned(),
                arbiter.protection.map_or("-", Protection::word).to_owned(),
                self.algorithm.map_or("-", Algorithm::word).to_owned(),
                arbiter.vote_text.clone(),
            ]
        };
        table_unless_empty(
            width,
            &["ARBITER", "STATE", "TLS", "ALGORITHM", "VOTE"],
            self.arbiters.iter().map(row).collect(),
        )
    }
}

/// Returns the first problem. Without one, a daemon that sends no report is worth a line: it is the
/// C program.
fn worst_finding(situation: &Situation, diagnosis: &Diagnosis) -> Option<Finding> {
    let silence = situation.silence.as_ref();
    let of_c_daemon = silence.filter(|finding| finding.severity == Severity::Ok);
    diagnosis.problems().next().or(of_c_daemon).cloned()
}

fn nodes(situation: &Situation) -> Vec<Node> {
    let names = situation.names();
    let node = |id: NodeId| {
        let voter = situation.view().and_then(|view| view.member(id));
        let is_in_ring = situation
            .report()
            .is_some_and(|report| report.membership.contains(&id));
        let device = match voter {
            Some(voter) if situation.has_device() => {
                Some(device_vote(situation, id, &voter.device))
            }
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
    if situation.view().is_none() && situation.report().is_none() {
        // Nothing is known about the other nodes.
        return Vec::new();
    }
    situation.nodes().into_iter().map(node).collect()
}

fn device_vote(situation: &Situation, node: NodeId, flags: &[String]) -> &'static str {
    let has = |wanted: &str| flags.iter().any(|flag| flag == wanted);
    // A daemon does not poll while it waits after `join` or for the decision of an arbiter, so
    // votequorum does not call it alive.
    let is_running = situation
        .report()
        .is_some_and(|report| is_known_to_run(report, node));
    if !has("alive") && is_running {
        "waiting"
    } else if !has("alive") {
        "stopped"
    } else if has("cast-vote") {
        "cast"
    } else {
        "withheld"
    }
}

/// Whether the report shows that the daemon of a member is running.
fn is_known_to_run(report: &DeviceReport, node: NodeId) -> bool {
    // An arbiter without leases does not tell which nodes are connected.
    let has_node = |server: &BackingServer| {
        server.link.has_lease == Some(true) && !server.link.unconnected_members.contains(&node)
    };
    if node == report.node {
        true
    } else if report.joining.is_some() {
        !not_joined(report).contains(&node)
    } else {
        report.all_servers().iter().any(has_node)
    }
}

impl Arbiter {
    fn of(server: BackingServer, now: Moment, joining: Option<&[AwaitedNode]>) -> Self {
        let vote = match (server.vote, server.link.state) {
            (_, ConnectionState::Connected) if joining.is_some() => "once all nodes join",
            _ if !server.counts => "not active",
            (Vote::Ack, ConnectionState::Connected) => "granted",
            (Vote::Ack, _) => "last vote still valid",
            (Vote::Nack, ConnectionState::Connected) => "refused",
            (_, ConnectionState::Connected) => "undecided",
            (_, _) => "-",
        };
        let waits_seconds = server.link.seconds_of_wait(now);
        Self {
            vote_text: match waits_seconds {
                Some(seconds) if server.counts => format!("restarted, waiting about {seconds} s"),
                Some(_) | None => vote.to_owned(),
            },
            host: server.host,
            port: server.port,
            state: server.link.state,
            protection: server.link.protection,
            vote: server.vote,
            counts: server.counts,
            waits_seconds,
        }
    }
}
