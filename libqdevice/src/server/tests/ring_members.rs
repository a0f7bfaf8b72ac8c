//! Real nodes that the ring vouches for, and the clients that they displace.

use super::clients::Outcome::{Admitted, ClosedSilently, Refused};
use super::clients::*;
use super::*;
use crate::base::{Algorithm, NodeList, Quorate};
use crate::report::{ClusterAddresses, Moment, RefusedCopy};
use crate::wire::{NodeListKind, NodeListReport, PreInit, ReplyErrorCode};

const NO_CERTIFICATE: Outcome = Refused(ReplyErrorCode::CertificateInUse);
const DUPLICATE: Outcome = Refused(ReplyErrorCode::DuplicateNodeId);
const OTHER_RING: RingId = RingId::new(1, 40);
const NAMED: &str = "10.0.0.1 10.0.0.2 n1 n2";
const NAMED_COPY: &str = "10.9.0.1 10.9.0.2 n1 n2";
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
    for tls in [TlsSupport::Required, TlsSupport::Unsupported] {
        let (real, moved) = (ours(tls, NAMED), ours(tls, NAMED_COPY));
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
fn same_ring_id_and_nat_do_not_admit_namesake() {
    for (real, namesake, refusal) in [
        (REQUIRED, CLONE, OTHER_ADDRESSES),
        (OFF, STAGING, OTHER_ADDRESSES),
        (ON, STAGING, NO_CERTIFICATE),
    ] {
        assert_eq!(namesake.connect(&mut beside(real, real), 3, 2), refusal);
    }
}

#[test]
fn copy_in_guest_of_real_node_is_refused() {
    let mut bench = beside(REQUIRED, REQUIRED);
    for ring in [REQUIRED.ring, OTHER_RING] {
        let guest = CLONE.from("10.0.0.1").in_ring(ring);
        assert_eq!(guest.connect(&mut bench, ring.seq, 2), OTHER_ADDRESSES);
    }
}

#[test]
fn copy_with_loopback_address_is_refused() {
    let copy = ours(TlsSupport::Required, "127.0.1.1 10.9.0.2 s1 s2").in_ring(OTHER_RING);
    let mut bench = beside(REQUIRED, REQUIRED);
    assert_eq!(copy.connect(&mut bench, 3, 2), OTHER_ADDRESSES);
}

#[test]
fn same_names_wait_only_for_known_grants() {
    let real = ours(TlsSupport::Required, NAMED);
    let moved = ours(TlsSupport::Required, NAMED_COPY).from(OTHER_HOST);
    let mut bench = server();
    real.join(&mut bench, 1, 1, &[1]);
    leave(&mut bench, 1);
    let name = "K".into();
    let has_grant = |bench: &Bench| {
        let guards = &bench.server.parts.guards;
        guards.may_have_grant(Time::from_millis(bench.now), &name, Millis(8_000))
    };
    assert!(has_grant(&bench));
    assert_eq!(moved.connect(&mut bench, 2, 1), OTHER_ADDRESSES);
    for _ in 0..31 {
        if has_grant(&bench) {
            bench.advance(1_000);
        }
    }
    assert_eq!(moved.connect(&mut bench, 3, 1), Admitted);

    let mut bench = restart(&mut bench, server());
    assert_eq!(real.connect(&mut bench, 1, 1), Admitted);
}

#[test]
fn moved_nodes_join_the_last_one_without_quorum() {
    for (list, quorate, outcome) in [
        (NAMED_COPY, Quorate::No, Admitted),
        (NAMED_COPY, Quorate::Yes, OTHER_ADDRESSES),
        (COPY, Quorate::No, OTHER_ADDRESSES),
    ] {
        let mut bench = server();
        ours(TlsSupport::Required, NAMED).join(&mut bench, 1, 1, &[1]);
        let report = NodeListReport {
            quorate: Some(quorate),
            ..NodeListReport::new(9, NodeListKind::Quorum, NodeList::of_ids([1]))
        };
        bench.send(1, Message::NodeList(report));
        let moved = ours(TlsSupport::Required, list).from(OTHER_HOST);
        assert_eq!(moved.in_ring(OTHER_RING).connect(&mut bench, 2, 2), outcome);
    }
}

#[test]
fn node_behind_nat_returns_after_its_peer() {
    // The server may be in the network of node 1, outside both, or in a third one.
    for host in ["10.0.0.1", "203.0.113.1", OTHER_HOST] {
        let first = ours(TlsSupport::Required, "10.0.0.1 203.0.113.2 n1 n2").from(host);
        let second = ours(TlsSupport::Required, "10.9.0.2 203.0.113.1 n1 n2").from("203.0.113.2");
        let mut bench = beside(first, second);
        leave(&mut bench, 1);
        assert_eq!(first.connect(&mut bench, 3, 1), Admitted);
    }
}

#[test]
fn certificate_displaces_usurper_of_absent_node() {
    for (host, stays) in [(OTHER_HOST, false), (ON.host, true)] {
        let mut bench = beside(ON, ON);
        leave(&mut bench, 1);
        let plain = C_OFF.from(host).in_ring(OTHER_RING);
        plain.join(&mut bench, 3, 1, &[1]);
        ON.join(&mut bench, 4, 2, &[2]);
        assert_eq!(connected(&bench).contains(&(1, 3)), stays, "{host}");
        leave(&mut bench, 3);
        assert_eq!(plain.connect(&mut bench, 5, 1) == Admitted, stays);
    }
}

#[test]
fn complete_plain_cluster_may_change_hosts() {
    let mut bench = beside(ON, ON);
    leave(&mut bench, 1);
    let moved = C_OFF.from(OTHER_HOST);
    moved.join(&mut bench, 3, 1, &[1, 2]);
    moved.join(&mut bench, 4, 2, &[1, 2]);
    leave(&mut bench, 4);
    bench.send(3, membership(OTHER_RING, &[1]));
    ON.in_ring(RingId::new(2, 40)).join(&mut bench, 5, 2, &[2]);
    assert_eq!(connected(&bench), [(1, 3), (2, 5)]);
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
fn real_list_of_rc11_is_not_taken_for_a_copy() {
    let short = ours(TlsSupport::Required, "10.0.0.1 n1 n2");
    let full = ours(TlsSupport::Required, "10.0.0.2 n1.example n2.example");
    for (first, second) in [(short, full), (short, REQUIRED), (REQUIRED, full)] {
        let mut bench = server();
        first.join(&mut bench, 1, 1, &[1]);
        let mut restarted = restart(&mut bench, server());
        for bench in [&mut bench, &mut restarted] {
            assert_eq!(second.in_ring(OTHER_RING).connect(bench, 2, 2), Admitted);
        }
    }
}

#[test]
fn copy_is_refused_beside_nodes_of_rc11() {
    let old = ours(TlsSupport::Required, "10.0.0.1 n1 n2");
    let old_copy = ours(TlsSupport::Required, "10.9.0.2 s1 s2");
    for (real, copy) in [(old, old_copy), (old, CLONE), (REQUIRED, old_copy)] {
        let mut bench = server();
        real.join(&mut bench, 1, 1, &[1]);
        let copy = copy.in_ring(OTHER_RING);
        assert_eq!(copy.connect(&mut bench, 2, 2), OTHER_ADDRESSES);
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
    use TlsSupport::{Required, Supported, Unsupported};
    for (of_real, of_clone) in [
        (Required, Required),
        (Unsupported, Unsupported),
        (Supported, Unsupported),
    ] {
        let (real, clone) = (ours(of_real, NAMED), ours(of_clone, NAMED_COPY));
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
    let first = ours(TlsSupport::Required, "10.0.0.1 203.0.113.2").from("203.0.113.1");
    let second = ours(TlsSupport::Required, "10.9.0.2 203.0.113.1").from("203.0.113.2");
    // With host names, it is enough that one of them lists the other's host.
    let named = ours(TlsSupport::Required, "10.0.0.1 203.0.113.2 n1 n2");
    let peer = ours(TlsSupport::Required, "10.9.0.2 203.0.113.1 n1 n2").from("203.0.113.2");
    for (one, other) in [
        (first, second),
        (second, first),
        (named, peer),
        (peer, named),
    ] {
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
