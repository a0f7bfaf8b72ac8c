//! Tests of a vote that the node keeps after it has lost its connection.

use crate::base::{Heuristics, Millis, Quorate, TlsSupport, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, config_with_heuristics, confirmation, init_reply, list_reply,
    preinit_reply, vote_info,
};
use crate::client::{Action, Event, Link, LinkFault, Notice, StartFacts};
use crate::report::HeuristicsMode;
use crate::vote::WaitForAll;
use crate::wire::{InitReply, LeaseUpdate, Message, NodeListKind, OptType, VoteReply};

/// Lets a server that supports leases accept the node.
pub(super) fn accept(bench: &mut Bench, seq: u32) {
    accept_by(None, bench, seq);
}

fn accept_by(server_id: Option<u64>, bench: &mut Bench, seq: u32) {
    let mut reply = init_reply(seq);
    reply.server_id = server_id;
    let options = reply.supported_options.as_mut().unwrap();
    options.push(OptType::Lease.number());
    bench.receive(Message::InitReply(reply));
}

/// A node with the vote of a server that supports leases. Its connection has just been lost.
fn lost() -> Bench {
    let mut bench = Bench::init_sent(config());
    accept(&mut bench, 2);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.wait_with_server(20_000);
    bench.cast();
    bench.link(Link::Down(LinkFault::Closed));
    bench
}

/// Connects a node again until it has sent INIT. Returns the sequence number of the INIT.
fn send_init(bench: &mut Bench) -> u32 {
    bench.wait(600);
    bench.link(Link::Up);
    let preinit = bench.sent().into_iter().find_map(|message| {
        if let Message::PreInit(preinit) = message {
            preinit.seq
        } else {
            None
        }
    });
    bench.receive(preinit_reply(preinit.unwrap(), TlsSupport::Unsupported));
    let init = bench.sent().into_iter().find_map(|message| {
        if let Message::Init(init) = message {
            init.seq
        } else {
            None
        }
    });
    init.unwrap()
}

/// Connects a node again and lets the server accept it. Returns the lease option in the membership
/// report of the node.
fn reconnect(bench: &mut Bench) -> Option<LeaseUpdate> {
    let seq = send_init(bench);
    accept(bench, seq);
    reported_lease(bench)
}

pub(super) fn reported_lease(bench: &mut Bench) -> Option<LeaseUpdate> {
    bench.sent().into_iter().find_map(|message| {
        if let Message::NodeList(list) = message {
            list.lease
        } else {
            None
        }
    })
}

#[test]
fn expired_vote_is_not_called_denied() {
    let mut bench = lost();
    bench.wait(3_000);
    reconnect(&mut bench);
    bench.wait_with_server(10_000);
    assert_eq!(bench.server().vote(), Vote::Nack);
    assert!(bench.report().link.vote_expired);
    bench.receive(vote_info(2, Vote::Nack, RING));
    assert!(!bench.report().link.vote_expired);
}

#[test]
fn changes_address_without_losing_vote() {
    let mut bench = Bench::init_sent(config());
    accept(&mut bench, 2);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.wait(3_000);
    bench.link(Link::OtherAddress("192.0.2.7".into()));
    assert!(bench.actions().contains(&Action::Disconnect));
    assert_eq!(reconnect(&mut bench), Some(LeaseUpdate::Kept));
    assert_eq!(bench.server().vote(), Vote::Ack);
}

#[test]
fn keeps_address_of_server_without_leases() {
    let mut bench = Bench::voting();
    bench.wait(3_000);
    bench.link(Link::OtherAddress("192.0.2.7".into()));
    bench.link(Link::Stalled);
    assert!(!bench.actions().contains(&Action::Disconnect));
    assert_eq!(bench.server().vote(), Vote::Ack);
}

#[test]
fn another_server_does_not_get_kept_vote() {
    let mut bench = Bench::init_sent(config());
    accept_by(Some(5), &mut bench, 2);
    assert_eq!(reported_lease(&mut bench), None);
    let Message::VoteInfo(vote) = vote_info(1, Vote::Ack, RING) else {
        panic!("a vote")
    };
    let server_id = Some(5);
    bench.receive(Message::VoteInfo(VoteReply { server_id, ..vote }));
    assert!(bench.actions().contains(&Action::RememberServer(5)));

    bench.link(Link::Down(LinkFault::Closed));
    let seq = send_init(&mut bench);
    accept_by(Some(5), &mut bench, seq);
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::SameServer));

    bench.link(Link::Down(LinkFault::Closed));
    let seq = send_init(&mut bench);
    accept_by(Some(6), &mut bench, seq);
    let actions = bench.actions();
    let withdrawal = Action::Cast {
        ring: RING,
        vote: false,
    };
    assert!(actions.contains(&withdrawal));
    let is_reported = |action: &Action| {
        matches!(action, Action::Send(Message::NodeList(list))
            if list.lease == Some(LeaseUpdate::OtherServer))
    };
    assert!(actions.iter().any(is_reported));
}

#[test]
fn vote_stays_until_lease_ends() {
    let mut bench = lost();
    // An echo was answered up to 1 s ago; the lease is 11.2 s long.
    bench.wait(10_100);
    assert!(bench.has_kept_vote());
    bench.wait(1_100);
    assert_eq!(bench.cast(), [(RING, false)]);
}

/// A new ring ends the kept vote, but the lease timer still has its end, which is earlier than that
/// of the new lease.
#[test]
fn silent_server_is_left_after_new_ring() {
    let mut bench = lost();
    bench.wait(3_000);
    reconnect(&mut bench);
    bench.membership(OTHER_RING, &[1]);
    bench.actions();
    bench.wait(12_000);
    assert!(bench.actions().contains(&Action::Disconnect));
}

#[test]
fn kept_vote_is_logged_once() {
    let mut bench = lost();
    bench.wait(600);
    bench.link(Link::Down(LinkFault::Closed));
    let notices = bench.notices();
    let kept = notices
        .iter()
        .filter(|notice| matches!(notice, Notice::VoteKept(_)));
    assert_eq!(kept.count(), 1);
}

#[test]
fn node_with_vote_reconnects_within_600_ms() {
    let mut bench = lost();
    bench.actions();
    bench.wait(299);
    assert_eq!(bench.actions(), []);
    for _ in 0..5 {
        bench.wait(601);
        assert!(bench.actions().contains(&Action::Connect));
        bench.link(Link::Down(LinkFault::ConnectFailed("refused".into())));
    }
}

#[test]
fn reconnected_node_reports_kept_vote() {
    let mut bench = lost();
    assert_eq!(reconnect(&mut bench), Some(LeaseUpdate::Kept));
    // The reply to the configured nodes contains no decision, so the vote stays.
    bench.receive(list_reply(
        NodeListKind::InitialConfig,
        Vote::AskLater,
        RING,
    ));
    assert_eq!(bench.server().vote(), Vote::Ack);
    bench.receive(list_reply(NodeListKind::Membership, Vote::Ack, RING));
    bench.wait_with_server(30_000);
    assert!(bench.has_kept_vote());
}

#[test]
fn waiting_node_does_not_reclaim_its_vote() {
    let mut bench = Bench::init_sent(config());
    accept(&mut bench, 2);
    bench.start_with(WaitForAll::Yes);
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::No);
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(reconnect(&mut bench), Some(LeaseUpdate::CannotUse));
    assert_eq!(bench.server().vote(), Vote::Ack);
}

#[test]
fn server_can_withdraw_kept_vote() {
    let mut bench = lost();
    reconnect(&mut bench);
    bench.receive(vote_info(1, Vote::Nack, RING));
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn undecided_server_does_not_extend_kept_vote() {
    let mut bench = lost();
    reconnect(&mut bench);
    bench.receive(list_reply(
        NodeListKind::Membership,
        Vote::WaitForReply,
        RING,
    ));
    bench.wait_with_server(11_000);
    assert_eq!(bench.cast().last(), Some(&(RING, false)));
}

#[test]
fn server_without_leases_ends_kept_vote() {
    let mut bench = lost();
    let seq = send_init(&mut bench);
    bench.cast();
    bench.receive(Message::InitReply(init_reply(seq)));
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn new_ring_ends_kept_vote() {
    let mut bench = lost();
    bench.cast();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(reconnect(&mut bench), None);
    assert!(bench.server().is_running());
}

/// A vote against would end the quorum. Nobody else gets the vote before the lease ends.
#[test]
fn votes_against_new_ring_only_when_lease_ends() {
    let mut bench = lost();
    bench.cast();
    bench.membership(OTHER_RING, &[1]);
    bench.wait(8_000);
    assert_eq!(bench.cast(), []);
    bench.wait(3_200);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

/// A server that does not know the ring of a node gives the vote to others when the lease ends.
#[test]
fn unreported_ring_waits_only_for_lease() {
    for knows_ring in [false, true] {
        let mut bench = lost();
        bench.membership(OTHER_RING, &[1]);
        bench.wait(9_000);
        reconnect(&mut bench);
        if knows_ring {
            let (kind, vote) = (NodeListKind::Membership, Vote::WaitForReply);
            bench.receive(list_reply(kind, vote, OTHER_RING));
        }
        bench.wait(2_000);
        assert_eq!(bench.cast().contains(&(OTHER_RING, false)), !knows_ring);
    }
}

/// The last process was killed, and votequorum still counts its vote.
#[test]
fn vote_of_killed_process_stays_for_a_while() {
    let start = StartFacts {
        has_old_vote: true,
        ..StartFacts::default()
    };
    let mut bench = Bench::started(config(), start, 7);
    bench.membership(RING, &[1]);
    bench.wait(11_999);
    assert_eq!(bench.cast(), []);
    bench.wait(1);
    assert_eq!(bench.cast(), [(RING, false)]);
}

/// The server may have given the vote to another partition meanwhile, and may now wait for that
/// one.
#[test]
fn inherited_vote_ends_also_with_a_server() {
    let start = StartFacts {
        has_old_vote: true,
        ..StartFacts::default()
    };
    let mut bench = Bench::started(config(), start, 7);
    bench.membership(RING, &[1]);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    accept(&mut bench, 2);
    bench.wait_with_server(11_999);
    assert_eq!(bench.cast(), []);
    bench.wait_with_server(1);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn wait_for_all_prolongs_no_lease() {
    let lease_end = |bench: &Bench| bench.grant().lasting_lease().unwrap().end().as_millis();
    let mut bench = lost();
    bench.start_with(WaitForAll::Yes);
    bench.wait(lease_end(&bench) - bench.now - 1);
    bench.cast();
    bench.wait(1);
    assert_eq!(bench.cast(), [(RING, false)]);

    let mut bench = lost();
    bench.start_with(WaitForAll::Yes);
    bench.wait(lease_end(&bench) - bench.now - 100);
    bench.cast();
    bench.membership(OTHER_RING, &[1]);
    bench.wait(99);
    assert_eq!(bench.cast(), []);
    bench.wait(1);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

/// Members that are quorate without the device must not wait.
#[test]
fn votes_against_at_once_if_quorum_is_safe() {
    let mut bench = lost();
    bench.cast();
    bench.membership(OTHER_RING, &[1, 2]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn wait_for_all_delays_complete_ring() {
    let mut bench = lost();
    bench.start_with(WaitForAll::Yes);
    let lease_end = bench.grant().lasting_lease().unwrap().end().as_millis();
    bench.cast();
    bench.membership(OTHER_RING, &[1, 2]);
    bench.wait(lease_end - bench.now - 1);
    assert_eq!(bench.cast(), []);
    bench.wait(1);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn complete_ring_awaits_first_report() {
    let mut bench = lost();
    bench.start_with(WaitForAll::Yes);
    bench.config_mut().heuristics = config_with_heuristics(HeuristicsMode::Sync).heuristics;
    let lease_end = bench.grant().lasting_lease().unwrap().end().as_millis();
    let seq = send_init(&mut bench);
    bench.membership(OTHER_RING, &[1, 2]);
    accept(&mut bench, seq);
    bench.cast();
    bench.wait_with_server(lease_end - bench.now + 1_000);
    assert_eq!(bench.cast(), []);
    assert!(!bench.server().is_running());
}

#[test]
fn quorum_notification_keeps_vote() {
    let mut bench = lost();
    bench.quorum(Quorate::Yes);
    assert!(bench.has_kept_vote());
}

#[test]
fn shutdown_withdraws_kept_vote() {
    let mut bench = lost();
    bench.cast();
    bench.handle(Event::Shutdown);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn refused_node_keeps_vote_until_lease_ends() {
    let mut bench = lost();
    bench.wait(600);
    bench.link(Link::Up);
    bench.cast();
    let refusal = InitReply {
        error: Some(17),
        ..init_reply(0)
    };
    bench.receive(Message::InitReply(refusal));
    assert!(bench.has_kept_vote());
    bench.wait(11_200);
    assert_eq!(bench.cast().last(), Some(&(RING, false)));
}

#[test]
fn echo_of_new_server_does_not_renew_kept_vote() {
    let mut bench = lost();
    reconnect(&mut bench);
    bench.wait(5_000);
    bench.cast();
    bench.quorum(Quorate::No);
    let is_echo = |message: &Message| matches!(message, Message::EchoRequest(_));
    assert!(!bench.sent().iter().any(is_echo));
}

#[test]
fn vote_before_first_report_is_accepted() {
    let mut bench = Bench::init_sent_with_heuristics();
    accept(&mut bench, 2);
    bench.actions();
    bench.receive(vote_info(1, Vote::Nack, RING));
    let actions = bench.actions();
    assert!(actions.contains(&Action::Confirm(confirmation(1))));
    assert!(!actions.contains(&Action::Disconnect));
}

#[test]
fn kept_vote_is_reported_without_waiting_for_heuristics() {
    let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::Sync));
    let result = Heuristics::Pass;
    bench.membership(RING, &[1, 2]);
    bench.handle(Event::Heuristics { run: 1, result });
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    accept(&mut bench, 2);
    bench.handle(Event::Heuristics { run: 2, result });
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.link(Link::Down(LinkFault::Closed));
    bench.actions();
    let seq = send_init(&mut bench);
    accept(&mut bench, seq);
    let reports_vote = |message: &Message| matches!(message, Message::NodeList(list) if list.lease == Some(LeaseUpdate::Kept) && list.heuristics == result);
    assert!(bench.sent().iter().any(reports_vote));
}

/// After such a poll, votequorum would keep the vote of a killed daemon beyond the lease.
#[test]
fn kept_lease_allows_no_poll_with_longer_timeout() {
    let mut bench = Bench::init_sent(config());
    accept(&mut bench, 2);
    bench.membership(OTHER_RING, &[1]);
    bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.cast().last(), Some(&(OTHER_RING, true)));
    bench.wait(100);
    bench.config_mut().timeout = Millis(12_000);
    bench.wait(11_000);
    assert_eq!(bench.cast(), []);
    bench.wait(100);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

/// The other node has been off since it ran the C program, so the nodes have no agreement.
fn at_new_server() -> Bench {
    let start = StartFacts {
        last_server: Some(5),
        ..StartFacts::default()
    };
    let mut bench = Bench::started(config(), start, 7);
    bench.membership(RING, &[1]);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    accept_by(Some(6), &mut bench, 2);
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::OtherServer));
    bench
}

#[test]
fn take_over_ends_wait_of_new_server() {
    let mut bench = at_new_server();
    assert_eq!(crate::report::check_take_over(&bench.report()), Ok(()));
    bench.handle(Event::TakeOver);
    bench.wait_with_server(26_399);
    assert_eq!(reported_lease(&mut bench), None);
    bench.wait_with_server(1);
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::SameServer));
    assert!(!bench.report().link.replaces_server);
}

#[test]
fn abandoned_take_over_keeps_last_server() {
    let mut bench = at_new_server();
    bench.handle(Event::TakeOver);
    bench.handle(Event::TakeOverAbandoned);
    bench.wait_with_server(26_400);
    assert!(bench.report().link.replaces_server);
}

#[test]
fn new_ring_connects_within_100_ms() {
    let mut bench = lost();
    bench.membership(OTHER_RING, &[1]);
    bench.actions();
    bench.wait(100);
    assert!(bench.actions().contains(&Action::Connect));
}

/// Anybody may have sent a refusal before the handshake has verified the server.
#[test]
fn only_verified_refusal_ends_kept_vote() {
    let mut bench = lost();
    bench.config_mut().tls = TlsSupport::Required;
    bench.wait(600);
    bench.link(Link::Up);
    let seq = bench.sent().last().unwrap().seq().unwrap();
    bench.receive(preinit_reply(seq, TlsSupport::Unsupported));
    assert!(bench.is_backing_off());
    assert!(bench.grant().earlier_lease().is_some());

    let mut bench = lost();
    let seq = send_init(&mut bench);
    bench.receive(Message::InitReply(InitReply {
        max_request_size: Some(1),
        ..init_reply(seq)
    }));
    assert!(!bench.grant().is_held());
}

#[test]
fn failed_handshake_keeps_reason_of_lost_vote() {
    let reason = |mut bench: Bench| {
        bench.wait(11_200);
        bench.report().history.pop().unwrap().reason
    };
    let mut bench = lost();
    bench.wait(600);
    bench.link(Link::Up);
    bench.receive(confirmation(1));
    assert_eq!(reason(bench), reason(lost()));
}

/// The lease allows a poll for 1200 ms after the request.
#[test]
fn late_echo_reply_is_renewed_at_once() {
    let sends_echo = |bench: &mut Bench| {
        bench
            .sent()
            .iter()
            .any(|one| matches!(one, Message::EchoRequest(_)))
    };
    let reply_after = |millis: u64, mut bench: Bench| {
        bench.wait(1_000 + millis);
        bench.actions();
        bench.echo(1);
        bench
    };
    assert!(!sends_echo(&mut reply_after(1_200, Bench::voting())));
    assert!(sends_echo(&mut reply_after(1_201, Bench::voting())));
    let mut undecided = reply_after(1_201, Bench::running());
    assert!(!sends_echo(&mut undecided));
    undecided.receive(vote_info(1, Vote::Ack, RING));
    assert!(sends_echo(&mut undecided));
}

#[test]
fn stalled_connection_stays_without_relay() {
    let mut bench = Bench::init_sent(config());
    accept(&mut bench, 2);
    bench.link(Link::Stalled);
    assert!(bench.server().is_running());
}

#[test]
fn counts_connections() {
    let mut bench = lost();
    reconnect(&mut bench);
    assert_eq!(bench.server().log().connects(), 2);
}
