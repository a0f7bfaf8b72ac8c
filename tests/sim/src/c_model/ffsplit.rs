//! The algorithm `ffsplit` of the C server. [C: qnetd-algo-ffsplit.c]

use super::client::{Client, Clients, Push};
use libqdevice::base::{NodeId, TieBreaker, Vote};
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// State of `ffsplit` for the cluster.
#[derive(Debug, Default)]
pub(super) struct FfSplit {
    /// Vote whose confirmations the server awaits.
    awaited: Option<Vote>,
    /// Partition of the last decision.
    active: BTreeSet<NodeId>,
}

/// The stored nodes, with the change that causes a decision.
///
/// The server stores a report only afterwards, so some rules see the new values and others the old
/// ones.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub(super) node: NodeId,
    /// New values of the node. `None` if it leaves.
    pub(super) report: Option<&'a Client>,
}

impl<'a> Change<'a> {
    fn apply(self, stored: &'a Clients) -> impl Iterator<Item = (NodeId, &'a Client)> + Clone {
        stored.iter().filter_map(move |(&id, client)| {
            let current = if id == self.node {
                self.report?
            } else {
                client
            };
            Some((id, current))
        })
    }
}

impl FfSplit {
    /// Decides on all votes. Returns the reply to the node that has caused the decision.
    pub(super) fn decide(
        &mut self,
        clients: &mut Clients,
        change: Change<'_>,
        tie_breaker: TieBreaker,
        pushes: &mut Vec<Push>,
    ) -> Vote {
        self.awaited = None;
        if !is_stable(clients, change) {
            return Vote::WaitForReply;
        }
        self.active = self.choose(clients, change, tie_breaker);
        for (id, client) in clients.iter_mut() {
            client.vote = if *id == change.node && change.report.is_none() {
                None
            } else if self.active.contains(id) {
                Some(Vote::Ack)
            } else {
                Some(Vote::Nack)
            };
        }
        self.send(Vote::Nack, clients, Some(change), pushes);
        if self.awaited.is_none() {
            self.send(Vote::Ack, clients, Some(change), pushes);
        }
        Vote::NoChange
    }

    /// Handles a confirmation. It also clears a vote that the node has not been sent yet.
    pub(super) fn confirm(
        &mut self,
        clients: &mut Clients,
        node: NodeId,
        seq: u32,
        pushes: &mut Vec<Push>,
    ) {
        match clients.get_mut(&node) {
            Some(client) if client.pushed == seq => client.vote = None,
            Some(_) | None => return,
        }
        let Some(awaited) = self.awaited else { return };
        if clients.values().all(|client| client.vote != Some(awaited)) {
            self.awaited = None;
            if awaited == Vote::Nack {
                self.send(Vote::Ack, clients, None, pushes);
            }
        }
    }

    fn send(
        &mut self,
        vote: Vote,
        clients: &mut Clients,
        change: Option<Change<'_>>,
        pushes: &mut Vec<Push>,
    ) {
        for (&id, client) in clients.iter_mut() {
            if client.vote != Some(vote) {
                continue;
            }
            let ring = match change {
                Some(Change {
                    node,
                    report: Some(report),
                }) if node == id => report.ring,
                Some(_) | None => client.ring,
            };
            pushes.push(client.push(id, vote, ring));
            self.awaited = Some(vote);
        }
    }

    fn choose(
        &self,
        clients: &Clients,
        change: Change<'_>,
        tie_breaker: TieBreaker,
    ) -> BTreeSet<NodeId> {
        let keeps_active = clients.values().all(|one| one.keeps_active_partition);
        let mut best: Option<(NodeId, &Client)> = None;
        for (id, client) in change.apply(clients) {
            let wins_tie = || {
                let rank_of_best = best.map_or((0, 0), |(id, one)| rank(clients, id, one));
                let mut order = rank(clients, id, client).cmp(&rank_of_best);
                if let (true, Some((other, _))) = (keeps_active, best) {
                    order =
                        order.then(self.active.contains(&id).cmp(&self.active.contains(&other)));
                }
                match order {
                    Ordering::Equal => has_preferred_node(client, tie_breaker),
                    Ordering::Less | Ordering::Greater => order == Ordering::Greater,
                }
            };
            let is_better = match (client.membership.len() * 2).cmp(&client.config.len()) {
                Ordering::Greater => true,
                Ordering::Less => false,
                Ordering::Equal => wins_tie(),
            };
            if is_better {
                best = Some((id, client));
            }
        }
        best.map_or_else(BTreeSet::new, |(_, client)| client.membership.clone())
    }
}

/// Returns whether all nodes have the same list, and the members of each ring agree on it.
fn is_stable(clients: &Clients, change: Change<'_>) -> bool {
    let all = change.apply(clients);
    all.clone().all(|(_, one)| {
        all.clone().all(|(id, other)| {
            let agrees = one.ring == other.ring && one.membership.is_subset(&other.membership);
            one.config == other.config && (agrees || !one.membership.contains(&id))
        })
    })
}

/// Returns the score and the number of connected nodes of the partition of a node.
fn rank(clients: &Clients, node: NodeId, client: &Client) -> (u32, u32) {
    let mut rank = (0, 0);
    for (&id, stored) in clients {
        if client.membership.contains(&id) {
            let member = if id == node { client } else { stored };
            rank = (rank.0 + member.score(), rank.1 + 1);
        }
    }
    rank
}

fn has_preferred_node(client: &Client, tie_breaker: TieBreaker) -> bool {
    let preferred = match &tie_breaker {
        TieBreaker::Lowest => client.config.first(),
        TieBreaker::Highest => client.config.last(),
        TieBreaker::Node(id) => Some(id),
    };
    preferred.is_some_and(|id| client.membership.contains(id))
}
