//! The command `status`: the verdict about all clusters, then the clusters or the nodes of one.

use crate::alarms;
use crate::doctor::{self, ClusterDiagnosis, DAEMON, Diagnosis};
use libqdevice::base::{Algorithm, ClusterName, NodeId, Vote};
use libqdevice::report::{
    ClusterReport, Code, Heading, LostCluster, MutedCluster, NodeReport, Severity,
};
use qdevice_admin::ClusterState;
use qdevice_cli::cli::Context;
use qdevice_cli::doctor::{describe, is_stopped, without_report};
use qdevice_cli::screen::Screen;
use qdevice_cli::table::{table, table_unless_empty};
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_cli::{mute, words};
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_health::judgement;
use qdevice_system::answer::Failed;
use qdevice_system::deadline::{self, TimeoutOption};
use qdevice_system::{Format, address, clock};
use serde::Serialize;
use std::cmp::Reverse;

pub(crate) fn run(
    context: &Context,
    cluster: Option<&ClusterName>,
    timeout: TimeoutOption,
) -> Exit {
    let mut diagnosis = deadline::within(timeout.limit(), || {
        doctor::diagnose(&context.socket, doctor::Checks::OfStatus)
    });
    let is_wanted = |name| cluster.is_none_or(|wanted| *wanted == name);
    diagnosis
        .clusters
        .retain(|one| is_wanted(one.report.cluster_name()));
    if let Ok(server) = &mut diagnosis.server {
        server
            .lost_clusters
            .retain(|one| is_wanted(one.cluster_name()));
        server
            .unstable_clusters
            .retain(|one| is_wanted(one.cluster_name()));
        server
            .muted_clusters
            .retain(|one| cluster.is_none_or(|wanted| wanted.to_string() == one.name));
    }
    let summary = Summary::of(clock::heading("qnetd-summary"), &diagnosis);
    let printed = match (context.format, cluster) {
        (Format::Json, _) => print_json(&summary),
        (Format::Text, Some(name))
            if diagnosis.server.is_ok()
                && summary.clusters.is_empty()
                && summary.lost_clusters.is_empty() =>
        {
            let mute = summary.mute_lines();
            print(&format!(
                "No node of cluster \"{name}\" is connected.\n{mute}"
            ))
        }
        (Format::Text, _) => print(&summary.text(Screen::of_stdout())),
    };
    if printed == Exit::Done && diagnosis.server.is_err() {
        Exit::Unreachable
    } else {
        printed
    }
}

/// Says why the daemon has sent no report. `risk` may be the reason why it cannot start, or must
/// not.
fn silence(fault: &Failed, risk: Option<&Finding>) -> Vec<Finding> {
    let silence = without_report(DAEMON, fault);
    match risk {
        Some(cause)
            if is_stopped(fault) && ![silence.code, Code::CheckFailed].contains(&cause.code) =>
        {
            let remedy = Some(by_hand("see the fix for the next problem"));
            vec![Finding { remedy, ..silence }, cause.clone()]
        }
        Some(_) | None => vec![silence],
    }
}

/// Output of `status --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Summary<'a> {
    #[serde(flatten)]
    heading: Heading,
    /// Listening address. `None` if the daemon has sent no report.
    listen: Option<&'a str>,
    /// The verdict about all clusters in English. The wording may change.
    sentences: Vec<String>,
    /// The most urgent problem of each cluster and of the server, or why the daemon has sent no
    /// report.
    findings: Vec<Problem<'a>>,
    /// The connected clusters, worst first.
    clusters: Vec<Cluster<'a>>,
    /// The clusters that have used this arbiter in the last week, but have no connected node.
    lost_clusters: Vec<MissedCluster<'a>>,
    /// The clusters whose mail an administrator has muted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    muted_clusters: Vec<&'a MutedCluster>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "ArbiterProblem")
)]
struct Problem<'a> {
    #[serde(flatten)]
    finding: Finding,
    /// The cluster that has the problem. `None` for a problem of the server.
    cluster: Option<&'a str>,
}

impl<'a> Problem<'a> {
    const fn of_server(finding: Finding) -> Self {
        Self {
            finding,
            cluster: None,
        }
    }

    fn of_cluster((name, finding): (&'a str, Finding)) -> Self {
        Self {
            finding,
            cluster: Some(name),
        }
    }
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct MissedCluster<'a> {
    #[serde(flatten)]
    loss: &'a LostCluster,
    /// The state as in `clusters --json`.
    state: ClusterState,
}

impl<'a> MissedCluster<'a> {
    fn of(loss: &'a LostCluster, diagnosis: &Diagnosis) -> Self {
        let known = diagnosis.missed.get(&loss.cluster_name().to_string());
        let state = known.map_or(ClusterState::of_loss(loss), |known| known.state);
        Self { loss, state }
    }
}

#[derive(Debug, Serialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "ClusterSummary")
)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Cluster<'a> {
    name: &'a str,
    algorithm: Algorithm,
    /// Whether a connected node is quorate.
    quorate: bool,
    /// Whether a node has the vote of this server, and counts it.
    has_vote: bool,
    /// Whether the cluster keeps the vote of this server if any one node fails.
    keeps_vote: bool,
    /// The verdict about this cluster in English. The wording may change.
    sentence: String,
    connected: Vec<NodeId>,
    missing: Vec<NodeId>,
    /// Whether no connected node has reported its quorum yet.
    #[serde(skip)]
    is_connecting: bool,
    #[serde(skip)]
    report: &'a ClusterReport,
    #[serde(skip)]
    problem: Option<&'a Finding>,
}

impl<'a> Cluster<'a> {
    fn of(diagnosis: &'a ClusterDiagnosis) -> Self {
        let report = &diagnosis.report;
        let verdict = &diagnosis.verdict;
        let mut cluster = Self {
            sentence: String::new(),
            name: &report.name,
            algorithm: report.algorithm,
            quorate: verdict.quorate,
            has_vote: verdict.holders > 0,
            keeps_vote: verdict.keeps_vote,
            connected: report.nodes.iter().map(|node| node.id).collect(),
            missing: report.missing(),
            is_connecting: judgement::ClusterDiagnosis::of(report).is_connecting,
            report,
            problem: diagnosis.problems.first(),
        };
        cluster.sentence = cluster.verdict();
        cluster
    }

    fn severity(&self) -> Severity {
        if self.is_connecting {
            Severity::Warning
        } else if !self.quorate {
            Severity::Error
        } else if self.keeps_vote {
            Severity::Ok
        } else {
            Severity::Warning
        }
    }

    fn verdict(&self) -> String {
        let name = self.name.escape_debug();
        if self.is_connecting {
            return format!(
                "Cluster \"{name}\" is connecting, and has not reported its quorum yet."
            );
        }
        if !self.quorate {
            return format!("Cluster \"{name}\" has NO QUORUM on its connected nodes.");
        }
        if self.keeps_vote {
            format!(
                "Cluster \"{name}\" is quorate and will keep this arbiter's vote if any one node fails."
            )
        } else if self.has_vote {
            let more = if self.missing.is_empty() { "" } else { " more" };
            format!(
                "Cluster \"{name}\" is quorate, but can LOSE THE VOTE from this arbiter if one{more} node fails."
            )
        } else {
            format!("Cluster \"{name}\" is quorate, but has NO VOTE from this arbiter.")
        }
    }

    fn node_table(&self, width: u16) -> String {
        let names = self.report.names();
        let connected = self.report.nodes.iter().map(|node| {
            let cells = [
                doctor::ip(node).to_owned(),
                node.protection.word().to_owned(),
                names.list(&node.membership),
                vote(node).to_owned(),
            ];
            (node.id, cells)
        });
        let missing = self
            .missing
            .iter()
            .map(|id| (*id, ["missing", "-", "-", "-"].map(str::to_owned)));
        let mut nodes: Vec<_> = connected.chain(missing).collect();
        nodes.sort_by_key(|(id, _)| *id);
        let row = |(id, cells): (NodeId, [String; 4])| {
            [words::cell(id, names.get(id))]
                .into_iter()
                .chain(cells)
                .collect()
        };
        table(
            width,
            &["NODE", "ADDRESS", "TLS", "PARTITION", "VOTE"],
            nodes.into_iter().map(row).collect(),
        )
    }

    fn row(&self) -> Vec<String> {
        let connected = self.connected.len();
        let quorum = match (self.is_connecting, self.quorate) {
            (true, _) => "unknown",
            (false, true) => "quorate",
            (false, false) => "blocked",
        };
        vec![
            self.name.escape_debug().to_string(),
            self.algorithm.word().to_owned(),
            format!("{connected} of {}", connected + self.missing.len()),
            quorum.to_owned(),
            match (self.keeps_vote, self.has_vote) {
                (true, _) => "stays",
                (false, true) => "at risk",
                (false, false) => "none",
            }
            .to_owned(),
        ]
    }
}

fn vote(node: &NodeReport) -> &'static str {
    match node.current_vote {
        _ if node.joining => "once all nodes join",
        Some(Vote::Ack) => "granted",
        Some(Vote::Nack) => "refused",
        Some(Vote::AskLater | Vote::WaitForReply | Vote::NoChange) | None => "undecided",
    }
}

impl<'a> Summary<'a> {
    fn of(heading: Heading, diagnosis: &'a Diagnosis) -> Self {
        let mut clusters: Vec<Cluster<'a>> = diagnosis.clusters.iter().map(Cluster::of).collect();
        clusters.sort_by_key(|cluster| {
            (
                Reverse(cluster.severity()),
                cluster.missing.is_empty(),
                cluster.name,
            )
        });
        let server = diagnosis.server.as_ref().ok();
        let findings = if let Err(fault) = &diagnosis.server {
            let findings = silence(fault, diagnosis.worst_risk());
            findings.into_iter().map(Problem::of_server).collect()
        } else {
            let of_clusters = clusters
                .iter()
                .filter_map(|cluster| Some((cluster.name, cluster.problem?.clone())));
            let mut findings: Vec<Problem<'a>> = server
                .into_iter()
                .flat_map(alarms::findings)
                .chain(of_clusters)
                .map(Problem::of_cluster)
                .chain(diagnosis.worst_risk().cloned().map(Problem::of_server))
                .collect();
            findings.sort_by_key(|problem| Reverse(problem.finding.severity));
            findings
        };
        let lost = server.into_iter().flat_map(|it| &it.lost_clusters);
        let muted = server.into_iter().flat_map(|it| &it.muted_clusters);
        let mut summary = Self {
            heading,
            sentences: Vec::new(),
            listen: server.map(|it| &*it.listen),
            lost_clusters: lost
                .map(|loss| MissedCluster::of(loss, diagnosis))
                .collect(),
            muted_clusters: muted.collect(),
            findings,
            clusters,
        };
        if server.is_some() {
            summary.sentences = summary
                .headline()
                .into_iter()
                .map(|(_, line)| line)
                .collect();
        }
        summary
    }

    fn text(&self, screen: Screen) -> String {
        let findings = self.findings.iter().take(MAX_FINDINGS);
        let mut problems: String = findings.map(|one| describe(&one.finding, screen)).collect();
        let Some(listen) = self.listen else {
            return problems;
        };
        if self.findings.len() > MAX_FINDINGS {
            problems +=
                "There are more problems. Run corosync-qnetd-tool doctor to list them all.\n";
        }
        let details = match &self.clusters[..] {
            [only] => only.node_table(screen.width),
            _ => self.cluster_table(screen.width),
        };
        let of_nodes = if self.clusters.is_empty() {
            ""
        } else {
            "To see whether a cluster would survive a failure, run corosync-qdevice-tool status on its nodes.\n"
        };
        let headline = self.headline().into_iter();
        let sections = [
            headline
                .map(|(severity, line)| screen.tint(severity, &line) + "\n")
                .collect(),
            problems,
            self.mute_lines(),
            screen.paint(&details),
            format!(
                "This arbiter is listening on {}.\n{of_nodes}",
                address::shown(listen)
            ),
        ];
        let filled: Vec<String> = sections
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect();
        filled.join("\n")
    }

    fn mute_lines(&self) -> String {
        let count = self.muted_clusters.len();
        if count > MAX_FINDINGS {
            return format!(
                "This host's mail about {count} clusters is MUTED. Run corosync-qnetd-tool \
                 clusters to list them.\n"
            );
        }
        let muted = self.muted_clusters.iter();
        muted
            .map(|one| mute::line(&one.name, one.until_ms))
            .collect()
    }

    /// Returns a line about each cluster with a copy, and those about the quorum.
    fn headline(&self) -> Vec<(Severity, String)> {
        let copied = self.clusters.iter().map(|cluster| cluster.report);
        let copied = copied.filter(|report| report.refused_copy.is_some());
        let of_copies = copied.take(MAX_FINDINGS).map(|report| {
            let name = report.name.escape_debug();
            let line = format!("This arbiter REFUSES a second cluster named \"{name}\".");
            (Severity::Error, line)
        });
        of_copies.chain(self.quorum_lines()).collect()
    }

    /// Returns a line for each state of the missed clusters, and one about the connected ones.
    fn quorum_lines(&self) -> Vec<(Severity, String)> {
        let mut lines = Vec::new();
        if let Some((clusters, _)) = self.missed(ClusterState::Lost, "cluster") {
            lines.push((
                Severity::Error,
                format!("This arbiter has LOST {clusters}."),
            ));
        }
        for state in [ClusterState::ShutDown, ClusterState::Revoked] {
            if let Some((clusters, verb)) = self.missed(state, "Cluster") {
                let line = format!("{clusters} {verb} {}.", state.label());
                lines.push((Severity::Warning, line));
            }
        }
        let worst = self.clusters.first();
        if worst.is_some() || lines.is_empty() {
            let severity = worst.map_or(Severity::Ok, Cluster::severity);
            lines.push((severity, self.verdict()));
        }
        lines
    }

    /// Returns the phrase for the missed clusters in this state, and its verb. `noun` precedes a
    /// single name. `None` if no cluster has that state.
    fn missed(&self, state: ClusterState, noun: &str) -> Option<(String, &'static str)> {
        let all = self.lost_clusters.iter();
        match &all.filter(|one| one.state == state).collect::<Vec<_>>()[..] {
            [] => None,
            [only] => Some((
                format!("{noun} \"{}\"", only.loss.name.escape_debug()),
                "is",
            )),
            several => Some((format!("{} clusters", several.len()), "are")),
        }
    }

    fn verdict(&self) -> String {
        let count = |severity| {
            self.clusters
                .iter()
                .filter(|one| one.severity() == severity)
                .count()
        };
        let all = match self.lost_clusters[..] {
            [] => self.clusters.len().to_string(),
            _ => format!("{} connected", self.clusters.len()),
        };
        let connecting = self.clusters.iter().filter(|one| one.is_connecting).count();
        match (
            &self.clusters[..],
            count(Severity::Error),
            count(Severity::Warning),
        ) {
            ([], ..) => {
                "No cluster is connected. To add one, run corosync-qnetd-tool token CLUSTER"
                    .to_owned()
            }
            ([only], ..) => only.sentence.clone(),
            (_, 0, 0) => {
                format!(
                    "All {all} clusters are quorate and will keep this arbiter's vote if any one node fails."
                )
            }
            (_, 0, _) if connecting > 0 => {
                format!("The quorum of {connecting} of {all} clusters has not been reported yet.")
            }
            (_, 0, fragile) => format!(
                "All {all} clusters are quorate, but {fragile} of them could be left without this arbiter's vote if one node fails."
            ),
            (_, blocked, _) => format!("There is NO QUORUM in {blocked} of {all} clusters."),
        }
    }

    fn cluster_table(&self, width: u16) -> String {
        let header = [
            "CLUSTER",
            "ALGORITHM",
            "NODES",
            "QUORUM",
            "VOTE IF A NODE FAILS",
        ];
        let rows = self.clusters.iter().take(MAX_CLUSTERS).map(Cluster::row);
        let text = table_unless_empty(width, &header, rows.collect());
        match self.clusters.len().saturating_sub(MAX_CLUSTERS) {
            0 => text,
            more => format!(
                "{text}... and {more} more. Run corosync-qnetd-tool nodes to list them all.\n"
            ),
        }
    }
}

/// Limits that keep the text on one screen.
const MAX_FINDINGS: usize = 2;
const MAX_CLUSTERS: usize = 9;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    fn text(clusters: &[ClusterReport]) -> String {
        let diagnosis = Diagnosis {
            late: None,
            missed: std::collections::BTreeMap::new(),
            server: Ok(fixture::server()),
            findings: Vec::new(),
            clusters: clusters
                .iter()
                .map(|one| ClusterDiagnosis::of(one.clone(), |_| false))
                .collect(),
        };
        Summary::of(fixture::server().heading, &diagnosis).text(Screen::PLAIN)
    }

    #[test]
    fn half_keeps_the_vote_only_with_lms() {
        let mut clusters = fixture::list().clusters;
        let half = text(&clusters[..1]);
        assert!(
            half.starts_with("Cluster \"hospital-east\" is quorate, but"),
            "{half}"
        );
        assert!(half.contains("east3, east4  refused"), "{half}");
        clusters[0].algorithm = Algorithm::Lms;
        assert!(text(&clusters[..1]).contains("is quorate and will keep this arbiter's vote"));
    }

    #[test]
    fn connecting_cluster_has_unknown_quorum() {
        let mut clusters = fixture::list().clusters;
        clusters[1] = clusters[0].clone();
        for node in &mut clusters[0].nodes {
            node.quorate = false;
            node.membership.clear();
        }
        let alone = text(&clusters[..1]);
        assert!(alone.contains("is connecting, and has not"), "{alone}");
        let both = text(&clusters);
        assert!(both.starts_with("The quorum of 1 of 2 clusters"), "{both}");
    }

    #[test]
    fn cause_of_a_stopped_daemon_replaces_its_start() {
        let stopped = Failed::Connect(std::io::ErrorKind::NotFound.into());
        let cause = Finding::error(Code::NotEnabled, "Masked", by_hand("unmask"));
        let fixes = |risk| -> Vec<String> {
            let findings = silence(&stopped, Some(risk)).into_iter();
            findings
                .filter_map(|one| one.remedy.map(String::from))
                .collect()
        };
        assert_eq!(
            fixes(&cause),
            ["see the fix for the next problem", "unmask"]
        );
        let itself = without_report(DAEMON, &stopped);
        assert_eq!(
            fixes(&itself),
            Vec::from_iter(itself.remedy.clone().map(String::from))
        );
    }

    #[test]
    fn many_clusters_fit_on_one_screen_with_the_worst_first() {
        let [split, blocked] = &fixture::list().clusters[..] else {
            panic!("the fixture has two clusters");
        };
        let mut clusters = vec![split.clone(); 999];
        clusters.push(blocked.clone());
        let text = text(&clusters);
        assert!(
            text.starts_with("There is NO QUORUM in 1 of 1000 clusters.\n"),
            "{text}"
        );
        assert!(text.contains("VOTE IF A NODE FAILS\na b "), "{text}");
        assert!(text.lines().count() <= 24, "{text}");
    }
}
