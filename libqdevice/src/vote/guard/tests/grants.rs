//! The rule for an ACK, while the server knows all grants.

use super::*;
use crate::vote::guard::Holder;

const NOBODY: [u32; 0] = [];

/// Returns two nodes in rings of their own. Node 1 has the vote.
fn split() -> Bench {
    let mut bench = Bench::new();
    bench.form(&ring(8, &[1]));
    bench.form(&ring(8, &[2]));
    assert_eq!(bench.grant(&ring(8, &[1])), [1]);
    bench
}

fn reply(bench: &Bench, node: u32, ring: &Grant, wanted: Vote) -> Vote {
    let ballot = bench.guard.reply(NodeId(node), 7, ring.ring, wanted);
    assert_eq!((ballot.to().0, ballot.seq()), (node, 7));
    assert_eq!(ballot.ring(), ring.ring);
    ballot.vote()
}

#[test]
fn only_nodes_that_reported_the_ring_get_ack() {
    let mut bench = Bench::new();
    let winner = ring(8, &[1, 2, 3]);
    bench.report(1, &winner);
    bench.report(2, &ring(4, &[1, 2, 3]));
    bench.report(3, &ring(8, &[1, 3]));
    bench.report(4, &winner);
    assert_eq!(bench.grant(&winner), [1]);
    assert_eq!(bench.act(|access| access.ack()), []);
    assert_eq!(bench.guard.winner(), Some(&winner));
}

#[test]
fn holder_blocks_until_it_confirms_nack() {
    let mut bench = split();
    assert_eq!(bench.grant(&ring(8, &[2])), NOBODY);
    let seq = bench.nack(1);
    assert_eq!(bench.act(|access| access.ack()), []);
    assert!(!bench.guard.on_confirmation(NodeId(1), seq - 1));
    assert!(!bench.guard.on_confirmation(NodeId(2), seq));
    assert!(bench.guard.on_confirmation(NodeId(1), seq));
    assert!(!bench.guard.on_confirmation(NodeId(1), seq));
    assert_eq!(bench.act(|access| access.ack()), [(2, 1, Vote::Ack)]);
    assert_eq!(bench.holders(), [2]);
}

#[test]
fn confirmation_of_ack_ends_no_grant() {
    let mut bench = split();
    assert!(!bench.guard.on_confirmation(NodeId(1), 1));
    assert_eq!(bench.holders(), [1]);
}

#[test]
fn cancel_ends_proposal_and_keeps_grants() {
    let mut bench = split();
    bench.grant(&ring(8, &[2]));
    let seq = bench.nack(1);
    bench.act(|access| access.cancel());
    assert!(!bench.guard.on_confirmation(NodeId(1), seq));
    assert_eq!(bench.holders(), [1]);
    bench.withdraw(1);
    assert_eq!(bench.act(|access| access.ack()), []);
}

#[test]
fn holder_of_same_ring_blocks_nobody() {
    let mut bench = Bench::new();
    let both = ring(8, &[1, 2]);
    bench.report(1, &both);
    assert_eq!(bench.grant(&both), [1]);
    bench.report(2, &both);
    let pushed = bench.act(|access| {
        access.propose(Some(both.clone()));
        access.nack(NodeId(1));
        access.ack();
    });
    assert_eq!(pushed, [(1, 2, Vote::Nack), (2, 1, Vote::Ack)]);
}

/// Ring numbers start again when a cluster is set up anew.
#[test]
fn ack_replaces_grant_of_its_recipient() {
    let mut bench = split();
    bench.lose(1);
    bench.form(&ring(4, &[1, 2]));
    assert_eq!(bench.grant(&ring(4, &[1, 2])), [1, 2]);
    bench.form(&ring(8, &[1, 2]));
    assert_eq!(bench.grant(&ring(8, &[1, 2])), [1, 2]);
}

#[test]
fn reply_only_repeats_a_grant() {
    let mut bench = split();
    assert_eq!(reply(&bench, 1, &ring(8, &[1]), Vote::Ack), Vote::Ack);
    assert_eq!(reply(&bench, 2, &ring(8, &[2]), Vote::Nack), Vote::Nack);
    for (node, other) in [(1, ring(12, &[1])), (2, ring(8, &[2]))] {
        assert_eq!(reply(&bench, node, &other, Vote::Ack), Vote::WaitForReply);
    }
    bench.nack(1);
    let after_nack = reply(&bench, 1, &ring(8, &[1]), Vote::Ack);
    assert_eq!(after_nack, Vote::WaitForReply);
}

#[test]
fn lost_holder_blocks_until_its_grant_expires() {
    let mut bench = split();
    assert!(bench.lose(1));
    bench.now = at(11_999);
    assert_eq!(bench.grant(&ring(8, &[2])), NOBODY);
    bench.now = at(12_000);
    assert_eq!(bench.act(|access| access.ack()), [(2, 1, Vote::Ack)]);
    assert_eq!(bench.holders(), [1, 2]);
    bench.act(|access| access.expire());
    assert_eq!(bench.holders(), [2]);
}

#[test]
fn new_connection_keeps_expiry() {
    let mut bench = split();
    assert!(bench.guard.has_pushed_to(NodeId(1)));
    bench.lose(1);
    bench.now = at(5_000);
    bench.connect(1);
    assert!(!bench.guard.has_pushed_to(NodeId(1)));
    assert_eq!(bench.nack(1), 1);
    assert!(!bench.lose(1));
    assert_eq!(bench.until(1), (12_000, 12_000));
}

#[test]
fn new_connection_can_end_earlier_grant() {
    let mut bench = split();
    bench.lose(1);
    bench.connect(1);
    let mut other = bench.clone();
    bench.withdraw(1);
    assert!(!other.leave(1, Farewell::Goodbye));
    assert_eq!([bench.holders(), other.holders()], [NOBODY; 2]);
}

#[test]
fn kept_vote_counts_until_grant_expires() {
    for (now, is_accepted) in [(11_999, true), (12_000, false)] {
        let mut bench = split();
        bench.lose(1);
        bench.grant(&ring(8, &[2]));
        bench.now = at(now);
        assert_eq!(bench.keep(1, &ring(8, &[1])), is_accepted);
        assert_eq!(bench.guard.winner().is_none(), is_accepted);
        bench.now = at(99_000);
        assert_eq!(bench.grant(&ring(8, &[2])).is_empty(), is_accepted);
    }
}

#[test]
fn kept_vote_needs_expiring_grant_for_its_ring() {
    let mut bench = split();
    assert!(!bench.keep(1, &ring(8, &[1])), "not expiring");
    bench.lose(1);
    assert!(!bench.keep(2, &ring(8, &[2])), "no grant");
    assert!(!bench.keep(1, &ring(12, &[1])), "another ring");
    let mut without_sender = ring(8, &[1]);
    without_sender.nodes = ids(&[2]);
    assert!(!bench.keep(1, &without_sender));
    assert!(bench.keep(1, &ring(8, &[1])));
}

#[test]
fn kept_vote_is_refused_after_handover() {
    let mut bench = Bench::new();
    bench.form(&ring(8, &[1, 2]));
    bench.grant(&ring(8, &[1, 2]));
    bench.leave(1, Farewell::Ending);
    bench.lose(2);
    bench.form(&ring(12, &[2]));
    assert_eq!(bench.grant(&ring(12, &[2])), [2]);
    assert_eq!(bench.holders(), [1, 2]);
    assert!(!bench.keep(1, &ring(8, &[1, 2])));
}

#[test]
fn ended_ring_shortens_its_grants() {
    for (seq, apart) in [(8, 12_000), (12, 0)] {
        let mut bench = Bench::new();
        bench.form(&ring(4, &[1, 3]));
        bench.grant(&ring(4, &[1, 3]));
        bench.leave(3, Farewell::Ending);
        bench.form(&ring(8, &[1, 2]));
        bench.report(1, &ring(4, &[1, 3]));
        bench.lose(1);
        bench.report(1, &ring(8, &[1, 2]));
        assert_eq!(bench.grant(&ring(8, &[1, 2])), [1, 2]);
        bench.leave(2, Farewell::Ending);
        bench.report(1, &ring(seq, &[1]));
        bench.form(&ring(8, &[4]));
        bench.act(|access| access.propose(None));
        assert_eq!(bench.until(3).1, 12_000, "grant for another ring");
        let left = bench
            .guard
            .holder(NodeId(2))
            .and_then(|holder| holder.until);
        assert_eq!(left.map_or(0, |until| until.apart.as_millis()), apart);
    }
}

/// Returns how long `winner` waits for node 1, whose grant for ring 10 of `nodes` has the expiries
/// 1 (moved) and 2 (apart).
fn waits(nodes: &[u32], winner: &Grant) -> Option<u64> {
    let holder = Holder {
        is_disowned: false,
        grant: ring(10, nodes),
        until: Some(Until {
            moved: at(1),
            apart: at(2),
        }),
    };
    holder.blocks_until(NodeId(1), winner).map(Time::as_millis)
}

#[test]
fn own_ring_does_not_wait() {
    assert_eq!(waits(&[1, 2], &ring(10, &[1, 2])), None);
    assert_eq!(waits(&[1], &ring(14, &[1, 2])), None, "joined since");
}

#[test]
fn member_that_left_the_ring_waits_less() {
    assert_eq!(waits(&[1, 2], &ring(14, &[2])), Some(1));
    assert_eq!(waits(&[1, 2, 3], &ring(14, &[3, 4])), Some(1));
}

#[test]
fn unrelated_or_older_ring_waits_for_full_time() {
    assert_eq!(waits(&[1], &ring(10, &[2])), Some(2));
    assert_eq!(waits(&[1, 2], &ring(14, &[3, 4])), Some(2));
    assert_eq!(waits(&[1], &ring(6, &[1, 2])), Some(2));
    assert_eq!(waits(&[1, 2], &ring(6, &[2])), Some(2));
    assert_eq!(waits(&[1, 2], &ring(10, &[2])), Some(2), "same number");
}

#[test]
fn exits_give_the_vote_without_waiting() {
    let mut store = GuardStore::new(Handover::AtOnce, LONGEST_HEARTBEAT);
    store.restore(at(0), IDENTITY, None);
    let mut bench = Bench::open(&mut store, 0, FIRST_NODE);
    bench.form(&ring(8, &[1]));
    assert_eq!(bench.grant(&ring(8, &[1])), [1]);
    assert!(!bench.lose(1));
    assert_eq!(bench.holders(), NOBODY);
    assert_eq!(
        reply(&bench, 2, &ring(8, &[2]), Vote::Ack),
        Vote::WaitForReply
    );

    let test = FirstNode {
        algorithm: Algorithm::Test,
        ..FIRST_NODE
    };
    let bench = Bench::open(&mut store, 0, test);
    assert_eq!(reply(&bench, 2, &ring(8, &[2]), Vote::Ack), Vote::Ack);
}

#[test]
fn disowned_grant_can_only_expire() {
    let mut bench = split();
    bench.lose(1);
    bench.guard.disown(NodeId(1));
    assert!(!bench.keep(1, &ring(8, &[1])));
    bench.withdraw(1);
    bench.leave(1, Farewell::Goodbye);
    for winner in [ring(8, &[2]), ring(8, &[1]), ring(12, &[1, 2])] {
        bench.form(&winner);
        assert_eq!(bench.blocked_until(&winner), Some(12_000));
        assert_eq!(bench.grant(&winner), NOBODY);
    }
    bench.now = at(12_000);
    assert_eq!(bench.grant(&ring(12, &[1, 2])), [1, 2]);
    bench.withdraw(1);
    assert_eq!(bench.holders(), [2]);
}
