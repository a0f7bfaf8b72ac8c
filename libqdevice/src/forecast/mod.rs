//! Forecast: what each single failure of a cluster would lead to, and after how long.
//!
//! The judges of the server decide on a [`Simulation`](crate::vote::Simulation). The times follow from the timeouts of
//! corosync and from [`vote_times`](crate::base::vote_times).
//!
//! A node knows only its own side. The forecast assumes that the other members have the same settings and the same
//! connections to the servers. It does not assume that they have the same heuristics results.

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
use std::collections::BTreeSet;
use times::Times;

/// Predicts the effect of every single failure.
///
/// `status` and `heuristics` are the reports of the daemon, `quorum` is the state of votequorum on the same node.
pub fn forecast(
    status: &DeviceReport,
    quorum: &QuorumView,
    heuristics: &HeuristicsRun,
    heading: Heading,
) -> Forecast {
    let servers = status.all_servers();
    let counting = servers.iter().filter(|server| server.counts);
    let cluster = Cluster::new(status, quorum, counting.clone().count());
    let times = Times::new(status, quorum, heuristics);
    let reachable = counting.filter(|server| server.is_connected());
    let reachable: Vec<&String> = reachable.map(|server| &server.host).collect();
    let reached = reachable.len();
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
        sentences: Vec::new(),
        findings: Vec::new(),
    }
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
    let [shortest, resume, longest] = resume;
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
