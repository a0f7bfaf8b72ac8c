//! PREINIT, STARTTLS and INIT.

use super::*;

fn start_tls(seq: u32) -> Message {
    Message::StartTls(Plain { seq: Some(seq) })
}

fn with_tls(tls: TlsSupport) -> Bench {
    Bench::with(ServerConfig {
        tls,
        client_cert_required: true,
        ..ServerConfig::default()
    })
}

fn tls_up(peer: u64, shown: Option<&str>) -> Event {
    let identity = shown.map(|name| identity_of(&[name.as_bytes()]));
    Event::TlsUp {
        peer: PeerId(peer),
        identity,
    }
}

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

/// INIT of node 1 of ours, which knows the server by this name.
fn named(server_name: &str) -> Init {
    Init {
        supported_messages: Some(vec![MsgType::Relay.number()]),
        server_name: Some(server_name.into()),
        run: Some(7),
        ..leased(1)
    }
}

/// A connection: the node's address, the number of its certificate if it uses TLS, and its INIT.
type Arrival<'a> = (&'a str, Option<u8>, Init);

/// Returns whether the second connection ends the first one, and the error code of its INIT reply.
fn after(first: Arrival<'_>, second: Arrival<'_>) -> (bool, Option<u16>) {
    let mut bench = with_tls(TlsSupport::Supported);
    let mut out = Vec::new();
    for (number, (host, certificate, init)) in [(1, first), (2, second)] {
        let (peer, address) = (PeerId(number), format!("{host}:{number}"));
        bench.handle(Event::Accepted { peer, address });
        bench.send(number, preinit("K"));
        if let Some(certificate) = certificate {
            bench.send(number, start_tls(2));
            let identity = Some(ClientCertificate {
                certificate: Fingerprint([certificate; 32]),
                ..identity_of(&[b"K"])
            });
            bench.handle(Event::TlsUp { peer, identity });
        }
        out = bench.send(number, Message::Init(init));
    }
    let code = out.chunks(1).find_map(error_of);
    (out.contains(&Action::Close { peer: PeerId(1) }), code)
}

const NAT: &str = "192.0.2.1";
const REPLACED: (bool, Option<u16>) = (true, Some(0));
const DUPLICATE: (bool, Option<u16>) = (false, Some(17));

/// A firewall has reset the connection of node 1, and the server has not noticed it.
#[test]
fn returning_node_replaces_old_connection() {
    let first = || (NAT, None, named("a"));
    assert_eq!(after(first(), first()), REPLACED);
    assert_eq!(after(first(), (NAT, None, named("b"))), DUPLICATE);
    let c_node = || (NAT, None, init(1));
    assert_eq!(after(c_node(), c_node()), DUPLICATE, "as in C");
}

#[test]
fn same_process_may_change_its_address() {
    let from = |host, certificate, run| (host, certificate, Init { run, ..named("a") });
    let (first, other) = (|| from(NAT, Some(1), Some(7)), "198.51.100.1");
    assert_eq!(after(first(), from(other, Some(1), Some(7))), REPLACED);
    assert_eq!(after(first(), from(other, Some(1), Some(8))), DUPLICATE);
    assert_eq!(after(first(), from(other, None, Some(7))), DUPLICATE);
    let older = |host| from(host, Some(1), None);
    assert_eq!(after(older(NAT), older(other)), DUPLICATE);
}

#[test]
fn refused_init_keeps_old_connection() {
    let refused = |change: fn(&mut Init)| {
        let mut second = named("a");
        change(&mut second);
        after((NAT, None, named("a")), (NAT, None, second))
    };
    assert_eq!(refused(|init| init.ring = None), (false, Some(7)));
    assert_eq!(refused(|init| init.algorithm = Some(3)), (false, Some(16)));
    let too_short = |init: &mut Init| init.heartbeat = Some(Millis(1));
    assert_eq!(refused(too_short), (false, Some(13)));
}

#[test]
fn returning_node_needs_same_protection() {
    let with = |certificate| (NAT, certificate, named("a"));
    assert_eq!(after(with(Some(1)), with(None)), DUPLICATE);
    assert_eq!(after(with(Some(1)), with(Some(2))), REPLACED, "renewed");
    assert_eq!(after(with(None), with(Some(1))), REPLACED);
}

#[test]
fn same_name_behind_nat_replaces_nothing() {
    let node = |run, ring, name: &str| {
        let init = Init {
            run,
            ring: Some(RingId::new(1, ring)),
            node_names: [(NodeId(1), name.to_owned().into())].into_iter().collect(),
            ..named("a")
        };
        (NAT, Some(1), init)
    };
    let ours = || node(Some(7), 4, "db1");
    assert_eq!(after(ours(), node(Some(8), 4, "db1")), DUPLICATE);
    assert_eq!(after(ours(), node(None, 4, "db1")), DUPLICATE);
    assert_eq!(after(ours(), node(Some(7), 8, "db1")), REPLACED);
    let older = || node(None, 4, "db1");
    assert_eq!(after(older(), node(None, 4, "web1")), DUPLICATE);
    assert_eq!(after(older(), node(None, 8, "db1")), DUPLICATE);
    assert_eq!(after(older(), older()), REPLACED);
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
fn starttls_requires_preinit_and_plain_text() {
    let mut bench = with_tls(TlsSupport::Supported);
    bench.connect(1);
    assert_eq!(bench.send(1, start_tls(2)), error(1, Some(2), 6));
    bench.send(1, preinit("K"));
    assert_eq!(
        bench.send(1, start_tls(2)),
        [Action::StartTls { peer: PeerId(1) }]
    );
    bench.handle(tls_up(1, Some("K")));
    assert_eq!(bench.send(1, start_tls(3)), error(1, Some(3), 8));

    let mut without = Bench::new();
    without.connect_named(1, "K");
    assert_eq!(
        without.send(1, start_tls(2)),
        [Action::Close { peer: PeerId(1) }]
    );
}

#[test]
fn protection_is_fixed_at_admission() {
    let mut bench = with_tls(TlsSupport::Supported);
    bench.admit(1, "K", 1);
    let admitted = bench.server.security();
    assert_eq!(bench.send(1, start_tls(3)), error(1, Some(3), 8));
    bench.handle(tls_up(1, Some("other")));
    assert_eq!(bench.server.security(), admitted);
}

#[test]
fn required_tls_is_checked_before_admission() {
    let mut bench = with_tls(TlsSupport::Required);
    bench.connect_named(1, "K");
    assert_eq!(bench.send(1, Message::Init(init(1))), error(1, Some(2), 3));
    assert_eq!(
        bench.send(1, Message::AskForVote(Plain { seq: Some(3) })),
        error(1, Some(3), 3)
    );
    // Unexpected messages are rejected before the TLS check.
    assert_eq!(
        bench.send(
            1,
            Message::VoteInfo(VoteReply {
                seq: Some(4),
                ..VoteReply::default()
            })
        ),
        error(1, Some(4), 8)
    );
}

#[test]
fn certificate_admits_to_its_own_cluster_only() {
    let mut bench = with_tls(TlsSupport::Required);
    for (peer, shown) in [(1, Some("K")), (2, Some("Other")), (3, None)] {
        bench.connect_named(peer, "K");
        bench.send(peer, start_tls(2));
        bench.handle(tls_up(peer, shown));
    }
    assert_eq!(error_of(&bench.send(1, Message::Init(init(1)))), Some(0));
    for peer in [2, 3] {
        let closed = [Action::Close { peer: PeerId(peer) }];
        assert_eq!(bench.send(peer, Message::Init(init(2))), closed);
    }
}

#[test]
fn other_case_is_accepted_unless_that_cluster_is_connected() {
    let mut bench = with_tls(TlsSupport::Required);
    let mut join = |peer, cluster, node| {
        bench.connect_named(peer, cluster);
        bench.send(peer, start_tls(2));
        bench.handle(tls_up(peer, Some("homelab")));
        bench.send(peer, Message::Init(init(node)))
    };
    assert_eq!(error_of(&join(1, "HomeLab", 1)), Some(0));
    assert_eq!(error_of(&join(2, "homelab", 1)), Some(0));
    assert_eq!(join(3, "HomeLab", 2), [Action::Close { peer: PeerId(3) }]);
    let answer = bench.send(1, Message::EchoRequest(Echo::new(9)));
    assert!(matches!(answer[..], [Action::Send { .. }]), "{answer:?}");
}

#[test]
fn cannot_change_cluster_after_tls_handshake() {
    let mut bench = with_tls(TlsSupport::Required);
    bench.connect_named(1, "Other");
    bench.send(1, start_tls(2));
    bench.handle(tls_up(1, Some("Other")));
    assert_eq!(bench.send(1, preinit("K")), error(1, Some(1), 8));
    assert_eq!(error_of(&bench.send(1, Message::Init(init(1)))), Some(0));
    assert!(bench.server.parts.clusters.named(&"K".into()).is_none());
}

fn prints(prints: &[u8]) -> BTreeSet<Fingerprint> {
    prints.iter().map(|byte| Fingerprint([*byte; 32])).collect()
}

#[test]
fn disconnects_clients_with_revoked_certificate() {
    let mut bench = with_tls(TlsSupport::Required);
    for peer in [1, 2] {
        bench.connect_named(peer, "K");
        bench.send(peer, start_tls(2));
        let mut identity = identity_of(&[b"K"]);
        identity.certificate = Fingerprint([u8::try_from(peer).unwrap(); 32]);
        bench.handle(Event::TlsUp {
            peer: PeerId(peer),
            identity: Some(identity),
        });
        let node = u32::try_from(peer).unwrap();
        assert_eq!(
            error_of(&bench.send(peer, Message::Init(init(node)))),
            Some(0)
        );
    }
    assert_eq!(bench.handle(Event::Revoked(prints(&[9]))), []);
    let close = |peer| Action::Close { peer: PeerId(peer) };
    let done = bench.handle(Event::Revoked(prints(&[2, 9])));
    assert_eq!(done[..1], [close(2)]);
    assert!(!done.contains(&close(1)));
    assert_eq!(bench.handle(Event::Revoked(prints(&[0]))), []);
    bench.connect_named(3, "K");
    bench.send(3, start_tls(2));
    assert_eq!(bench.handle(tls_up(3, Some("K"))), [close(3)]);
    bench.handle(Event::Revoked(prints(&[])));
    bench.connect_named(4, "K");
    bench.send(4, start_tls(2));
    assert_eq!(bench.handle(tls_up(4, Some("K"))), []);
}

#[test]
fn failed_tls_handshake_is_logged_with_cluster() {
    let mut bench = with_tls(TlsSupport::Supported);
    bench.connect_named(1, "K");
    bench.send(1, start_tls(2));
    let mut out = Vec::new();
    let failed = Event::TlsFailed {
        peer: PeerId(1),
        reason: "no certificate".into(),
    };
    bench.server.handle(Time::from_millis(0), failed, &mut out);
    let [Action::Tell(notice), Action::Tell(Notice::Left { .. })] = &out[..] else {
        panic!("{out:?}");
    };
    assert_eq!(
        notice.to_string(),
        "TLS handshake failed: no certificate. Disconnecting client 192.0.2.1:1 (cluster K)"
    );
    assert_eq!(bench.server.next_deadline(), None);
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

/// Admits a client and returns the warnings about unprotected clients.
fn warnings(bench: &mut Bench, peer: u64, node: u32) -> Vec<String> {
    let mut out = Vec::new();
    let message = Ok(Message::Init(init(node)));
    let received = Event::Received {
        peer: PeerId(peer),
        message,
    };
    bench
        .server
        .handle(Time::from_millis(0), received, &mut out);
    let warning = |action: &Action| match action {
        Action::Tell(notice @ Notice::Unprotected(..)) => Some(notice.to_string()),
        Action::Send { .. } | Action::StartTls { .. } | Action::Close { .. } | Action::Tell(_) => {
            None
        }
    };
    out.iter().filter_map(warning).collect()
}

#[test]
fn logs_unprotected_client_once_per_cluster() {
    let mut bench = with_tls(TlsSupport::Supported);
    bench.connect_named(1, "K");
    bench.send(1, start_tls(2));
    bench.handle(tls_up(1, Some("K")));
    assert_eq!(warnings(&mut bench, 1, 1), [""; 0]);
    bench.connect_named(2, "K");
    let text = warnings(&mut bench, 2, 2);
    assert_eq!(text.len(), 1);
    assert!(
        text[0].starts_with("Client 192.0.2.1:2 (cluster K, node_id 2) does not use TLS: "),
        "{text:?}"
    );
    assert!(text[0].contains("-s req"), "{text:?}");
    bench.connect_named(3, "K");
    assert_eq!(warnings(&mut bench, 3, 3), [""; 0]);
    bench.connect_named(4, "L");
    assert_eq!(warnings(&mut bench, 4, 1).len(), 1);
}

#[test]
fn no_warning_if_server_has_no_tls() {
    let mut bench = with_tls(TlsSupport::Unsupported);
    bench.connect_named(1, "K");
    assert_eq!(warnings(&mut bench, 1, 1), [""; 0]);
}

#[test]
fn tls_without_certificate_is_not_verified() {
    let mut bench = Bench::with(ServerConfig {
        tls: TlsSupport::Required,
        ..ServerConfig::default()
    });
    bench.connect_named(1, "K");
    bench.send(1, start_tls(2));
    bench.handle(tls_up(1, Some("K")));
    let text = warnings(&mut bench, 1, 1);
    assert!(text[0].contains("-c on"), "{text:?}");
    let text = String::from_utf8(bench.server.security()).unwrap();
    assert!(text.contains("Encrypted, not verified:\t1\n"), "{text}");
}

/// Returns the options of a node that supports server ids.
fn with_ids(node: u32) -> Init {
    let ids = [OptType::Lease.number(), OptType::ServerId.number()];
    Init {
        supported_options: Some((0..=23).chain(ids).collect()),
        ..init(node)
    }
}

/// Connects a node of a cluster with two nodes, which are in different rings.
fn arrive(bench: &mut Bench, node: u32, last_server: LeaseUpdate) -> Vec<(u64, Option<Vote>)> {
    let peer = u64::from(node);
    bench.admit_with(peer, "K", with_ids(node));
    let Message::NodeList(list) = config(&[1, 2]) else {
        panic!("a node list")
    };
    let lease = Some(last_server);
    bench.send(peer, Message::NodeList(NodeListReport { lease, ..list }));
    announced(&bench.send(peer, membership(RingId::new(node, 12), &[node])))
}

fn server_with_id() -> Bench {
    Bench::with(ServerConfig {
        id: Some(5),
        ..ServerConfig::default()
    })
}

#[test]
fn cluster_of_another_server_waits_for_all_nodes() {
    let mut bench = server_with_id();
    let nack = [(1, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), nack);
    let nack = [(2, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
    let ack = announced(&bench.send(2, confirmation(1)));
    assert_eq!(ack, [(1, Some(Vote::Ack))]);
}

#[test]
fn administrator_ends_wait_for_missing_node() {
    let mut bench = server_with_id();
    arrive(&mut bench, 1, LeaseUpdate::OtherServer);
    let closed = bench.handle(Event::TakeOver("K".into()));
    assert_eq!(closed, [Action::Close { peer: PeerId(1) }]);
    // Node 2 may still cast the vote of the earlier server.
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), []);
    assert_eq!(announced(&bench.advance(9_000)), []);
    bench.send(1, Message::EchoRequest(Echo::new(9)));
    // The report arrives before the timer runs.
    bench.now += 9_500;
    let quorum = NodeListReport {
        quorate: Some(Quorate::No),
        ..NodeListReport::new(10, NodeListKind::Quorum, NodeList::default())
    };
    let ack = [(1, Some(Vote::Ack))];
    assert_eq!(announced(&bench.send(1, Message::NodeList(quorum))), ack);
}

#[test]
fn late_node_of_another_server_takes_no_vote() {
    let mut bench = server_with_id();
    let ack = [(1, Some(Vote::Ack))];
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::SameServer), ack);
    let nack = [(2, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
    assert_eq!(bench.granted(), [1]);
}

#[test]
fn pushed_votes_name_server_that_arbitrates() {
    let mut bench = server_with_id();
    let id = |out: &[Action]| {
        out.iter().find_map(|action| {
            let Action::Send {
                message: Message::VoteInfo(info),
                ..
            } = action
            else {
                return None;
            };
            Some(info.server_id)
        })
    };
    bench.admit_with(1, "K", with_ids(1));
    bench.send(1, config(&[1, 2]));
    let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
    assert_eq!(id(&out), Some(Some(5)));
}
