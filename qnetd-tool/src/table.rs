//! Formats the reports of the daemon as tables.

use libqdevice::base::{Algorithm, NodeNames, Vote, VoteReason, is_unprintable};
use libqdevice::report::{ClusterList, ClusterReport, Decision, History, NodeReport, ServerReport};
use libqdevice::vote::Finding;
use qdevice_admin::ClusterState;
use qdevice_cli::table::{WIDE, certificates, pairs, result, table};
use qdevice_cli::words;
use qdevice_system::address;

/// Shows the status of the server.
pub(crate) fn arbiter(report: &ServerReport, width: u16) -> String {
    let clients = &report.clients;
    let certificate = if report.client_certificate_required {
        "required"
    } else {
        "not required"
    };
    let mut rows = vec![
        ("Address", address::shown(&report.listen)),
        ("Version", report.heading.version.clone()),
        (
            "Up for",
            words::ago(report.started_at_ms, report.heading.at_ms),
        ),
        ("TLS", report.tls.as_str().to_lowercase()),
        ("Client certificate", certificate.to_owned()),
        ("Clusters", report.clusters.to_string()),
        ("Clients", clients.connected.to_string()),
        ("  certificate verified", clients.verified.to_string()),
        ("  encrypted only", clients.encrypted.to_string()),
        ("  not encrypted", clients.plain.to_string()),
        ("  not admitted yet", clients.not_admitted.to_string()),
    ];
    for cluster in &report.lost_clusters {
        let is_lost = ClusterState::of_loss(cluster) == ClusterState::Lost;
        let title = if is_lost {
            "Lost cluster"
        } else {
            "Shut down cluster"
        };
        rows.push((title, printable(&cluster.name)));
    }
    for (reason, number) in &report.auth_failures {
        rows.push(("Refused", format!("{number} ({reason})")));
    }
    rows.extend(certificates(&report.certificates));
    pairs(width, &rows)
}

/// Shows the clusters, with a row for each node.
pub(crate) fn clusters(list: &ClusterList, width: u16) -> String {
    let is_wide = width >= WIDE;
    let header: &[&str] = if is_wide {
        &[
            "CLUSTER",
            "ALGORITHM",
            "NODE",
            "ADDRESS",
            "TLS",
            "CONNECTED",
            "RING",
            "SEES",
            "HEURISTICS",
            "QUORUM",
            "VOTE",
            "HEARD",
            "WHY",
        ]
    } else {
        &["CLUSTER", "NODE", "ADDRESS", "SEES", "VOTE", "HEARD"]
    };
    let now = list.heading.at_ms;
    let mut rows = Vec::new();
    for cluster in &list.clusters {
        for (index, node) in cluster.nodes.iter().enumerate() {
            let first = |text: String| if index == 0 { text } else { String::new() };
            let name = first(printable(&cluster.name));
            let sees = NodeNames::default().list(&node.membership);
            let vote = vote(cluster, node);
            let heard = words::ago(node.last_heard_at_ms, now);
            let id = words::cell(node.id, node.name.as_ref());
            let address = address::shown(&node.address);
            rows.push(if is_wide {
                vec![
                    name,
                    first(cluster.algorithm.word().to_owned()),
                    id,
                    address,
                    node.protection.word().to_owned(),
                    words::ago(node.connected_at_ms, now),
                    node.ring.to_string(),
                    sees,
                    result(node.heuristics.latest).to_owned(),
                    quorum(node.quorate).to_owned(),
                    vote.to_owned(),
                    heard,
                    first(why(&cluster.finding)),
                ]
            } else {
                vec![name, id, address, sees, vote.to_owned(), heard]
            });
        }
    }
    table(width, header, rows)
}

/// Shows the decisions about a cluster.
pub(crate) fn history(names: &NodeNames, history: &History, width: u16) -> String {
    let row = |decision: &Decision| {
        let sent: Vec<String> = decision
            .told
            .iter()
            .map(|sent| format!("{} {}", names.label(sent.node), sent.vote.as_str()))
            .collect();
        let partition = match &decision.finding {
            Finding::Partition { nodes, .. } => names.list(nodes),
            Finding::NotJudged | Finding::Unsettled | Finding::Nobody => String::new(),
        };
        vec![
            decision.sequence.to_string(),
            words::local(decision.at_ms),
            words::trigger(names, decision.trigger, decision.node),
            partition,
            why(&decision.finding),
            sent.join(", "),
        ]
    };
    let rows = history.decisions.iter().map(row).collect();
    table(width, &["NO", "WHEN", "WHAT", "PART", "WHY", "TOLD"], rows)
}

const fn quorum(is_quorate: bool) -> &'static str {
    if is_quorate { "quorate" } else { "blocked" }
}

/// Describes the vote of a node in one word.
pub(crate) fn vote(cluster: &ClusterReport, node: &NodeReport) -> &'static str {
    match (cluster.algorithm, node.current_vote) {
        // A node may still cast the vote after a NACK that it has not confirmed.
        (Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms, _) if node.may_cast => "ACK",
        (_, Some(Vote::Ack)) => "ACK",
        (_, Some(Vote::Nack)) => "NACK",
        (_, Some(Vote::WaitForReply | Vote::AskLater)) => "wait",
        (_, Some(Vote::NoChange) | None) => "-",
    }
}

fn why(finding: &Finding) -> String {
    let word = finding.vote_reason().map(VoteReason::word);
    word.unwrap_or("-").to_owned()
}

/// Replaces control characters in a name, because they could be part of terminal escape sequences.
fn printable(name: &str) -> String {
    name.replace(is_unprintable, "?")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn clusters_fit_the_width() {
        for (width, captured) in [
            (80, include_str!("../captured/clusters-80.txt")),
            (200, include_str!("../captured/clusters-200.txt")),
        ] {
            let shown = clusters(&fixture::list(), width);
            assert_eq!(shown, captured);
            assert!(
                shown
                    .lines()
                    .all(|line| line.chars().count() <= width.into())
            );
        }
    }

    #[test]
    fn masks_control_characters_in_names() {
        let mut list = fixture::list();
        list.clusters[0].name = "x\x1b[2J".to_owned();
        assert!(clusters(&list, 80).contains("x?[2J "));
    }
}
