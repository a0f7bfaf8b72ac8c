//! Partitions that may compete for the vote. The algorithms rank only these.

use super::{Finding, Member, Partition, View};
use crate::base::{NodeId, VoteReason};
use std::collections::BTreeSet;

/// Partition that an algorithm prefers, and why.
pub(super) type Choice<'a, 'v> = Option<(&'a Partition<'v>, VoteReason)>;

/// Configured nodes, as the nodes of the last winning partition have reported them.
///
/// The lists outlast the connections. Those nodes may be quorate by their own list, without the server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct WinnerLists(Vec<(NodeId, Vec<NodeId>)>);

impl WinnerLists {
    /// Follows a decision, and the lists of the winners that are connected.
    pub(super) fn update(&mut self, finding: &Finding, view: View<'_>) {
        if let Finding::Partition { nodes, .. } = finding {
            let winners = || view.members().filter(|(node, _)| nodes.contains(node));
            // A partition that gets the vote for lack of a better one does not serve.
            if winners().any(|(_, member)| !member.cannot_use_vote) {
                self.0.retain(|(node, _)| nodes.contains(node));
                for (node, _) in winners() {
                    self.add(node);
                }
            }
        }
        for (node, list) in &mut self.0 {
            let Some(reported) = view.member(*node).map(|member| member.config.ids()) else {
                continue;
            };
            if !reported.is_empty() && !reported.iter().eq(list.iter()) {
                *list = reported.iter().copied().collect();
            }
        }
    }

    fn add(&mut self, node: NodeId) {
        if let Err(at) = self.0.binary_search_by_key(&node, |(known, _)| *known) {
            self.0.insert(at, (node, Vec::new()));
        }
    }

    /// Lets an algorithm `choose` among the partitions that may have the vote.
    ///
    /// A partition that cannot become quorate gets the vote only if no other one does. An administrator may still make it
    /// quorate, for example by cancelling `wait_for_all`.
    pub(super) fn choose<'v>(
        &self,
        all: &[Partition<'v>],
        view: View<'_>,
        choose: impl for<'a> Fn(&'a [Partition<'v>]) -> Choice<'a, 'v>,
    ) -> Option<(Partition<'v>, VoteReason)> {
        let (first, reason) = choose(all)?;
        let may_compete = |partition: &&Partition<'v>| !self.has_rival(partition, all, view);
        if may_compete(&first) && can_use_vote(first, view) {
            return Some((first.clone(), reason));
        }
        let safe: Vec<Partition<'v>> = all.iter().filter(may_compete).cloned().collect();
        let mut usable = safe.clone();
        usable.retain(|partition| can_use_vote(partition, view));
        let (winner, _) = choose(&usable).or_else(|| choose(&safe))?;
        let reason = if winner == first {
            reason
        } else if may_compete(&first) {
            VoteReason::Usable
        } else {
            VoteReason::NodeList
        };
        Some((winner.clone(), reason))
    }

    /// Whether nodes outside a partition have another list, by which they may be quorate without the vote.
    ///
    /// That is known of the last winners, and of a partition that has all nodes of its list.
    fn has_rival(&self, partition: &Partition<'_>, all: &[Partition<'_>], view: View<'_>) -> bool {
        let outside = |node: &NodeId| !partition.ids.contains(node);
        let mut winners = self.0.iter().filter(|(node, _)| outside(node));
        let mut complete = all.iter().filter(|other| is_complete(other, view));
        winners.any(|(_, list)| is_rival(list, partition, view))
            || complete.any(|other| is_rival(other.ids, partition, view))
    }
}

/// Whether this list differs from that of a partition, and a majority of its nodes may use it outside that partition.
///
/// Lists without a common node belong to different clusters that only share their name.
fn is_rival<'a>(
    list: impl IntoIterator<Item = &'a NodeId, IntoIter: Clone>,
    partition: &Partition<'_>,
    view: View<'_>,
) -> bool {
    let list = list.into_iter();
    let differs = |own: &BTreeSet<NodeId>| {
        !own.iter().eq(list.clone()) && list.clone().any(|node| own.contains(node))
    };
    let may_use_list = |node: &&NodeId| match view.member(**node) {
        _ if partition.ids.contains(node) => false,
        Some(member) => member.config.is_empty() || member.config.ids().iter().eq(list.clone()),
        None => true,
    };
    list.clone().filter(may_use_list).count() * 2 > list.clone().count()
        && members(partition, view).all(|member| differs(member.config.ids()))
}

/// Whether a partition consists of just the nodes in the lists of its members.
fn is_complete(partition: &Partition<'_>, view: View<'_>) -> bool {
    members(partition, view).all(|member| member.config.ids() == partition.ids)
}

fn can_use_vote(partition: &Partition<'_>, view: View<'_>) -> bool {
    members(partition, view).any(|member| !member.cannot_use_vote)
}

fn members<'a>(partition: &'a Partition<'_>, view: View<'a>) -> impl Iterator<Item = &'a Member> {
    let connected = partition.connected.iter();
    connected.filter_map(move |node| view.member(*node))
}
