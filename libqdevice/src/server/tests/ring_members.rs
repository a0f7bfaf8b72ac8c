//! Real nodes that the ring vouches for, and the clients that they displace.

use super::clients::Outcome::{Admitted, ClosedSilently, Refused};
use super::clients::*;
use super::*;
use crate::base::Algorithm;
use crate::report::{ClusterAddresses, Moment, RefusedCopy};
use crate::wire::{PreInit, ReplyErrorCode};

const NO_CERTIFICATE: Outcome = Refused(ReplyErrorCode::CertificateInUse);
const DUPLICATE: Outcome = Refused(ReplyErrorCode::DuplicateNodeId);
const OTHER_RING: RingId = RingId::new(1, 40);
const OTHER_HOST: &str = "198.51.100.9";

/// Returns the node ids with the numbers of their connections.
fn connected(bench: &Bench) -> Vec<(u32, u64)> {
    let cluster = bench.server.parts.clusters.named(&"K".into()).unwrap();
    let sessions = cluster.sessions();
    sessions.map(|(id, it)| (id.0, it.peer().0)).collect()
}

/// Returns a server at which node 1 sees node 2, whose daemon has been connected and has stopped.
fn beside(first: Client, second: Client) -> Bench {
    let mut bench = server();
    first.join(&mut bench, 1, 1, &[1, 2]);
    second.join(&mut bench, 2, 2, &[1, 2]);
    leave(&mut bench, 2);
    bench
}

#[test]
fn ring_member_needs_no_certificate() {
    for (real, plain) in [(ON, OFF), (C_ON, C_OFF)] {
        assert_eq!(plain.connect(&mut beside(real, real), 3, 2), Admitted);
    }
}

#[test]
fn plain_client_must_be_listed_in_same_ring() {
    let mut bench = beside(ON, ON);
    assert_eq!(
        OFF.in_ring(OTHER_RING).connect(&mut bench, 3, 2),
        NO_CERTIFICATE
    );
    assert_eq!(OFF.connect(&mut bench, 4, 3), NO_CERTIFICATE);
    assert_eq!(OFF.connect(&mut bench, 5, 1), NO_CERTIFICATE);
}

#[test]
fn plain_member_must_come_from_known_host() {
    let mut bench = beside(ON, ON);
    assert_eq!(
        OFF.from(OTHER_HOST).connect(&mut bench, 3, 2),
        NO_CERTIFICATE
    );
    let mut bench = restart(&mut bench, server());
    ON.join(&mut bench, 1, 1, &[1, 2]);
    assert_eq!(
        OFF.from(OTHER_HOST).connect(&mut bench, 2, 2),
        NO_CERTIFICATE
    );
    // The verified node lists this one among the ring addresses.
    assert_eq!(
        OFF.from("::ffff:10.0.0.2").connect(&mut bench, 3, 2),
        Admitted
    );
}

#[test]
fn first_host_of_a_member_is_accepted() {
    let mut bench = server();
    ON.join(&mut bench, 1, 1, &[1, 2]);
    assert_eq!(OFF.from(OTHER_HOST).connect(&mut bench, 2, 2), Admitted);
}

#[test]
fn displaced_client_keeps_its_host() {
    let mut bench = server();
    OFF.in_ring(OTHER_RING).join(&mut bench, 1, 2, &[1, 2]);
    ON.join(&mut bench, 2, 1, &[1, 2]);
    assert_eq!(
        OFF.from(OTHER_HOST).connect(&mut bench, 3, 2),
        NO_CERTIFICATE
    );
}

#[test]
fn node_with_outdated_report_returns_in_split() {
    let mut bench = server();
    C_OFF.join(&mut bench, 1, 2, &[1, 2]);
    C_ON.in_ring(RingId::new(1, 8)).join(&mut bench, 2, 1, &[1]);
    assert_eq!(connected(&bench), [(1, 2)]);
    C_OFF
        .in_ring(RingId::new(2, 8))
        .join(&mut bench, 3, 2, &[2]);
    assert_eq!(connected(&bench), [(1, 2), (2, 3)]);
}

#[test]
fn plain_client_cannot_vouch_beside_certificate() {
    let mut bench = beside(ON, ON);
    OFF.join(&mut bench, 3, 2, &[1, 2]);
    bench.send(3, membership(OTHER_RING, &[2, 3]));
    assert_eq!(
        OFF.in_ring(OTHER_RING).connect(&mut bench, 4, 3),
        NO_CERTIFICATE
    );
}

#[test]
fn required_tls_has_no_exception() {
    let refused = Refused(ReplyErrorCode::ClusterRequiresTls);
    assert_eq!(OFF.connect(&mut beside(REQUIRED, REQUIRED), 3, 2), refused);
}

/// A C node with `lms` and `wait_for_all` would otherwise keep its vote beside the other half.
#[test]
fn plain_node_returns_in_split_after_restart() {
    let [verified, plain] = [C_ON, C_OFF].map(|client| Client {
        algorithm: Algorithm::Lms,
        ..client
    });
    let mut bench = restart(&mut beside(plain, plain), server());
    verified.join(&mut bench, 1, 1, &[1]);
    let apart = plain.in_ring(RingId::new(2, 8));
    assert_eq!(
        apart.from(OTHER_HOST).connect(&mut bench, 2, 2),
        ClosedSilently
    );
    apart.join(&mut bench, 3, 2, &[2]);
    assert_eq!(connected(&bench), [(1, 1), (2, 3)]);
}

#[test]
fn ring_member_may_have_other_addresses() {
    for (real, moved) in [(REQUIRED, CLONE), (OFF, STAGING)] {
        let mut bench = beside(real, real);
        assert_eq!(
            moved.in_ring(OTHER_RING).connect(&mut bench, 3, 2),
            OTHER_ADDRESSES
        );
        // A copy can have the same ring id by chance.
        assert_eq!(
            moved.from(OTHER_HOST).connect(&mut bench, 4, 2),
            OTHER_ADDRESSES
        );
        assert_eq!(moved.connect(&mut bench, 5, 2), Admitted);
    }
}

#[test]
fn c_node_vouches_for_member_with_new_addresses() {
    let mut bench = beside(C_ON, ON);
    let moved = CLONE.from(OTHER_HOST);
    assert_eq!(
        moved.in_ring(OTHER_RING).connect(&mut bench, 3, 2),
        OTHER_ADDRESSES
    );
    assert_eq!(moved.connect(&mut bench, 4, 2), Admitted);
}

/// Nodes of 4.0.0-rc.11 send the host names and their own address.
#[test]
fn list_with_names_never_looks_like_a_copy() {
    let short = ours(TlsSupport::Required, "10.0.0.1 n1 n2");
    let full = ours(TlsSupport::Required, "10.0.0.2 n1.example n2.example");
    for (first, second) in [(short, full), (short, CLONE), (CLONE, full)] {
        let mut bench = server();
        first.join(&mut bench, 1, 1, &[1]);
        let mut restarted = restart(&mut bench, server());
        for bench in [&mut bench, &mut restarted] {
            assert_eq!(second.in_ring(OTHER_RING).connect(bench, 2, 2), Admitted);
        }
    }
}

#[test]
fn real_node_takes_its_id_back() {
    for real in [ON, C_ON, OFF] {
        let mut bench = beside(real, real);
        let clone = real.in_ring(OTHER_RING).from(OTHER_HOST);
        clone.join(&mut bench, 3, 2, &[1, 2]);
        // The clone's node vouches for its peer, but has come after the real node 1.
        assert_eq!(clone.connect(&mut bench, 4, 1), DUPLICATE);
        real.join(&mut bench, 5, 2, &[1, 2]);
        assert_eq!(clone.connect(&mut bench, 6, 2), DUPLICATE);
        assert_eq!(connected(&bench), [(1, 1), (2, 5)]);
    }
}

/// The voucher runs 4.0.0-rc.11 with host names, so it has not kept the clone out.
#[test]
fn updated_node_takes_id_back_from_clone() {
    let mut bench = server();
    ours(TlsSupport::Required, "n1 n2").join(&mut bench, 1, 1, &[1, 2]);
    let clone = CLONE.in_ring(OTHER_RING).from(OTHER_HOST);
    clone.join(&mut bench, 2, 2, &[1, 2]);
    REQUIRED.join(&mut bench, 3, 2, &[1, 2]);
    assert_eq!(connected(&bench), [(1, 1), (2, 3)]);
}

#[test]
fn clone_with_same_ring_id_yields_to_real_node() {
    for (real, clone) in [(REQUIRED, CLONE), (OFF, STAGING), (ON, STAGING)] {
        // Both clusters are behind one NAT.
        let mut bench = beside(real, real);
        clone.join(&mut bench, 3, 2, &[1, 2]);
        real.join(&mut bench, 4, 2, &[1, 2]);
        assert_eq!(clone.connect(&mut bench, 5, 2), DUPLICATE);
        assert_eq!(connected(&bench), [(1, 1), (2, 4)]);
    }
}

#[test]
fn nodes_with_nat_between_them_connect_in_split() {
    let first = ours(TlsSupport::Required, "10.0.0.1 203.0.113.2");
    let second = ours(TlsSupport::Required, "10.9.0.2 203.0.113.1").from("203.0.113.2");
    for (one, other) in [(first, second), (second, first)] {
        let mut bench = server();
        one.join(&mut bench, 1, 1, &[1]);
        assert_eq!(
            other.in_ring(OTHER_RING).connect(&mut bench, 2, 2),
            Admitted
        );
    }
}

#[test]
fn id_stays_with_holder_in_same_ring() {
    let mut bench = beside(ON, ON);
    ON.join(&mut bench, 3, 2, &[1, 2]);
    assert_eq!(ON.connect(&mut bench, 4, 2), DUPLICATE);
}

#[test]
fn only_equal_client_takes_id_back() {
    let mut bench = beside(ON, ON);
    ON.in_ring(OTHER_RING).join(&mut bench, 3, 2, &[1, 2]);
    assert_eq!(OFF.connect(&mut bench, 4, 2), DUPLICATE);
    let lms = Client {
        algorithm: Algorithm::Lms,
        ..ON
    };
    assert_eq!(
        lms.connect(&mut bench, 5, 2),
        Refused(ReplyErrorCode::AlgorithmDiffers)
    );
    assert_eq!(connected(&bench), [(1, 1), (2, 3)]);
}

#[test]
fn certificate_leaves_possible_peers_connected() {
    let other = RingId::new(2, 8);
    for (plain, members, stays) in [
        (C_OFF, &[1, 2][..], true),
        (C_OFF.in_ring(other), &[2], true),
        (OFF.in_ring(other), &[2], true),
        (C_OFF.in_ring(other), &[1, 2], false),
        (STAGING.in_ring(other), &[2], false),
    ] {
        let mut bench = server();
        plain.join(&mut bench, 1, 2, members);
        ON.join(&mut bench, 2, 1, &[1]);
        assert_eq!(connected(&bench).contains(&(2, 1)), stays, "{members:?}");
        // A displaced client cannot come back as one that has always worked without TLS.
        leave(&mut bench, 1);
        assert_eq!(plain.connect(&mut bench, 3, 2) == Admitted, stays);
    }
}

#[test]
fn clone_cannot_displace_member_of_verified_ring() {
    let mut bench = server();
    for (node, client) in [(1, ON), (2, OFF)] {
        assert_eq!(client.connect(&mut bench, node.into(), node), Admitted);
        bench.send(node.into(), membership(ON.ring, &[1, 2]));
    }
    let clone = ON.in_ring(OTHER_RING);
    assert_eq!(clone.connect(&mut bench, 3, 1), DUPLICATE);
    assert_eq!(clone.connect(&mut bench, 9, 2), DUPLICATE);
    bench.send(2, membership(ON.ring, &[1, 2, 3]));
    assert_eq!(clone.connect(&mut bench, 4, 3), Admitted);
    assert_eq!(connected(&bench), [(1, 1), (2, 2), (3, 4)]);
}

#[test]
fn namesake_is_displaced_by_its_first_report() {
    let mut bench = server();
    assert_eq!(
        C_OFF.in_ring(OTHER_RING).connect(&mut bench, 1, 2),
        Admitted
    );
    ON.join(&mut bench, 2, 1, &[1]);
    bench.send(1, config(&[1, 2]));
    assert_eq!(connected(&bench), [(1, 2), (2, 1)]);
    bench.send(1, membership(OTHER_RING, &[1, 2]));
    assert_eq!(connected(&bench), [(1, 2)]);
}

#[test]
fn later_report_of_new_ring_displaces_nobody() {
    let mut bench = beside(ON, ON);
    OFF.join(&mut bench, 3, 2, &[1, 2]);
    bench.send(3, membership(OTHER_RING, &[1, 2]));
    assert_eq!(connected(&bench), [(1, 1), (2, 3)]);
}

#[test]
fn unconfigured_plain_client_is_displaced() {
    let mut bench = server();
    assert_eq!(
        C_OFF.in_ring(OTHER_RING).connect(&mut bench, 1, 99),
        Admitted
    );
    ON.join(&mut bench, 2, 1, &[1]);
    assert_eq!(connected(&bench), [(1, 2)]);
    assert_eq!(C_OFF.connect(&mut bench, 3, 99), ClosedSilently);
}

#[test]
fn plain_client_must_know_a_verified_node() {
    let mut bench = server();
    C_OFF.in_ring(OTHER_RING).join(&mut bench, 1, 1, &[1, 2]);
    assert_eq!(ON.connect(&mut bench, 2, 3), Admitted);
    bench.send(2, config(&[1, 2, 3, 4]));
    assert_eq!(connected(&bench), [(3, 2)]);
}

#[test]
fn knows_which_clients_need_no_handshake() {
    let expects = |bench: &Bench, tls| {
        let request = PreInit::new(1, "K");
        bench.server.expects_plain_text(&PreInit { tls, ..request })
    };
    assert!(expects(&server(), Some(TlsSupport::Unsupported)));
    assert!(!expects(&beside(OFF, OFF), Some(TlsSupport::Supported)));
    let of_c_node = [server(), beside(C_ON, C_ON), beside(C_ON, C_OFF)];
    assert_eq!(of_c_node.map(|it| expects(&it, None)), [false, false, true]);
}

/// Lets time pass in which node 1 speaks, and returns what the report then says about a copy.
fn copy_after(bench: &mut Bench, millis: u64) -> Option<RefusedCopy> {
    bench.now += millis;
    bench.send(1, Message::EchoRequest(Echo::new(9)));
    let report = bench.server.cluster_report(&"K".into(), &|_| Moment(0));
    report.unwrap().refused_copy
}

#[test]
fn reports_copy_while_it_keeps_trying() {
    let addresses = |host: &str, ring: &str| ClusterAddresses {
        hosts: [host.to_owned()].into(),
        ring: ring.split(' ').map(str::to_owned).collect(),
    };
    let mut bench = beside(ON, ON);
    let [plain, clone] = [STAGING, CLONE].map(|it| it.in_ring(OTHER_RING).from(OTHER_HOST));
    for peer in [3, 4] {
        assert_eq!(plain.connect(&mut bench, peer, 2), NO_CERTIFICATE);
        assert_eq!(copy_after(&mut bench, 1), None);
    }
    // The connected node may be dead, and the client may be that cluster at its new addresses.
    assert_eq!(clone.connect(&mut bench, 5, 2), OTHER_ADDRESSES);
    assert_eq!(copy_after(&mut bench, 1), None);
    assert_eq!(clone.connect(&mut bench, 6, 2), OTHER_ADDRESSES);
    let expected = RefusedCopy {
        connected: addresses("192.0.2.1", REAL),
        refused: addresses(OTHER_HOST, COPY),
    };
    assert_eq!(copy_after(&mut bench, 31_999), Some(expected));
    assert_eq!(copy_after(&mut bench, 1), None);
}

#[test]
fn duplicate_is_a_copy_once_the_holder_speaks() {
    let mut bench = beside(ON, ON);
    for peer in [3, 4] {
        bench.now += 1_000;
        assert_eq!(ON.connect(&mut bench, peer, 1), DUPLICATE);
    }
    assert_eq!(copy_after(&mut bench, 1_000), None);
    assert_eq!(ON.connect(&mut bench, 5, 1), DUPLICATE);
    assert!(copy_after(&mut bench, 0).is_some());
}

#[test]
fn tells_when_ring_addresses_change() {
    let mut bench = beside(ON, ON);
    let mut changes = |client: Client, peer| {
        bench.connect_named(peer, "K");
        bench.send(peer, start_tls(2));
        bench.handle(tls_up(peer, Some("K")));
        let profile = client.profile();
        let notices = bench.notices_after(peer, Message::Init(Init { profile, ..init(2) }));
        leave(&mut bench, peer);
        let texts = notices.iter().map(ToString::to_string);
        let changes = texts.filter(|text| text.contains("ring addresses"));
        changes.collect::<Vec<_>>()
    };
    assert_eq!(changes(ON, 3), [""; 0]);
    assert_eq!(
        changes(ours(TlsSupport::Supported, "10.0.0.1 10.0.0.7"), 4),
        [
            "The ring addresses of cluster K have changed from 10.0.0.1 10.0.0.2 to 10.0.0.1 10.0.0.7"
        ]
    );
}
