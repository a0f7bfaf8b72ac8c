use crate::base::{Millis, Quorate, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, config_with_heuristics, init_reply, vote_info,
};
use crate::client::{ClientConfig, Corosync, Notice};
use crate::report::HeuristicsMode;
use crate::vote::VoteFacts;
use crate::wire::{Message, Options, ReplyErrorCode, ServerError};

const SHORT: Millis = Millis(2_000);
const LONG: Millis = Millis(8_000);

/// A node that has just connected and has the vote. The short heartbeat is enabled but not
/// announced.
fn admitted() -> Bench {
    let mut bench = Bench::init_sent(ClientConfig {
        short_heartbeat: Some(SHORT),
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.actions();
    bench
}

/// A node whose server has confirmed the short heartbeat.
fn with_short_heartbeat() -> Bench {
    let mut bench = admitted();
    bench.wait_with_server(1_000);
    let announced = announced(&mut bench);
    confirm(&mut bench, announced[0].0, SHORT);
    bench
}

fn confirm(bench: &mut Bench, seq: Option<u32>, heartbeat: Millis) {
    bench.receive(Message::SetOptionReply(Options {
        seq,
        heartbeat: Some(heartbeat),
        ..Options::default()
    }));
}

/// Returns the heartbeats announced since the last call.
fn announced(bench: &mut Bench) -> Vec<(Option<u32>, Millis)> {
    let sent = bench.sent().into_iter();
    sent.filter_map(heartbeat).collect()
}

fn heartbeat(message: Message) -> Option<(Option<u32>, Millis)> {
    let Message::SetOption(options) = message else {
        return None;
    };
    Some((options.seq, options.heartbeat?))
}

#[test]
fn complete_membership_shortens_heartbeat() {
    let mut bench = admitted();
    bench.wait(999);
    assert_eq!(announced(&mut bench), []);
    bench.wait_with_server(1);
    assert_eq!(announced(&mut bench), [(Some(7), SHORT)]);
    bench.wait_with_server(10_000);
    assert_eq!(announced(&mut bench), [], "once");
}

/// A reload shortens `quorum.device.timeout`, but not the heartbeat.
#[test]
fn polls_in_time_with_long_heartbeat() {
    let mut bench = Bench::init_sent(ClientConfig {
        short_heartbeat: Some(SHORT),
        heartbeat: Millis(30_000),
        ..config()
    });
    bench.receive(Message::InitReply(init_reply(2)));
    bench.receive(vote_info(1, Vote::Ack, RING));
    for _ in 0..8 {
        bench.actions();
        bench.wait_with_server(5_000);
        assert!(bench.cast().contains(&(RING, true)));
    }
}

#[test]
fn isolated_node_loses_vote_within_3_s() {
    let mut bench = with_short_heartbeat();
    bench.wait_with_server(5_000);
    bench.actions();
    bench.wait(2_749);
    assert!(!bench.cast().contains(&(RING, false)));
    bench.wait(1);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn missing_node_restores_long_heartbeat() {
    let mut bench = with_short_heartbeat();
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    let sent = bench.sent();
    assert_eq!(heartbeat(sent[0].clone()), Some((Some(8), LONG)));
    assert!(matches!(sent[1], Message::NodeList(_)), "{sent:?}");
    confirm(&mut bench, Some(8), LONG);
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    bench.quorum(Quorate::Yes);
    bench.wait_with_server(3_000);
    assert_eq!(announced(&mut bench), []);
    bench.wait(9_000);
    assert_eq!(bench.reason(), None, "the long heartbeat keeps the vote");
}

#[test]
fn last_node_to_join_shortens_heartbeat() {
    let mut bench = with_short_heartbeat();
    bench.membership(OTHER_RING, &[1]);
    bench.quorum(Quorate::Yes);
    confirm(&mut bench, Some(8), LONG);
    bench.wait_with_server(3_000);
    bench.actions();
    bench.membership(RING, &[1, 2]);
    bench.wait_with_server(3_000);
    assert_eq!(
        announced(&mut bench),
        [],
        "the membership is still being formed"
    );
    bench.quorum(Quorate::Yes);
    bench.wait_with_server(1_000);
    assert_eq!(announced(&mut bench).len(), 1);
}

#[test]
fn needed_vote_keeps_long_heartbeat() {
    let mut bench = admitted();
    let (votes, facts) = (4, VoteFacts::default());
    bench.config_mut().device_votes = Some(2);
    bench.corosync(Corosync::ExpectedVotes { votes, facts });
    bench.wait_with_server(5_000);
    assert_eq!(announced(&mut bench), []);
    let mut bench = admitted();
    bench.quorum(Quorate::No);
    bench.wait_with_server(5_000);
    assert_eq!(announced(&mut bench), []);
}

#[test]
fn slow_network_keeps_long_heartbeat() {
    let mut bench = admitted();
    for seq in 1..5 {
        let sent = bench.lease().next_echo().unwrap().since(bench.time());
        bench.wait(sent + 501);
        bench.echo(seq);
    }
    assert_eq!(announced(&mut bench), []);
    assert!(bench.server().is_running());
}

#[test]
fn rejected_heartbeat_is_not_requested_again() {
    let mut bench = admitted();
    bench.wait_with_server(1_000);
    assert_eq!(announced(&mut bench), [(Some(7), SHORT)]);
    bench.receive(Message::ServerError(ServerError {
        seq: Some(7),
        error: Some(ReplyErrorCode::InvalidHeartbeatInterval.number()),
    }));
    assert_eq!(bench.notices(), [Notice::HeartbeatRefused]);
    bench.wait_with_server(20_000);
    assert_eq!(announced(&mut bench), []);
    assert!(bench.server().is_running());
}

/// The timeout has grown during the handshake, and the first reports still wait for the heuristics.
#[test]
fn heartbeat_is_confirmed_before_first_reports() {
    let mut bench = Bench::init_sent(config());
    *bench.config_mut() = ClientConfig {
        heartbeat: Millis(16_000),
        ..config_with_heuristics(HeuristicsMode::Sync)
    };
    bench.membership(RING, &[1]);
    bench.receive(Message::InitReply(init_reply(2)));
    let [Message::SetOption(options)] = bench.sent()[..] else {
        panic!("no new heartbeat");
    };
    bench.receive(Message::SetOptionReply(options));
    let lease = bench.lease();
    assert_eq!(lease.terms().0, Millis(16_000));
}

/// Answers the next echo request after this time. Returns the heartbeats that the node then
/// announces.
fn after_reply(bench: &mut Bench, round_trip: u64) -> Vec<Millis> {
    bench.actions();
    let request = (0..2_000).find_map(|_| {
        bench.wait(1);
        bench.sent().pop()
    });
    let Some(Message::EchoRequest(echo)) = request else {
        panic!("{request:?}");
    };
    bench.now += round_trip;
    bench.receive(Message::EchoReply(echo));
    announced(bench).into_iter().map(|(_, to)| to).collect()
}

#[test]
fn short_heartbeat_needs_four_round_trips() {
    assert_eq!(after_reply(&mut admitted(), 500), [SHORT]);
    assert_eq!(after_reply(&mut admitted(), 501), []);
}

#[test]
fn only_second_late_reply_changes_heartbeat() {
    for mut bench in [admitted(), with_short_heartbeat()] {
        assert_eq!(after_reply(&mut bench, 1_000), []);
        assert_eq!(after_reply(&mut bench, 1_000), [Millis(10_000)]);
    }
}

#[test]
fn only_slow_heartbeat_is_logged() {
    let is_logged = |bench: &mut Bench| {
        bench
            .notices()
            .iter()
            .any(|one| matches!(one, Notice::SlowLink { .. }))
    };
    let mut bench = with_short_heartbeat();
    bench.membership(OTHER_RING, &[1]);
    assert!(!is_logged(&mut bench));
    let mut bench = admitted();
    after_reply(&mut bench, 1_000);
    bench.wait(1_000);
    bench.echo(2);
    assert!(is_logged(&mut bench));
}

#[test]
fn same_quorum_keeps_short_heartbeat() {
    let mut bench = with_short_heartbeat();
    bench.quorum(Quorate::Yes);
    assert_eq!(announced(&mut bench), []);
}

#[test]
fn refused_usual_heartbeat_is_not_a_slow_one() {
    let mut bench = with_short_heartbeat();
    bench.membership(OTHER_RING, &[1]);
    let (seq, _) = announced(&mut bench)[0];
    let error = Some(ReplyErrorCode::InvalidHeartbeatInterval.number());
    bench.receive(Message::ServerError(ServerError { seq, error }));
    let refused = Notice::UsualHeartbeatRefused(Millis(8_000));
    assert_eq!(bench.notices(), [refused]);
}

/// A partition that needs the vote asks for a longer heartbeat only when the cluster changes.
#[test]
fn echo_lengthens_heartbeat_in_whole_ring() {
    for (members, expected) in [(&[1, 2][..], &[Millis(9_000)][..]), (&[1], &[])] {
        let mut bench = Bench::voting();
        bench.membership(OTHER_RING, members);
        bench.quorum(Quorate::Yes);
        bench.config_mut().heartbeat = Millis(9_000);
        assert_eq!(after_reply(&mut bench, 0), expected);
    }
}
