//! Texts between the nodes, and take-overs.

use super::*;
use crate::server::cluster::Cluster;

fn relaying(node: u32) -> Init {
    Init {
        supported_messages: Some(MsgType::ALL.iter().map(|kind| kind.number()).collect()),
        ..init(node)
    }
}

/// Connects a node. Returns the texts and nodes that the server then sends, with their recipients.
fn connect(bench: &mut Bench, node: u32, init: Init) -> Vec<(u64, Relay)> {
    bench.connect_named(node.into(), "K");
    relays(&bench.send(node.into(), Message::Init(init)))
}

fn relays(actions: &[Action]) -> Vec<(u64, Relay)> {
    let relay = |action: &Action| match action {
        Action::Send {
            peer,
            message: Message::Relay(relay),
        } => Some((peer.0, relay.clone())),
        Action::Send { .. } | Action::StartTls { .. } | Action::Close { .. } | Action::Tell(_) => {
            None
        }
    };
    actions.iter().filter_map(relay).collect()
}

fn text(text: &[u8]) -> Message {
    Message::Relay(Relay {
        text: Some(text.to_vec()),
        ..Relay::default()
    })
}

fn from(node: u32, text: Option<&[u8]>) -> Relay {
    Relay {
        node: Some(NodeId(node)),
        text: text.map(<[u8]>::to_vec),
        ..Relay::default()
    }
}

fn first() -> Relay {
    Relay {
        server: Some(0),
        ..Relay::default()
    }
}

#[test]
fn passes_text_to_present_and_later_nodes() {
    let mut bench = Bench::new();
    assert_eq!(connect(&mut bench, 1, relaying(1)), [(1, first())]);
    assert_eq!(connect(&mut bench, 2, relaying(2)), [(2, first())]);
    let out = bench.send(1, text(b"hello"));
    assert_eq!(relays(&out), [(2, from(1, Some(b"hello")))]);
    assert_eq!(bench.send(1, text(b"hello")), [], "the others have it");
    let known = (3, from(1, Some(b"hello")));
    assert_eq!(connect(&mut bench, 3, relaying(3)), [(3, first()), known]);
}

#[test]
fn names_nodes_without_support() {
    let mut bench = Bench::new();
    connect(&mut bench, 1, relaying(1));
    assert_eq!(connect(&mut bench, 2, init(2)), [(1, from(2, None))]);
    let silent = (3, from(2, None));
    assert_eq!(connect(&mut bench, 3, relaying(3)), [(3, first()), silent]);
    let unknown = bench.send(2, text(b"hello"));
    let message = Err(Malformed::UnknownType(MsgType::Relay.number()));
    let peer = PeerId(2);
    assert_eq!(unknown, bench.handle(Event::Received { peer, message }));
}

#[test]
fn limits_size_and_rate() {
    let mut bench = Bench::new();
    connect(&mut bench, 1, relaying(1));
    connect(&mut bench, 2, relaying(2));
    assert_eq!(bench.send(1, text(&[b'x'; MAX_TEXT + 1])), []);
    let passed_on = (0..100).filter(|n: &u8| !bench.send(1, text(&[*n])).is_empty());
    assert_eq!(passed_on.count(), 11);
    bench.now += 1_000;
    assert_eq!(relays(&bench.send(1, text(&[b'x'; MAX_TEXT]))).len(), 1);
}

#[test]
fn plain_client_cannot_reach_verified_nodes() {
    let mut bench = Bench::with(ServerConfig {
        tls: TlsSupport::Supported,
        client_cert_required: true,
        ..ServerConfig::default()
    });
    bench.connect_named(1, "K");
    bench.handle(Event::TlsUp {
        peer: PeerId(1),
        identity: Some(identity_of(&[b"K"])),
    });
    bench.send(1, Message::Init(relaying(1)));
    assert_eq!(connect(&mut bench, 2, relaying(2)), []);
    assert_eq!(connect(&mut bench, 3, init(3)), []);
    assert_eq!(relays(&bench.send(2, text(b"hello"))), []);
    assert_eq!(relays(&bench.send(1, text(b"hello"))), []);

    // Even a member of the ring only learns who is connected.
    bench.handle(Event::Gone { peer: PeerId(2) });
    bench.send(1, membership(RingId::new(1, 4), &[1, 2]));
    let withheld = |node| from(node, Some(b"-"));
    assert_eq!(
        connect(&mut bench, 2, relaying(2)),
        [(2, first()), (2, withheld(1))]
    );
    assert_eq!(relays(&bench.send(2, text(b"hello"))), [(1, withheld(2))]);
    let left = bench.handle(Event::Gone { peer: PeerId(2) });
    assert_eq!(relays(&left), [(1, from(2, Some(b"")))]);
}

/// Node 1 has a longer timeout than node 2, and may still have the vote of the crashed server.
#[test]
fn waits_for_longest_lease_after_crash() {
    let on_all = Some(LeaseUpdate::OnAllNodes);
    for (lease, heartbeat, end) in [
        (None, None, 18_400),
        (on_all, None, 15_000),
        (on_all, Some(Millis(24_000)), 55_200),
    ] {
        let mut bench = Bench::new();
        bench.server.restore(Time::default(), None);
        let init = relaying(2);
        connect(&mut bench, 2, Init { lease, ..init });
        bench.send(
            2,
            Message::Relay(Relay {
                heartbeat,
                ..Relay::default()
            }),
        );
        bench.send(2, config(&[1, 2]));
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        while bench.granted() != [2] {
            bench.advance(100);
            bench.send(2, text(b""));
        }
        assert_eq!(bench.now, end);
    }
}

#[test]
fn take_over_asks_node_with_other_arbiters() {
    let mut bench = Bench::new();
    connect(&mut bench, 1, relaying(1));
    let arbiter = |host: &str| Arbiter {
        host: host.into(),
        id: crate::base::ServerIdentity::Unknown,
    };
    let mut announcement = Announcement {
        wanted: [arbiter("new")].into(),
        has_agreed_arbiters: true,
        agreement: Agreement {
            sets: vec![[arbiter("old")].into()],
            ..Agreement::default()
        },
        ..Announcement::default()
    };
    bench.send(1, text(&announcement.to_text()));
    let check = |bench: &Bench| bench.server.check_take_over(&"K".into()).unwrap_err();
    let old = vec!["old".to_owned()];
    assert_eq!(check(&bench), NoTakeOver::OldArbiter(NodeId(1), old));
    let awaits_nodes = |bench: &Bench| {
        bench
            .server
            .parts
            .clusters
            .iter()
            .any(Cluster::awaits_nodes)
    };
    assert!(!awaits_nodes(&bench));
    announcement.has_agreed_arbiters = false;
    bench.send(1, text(&announcement.to_text()));
    assert!(awaits_nodes(&bench));
    assert_eq!(bench.server.check_take_over(&"K".into()), Ok(()));
    connect(&mut bench, 2, relaying(2));
    assert_eq!(check(&bench), NoTakeOver::TooEarly(NodeId(2)));
    bench.handle(Event::Gone { peer: PeerId(2) });
    let asked = relays(&bench.handle(Event::TakeOver("K".into())));
    assert!(matches!(&asked[..], [(1, relay)] if relay.take_over));
    announcement.wanted = [arbiter("old")].into();
    bench.send(1, text(&announcement.to_text()));
    assert_eq!(check(&bench), NoTakeOver::Unnecessary);
}

#[test]
fn sends_new_identity_to_nodes_with_relay() {
    let (mut bench, mut out) = (with_tls(TlsSupport::Supported), Vec::new());
    connect(&mut bench, 1, relaying(1));
    connect(&mut bench, 2, init(2));
    bench.server.set_identity(Some(6));
    bench.server.send_identity(&"K".into(), &mut out);
    assert_eq!(
        relays(&out),
        [(
            1,
            Relay {
                server: Some(6),
                ..first()
            }
        )]
    );
}

#[test]
fn second_name_of_the_server_is_no_failure() {
    let named = |name: &str, run| Init {
        server_name: Some(name.into()),
        run,
        ..relaying(1)
    };
    for (first, second, is_failure) in [
        (Some(7), Some(7), false),
        (Some(7), Some(8), true),
        (None, None, true),
    ] {
        let mut bench = Bench::new();
        connect(&mut bench, 1, named("192.0.2.9", first));
        bench.connect_named(2, "K");
        let notices = bench.notices_after(2, Message::Init(named("arbiter", second)));
        let has_failure = notices.iter().any(|notice| notice.failure().is_some());
        assert_eq!(has_failure, is_failure, "{second:?}");
    }
}
