//! Clients that use the name of another cluster.

use super::clients::Outcome::{Admitted, ClosedSilently, Refused};
use super::clients::*;
use super::*;
use crate::base::{Algorithm, TieBreaker};
use crate::wire::{ReplyErrorCode, algorithm_number};

#[test]
fn connected_certificate_excludes_plain_clients() {
    for real in [ON, C_ON] {
        let mut bench = server();
        assert_eq!(real.connect(&mut bench, 1, 1), Admitted);
        assert_eq!(C_OFF.connect(&mut bench, 2, 2), ClosedSilently);
        assert_eq!(
            OFF.connect(&mut bench, 3, 2),
            Refused(ReplyErrorCode::CertificateInUse)
        );
        assert_eq!(real.connect(&mut bench, 4, 2), Admitted);
    }
}

#[test]
fn invalid_request_displaces_nobody() {
    let mut bench = server();
    assert_eq!(OFF.connect(&mut bench, 1, 1), Admitted);
    bench.connect_named(2, "K");
    bench.send(2, start_tls(2));
    bench.handle(tls_up(2, Some("K")));
    let trial = Init {
        node: None,
        ..init(2)
    };
    assert_eq!(error_of(&bench.send(2, Message::Init(trial))), Some(7));
    assert_eq!(OFF.connect(&mut bench, 3, 2), Admitted);
}

#[test]
fn grant_of_displaced_client_must_expire() {
    let mut bench = server().with_nodes(&[1, 2]);
    let ring = RingId::new(1, 12);
    assert_eq!(C_ON.in_ring(ring).connect(&mut bench, 3, 1), Admitted);
    bench.send(3, config(&[1, 2]));
    let alone = bench.send(3, membership(ring, &[1]));
    assert_eq!(announced(&alone), []);
    assert!(bench.granted().contains(&2));
    let mut votes = Vec::new();
    while votes.is_empty() && bench.now < 60_000 {
        bench.send(3, Message::EchoRequest(Echo::new(9)));
        votes = announced(&bench.advance(1_000));
    }
    assert_eq!(votes, [(3, Some(Vote::Ack))]);
    assert!(bench.now > 8_000, "{}", bench.now);
}

#[test]
fn required_tls_holds_while_nodes_are_away() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    leave(&mut bench, 1);
    let restarted = restart(&mut bench, server());
    for mut bench in [bench, restarted] {
        bench.advance(86_400_000);
        assert_eq!(C_OFF.connect(&mut bench, 2, 1), ClosedSilently);
        assert_eq!(
            OFF.connect(&mut bench, 3, 1),
            Refused(ReplyErrorCode::ClusterRequiresTls)
        );
        assert!(bench.server.forget(&"K".into()));
        assert!(bench.server.take_registry_changed());
        assert!(!bench.server.forget(&"K".into()));
        assert_eq!(STAGING.connect(&mut bench, 4, 1), Admitted);
    }
}

#[test]
fn backup_keeps_addresses_but_not_required_tls() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    let mut restored = server();
    let backup = bench.server.registry().for_backup();
    restored.server.restore_registry(backup);
    assert_eq!(CLONE.connect(&mut restored, 1, 1), MUST_WAIT);
    assert_eq!(OFF.connect(&mut restored, 2, 2), Admitted);
}

#[test]
fn tls_is_required_only_once_all_nodes_use_it() {
    let requires_tls = Refused(ReplyErrorCode::ClusterRequiresTls);
    for (connected, expected) in [(1, Admitted), (2, requires_tls)] {
        let mut bench = server();
        for node in 1..=connected {
            REQUIRED.join(&mut bench, node.into(), node, &[1, 2]);
        }
        for node in 1..=connected {
            leave(&mut bench, node.into());
        }
        bench.advance(60_000);
        assert_eq!(OFF.connect(&mut bench, 3, 2), expected);
    }
}

const fn with_2nodelms(client: Client) -> Client {
    Client {
        algorithm: Algorithm::TwoNodeLms,
        ..client
    }
}

#[test]
fn c_node_with_2nodelms_stays_beside_certificate() {
    let (plain, verified) = (with_2nodelms(C_OFF), with_2nodelms(REQUIRED));
    for order in [[plain, verified], [verified, plain]] {
        let mut bench = server();
        for (node, client) in (1..).zip(order) {
            assert_eq!(client.connect(&mut bench, node.into(), node), Admitted);
            report_nodes(&mut bench, node.into(), &[1, 2]);
        }
        assert_eq!(bench.server.is_complete(&"K".into()), Some(true));
        leave(&mut bench, 1);
        leave(&mut bench, 2);
        let node = if order[0].tls == plain.tls { 1 } else { 2 };
        assert_eq!(plain.connect(&mut bench, 3, node), Admitted);
    }
}

#[test]
fn c_node_with_2nodelms_yields_its_node_id() {
    let mut bench = server();
    assert_eq!(with_2nodelms(C_OFF).connect(&mut bench, 1, 1), Admitted);
    assert_eq!(with_2nodelms(ON).connect(&mut bench, 2, 1), Admitted);
}

#[test]
fn c_node_with_other_tie_breaker_is_displaced() {
    let mut bench = server();
    let request = Init {
        algorithm: Some(algorithm_number(Algorithm::TwoNodeLms)),
        tie_breaker: Some(TieBreaker::Highest),
        ..init(2)
    };
    bench.admit_with(1, "K", request);
    assert_eq!(with_2nodelms(ON).connect(&mut bench, 2, 1), Admitted);
}

#[test]
fn claim_of_2nodelms_opens_no_other_cluster() {
    let mut bench = server();
    assert_eq!(with_2nodelms(C_OFF).connect(&mut bench, 1, 2), Admitted);
    REQUIRED.connect_alone(&mut bench, 2);
    assert_eq!(
        with_2nodelms(C_OFF).connect(&mut bench, 3, 2),
        ClosedSilently
    );
    leave(&mut bench, 2);
    assert_eq!(
        with_2nodelms(C_OFF).connect(&mut bench, 4, 2),
        ClosedSilently
    );
}

#[test]
fn registry_outlives_shutdown() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    bench.handle(Event::Shutdown);
    assert_eq!(bench.server.registry().names(), ["K".into()]);
}

#[test]
fn certificate_alone_does_not_require_tls() {
    for real in [ON, C_ON] {
        let mut bench = server();
        assert_eq!(real.connect(&mut bench, 1, 1), Admitted);
        leave(&mut bench, 1);
        assert_eq!(OFF.connect(&mut bench, 2, 2), Admitted);
    }
}

#[test]
fn other_tls_setting_ends_requirement() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    leave(&mut bench, 1);
    assert_eq!(ON.connect(&mut bench, 2, 1), Admitted);
    leave(&mut bench, 2);
    bench.advance(60_000);
    assert_eq!(OFF.connect(&mut bench, 3, 2), Admitted);
}

#[test]
fn requirement_lasts_while_one_node_reports_it() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    let heard = Some(REQUIRED.process);
    assert_eq!(Client { heard, ..ON }.connect(&mut bench, 2, 2), Admitted);
    leave(&mut bench, 1);
    leave(&mut bench, 2);
    // A C node states nothing.
    assert_eq!(C_ON.connect(&mut bench, 3, 1), Admitted);
    leave(&mut bench, 3);
    assert_eq!(C_OFF.connect(&mut bench, 4, 1), ClosedSilently);
}

#[test]
fn reload_with_tls_off_ends_requirement() {
    let mut bench = server();
    bench.connect_named(1, "K");
    bench.send(1, start_tls(2));
    bench.handle(tls_up(1, Some("K")));
    let request = Init {
        profile: REQUIRED.profile(),
        supported_messages: Some(vec![MsgType::Relay.number()]),
        ..leased(1)
    };
    bench.send(1, Message::Init(request));
    report_nodes(&mut bench, 1, &[1]);
    OFF.reload(&mut bench, 1);
    leave(&mut bench, 1);
    bench.advance(60_000);
    assert_eq!(OFF.connect(&mut bench, 2, 2), Admitted);
}

#[test]
fn plain_client_cannot_require_tls() {
    let mut bench = server();
    let request = Init {
        profile: REQUIRED.profile(),
        ..init(1)
    };
    bench.admit_with(1, "K", request);
    report_nodes(&mut bench, 1, &[1]);
    leave(&mut bench, 1);
    assert_eq!(OFF.connect(&mut bench, 2, 1), Admitted);
}

#[test]
fn server_without_tls_ignores_requirement() {
    let mut bench = server();
    REQUIRED.connect_alone(&mut bench, 1);
    let mut bench = restart(&mut bench, with_tls(TlsSupport::Unsupported));
    assert_eq!(OFF.connect(&mut bench, 1, 1), Admitted);
    let mut bench = restart(&mut bench, server());
    assert_eq!(OFF.connect(&mut bench, 1, 1), Admitted);
}

#[test]
fn reconnect_does_not_change_registry() {
    let mut bench = server();
    assert_eq!(C_ON.connect(&mut bench, 1, 1), Admitted);
    assert_eq!(REQUIRED.connect(&mut bench, 2, 2), Admitted);
    assert!(bench.server.take_registry_changed());
    leave(&mut bench, 1);
    leave(&mut bench, 2);
    assert_eq!(REQUIRED.connect(&mut bench, 3, 2), Admitted);
    assert_eq!(C_ON.connect(&mut bench, 4, 1), Admitted);
    assert!(!bench.server.take_registry_changed());
}

#[test]
fn invented_names_leave_room_for_certificates() {
    let mut bench = server();
    for peer in 1..=10_001 {
        let request = Init {
            profile: OFF.profile(),
            ..init(1)
        };
        bench.admit_with(peer, &format!("N{peer}"), request);
        leave(&mut bench, peer);
    }
    assert_eq!(REQUIRED.connect(&mut bench, 20_000, 1), Admitted);
    let known = ["N10001", "N10000", "K"].map(|name| bench.server.forget(&name.into()));
    assert_eq!(known, [false, true, true]);
}
