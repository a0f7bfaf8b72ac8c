//! PREINIT and INIT.

use super::*;

#[test]
fn preinit_reply_contains_tls_mode() {
    let mut bench = with_tls(TlsSupport::Required);
    bench.connect(1);
    let reply = PreInitReply {
        seq: Some(1),
        tls: Some(TlsSupport::Required),
        client_cert_required: Some(1),
    };
    let message = Message::PreInitReply(reply);
    assert_eq!(
        bench.send(1, preinit("K")),
        [Action::Send {
            peer: PeerId(1),
            message
        }]
    );
}

#[test]
fn preinit_rejects_unprintable_cluster_name() {
    let mut bench = Bench::new();
    bench.connect(1);
    let nameless = PreInit {
        seq: Some(1),
        cluster: None,
        ..PreInit::default()
    };
    assert_eq!(
        bench.send(1, Message::PreInit(nameless)),
        error(1, Some(1), 7)
    );
    assert_eq!(
        bench.send(1, preinit("a\nCluster \"B\":")),
        error(1, Some(1), 9)
    );
    assert_eq!(bench.send(1, preinit("a\0b")), error(1, Some(1), 9));
}

#[test]
fn second_preinit_keeps_first_name() {
    let mut bench = Bench::new();
    bench.connect_named(1, "A");
    let nameless = Message::PreInit(PreInit {
        seq: Some(1),
        cluster: None,
        ..PreInit::default()
    });
    for again in [preinit("A"), preinit("B"), preinit("a\0b"), nameless] {
        assert_eq!(bench.send(1, again), error(1, Some(1), 8));
    }
    bench.send(1, Message::Init(init(1)));
    assert_eq!(bench.send(1, preinit("B")), error(1, Some(1), 8));
    assert!(bench.server.parts.clusters.named(&"A".into()).is_some());
    assert!(bench.server.parts.clusters.named(&"B".into()).is_none());
}

/// Returns an INIT with only these options.
fn init_with(options: &str) -> Message {
    let all = init(1);
    let mut request = Init {
        seq: Some(2),
        ..Init::default()
    };
    for option in options.split_whitespace() {
        match option.split_once('=') {
            None if option == "node" => request.node = all.node,
            None if option == "ring" => request.ring = all.ring,
            None if option == "tie" => request.tie_breaker = all.tie_breaker,
            Some(("beat", millis)) => request.heartbeat = Some(Millis(millis.parse().unwrap())),
            Some(("algo", number)) => request.algorithm = Some(number.parse().unwrap()),
            None | Some(_) => panic!("{option}"),
        }
    }
    Message::Init(request)
}

#[test]
fn init_errors_have_the_same_order_as_in_c() {
    let unnamed = [
        ("node ring beat=8000 tie algo=1", 6),
        ("node ring tie algo=1", 13),
        ("node ring beat=999 tie algo=1", 13),
        ("node ring beat=8000 tie algo=9", 12),
    ];
    let named = [
        ("ring beat=8000 tie algo=1", 7),
        ("ring tie algo=1", 13),
        ("node beat=8000 tie algo=1", 7),
        ("node ring tie algo=1", 7),
        ("node ring beat=8000 algo=1", 7),
        ("node ring beat=8000 tie", 7),
        ("node ring beat=8000 algo=9", 12),
        ("node ring beat=1 tie algo=4", 12),
        ("", 13),
        ("beat=1000", 7),
        ("node ring beat=999 tie algo=1", 13),
        ("node ring beat=1000 tie algo=1", 0),
        ("node ring beat=120000 tie algo=1", 0),
        ("node ring beat=120001 tie algo=1", 13),
    ];
    for (options, code) in unnamed {
        let mut bench = Bench::new();
        bench.connect(1);
        assert_eq!(
            error_of(&bench.send(1, init_with(options))),
            Some(code),
            "unnamed {options}"
        );
    }
    for (options, code) in named {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        assert_eq!(
            error_of(&bench.send(1, init_with(options))),
            Some(code),
            "named {options}"
        );
    }
}

#[test]
fn init_rejects_unknown_algorithm() {
    for number in [4, 9, 0xffff] {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        let request = Init {
            algorithm: Some(number),
            ..init(1)
        };
        assert_eq!(
            error_of(&bench.send(1, Message::Init(request))),
            Some(12),
            "{number}"
        );
    }
}

#[test]
fn init_reports_tie_breaker_conflict_first() {
    let mut bench = Bench::new();
    bench.admit(1, "K", 1);
    bench.connect_named(2, "K");
    let mut request = Init {
        tie_breaker: Some(TieBreaker::Highest),
        ..init(1)
    };
    assert_eq!(
        error_of(&bench.send(2, Message::Init(request.clone()))),
        Some(15)
    );
    request.tie_breaker = Some(TieBreaker::Lowest);
    assert_eq!(error_of(&bench.send(2, Message::Init(request))), Some(17));
    assert_eq!(error_of(&bench.send(2, Message::Init(init(2)))), Some(0));
}

#[test]
fn cluster_names_differ_by_case_and_blanks() {
    let mut bench = Bench::new();
    for (peer, name) in [(1, "K"), (2, "k"), (3, "K ")] {
        bench.admit(peer, name, 1);
    }
    assert_eq!(bench.server.parts.clusters.len(), 3);
}

#[test]
fn rejects_second_init_without_changes() {
    let mut bench = Bench::new();
    bench.admit(1, "K", 1);
    let before = bench.server.clone();
    let request = Init {
        heartbeat: Some(Millis(1000)),
        ring: Some(RingId::new(9, 9)),
        ..init(5)
    };
    assert_eq!(error_of(&bench.send(1, Message::Init(request))), Some(17));
    assert_eq!(bench.server, before);
}

#[test]
fn failed_init_keeps_valid_heartbeat() {
    let mut bench = Bench::new();
    bench.connect_named(1, "K");
    bench.send(
        1,
        Message::Init(Init {
            node: None,
            ..init(1)
        }),
    );
    assert_eq!(
        bench.server.next_deadline(),
        Some(Time::from_millis(12_000))
    );
}

#[test]
fn init_rejects_heartbeat_beyond_timer_limit() {
    let mut bench = Bench::with_settings("heartbeat_interval_max=20000000");
    bench.connect_named(1, "K");
    let request = |millis| {
        Message::Init(Init {
            heartbeat: Some(Millis(millis)),
            ..init(1)
        })
    };
    assert_eq!(error_of(&bench.send(1, request(12_000_001))), Some(13));
    assert_eq!(error_of(&bench.send(1, request(12_000_000))), Some(0));
}

#[test]
fn failed_init_reply_lists_capabilities() {
    let mut bench =
        Bench::with_settings("max_client_receive_size=99999999999,max_client_send_size=4294967295");
    bench.connect(1);
    let request = Init {
        supported_messages: Some(vec![]),
        supported_options: Some(vec![1]),
        ..init(1)
    };
    let reply = InitReply {
        seq: Some(2),
        error: Some(6),
        supported_messages: Some((0..18).collect()),
        supported_options: Some((0..24).collect()),
        max_request_size: Some(u32::MAX),
        max_reply_size: Some(u32::MAX),
        supported_algorithms: Some(vec![0, 1, 2, 3]),
        server_id: None,
        run: None,
    };
    let message = Message::InitReply(reply);
    assert_eq!(
        bench.send(1, Message::Init(request)),
        [Action::Send {
            peer: PeerId(1),
            message
        }]
    );
}

#[test]
fn tested_connection_is_no_failure() {
    let mut bench = Bench::new();
    bench.connect_named(1, "K");
    let mut out = Vec::new();
    let received = Event::Received {
        peer: PeerId(1),
        message: Ok(Message::EchoRequest(Echo::new(2))),
    };
    bench
        .server
        .handle(Time::from_millis(0), received, &mut out);
    let [Action::Tell(notice), Action::Send { .. }] = &out[..] else {
        panic!("{out:?}");
    };
    assert_eq!((notice.failure(), notice.level()), (None, Level::Debug));
}

#[test]
fn cluster_name_has_at_most_255_bytes() {
    let mut bench = Bench::new();
    for (peer, length, is_refused) in [(1, 255, false), (2, 256, true), (3, 300, true)] {
        bench.connect(peer);
        let reply = bench.send(peer, preinit(&"x".repeat(length)));
        assert_eq!(error_of(&reply).is_some(), is_refused, "{length}");
    }
}

#[test]
fn logs_first_node_and_test_algorithm() {
    let mut bench = Bench::new();
    let mut admit = |peer, cluster, init| {
        bench.connect_named(peer, cluster);
        let notices = bench.notices_after(peer, Message::Init(init));
        let is_first = |one: &Notice| matches!(one, Notice::Admitted { is_first: true, .. });
        let is_test = |one: &Notice| matches!(one, Notice::TestAlgorithm(_));
        (notices.iter().any(is_first), notices.iter().any(is_test))
    };
    assert_eq!(admit(1, "K", init(1)), (true, false));
    assert_eq!(admit(2, "K", init(2)), (false, false));
    let algorithm = Some(algorithm_number(Algorithm::Test));
    assert_eq!(
        admit(
            3,
            "L",
            Init {
                algorithm,
                ..init(1)
            }
        ),
        (true, true)
    );
}

#[test]
fn logs_at_most_1000_unprotected_clusters() {
    let mut bench = with_tls(TlsSupport::Supported);
    let is_logged = |peer: &u64| {
        bench.connect_named(*peer, &peer.to_string());
        let notices = bench.notices_after(*peer, Message::Init(init(1)));
        notices
            .iter()
            .any(|one| matches!(one, Notice::Unprotected(..)))
    };
    assert_eq!((0..1_001).filter(is_logged).count(), 1_000);
}

#[test]
fn nodes_of_a_cluster_share_its_number() {
    let mut bench = Bench::new().with_nodes(&[1, 2]);
    bench.admit(3, "L", 1);
    bench.connect(4);
    let [one, two, other, new] = [1, 2, 3, 4].map(|peer| bench.server.cluster_number(PeerId(peer)));
    assert_eq!((one, new), (two, None));
    assert_ne!(one.unwrap(), other.unwrap());
}

#[test]
fn counts_connections_beyond_the_limit() {
    let mut bench = Bench::with(ServerConfig {
        max_clients: Some(2),
        ..ServerConfig::default()
    });
    for peer in 1..=4 {
        bench.connect(peer);
    }
    assert_eq!(bench.server.max_clients(), Some(2));
    assert_eq!(bench.server.history.too_many_clients, 2);
}

#[test]
fn tls_starts_only_once() {
    let mut bench = with_tls(TlsSupport::Supported);
    bench.connect_named(1, "K");
    let start = Action::StartTls { peer: PeerId(1) };
    assert!(bench.send(1, start_tls(2)).contains(&start));
    assert!(!bench.send(1, start_tls(3)).contains(&start));
}
