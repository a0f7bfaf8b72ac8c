//! Sentences about the arbiter's choice of a partition, for its tool and for D-Bus.

use libqdevice::base::phrases::{nodes, sentence};
use libqdevice::base::{Algorithm, NodeId, NodeNames, TieBreaker, Trigger, Vote, VoteReason};
use libqdevice::report::{ClusterReport, Decision, NodeReport, WhatIf};
use libqdevice::vote::Finding;
use std::collections::BTreeSet;

pub const NOT_ACTIVE: &str =
    "This arbiter is not active yet, because the cluster previously used another one.";

/// Says which partition of a cluster wins and why, or why that partition has to wait for the vote.
pub fn of_cluster(cluster: &ClusterReport) -> String {
    if cluster.awaits_nodes {
        return NOT_ACTIVE.to_owned();
    }
    match &cluster.finding {
        _ if cluster.algorithm == Algorithm::Test => {
            format!(
                "No decision is needed, because {}.",
                VoteReason::Test.clause()
            )
        }
        Finding::NotJudged => "No decision yet.".to_owned(),
        Finding::Unsettled => {
            "No decision yet, because the nodes' reports do not match.".to_owned()
        }
        Finding::Nobody => "No partition can get the vote.".to_owned(),
        Finding::Partition { nodes, reason } => {
            let has_vote = |node: &NodeReport| {
                nodes.contains(&node.id) && node.current_vote == Some(Vote::Ack)
            };
            if !cluster.nodes.iter().any(has_vote) {
                return handover(cluster, nodes);
            }
            let partitions = cluster.nodes.iter().map(|node| &*node.membership);
            winner(cluster, nodes, *reason, partitions)
        }
    }
}

/// Says why the chosen partition does not have the vote yet.
fn handover(cluster: &ClusterReport, winners: &BTreeSet<NodeId>) -> String {
    let names = &cluster.names();
    let ids: Vec<NodeId> = winners.iter().copied().collect();
    let cause = match cluster.waits_for {
        Some(waits) => format!("{} is disconnected and", names.phrase(waits.node)),
        None => "another node".to_owned(),
    };
    format!(
        "The arbiter is waiting before it gives the vote to the partition of {}, because {cause} \
         may still be casting it.",
        nodes(names, &ids)
    )
}

/// Says why the partition of `winners` wins. `partitions` are those of the connected nodes.
pub fn winner<'a>(
    cluster: &ClusterReport,
    winners: &BTreeSet<NodeId>,
    reason: VoteReason,
    partitions: impl Iterator<Item = &'a [NodeId]>,
) -> String {
    let names = &cluster.names();
    let ids: Vec<NodeId> = winners.iter().copied().collect();
    let rule = if reason == VoteReason::TieBreaker {
        format!(" ({})", tie_breaker(names, cluster.tie_breaker))
    } else {
        String::new()
    };
    format!(
        "The partition of {} wins, because {}{rule}.",
        nodes(names, &ids),
        because(names, winners, reason, partitions)
    )
}

/// Returns two sentences about a simulated split: who would have the vote, and why.
pub fn of_what_if(names: &NodeNames, answer: &WhatIf) -> [String; 2] {
    let outcome = &answer.outcome;
    let why = match &outcome.finding {
        Finding::Partition { nodes, reason } => {
            let is_connected =
                |part: &&[NodeId]| part.iter().any(|node| !answer.unreachable.contains(node));
            let partitions = answer.parts.iter().map(Vec::as_slice).filter(is_connected);
            because(names, nodes, *reason, partitions)
        }
        other @ (Finding::NotJudged | Finding::Unsettled | Finding::Nobody) => {
            finding(names, other)
        }
    };
    let who = sentence(&nodes(names, &outcome.ack));
    [
        format!("{who} would have the vote."),
        format!("Why: {why}."),
    ]
}

/// Returns the reason as a clause, which lists the partitions that were too small to compete.
fn because<'a>(
    names: &NodeNames,
    winners: &BTreeSet<NodeId>,
    reason: VoteReason,
    partitions: impl Iterator<Item = &'a [NodeId]>,
) -> String {
    let others: BTreeSet<&[NodeId]> = partitions
        .filter(|other| other.iter().any(|node| !winners.contains(node)))
        .collect();
    let are_smaller = others.iter().all(|other| other.len() < winners.len());
    if reason != VoteReason::Alone || others.is_empty() || !are_smaller {
        return reason.clause().to_owned();
    }
    let (noun, verb) = match others.len() {
        1 => ("partition", "is"),
        _ => ("partitions", "are"),
    };
    let others: Vec<String> = others.iter().map(|other| nodes(names, other)).collect();
    format!(
        "the other connected {noun} ({}) {verb} too small to get the vote",
        others.join(" | ")
    )
}

/// Describes a past decision: its cause, then its result.
pub fn of_decision(names: &NodeNames, decision: &Decision) -> String {
    let cause = trigger(names, decision.trigger, decision.node);
    format!("{cause}; {}", finding(names, &decision.finding))
}

pub fn tie_breaker(names: &NodeNames, tie_breaker: TieBreaker) -> String {
    match tie_breaker {
        TieBreaker::Lowest => "the lowest node id".to_owned(),
        TieBreaker::Highest => "the highest node id".to_owned(),
        TieBreaker::Node(id) => names.phrase(id),
    }
}

/// Describes the event that caused a decision, such as `node 1 reported its membership`.
pub fn trigger(names: &NodeNames, trigger: Trigger, by: Option<NodeId>) -> String {
    match by {
        Some(by) if trigger != Trigger::Time => {
            format!("{} {}", names.phrase(by), trigger.clause())
        }
        Some(_) | None => trigger.clause().to_owned(),
    }
}

/// Describes the result of a decision in a few words. The chosen partition may still have to wait
/// for the vote.
pub fn finding(names: &NodeNames, finding: &Finding) -> String {
    match finding {
        Finding::NotJudged => "nothing to decide".to_owned(),
        Finding::Unsettled => VoteReason::Unsettled.clause().to_owned(),
        Finding::Nobody => VoteReason::Nobody.clause().to_owned(),
        Finding::Partition { nodes, reason: why } => {
            // A node that was removed since has no name.
            let has_names = nodes.iter().any(|node| names.unique(*node).is_some());
            let label = |node: &NodeId| {
                if has_names {
                    names.phrase(*node)
                } else {
                    node.to_string()
                }
            };
            let labels: Vec<String> = nodes.iter().map(label).collect();
            format!(
                "partition {} is chosen for the vote: {}",
                labels.join(", "),
                why.clause()
            )
        }
    }
}
