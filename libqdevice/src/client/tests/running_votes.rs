//! Tests of the values that come from the running votequorum, and not from corosync.conf.

use crate::base::{Algorithm, Millis, NodeList, Quorate, Time, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, init_reply, running_votes, vote_info,
};
use crate::client::{
    ClientConfig, ClusterConfig, Corosync, Link, LinkFault, RunningVotes, VoteFacts, device_report,
};
use crate::report::{DeviceReport, Heading, HealthState, Moment, judge};
use crate::vote::{Strategy, WaitForAll};
use crate::wire::{Message, NodeListKind};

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

/// Returns node 1 of three with `lms` and one vote for the device. It is alone, and the server has given it the vote.
fn alone_of_three(expected_votes: Option<u32>) -> Bench {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        nodes: NodeList::of_ids([1, 2, 3]),
        expected_votes,
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
    bench
}

fn reload_three(bench: &mut Bench, expected_votes: Option<u32>) {
    let config = Ok(ClusterConfig {
        nodes: NodeList::of_ids([1, 2, 3]),
        expected_votes,
        ..cluster_config()
    });
    let facts = VoteFacts::default();
    bench.corosync(Corosync::Reloaded { config, facts });
}

#[test]
fn no_vote_while_absent_nodes_could_be_quorate() {
    let mut bench = alone_of_three(None);
    let polls = bench.cast();
    assert!(!polls.is_empty() && polls.iter().all(|(_, vote)| !vote));
    let report = report(&bench);
    assert_eq!(report.cast.vote, Vote::Nack);
    let health = judge(&report, None);
    assert_eq!(health.state, HealthState::UnsafeVotes);
    assert!(health.to_string().contains("expected_votes: 4"));
    assert_eq!(alone_of_three(Some(4)).cast(), [(OTHER_RING, true)]);
}

#[test]
fn reload_of_expected_votes_changes_the_vote() {
    let mut bench = alone_of_three(Some(4));
    bench.actions();
    reload_three(&mut bench, None);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    reload_three(&mut bench, Some(4));
    let is_membership = |message: &Message| matches!(message, Message::NodeList(list) if list.kind == Some(NodeListKind::Membership));
    assert!(
        bench.sent().iter().any(is_membership),
        "asks the server again"
    );
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    assert_eq!(bench.cast(), [(OTHER_RING, true)]);
}
