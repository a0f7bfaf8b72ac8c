//! Independent implementation of the rule that the partition that serves keeps the vote. [V13 in
//! tests/differences.md]

use super::accepted_state::Member;
use super::node_lists::set;
use std::collections::BTreeSet;

/// Connected nodes of a cluster, and those that have won the previous decision.
#[derive(Debug, Clone, Copy)]
pub(super) struct Serving<'a> {
    pub(super) members: &'a [Member],
    pub(super) active: &'a BTreeSet<u32>,
}

impl<'a> Serving<'a> {
    /// Returns a node of the winning partition.
    ///
    /// `best_of` applies the algorithm to some of the `candidates`. A node stands for its
    /// partition.
    pub(super) fn winner(
        self,
        candidates: &[&'a Member],
        may_displace: impl Fn(&Member) -> bool,
        best_of: impl Fn(&[&'a Member]) -> Option<&'a Member>,
    ) -> Option<&'a Member> {
        let best = best_of(candidates)?;
        let most = candidates.iter().map(|node| self.evidence(node)).max()?;
        if self.evidence(best) == most {
            return Some(best);
        }
        let mut equals = candidates.to_vec();
        equals.retain(|node| self.evidence(node) == most);
        let holder = best_of(&equals)?;
        let mut allowed = candidates.to_vec();
        allowed.retain(|node| {
            holder.membership.contains(&node.node)
                || may_displace(node)
                || self.average(node, -1.0) > self.average(holder, 1.0) + 1e-9
        });
        best_of(&allowed)
    }

    fn mates(self, node: &Member) -> impl Iterator<Item = &'a Member> {
        self.members
            .iter()
            .filter(|other| node.membership.contains(&other.node))
    }

    /// Returns whether a node's partition is quorate, and whether it has won before.
    fn evidence(self, node: &Member) -> (bool, bool) {
        (
            self.mates(node).any(|mate| mate.is_quorate),
            self.mates(node)
                .any(|mate| self.active.contains(&mate.node)),
        )
    }

    /// Returns the average result of the heuristics in a node's partition. Disconnected nodes have
    /// the result `assumed`.
    fn average(self, node: &Member, assumed: f64) -> f64 {
        let ids = set(&node.membership);
        let (mut sum, mut count) = (0.0, 0.0);
        for id in ids {
            let connected = self.members.iter().find(|member| member.node == id);
            sum += connected.map_or(assumed, |member| f64::from(member.heuristics));
            count += 1.0;
        }
        sum / count
    }
}
