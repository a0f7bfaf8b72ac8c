//! The partition that serves keeps the vote.
//!
//! The algorithms rank partitions by connected nodes, heuristics and tie-breaker. That decides a
//! split. Afterwards, moving the vote stops a running service. So a tie, a count of connections or
//! a returning node must not move it.

use super::candidates::Choice;
use super::guard::Guard;
use super::{Partition, View};
use crate::base::{NodeId, Quorate, VoteReason};
use std::collections::BTreeSet;

/// Knowledge of the server about the nodes that serve, or are about to.
#[derive(Debug, Clone, Copy)]
pub(super) struct Serving<'s> {
    view: View<'s>,
    guard: &'s Guard,
    /// Nodes of the partition that was chosen last.
    chosen: &'s BTreeSet<NodeId>,
}

/// Evidence that a partition serves. Fields are compared from top to bottom.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Standing {
    /// Whether a connected member is quorate. A node stays so while its new ring waits for the
    /// vote, but a rebooted one is not.
    is_quorate: bool,
    /// Whether a member has lost its connection, and may still cast the vote in this ring.
    ///
    /// A member that has returned without quorum does not count, although the guard waits for its
    /// grant.
    has_outstanding_grant: bool,
    /// Whether a connected member was in the partition that was chosen last, which may still wait
    /// for a lease to end.
    was_chosen: bool,
}

impl<'s> Serving<'s> {
    pub(super) const fn new(
        view: View<'s>,
        guard: &'s Guard,
        chosen: &'s BTreeSet<NodeId>,
    ) -> Self {
        Self {
            view,
            guard,
            chosen,
        }
    }

    /// Lets an algorithm `rank` the partitions that may have the vote.
    ///
    /// A partition that does not serve competes only if its heuristics are better, or if the
    /// algorithm says that it `may_displace` the one that does. Right after a split, all parts
    /// serve equally.
    pub(super) fn choose<'a, 'v>(
        self,
        partitions: &[&'a Partition<'v>],
        may_displace: impl Fn(&Partition<'v>) -> bool,
        rank: impl Fn(&[&'a Partition<'v>]) -> Choice<'a, 'v>,
    ) -> Choice<'a, 'v> {
        let (best, reason) = rank(partitions)?;
        let highest = partitions.iter().map(|part| self.standing(part)).max()?;
        if self.standing(best) == highest {
            return Some((best, reason));
        }
        let mut competing = partitions.to_vec();
        competing.retain(|partition| self.standing(partition) == highest);
        let (serving, _) = rank(&competing)?;
        let mut competing = partitions.to_vec();
        competing.retain(|partition| {
            *partition == serving
                || may_displace(partition)
                || self.has_better_heuristics(partition, serving)
        });
        match rank(&competing)? {
            (winner, _) if winner == serving => Some((serving, VoteReason::Active)),
            choice => Some(choice),
        }
    }

    fn standing(self, partition: &Partition<'_>) -> Standing {
        let connected = &partition.connected;
        let mut members = connected.iter().filter_map(|node| self.view.member(*node));
        Standing {
            is_quorate: members.any(|member| member.quorate == Some(Quorate::Yes)),
            has_outstanding_grant: self.guard.holders().any(|(node, holder)| {
                let quorate = self.view.member(node).and_then(|member| member.quorate);
                holder.until.is_some()
                    && quorate != Some(Quorate::No)
                    && !holder.grant.is_unknown()
                    && holder.grant.ring == partition.ring
            }),
            was_chosen: connected.iter().any(|node| self.chosen.contains(node)),
        }
    }

    /// Whether the average result of the heuristics is better in `other`, whatever the results of
    /// disconnected nodes are.
    ///
    /// The score of the algorithms cannot tell that, because it also counts connections.
    fn has_better_heuristics(self, other: &Partition<'_>, serving: &Partition<'_>) -> bool {
        let unknown = serving.ids.len() - serving.connected.len();
        let best_of_serving = serving.score(self.view) + unknown * Partition::PASS;
        other.score(self.view) * serving.ids.len() > best_of_serving * other.ids.len()
    }
}
