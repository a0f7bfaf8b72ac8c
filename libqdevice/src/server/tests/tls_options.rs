//! Nodes whose TLS setting does not match the server's, and restarts with another `-s` option.

use super::*;

/// Returns the log lines about a client that sends this PREINIT and then leaves.
fn log_of(server: TlsSupport, tls: Option<TlsSupport>, has_verified: bool) -> String {
    let mut bench = with_tls(server);
    bench.connect(1);
    let request = PreInit {
        tls,
        has_verified,
        ..PreInit::new(1, "K")
    };
    let mut notices = bench.notices_after(1, Message::PreInit(request));
    notices.extend(bench.notices(Event::Gone { peer: PeerId(1) }));
    notices.retain(|notice| notice.facts().1.reason == Some("tls-differs"));
    notices.iter().map(Notice::to_string).collect()
}

#[test]
fn log_names_both_settings() {
    use TlsSupport::{Required, Supported, Unsupported};
    for (server, node, has_verified, words) in [
        (Required, Unsupported, false, ["tls: off", "-s req"]),
        (Unsupported, Required, false, ["tls: required", "-s off"]),
        (Unsupported, Supported, true, ["tls: on", "-s off"]),
    ] {
        let log = log_of(server, Some(node), has_verified);
        assert!(words.iter().all(|word| log.contains(word)), "{log}");
    }
    assert_eq!(log_of(Unsupported, Some(Supported), false), "");
    assert_eq!(log_of(Required, Some(Supported), true), "");
}

#[test]
fn log_explains_why_c_node_may_have_left() {
    let log = log_of(TlsSupport::Required, None, false);
    assert!(
        log.ends_with("running with -s req, as a node with tls: off does"),
        "{log}"
    );
    assert_eq!(log_of(TlsSupport::Supported, None, false), "");
}

#[test]
fn client_that_continues_is_no_mismatch() {
    let mut bench = with_tls(TlsSupport::Unsupported);
    bench.admit(1, "K", 1);
    let notices = bench.notices(Event::Gone { peer: PeerId(1) });
    assert!(matches!(notices[..], [Notice::Left { .. }]), "{notices:?}");
}

/// Starts a server with identity 5, and with the registry of its previous process.
fn start(tls: TlsSupport, previous: Option<&Bench>) -> Bench {
    let mut bench = with_tls(tls);
    (bench.server.config.id, bench.server.config.identity) = (Some(5), Some(5));
    if let Some(previous) = previous {
        bench.server.restore_registry(previous.server.registry());
    }
    bench
}

/// Connects one of two nodes. Returns the id in the reply, and the identities that were sent.
fn connect(bench: &mut Bench, node: u32) -> (Option<u64>, Vec<u64>) {
    let peer = u64::from(node);
    bench.connect_named(peer, "K");
    let request = Init {
        supported_messages: Some(vec![MsgType::Relay.number()]),
        supported_options: Some(vec![OptType::Lease.number(), OptType::ServerId.number()]),
        ..init(node)
    };
    let messages = [
        Message::Init(request),
        config(&[1, 2]),
        membership(RingId::new(1, 8), &[1, 2]),
    ];
    let (mut id, mut identities) = (None, Vec::new());
    for action in messages
        .into_iter()
        .flat_map(|message| bench.send(peer, message))
    {
        if let Action::Send {
            message: Message::InitReply(reply),
            ..
        } = action
        {
            id = reply.server_id;
        } else if let Action::Send {
            message: Message::Relay(relay),
            ..
        } = action
        {
            identities.extend(relay.server);
        }
    }
    (id, identities)
}

#[test]
fn new_tls_identity_waits_for_whole_cluster() {
    let mut off = start(TlsSupport::Unsupported, None);
    let anonymous = (Some(ServerConfig::ID_WITHOUT_CERTIFICATES), vec![0]);
    assert_eq!(connect(&mut off, 1), anonymous);
    assert_eq!(connect(&mut off, 2), anonymous);

    let mut on = start(TlsSupport::Supported, Some(&off));
    assert_eq!(connect(&mut on, 1), anonymous);
    assert_eq!(connect(&mut on, 2).1, [0, 5, 5]);

    let mut again = start(TlsSupport::Supported, Some(&on));
    assert_eq!(connect(&mut again, 1), (Some(5), vec![5]));
}

#[test]
fn turning_tls_off_keeps_identity() {
    let mut on = start(TlsSupport::Supported, None);
    assert_eq!(connect(&mut on, 1), (Some(5), vec![5]));
    let mut off = start(TlsSupport::Unsupported, Some(&on));
    assert_eq!(connect(&mut off, 1), (Some(5), vec![5]));
}

#[test]
fn cluster_is_complete_with_all_nodes() {
    let mut bench = start(TlsSupport::Supported, None);
    let name = "K".into();
    assert_eq!(bench.server.is_complete(&name), None);
    connect(&mut bench, 1);
    assert_eq!(bench.server.is_complete(&name), Some(false));
    connect(&mut bench, 2);
    assert_eq!(bench.server.is_complete(&name), Some(true));
}

#[test]
fn backup_does_not_hide_identity() {
    let mut off = start(TlsSupport::Unsupported, None);
    connect(&mut off, 1);
    for (tls, identity) in [(TlsSupport::Supported, 5), (TlsSupport::Unsupported, 0)] {
        let mut restored = start(tls, None);
        let backup = off.server.registry().for_backup();
        restored.server.restore_registry(backup);
        assert_eq!(connect(&mut restored, 1).1, [identity]);
    }
}
