//! The algorithms `lms` and `2nodelms` of the C server. Both judge one node at a time, before they
//! store its report. [C: qnetd-algo-lms.c, qnetd-algo-2nodelms.c]

use super::client::{Client, Clients};
use libqdevice::base::{Millis, NodeId, RingId, TieBreaker, Time, Vote};
use std::cmp::Ordering;
use std::collections::BTreeMap;

const LARGE_ID: NodeId = NodeId(2_147_483_647);

/// Judges a node in a ring with `lms`. Sets its timer if it must wait.
pub(super) fn judge_lms(
    clients: &mut Clients,
    node: NodeId,
    ring: RingId,
    tie_breaker: TieBreaker,
    now: Time,
) -> Vote {
    let is_newcomer = is_newcomer(clients, node, ring);
    let (vote, is_saved) = match (is_settled(clients, node, ring), partitions(clients)) {
        (false, _) => (Vote::WaitForReply, true),
        (true, all) if all.is_empty() => (Vote::WaitForReply, true),
        (true, all) if all.len() == 1 => (Vote::Ack, true),
        (true, _) if is_newcomer => (Vote::Nack, false),
        (true, all) => {
            let best = only_best(&all, |partition| partition.score)
                .or_else(|| only_best(&all, |partition| partition.nodes));
            let wins = match best {
                Some(best) => best == ring,
                None => wins_tie(clients, node, ring, tie_breaker),
            };
            (vote_of(wins), true)
        }
    };
    if let Some(client) = clients.get_mut(&node) {
        let again = now.after(Millis(client.heartbeat.0 / 4));
        client.timer = (vote == Vote::WaitForReply).then_some(again);
        if is_saved {
            client.vote = Some(vote);
        }
    }
    vote
}

/// Judges the new membership of a node with `2nodelms`. `entries` is the length of its list, with
/// repeated ids.
pub(super) fn judge_two_nodes(
    clients: &mut Clients,
    node: NodeId,
    report: &Client,
    entries: usize,
    tie_breaker: TieBreaker,
) -> Vote {
    if is_newcomer(clients, node, report.ring) {
        return Vote::Nack;
    }
    let other = clients.iter().rfind(|(id, _)| **id != node);
    let wins = match other {
        _ if entries == 2 => true,
        None => true,
        Some((_, other)) => match report.score().cmp(&other.score()) {
            Ordering::Greater => true,
            Ordering::Less => false,
            Ordering::Equal => match tie_breaker {
                TieBreaker::Lowest => clients.keys().all(|id| node <= *id),
                TieBreaker::Highest => clients.keys().all(|id| node >= *id),
                TieBreaker::Node(named) => node == named,
            },
        },
    };
    if let Some(client) = clients.get_mut(&node) {
        client.vote = Some(vote_of(wins));
    }
    vote_of(wins)
}

const fn vote_of(wins: bool) -> Vote {
    if wins { Vote::Ack } else { Vote::Nack }
}

/// Returns whether a node has no result yet, while a node in another ring has the vote.
fn is_newcomer(clients: &Clients, node: NodeId, ring: RingId) -> bool {
    let has_vote_elsewhere = |other: &Client| other.ring != ring && other.vote == Some(Vote::Ack);
    clients[&node].vote.is_none() && clients.values().any(has_vote_elsewhere)
}

/// Returns whether all nodes that were together with this one have reported its ring.
fn is_settled(clients: &Clients, node: NodeId, ring: RingId) -> bool {
    let own = &clients[&node];
    clients.iter().all(|(id, other)| {
        let is_together = own.membership.contains(id) || other.membership.contains(&node);
        *id == node || !is_together || other.ring == ring
    })
}

#[derive(Default)]
struct Partition {
    score: u32,
    nodes: u32,
}

fn partitions(clients: &Clients) -> BTreeMap<RingId, Partition> {
    let mut all: BTreeMap<RingId, Partition> = BTreeMap::new();
    for client in clients.values().filter(|client| client.ring.seq != 0) {
        let partition = all.entry(client.ring).or_default();
        partition.score += client.score();
        partition.nodes += 1;
    }
    all
}

/// Returns the ring of the partition with the highest value, unless several have it.
fn only_best(all: &BTreeMap<RingId, Partition>, value: fn(&Partition) -> u32) -> Option<RingId> {
    let highest = all.values().map(value).max()?;
    let mut best = all.iter().filter(|(_, one)| value(one) == highest);
    match (best.next(), best.next()) {
        (Some((ring, _)), None) => Some(*ring),
        _ => None,
    }
}

fn wins_tie(clients: &Clients, node: NodeId, ring: RingId, tie_breaker: TieBreaker) -> bool {
    let named = match tie_breaker {
        // The search for the lowest id begins with this number. [Q25 in tests/differences.md]
        TieBreaker::Lowest => match clients.range(..LARGE_ID).next() {
            None => return node == LARGE_ID,
            lowest => lowest,
        },
        TieBreaker::Highest => clients.last_key_value(),
        // The partners of the named node get no vote.
        TieBreaker::Node(id) => return id == node,
    };
    named.is_some_and(|(id, client)| *id == node || client.ring == ring)
}
