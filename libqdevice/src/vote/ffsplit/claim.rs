use crate::base::{NodeId, TieBreaker, Time, VoteReason};
use crate::vote::candidates::Choice;
use crate::vote::{Partition, Serving, View};
use std::cmp::{Ordering, Reverse};
use std::collections::BTreeSet;

/// Rank of a partition; the highest gets the vote.
///
/// A majority ranks higher than any half. [C: qnetd-algo-ffsplit.c,
/// `qnetd_algo_ffsplit_partition_cmp`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Exactly half of the configured nodes.
    Half(Half),
    /// More than half of the configured nodes.
    ///
    /// Two partitions can both claim a majority if both list the same disconnected nodes. The newer
    /// ring wins, because these nodes have moved to it.
    Majority {
        /// Sequence number of the ring.
        ring: u64,
    },
}

/// Rank of a partition with exactly half of the configured nodes. Fields are compared from top to
/// bottom.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Half {
    /// Sum of the heuristics results: see [`Partition::score`].
    score: usize,
    /// Number of connected members.
    connected: usize,
    /// Whether a connected member was in the active partition. False if
    /// `keep_active_partition_tie_breaker` is off.
    active: bool,
    /// Number of members that still answer. A silent one may be dead, although its connection has
    /// not timed out yet.
    ///
    /// 0 if `keep_active_partition_tie_breaker` is off. The next decision would then move the vote
    /// back, and servers that have decided at different times would never agree.
    answering: usize,
    /// Whether the partition has the node that the tie-breaker names.
    preferred: bool,
    /// Lowest connected node id. If the active partition should keep the vote, its members take
    /// precedence.
    lowest: Reverse<NodeId>,
}

/// Rules for a tie between two halves.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rules<'a> {
    /// Configured nodes.
    pub(super) nodes: &'a BTreeSet<NodeId>,
    /// Configured tie-breaker: the lowest, the highest or a given node id.
    pub(super) tie_breaker: TieBreaker,
    /// Nodes of the partition that should keep the vote, if any.
    pub(super) active: Option<&'a BTreeSet<NodeId>>,
    /// Time of the decision.
    pub(super) now: Time,
}

impl Rules<'_> {
    /// Whether a partition has the node that the tie-breaker names.
    fn prefers(self, partition: &Partition<'_>) -> bool {
        let preferred = match &self.tie_breaker {
            TieBreaker::Lowest => self.nodes.first(),
            TieBreaker::Highest => self.nodes.last(),
            TieBreaker::Node(id) => Some(id),
        };
        preferred.is_some_and(|node| partition.ids.contains(node))
    }
}

/// Chooses among the partitions with at least half of the nodes.
///
/// A majority displaces a half that serves. The tie-breaker does so only if
/// `keep_active_partition_tie_breaker` is off.
///
/// The members of the view must agree on the membership.
pub(super) fn choose<'a, 'v>(
    partitions: &'a [Partition<'v>],
    view: View<'_>,
    rules: Rules<'_>,
    serving: Serving<'_>,
) -> Choice<'a, 'v> {
    let large: Vec<&Partition<'v>> = partitions
        .iter()
        .filter(|partition| rank(partition, view, rules).is_some())
        .collect();
    serving.choose(
        &large,
        |partition| match rank(partition, view, rules) {
            Some(Rank::Majority { .. }) => true,
            Some(Rank::Half(half)) => half.preferred && rules.active.is_none(),
            None => false,
        },
        |competing| highest_ranked(competing, view, rules),
    )
}

fn highest_ranked<'a, 'v>(
    partitions: &[&'a Partition<'v>],
    view: View<'_>,
    rules: Rules<'_>,
) -> Choice<'a, 'v> {
    let mut ranks: Vec<_> = partitions
        .iter()
        .filter_map(|&part| Some((rank(part, view, rules)?, part)))
        .collect();
    ranks.sort_by_key(|&(rank, _)| Reverse(rank));
    let &(best, winner) = ranks.first()?;
    let second = ranks.get(1).map(|&(rank, _)| rank);
    Some((winner, reason(best, second)))
}

/// Returns the rank of a partition.
///
/// `None` if it has less than half of the nodes.
fn rank(partition: &Partition<'_>, view: View<'_>, rules: Rules<'_>) -> Option<Rank> {
    let config = rules.nodes;
    if config.is_empty() {
        return None;
    }
    let present = partition.ids.intersection(config).count();
    match (present * 2).cmp(&config.len()) {
        Ordering::Less => None,
        Ordering::Greater => Some(Rank::Majority {
            ring: partition.ring.seq,
        }),
        Ordering::Equal => {
            let connected = &partition.connected;
            let active = rules
                .active
                .and_then(|active| connected.iter().find(|id| active.contains(id)));
            let answering = match rules.active {
                Some(_) => partition.answering(view, rules.now),
                None => 0,
            };
            Some(Rank::Half(Half {
                score: partition.score(view),
                connected: connected.len(),
                active: active.is_some(),
                answering,
                preferred: rules.prefers(partition),
                lowest: Reverse(*active.or(connected.first())?),
            }))
        }
    }
}

/// Returns why the best partition won: the first field in which its rank differs from the second
/// best.
fn reason(best: Rank, second: Option<Rank>) -> VoteReason {
    match (best, second) {
        (Rank::Majority { .. }, _) | (_, Some(Rank::Majority { .. })) => VoteReason::Majority,
        (Rank::Half(_), None) => VoteReason::Alone,
        (Rank::Half(best), Some(Rank::Half(second))) => {
            if best.score != second.score {
                VoteReason::Score
            } else if best.connected != second.connected {
                VoteReason::Connected
            } else if best.active != second.active {
                VoteReason::Active
            } else if best.answering != second.answering {
                VoteReason::Answering
            } else if best.preferred != second.preferred {
                VoteReason::TieBreaker
            } else {
                VoteReason::LowestConnected
            }
        }
    }
}
