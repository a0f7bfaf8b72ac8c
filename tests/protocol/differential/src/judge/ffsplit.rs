//! Independent implementation of the ffsplit rules, to check the decisions of both servers.
//!
//! It can also imitate known differences of the C server. This shows which of them caused a wrong
//! decision. [C: qnetd-algo-ffsplit.c]

use super::accepted_state::{Member, Tie};
use super::node_lists::set;
use super::serving::Serving;
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// State of a cluster at a decision.
#[derive(Debug, Clone)]
pub(super) struct ClusterState {
    /// Connected nodes, ordered by id, without the disconnecting node.
    pub(super) members: Vec<Member>,
    /// Node whose disconnect caused the decision, if any.
    pub(super) leaving: Option<Member>,
    /// Node whose report caused the decision, and its previous heuristics result.
    pub(super) reporter: Option<(u32, i32)>,
    /// Nodes that won the previous decision.
    pub(super) active: BTreeSet<u32>,
    /// Nodes that must not win, because others may be quorate by another list.
    pub(super) barred: BTreeSet<u32>,
}

/// Result of a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The nodes do not agree on the configuration or the membership yet.
    Unsettled,
    /// These nodes get ACK, all others NACK. May be empty.
    Winners(BTreeSet<u32>),
}

/// Known difference of the C server from the correct ffsplit rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quirk {
    /// A new heuristics result counts only in the score of the node that reported it. [Q17 in
    /// tests/differences.md]
    OldHeuristics,
    /// A disconnecting node still counts as connected. [Q18 in tests/differences.md]
    LeaverCounts,
    /// Duplicate and unconfigured nodes count for the size of a partition. [Q22 in
    /// tests/differences.md]
    RawSizes,
    /// A node without a configuration can win. [Q60 in tests/differences.md]
    Unconfigured,
    /// If two partitions have a majority, the highest node id decides instead of the newer ring.
    /// [Q61 in tests/differences.md]
    LastMajority,
    /// Nothing is decided while the nodes have different lists of configured nodes. [Q66 in
    /// tests/differences.md]
    DifferentLists,
    /// Connections or the tie-breaker take the vote from the partition that serves. [V13 in
    /// tests/differences.md]
    RanksAnew,
    /// A partition wins although other nodes may be quorate by another list. [V4 in
    /// tests/differences.md]
    ForgetsLists,
}

impl Quirk {
    pub(super) const ALL: [Self; 8] = [
        Self::OldHeuristics,
        Self::LeaverCounts,
        Self::RawSizes,
        Self::Unconfigured,
        Self::LastMajority,
        Self::DifferentLists,
        Self::RanksAnew,
        Self::ForgetsLists,
    ];

    /// Returns the number of this difference in `tests/differences.md`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::OldHeuristics => "Q17",
            Self::LeaverCounts => "Q18",
            Self::RawSizes => "Q22",
            Self::Unconfigured => "Q60",
            Self::LastMajority => "Q61",
            Self::DifferentLists => "Q66",
            Self::RanksAnew => "V13",
            Self::ForgetsLists => "V4",
        }
    }
}

impl ClusterState {
    /// Decides by the correct rules, but imitates the errors of the C server in `quirks`.
    pub(super) fn decide(&self, quirks: &[Quirk]) -> Outcome {
        if !self.is_configured_alike() {
            if quirks.contains(&Quirk::DifferentLists) {
                return Outcome::Unsettled;
            }
            return match self.with_newest_list().map(|newest| newest.decide(quirks)) {
                Some(Outcome::Winners(winners)) if !winners.is_empty() => Outcome::Winners(winners),
                Some(_) | None => Outcome::Unsettled,
            };
        }
        if !self.is_settled() {
            return Outcome::Unsettled;
        }
        let mut candidates: Vec<&Member> = self.members.iter().collect();
        let is_barred = |member: &Member| self.barred.contains(&member.node);
        let mut best = self.winner(candidates.clone(), quirks);
        if best.is_some_and(is_barred) && !quirks.contains(&Quirk::ForgetsLists) {
            candidates.retain(|candidate| !is_barred(candidate));
            best = self.winner(candidates, quirks);
        }
        let winners = best.map(|best| set(&best.membership));
        Outcome::Winners(winners.unwrap_or_default())
    }

    /// Returns a node of the partition that wins among the candidates.
    fn winner<'a>(
        &'a self,
        mut candidates: Vec<&'a Member>,
        quirks: &[Quirk],
    ) -> Option<&'a Member> {
        if quirks.contains(&Quirk::RanksAnew) {
            self.best_of(&candidates, quirks)
        } else {
            candidates.retain(|candidate| self.is_better(candidate, None, quirks));
            let serving = Serving {
                members: &self.members,
                active: &self.active,
            };
            serving.winner(
                &candidates,
                |candidate| self.may_displace(candidate, quirks),
                |some| self.best_of(some, quirks),
            )
        }
    }

    fn best_of<'a>(&self, candidates: &[&'a Member], quirks: &[Quirk]) -> Option<&'a Member> {
        let mut best = None;
        for &candidate in candidates {
            if self.is_better(candidate, best, quirks) {
                best = Some(candidate);
            }
        }
        best
    }

    /// Whether a node's partition is a majority, or has the tie-breaker's node while that decides
    /// every tie.
    fn may_displace(&self, one: &Member, quirks: &[Quirk]) -> bool {
        let is_preferred = preferred(one).is_some_and(|node| one.membership.contains(&node));
        share(one, quirks) == Ordering::Greater || is_preferred && !self.keeps_active(quirks)
    }

    fn is_configured_alike(&self) -> bool {
        self.members
            .windows(2)
            .all(|pair| set(&pair[0].config) == set(&pair[1].config))
    }

    /// Returns the state in which all nodes have the list with the newest `config_version`.
    ///
    /// `None` if nodes with this version have different lists, or if a node has no list.
    fn with_newest_list(&self) -> Option<Self> {
        let newest = self.members.iter().map(|one| &one.config_version).max()?;
        newest.as_ref()?;
        let mut lists = self.members.iter();
        let list = &lists.find(|one| one.config_version == *newest)?.config;
        let mut others = lists.filter(|one| one.config_version == *newest);
        let is_complete = self.members.iter().all(|one| !one.config.is_empty());
        if !is_complete || !others.all(|one| set(&one.config) == set(list)) {
            return None;
        }
        let mut state = self.clone();
        for member in &mut state.members {
            member.config.clone_from(list);
        }
        Some(state)
    }

    /// Whether the nodes of each ring agree on their membership.
    fn is_settled(&self) -> bool {
        self.members.iter().all(|one| {
            self.members
                .iter()
                .filter(|other| one.membership.contains(&other.node))
                .all(|other| {
                    one.ring == other.ring && set(&one.membership) == set(&other.membership)
                })
        })
    }

    fn is_better(&self, one: &Member, best: Option<&Member>, quirks: &[Quirk]) -> bool {
        let on = |quirk| quirks.contains(&quirk);
        if (one.config.is_empty() || one.membership.is_empty()) && !on(Quirk::Unconfigured) {
            return false;
        }
        let share = |member| share(member, quirks);
        match (share(one), best.map(share)) {
            (Ordering::Less, _) => return false,
            (Ordering::Greater, Some(Ordering::Greater)) if !on(Quirk::LastMajority) => {
                return best.is_some_and(|best| one.ring_seq() > best.ring_seq());
            }
            (Ordering::Greater, _) => return true,
            (Ordering::Equal, Some(Ordering::Greater)) if !on(Quirk::RawSizes) => return false,
            (Ordering::Equal, _) => {}
        }
        // Two halves. A missing candidate scores 0.
        let stats = |member| self.score(member, quirks);
        let ours = stats(one);
        let theirs = best.map_or((0, 0), stats);
        if ours != theirs {
            return ours > theirs;
        }
        let was_active = |member: &Member| self.active.contains(&member.node);
        match best.map(was_active) {
            Some(old) if old != was_active(one) && self.keeps_active(quirks) => {
                return was_active(one);
            }
            _ => {}
        }
        preferred(one).is_some_and(|node| one.membership.contains(&node))
    }

    /// Returns the score of a node's partition, and the number of connected nodes in it.
    fn score(&self, one: &Member, quirks: &[Quirk]) -> (i32, i32) {
        let on = |quirk| quirks.contains(&quirk);
        let (mut score, mut connected) = (0, 0);
        for (at, id) in one.membership.iter().enumerate() {
            if one.membership[..at].contains(id) && !on(Quirk::RawSizes) {
                continue;
            }
            let Some(mate) = self.connected(quirks).find(|m| m.node == *id) else {
                continue;
            };
            let heuristics = match self.reporter {
                Some((node, before))
                    if on(Quirk::OldHeuristics) && node == *id && node != one.node =>
                {
                    before
                }
                _ => mate.heuristics,
            };
            connected += 1;
            score += 1 + heuristics;
        }
        (score, connected)
    }

    /// Returns the nodes that count as connected.
    fn connected(&self, quirks: &[Quirk]) -> impl Iterator<Item = &Member> {
        let leaving = if quirks.contains(&Quirk::LeaverCounts) {
            self.leaving.as_ref()
        } else {
            None
        };
        self.members.iter().chain(leaving)
    }

    fn keeps_active(&self, quirks: &[Quirk]) -> bool {
        self.connected(quirks).all(|member| member.kap)
    }
}

/// Compares the size of a node's ring with half the number of configured nodes.
///
/// Duplicate and unconfigured nodes count only with [`Quirk::RawSizes`].
fn share(member: &Member, quirks: &[Quirk]) -> Ordering {
    let config = set(&member.config);
    let membership = set(&member.membership);
    let (present, configured) = if quirks.contains(&Quirk::RawSizes) {
        (member.membership.len(), member.config.len())
    } else {
        (membership.intersection(&config).count(), config.len())
    };
    if configured % 2 == 1 && present <= configured / 2 {
        return Ordering::Less;
    }
    present.cmp(&(configured / 2))
}

fn preferred(member: &Member) -> Option<u32> {
    match member.tie {
        Tie::Lowest => member.config.iter().copied().min(),
        Tie::Highest => member.config.iter().copied().max(),
        Tie::Node(node) => Some(node),
    }
}
