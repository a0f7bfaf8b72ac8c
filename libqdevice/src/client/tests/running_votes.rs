//! Tests of the values that come from the running votequorum, and not from corosync.conf.

use crate::base::{Algorithm, Millis, NodeId, NodeList, Quorate, RingId, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, init_reply, running_votes, vote_info,
};
use crate::client::{ClientConfig, ClusterConfig, Corosync, Link, LinkFault, RunningVotes};
use crate::vote::{Strategy, VoteFacts, WaitForAll};
use crate::wire::{LeaseUpdate, Message, NodeListKind, OptType};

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
fn reloaded_wait_for_all_names_the_restart() {
    let mut bench = Bench::voting();
    bench.start_with(WaitForAll::No);
    assert!(bench.report().awaits_corosync_restart.is_empty());
    bench.config_mut().wait_for_all = WaitForAll::Yes;
    assert_eq!(
        bench.report().awaits_corosync_restart,
        ["quorum.wait_for_all"]
    );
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
    assert_eq!(bench.report().expected_votes, 3);
    bench.wait_with_server(2_000);
    let shortens = |message: &Message| matches!(message, Message::SetOption(options) if options.heartbeat == Some(Millis(2_000)));
    assert!(bench.sent().iter().any(shortens));
}

/// Returns node 1 of three with `lms` and one vote for the device. It is alone, and the server has
/// given it the vote.
fn alone_of_three(expected_votes: Option<u32>) -> Bench {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        nodes: NodeList::of_ids([1, 2, 3]),
        expected_votes,
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.answer_report();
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
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    let report = bench.report();
    assert_eq!(report.cast.vote, Vote::Nack);
    assert_eq!(report.needed_expected_votes, Some(4));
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

/// Returns a quorate node with `lms` and the vote. It has not heard from the other node.
fn voting_with_lms(expected_votes: Option<u32>) -> Bench {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        expected_votes,
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.start_with(WaitForAll::Yes);
    bench.take_part();
    bench
}

/// Ends the connection, and returns whether the node still casts the vote a minute later.
fn keeps_vote(bench: &mut Bench) -> bool {
    assert!(bench.node.view().is_cast(), "there is no vote to keep");
    bench.link(Link::Down(LinkFault::Closed));
    bench.wait(60_000);
    bench.node.view().is_cast()
}

#[test]
fn vote_without_lease_needs_proof_of_every_node() {
    assert!(!keeps_vote(&mut voting_with_lms(Some(3))), "a silent node");
    for (other_node, is_kept) in [(WaitForAll::No, false), (WaitForAll::Yes, true)] {
        let mut bench = voting_with_lms(Some(3));
        bench.hear_waits_for_all(other_node);
        assert_eq!(keeps_vote(&mut bench), is_kept);
    }
}

/// The other node could then keep its old quorum for longer than the server holds the vote back.
#[test]
fn long_sync_timeout_is_no_proof() {
    for (sync_timeout, is_kept) in [(30_000, true), (30_001, false)] {
        let mut bench = voting_with_lms(Some(3));
        bench.config_mut().sync_timeout = Millis(sync_timeout);
        bench.hear_waits_for_all(WaitForAll::Yes);
        assert_eq!(keeps_vote(&mut bench), is_kept);
    }
}

/// A node that starts alone expects two votes, and has them with the device.
#[test]
fn wait_for_all_without_the_device_is_no_proof() {
    let mut bench = voting_with_lms(None);
    bench.hear_waits_for_all(WaitForAll::Yes);
    assert!(!keeps_vote(&mut bench));
}

#[test]
fn vote_without_lease_ends_with_its_proof() {
    let mut bench = voting_with_lms(Some(3));
    bench.hear_waits_for_all(WaitForAll::Yes);
    assert!(keeps_vote(&mut bench));
    bench.actions();
    bench.hear_waits_for_all(WaitForAll::No);
    assert_eq!(bench.cast(), [(RING, false)]);
    assert_eq!(
        bench.server().vote(),
        Vote::Nack,
        "a new proof must not bring it back"
    );
}

/// Only an announcement from the time of the grant shows that no node had left the ring before.
/// corosync may discard one.
#[test]
fn proof_needs_delivery_of_later_announcement() {
    for (delivers_repetition, is_kept) in [(false, false), (true, true)] {
        let mut bench = voting_with_lms(Some(3));
        bench.hear_waits_for_all(WaitForAll::Yes);
        let (node, text) = (NodeId(1), bench.last_announcement().unwrap());
        bench.receive(vote_info(2, Vote::Nack, RING));
        bench.receive(vote_info(3, Vote::Ack, RING));
        bench.corosync(Corosync::Announced { node, text });
        bench.actions();
        bench.wait_with_server(10_000);
        if delivers_repetition {
            bench.deliver_own_announcement();
        }
        bench.membership(OTHER_RING, &[1]);
        bench.receive(vote_info(4, Vote::Ack, OTHER_RING));
        bench.quorum(Quorate::Yes);
        bench.wait_with_server(40_000);
        assert_eq!(keeps_vote(&mut bench), is_kept);
    }
}

/// The old quorum of the other node lasts 6.6 s and 30 s, and 2 % more for the clocks. No echo is
/// due at that time.
#[test]
fn proof_begins_without_another_event() {
    let mut bench = voting_with_lms(Some(3));
    bench.config_mut().ring_time = Millis(6_600);
    bench.hear_waits_for_all(WaitForAll::Yes);
    bench.wait_with_server(10_000);
    bench.deliver_own_announcement();
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::Yes);
    bench.wait_with_server(37_331);
    assert!(!bench.report().keeps_vote);
    bench.wait_with_server(1);
    assert!(bench.report().keeps_vote);
}

#[test]
fn vote_has_a_lease_while_two_nodes_are_absent() {
    for (members, is_kept) in [(&[1, 2][..], true), (&[1], false)] {
        let mut bench = Bench::init_sent(ClientConfig {
            strategy: Strategy::of(Algorithm::Lms),
            nodes: NodeList::of_ids([1, 2, 3]),
            device_votes: None,
            ..config()
        });
        bench.receive(Message::InitReply(init_reply(2)));
        bench.start_with(WaitForAll::Yes);
        bench.corosync(Corosync::Votequorum(RunningVotes {
            expected_votes: 5,
            quorum: 3,
            device_votes: 2,
            ..running_votes(WaitForAll::Yes)
        }));
        bench.take_part();
        bench.hear_waits_for_all(WaitForAll::Yes);
        bench.answer_report();
        let all = RingId::new(1, RING.seq + 1);
        bench.membership(all, &[1, 2, 3]);
        bench.receive(vote_info(1, Vote::Ack, all));
        bench.deliver_own_announcement();
        bench.membership(OTHER_RING, members);
        bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
        bench.quorum(Quorate::Yes);
        bench.wait_with_server(40_000);
        assert_eq!(keeps_vote(&mut bench), is_kept, "{members:?}");
    }
}

/// The daemon has started while node 3 was down. A reload that removes that node forms no new ring.
#[test]
fn removal_of_absent_node_brings_proof_back() {
    let mut bench = Bench::init_sent(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        nodes: NodeList::of_ids([1, 2, 3]),
        expected_votes: Some(3),
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.start_with(WaitForAll::Yes);
    bench.take_part();
    let config = Ok(ClusterConfig {
        expected_votes: Some(3),
        wait_for_all: WaitForAll::Yes,
        ..cluster_config()
    });
    let facts = VoteFacts::default();
    bench.corosync(Corosync::Reloaded { config, facts });
    bench.hear_waits_for_all(WaitForAll::Yes);
    assert!(keeps_vote(&mut bench));
}

/// The absent node may have a dead daemon, and get the vote from a restarted server before its ring
/// has formed.
#[test]
fn lease_outlasts_quorum_of_absent_node() {
    for (time_with_server, is_kept) in [(29_000, false), (40_000, true)] {
        let mut bench = voting_with_lms(Some(3));
        bench.hear_waits_for_all(WaitForAll::Yes);
        bench.deliver_own_announcement();
        bench.membership(OTHER_RING, &[1]);
        bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
        bench.quorum(Quorate::Yes);
        bench.wait_with_server(time_with_server);
        assert_eq!(keeps_vote(&mut bench), is_kept, "{time_with_server}");
    }
}

/// Returns a node with `lms` that is alone and waits for all nodes. The other one may keep its vote
/// without a lease.
fn waiting_alone() -> Bench {
    let mut bench = voting_with_lms(Some(3));
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(2, Vote::Nack, OTHER_RING));
    bench.quorum(Quorate::No);
    bench.corosync(Corosync::WaitsForAll(true));
    bench
}

#[test]
fn lost_wait_withholds_vote() {
    let mut bench = waiting_alone();
    bench.corosync(Corosync::WaitsForAll(false));
    bench.receive(vote_info(3, Vote::Ack, OTHER_RING));
    assert!(!bench.node.view().is_cast());
    bench.corosync(Corosync::WaitsForAll(true));
    assert!(bench.node.view().is_cast());
}

/// With `ffsplit`, no other node keeps a vote without a lease.
#[test]
fn ended_wait_withholds_no_vote_with_ffsplit() {
    let mut bench = waiting_alone();
    bench.config_mut().strategy = Strategy::of(Algorithm::FfSplit);
    bench.corosync(Corosync::WaitsForAll(false));
    bench.receive(vote_info(3, Vote::Ack, OTHER_RING));
    assert!(bench.node.view().is_cast());
}

/// The absent node has not kept its vote, but it may have had one meanwhile.
#[test]
fn returned_vote_has_a_lease() {
    let mut bench = voting_with_lms(Some(3));
    bench.hear_waits_for_all(WaitForAll::Yes);
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::Yes);
    bench.receive(vote_info(3, Vote::Nack, OTHER_RING));
    bench.quorum(Quorate::No);
    bench.corosync(Corosync::WaitsForAll(false));
    bench.receive(vote_info(4, Vote::Ack, OTHER_RING));
    assert!(bench.node.view().is_cast());
    bench.quorum(Quorate::Yes);
    bench.wait_with_server(40_000);
    assert!(!keeps_vote(&mut bench));
}

/// cmap may report the end of the wait before votequorum reports the quorum.
#[test]
fn cancelled_wait_keeps_cast_vote() {
    let mut bench = waiting_alone();
    bench.receive(vote_info(3, Vote::Ack, OTHER_RING));
    bench.corosync(Corosync::WaitsForAll(false));
    assert!(bench.node.view().is_cast());
}

#[test]
fn waiting_node_has_no_use_for_the_vote() {
    let reported = |quorate, nodes: &[u32]| {
        let mut bench = Bench::init_sent(config());
        let mut reply = init_reply(2);
        reply.supported_options = Some(OptType::offered().map(OptType::number).collect());
        bench.receive(Message::InitReply(reply));
        bench.start_with(WaitForAll::Yes);
        bench.quorum(quorate);
        bench.actions();
        bench.membership(OTHER_RING, nodes);
        let Some(Message::NodeList(list)) = bench.sent().pop() else {
            panic!("no membership was reported")
        };
        list.lease
    };
    assert_eq!(reported(Quorate::No, &[1]), Some(LeaseUpdate::CannotUse));
    assert_eq!(reported(Quorate::No, &[1, 2]), None);
    assert_eq!(reported(Quorate::Yes, &[1]), None);
}

#[test]
fn node_that_does_not_wait_has_use_for_the_vote() {
    let mut bench = Bench::init_sent(config());
    let mut reply = init_reply(2);
    reply.supported_options = Some(OptType::offered().map(OptType::number).collect());
    bench.receive(Message::InitReply(reply));
    bench.start_with(WaitForAll::Yes);
    bench.membership(OTHER_RING, &[1]);
    bench.quorum(Quorate::No);
    for (is_waiting, expected) in [(false, None), (true, Some(LeaseUpdate::CannotUse))] {
        bench.actions();
        bench.corosync(Corosync::WaitsForAll(is_waiting));
        let Some(Message::NodeList(list)) = bench.sent().pop() else {
            panic!("the change was not reported")
        };
        assert_eq!(list.lease, expected);
    }
}
