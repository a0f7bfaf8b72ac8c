use crate::base::{Algorithm, Millis, Quorate, Time, Vote};
use crate::client::call::output::Output;
use crate::client::call::timers::Timer;
use crate::client::policy::voter::has_cast_recently;
use crate::client::tests::harness::confirmation;
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, init_reply, list_reply, vote_info,
};
use crate::client::{
    Action, CastFault, ClientConfig, Corosync, Event, Link, LinkFault, Next, Notice, Reason,
};
use crate::vote::Strategy;
use crate::wire::{Echo, Message, NodeListKind};

#[test]
fn first_membership_gets_vote_against_at_once() {
    let mut bench = Bench::new(config());
    bench.membership(RING, &[1]);
    assert_eq!(
        bench.actions()[0],
        Action::Cast {
            ring: RING,
            vote: false
        }
    );
    bench.wait(5_000);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn vote_is_cast_at_once_and_periodically() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait_with_server(4_999);
    assert_eq!(bench.cast(), []);
    bench.wait_with_server(1);
    assert_eq!(bench.cast(), [(RING, false)]);
}

/// With lms and `wait_for_all`, a lease limits the vote of an inquorate partition, but not of a
/// quorate one.
#[test]
fn periodic_poll_restarts_without_lease() {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        ..config()
    });
    bench.prove_wait_for_all();
    bench.receive(Message::InitReply(init_reply(2)));
    bench.quorum(Quorate::No);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.wait_with_server(4_000);
    while bench.node.shared().timers.is_running(Timer::Poll) {
        bench.wait(10);
    }
    bench.quorum(Quorate::Yes);
    bench.echo(5);
    bench.cast();
    bench.wait_with_server(5_000);
    assert_eq!(bench.cast(), [(RING, true)]);
}

/// An old message can restore the vote after votequorum has given up waiting for the poll.
#[test]
fn ring_that_forms_without_poll_gets_withdrawal() {
    let mut bench = Bench::voting();
    let ring = crate::base::RingId::new(1, 99);
    bench.membership(ring, &[1]);
    bench.wait_with_server(30_000);
    assert_eq!(bench.cast(), []);
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.cast(), [(ring, false)]);
}

#[test]
fn quorum_notification_repeats_the_vote() {
    let mut bench = Bench::voting();
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.cast(), [(RING, true)]);
    bench.receive(vote_info(2, Vote::Nack, RING));
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.cast(), [(RING, false)]);
}

/// The second one corrects a vote that an old message restores without another notification.
#[test]
fn withdrawal_is_repeated_twice() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    bench.cast();
    bench.quorum(Quorate::No);
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait_with_server(20);
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait_with_server(4_000);
    assert_eq!(bench.cast(), []);
}

#[test]
fn quorum_notification_repeats_withdrawal() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    bench.receive(vote_info(2, Vote::WaitForReply, RING));
    bench.cast();
    bench.quorum(Quorate::Yes);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn ack_is_cast_with_every_echo_reply() {
    let mut bench = Bench::voting();
    bench.wait_with_server(999);
    assert_eq!(bench.cast(), []);
    for _ in 0..20 {
        bench.wait_with_server(1_000);
        assert_eq!(bench.cast(), [(RING, true)]);
    }
}

#[test]
fn killed_process_leaves_no_vote_after_lease() {
    for stopped in (0..12_000).step_by(50) {
        let mut bench = Bench::voting();
        bench.wait_with_server(7_000);
        let answered = bench.now;
        bench.wait(stopped);
        let (at, vote) = bench.last_poll().unwrap();
        if vote {
            let server_limit = Time::from_millis(answered + 12_000);
            let expires = at.after(Millis(10_000));
            assert!(expires < server_limit, "{stopped}: polled at {at:?}");
        } else {
            assert!(stopped >= 11_200, "{stopped}");
        }
    }
}

#[test]
fn late_ack_is_cast_after_next_echo_reply() {
    let mut bench = Bench::running();
    bench.wait_with_server(7_000);
    bench.wait(3_000);
    bench.actions();
    let (ring, vote) = (RING, true);
    let ask = |seq| Action::Send(Message::EchoRequest(Echo::new(seq)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    assert!(!bench.actions().contains(&ask(9)), "one is on its way");
    bench.echo(8);
    assert_eq!(bench.actions(), [ask(9)], "that one was sent too long ago");
    bench.echo(9);
    assert_eq!(bench.actions(), [Action::Cast { ring, vote }]);
}

#[test]
fn vote_kept_without_server_never_expires() {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        ..config()
    });
    bench.prove_wait_for_all();
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.wait_with_server(7_000);
    for _ in 0..400 {
        bench.wait(100);
        let (last, vote) = bench.last_poll().unwrap();
        assert!(vote && bench.time().since(last) <= 5_000, "{last:?}");
    }
    assert_ne!(bench.reason(), None, "the server is lost");
}

#[test]
fn late_timer_shortens_vote_by_at_most_100_ms() {
    let mut bench = Bench::voting();
    bench.wait_with_server(7_000);
    let answered = bench.now;
    bench.actions();
    let due = |bench: &Bench| bench.node.next_deadline().unwrap().as_millis();
    while due(&bench) < answered + 2_000 {
        bench.suspend(due(&bench) + 30 - bench.now);
    }
    let (last, vote) = bench.last_poll().unwrap();
    assert!(vote && last.as_millis() >= answered + 1_100, "{last:?}");
}

#[test]
fn stall_within_lease_keeps_vote() {
    for began in (7_000..8_000).step_by(100) {
        let mut bench = Bench::voting();
        bench.wait_with_server(began);
        bench.actions();
        bench.wait(9_000);
        assert!(!bench.cast().contains(&(RING, false)), "{began}");
        let stalled = u32::try_from(began / 1_000).unwrap() + 1;
        bench.echo(stalled);
        bench.echo(stalled + 1);
        assert_eq!(bench.cast(), [(RING, true)], "{began}");
    }
}

#[test]
fn timeout_above_lease_casts_every_interval() {
    let mut bench = Bench::init_sent(ClientConfig {
        timeout: Millis(60_000),
        cast_interval: Millis(3_000),
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.actions();
    bench.wait(11_000);
    assert_eq!(bench.cast(), [(RING, true); 3]);
    bench.wait(200);
    assert_eq!(bench.cast()[0], (RING, false));
}

#[test]
fn repeated_vote_is_cast_and_keeps_interval() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    bench.wait_with_server(3_000);
    bench.actions();
    bench.receive(list_reply(NodeListKind::Quorum, Vote::Nack, RING));
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait_with_server(2_000);
    assert_eq!(bench.cast(), [(RING, false)]);
}

/// Simulates 100 echo requests with the short heartbeat. Returns the number of wake-ups and the
/// longest time between two polls.
///
/// Each reply arrives after `millis`. Timers fire `late` milliseconds too late.
fn idle(millis: u64, late: u64) -> (usize, u64) {
    let mut bench = Bench::init_sent(ClientConfig {
        short_heartbeat: Some(Millis(2_000)),
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    // The first echo reply enables the short heartbeat.
    bench.wait_with_server(1_000);
    let (mut wakes, mut longest, mut answered) = (0, 0, 1);
    while answered < 100 {
        let last = bench.last_poll().unwrap().0;
        let due = bench.node.next_deadline().unwrap();
        bench.actions();
        bench.suspend(due.since(bench.time()) + late);
        wakes += 1;
        assert!(wakes < 200, "no echo is sent");
        longest = longest.max(bench.time().since(last));
        if !bench.sent().is_empty() {
            answered += 1;
            bench.now += millis;
            bench.echo(answered);
            assert_eq!(bench.cast(), [], "not with the answer");
        }
    }
    (wakes, longest)
}

#[test]
fn vote_is_cast_together_with_next_echo() {
    for (millis, late) in [(0, 0), (1, 1), (3, 10)] {
        let (wakes, longest) = idle(millis, late);
        assert!(wakes <= 101, "{wakes} for a hundred echoes");
        assert!(longest <= 5_250 + late, "{longest}");
    }
}

#[test]
fn vote_does_not_wait_for_distant_echo() {
    let (_, longest) = idle(700, 0);
    assert!(longest <= 5_250, "{longest}");
}

#[test]
fn undecided_server_stops_casting() {
    let mut bench = Bench::voting();
    bench.membership(OTHER_RING, &[1]);
    bench.wait(7_000);
    assert_eq!(bench.cast(), []);
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn new_ring_without_server_gets_nack_at_once() {
    let mut bench = Bench::backing_off();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn busy_votequorum_is_polled_again_soon() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
    bench.wait(99);
    assert_eq!(bench.cast(), []);
    bench.wait(1);
    assert_eq!(bench.cast(), [(RING, true)]);
}

#[test]
fn failed_withdrawal_is_always_repeated() {
    let mut bench = Bench::running();
    bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
    bench.wait(7_000);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn nack_is_confirmed_after_successful_poll() {
    let mut bench = Bench::voting();
    let confirm = || Action::Confirm(confirmation(2));
    bench.receive(vote_info(2, Vote::Nack, RING));
    assert!(bench.actions().contains(&confirm()));
    for _ in 0..3 {
        bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
        assert!(!bench.actions().contains(&confirm()));
        bench.wait(100);
        let (ring, vote) = (RING, false);
        assert_eq!(bench.actions(), [Action::Cast { ring, vote }, confirm()]);
    }
    bench.wait_with_server(5_000);
    assert!(!bench.actions().contains(&confirm()), "confirmed only once");
    bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
    bench.wait(100);
    assert!(!bench.actions().contains(&confirm()), "it was taken before");
}

#[test]
fn nack_is_confirmed_when_its_ring_ends() {
    let send = || Action::Confirm(confirmation(2));
    let mut bench = Bench::voting();
    bench.receive(vote_info(2, Vote::Nack, RING));
    bench.corosync(Corosync::CastFailed(CastFault::TryAgain));
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    assert!(bench.actions().contains(&send()));
    let mut bench = Bench::voting();
    bench.receive(vote_info(2, Vote::Nack, RING));
    bench.actions();
    bench.corosync(Corosync::CastFailed(CastFault::OldRing));
    assert!(!bench.actions().contains(&send()), "the old vote stands");
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.last_poll(), Some((bench.time(), false)));
    assert!(bench.actions().contains(&send()));
}

#[test]
fn rejected_withdrawal_is_repeated_in_new_ring() {
    let mut bench = Bench::voting();
    bench.receive(vote_info(2, Vote::Nack, RING));
    bench.corosync(Corosync::CastFailed(CastFault::OldRing));
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn poll_for_old_ring_keeps_connection() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::CastFailed(CastFault::OldRing));
    assert_eq!(bench.notices(), [Notice::OldRingPolled]);
    assert!(bench.server().is_running());
}

#[test]
fn rejected_poll_ends_daemon() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::CastFailed(CastFault::Refused(
        "CS_ERR_NOT_EXIST".into(),
    )));
    let cast = Action::Cast {
        ring: RING,
        vote: false,
    };
    assert_eq!(
        bench.actions(),
        [cast, Action::Disconnect, Action::Exit { ok: false }]
    );
    let reason = Reason::PollFailed("CS_ERR_NOT_EXIST".into());
    assert_eq!(reason.next(), Next::Exit { ok: false });
    assert_eq!(
        reason.to_string(),
        "Can't call votequorum_qdevice_poll. Error CS_ERR_NOT_EXIST"
    );
}

#[test]
fn nothing_is_cast_before_first_ring() {
    let mut bench = Bench::new(config());
    bench.handle(Event::Shutdown);
    assert_eq!(bench.actions(), [Action::Exit { ok: true }]);
}

#[test]
fn lost_server_casts_nack_periodically() {
    let mut bench = Bench::voting();
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.cast(), [(RING, false)]);
    bench.wait(5_000);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn rejected_last_poll_is_not_repeated() {
    let mut bench = Bench::voting();
    bench.wait(1_200);
    assert_eq!(bench.last_poll(), Some((bench.time(), true)));
    bench.actions();
    bench.corosync(Corosync::CastFailed(CastFault::OldRing));
    assert_eq!(bench.cast(), []);
}

#[test]
fn poll_is_recent_for_a_quarter_of_the_timeout() {
    let bench = Bench::voting();
    let mut shared = bench.node.shared().clone();
    for (millis, is_recent) in [(2_499, true), (2_500, false)] {
        let output = &mut Output::default();
        let turn = shared.turn(bench.time().after(Millis(millis)), output);
        assert_eq!(has_cast_recently(&turn), is_recent);
    }
}

#[test]
fn history_of_single_server_has_only_its_votes() {
    let mut bench = Bench::voting();
    bench.membership(OTHER_RING, &[1, 2]);
    bench.wait(1_000);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    assert_eq!(
        bench.report().history.pop().unwrap().new,
        Vote::WaitForReply
    );
}
