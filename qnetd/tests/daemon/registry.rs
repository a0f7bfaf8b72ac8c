//! Tests of what the daemon remembers about a cluster across restarts.

use crate::keys::Keys;
use crate::support::{Client, Daemon, TestEnv};
use libqdevice::base::{NodeId, NodeProfile, RingId, TlsSupport, Vote};
use libqdevice::wire::{Init, InitReply, Message, NodeListKind, OptType, PreInit, ReplyErrorCode};
use qdevice_pki::certs::{AUTHORITY_FILE, text_and_pem};
use std::fs;
use std::io::{Read, Write};
use std::time::{Duration, Instant};

/// Sends the INIT of node 1 of cluster `alpha`.
fn init<S: Read + Write>(client: &mut Client<S>, tls: TlsSupport) -> InitReply {
    client
        .ask(&Message::PreInit(PreInit::new(1, "alpha")))
        .unwrap();
    let request = Init {
        supported_options: Some(vec![OptType::Lease.number(), OptType::ServerId.number()]),
        profile: Some(NodeProfile::new(tls)),
        ..Init::ffsplit(2, NodeId(1), RingId::new(1, 4))
    };
    let Some(Message::InitReply(reply)) = client.ask(&Message::Init(request)) else {
        panic!("no INIT reply");
    };
    reply
}

fn plain_init(env: &TestEnv) -> InitReply {
    init(&mut env.client(), TlsSupport::Unsupported)
}

fn stop(daemon: Daemon, signal: &str) {
    daemon.signal(signal);
    let _ = daemon.wait();
}

#[expect(
    clippy::disallowed_methods,
    reason = "no event shows that the file is written"
)]
fn wait_for_file(env: &TestEnv) {
    let start = Instant::now();
    let is_required = |text: String| text.contains(r#""requires_tls":true"#);
    while !fs::read_to_string(env.path("state.clusters")).is_ok_and(is_required) {
        assert!(start.elapsed() < Duration::from_secs(30), "no file");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Creates a database with the exported CA certificate. Returns `None` if NSS is missing.
fn with_database() -> Option<(Keys, TestEnv)> {
    let (keys, env) = (Keys::new(), TestEnv::new());
    if !keys.install(&env.database()) {
        return None;
    }
    let exported = text_and_pem(keys.authority.certificate()).unwrap();
    fs::write(env.database().join(AUTHORITY_FILE), exported).unwrap();
    Some((keys, env))
}

const REFUSED: Option<u16> = Some(ReplyErrorCode::ClusterRequiresTls.number());

#[test]
fn required_tls_survives_restart_until_forget() {
    for signal in ["TERM", "KILL"] {
        let Some((keys, env)) = with_database() else {
            return;
        };
        let daemon = env.start_tls("on");
        let mut node = env.tls_client("alpha", Some(&keys.cluster("alpha")));
        assert_eq!(init(&mut node, TlsSupport::Required).error, Some(0));
        node.report(NodeListKind::InitialConfig, &[1]);
        node.report(NodeListKind::Membership, &[1]);
        if signal == "KILL" {
            wait_for_file(&env);
        }
        stop(daemon, signal);

        let daemon = env.start_tls("on");
        assert_eq!(plain_init(&env).error, REFUSED);
        daemon.wait_for_log("corosync-qnetd-tool forget");
        assert_eq!(env.ask("forget cluster alpha\n"), "");
        stop(daemon, "TERM");

        let _daemon = env.start_tls("on");
        assert_eq!(plain_init(&env).error, Some(0));
    }
}

#[test]
fn reads_first_version_of_file() {
    let Some((_, env)) = with_database() else {
        return;
    };
    let text = r#"{"version":1,"clusters":[{"name":"alpha","requires_tls":true,
        "addresses":"192.0.2.1 192.0.2.2","is_verified":true,"is_anonymous":false}]}"#;
    fs::write(env.path("state.clusters"), text).unwrap();
    let _daemon = env.start_tls("on");
    assert_eq!(plain_init(&env).error, REFUSED);
}

#[test]
fn damaged_file_is_kept_and_refuses_nobody() {
    let env = TestEnv::new();
    fs::write(env.path("state.clusters"), "{").unwrap();
    let daemon = env.start(&[]);
    daemon.wait_for_log("other clients can use its name");
    assert_eq!(plain_init(&env).error, Some(0));
    assert!(env.path("state.clusters.unused-1").exists());
}

#[test]
fn change_of_tls_option_keeps_id() {
    for modes in [["off", "on"], ["on", "off"]] {
        let Some((_, env)) = with_database() else {
            return;
        };
        let ids = modes.map(|mode| {
            let daemon = env.start_tls(mode);
            let id = plain_init(&env).server_id.unwrap();
            stop(daemon, "TERM");
            id
        });
        assert_eq!(ids[0], ids[1], "{modes:?}");
    }
}

/// The first state file is that of a release whose server had no identity with `-s off`.
#[test]
fn change_of_tls_option_keeps_saved_votes() {
    let Some((_, env)) = with_database() else {
        return;
    };
    stop(env.start_tls("off"), "TERM");
    let mut state: serde_json::Value =
        serde_json::from_slice(&fs::read(env.path("state")).unwrap()).unwrap();
    state["identity"] = 0.into();
    state["unknown_votes_age_ms"].take();
    fs::write(env.path("state"), state.to_string()).unwrap();
    stop(env.start_tls("off"), "TERM");

    let _daemon = env.start_tls("on");
    let mut node = env.client().admitted("alpha", 1, 60_000);
    node.report(NodeListKind::InitialConfig, &[1, 2]);
    let votes = node.report(NodeListKind::Membership, &[1]);
    assert!(matches!(&votes[0], Message::VoteInfo(info) if info.vote == Some(Vote::Ack)));
}
