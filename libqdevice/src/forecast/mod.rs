//! Forecast: what each single failure of a cluster would lead to, and after how long.
//!
//! The judges of the server decide on a [`Simulation`](crate::vote::Simulation). The times follow from the timeouts of
//! corosync and from [`vote_times`](crate::base::vote_times).
//!
//! A node knows only its own side. The forecast assumes that the other members have the same settings. It takes from
//! votequorum whether they reach the servers. It does not assume that their heuristics have the same results or run times.

mod state;
#[cfg(test)]
mod tests;
mod times;

use crate::base::{Heuristics, NodeId, Vote};
use crate::report::{
    DeviceReport, Forecast, Heading, HeuristicsMode, HeuristicsRun, Prediction, QuorumView,
    SingleFailure, judge,
};
use state::{Cluster, State};
use std::collections::{BTreeMap, BTreeSet};
use times::Times;

/// Facts about the machines that neither the daemon nor votequorum knows.
#[derive(Debug, Clone, Default)]
pub struct Site {
    /// Servers that run on a node of the cluster, by their host names.
    pub servers_on_nodes: BTreeMap<String, NodeId>,
    /// Whether Proxmox VE manages guests with HA.
    pub has_proxmox_ha: bool,
}

/// Predicts the effect of every single failure.
///
/// `status` and `heuristics` are the reports of the daemon, `quorum` is the state of votequorum on the same node.
pub fn forecast(
    status: &DeviceReport,
    quorum: &QuorumView,
    heuristics: &HeuristicsRun,
    site: &Site,
    heading: Heading,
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
    let now = State::now(status, quorum, reached, |_| status.heuristics.latest);
    // The other nodes do not report their results to this one, and every split runs the heuristics again.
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
            cluster.quorate(&cluster.after(&State::now(status, quorum, reached, result), failure))
        };
        let winners: BTreeSet<_> = parts.iter().map(winners).collect();
        status.heuristics.mode != HeuristicsMode::Off && winners.len() > 1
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
    if members.len() > 1 {
        let (left, right) = members.split_at(members.len().div_ceil(2));
        let parts = vec![left.to_vec(), right.to_vec()];
        failures.push(SingleFailure::Split { parts });
    }
    if !quorum.quorate {
        failures.clear();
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
        predictions: failures
            .into_iter()
            .map(|failure| Prediction {
                depends_on_heuristics: depends_on_heuristics(&failure),
                ..predict(&cluster, &times, &now, failure)
            })
            .collect(),
        has_proxmox_ha: site.has_proxmox_ha,
        sentences: Vec::new(),
        findings: Vec::new(),
    }
}

/// Whether another member has the vote of a server, although this node has none.
fn only_others_have_vote(status: &DeviceReport, quorum: &QuorumView) -> bool {
    // A vote that needs no server says nothing about the servers.
    status.keeps_vote != Some(true)
        && !quorum.has_vote(status.node)
        && status.membership.iter().any(|node| quorum.has_vote(*node))
}

fn predict(cluster: &Cluster, times: &Times, now: &State, failure: SingleFailure) -> Prediction {
    let next = cluster.after(now, &failure);
    let quorate = cluster.quorate(&next);
    let stop: BTreeSet<NodeId> = next
        .nodes()
        .filter(|node| !quorate.contains(node))
        .collect();
    let has_arbiter = cluster.has_arbiter(now);
    let reported = times.membership(has_arbiter);
    let (resume, end) = match &failure {
        // The others cannot tell that from an outage of the network, so they wait until their leases end.
        SingleFailure::Node { .. } if has_arbiter && !cluster.has_arbiter(&next) => {
            let end = times.lease.max(times.ring);
            ([end; 3], end)
        }
        SingleFailure::Node { node } => {
            let is_heard = has_arbiter && now.has_device(*node);
            let silent = if is_heard {
                times.silent(*node)
            } else {
                [0; 3]
            };
            // Several nodes do not report the new membership at the same moment.
            let earliest = if next.nodes().count() < 2 {
                0
            } else {
                reported
            };
            let resume = silent.map(|silent| times.decision(reported, silent.max(earliest)));
            (resume, times.ring)
        }
        SingleFailure::Server { .. } => ([0; 3], times.lease),
        SingleFailure::Split { .. } if has_arbiter => {
            ([times.decision(reported, reported); 3], times.ring)
        }
        SingleFailure::Split { .. } => ([reported; 3], times.ring),
    };
    let [shortest, resume, mut longest] = resume;
    let is_new_ring = !matches!(failure, SingleFailure::Server { .. });
    if is_new_ring && cluster.has_arbiter(&next) {
        longest = longest.max(times.slowest_report(next.nodes()));
    }
    let varies = shortest < longest && !quorate.is_empty();
    Prediction {
        failure,
        resume_ms: (!quorate.is_empty()).then_some(resume),
        resume_range_ms: varies.then_some([shortest, longest]),
        depends_on_heuristics: false,
        stop_ms: (!stop.is_empty()).then_some(end),
        next_stops_all: cluster.is_fragile(&next),
        go_on: quorate.into_iter().collect(),
        stop: stop.into_iter().collect(),
    }
}
