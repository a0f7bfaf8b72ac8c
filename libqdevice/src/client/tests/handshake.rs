use crate::base::{
    AboutNode, KeepActivePartition, Millis, NodeId, NodeInfo, NodeList, NodeState, Quorate,
    TieBreaker, TlsSupport,
};
use crate::client::tests::harness::{
    Bench, RING, config, config_with_heuristics, init_reply, init_reply_without, preinit_reply,
};
use crate::client::{Action, ClientConfig, Corosync, Link, LinkFault, Next, Notice, Reason};
use crate::report::HeuristicsMode;
use crate::wire::{
    Init, InitReply, Message, MsgType, NodeListKind, NodeListReport, OptType, Options, Plain,
    PreInit, PreInitReply,
};

#[test]
fn first_connection_sends_same_messages_as_c() {
    let mut bench = Bench::connecting();
    bench.link(Link::Up);
    let cluster = Some("demo".into());
    assert_eq!(
        bench.sent(),
        [Message::PreInit(PreInit {
            seq: Some(1),
            cluster,
            tls: Some(TlsSupport::Unsupported),
            has_verified: false,
        })]
    );

    bench.receive(preinit_reply(1, TlsSupport::Supported));
    let init = Init {
        seq: Some(2),
        supported_messages: Some((0..=17).collect()),
        supported_options: Some((0..=23).chain([0x8000, 0x8001]).collect()),
        node: Some(NodeId(1)),
        algorithm: Some(1),
        heartbeat: Some(Millis(8_000)),
        tie_breaker: Some(TieBreaker::Lowest),
        ring: Some(RING),
        profile: Some(config().profile),
        ..Init::default()
    };
    assert_eq!(bench.sent(), [Message::Init(init)]);

    bench.receive(Message::InitReply(init_reply(2)));
    let node = |id, state| NodeInfo {
        state: Some(state),
        ..NodeInfo::from(NodeId(id))
    };
    let expected = [
        Message::SetOption(Options {
            seq: Some(3),
            keep_active_partition: Some(KeepActivePartition::Enabled),
            ..Options::default()
        }),
        Message::NodeList(NodeListReport {
            seq: Some(4),
            kind: Some(NodeListKind::InitialConfig),
            about: AboutNode::of_version(2),
            nodes: NodeList::of_ids([1, 2]),
            ..NodeListReport::default()
        }),
        Message::NodeList(NodeListReport {
            seq: Some(5),
            kind: Some(NodeListKind::Membership),
            ring: Some(RING),
            nodes: NodeList::of_ids([1, 2]),
            ..NodeListReport::default()
        }),
        Message::NodeList(NodeListReport {
            seq: Some(6),
            kind: Some(NodeListKind::Quorum),
            quorate: Some(Quorate::Yes),
            nodes: NodeList(vec![node(1, NodeState::Member), node(2, NodeState::Dead)]),
            ..NodeListReport::default()
        }),
    ];
    assert_eq!(bench.sent(), expected);
}

#[test]
fn init_reply_sets_message_limits() {
    let mut bench = Bench::init_sent(config());
    bench.receive(Message::InitReply(init_reply(2)));
    assert_eq!(
        bench.actions()[0],
        Action::Limit {
            receive: 65_536,
            send: 32_768
        }
    );
}

#[test]
fn unsupported_option_is_not_sent() {
    let mut bench = Bench::init_sent(config());
    let option = OptType::KeepActivePartitionTieBreaker;
    bench.receive(Message::InitReply(init_reply_without(option, 2)));
    let types: Vec<_> = bench
        .sent()
        .iter()
        .map(|m| (m.msg_type(), m.seq()))
        .collect();
    assert_eq!(types[0], (MsgType::NodeList, Some(3)));
    assert_eq!(types.len(), 3);
}

#[test]
fn sequence_numbers_continue_after_reconnect() {
    let mut bench = Bench::backing_off();
    bench.wait(4_500);
    bench.link(Link::Up);
    bench.receive(preinit_reply(6, TlsSupport::Unsupported));
    let seqs: Vec<_> = bench.sent().iter().map(Message::seq).collect();
    assert_eq!(seqs, [Some(6), Some(7)]);
}

#[test]
fn init_is_sent_over_tls() {
    let mut bench = Bench::new(ClientConfig {
        tls: TlsSupport::Supported,
        ..config()
    });
    bench.membership(RING, &[1]);
    bench.link(Link::Up);
    bench.actions();
    bench.receive(preinit_reply(1, TlsSupport::Supported));
    let start = Message::StartTls(Plain { seq: Some(2) });
    assert_eq!(bench.actions(), [Action::Send(start), Action::StartTls]);
    bench.link(Link::TlsUp {
        has_certificate: true,
    });
    let sent = bench.sent();
    assert!(
        matches!(&sent[..], [Message::Init(Init { seq: Some(3), .. })]),
        "{sent:?}"
    );
    bench.receive(Message::InitReply(init_reply(3)));
    assert!(bench.server().is_running());
}

#[test]
fn message_during_tls_handshake_disconnects() {
    let mut bench = tls_bench();
    bench.receive(Message::InitReply(init_reply(2)));
    assert_eq!(bench.reason(), Some(Reason::Unexpected(MsgType::InitReply)));
    let mut bench = tls_bench();
    bench.receive(preinit_reply(2, TlsSupport::Supported));
    assert_eq!(
        bench.reason(),
        Some(Reason::Unexpected(MsgType::PreInitReply))
    );
}

#[test]
fn failed_tls_handshake_is_retried() {
    let mut bench = tls_bench();
    let fault = LinkFault::TlsFailed("the server's certificate is that of \"X\"".into());
    bench.link(Link::Down(fault.clone()));
    let reason = bench.reason().unwrap();
    assert_eq!(reason, Reason::LinkLost(fault));
    assert_eq!(reason.next(), Next::Retry);
    assert_eq!(
        reason.to_string(),
        "Can't start TLS. the server's certificate is that of \"X\""
    );
    let mut bench = tls_bench();
    bench.wait(8_000);
    assert_eq!(bench.reason(), Some(Reason::ConnectTimeout));
}

#[test]
fn unexpected_tls_handshake_is_ignored() {
    let mut bench = Bench::init_sent(config());
    bench.link(Link::TlsUp {
        has_certificate: true,
    });
    assert_eq!(bench.actions(), []);
}

#[test]
fn server_without_tls_logs_warning() {
    let notices = |tls| {
        let mut bench = Bench::new(ClientConfig { tls, ..config() });
        bench.membership(RING, &[1]);
        bench.link(Link::Up);
        bench.notices();
        bench.receive(preinit_reply(1, TlsSupport::Unsupported));
        bench.notices()
    };
    assert_eq!(notices(TlsSupport::Unsupported), []);
    assert_eq!(notices(TlsSupport::Supported), [Notice::NotEncrypted]);
}

/// A node that has sent STARTTLS with number 2.
fn tls_bench() -> Bench {
    let mut bench = Bench::new(ClientConfig {
        tls: TlsSupport::Required,
        ..config()
    });
    bench.membership(RING, &[1]);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Supported));
    bench.actions();
    bench
}

#[test]
fn incomplete_preinit_reply_disconnects() {
    let reply = PreInitReply {
        seq: Some(1),
        tls: Some(TlsSupport::Unsupported),
        client_cert_required: Some(0),
    };
    let missing = Reason::OptionMissing(MsgType::PreInitReply);
    for (reply, reason) in [
        (PreInitReply { seq: None, ..reply }, Reason::WrongSequence),
        (
            PreInitReply {
                seq: Some(2),
                ..reply
            },
            Reason::WrongSequence,
        ),
        (PreInitReply { tls: None, ..reply }, missing.clone()),
        (
            PreInitReply {
                client_cert_required: None,
                ..reply
            },
            missing,
        ),
    ] {
        let mut bench = Bench::connecting();
        bench.link(Link::Up);
        bench.receive(Message::PreInitReply(reply));
        assert_eq!(bench.reason(), Some(reason), "{reply:?}");
    }
}

#[test]
fn unexpected_reply_disconnects() {
    let mut bench = Bench::init_sent(config());
    bench.receive(preinit_reply(2, TlsSupport::Unsupported));
    assert_eq!(
        bench.reason(),
        Some(Reason::Unexpected(MsgType::PreInitReply))
    );
    let mut bench = Bench::running();
    bench.receive(Message::InitReply(init_reply(6)));
    assert_eq!(bench.reason(), Some(Reason::Unexpected(MsgType::InitReply)));
}

/// Most replies have several faults. The client must report the fault that the C program finds
/// first.
#[test]
fn init_reply_is_checked_in_order_of_c() {
    let exit = Next::GiveUp;
    let missing = || Reason::OptionMissing(MsgType::InitReply);
    let mut reply = InitReply::default();
    let mut rows = vec![(reply.clone(), Reason::WrongSequence, Next::Retry)];
    reply.seq = Some(2);
    rows.push((reply.clone(), missing(), Next::Retry));
    for (code, next) in [
        (17, Next::Retry),
        (15, Next::Retry),
        (16, Next::Retry),
        (12, exit),
    ] {
        reply.error = Some(code);
        rows.push((reply.clone(), Reason::InitRefused(code), next));
    }
    reply.error = Some(0);
    rows.push((reply.clone(), missing(), Next::Retry));
    reply.max_request_size = Some(32_767);
    rows.push((reply.clone(), missing(), Next::Retry));
    reply.max_reply_size = Some(16_777_217);
    rows.push((reply.clone(), missing(), Next::Retry));
    reply.supported_messages = Some(vec![]);
    rows.push((reply.clone(), missing(), Next::Retry));
    reply.supported_options = Some(vec![]);
    rows.push((reply.clone(), missing(), Next::Retry));
    reply.supported_algorithms = Some(vec![0]);
    let fault = Reason::RequestsTooShort {
        server: 32_767,
        needed: 32_768,
    };
    rows.push((reply.clone(), fault, exit));
    reply.max_request_size = Some(32_768);
    let fault = Reason::RepliesTooLong {
        server: 16_777_217,
        accepted: 16_777_216,
    };
    rows.push((reply.clone(), fault, exit));
    reply.max_reply_size = Some(16_777_216);
    rows.push((reply.clone(), Reason::AlgorithmUnknownToServer, exit));
    reply.supported_algorithms = Some(vec![1]);
    rows.push((reply.clone(), Reason::HeuristicsUnknownToServer, exit));

    for (reply, reason, next) in rows {
        let mut bench = Bench::init_sent(config());
        // The server must support heuristics only if they are on. Their first run has finished.
        *bench.config_mut() = config_with_heuristics(HeuristicsMode::Sync);
        bench.receive(Message::InitReply(reply.clone()));
        assert_eq!(bench.reason().as_ref(), Some(&reason), "{reply:?}");
        assert_eq!(reason.next(), next, "{reason}");
    }
}

#[test]
fn accepts_server_without_heuristics_when_off() {
    let mut bench = Bench::init_sent(config());
    bench.receive(Message::InitReply(init_reply_without(
        OptType::Heuristics,
        2,
    )));
    assert!(bench.server().is_running());
}

#[test]
fn failed_connect_waits_only_with_quorum() {
    for (quorate, delay) in [(Quorate::Yes, 8_000), (Quorate::No, 1_000)] {
        let mut bench = Bench::connecting();
        let nodes = NodeList::of_ids([1, 2]);
        bench.corosync(Corosync::Quorum { quorate, nodes });
        bench.link(Link::Down(LinkFault::ConnectFailed(
            "(111): Connection refused".into(),
        )));
        let notices: Vec<_> = bench.notices().iter().map(ToString::to_string).collect();
        assert_eq!(
            notices,
            ["Can't connect to qnetd host. (111): Connection refused"]
        );
        bench.wait(delay - 1);
        assert!(!bench.actions().contains(&Action::Connect));
        bench.wait(1);
        assert!(
            bench
                .actions()
                .ends_with(&[Action::Disconnect, Action::Connect])
        );
    }
}

#[test]
fn lost_quorum_shortens_wait() {
    let mut bench = Bench::connecting();
    bench.quorum(Quorate::Yes);
    let fault = LinkFault::ConnectFailed("(111): Connection refused".into());
    bench.link(Link::Down(fault));
    bench.wait(500);
    bench.quorum(Quorate::No);
    bench.wait(999);
    assert!(!bench.actions().contains(&Action::Connect));
    bench.wait(1);
    assert!(bench.actions().contains(&Action::Connect));
}

#[test]
fn refused_attempt_logs_no_timeout() {
    let mut bench = Bench::connecting();
    bench.quorum(Quorate::Yes);
    let fault = LinkFault::ConnectFailed("(111): Connection refused".into());
    bench.link(Link::Down(fault));
    bench.wait(8_000);
    assert_eq!(bench.reason(), None);
    // Nobody answers the next attempt.
    bench.wait(8_000);
    assert_eq!(bench.reason(), Some(Reason::ConnectTimeout));
}

#[test]
fn connect_timeout_covers_handshake() {
    let mut bench = Bench::init_sent(config());
    bench.wait(8_000);
    assert_eq!(bench.reason(), Some(Reason::ConnectTimeout));
    let mut bench = Bench::running();
    bench.wait(7_999);
    assert_eq!(bench.reason(), None);
}

/// Returns a node that has received the server's TLS setting.
fn greeted(mut bench: Bench, server: TlsSupport) -> Bench {
    bench.membership(RING, &[1, 2]);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, server));
    bench
}

#[test]
fn tls_mismatch_is_named_and_retried() {
    let (off, required) = (TlsSupport::Unsupported, TlsSupport::Required);
    for (server, tls, words) in [
        (
            required,
            off,
            "has tls: off, but the arbiter is running with -s req",
        ),
        (
            off,
            required,
            "has tls: required, but the arbiter is running with -s off",
        ),
    ] {
        let start = || greeted(Bench::new(ClientConfig { tls, ..config() }), server);
        let text = start().reason().unwrap().to_string();
        assert!(text.contains(words), "{text}");
        let mut bench = start();
        bench.actions();
        bench.wait(8_000);
        assert!(bench.actions().contains(&Action::Connect));
    }
}

#[test]
fn verified_server_is_remembered_once_admitted() {
    let tls = TlsSupport::Supported;
    let mut bench = greeted(Bench::new(ClientConfig { tls, ..config() }), tls);
    bench.link(Link::TlsUp {
        has_certificate: true,
    });
    assert!(!bench.actions().contains(&Action::RememberTls));
    bench.receive(Message::InitReply(init_reply(3)));
    assert!(bench.actions().contains(&Action::RememberTls));
    bench.wait(1_000);
    assert!(!bench.actions().contains(&Action::RememberTls));
}

#[test]
fn verified_server_is_never_used_without_tls() {
    let reason = |tls, verified: String| {
        let mut bench = Bench::new(ClientConfig { tls, ..config() });
        bench.node = bench.node.with_verified_servers([verified].into());
        greeted(bench, TlsSupport::Unsupported).reason()
    };
    let host = config().host;
    assert_eq!(
        reason(TlsSupport::Supported, host.clone()),
        Some(Reason::TlsWithdrawn)
    );
    assert_eq!(reason(TlsSupport::Supported, "another".to_owned()), None);
    assert_eq!(reason(TlsSupport::Unsupported, host), None);
}

#[test]
fn greeting_says_that_server_was_verified() {
    let tls = TlsSupport::Supported;
    let mut bench = Bench::new(ClientConfig { tls, ..config() });
    bench.node = bench.node.with_verified_servers([config().host].into());
    bench.membership(RING, &[1, 2]);
    bench.link(Link::Up);
    let sent = bench.sent();
    assert!(
        matches!(&sent[..], [Message::PreInit(greeting)] if greeting.has_verified),
        "{sent:?}"
    );
}

#[test]
fn tls_choice_matches_c() {
    let (off, on, required) = (
        TlsSupport::Unsupported,
        TlsSupport::Supported,
        TlsSupport::Required,
    );
    let refused = |text: &str| Err(format!("Incompatible tls configuration ({text})"));
    for (server, tls, starts_tls) in [
        (off, off, Ok(false)),
        (off, on, Ok(false)),
        (off, required, refused("server 0 client 2")),
        (on, off, Ok(false)),
        (on, on, Ok(true)),
        (on, required, Ok(true)),
        (required, off, refused("server 2 client 0")),
        (required, on, Ok(true)),
        (required, required, Ok(true)),
    ] {
        let replied = || greeted(Bench::new(ClientConfig { tls, ..config() }), server);
        let choice = match replied().reason() {
            // The explanation follows the line of the C program.
            Some(reason) => Err(reason.to_string().split(". ").next().unwrap().to_owned()),
            None => Ok(replied().actions().contains(&Action::StartTls)),
        };
        assert_eq!(choice, starts_tls, "server {server:?}, node {tls:?}");
    }
}
