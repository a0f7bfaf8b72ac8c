use crate::base::{NodeId, TieBreaker, Time, VoteReason};
use crate::vote::candidates::Choice;
use crate::vote::{Partition, Serving, View};
use std::collections::BTreeSet;

/// Rank of a partition; the highest gets the vote.
///
/// Fields are compared from top to bottom. [C: qnetd-algo-lms.c, `do_lms_algorithm`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether the partition may win. False if it has only newly connected nodes while another
    /// partition has the vote.
    eligible: bool,
    /// Sum of the heuristics results: see [`Partition::score`].
    score: usize,
    /// Number of connected members.
    connected: usize,
    /// Number of members that still answer.
    answering: usize,
}

impl Rank {
    fn of(
        partition: &Partition<'_>,
        all: &[Partition<'_>],
        view: View<'_>,
        history: History<'_>,
        now: Time,
    ) -> Self {
        Self {
            eligible: !history.excludes(partition, all),
            score: partition.score(view),
            connected: partition.connected.len(),
            answering: partition.answering(view, now),
        }
    }
}

/// Earlier decisions about the connected nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct History<'a> {
    /// Nodes of the partition that was chosen last.
    pub(super) active: &'a BTreeSet<NodeId>,
    /// Nodes that took part in a decision since they connected.
    pub(super) established: &'a BTreeSet<NodeId>,
}

impl History<'_> {
    /// Whether the partition has only newly connected nodes while another partition has the vote.
    pub(super) fn excludes(self, partition: &Partition<'_>, all: &[Partition<'_>]) -> bool {
        let is_newcomer = !has_any_of(partition, self.established);
        is_newcomer && all.iter().any(|other| has_any_of(other, self.active))
    }
}

/// Whether one of `nodes` is a connected member of the partition.
fn has_any_of(partition: &Partition<'_>, nodes: &BTreeSet<NodeId>) -> bool {
    partition.connected.iter().any(|id| nodes.contains(id))
}

/// Chooses a partition. Neither its size nor the tie-breaker lets it displace one that serves.
///
/// `None` if there are no partitions.
pub(super) fn choose<'a, 'v>(
    partitions: &'a [Partition<'v>],
    view: View<'_>,
    history: History<'_>,
    tie_breaker: TieBreaker,
    serving: Serving<'_>,
    now: Time,
) -> Choice<'a, 'v> {
    let all: Vec<&Partition<'v>> = partitions.iter().collect();
    serving.choose(
        &all,
        |_| false,
        |competing| {
            highest_ranked(
                competing,
                |partition| Rank::of(partition, partitions, view, history, now),
                tie_breaker,
            )
        },
    )
}

/// Returns the partition with the highest rank. If several have this rank, the tie-breaker decides.
fn highest_ranked<'a, 'v>(
    partitions: &[&'a Partition<'v>],
    rank: impl Fn(&Partition<'v>) -> Rank,
    tie_breaker: TieBreaker,
) -> Choice<'a, 'v> {
    let best = partitions.iter().copied().map(&rank).max()?;
    let mut tied = partitions.to_vec();
    tied.retain(|partition| rank(partition) == best);
    if let [only] = tied[..] {
        let second = partitions
            .iter()
            .copied()
            .map(rank)
            .filter(|other| *other != best)
            .max();
        return Some((only, reason(best, second)));
    }
    break_tie(&tied, tie_breaker)
}

/// Chooses the partition with the node that the tie-breaker names. If no partition has that node,
/// chooses the one with the lowest connected node.
fn break_tie<'a, 'v>(tied: &[&'a Partition<'v>], tie_breaker: TieBreaker) -> Choice<'a, 'v> {
    let lowest = tied
        .iter()
        .min_by_key(|partition| partition.connected.first());
    let named = match tie_breaker {
        TieBreaker::Lowest => lowest,
        TieBreaker::Highest => tied
            .iter()
            .max_by_key(|partition| partition.connected.last()),
        TieBreaker::Node(id) => tied
            .iter()
            .find(|partition| partition.connected.contains(&id)),
    };
    match named {
        Some(&partition) => Some((partition, VoteReason::TieBreaker)),
        None => lowest.map(|&partition| (partition, VoteReason::LowestConnected)),
    }
}

/// Returns why the best partition won: the first field in which its rank differs from the second
/// best.
fn reason(best: Rank, second: Option<Rank>) -> VoteReason {
    match second {
        None => VoteReason::Alone,
        Some(second) if best.eligible != second.eligible => VoteReason::Active,
        Some(second) if best.score != second.score => VoteReason::Score,
        Some(second) if best.connected != second.connected => VoteReason::Connected,
        Some(_) => VoteReason::Answering,
    }
}
