//! How long the server waits for a ring that may have lost its token, and so stays quorate after
//! its vote has ended.

use super::*;
use crate::base::Quorate;
use crate::wire::{LeaseUpdate, NodeListKind, Options};

const RING_TIME: Millis = Millis(20_000);
const OTHERS_WIN: [(u64, Option<Vote>); 2] = [(3, Some(Vote::Ack)), (4, Some(Vote::Ack))];

/// Lets a node with a lease report a ring. Returns the votes that the server then pushes.
fn report(
    bench: &mut Bench,
    node: u32,
    ring: RingId,
    members: &[u32],
    quorate: Quorate,
) -> Vec<(u64, Option<Vote>)> {
    let nodes = NodeList::of_ids(members.iter().copied());
    let report = NodeListReport {
        quorate: Some(quorate),
        ring_time: Some(RING_TIME),
        ..NodeListReport::membership(4, ring, nodes)
    };
    let actions = bench.send(node.into(), Message::NodeList(report));
    confirm(bench, &actions)
}

/// Confirms the pushed votes, and those that follow. Returns the last ones.
fn confirm(bench: &mut Bench, actions: &[Action]) -> Vec<(u64, Option<Vote>)> {
    let mut further = Vec::new();
    for action in actions {
        if let Action::Send {
            peer,
            message: Message::VoteInfo(info),
        } = action
        {
            further.extend(bench.send(peer.0, confirmation(info.seq.unwrap())));
        }
    }
    if announced(&further).is_empty() {
        announced(actions)
    } else {
        confirm(bench, &further)
    }
}

/// Returns a cluster of four nodes that is split into halves. Nodes 1 and 2 have the vote, and
/// report `quorate`.
fn halves(quorate: Quorate) -> Bench {
    let mut bench = Bench::new();
    for node in 1..=4 {
        bench.admit_with(node.into(), "K", leased(node));
        bench.send(node.into(), config(&[1, 2, 3, 4]));
    }
    for node in [1, 2] {
        report(&mut bench, node, RingId::new(1, 8), &[1, 2], quorate);
    }
    for node in [3, 4] {
        report(&mut bench, node, RingId::new(3, 8), &[3, 4], Quorate::No);
    }
    assert_eq!(bench.granted(), [1, 2]);
    bench
}

/// Advances the clock while these nodes send their heartbeats. Returns the last votes that the
/// server has pushed.
fn advance(bench: &mut Bench, millis: u64, speaking: &[u64]) -> Vec<(u64, Option<Vote>)> {
    let end = bench.now + millis;
    let mut last = Vec::new();
    while bench.now < end {
        for &peer in speaking {
            bench.send(peer, Message::EchoRequest(Echo::new(1)));
        }
        let actions = bench.advance((end - bench.now).min(1_000));
        let votes = confirm(bench, &actions);
        if !votes.is_empty() {
            last = votes;
        }
    }
    last
}

#[test]
fn silent_ring_gets_time_for_a_new_one() {
    let mut bench = halves(Quorate::Yes);
    assert_eq!(advance(&mut bench, 12_000 + 21_999, &[3, 4]), []);
    assert_eq!(advance(&mut bench, 1, &[3, 4]), OTHERS_WIN);
}

#[test]
fn new_ring_of_a_member_ends_that_wait() {
    let mut bench = halves(Quorate::Yes);
    advance(&mut bench, 20_000, &[2, 3, 4]);
    assert_eq!(bench.granted(), [2, 1]);
    let votes = report(&mut bench, 2, RingId::new(2, 12), &[2], Quorate::Yes);
    assert_eq!(votes, OTHERS_WIN);
}

/// The other member may not have noticed the reboot yet.
#[test]
fn new_ring_of_a_rebooted_member_does_not() {
    let mut bench = halves(Quorate::Yes);
    advance(&mut bench, 13_000, &[3, 4]);
    bench.admit_with(1, "K", leased(1));
    bench.send(1, config(&[1, 2, 3, 4]));
    let votes = report(&mut bench, 1, RingId::new(1, 12), &[1], Quorate::No);
    assert_eq!(votes, [(1, Some(Vote::Nack))]);
    assert_eq!(advance(&mut bench, 20_999, &[1, 3, 4]), []);
    assert_eq!(advance(&mut bench, 1, &[1, 3, 4]), OTHERS_WIN);
}

#[test]
fn goodbye_counts_at_once_only_without_quorum() {
    for quorate in [Quorate::Yes, Quorate::No] {
        let mut bench = halves(quorate);
        let mut votes = Vec::new();
        for peer in [1, 2] {
            bench.send(peer, goodbye());
            let actions = bench.handle(Event::Gone { peer: PeerId(peer) });
            votes = confirm(&mut bench, &actions);
        }
        if quorate == Quorate::Yes {
            assert_eq!(votes, []);
            assert_eq!(advance(&mut bench, 21_999, &[3, 4]), []);
            votes = advance(&mut bench, 1, &[3, 4]);
        }
        assert_eq!(votes, OTHERS_WIN);
    }
}

#[test]
fn single_node_gets_no_time_for_a_new_ring() {
    let mut bench = Bench::new();
    for node in [1, 2] {
        bench.admit_with(node.into(), "K", leased(node));
        bench.send(node.into(), config(&[1, 2]));
    }
    report(&mut bench, 1, RingId::new(1, 8), &[1], Quorate::Yes);
    report(&mut bench, 2, RingId::new(2, 8), &[2], Quorate::No);
    assert_eq!(advance(&mut bench, 11_999, &[2]), []);
    assert_eq!(advance(&mut bench, 1, &[2]), [(2, Some(Vote::Ack))]);
}

#[test]
fn quorum_report_brings_new_ring_time() {
    let mut bench = halves(Quorate::Yes);
    let report = NodeListReport {
        quorate: Some(Quorate::Yes),
        ring_time: Some(Millis(30_000)),
        ..NodeListReport::new(5, NodeListKind::Quorum, NodeList::of_ids([1, 2]))
    };
    bench.send(1, Message::NodeList(report));
    assert_eq!(advance(&mut bench, 12_000 + 32_999, &[3, 4]), []);
    assert_eq!(advance(&mut bench, 1, &[3, 4]), OTHERS_WIN);
}

/// A firewall may have closed the connection, and the node then claims its quorum until its lease
/// ends.
#[test]
fn survivor_waits_unless_end_was_announced() {
    for is_announced in [true, false] {
        let mut bench = Bench::new();
        for node in [1, 2] {
            bench.admit_with(node.into(), "K", leased(node));
            bench.send(node.into(), config(&[1, 2]));
            report(&mut bench, node, RingId::new(1, 8), &[1, 2], Quorate::Yes);
        }
        let options = Options {
            lease: is_announced.then_some(LeaseUpdate::Ending),
            ..Options::default()
        };
        bench.send(1, Message::SetOption(options));
        bench.handle(Event::Gone { peer: PeerId(1) });
        let mut votes = report(&mut bench, 2, RingId::new(2, 12), &[2], Quorate::Yes);
        if !is_announced {
            assert_eq!(votes, []);
            assert_eq!(advance(&mut bench, 11_999, &[2]), []);
            votes = advance(&mut bench, 1, &[2]);
        }
        assert_eq!(votes, [(2, Some(Vote::Ack))]);
    }
}
