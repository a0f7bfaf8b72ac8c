//! Rings that lack a node, but are quorate without the vote.

use super::harness::{Bench, OTHER_RING, RING, config, init_reply, preinit_reply, vote_info};
use crate::base::{Millis, NodeId, NodeList, Quorate, RingId, TlsSupport, Vote};
use crate::client::{Corosync, Link, RunningVotes};
use crate::vote::WaitForAll;
use crate::wire::Message;

const THIRD_RING: RingId = RingId::new(1, 12);

/// Returns node 1 of four, which has the vote. `ring_time` is the sum of `token` and `consensus`.
fn one_of_four(ring_time: u32, wait_for_all: WaitForAll) -> Bench {
    let mut config = config();
    config.nodes = NodeList::of_ids(1..=4);
    config.node_votes = (1..=4).map(|id| (NodeId(id), 1)).collect();
    config.ring_time = Millis(ring_time);
    let mut bench = Bench::new(config);
    bench.corosync(Corosync::Votequorum(RunningVotes {
        expected_votes: 5,
        quorum: 3,
        device_votes: 1,
        wait_for_all,
    }));
    bench.membership(RING, &[1, 2, 3, 4]);
    bench.quorum(Quorate::Yes);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    assert_eq!(bench.cast().last(), Some(&(RING, true)));
    bench
}

/// Checks that corosync gets its poll for `ring` after exactly this time, although the server does
/// not decide.
fn assert_waits(bench: &mut Bench, ring: RingId, millis: u64) {
    bench.wait_with_server(millis - 1);
    assert_eq!(bench.cast(), []);
    bench.wait_with_server(1);
    assert_eq!(bench.cast(), [(ring, false)]);
}

/// The times for a new ring are those of four nodes with a `token` of 1000 and 3000, and of eight
/// nodes with the latter.
#[test]
fn wait_covers_lease_and_lasts_at_least_4_s() {
    for (ring_time, wait) in [(5_060, 6_940), (9_460, 4_000), (15_180, 4_000)] {
        let mut bench = one_of_four(ring_time, WaitForAll::No);
        bench.membership(OTHER_RING, &[1, 2, 3]);
        assert_waits(&mut bench, OTHER_RING, wait);
        bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
        assert_eq!(bench.cast(), [(OTHER_RING, true)]);
    }
}

/// If node 3 had died meanwhile, nodes 1 and 2 would begin their ring without the vote, and then
/// wait for all nodes.
#[test]
fn majority_keeps_its_vote_with_wait_for_all() {
    let mut bench = one_of_four(9_460, WaitForAll::Yes);
    bench.membership(OTHER_RING, &[1, 2, 3]);
    bench.wait_with_server(25_000);
    assert_eq!(bench.cast(), []);
}

#[test]
fn next_ring_does_not_restart_the_wait() {
    let mut bench = one_of_four(5_060, WaitForAll::No);
    bench.membership(OTHER_RING, &[1, 2, 3]);
    bench.wait_with_server(5_000);
    bench.membership(THIRD_RING, &[1, 2, 4]);
    assert_waits(&mut bench, THIRD_RING, 1_940);
    bench.quorum(Quorate::Yes);
    bench.cast();
    let fourth = RingId::new(1, 16);
    bench.membership(fourth, &[1, 2, 4]);
    assert_eq!(bench.cast(), [(fourth, false)]);
}

#[test]
fn failure_after_a_decision_waits_again() {
    let mut bench = one_of_four(9_460, WaitForAll::No);
    bench.membership(OTHER_RING, &[1, 2, 3]);
    bench.wait_with_server(3_000);
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::Yes);
    bench.cast();
    bench.membership(THIRD_RING, &[1, 2, 4]);
    assert_waits(&mut bench, THIRD_RING, 4_000);
}

#[test]
fn half_of_the_nodes_waits_without_limit() {
    let mut bench = one_of_four(9_460, WaitForAll::No);
    bench.membership(OTHER_RING, &[1, 2, 3]);
    bench.membership(THIRD_RING, &[1, 2]);
    bench.wait_with_server(25_000);
    assert_eq!(bench.cast(), []);
}

#[test]
fn majority_keeps_waiting_beside_diskless_sbd() {
    let mut bench = one_of_four(9_460, WaitForAll::No);
    bench.node.set_diskless_sbd(true);
    bench.membership(OTHER_RING, &[1, 2, 3]);
    bench.wait_with_server(25_000);
    assert_eq!(bench.cast(), []);
    bench.membership(THIRD_RING, &[1, 2, 3, 4]);
    assert_waits(&mut bench, THIRD_RING, 1_000);
}
