//! Requests and reports of admitted clients.

use super::*;

const RING: RingId = RingId::new(1, 8);

/// A server with node 1 admitted on connection 1.
fn bench() -> Bench {
    let mut bench = Bench::new();
    bench.admit(1, "K", 1);
    bench
}

fn reports_of_1(bench: &Bench) -> &Member {
    let cluster = bench.server.parts.clusters.named(&"K".into()).unwrap();
    &cluster.summary().members[&NodeId(1)]
}

fn to_1(message: Message) -> Vec<Action> {
    vec![Action::Send {
        peer: PeerId(1),
        message,
    }]
}

fn list(kind: NodeListKind, ids: &[u32]) -> NodeListReport {
    NodeListReport::new(5, kind, NodeList::of_ids(ids.iter().copied()))
}

fn list_reply(kind: NodeListKind, ring: RingId, vote: Vote) -> Message {
    Message::NodeListReply(NodeListReply {
        seq: Some(5),
        kind: Some(kind),
        ring: Some(ring),
        vote: Some(vote),
        delay: None,
    })
}

fn heuristics(seq: Option<u32>, heuristics: Heuristics) -> Message {
    Message::HeuristicsChange(HeuristicsReport { seq, heuristics })
}

#[test]
fn rejects_list_with_too_many_nodes() {
    let ids: Vec<u32> = (1..=129).collect();
    let send = |ids: &[u32]| {
        let list = list(NodeListKind::InitialConfig, ids);
        bench().send(1, Message::NodeList(list))
    };
    assert_eq!(send(&ids), error(1, Some(5), 18));
    assert_ne!(send(&ids[..128]), error(1, Some(5), 18));
}

#[test]
fn rejects_requests_before_init() {
    let seq = Some(5);
    let requests = [
        Message::SetOption(Options {
            seq,
            ..Options::default()
        }),
        Message::EchoRequest(Echo::new(5)),
        Message::NodeList(list(NodeListKind::Quorum, &[])),
        Message::AskForVote(Plain { seq }),
        Message::VoteInfoReply(Plain { seq }),
        heuristics(seq, Heuristics::Pass),
    ];
    for request in requests {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        assert_eq!(
            bench.send(1, request.clone()),
            error(1, seq, 11),
            "{request:?}"
        );
    }
}

#[test]
fn echo_reply_repeats_request() {
    let body = b"\xff\xff\0\0\0\0\0\x04\0\0\0\x07".to_vec();
    let echo = Echo::received(Some(7), body);
    let mut bench = bench();
    assert_eq!(
        bench.send(1, Message::EchoRequest(echo.clone())),
        to_1(Message::EchoReply(echo))
    );
}

#[test]
fn set_option_reply_repeats_options() {
    let mut bench = bench();
    let none = Options {
        seq: None,
        ..Options::default()
    };
    assert_eq!(
        bench.send(1, Message::SetOption(none)),
        to_1(Message::SetOptionReply(none))
    );
    let both = Options {
        seq: Some(5),
        heartbeat: Some(Millis(1000)),
        keep_active_partition: Some(KeepActivePartition::Enabled),
        ..Options::default()
    };
    assert_eq!(
        bench.send(1, Message::SetOption(both)),
        to_1(Message::SetOptionReply(both))
    );
    assert_eq!(bench.server.next_deadline(), Some(Time::from_millis(1500)));
}

#[test]
fn invalid_heartbeat_rejects_whole_request() {
    let mut bench = Bench::with_settings("heartbeat_interval_max=20000000");
    bench.admit(1, "K", 1);
    let before = bench.server.clone();
    for millis in [999, 12_000_001, 20_000_001] {
        let request = Options {
            seq: Some(5),
            heartbeat: Some(Millis(millis)),
            keep_active_partition: Some(KeepActivePartition::Enabled),
            ..Options::default()
        };
        assert_eq!(
            bench.send(1, Message::SetOption(request)),
            error(1, Some(5), 13)
        );
    }
    assert_eq!(bench.server, before);
}

#[test]
fn rejects_node_list_without_required_option() {
    let mut bench = bench();
    let membership = list(NodeListKind::Membership, &[1]);
    let cases = [
        (
            NodeListReport {
                kind: None,
                ..membership.clone()
            },
            Some(5),
        ),
        (
            NodeListReport {
                seq: None,
                ring: Some(RING),
                ..membership.clone()
            },
            None,
        ),
        (membership, Some(5)),
        (list(NodeListKind::Quorum, &[1]), Some(5)),
    ];
    for (report, seq) in cases {
        let request = Message::NodeList(report.clone());
        assert_eq!(bench.send(1, request), error(1, seq, 7), "{report:?}");
    }
}

#[test]
fn rejects_requests_without_required_option() {
    let mut bench = bench();
    let none = Plain { seq: None };
    assert_eq!(bench.send(1, Message::AskForVote(none)), error(1, None, 7));
    assert_eq!(
        bench.send(1, Message::VoteInfoReply(none)),
        error(1, None, 7)
    );
    assert_eq!(
        bench.send(1, heuristics(None, Heuristics::Pass)),
        error(1, None, 7)
    );
    assert_eq!(
        bench.send(1, heuristics(Some(5), Heuristics::Undefined)),
        error(1, Some(5), 7)
    );
}

#[test]
fn ffsplit_rejects_ask_for_vote() {
    let mut bench = bench();
    let plain = Plain { seq: Some(5) };
    assert_eq!(
        bench.send(1, Message::AskForVote(plain)),
        error(1, Some(5), 14)
    );
    assert_eq!(bench.send(1, Message::VoteInfoReply(plain)), []);
}

#[test]
fn rejects_node_list_without_sender() {
    let mut bench = bench();
    let before = bench.server.clone();
    for ids in [&[][..], &[2]] {
        let report = list(NodeListKind::InitialConfig, ids);
        assert_eq!(
            bench.send(1, Message::NodeList(report)),
            error(1, Some(5), 18)
        );
        let report = NodeListReport {
            ring: Some(RING),
            ..list(NodeListKind::Membership, ids)
        };
        assert_eq!(
            bench.send(1, Message::NodeList(report)),
            error(1, Some(5), 19)
        );
    }
    assert_eq!(bench.server, before);
}

#[test]
fn node_list_reply_has_latest_membership_ring() {
    let mut bench = bench();
    let first = list(NodeListKind::InitialConfig, &[1, 2]);
    assert_eq!(
        bench.send(1, Message::NodeList(first)),
        to_1(list_reply(
            NodeListKind::InitialConfig,
            RingId::new(1, 4),
            Vote::AskLater
        ))
    );
    let report = NodeListReport::membership(5, RING, NodeList::of_ids([1, 2]));
    let actions = bench.send(1, Message::NodeList(report));
    let ack = VoteReply {
        seq: Some(1),
        vote: Some(Vote::Ack),
        ring: Some(RING),
        server_id: None,
    };
    let reply = list_reply(NodeListKind::Membership, RING, Vote::NoChange);
    assert_eq!(
        actions,
        [to_1(Message::VoteInfo(ack)), to_1(reply)].concat(),
        "the pushed vote comes first"
    );
    let quorum = NodeListReport {
        quorate: Some(Quorate::Yes),
        ring: Some(RingId::new(9, 9)),
        ..list(NodeListKind::Quorum, &[1])
    };
    assert_eq!(
        bench.send(1, Message::NodeList(quorum)),
        to_1(list_reply(NodeListKind::Quorum, RING, Vote::NoChange))
    );
}

#[test]
fn heuristics_are_stored_before_first_vote() {
    let mut bench = bench();
    let reply = HeuristicsReply {
        seq: Some(5),
        vote: Some(Vote::AskLater),
        ring: Some(RingId::new(1, 4)),
        heuristics: Heuristics::Pass,
    };
    assert_eq!(
        bench.send(1, heuristics(Some(5), Heuristics::Pass)),
        to_1(Message::HeuristicsChangeReply(reply))
    );
    assert_eq!(reports_of_1(&bench).heuristics, Heuristics::Pass);
}

#[test]
fn membership_replaces_heuristics_result() {
    let mut bench = bench();
    bench.send(1, heuristics(Some(5), Heuristics::Pass));
    bench.send(1, membership(RING, &[1]));
    assert_eq!(reports_of_1(&bench).heuristics, Heuristics::Undefined);
}

#[test]
fn keep_active_partition_default_is_configurable() {
    let mut bench = Bench::with_settings("keep_active_partition_tie_breaker=on");
    bench.admit(1, "K", 1);
    let keep = reports_of_1(&bench).keep_active_partition;
    assert_eq!(keep, KeepActivePartition::Enabled);
}

#[test]
fn votes_stay_within_their_cluster() {
    let mut bench = bench();
    bench.send(1, config(&[1, 2]));
    bench.connect_named(2, "L");
    bench.send(
        2,
        Message::Init(Init {
            ring: Some(RING),
            ..init(1)
        }),
    );
    bench.send(2, config(&[1, 2]));
    let actions = bench.send(2, membership(RING, &[1, 2]));
    assert!(!actions.is_empty());
    assert!(
        actions.iter().all(|action| matches!(
            action,
            Action::Send {
                peer: PeerId(2),
                ..
            }
        )),
        "{actions:?}"
    );
}

#[test]
fn unchanged_use_of_vote_starts_no_round() {
    let mut bench = Bench::new();
    bench.admit_with(1, "K", leased(1));
    bench.send(1, config(&[1, 2]));
    let mut votes_after = |list| {
        let (quorate, lease) = (Some(Quorate::No), Some(LeaseUpdate::CannotUse));
        let list = NodeListReport {
            quorate,
            lease,
            ..list
        };
        announced(&bench.send(1, Message::NodeList(list)))
    };
    let alone = NodeList::of_ids([1]);
    assert_eq!(
        votes_after(NodeListReport::membership(4, RING, alone.clone())),
        [(1, Some(Vote::Ack))]
    );
    assert_eq!(
        votes_after(NodeListReport::new(5, NodeListKind::Quorum, alone)),
        []
    );
}
