//! Explains in sentences who has the vote and why.

use libqdevice::base::{Algorithm, Heuristics, NodeId, NodeNames, RingId, Trigger, Vote};
use libqdevice::report::{ClusterReport, Decision, History, Input, NodeReport, WhatIf};
use libqdevice::vote::Finding;
use qdevice_cli::words;
use qdevice_health::explanation;
use qdevice_system::address::unmapped;
use qdevice_system::problem::fix_sentence;
use std::collections::{BTreeMap, BTreeSet};

/// Explains the vote of a cluster. `None` means that no node of the cluster is connected.
pub(super) fn cluster(cluster: Option<&ClusterReport>, history: &History) -> String {
    let names = &cluster.map(ClusterReport::names).unwrap_or_default();
    let Some(cluster) = cluster else {
        return format!(
            "No node of cluster \"{}\" is connected to this arbiter.\n{}{}",
            history.cluster,
            latest_decisions(names, history),
            failures(names, history)
        );
    };
    let mut lines = vec![
        introduction(names, cluster),
        holders(names, cluster, history),
    ];
    let mut newest_first = history.decisions.iter().rev();
    if cluster.awaits_nodes {
        lines.push(fix_sentence(words::take_over(cluster)));
    } else if let Some(decision) = newest_first.clone().find(|decision| is_judgement(decision)) {
        lines.push(why(names, cluster, decision));
    }
    if let Some(decision) = newest_first.next() {
        lines.extend(partitions(names, cluster, &decision.inputs));
    }
    let nodes = cluster.nodes.iter();
    lines.extend(nodes.filter_map(|node| state(names, cluster, node)));
    let mut text = lines.join("\n") + "\n";
    text.push_str(&latest_decisions(names, history));
    text.push_str(&failures(names, history));
    text
}

fn introduction(names: &NodeNames, cluster: &ClusterReport) -> String {
    let configured = cluster.nodes.iter().map(|node| node.configured.len()).max();
    let first = if cluster.keep_active_partition {
        "the partition that already has the vote, then "
    } else {
        ""
    };
    let tie_breaker = match cluster.algorithm {
        Algorithm::Test => String::new(),
        Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms => {
            let winner = words::tie_breaker(names, cluster.tie_breaker);
            format!(" Tie-breaker: {first}{winner}.")
        }
    };
    format!(
        "Cluster \"{}\": {} of {} configured nodes connected. Algorithm: {}.{tie_breaker}",
        cluster.name,
        cluster.nodes.len(),
        configured.unwrap_or_default(),
        words::algorithm(cluster.algorithm)
    )
}

/// States which nodes may cast the vote, and when one of them last got ACK.
fn holders(names: &NodeNames, cluster: &ClusterReport, history: &History) -> String {
    if cluster.awaits_nodes {
        return explanation::NOT_ACTIVE.to_owned();
    }
    let with_vote = cluster.nodes.iter().filter(|node| cluster.has_vote(node));
    let holders: Vec<NodeId> = with_vote.map(|node| node.id).collect();
    if holders.is_empty() {
        return "No node has the vote.".to_owned();
    }
    let granted = history.decisions.iter().rev().find(|decision| {
        let mut sent = decision.told.iter();
        sent.any(|sent| sent.vote == Vote::Ack && holders.contains(&sent.node))
    });
    let last_ack = granted.map(|granted| format!("; last ACK at {}", words::local(granted.at_ms)));
    format!(
        "{} {} the vote{}.",
        words::sentence(&words::nodes(names, &holders)),
        words::verb(&holders, "has", "have"),
        last_ack.unwrap_or_default()
    )
}

fn why(names: &NodeNames, cluster: &ClusterReport, decision: &Decision) -> String {
    match &decision.finding {
        Finding::NotJudged => "No decision yet.".to_owned(),
        Finding::Unsettled => format!(
            "No decision yet, because the nodes' reports do not match: {}.",
            disagreement(names, &decision.inputs)
        ),
        Finding::Nobody => format!(
            "No partition can get the vote: {}",
            why_nobody(cluster, decision)
        ),
        Finding::Partition { nodes, reason } => {
            let partitions = decision.inputs.iter().map(|input| &*input.membership);
            explanation::winner(cluster, nodes, *reason, partitions)
        }
    }
}

/// Names the rule that has excluded every partition.
fn why_nobody(cluster: &ClusterReport, decision: &Decision) -> &'static str {
    let has_half = |input: &Input| {
        let is_configured = input.configured > 0;
        is_configured && input.membership.len() * 2 >= input.configured as usize
    };
    if cluster.awaits_nodes {
        "a disconnected node may still be getting it from the previous arbiter."
    } else if cluster.algorithm == Algorithm::FfSplit && !decision.inputs.iter().any(has_half) {
        "each has fewer than half of the configured nodes, or too few of its nodes are connected."
    } else {
        "other nodes have reported a different node list and may be quorate according to it. If those nodes are powered off and \
         will stay off, restart corosync-qnetd to discard their list."
    }
}

/// Describes a node that waits for the vote, does not get it or has not returned it yet.
///
/// Returns `None` for other nodes, and if no partition has won.
fn state(names: &NodeNames, cluster: &ClusterReport, node: &NodeReport) -> Option<String> {
    let Finding::Partition { nodes, .. } = &cluster.finding else {
        return None;
    };
    let this = words::sentence(&names.phrase(node.id));
    let is_winner = nodes.contains(&node.id);
    if node.may_cast && is_winner {
        return None;
    }
    if node.may_cast {
        return Some(format!(
            "{this} may still be casting the vote, because it has not confirmed the NACK yet."
        ));
    }
    if let (Some(waits), true) = (cluster.waits_for, is_winner) {
        return Some(format!(
            "{this} has to wait for the vote until {}, because {} is disconnected and may still be casting it.",
            words::local(waits.until_ms),
            names.phrase(waits.node)
        ));
    }
    if is_winner && cluster.algorithm != Algorithm::Test {
        return Some(format!(
            "{this} has to wait for the vote until all other nodes have confirmed their NACK."
        ));
    }
    (node.ruling == Some(Vote::Nack)).then(|| format!("{this} does not get the vote."))
}

/// Lists the partitions that the nodes report.
fn partitions(names: &NodeNames, cluster: &ClusterReport, inputs: &[Input]) -> Vec<String> {
    let mut rings: BTreeMap<(RingId, &[NodeId]), Vec<&Input>> = BTreeMap::new();
    for input in inputs.iter().filter(|input| !input.membership.is_empty()) {
        let ring = (input.ring, &*input.membership);
        rings.entry(ring).or_default().push(input);
    }
    let line = |((ring, members), inputs): ((RingId, &[NodeId]), Vec<&Input>)| {
        let configured = inputs.iter().map(|input| input.configured).max();
        // A change of the node list need not cause a new decision.
        let is_current =
            |node: &NodeReport| u32::try_from(node.configured.len()).ok() == configured;
        let then = if cluster.nodes.iter().any(is_current) {
            ""
        } else {
            "then "
        };
        let connected: Vec<NodeId> = inputs.iter().map(|input| input.node).collect();
        format!(
            "    Partition of {} (ring {ring}): {} of {} {then}configured nodes; connected: {}{}",
            words::nodes(names, members),
            members.len(),
            configured.unwrap_or_default(),
            names.list(&connected),
            heuristics(names, &inputs)
        )
    };
    rings.into_iter().map(line).collect()
}

/// Lists the heuristics results of a partition; empty if there are none.
fn heuristics(names: &NodeNames, inputs: &[&Input]) -> String {
    let nodes_with = |result| {
        let nodes: Vec<NodeId> = inputs
            .iter()
            .filter(|input| input.heuristics == result)
            .map(|input| input.node)
            .collect();
        (!nodes.is_empty())
            .then(|| format!("{} on {}", words::heuristics(result), names.list(&nodes)))
    };
    let results: Vec<String> = [Heuristics::Pass, Heuristics::Fail]
        .into_iter()
        .filter_map(nodes_with)
        .collect();
    if results.is_empty() {
        String::new()
    } else {
        format!("; {}", results.join(", "))
    }
}

/// Describes the first two nodes that report different memberships.
fn disagreement(names: &NodeNames, inputs: &[Input]) -> String {
    let connected = |id: &NodeId| inputs.iter().find(|input| input.node == *id);
    for input in inputs {
        for other in input.membership.iter().filter_map(connected) {
            if other.membership.is_empty() {
                let other = names.phrase(other.node);
                return format!("{other} has not reported a membership");
            }
            if other.ring != input.ring || other.membership != input.membership {
                return format!(
                    "{} reports ring {} with nodes {}, {} reports ring {} with nodes {}",
                    names.phrase(input.node),
                    input.ring,
                    names.list(&*input.membership),
                    names.phrase(other.node),
                    other.ring,
                    names.list(&*other.membership)
                );
            }
        }
    }
    "their lists of configured nodes differ".to_owned()
}

/// Lists the latest decisions, one line each.
fn latest_decisions(names: &NodeNames, history: &History) -> String {
    let shown = history.decisions.len().saturating_sub(LAST);
    let lines: Vec<String> = history.decisions[shown..]
        .iter()
        .map(|decision| {
            format!(
                "    {}  {}\n",
                words::local(decision.at_ms),
                explanation::of_decision(names, decision)
            )
        })
        .collect();
    if lines.is_empty() {
        "No decision yet.\n".to_owned()
    } else {
        format!("Latest decisions:\n{}", lines.concat())
    }
}

/// Lists the last failure of each client, one line each. Empty if there are none.
fn failures(names: &NodeNames, history: &History) -> String {
    let lines = history.failures.iter().map(|failure| {
        let node = failure.node.map(|node| names.phrase(node) + ", ");
        format!(
            "    {}  {}{}: {}\n",
            words::local(failure.at_ms),
            node.unwrap_or_default(),
            unmapped(&failure.address),
            failure.text
        )
    });
    let lines: String = lines.collect();
    if lines.is_empty() {
        lines
    } else {
        format!("Recent failures:\n{lines}")
    }
}

/// Explains the answer to `what-if`, and asks for nodes of the cluster that the split leaves out.
pub(super) fn what_if(answer: &WhatIf, cluster: Option<&ClusterReport>) -> String {
    let names = &cluster.map(ClusterReport::names).unwrap_or_default();
    let partitions: Vec<String> = answer
        .parts
        .iter()
        .map(|part| words::nodes(names, part))
        .collect();
    let mut lines = vec![format!(
        "If cluster \"{}\" split into {}{}:",
        answer.cluster,
        match partitions.as_slice() {
            [one] => format!("one partition, {one}"),
            [some @ .., last] => format!("{} | {last}", some.join(" | ")),
            [] => "nothing".to_owned(),
        },
        if answer.unreachable.is_empty() {
            String::new()
        } else {
            let who = words::nodes(names, &answer.unreachable);
            format!(", and {who} could not reach this arbiter")
        }
    )];
    let outcome = &answer.outcome;
    lines.extend(explanation::of_what_if(names, answer));
    for (nodes, what) in [
        (&outcome.nack, "would not get the vote"),
        (&outcome.waiting, "would have to wait for a decision"),
    ] {
        if !nodes.is_empty() {
            lines.push(format!(
                "{} {what}.",
                words::sentence(&words::nodes(names, nodes))
            ));
        }
    }
    let nodes = cluster.into_iter().flat_map(|cluster| &cluster.nodes);
    let configured = nodes.flat_map(|node| &node.configured).map(|node| node.id);
    let left_out: BTreeSet<NodeId> = configured
        .filter(|id| !answer.parts.iter().flatten().any(|node| node == id))
        .collect();
    if !left_out.is_empty() {
        let left_out: Vec<NodeId> = left_out.into_iter().collect();
        let mut parts: Vec<String> = answer
            .parts
            .iter()
            .map(|part| operand(names, part))
            .collect();
        parts.push(operand(names, &left_out));
        lines.push(format!(
            "{} {} down in this simulation. If {} not, add {} to a partition, for example what-if {}",
            words::sentence(&words::nodes(names, &left_out)),
            words::verb(&left_out, "is", "are"),
            words::verb(&left_out, "it is", "they are"),
            words::verb(&left_out, "it", "them"),
            parts.join("/")
        ));
    }
    if !answer.assumed.is_empty() {
        lines.push(format!(
            "{} not connected, so the simulation uses the other nodes' configuration, without heuristics.",
            words::sentence(&words::nodes(names, &answer.assumed))
                + words::verb(&answer.assumed, " is", " are")
        ));
    }
    lines.push(
        "The simulation assumes that heuristics results do not change and that the votes of disconnected nodes have expired."
            .to_owned(),
    );
    lines.join("\n") + "\n"
}

/// Formats the nodes of a partition as on the command line.
fn operand(names: &NodeNames, nodes: &[NodeId]) -> String {
    names.list(nodes).replace(' ', "")
}

/// Returns whether this decision compared the partitions. Other decisions only continue an earlier
/// one.
fn is_judgement(decision: &Decision) -> bool {
    decision.trigger != Trigger::Confirmed && decision.finding != Finding::NotJudged
}

/// Number of latest decisions that are shown.
const LAST: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::VoteReason;
    use serde_json::json;

    #[test]
    fn shows_failures_of_nodes_that_never_connected() {
        let history = json!({
            "schema": 1, "report": "qnetd-history", "version": "1", "at_ms": 1, "cluster": "K",
            "connected": false, "decisions": [],
            "failures": [{"at_ms": 1, "cluster": "K", "node": null, "address": "192.0.2.1",
                "reason": "tls-failed", "text": "TLS handshake failed: its authority is unknown"}]
        });
        let text = cluster(None, &serde_json::from_value(history).unwrap());
        let end = "  192.0.2.1: TLS handshake failed: its authority is unknown\n";
        assert!(
            text.contains("\nRecent failures:\n") && text.ends_with(end),
            "{text}"
        );
    }

    #[test]
    fn explains_decision_before_a_removal() {
        let mut report = crate::fixture::list().clusters.remove(0);
        let input = serde_json::json!({"node": 1, "ring": {"node": 1, "seq": 44}, "membership": [1, 2],
            "configured": 4, "heuristics": "undefined", "keep_active_partition": false});
        let inputs: [Input; 1] = [serde_json::from_value(input).unwrap()];
        let line = |report: &ClusterReport| partitions(&report.names(), report, &inputs).concat();
        assert!(line(&report).contains("2 of 4 configured nodes"));
        report.nodes.pop();
        for node in &mut report.nodes {
            node.configured.pop();
        }
        assert!(line(&report).contains("2 of 4 then configured nodes"));
        let finding = Finding::Partition {
            nodes: [NodeId(1), NodeId(4)].into_iter().collect(),
            reason: VoteReason::TieBreaker,
        };
        let text = words::finding(&report.names(), &finding);
        assert!(
            text.starts_with("partition east1, node 4 is chosen"),
            "{text}"
        );
    }
}
