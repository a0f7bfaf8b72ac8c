//! Timeouts, malformed messages and the end of connections.

use super::*;

const CLOSE_1: [Action; 1] = [Action::Close { peer: PeerId(1) }];

fn malformed(bench: &mut Bench, malformed: Malformed) -> Vec<Action> {
    bench.handle(Event::Received {
        peer: PeerId(1),
        message: Err(malformed),
    })
}

fn undecodable(seq: Option<u32>) -> Malformed {
    Malformed::Undecodable(DecodeError {
        seq,
        fault: DecodeFault::Truncated,
    })
}

/// A cluster of nodes 1 and 2.
fn two_nodes() -> Bench {
    Bench::new().with_nodes(&[1, 2])
}

#[test]
fn disconnects_silent_client_after_timeout() {
    let mut bench = Bench::new();
    bench.connect(1);
    assert_eq!(
        bench.server.next_deadline(),
        Some(Time::from_millis(180_000))
    );
    assert_eq!(bench.advance(179_999), []);
    assert_eq!(bench.advance(1), CLOSE_1);
    assert_eq!(bench.server.next_deadline(), None);
}

#[test]
fn invalid_message_restarts_timeout() {
    let mut bench = Bench::new();
    bench.connect(1);
    bench.advance(100_000);
    bench.send(1, Message::VoteInfo(VoteReply::default()));
    assert_eq!(bench.advance(179_999), []);
    malformed(&mut bench, undecodable(None));
    assert_eq!(bench.advance(179_999), []);
    assert_eq!(bench.advance(1), CLOSE_1);
}

#[test]
fn skipped_message_does_not_restart_timeout() {
    let mut bench = Bench::new();
    bench.connect(1);
    bench.advance(100_000);
    malformed(&mut bench, Malformed::UnknownType(99));
    malformed(&mut bench, Malformed::TooLong(99_999));
    assert_eq!(bench.advance(80_000), CLOSE_1);
}

#[test]
fn disconnects_client_of_another_protocol() {
    let mut bench = Bench::new();
    bench.connect(1);
    let http = Malformed::UnknownType(u16::from_be_bytes(*b"GE"));
    assert_eq!(malformed(&mut bench, http), CLOSE_1);
}

#[test]
fn no_deadline_without_dead_peer_detection() {
    let mut bench = Bench::with_settings("dpd_enabled=off");
    bench.admit(1, "K", 1);
    assert_eq!(bench.server.next_deadline(), None);
}

#[test]
fn dpd_timeout_is_limited_to_five_hours() {
    let mut bench = Bench::with_settings("dpd_interval_coefficient=1000");
    assert_eq!(bench.connect(1), []);
    assert_eq!(
        bench.server.next_deadline(),
        Some(Time::from_millis(18_000_000))
    );
}

#[test]
fn malformed_frame_gets_matching_error_code() {
    let mut bench = Bench::new();
    bench.connect(1);
    assert_eq!(
        malformed(&mut bench, Malformed::UnknownType(99)),
        error(1, None, 4)
    );
    assert_eq!(
        malformed(&mut bench, Malformed::TooLong(32_763)),
        error(1, None, 5)
    );
    assert_eq!(malformed(&mut bench, undecodable(None)), error(1, None, 9));
    assert_eq!(
        malformed(&mut bench, undecodable(Some(7))),
        error(1, Some(7), 9)
    );
}

#[test]
fn rejects_messages_that_only_servers_send() {
    let mut bench = Bench::new();
    bench.connect(1);
    let info = Message::VoteInfo(VoteReply {
        seq: Some(5),
        ..VoteReply::default()
    });
    assert_eq!(bench.send(1, info.clone()), error(1, Some(5), 8));
    bench.admit(2, "K", 1);
    assert_eq!(bench.send(2, info), error(2, Some(5), 8));
    assert_eq!(
        bench.send(2, Message::EchoReply(Echo::new(6))),
        error(2, Some(6), 8)
    );
}

#[test]
fn enforces_connection_limit() {
    let mut bench = Bench::with(ServerConfig {
        max_clients: Some(1),
        ..Default::default()
    });
    assert_eq!(bench.connect(1), []);
    assert_eq!(bench.connect(2), [Action::Close { peer: PeerId(2) }]);
    bench.handle(Event::Gone { peer: PeerId(1) });
    assert_eq!(bench.connect(3), []);
}

#[test]
fn ignores_late_events_of_closed_connections() {
    let mut bench = Bench::new();
    assert_eq!(bench.send(1, preinit("K")), []);
    assert_eq!(bench.send_failed(1), []);
    assert_eq!(bench.handle(Event::Gone { peer: PeerId(1) }), []);
    let identity = Some(identity_of(&[b"K"]));
    assert_eq!(
        bench.handle(Event::TlsUp {
            peer: PeerId(1),
            identity
        }),
        []
    );
}

#[test]
fn disconnects_client_with_full_send_queue() {
    let mut bench = two_nodes();
    let actions = bench.send_failed(2);
    assert_eq!(actions[0], Action::Close { peer: PeerId(2) });
    assert_eq!(announced(&actions[1..]), [(1, Some(Vote::Ack))]);
    assert_eq!(actions.len(), 2);
}

#[test]
fn does_not_close_a_closed_connection_again() {
    let mut bench = two_nodes();
    let actions = bench.handle(Event::Gone { peer: PeerId(2) });
    assert_eq!(announced(&actions), [(1, Some(Vote::Ack))]);
    assert_eq!(actions.len(), 1);
}

#[test]
fn disconnects_all_silent_clients_in_one_call() {
    let mut bench = two_nodes();
    let actions = bench.advance(12_000);
    let closed: Vec<_> = actions
        .iter()
        .filter(|action| matches!(action, Action::Close { .. }))
        .collect();
    assert_eq!(closed.len(), 2);
    assert_eq!(
        bench.server.parts.connections.len() + bench.server.parts.clusters.len(),
        0
    );
    assert_eq!(bench.server.next_deadline(), None);
}

#[test]
fn silent_nodes_are_removed_before_judging() {
    let mut bench = Bench::new();
    for node in 1..=4 {
        bench.admit(node.into(), "K", node);
        bench.send(node.into(), config(&[1, 2, 3, 4]));
    }
    for (peer, half) in [(1, [1, 2]), (2, [1, 2]), (3, [3, 4]), (4, [3, 4])] {
        bench.send(peer, membership(RingId::new(half[0], 8), &half));
    }
    for peer in [3, 4, 1] {
        bench.send(peer, confirmation(2));
    }
    assert_eq!(bench.granted(), [1, 2]);
    bench.advance(1000);
    for peer in [2, 4] {
        bench.send(peer, Message::EchoRequest(Echo::new(1)));
    }
    // If node 1 were removed alone, the other half would have more nodes, and node 2 would lose the
    // vote.
    let actions = bench.advance(11_000);
    let close = |peer| Action::Close { peer: PeerId(peer) };
    assert_eq!(actions[..2], [1, 3].map(close));
    assert_eq!(announced(&actions[2..]), [(4, Some(Vote::Nack))]);
    assert_eq!(
        announced(&bench.send(4, confirmation(3))),
        [(2, Some(Vote::Ack))]
    );
}

#[test]
fn shutdown_closes_connections_without_decision() {
    let mut bench = two_nodes();
    let actions = bench.handle(Event::Shutdown);
    assert_eq!(
        actions,
        [1, 2].map(|peer| Action::Close { peer: PeerId(peer) })
    );
    assert_eq!(bench.server.next_deadline(), None);
    assert_eq!(bench.connect(3), [Action::Close { peer: PeerId(3) }]);
}

#[test]
fn goodbye_withdraws_grant() {
    let mut bench = two_nodes();
    assert_eq!(bench.granted(), [1, 2]);
    bench.send(2, goodbye());
    bench.handle(Event::Gone { peer: PeerId(2) });
    assert_eq!(bench.granted(), [1]);
    bench.send(1, goodbye());
    bench.handle(Event::Gone { peer: PeerId(1) });
    assert_eq!(bench.granted(), [0; 0]);
}

#[test]
fn disconnect_before_admission_changes_nothing() {
    let mut bench = two_nodes();
    bench.connect_named(3, "K");
    bench.send(3, Message::Init(init(1)));
    assert_eq!(bench.handle(Event::Gone { peer: PeerId(3) }), []);
}

#[test]
fn error_reply_repeats_sequence_number() {
    let mut bench = Bench::new();
    bench.connect(1);
    let ask = Message::AskForVote(Plain { seq: Some(9) });
    assert_eq!(bench.send(1, ask), error(1, Some(9), 11));
}

#[test]
fn administrator_disconnects_single_node() {
    let mut bench = Bench::new();
    bench.admit(1, "K", 1);
    bench.admit(2, "K", 2);
    let mut closed = |cluster: &str, node| {
        let done = bench.handle(Event::DisconnectRequested {
            cluster: cluster.into(),
            node: NodeId(node),
        });
        let close = Action::Close { peer: PeerId(1) };
        done.into_iter().filter(|action| *action == close).count()
    };
    assert_eq!(closed("L", 1) + closed("K", 3), 0);
    assert_eq!(closed("K", 1), 1);
    assert_eq!(closed("K", 1), 0);
}

#[test]
fn timeout_is_at_most_five_hours() {
    let mut bench = Bench::with_settings("dpd_interval_coefficient=1000");
    bench.connect(1);
    assert_eq!(
        bench.server.next_deadline(),
        Some(Time::from_millis(18_000_000))
    );
}
