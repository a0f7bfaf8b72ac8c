use super::candidates::WinnerLists;
use super::{Round, VoteState};
use crate::base::{NodeId, TieBreaker};
use std::collections::BTreeSet;

/// Vote state of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Votes {
    pub(super) tie_breaker: TieBreaker,
    /// Nodes of the partition that last got the vote; empty if none did.
    ///
    /// With lms, a disconnected node is removed when it can no longer cast the vote.
    pub(super) active: BTreeSet<NodeId>,
    pub(super) winner_lists: WinnerLists,
    /// Sends the votes. Stays empty with the algorithm `test`, which does not track them.
    pub(super) round: Round,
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
        }
    }
}
