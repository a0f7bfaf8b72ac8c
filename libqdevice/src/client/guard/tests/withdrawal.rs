//! When the vote ends, and when a server may hear of that.

use super::*;

#[test]
fn nack_is_confirmed_after_count() {
    let mut bench = Bench::serving(1);
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), vec![]));
    bench.notify(Quorate::No);
    assert_eq!(bench.settle(Wish::NoPoll), (None, confirmed()));
}

#[test]
fn ack_in_reply_replaces_held_confirmation() {
    let mut bench = Bench::serving(1);
    bench.push_nack(0);
    bench.poll(Wish::NoPoll);
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.settle(Wish::Cast), (Some(true), vec![]));
}

#[test]
fn nack_for_earlier_report_is_confirmed_at_once() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    let _report = bench.report(0);
    let permit = bench.guard.on_push(0, Vote::Nack, OTHER_RING, 7).unwrap();
    assert_eq!(permit.into_action(), (0, Action::Send(confirmation(7))));
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn nack_for_earlier_report_ends_current_grant() {
    let mut bench = Bench::serving(1);
    assert_eq!(bench.guard.on_push(0, Vote::Nack, RING, 7), None);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), vec![]));
}

#[test]
fn failed_withdrawal_holds_announcements_back() {
    let mut bench = Bench::serving(1);
    let announcement = vec![Action::Confirm(Message::Relay(Relay::default()))];
    bench.guard.give_up(0);
    bench.guard.announce(0, Relay::default());
    assert_eq!(
        bench.settle(Wish::NoPoll),
        (Some(false), announcement.clone())
    );
    bench.guard.on_busy(bench.now);
    assert_eq!(bench.at(99).settle(Wish::NoPoll), (None, vec![]));
    assert_eq!(bench.deadline(), Some(100));
    assert_eq!(
        bench.at(100).settle(Wish::NoPoll),
        (Some(false), announcement)
    );
}

#[test]
fn goodbye_repeats_failed_poll() {
    let mut bench = Bench::serving(1);
    bench.guard.on_busy(bench.now);
    let goodbye = bench.guard.say_goodbye(0, 7).unwrap();
    assert!(Permit::is_needed_for(goodbye.action()));
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn forming_ring_waits_until_lease_ends() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    bench.guard.on_closed(0);
    assert_eq!(bench.at(11_199).poll(Wish::NoPoll), None);
    assert_eq!(bench.at(11_200).poll(Wish::NoPoll), Some(false));
}

#[test]
fn forming_ring_needs_waiting_server() {
    let mut undecided = Bench::with_servers(1);
    let mut released = Bench::with_servers(1);
    released.push_nack(0);
    assert_eq!(released.settle(Wish::NoPoll).1, confirmed());
    let mut unaware = Bench::with_servers(1);
    unaware.guard.give_up(0);
    unaware.guard.on_closed(0);
    unaware.guard.give_up(0);
    unaware.connect(0, Known(5));
    let mut overtaken = Bench::with_servers(1);
    overtaken.enter(OTHER_RING, &[1, 2]);
    overtaken.poll(Wish::Withdraw);
    overtaken.notify(Quorate::Yes);
    let polls = [&mut undecided, &mut released, &mut unaware, &mut overtaken].map(|bench| {
        bench.enter(NEXT_RING, &[1]);
        bench.poll(Wish::NoPoll)
    });
    assert_eq!(polls, [None, Some(false), Some(false), Some(false)]);
}

#[test]
fn release_ends_grant_under_other_name() {
    let outside_set = Quorum::new(vec![vec![Some(0)]], Vec::new());
    let named_twice = Quorum::new(vec![vec![Some(0), Some(1), Some(2)]], vec![(1, 0)]);
    let together = Quorum::new(vec![vec![Some(0), Some(1), Some(2)]], Vec::new());
    for (quorum, identity, is_kept) in [
        (&outside_set, Known(5), false),
        (&outside_set, Anonymous, false),
        (&outside_set, Known(6), true),
        (&named_twice, Known(5), false),
        (&together, Known(5), true),
    ] {
        let mut bench = Bench::serving(3);
        bench.quorum = quorum.clone();
        bench.guard.on_identity(0, Known(5), &bench.local);
        bench.guard.on_identity(1, identity, &bench.local);
        bench.guard.on_closed(0);
        bench.push_nack(1);
        bench.poll(Wish::NoPoll);
        assert_eq!(
            bench.guard.grant(0).is_held(),
            is_kept,
            "{quorum:?} {identity:?}"
        );
    }
}

#[test]
fn grant_moves_only_within_one_process() {
    for (run, is_closed, is_moved) in [(9, true, true), (10, true, false), (9, false, false)] {
        let mut bench = Bench::serving(1);
        bench.guard.add_server(Unknown);
        if is_closed {
            bench.guard.on_closed(0);
        }
        bench.guard.on_other_name(0, 1, run);
        let held = [0, 1].map(|server| bench.guard.grant(server).is_held());
        assert_eq!(held, [!is_moved, is_moved]);
    }
}

#[test]
fn forced_vote_waits_and_ends_with_ring() {
    let mut bench = Bench::with_servers(1);
    let starts_at = bench.guard.force(bench.now, &bench.local).as_millis();
    assert_eq!(bench.guard.forced_from(), Some(Time::from_millis(26_400)));
    assert_eq!(bench.at(starts_at - 1).poll(Wish::Cast), None);
    assert_eq!(
        bench.guard.cancel_wait_for_all(bench.now, &bench.local),
        None
    );
    assert_eq!(bench.at(starts_at).poll(Wish::Cast), Some(true));
    assert!(
        bench
            .guard
            .cancel_wait_for_all(bench.now, &bench.local)
            .is_some()
    );
    assert_eq!(bench.poll(Wish::NoPoll), None);
    bench.enter(OTHER_RING, &[1, 2]);
    assert_eq!(bench.poll(Wish::Cast), None);
}

#[test]
fn nack_ends_forced_vote() {
    let mut bench = Bench::with_servers(1);
    let starts_at = bench.guard.force(bench.now, &bench.local).as_millis();
    assert_eq!(bench.at(starts_at).poll(Wish::Cast), Some(true));
    bench.connect(0, Known(5));
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Cast), (Some(false), confirmed()));
}

#[test]
fn joining_node_never_polls() {
    let mut bench = Bench::serving(1);
    bench.local.is_joining = true;
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::Withdraw), (None, confirmed()));
}

#[test]
fn ack_after_goodbye_is_no_grant() {
    let mut bench = Bench::serving(1);
    let _goodbye = bench.guard.say_goodbye(0, 7);
    bench.guard.on_reply(0, Vote::Ack, OTHER_RING);
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}

#[test]
fn restored_vote_is_withdrawn_again() {
    let mut bench = Bench::serving(1);
    bench.guard.give_up(0);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    bench.notify(Quorate::No);
    assert_eq!(bench.poll(Wish::NoPoll), None);
    bench.notify(Quorate::Yes);
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
    assert_eq!(bench.poll(Wish::NoPoll), None);
}

#[test]
fn nack_after_goodbye_is_not_confirmed() {
    let mut bench = Bench::serving(1);
    let _goodbye = bench.guard.say_goodbye(0, 7);
    bench.push_nack(0);
    assert_eq!(bench.settle(Wish::NoPoll), (Some(false), vec![]));
}

#[test]
fn stuck_ring_withdraws_before_it_confirms() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    bench.at(10_000).connect(0, Known(5));
    bench.guard.on_reply(0, Vote::Ack, NEXT_RING);
    bench.push_nack(0);
    assert_eq!(bench.at(19_999).settle(Wish::NoPoll), (None, vec![]));
    assert_eq!(
        bench.at(20_000).settle(Wish::NoPoll),
        (Some(false), confirmed())
    );
}

/// The ring has formed before the first report, which therefore tells the server of its quorum.
#[test]
fn forming_ring_waits_after_late_first_report() {
    let mut bench = Bench::with_servers(1);
    bench.guard.on_closed(0);
    bench.guard.give_up(0);
    bench.connect(0, Known(5));
    bench.enter(OTHER_RING, &[1, 2]);
    assert_eq!(bench.poll(Wish::Withdraw), Some(false));
    bench.notify(Quorate::Yes);
    bench.guard.on_report_answered(0);
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.poll(Wish::NoPoll), None);
}

#[test]
fn vote_is_not_cast_in_next_ring() {
    let mut bench = Bench::serving(1);
    assert_eq!(bench.guard.polls().cast_at(), Some(bench.now));
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.guard.polls().cast_at(), None);
}

#[test]
fn withdrawal_in_formed_ring_releases_no_server() {
    let mut bench = Bench::with_servers(1);
    assert_eq!(bench.poll(Wish::Withdraw), Some(false));
    assert!(bench.guard.grant(0).waits());
}

#[test]
fn unaware_server_does_not_wait_for_lease() {
    let mut bench = Bench::with_servers(1);
    bench.guard.add_server(Unknown);
    bench.connect(1, Known(6));
    bench.guard.on_closed(0);
    bench.guard.on_closed(1);
    assert!(bench.guard.grant(0).waits());
    assert!(!bench.guard.grant(1).waits());
}

#[test]
fn no_vote_beside_quorate_absent_nodes() {
    let mut bench = Bench::serving(1);
    bench.configure_nodes(3, None);
    assert!(!bench.guard.can_use_vote(&bench.local));
    assert_eq!(bench.poll(Wish::Cast), Some(false));
}
