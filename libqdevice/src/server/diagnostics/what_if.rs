//! Simulates a network split of a cluster. Works on a copy of the vote state, so no real vote
//! changes.

use crate::base::{ClusterName, NodeId, Vote};
use crate::report::{Heading, Outcome, WhatIf};
use crate::server::Server;
use crate::vote::Simulation;
use std::collections::BTreeSet;

/// Why a split cannot be simulated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WhatIfFault {
    #[error("Cannot simulate a split of cluster {0}: none of its nodes is connected")]
    NotConnected(ClusterName),
    #[error("Node {0} is not configured in this cluster")]
    NotConfigured(NodeId),
    #[error("None of the nodes in this split can reach the arbiter")]
    NoNodeLeft,
}

impl Server {
    /// Simulates a split into `parts` in which the `unreachable` nodes also lose the server.
    /// Returns the decision.
    ///
    /// Heuristics results stay the same. Disconnected nodes are assumed to be configured like the
    /// connected ones.
    ///
    /// # Errors
    ///
    /// The cluster is not connected, a node is not configured, or no node reaches the server.
    pub fn what_if(
        &self,
        name: &ClusterName,
        parts: &[BTreeSet<NodeId>],
        unreachable: &BTreeSet<NodeId>,
        heading: Heading,
    ) -> Result<WhatIf, WhatIfFault> {
        let Some(cluster) = self.parts.clusters.named(name) else {
            return Err(WhatIfFault::NotConnected(name.clone()));
        };
        let summary = cluster.summary();
        let mut simulation = Simulation::copy_of(
            cluster.judge().clone(),
            cluster.guard().clone(),
            summary.members.clone(),
            summary.finding.clone(),
        );
        let assumed: Vec<NodeId> = parts
            .iter()
            .flatten()
            .copied()
            .filter(|node| !summary.members.contains_key(node))
            .collect();
        let known: BTreeSet<NodeId> = summary
            .members
            .values()
            .flat_map(|member| member.config.ids().iter().copied())
            .collect();
        if let Some(unknown) = assumed.iter().find(|node| !known.contains(node)) {
            return Err(WhatIfFault::NotConfigured(*unknown));
        }
        let present: BTreeSet<NodeId> = parts
            .iter()
            .flatten()
            .copied()
            .filter(|node| !unreachable.contains(node))
            .collect();
        if present.is_empty() {
            return Err(WhatIfFault::NoNodeLeft);
        }
        simulation.split(parts, &present);
        Ok(WhatIf {
            heading,
            cluster: cluster.name().to_text().0,
            parts: parts
                .iter()
                .map(|part| part.iter().copied().collect())
                .collect(),
            unreachable: unreachable.iter().copied().collect(),
            assumed,
            outcome: outcome(&simulation),
        })
    }
}

/// Returns the votes after a simulated split.
fn outcome(simulation: &Simulation) -> Outcome {
    let mut outcome = Outcome {
        finding: simulation.finding().clone(),
        ack: Vec::new(),
        nack: Vec::new(),
        waiting: Vec::new(),
    };
    for (node, vote) in simulation.votes() {
        let list = match vote {
            Some(Vote::Ack) => &mut outcome.ack,
            Some(Vote::Nack) => &mut outcome.nack,
            Some(Vote::AskLater | Vote::WaitForReply | Vote::NoChange) | None => {
                &mut outcome.waiting
            }
        };
        list.push(node);
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{RingId, VoteReason};
    use crate::report::Moment;
    use crate::server::fixture::{Bench, confirmation, membership};
    use crate::server::{Event, PeerId};
    use crate::vote::Finding;

    fn four() -> Bench {
        Bench::new().with_nodes(&[1, 2, 3, 4])
    }

    fn set(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn ask(bench: &Bench, parts: &[&[u32]], without: &[u32]) -> Result<Outcome, WhatIfFault> {
        let parts: Vec<_> = parts.iter().map(|part| set(part)).collect();
        let heading = Heading::of("test", Moment(0));
        let answer = bench
            .server
            .what_if(&"K".into(), &parts, &set(without), heading)?;
        Ok(answer.outcome)
    }

    fn numbers(nodes: &[NodeId]) -> Vec<u32> {
        nodes.iter().map(|node| node.0).collect()
    }

    #[test]
    fn prediction_matches_real_split() {
        let mut bench = four();
        let asked = ask(&bench, &[&[1, 2], &[3, 4]], &[]).unwrap();
        assert_eq!(numbers(&asked.ack), [1, 2]);
        assert_eq!(numbers(&asked.nack), [3, 4]);
        let reason = VoteReason::TieBreaker;
        let nodes = set(&[1, 2]);
        assert_eq!(asked.finding, Finding::Partition { nodes, reason });

        for (peer, half) in [(3, [3, 4]), (4, [3, 4]), (1, [1, 2]), (2, [1, 2])] {
            bench.send(peer, membership(RingId::new(half[0], 12), &half));
        }
        for peer in [3, 4] {
            bench.send(peer, confirmation(2));
        }
        assert_eq!(bench.granted(), [1, 2]);
    }

    #[test]
    fn what_if_does_not_change_server() {
        let bench = four();
        let before = bench.server.clone();
        ask(&bench, &[&[1], &[2, 3, 4]], &[2]).unwrap();
        assert_eq!(bench.server, before);
    }

    #[test]
    fn unreachable_nodes_lower_the_score() {
        let outcome = ask(&four(), &[&[1, 2], &[3, 4]], &[1]).unwrap();
        assert_eq!(
            (numbers(&outcome.ack), numbers(&outcome.nack)),
            (vec![3, 4], vec![2])
        );
    }

    #[test]
    fn disconnected_node_is_assumed_like_others() {
        let mut bench = four();
        bench.handle(Event::Gone { peer: PeerId(1) });
        let outcome = ask(&bench, &[&[1, 2], &[3, 4]], &[]).unwrap();
        assert_eq!(numbers(&outcome.ack), [1, 2]);
    }

    #[test]
    fn what_if_rejects_unknown_nodes() {
        let refused = |parts: &[&[u32]], without| ask(&four(), parts, without).unwrap_err();
        assert_eq!(
            refused(&[&[1, 9]], &[]),
            WhatIfFault::NotConfigured(NodeId(9))
        );
        assert_eq!(refused(&[&[1]], &[1]), WhatIfFault::NoNodeLeft);
        let bench = Bench::new();
        assert_eq!(
            ask(&bench, &[&[1]], &[]),
            Err(WhatIfFault::NotConnected("K".into()))
        );
    }
}
