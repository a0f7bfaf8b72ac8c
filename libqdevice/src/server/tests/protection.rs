//! STARTTLS, certificates, and clients without them.

use super::*;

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
    bench.connect_named(1, "M");
    bench.send(1, start_tls(2));
    bench.handle(tls_up(1, Some("M")));
    assert_eq!(warnings(&mut bench, 1, 1), [""; 0]);
    bench.connect_named(2, "K");
    let text = warnings(&mut bench, 2, 2);
    assert_eq!(text.len(), 1);
    assert!(
        text[0].starts_with("Client 192.0.2.1:2 (cluster K, node_id 2) does not use TLS: "),
        "{text:?}"
    );
    assert!(text[0].contains("token CLUSTER --add"), "{text:?}");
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
