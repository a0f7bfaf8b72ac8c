//! Independent implementation of the rule that a partition gets no vote beside nodes that may be
//! quorate by another list. [V4 in tests/differences.md]

use super::accepted_state::Member;
use std::collections::{BTreeMap, BTreeSet};

type Nodes = BTreeSet<u32>;

/// Lists of configured nodes that the server must remember.
#[derive(Debug, Clone, Default)]
pub(super) struct NodeLists {
    /// Last list of each connected node and of each winner.
    lists: BTreeMap<u32, Nodes>,
    winners: Nodes,
}

impl NodeLists {
    /// Records the state after an event, with the winners if the event has led to a decision.
    pub(super) fn record(&mut self, members: &[Member], winners: Option<&Nodes>) {
        self.lists
            .retain(|node, _| self.winners.contains(node) || find(members, *node).is_some());
        for member in members {
            self.lists.entry(member.node).or_default();
        }
        if let Some(winners) = winners.filter(|winners| !winners.is_empty()) {
            self.winners = winners & &self.lists.keys().copied().collect();
        }
        for member in members {
            if !member.config.is_empty() && !member.membership.is_empty() {
                self.record_list(member, members);
            }
        }
    }

    /// Records the list of a node. The disconnected nodes of its ring have loaded it too.
    fn record_list(&mut self, member: &Member, members: &[Member]) {
        let new = set(&member.config);
        let old = self.lists.insert(member.node, new.clone());
        for node in &new & &set(&member.membership) {
            if find(members, node).is_none() && self.lists.get(&node) == old.as_ref() {
                self.lists.insert(node, new.clone());
            }
        }
    }

    /// Returns the connected nodes whose partition must not get the vote.
    pub(super) fn barred(&self, members: &[Member]) -> Nodes {
        // A membership that omits its sender does not count.
        let in_ring = members.iter().filter(|it| it.membership.contains(&it.node));
        let rings = in_ring.map(|member| set(&member.membership));
        let complete: Vec<Nodes> = rings
            .filter(|ring| lists_in(ring, members).all(|list| list == *ring))
            .collect();
        let is_barred = |member: &&Member| {
            let ring = set(&member.membership);
            let other_winners = self.winners.difference(&ring);
            other_winners
                .filter_map(|node| self.lists.get(node))
                .chain(&complete)
                .any(|list| may_be_quorate_beside(list, &ring, members))
        };
        let barred = members.iter().filter(is_barred);
        barred.map(|member| member.node).collect()
    }
}

/// Whether a majority of a list may use that list outside a ring, while the ring has another list
/// of the same cluster.
fn may_be_quorate_beside(list: &Nodes, ring: &Nodes, members: &[Member]) -> bool {
    let has_other_list =
        |member: &Member| !member.config.is_empty() && set(&member.config) != *list;
    let outside = list.difference(ring);
    let users = outside.filter(|node| !find(members, **node).is_some_and(has_other_list));
    users.count() > list.len() / 2
        && lists_in(ring, members).all(|own| own != *list && !own.is_disjoint(list))
}

fn lists_in(ring: &Nodes, members: &[Member]) -> impl Iterator<Item = Nodes> {
    let connected = members.iter().filter(|member| ring.contains(&member.node));
    connected.map(|member| set(&member.config))
}

fn find(members: &[Member], node: u32) -> Option<&Member> {
    members.iter().find(|member| member.node == node)
}

pub(super) fn set(list: &[u32]) -> Nodes {
    list.iter().copied().collect()
}
