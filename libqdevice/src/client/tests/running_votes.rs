//! Tests of the values that come from the running votequorum, and not from corosync.conf.

use crate::base::{Algorithm, Millis, Quorate, Time};
use crate::client::tests::harness::{Bench, RING, running_votes};
use crate::client::{Corosync, Link, LinkFault, RunningVotes, device_report};
use crate::report::{DeviceReport, Heading, HealthState, Moment, judge};
use crate::vote::{Strategy, WaitForAll};
use crate::wire::Message;

fn report(bench: &Bench) -> DeviceReport {
    let wall = |at: Time| Moment(at.as_millis());
    device_report(&bench.node, Heading::of("test", Moment(0)), &wall)
}

#[test]
fn reloaded_wait_for_all_keeps_no_vote() {
    let mut bench = Bench::voting();
    bench.config_mut().strategy = Strategy::of(Algorithm::Lms);
    bench.config_mut().wait_for_all = WaitForAll::Yes;
    bench.corosync(Corosync::Votequorum(running_votes(WaitForAll::No)));
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn reloaded_wait_for_all_needs_restart_of_corosync() {
    let mut bench = Bench::voting();
    bench.start_with(WaitForAll::No);
    assert_eq!(judge(&report(&bench), None).state, HealthState::Healthy);
    bench.config_mut().wait_for_all = WaitForAll::Yes;
    let health = judge(&report(&bench), None);
    assert_eq!(health.state, HealthState::RestartCorosync);
    assert!(health.to_string().contains("systemctl restart corosync "));
}

#[test]
fn adopted_expected_votes_allow_short_heartbeat() {
    let mut bench = Bench::voting();
    bench.config_mut().short_heartbeat = Some(Millis(2_000));
    let at_start = RunningVotes {
        expected_votes: 2,
        ..running_votes(WaitForAll::No)
    };
    bench.corosync(Corosync::Votequorum(at_start));
    bench.corosync(Corosync::Votequorum(running_votes(WaitForAll::No)));
    bench.quorum(Quorate::Yes);
    assert_eq!(report(&bench).expected_votes, 3);
    bench.wait_with_server(2_000);
    let shortens = |message: &Message| matches!(message, Message::SetOption(options) if options.heartbeat == Some(Millis(2_000)));
    assert!(bench.sent().iter().any(shortens));
}
