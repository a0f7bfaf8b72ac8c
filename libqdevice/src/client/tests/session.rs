use crate::base::{Heuristics, NodeList, Quorate, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, config_with_heuristics, init_reply, list_reply, vote_info,
};
use crate::client::{Action, CastFault, Corosync, Event, Link, Reason};
use crate::report::HeuristicsMode;
use crate::wire::{
    Echo, HeuristicsReply, Malformed, Message, NodeListKind, NodeListReply, Options, Plain, Relay,
    SendFault, ServerError, VoteReply,
};

fn confirmation(seq: u32) -> Action {
    Action::Send(Message::VoteInfoReply(Plain { seq: Some(seq) }))
}

#[test]
fn pushed_vote_is_cast_before_confirmation() {
    let mut bench = Bench::running();
    bench.receive(vote_info(77, Vote::Ack, RING));
    let cast = Action::Cast {
        ring: RING,
        vote: true,
    };
    assert_eq!(bench.actions(), [cast, confirmation(77)]);
    bench.receive(vote_info(78, Vote::Nack, RING));
    let cast = Action::Cast {
        ring: RING,
        vote: false,
    };
    let confirm = Action::Confirm(Message::VoteInfoReply(Plain { seq: Some(78) }));
    assert_eq!(bench.actions(), [cast, confirm]);
}

#[test]
fn vote_for_other_ring_is_only_confirmed() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
    assert_eq!(bench.actions(), [confirmation(1)]);
    bench.receive(list_reply(NodeListKind::Membership, Vote::Ack, OTHER_RING));
    assert_eq!(bench.actions(), []);
    bench.wait(5_000);
    assert_eq!(bench.cast(), []);
}

/// The server knows only the ring of INIT until the heuristics allow the first reports.
#[test]
fn vote_for_ring_of_init_ends_with_that_ring() {
    let mut bench = Bench::init_sent(config());
    bench.config_mut().heuristics = config_with_heuristics(HeuristicsMode::Sync).heuristics;
    bench.receive(Message::InitReply(init_reply(2)));
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(1, Vote::Ack, RING));
    assert!(!bench.cast().contains(&(OTHER_RING, true)));
    assert!(bench.server().session().is_some());
}

/// The confirmation lets the server give the vote to others, while the heuristics still delay the
/// report of the new ring.
#[test]
fn nack_for_old_ring_is_polled_in_new_one() {
    let mut bench = Bench::voting();
    bench.config_mut().heuristics = config_with_heuristics(HeuristicsMode::Sync).heuristics;
    bench.membership(OTHER_RING, &[1]);
    bench.actions();
    bench.receive(vote_info(2, Vote::Nack, RING));
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    bench.receive(vote_info(3, Vote::Ack, RING));
    assert!(!bench.cast().contains(&(OTHER_RING, true)));
}

#[test]
fn vote_before_membership_reply_counts() {
    let mut bench = Bench::running();
    bench.receive(list_reply(
        NodeListKind::InitialConfig,
        Vote::AskLater,
        RING,
    ));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.receive(list_reply(NodeListKind::Membership, Vote::NoChange, RING));
    bench.receive(list_reply(NodeListKind::Quorum, Vote::NoChange, RING));
    assert_eq!(bench.cast(), [(RING, true)]);
}

#[test]
fn every_reply_type_delivers_vote() {
    let vote = VoteReply {
        seq: Some(1),
        vote: Some(Vote::Ack),
        ring: Some(RING),
        server_id: None,
    };
    let heuristics = HeuristicsReply {
        seq: Some(1),
        vote: Some(Vote::Ack),
        ring: Some(RING),
        heuristics: Heuristics::Pass,
    };
    for reply in [
        list_reply(NodeListKind::ChangedConfig, Vote::Ack, RING),
        Message::AskForVoteReply(vote),
        Message::HeuristicsChangeReply(heuristics),
    ] {
        let mut bench = Bench::running();
        bench.receive(reply);
        assert_eq!(
            bench.actions(),
            [Action::Cast {
                ring: RING,
                vote: true
            }]
        );
    }
}

#[test]
fn nothing_is_cast_while_server_is_undecided() {
    for vote in [Vote::AskLater, Vote::WaitForReply] {
        let mut bench = Bench::voting();
        bench.receive(list_reply(NodeListKind::Quorum, vote, RING));
        bench.wait(7_999);
        assert_eq!(bench.cast(), [], "{vote:?}");
    }
}

#[test]
fn reply_without_required_option_disconnects() {
    let list = NodeListReply {
        seq: Some(1),
        kind: Some(NodeListKind::Quorum),
        ring: Some(RING),
        vote: Some(Vote::Ack),
        delay: None,
    };
    let vote = VoteReply {
        seq: Some(1),
        vote: Some(Vote::Ack),
        ring: Some(RING),
        server_id: None,
    };
    let heuristics = HeuristicsReply {
        seq: Some(1),
        vote: Some(Vote::Ack),
        ring: Some(RING),
        heuristics: Heuristics::Undefined,
    };
    for message in [
        Message::NodeListReply(NodeListReply { seq: None, ..list }),
        Message::NodeListReply(NodeListReply { kind: None, ..list }),
        Message::NodeListReply(NodeListReply { ring: None, ..list }),
        Message::NodeListReply(NodeListReply { vote: None, ..list }),
        Message::VoteInfo(VoteReply { seq: None, ..vote }),
        Message::VoteInfo(VoteReply { vote: None, ..vote }),
        Message::AskForVoteReply(VoteReply { ring: None, ..vote }),
        Message::HeuristicsChangeReply(heuristics),
        Message::ServerError(ServerError {
            seq: Some(1),
            error: None,
        }),
    ] {
        let mut bench = Bench::running();
        let reason = Reason::OptionMissing(message.msg_type());
        bench.receive(message.clone());
        assert_eq!(bench.reason(), Some(reason), "{message:?}");
    }
}

#[test]
fn vote_before_init_reply_disconnects() {
    for message in [
        vote_info(1, Vote::Ack, RING),
        list_reply(NodeListKind::Membership, Vote::Ack, RING),
        Message::SetOptionReply(Options::default()),
    ] {
        let mut bench = Bench::init_sent(config());
        let reason = Reason::Unexpected(message.msg_type());
        bench.receive(message);
        assert_eq!(bench.reason(), Some(reason));
    }
}

#[test]
fn client_message_from_server_disconnects() {
    for message in [
        Message::StartTls(Plain::default()),
        Message::EchoRequest(Echo::new(1)),
        Message::AskForVote(Plain::default()),
        Message::VoteInfoReply(Plain::default()),
    ] {
        let mut bench = Bench::running();
        let reason = Reason::Unexpected(message.msg_type());
        bench.receive(message);
        assert_eq!(bench.reason(), Some(reason));
    }
}

#[test]
fn server_error_disconnects() {
    for mut bench in [Bench::init_sent(config()), Bench::running()] {
        bench.receive(Message::ServerError(ServerError {
            seq: None,
            error: Some(10),
        }));
        assert_eq!(bench.reason(), Some(Reason::ServerError(10)));
    }
}

#[test]
fn malformed_message_or_full_queue_disconnects() {
    let mut bench = Bench::running();
    bench.link(Link::Received(Err(Malformed::UnknownType(99))));
    assert_eq!(
        bench.reason(),
        Some(Reason::Malformed(Malformed::UnknownType(99)))
    );
    let mut bench = Bench::running();
    bench.link(Link::SendFailed(SendFault::QueueFull));
    assert_eq!(
        bench.reason(),
        Some(Reason::CannotSend(SendFault::QueueFull))
    );
}

#[test]
fn sends_8_echoes_per_heartbeat_one_at_a_time() {
    let mut bench = Bench::running();
    for seq in 1..=3 {
        bench.wait(999);
        assert_eq!(bench.sent(), []);
        bench.wait(1);
        assert_eq!(bench.sent(), [Message::EchoRequest(Echo::new(seq))]);
        bench.echo(seq);
    }
    bench.wait(8_000);
    assert_eq!(bench.sent(), [Message::EchoRequest(Echo::new(4))]);
}

#[test]
fn silent_server_is_left_when_lease_ends() {
    let mut bench = Bench::voting();
    bench.wait_with_server(3_500);
    // The last answered echo request was sent at 3 s.
    bench.wait(3_000 + 11_200 - 3_500 - 1);
    assert!(!bench.cast().contains(&(RING, false)));
    bench.wait(1);
    let (ring, vote) = (RING, false);
    let actions = bench.actions();
    assert_eq!(
        actions[..2],
        [Action::Cast { ring, vote }, Action::Disconnect]
    );
    assert!(bench.is_backing_off());
}

#[test]
fn late_echo_reply_counts_from_request() {
    let mut bench = Bench::voting();
    bench.wait(9_000);
    bench.echo(1);
    bench.wait(1_000 + 11_200 - 9_000 - 1);
    assert_eq!(bench.reason(), None);
    bench.wait(1);
    assert_eq!(bench.reason(), Some(Reason::EchoTimeout));
}

#[test]
fn resumed_process_checks_lease_before_casting() {
    let mut bench = Bench::voting();
    bench.wait_with_server(8_000);
    bench.actions();
    bench.suspend(60_000);
    assert!(!bench.cast().contains(&(RING, true)));
    assert!(bench.is_backing_off());
}

#[test]
fn no_event_casts_ack_after_lease() {
    let late = |event| {
        let mut bench = Bench::voting();
        bench.wait_with_server(8_000);
        bench.actions();
        bench.now += 11_200;
        bench.handle(event);
        bench.cast()
    };
    let received = |message| Event::Link(Link::Received(Ok(message)));
    for event in [
        received(vote_info(2, Vote::Ack, RING)),
        received(list_reply(NodeListKind::Quorum, Vote::Ack, RING)),
        received(Message::EchoReply(Echo::new(9))),
        Event::Corosync(Corosync::Quorum {
            quorate: Quorate::Yes,
            nodes: NodeList::of_ids([1]),
        }),
        Event::Corosync(Corosync::CastFailed(CastFault::TryAgain)),
    ] {
        let mut cast = late(event.clone());
        cast.dedup();
        assert_eq!(cast, [(RING, false)], "{event:?}");
    }
}

#[test]
fn suspension_beyond_lease_withdraws_vote() {
    for millis in [11_200, 60_000] {
        let mut bench = Bench::voting();
        bench.wait_with_server(8_000);
        bench.actions();
        bench.suspend(millis);
        assert_eq!(bench.reason(), Some(Reason::Overslept(millis)));
        let mut bench = Bench::voting();
        bench.wait_with_server(8_000);
        bench.actions();
        bench.suspend(millis);
        assert_eq!(bench.cast(), [(RING, false)]);
    }
}

#[test]
fn suspension_within_lease_keeps_vote() {
    let mut bench = Bench::voting();
    bench.wait_with_server(8_000);
    bench.actions();
    bench.suspend(11_199);
    assert_eq!(bench.sent(), [Message::EchoRequest(Echo::new(9))]);
    assert!(bench.server().is_running());
}

#[test]
fn unexpected_echo_reply_disconnects() {
    let mut bench = Bench::running();
    bench.wait(1_000);
    bench.echo(2);
    assert_eq!(bench.reason(), Some(Reason::UnexpectedEcho));
    let mut bench = Bench::init_sent(config());
    bench.echo(1);
    assert_eq!(bench.reason(), Some(Reason::UnexpectedEcho));
}

#[test]
fn messages_without_connection_are_ignored() {
    let mut bench = Bench::backing_off();
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.link(Link::Up);
    bench.handle(Event::Link(Link::SendFailed(SendFault::QueueFull)));
    assert_eq!(bench.actions(), []);
}

#[test]
fn rejects_early_replies_and_unknown_relay() {
    for message in [
        Message::AskForVoteReply(VoteReply::default()),
        Message::NodeListReply(NodeListReply::default()),
        Message::HeuristicsChangeReply(HeuristicsReply::default()),
        Message::Relay(Relay::default()),
    ] {
        // The first reports wait for the second run.
        let mut bench = Bench::init_sent_with_heuristics();
        bench.receive(Message::InitReply(init_reply(2)));
        let kind = message.msg_type();
        bench.receive(message);
        assert_eq!(bench.reason(), Some(Reason::Unexpected(kind)));
    }
}

#[test]
fn server_without_id_is_remembered_after_its_ack() {
    for (vote, is_remembered) in [(Vote::Ack, true), (Vote::Nack, false)] {
        let mut bench = Bench::running();
        bench.take_part();
        bench.receive(vote_info(1, vote, RING));
        assert_eq!(
            bench.actions().contains(&Action::RememberServer(u64::MAX)),
            is_remembered
        );
    }
}
