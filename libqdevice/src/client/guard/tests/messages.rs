//! The messages that the guard writes.

use super::{Bench, NEXT_RING};
use crate::base::ServerIdentity::Known;
use crate::base::{Heuristics, Millis};
use crate::client::Action;
use crate::client::guard::{Greeting, Lease, Permit, Report, Wish};
use crate::wire::{LeaseUpdate, Message, Options};

fn reported_lease(bench: &mut Bench) -> Option<LeaseUpdate> {
    let action = bench.report(0);
    assert!(Permit::is_needed_for(&action));
    let Action::Send(Message::NodeList(list)) = action else {
        panic!("{action:?} is no report");
    };
    assert_eq!(list.heuristics, Heuristics::Pass);
    list.lease
}

#[test]
fn report_mentions_only_a_held_grant() {
    let mut bench = Bench::serving(1);
    bench.connect(0, Known(5));
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::Kept));
    bench.guard.give_up(0);
    assert_eq!(reported_lease(&mut bench), None);
}

#[test]
fn only_requested_echo_renews_lease() {
    let mut bench = Bench::serving(1);
    let now = bench.at(1_000).now;
    assert_eq!(bench.guard.on_echo_reply(0, 1, now), None);
    let request = bench.guard.request_echo(0, now).unwrap();
    assert!(Permit::is_needed_for(request.action()));
    assert_eq!(bench.deadline(), Some(11_200));
    let now = bench.at(1_300).now;
    assert_eq!(bench.guard.on_echo_reply(0, 1, now), Some(300));
    assert_eq!(bench.deadline(), Some(12_200));
}

#[test]
fn announced_end_stops_wait_in_next_ring() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    assert_eq!(bench.poll(Wish::NoPoll), None);
    let farewell = bench.guard.announce_end(0, 7);
    assert!(Permit::is_needed_for(farewell.action()));
    assert!(matches!(farewell.action(), Action::SendLast(message) if message.seq() == Some(7)));
    assert_eq!(bench.poll(Wish::NoPoll), Some(false));
}

#[test]
fn policy_needs_no_permit_for_other_actions() {
    let option = Action::Send(Message::SetOption(Options::default()));
    assert!(!Permit::is_needed_for(&option));
    assert!(!Permit::is_needed_for(&Action::Disconnect));
}

#[test]
fn report_says_that_vote_is_useless() {
    let mut bench = Bench::serving(1);
    bench.local.membership.running.quorum = 3;
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::CannotUse));
}

#[test]
fn ring_is_reported_after_configured_nodes() {
    let mut bench = Bench::with_servers(1);
    let report = Report {
        seq: 3,
        heuristics: Heuristics::Pass,
        mentions_grant: false,
    };
    assert_eq!(
        bench.guard.report_ring(0, report, bench.now, &bench.local),
        None
    );
    let last_server = Some(LeaseUpdate::OtherServer);
    let permit = bench
        .guard
        .report_nodes(0, 2, true, last_server, &bench.local);
    let Action::Send(Message::NodeList(list)) = permit.action() else {
        panic!("{permit:?} is no report");
    };
    assert_eq!(list.nodes, bench.local.config.nodes);
    assert_eq!(list.about, bench.local.config.about);
    assert_eq!(list.lease, last_server);
    assert!(
        bench
            .guard
            .report_ring(0, report, bench.now, &bench.local)
            .is_some()
    );
}

#[test]
fn only_safe_heartbeats_are_announced() {
    let Bench {
        mut guard,
        local,
        now,
        ..
    } = Bench::serving(1);
    for (heartbeat, is_allowed) in [
        (10_001, false),
        (10_000, true),
        (7_001, false),
        (7_000, true),
    ] {
        let change = guard.change_heartbeat(0, Millis(heartbeat), 4, now, &local);
        assert_eq!(change.is_some(), is_allowed);
    }
}

#[test]
fn heartbeat_stays_while_earlier_lease_runs() {
    let mut bench = Bench::serving(1);
    bench.connect(0, Known(5));
    let Bench {
        mut guard,
        local,
        now,
        ..
    } = bench;
    for (heartbeat, is_allowed) in [(7_000, false), (8_000, true), (9_000, true)] {
        let change = guard.change_heartbeat(0, Millis(heartbeat), 4, now, &local);
        assert_eq!(change.is_some(), is_allowed);
    }
}

#[test]
fn shorter_heartbeat_in_init_ends_kept_vote() {
    for (heartbeat, vote) in [(7_999, false), (8_000, true), (8_001, true)] {
        let mut bench = Bench::serving(1);
        let greeting = Greeting {
            lease: Lease::new(Millis(heartbeat), bench.now),
            ..bench.greeting(Known(5))
        };
        bench.guard.on_accepted(0, greeting, &bench.local);
        assert_eq!(bench.poll(Wish::Cast), Some(vote), "{heartbeat}");
    }
}

/// The node reports no kept vote for a new ring, so the server cannot wait too briefly for one.
#[test]
fn shorter_heartbeat_keeps_wait_in_new_ring() {
    let mut bench = Bench::serving(1);
    bench.enter(NEXT_RING, &[1]);
    let greeting = Greeting {
        lease: Lease::new(Millis(7_999), bench.now),
        ..bench.greeting(Known(5))
    };
    bench.guard.on_accepted(0, greeting, &bench.local);
    assert_eq!(bench.poll(Wish::NoPoll), None);
}

#[test]
fn report_mentions_no_grant_after_its_lease() {
    for (millis, lease) in [(11_199, Some(LeaseUpdate::Kept)), (11_200, None)] {
        let mut bench = Bench::serving(1);
        bench.at(millis).connect(0, Known(5));
        assert_eq!(reported_lease(&mut bench), lease);
    }
}
