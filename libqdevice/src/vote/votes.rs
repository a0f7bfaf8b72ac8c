use super::candidates::WinnerLists;
use super::merge::ExpectedMerge;
use super::{
    Announcement, Finding, Partition, Round, Serving, Verdict, View, VoteState, partitions,
};
use crate::base::{NodeId, TieBreaker, Time, Vote};
use std::collections::BTreeSet;

/// Vote state of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Votes {
    pub(super) tie_breaker: TieBreaker,
    /// Nodes of the partition that was chosen last, even if it still waits for the vote. Empty if there is none.
    ///
    /// With lms, a disconnected node is removed when it can no longer cast the vote.
    pub(super) active: BTreeSet<NodeId>,
    pub(super) winner_lists: WinnerLists,
    /// Sends the votes. Stays empty with the algorithm `test`, which does not track them.
    pub(super) round: Round,
    /// Boxed, because it is rare.
    pub(super) expected_merge: Option<Box<ExpectedMerge>>,
}

impl Votes {
    /// Creates the state of a cluster that continues from `before`.
    pub(super) fn new(tie_breaker: TieBreaker, before: VoteState) -> Self {
        Self {
            tie_breaker,
            active: before.active,
            winner_lists: WinnerLists::default(),
            round: Round::with_grants(
                before.outstanding_grants,
                before.unknown_until,
                before.known,
            ),
            expected_merge: None,
        }
    }

    /// Returns the partitions to choose from.
    ///
    /// `None` while the nodes disagree on their membership, or may be about to merge.
    pub(super) fn settled_partitions<'v>(
        &mut self,
        now: Time,
        view: View<'v>,
    ) -> Option<Vec<Partition<'v>>> {
        self.expected_merge
            .take_if(|merge| merge.has_expired(now) || merge.is_overtaken(&self.round));
        if let Some(merge) = &mut self.expected_merge {
            if merge.defers(view) {
                return None;
            }
        }
        partitions(view)
    }

    pub(super) const fn serving<'s>(&'s self, view: View<'s>) -> Serving<'s> {
        Serving::new(view, &self.round, &self.active)
    }

    /// Makes no decision, because the nodes disagree. Nodes that have the vote keep it.
    pub(super) fn wait_for_nodes(&mut self) -> Verdict {
        self.round.cancel();
        Verdict {
            reply: Vote::WaitForReply,
            announce: Vec::new(),
            finding: Finding::Unsettled,
        }
    }

    /// Returns the verdict after a round has started with the votes `announce`.
    pub(super) fn verdict(
        &self,
        now: Time,
        view: View<'_>,
        announce: Vec<Announcement>,
        finding: Finding,
    ) -> Verdict {
        Verdict {
            reply: self.round.reply(now, view.subject()),
            announce,
            finding,
        }
    }
}
