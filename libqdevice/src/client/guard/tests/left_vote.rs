//! The vote that a daemon leaves to the next one.

use super::{Bench, NEXT_RING};
use crate::base::ServerIdentity::Known;
use crate::base::{Millis, Quorate, RingId, Time, Vote};
use crate::client::Action;
use crate::client::guard::{LeftVote, Quorum, Wish};
use crate::client::tests::harness::OTHER_RING;

const HOSTS: [&str; 3] = ["a", "b", "c"];

/// Returns the vote as the next daemon reads it.
fn leave(bench: &Bench, hosts: &[&str]) -> Option<LeftVote> {
    let permit = bench.guard.leave_vote(hosts, &bench.local, &bench.quorum)?;
    let Action::LeaveVote(left) = permit.action() else {
        panic!("{permit:?} leaves no vote");
    };
    Some(LeftVote::from_text(left.to_text().as_bytes()).unwrap())
}

/// Starts the next daemon. Returns which servers back it.
fn resume(next: &mut Bench, left: &LeftVote, ring: RingId, hosts: &[&str]) -> Vec<bool> {
    next.enter(ring, &[1]);
    next.guard
        .resume(left, hosts, next.now, &next.local, &next.quorum);
    (0..hosts.len())
        .map(|server| next.guard.backs(server, &next.local))
        .collect()
}

#[test]
fn left_vote_lasts_for_its_ring_and_lease() {
    let left = leave(&Bench::serving(1), &HOSTS).unwrap();
    for (ring, millis, heartbeat, is_kept) in [
        (OTHER_RING, 11_199, 8_000, true),
        (OTHER_RING, 11_200, 8_000, false),
        (OTHER_RING, 0, 4_000, false),
        (NEXT_RING, 0, 8_000, false),
    ] {
        let mut next = Bench::new(1);
        next.local.config.heartbeat = Millis(heartbeat);
        assert_eq!(resume(next.at(millis), &left, ring, &["a"]), [is_kept]);
        assert_eq!(next.guard.polls().cast_at(), is_kept.then(Time::default));
    }
}

#[test]
fn left_vote_needs_majority() {
    let mut bench = Bench::serving(3);
    bench.guard.pause(0);
    let left = leave(&bench, &HOSTS).unwrap();
    let backed = resume(&mut Bench::new(3), &left, OTHER_RING, &HOSTS);
    assert_eq!(backed, [false, true, true]);
    bench.guard.pause(1);
    assert_eq!(leave(&bench, &HOSTS), None);
}

#[test]
fn server_that_does_not_count_leaves_no_lease() {
    let mut bench = Bench::serving(2);
    bench.quorum = Quorum::new(vec![vec![Some(1)]], Vec::new());
    let left = leave(&bench, &HOSTS).unwrap();
    let backed = resume(&mut Bench::new(2), &left, OTHER_RING, &HOSTS[..2]);
    assert_eq!(backed, [false, true]);
}

#[test]
fn exact_spelling_finds_its_lease() {
    let mut bench = Bench::serving(2);
    bench.at(1_000).connect(1, Known(5));
    bench.guard.on_reply(1, Vote::Ack, OTHER_RING);
    let left = leave(&bench, &["a", "A"]).unwrap();
    let backed = resume(Bench::new(2).at(11_200), &left, OTHER_RING, &["a", "A"]);
    assert_eq!(backed, [false, true]);
}

#[test]
fn left_vote_shows_that_quorum_is_current() {
    let left = leave(&Bench::serving(1), &HOSTS).unwrap();
    let mut next = Bench::new(1);
    next.wait_for_all();
    resume(&mut next, &left, OTHER_RING, &["a"]);
    next.notify(Quorate::Yes);
    assert_eq!(next.poll(Wish::Cast), Some(true));
}

#[test]
fn released_grant_is_not_resumed_again() {
    let left = leave(&Bench::serving(1), &HOSTS).unwrap();
    let mut next = Bench::new(1);
    assert_eq!(resume(&mut next, &left, OTHER_RING, &["a"]), [true]);
    let _goodbye = next.guard.say_goodbye(0, 7);
    assert_eq!(resume(&mut next, &left, OTHER_RING, &["a"]), [false]);
}

#[test]
fn left_lease_counts_under_other_name() {
    let mut bench = Bench::serving(1);
    bench.guard.add_server(Known(5));
    bench.quorum = Quorum::new(vec![vec![Some(0)]], vec![(1, 0)]);
    let left = leave(&bench, &HOSTS).unwrap();
    assert_eq!(
        resume(&mut Bench::new(1), &left, OTHER_RING, &["b"]),
        [true]
    );
}

/// With an unknown identity, the lease would count for any server that the nodes agree on under
/// this name.
#[test]
fn left_lease_keeps_identity_of_its_server() {
    let mut bench = Bench::serving(2);
    bench.guard.on_identity(1, Known(5), &bench.local);
    bench.quorum = Quorum::new(vec![vec![Some(1)]], vec![(0, 1)]);
    let left = leave(&bench, &HOSTS).unwrap();
    for host in ["a", "b"] {
        let mut next = Bench::new(1);
        assert_eq!(resume(&mut next, &left, OTHER_RING, &[host]), [true]);
        assert_eq!(next.guard.grant(0).identity(), Known(5));
    }
}
