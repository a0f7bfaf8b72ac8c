//! Independent implementation of the lms and 2nodelms rules, for comparison with the servers.

use super::accepted_state::{Member, Tie};
use super::ffsplit::Outcome;
use super::node_lists::{NodeLists, set};
use super::serving::Serving;
use crate::trace::numbers::algo;
use std::collections::BTreeSet;

/// State of a cluster between decisions.
#[derive(Debug, Clone, Default)]
pub(super) struct LmsRules {
    /// Nodes that got ACK in the last decision and are still connected.
    active: BTreeSet<u32>,
    /// Nodes that have taken part in a decision since they connected. Other nodes count as new.
    established: BTreeSet<u32>,
    lists: NodeLists,
}

/// Ring with its connected nodes.
#[derive(Debug, Clone)]
struct Part<'a> {
    nodes: Vec<&'a Member>,
    ids: BTreeSet<u32>,
}

impl LmsRules {
    /// Decides which connected nodes get the vote.
    pub(super) fn decide(&mut self, members: &[Member]) -> Outcome {
        let Some(mut parts) = parts(members) else {
            return Outcome::Unsettled;
        };
        // Sequence number 0 means that no ring has formed yet.
        parts.retain(|part| part.nodes[0].algorithm != algo::LMS || part.nodes[0].ring_seq() != 0);
        let allowed: Vec<&Part<'_>> = parts
            .iter()
            .filter(|p| !self.keeps_out(p, &parts))
            .collect();
        let Some(mut winner) = self.winner(&parts, members) else {
            return Outcome::Unsettled;
        };
        let barred = self.lists.barred(members);
        let mut competing = parts.clone();
        if !barred.is_disjoint(&winner.ids) {
            competing.retain(|part| barred.is_disjoint(&part.ids));
            let Some(other) = self.winner(&competing, members) else {
                return Outcome::Winners(BTreeSet::new());
            };
            winner = other;
        }
        self.lists.record(members, Some(&winner.ids));
        self.established
            .extend(winner.nodes.iter().map(|member| member.node));
        self.active = winner.nodes.iter().map(|member| member.node).collect();
        let working = allowed.iter().flat_map(|part| &part.nodes);
        self.established.extend(working.map(|member| member.node));
        Outcome::Winners(winner.nodes.iter().map(|member| member.node).collect())
    }

    fn winner<'a, 'm>(&self, parts: &'a [Part<'m>], members: &'m [Member]) -> Option<&'a Part<'m>> {
        let part_of = |node: &Member| parts.iter().find(|part| part.ids.contains(&node.node));
        let first_nodes: Vec<&Member> = parts.iter().map(|part| part.nodes[0]).collect();
        let serving = Serving {
            members,
            active: &self.active,
        };
        let node = serving.winner(
            &first_nodes,
            |_| false,
            |nodes| {
                let mut some: Vec<&Part<'_>> =
                    nodes.iter().filter_map(|node| part_of(node)).collect();
                if !some.iter().all(|part| self.keeps_out(part, parts)) {
                    some.retain(|part| !self.keeps_out(part, parts));
                }
                let winner = best(&some, members)?.nodes[0].node;
                nodes.iter().copied().find(|node| node.node == winner)
            },
        )?;
        part_of(node)
    }

    /// Records the lists of configured nodes after an event.
    pub(super) fn record_lists(&mut self, members: &[Member]) {
        self.lists.record(members, None);
    }

    /// Removes a disconnected node. It counts as new after a reconnect.
    pub(super) fn leave(&mut self, node: u32) {
        self.established.remove(&node);
        self.active.remove(&node);
    }

    /// Whether a ring must not win yet: all its nodes are new, and another ring has the vote.
    fn keeps_out(&self, part: &Part<'_>, all: &[Part<'_>]) -> bool {
        let has = |part: &Part<'_>, nodes: &BTreeSet<u32>| {
            part.nodes.iter().any(|member| nodes.contains(&member.node))
        };
        !has(part, &self.established) && all.iter().any(|other| has(other, &self.active))
    }
}

/// Whether a node's membership does not contain the node. Such a membership is ignored.
pub(super) fn omits_itself(member: &Member) -> bool {
    !member.membership.is_empty() && !member.membership.contains(&member.node)
}

/// Groups the nodes by ring. `None` while nodes of one ring report different memberships.
fn parts(members: &[Member]) -> Option<Vec<Part<'_>>> {
    let mut parts: Vec<Part<'_>> = Vec::new();
    for one in members
        .iter()
        .filter(|member| member.membership.contains(&member.node))
    {
        let ids = set(&one.membership);
        for other in members.iter().filter(|other| ids.contains(&other.node)) {
            if other.ring != one.ring || set(&other.membership) != ids {
                return None;
            }
        }
        match parts.iter_mut().find(|part| part.ids == ids) {
            Some(part) => part.nodes.push(one),
            None => parts.push(Part {
                nodes: vec![one],
                ids,
            }),
        }
    }
    Some(parts)
}

/// Returns the best ring.
///
/// The criteria are, in this order: score, number of nodes, tie-breaker, lowest node id.
fn best<'a, 'm>(allowed: &[&'a Part<'m>], members: &[Member]) -> Option<&'a Part<'m>> {
    let worth = |part: &Part<'_>| {
        let count = i32::try_from(part.nodes.len()).unwrap_or(i32::MAX);
        let heuristics: i32 = part.nodes.iter().map(|member| member.heuristics).sum();
        (count + heuristics, count)
    };
    let most = allowed.iter().map(|part| worth(part)).max()?;
    let tied: Vec<&&Part<'_>> = allowed.iter().filter(|part| worth(part) == most).collect();
    let nodes = || {
        tied.iter()
            .flat_map(|part| &part.nodes)
            .map(|member| member.node)
    };
    let named = match members.first()?.tie {
        Tie::Lowest => nodes().min(),
        Tie::Highest => nodes().max(),
        Tie::Node(node) => nodes().find(|&one| one == node).or_else(|| nodes().min()),
    };
    tied.into_iter()
        .find(|part| part.nodes.iter().any(|member| Some(member.node) == named))
        .copied()
}
