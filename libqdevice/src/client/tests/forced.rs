//! Tests of a vote that an administrator forces.

use crate::base::{Quorate, RingId, TlsSupport, Vote, VoteReason};
use crate::client::tests::agreeing_node::{Node, agreed_on};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, confirmation, init_reply, preinit_reply, running_votes,
    vote_info,
};
use crate::client::{Action, Corosync, Event, Link, RunningVotes};
use crate::report::NoForce;
use crate::vote::{VoteFacts, WaitForAll};
use crate::wire::Message;

/// Time for which a C node may keep its vote.
const WAIT: u64 = 26_400;

fn alone(wait_for_all: WaitForAll) -> Bench {
    let mut bench = Bench::new(config());
    bench.start_with(wait_for_all);
    bench.membership(RING, &[1]);
    bench.quorum(Quorate::No);
    bench
}

fn forced() -> Bench {
    let mut bench = alone(WaitForAll::No);
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT);
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.cast().last(), Some(&(RING, true)));
    bench
}

/// Lets the server accept the node, which is waiting for its attempt to connect.
fn connect(bench: &mut Bench) {
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    bench.receive(Message::InitReply(init_reply(2)));
    assert!(bench.server().is_running());
}

fn last_change(bench: &Bench) -> (Vote, VoteReason) {
    let last = bench.report().history.pop().unwrap();
    (last.new, last.reason)
}

#[test]
fn abandoned_order_ends_unless_it_is_cast() {
    let mut bench = alone(WaitForAll::No);
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT - 1);
    bench.handle(Event::ForceAbandoned);
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT - 1);
    assert!(
        !bench.cast().contains(&(RING, true)),
        "the wait begins anew"
    );

    let mut bench = forced();
    bench.handle(Event::ForceAbandoned);
    assert!(bench.report().forced.unwrap().is_cast);
}

#[test]
fn vote_waits_for_leases_and_then_lasts() {
    let mut bench = alone(WaitForAll::No);
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT - 1);
    bench.handle(Event::ForceQuorum);
    assert!(!bench.cast().contains(&(RING, true)));
    assert!(!bench.report().forced.unwrap().is_cast);
    bench.wait(1);
    assert_eq!(bench.cast(), [(RING, true)]);
    for _ in 0..20 {
        bench.wait(5_000);
        assert_eq!(bench.cast(), [(RING, true)]);
    }
    assert_eq!(bench.report().cast.vote, Vote::Ack);
    assert_eq!(last_change(&bench), (Vote::Ack, VoteReason::Forced));
}

#[test]
fn new_ring_ends_it() {
    let mut bench = forced();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    assert_eq!(last_change(&bench), (Vote::Nack, VoteReason::ForceEnded));

    let mut bench = alone(WaitForAll::No);
    bench.handle(Event::ForceQuorum);
    bench.membership(OTHER_RING, &[1, 2]);
    bench.membership(RingId::new(1, 12), &[1]);
    bench.wait(2 * WAIT);
    let polls = bench.cast();
    assert_eq!(polls.last(), Some(&(RingId::new(1, 12), false)));
    assert!(polls.iter().all(|(_, vote)| !vote));
}

#[test]
fn stop_and_restart_end_it() {
    for event in [Event::Shutdown, Event::Restart] {
        let mut bench = forced();
        bench.handle(event);
        assert_eq!(bench.cast(), [(RING, false)]);
        assert!(bench.has_ended());
    }
}

#[test]
fn nack_ends_it_before_confirmation() {
    let mut bench = forced();
    connect(&mut bench);
    assert!(!bench.cast().contains(&(RING, false)));
    bench.receive(vote_info(1, Vote::Nack, RING));
    let (ring, vote) = (RING, false);
    let expected = [
        Action::Cast { ring, vote },
        Action::Confirm(confirmation(1)),
    ];
    assert_eq!(bench.actions(), expected);
}

#[test]
fn ack_replaces_it_without_gap() {
    let mut bench = forced();
    connect(&mut bench);
    bench.receive(vote_info(1, Vote::Ack, RING));
    assert!(!bench.cast().contains(&(RING, false)));
    assert_eq!(bench.report().forced, None);
    assert_eq!(last_change(&bench), (Vote::Ack, VoteReason::ServerDecision));
    bench.wait(11_200);
    assert_eq!(bench.cast().last(), Some(&(RING, false)), "it has a lease");
}

#[test]
fn answering_arbiter_refuses_and_cancels_it() {
    let mut bench = alone(WaitForAll::No);
    bench.handle(Event::ForceQuorum);
    connect(&mut bench);
    assert_eq!(bench.report().forced, None);
    let refusal = bench.node.view().check_force();
    assert!(matches!(refusal, Err(NoForce::ArbiterAnswers(_))));
    bench.handle(Event::ForceQuorum);
    assert_eq!(bench.report().forced, None);
}

#[test]
fn arbiter_that_does_not_count_is_ignored() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.connect(0, 6);
    node.handle(Event::ForceQuorum);
    node.stay_connected(27);
    node.vote(0, Vote::Nack);
    assert_eq!(node.votes.last(), Some(&true));
}

#[test]
fn needs_partition_that_vote_makes_quorate() {
    let mut bench = alone(WaitForAll::No);
    let (votes, facts) = (5, VoteFacts::default());
    bench.corosync(Corosync::ExpectedVotes { votes, facts });
    let (votes, quorum) = (2, 3);
    let refusal = NoForce::TooFewVotes { votes, quorum };
    assert_eq!(bench.node.view().check_force(), Err(refusal));
    let complete = Bench::connecting();
    assert_eq!(
        complete.node.view().check_force(),
        Err(NoForce::Unnecessary)
    );
}

#[test]
fn cancels_wait_for_all_after_poll_until_quorate() {
    let cancels = |bench: &mut Bench| bench.actions().contains(&Action::CancelWaitForAll);
    let mut bench = alone(WaitForAll::Yes);
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT);
    assert!(!cancels(&mut bench));
    for _ in 0..2 {
        bench.wait(500);
        assert!(cancels(&mut bench));
    }
    bench.quorum(Quorate::Yes);
    bench.wait(5_000);
    assert!(!cancels(&mut bench));
}

#[test]
fn quorum_by_the_vote_may_be_forced() {
    let mut bench = alone(WaitForAll::No);
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.node.view().check_force(), Ok(()));
}

#[test]
fn wait_for_all_is_cancelled_after_500_ms() {
    let mut bench = alone(WaitForAll::Yes);
    bench.corosync(Corosync::Votequorum(RunningVotes {
        device_votes: 2,
        ..running_votes(WaitForAll::Yes)
    }));
    bench.handle(Event::ForceQuorum);
    bench.wait(WAIT + 499);
    bench.quorum(Quorate::No);
    assert!(!bench.actions().contains(&Action::CancelWaitForAll));
    bench.wait(1);
    assert!(bench.actions().contains(&Action::CancelWaitForAll));
}

#[test]
fn abandoned_order_is_not_in_history() {
    let mut bench = alone(WaitForAll::No);
    let before = bench.report().history;
    bench.handle(Event::ForceQuorum);
    bench.handle(Event::ForceAbandoned);
    assert_eq!(bench.report().history, before);
}

#[test]
fn summary_says_that_vote_is_forced() {
    let summary = crate::client::summary(&forced().node);
    assert!(
        summary.ends_with("voting yes, forced by an administrator"),
        "{summary}"
    );
}
