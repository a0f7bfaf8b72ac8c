use super::candidates::WinnerLists;
use super::guard::{Access, Guard};
use super::merge::ExpectedMerge;
use super::{Finding, Partition, Round, Serving, Verdict, View, partitions};
use crate::base::{NodeId, TieBreaker, Vote};
use std::collections::BTreeSet;

/// State that all algorithms keep for one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Votes {
    pub(super) tie_breaker: TieBreaker,
    /// Nodes of the partition that was chosen last, even if it still waits for the vote. Empty if
    /// there is none.
    ///
    /// With lms, a disconnected node is removed when it can no longer cast the vote.
    pub(super) active: BTreeSet<NodeId>,
    pub(super) winner_lists: WinnerLists,
    pub(super) round: Round,
    /// Boxed, because it is rare.
    pub(super) expected_merge: Option<Box<ExpectedMerge>>,
}

impl Votes {
    /// Creates the state of a cluster whose last winner had the nodes `active`.
    pub(super) fn new(tie_breaker: TieBreaker, active: BTreeSet<NodeId>) -> Self {
        Self {
            tie_breaker,
            active,
            winner_lists: WinnerLists::default(),
            round: Round::default(),
            expected_merge: None,
        }
    }

    /// Returns the partitions to choose from.
    ///
    /// `None` while the nodes disagree on their membership, or may be about to merge.
    pub(super) fn settled_partitions<'v>(
        &mut self,
        access: &Access<'v>,
    ) -> Option<Vec<Partition<'v>>> {
        let view = access.view();
        self.expected_merge
            .take_if(|merge| merge.has_expired(access.now()) || merge.is_overtaken(access.guard()));
        if let Some(merge) = &mut self.expected_merge {
            if merge.defers(view) {
                return None;
            }
        }
        partitions(view)
    }

    pub(super) const fn serving<'s>(&'s self, view: View<'s>, guard: &'s Guard) -> Serving<'s> {
        Serving::new(view, guard, &self.active)
    }

    /// Makes no decision, because the nodes disagree. Nodes that have the vote keep it.
    pub(super) fn wait_for_nodes(&mut self, access: &mut Access<'_>) -> Verdict {
        self.round.cancel(access);
        Verdict {
            reply: Vote::WaitForReply,
            finding: Finding::Unsettled,
        }
    }
}
