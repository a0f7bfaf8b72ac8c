//! Forecast: what each single failure of a cluster would lead to, and after how long.
//!
//! The judges of the server decide on a [`Simulation`](libqdevice::vote::Simulation). The times
//! follow from the timeouts of corosync and from [`vote_times`](libqdevice::base::vote_times).
//!
//! A node knows only its own side. The forecast assumes that the other members have the same
//! settings and a fast link to the servers. It takes from votequorum whether they reach the
//! servers. It does not assume that their heuristics have the same results or run times.

mod report;
mod state;
#[cfg(test)]
mod tests;
mod times;

pub use report::{Forecast, Prediction, SingleFailure};

use crate::judgement::judge;
use libqdevice::base::{Heuristics, NodeId, Vote};
use libqdevice::report::{DeviceReport, Heading, HeuristicsMode, HeuristicsRun, QuorumView};
use state::{Cluster, State};
use std::collections::{BTreeMap, BTreeSet};
use times::{Span, Times};

/// Facts about the machines that neither the daemon nor votequorum knows.
#[derive(Debug, Clone, Default)]
pub struct Site {
    /// Servers that run on a node of the cluster or are reached through one, by their host names.
    pub servers_on_nodes: BTreeMap<String, NodeId>,
    /// Whether Proxmox VE manages guests with HA.
    pub has_proxmox_ha: bool,
}

/// Predicts the effect of every single failure.
///
/// `status` and `heuristics` are the reports of the daemon, `quorum` is the state of votequorum on
/// the same node.
pub fn forecast(
    status: &DeviceReport,
    quorum: &QuorumView,
    heuristics: &HeuristicsRun,
    site: &Site,
    heading: Heading,
) -> Forecast {
    let members: BTreeSet<NodeId> = status.membership.iter().copied().collect();
    let count = members.len().div_ceil(2);
    let lower_half: Vec<NodeId> = members.into_iter().take(count).collect();
    forecast_with_split(status, quorum, heuristics, site, heading, &lower_half)
}

/// Like [`forecast`], but its split separates the nodes in `part` from the other members.
pub fn forecast_with_split(
    status: &DeviceReport,
    quorum: &QuorumView,
    heuristics: &HeuristicsRun,
    site: &Site,
    heading: Heading,
    part: &[NodeId],
) -> Forecast {
    let servers = status.all_servers();
    let counting: Vec<_> = servers.iter().filter(|server| server.counts).collect();
    let reachable: Vec<&String> = counting
        .iter()
        .filter(|server| server.is_connected() && !server.link.is_too_slow())
        .map(|server| &server.host)
        .collect();
    let hosting = counting
        .iter()
        .filter_map(|server| site.servers_on_nodes.get(&server.host).copied());
    let cluster = Cluster::new(status, quorum, counting.len(), hosting.collect());
    let times = Times::new(status, quorum, heuristics);
    let reached = if only_others_have_vote(status, quorum) {
        // They reach at least a majority.
        reachable.len().max(counting.len() / 2 + 1)
    } else {
        reachable.len()
    };
    // A vote that a member may have kept looks the same as that of another arbiter.
    let long_apart = status.long_apart();
    let apart = if status.keeps_vote {
        &[]
    } else {
        &long_apart[..]
    };
    let latest = |_| status.heuristics.latest;
    let now = State::now(status, quorum, reached, apart, latest);
    let if_not_kept =
        (apart != long_apart).then(|| State::now(status, quorum, reached, &long_apart, latest));
    // The other nodes do not report their results to this one, and every split runs the heuristics
    // again.
    let depends_on_heuristics = |failure: &SingleFailure| {
        let SingleFailure::Split { parts } = failure else {
            return false;
        };
        let winners = |healthy: &Vec<NodeId>| {
            let result = |node| {
                if healthy.contains(&node) {
                    Heuristics::Pass
                } else {
                    Heuristics::Fail
                }
            };
            let now = State::now(status, quorum, reached, apart, result);
            cluster.quorate(&cluster.after(&now, failure))
        };
        status.heuristics.mode != HeuristicsMode::Off
            && parts.iter().map(winners).collect::<BTreeSet<_>>().len() > 1
    };
    let members: Vec<NodeId> = now.nodes().collect();
    let mut failures: Vec<SingleFailure> = members
        .iter()
        .map(|node| SingleFailure::Node { node: *node })
        .collect();
    failures.extend(
        reachable
            .into_iter()
            .map(|host| SingleFailure::Server { host: host.clone() }),
    );
    let (left, right): (Vec<NodeId>, Vec<NodeId>) =
        members.iter().partition(|node| part.contains(node));
    if !left.is_empty() && !right.is_empty() {
        let parts = vec![left, right];
        failures.push(SingleFailure::Split { parts });
    }
    if !quorum.quorate {
        failures.clear();
    }
    let mut predictions = predict_all(&cluster, &times, &now, failures);
    for prediction in &mut predictions {
        prediction.depends_on_heuristics = depends_on_heuristics(&prediction.failure);
        if let Some(other) = &if_not_kept {
            let quorate = cluster.quorate(&cluster.after(other, &prediction.failure));
            let stopping = prediction.stop.iter().copied();
            prediction.may_go_on = stopping.filter(|node| quorate.contains(node)).collect();
        }
    }
    let unreachable = servers.iter().filter(|server| !server.is_connected());
    Forecast {
        heading,
        node: status.node,
        cluster: status.cluster.clone(),
        health: Some(judge(status, Some(quorum))),
        quorate: quorum.quorate,
        has_vote: status.cast.vote == Vote::Ack,
        absent: status.absent(),
        unreachable: unreachable.map(|server| server.host.clone()).collect(),
        predictions,
        has_proxmox_ha: site.has_proxmox_ha,
        sentences: Vec::new(),
        findings: Vec::new(),
    }
}

/// Whether another member has the vote of a server, although this node has none.
fn only_others_have_vote(status: &DeviceReport, quorum: &QuorumView) -> bool {
    // A vote that needs no server says nothing about the servers.
    !status.keeps_vote
        && !quorum.has_vote(status.node)
        && status.membership.iter().any(|node| quorum.has_vote(*node))
}

/// Like [`predict`] for each failure, but simulates the failure of only one of the nodes that
/// have the same role and the same timeout.
fn predict_all(
    cluster: &Cluster,
    times: &Times,
    now: &State,
    failures: Vec<SingleFailure>,
) -> Vec<Prediction> {
    let mut by_role = BTreeMap::new();
    let predict_one = |failure: SingleFailure| {
        let SingleFailure::Node { node } = failure else {
            return predict(cluster, times, now, failure);
        };
        let (simulated, prediction) = by_role
            .entry((cluster.role(now, node), times.silent(node)))
            .or_insert_with(|| (node, predict(cluster, times, now, failure.clone())));
        // The two nodes change places.
        let exchange = |nodes: &[NodeId]| {
            let other = |&one: &NodeId| if one == node { *simulated } else { one };
            Vec::from_iter(nodes.iter().map(other).collect::<BTreeSet<_>>())
        };
        Prediction {
            failure,
            go_on: exchange(&prediction.go_on),
            stop: exchange(&prediction.stop),
            ..prediction.clone()
        }
    };
    failures.into_iter().map(predict_one).collect()
}

fn predict(cluster: &Cluster, times: &Times, now: &State, failure: SingleFailure) -> Prediction {
    let next = cluster.after(now, &failure);
    let go_on = cluster.quorate(&next);
    let stop: Vec<NodeId> = next.nodes().filter(|node| !go_on.contains(node)).collect();
    let (resume, end) = durations(cluster, times, now, &next, &failure, &stop);
    Prediction {
        failure,
        resume_ms: (!go_on.is_empty()).then_some(resume.expected),
        resume_range_ms: if go_on.is_empty() {
            None
        } else {
            resume.range()
        },
        depends_on_heuristics: false,
        may_go_on: Vec::new(),
        stop_ms: (!stop.is_empty()).then_some(end),
        next_stops_all: cluster.is_fragile(&next),
        go_on: go_on.into_iter().collect(),
        stop,
    }
}

/// Returns the time until the quorate nodes go on, and the time until the nodes in `stop` lose
/// their quorum.
fn durations(
    cluster: &Cluster,
    times: &Times,
    now: &State,
    next: &State,
    failure: &SingleFailure,
    stop: &[NodeId],
) -> (Span, u64) {
    // A node cannot tell a lost server from an outage of the network, so it waits until its lease
    // ends.
    let given_up = times.lease.max(times.ring);
    let reported = times.reports(next.nodes());
    // A node keeps its old quorum while it waits for a vote that would be enough. Any other loses
    // it with the new ring.
    let is_waiting = |node: &NodeId| now.has_device(*node) && cluster.could_use_vote(next, *node);
    let end_of_quorum = |end_of_wait| {
        if stop.iter().any(is_waiting) {
            end_of_wait
        } else {
            times.ring
        }
    };
    let decided = match failure {
        SingleFailure::Server { .. } => return (Span::exact(0), times.lease),
        // Without a server, heuristics cannot change the vote, so corosync does not wait for them.
        _ if !cluster.has_arbiter(now) => Span::exact(times.ring),
        _ if !cluster.has_arbiter(next) => Span::exact(given_up),
        SingleFailure::Node { node } => {
            let mut agreed = Span::exact(0);
            if now.has_device(*node) {
                agreed = times.silent(*node);
            }
            if next.nodes().count() > 1 {
                // Several nodes do not report the new membership at the same moment.
                agreed = agreed.later(reported);
            }
            times.decision(reported, agreed)
        }
        // To a server on a node, the nodes of the other part are silent.
        SingleFailure::Split { .. } if cluster.needs_server_on_node(now) => {
            let silent = stop.iter().map(|node| times.silent(*node));
            let agreed = silent.fold(reported, Span::later);
            return (times.decision(reported, agreed), end_of_quorum(given_up));
        }
        SingleFailure::Split { .. } => times.decision(reported, reported),
    };
    (decided, end_of_quorum(decided.expected))
}
