//! Partitions that may compete for the vote. The algorithms rank only these.

use super::{Finding, Member, Partition, View};
use crate::base::{NodeId, Quorate, VoteReason};
use std::collections::BTreeSet;

/// Partition that an algorithm prefers, and why.
pub(super) type Choice<'a, 'v> = Option<(&'a Partition<'v>, VoteReason)>;

/// The node lists reported by the connected nodes and by the members of the last winning partition.
///
/// A winner's node list is kept after it disconnects, because the node may still be quorate under
/// that list without the server's vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct WinnerLists(Vec<Reported>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Reported {
    node: NodeId,
    list: Vec<NodeId>,
    is_winner: bool,
}

impl WinnerLists {
    /// Records the winners of a decision and the current node lists of all connected nodes.
    ///
    /// `active` is the partition that was chosen last. A partition that was chosen while it could
    /// not use the vote is only recorded as the winner once it becomes quorate.
    pub(super) fn update(&mut self, finding: &Finding, active: &BTreeSet<NodeId>, view: View<'_>) {
        self.follow_connections(view);
        if let Finding::Partition { nodes, .. } = finding {
            self.set_winners(nodes, view);
        } else if view.members().any(|(_, member)| serves_in(member, active)) {
            self.set_winners(active, view);
        }
        self.copy_reported_lists(view);
    }

    fn follow_connections(&mut self, view: View<'_>) {
        self.0
            .retain(|known| known.is_winner || view.member(known.node).is_some());
        for (node, _) in view.members() {
            if let Err(at) = self.0.binary_search_by_key(&node, |known| known.node) {
                let new = Reported {
                    node,
                    list: Vec::new(),
                    is_winner: false,
                };
                self.0.insert(at, new);
            }
        }
    }

    fn set_winners(&mut self, nodes: &BTreeSet<NodeId>, view: View<'_>) {
        let mut connected = view.members().filter(|(node, _)| nodes.contains(node));
        // A partition that cannot use the vote does not become quorate, so keep the previous
        // winners.
        if connected.all(|(_, member)| member.cannot_use_vote) {
            return;
        }
        for known in &mut self.0 {
            known.is_winner = nodes.contains(&known.node);
        }
    }

    /// Updates the stored node lists from the reports of the connected nodes.
    ///
    /// A reload of corosync.conf applies to the whole ring, even to members whose daemon is down.
    /// When a node reports a new list, the list is therefore also stored for the disconnected
    /// members of its ring. Otherwise their outdated lists would block the vote. A member is only
    /// updated if it had the same old list and appears in the new list.
    fn copy_reported_lists(&mut self, view: View<'_>) {
        for at in 0..self.0.len() {
            let Some(member) = view.member(self.0[at].node) else {
                continue;
            };
            let reported = member.config.ids();
            let is_unchanged = reported.iter().eq(&self.0[at].list);
            // For a node that has only just connected, wait until it has reported its ring too.
            if reported.is_empty() || member.membership.is_empty() || is_unchanged {
                continue;
            }
            let old = std::mem::replace(&mut self.0[at].list, reported.iter().copied().collect());
            for mate in &mut self.0 {
                let has_reloaded =
                    member.membership.contains(mate.node) && reported.contains(&mate.node);
                if has_reloaded && view.member(mate.node).is_none() && mate.list == old {
                    mate.list = reported.iter().copied().collect();
                }
            }
        }
    }

    /// Selects the winner by calling the algorithm's `choose` function on the partitions that are
    /// eligible for the vote.
    ///
    /// A partition that cannot become quorate is only selected as a last resort. The vote may still
    /// be useful there, because an administrator can make the partition quorate, for example by
    /// cancelling `wait_for_all`.
    pub(super) fn choose<'v>(
        &self,
        all: &[Partition<'v>],
        view: View<'_>,
        choose: impl for<'a> Fn(&'a [Partition<'v>]) -> Choice<'a, 'v>,
    ) -> Option<(Partition<'v>, VoteReason)> {
        let (preferred, reason) = choose(all)?;
        let may_compete = !self.has_rival(preferred, all, view);
        let winner = if may_compete && can_use_vote(preferred, view) {
            preferred.clone()
        } else {
            let mut competing = all.to_vec();
            competing.retain(|partition| !self.has_rival(partition, all, view));
            let mut usable = competing.clone();
            usable.retain(|partition| can_use_vote(partition, view));
            let (winner, _) = choose(&usable).or_else(|| choose(&competing))?;
            winner.clone()
        };
        // See "Larger clusters" in docs/design/safety.md.
        debug_assert!(
            !self.has_rival(&winner, all, view),
            "no partition gets the vote if other nodes have another list and may be quorate by it"
        );
        let reason = if winner == *preferred {
            reason
        } else if may_compete {
            VoteReason::Usable
        } else {
            VoteReason::NodeList
        };
        Some((winner, reason))
    }

    /// Whether nodes outside `partition` may be quorate without the vote, because they are
    /// configured with a different node list.
    ///
    /// Two kinds of node list are checked: those of the last winning nodes, and those of partitions
    /// in which all configured nodes are present.
    fn has_rival(&self, partition: &Partition<'_>, all: &[Partition<'_>], view: View<'_>) -> bool {
        let is_last_winner_rival = self
            .0
            .iter()
            .filter(|known| known.is_winner && !partition.ids.contains(&known.node))
            .any(|winner| is_rival(&winner.list, partition, view));
        is_last_winner_rival
            || all
                .iter()
                .any(|other| is_complete(other, view) && is_rival(other.ids, partition, view))
    }
}

/// Whether nodes outside `partition` could form a majority under the node list `list`.
///
/// This requires that `list` differs from the partition's own node list. In addition, more than
/// half of the nodes in `list` must be outside the partition and possibly configured with `list`.
///
/// Returns `false` if the two lists have no node in common, because they then belong to different
/// clusters that happen to share a name.
fn is_rival<'a>(
    list: impl IntoIterator<Item = &'a NodeId, IntoIter: Clone>,
    partition: &Partition<'_>,
    view: View<'_>,
) -> bool {
    let list = list.into_iter();
    let outside = list.clone().filter(|node| !partition.ids.contains(node));
    // A node that is disconnected, or has not reported its list, may have any list.
    let users_outside = outside.filter(|node| {
        view.member(**node).is_none_or(|member| {
            member.config.is_empty() || member.config.ids().iter().eq(list.clone())
        })
    });
    let has_majority_outside = users_outside.count() * 2 > list.clone().count();
    has_majority_outside
        && members(partition, view).all(|member| {
            let own = member.config.ids();
            !own.iter().eq(list.clone()) && list.clone().any(|node| own.contains(node))
        })
}

/// Whether `member` is quorate in a ring that consists of exactly these nodes.
fn serves_in(member: &Member, nodes: &BTreeSet<NodeId>) -> bool {
    member.quorate == Some(Quorate::Yes) && member.membership.ids() == nodes
}

/// Whether a partition contains exactly the nodes that its members have configured.
fn is_complete(partition: &Partition<'_>, view: View<'_>) -> bool {
    members(partition, view).all(|member| member.config.ids() == partition.ids)
}

fn can_use_vote(partition: &Partition<'_>, view: View<'_>) -> bool {
    members(partition, view).any(|member| !member.cannot_use_vote)
}

fn members<'a>(partition: &'a Partition<'_>, view: View<'a>) -> impl Iterator<Item = &'a Member> {
    partition
        .connected
        .iter()
        .filter_map(move |node| view.member(*node))
}
