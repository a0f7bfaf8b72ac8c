//! How long the server waits for the vote of a lost node.

use super::*;

const RING: RingId = RingId::new(1, 8);
const ACK_2: [(u64, Option<Vote>); 1] = [(2, Some(Vote::Ack))];
const GONE: Event = Event::Gone { peer: PeerId(1) };
const LOST: Event = Event::Lost { peer: PeerId(1) };

/// A cluster of two nodes in one ring. Node 1 sends `first` as its INIT.
fn one_ring(settings: &str, first: Init) -> Bench {
    let mut bench = Bench::with_settings(settings);
    for init in [first, init(2)] {
        let peer = u64::from(init.node.unwrap().0);
        bench.admit_with(peer, "K", init);
        bench.send(peer, config(&[1, 2]));
    }
    for peer in [1, 2] {
        bench.send(peer, membership(RING, &[1, 2]));
    }
    for peer in [1, 2] {
        bench.send(peer, confirmation(1));
    }
    bench
}

/// The cluster after a split. Node 1 has the vote.
fn split(settings: &str, first: Init) -> Bench {
    let mut bench = one_ring(settings, first);
    bench.send(1, membership(RingId::new(1, 12), &[1]));
    bench.send(2, membership(RingId::new(2, 12), &[2]));
    bench.send(2, confirmation(2));
    assert_eq!(bench.granted(), [1]);
    bench
}

/// Advances the clock while only node 2 sends messages. Returns the votes that the server then
/// sends.
fn advance(bench: &mut Bench, millis: u64) -> Vec<(u64, Option<Vote>)> {
    let mut out = bench.advance(millis);
    bench.send(2, Message::EchoRequest(Echo::new(1)));
    out.retain(|action| !matches!(action, Action::Close { .. }));
    announced(&out)
}

#[test]
fn silent_c_client_keeps_vote_for_3_3_heartbeats() {
    let mut bench = split("", init(1));
    assert_eq!(advance(&mut bench, 11_999), []);
    assert_eq!(advance(&mut bench, 1), []);
    assert_eq!(advance(&mut bench, 8_000), []);
    assert_eq!(advance(&mut bench, 6_399), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

#[test]
fn silent_leased_client_loses_vote_at_timeout() {
    let mut bench = split("", leased(1));
    assert_eq!(advance(&mut bench, 11_999), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

/// votequorum counts the last poll for the old timeout, whatever the node announces afterwards.
#[test]
fn shorter_heartbeat_does_not_shorten_cast_vote() {
    let heartbeat = Some(Millis(4_000));
    let mut bench = split("", leased(1));
    let options = Options {
        heartbeat,
        ..Options::default()
    };
    bench.send(1, Message::SetOption(options));
    assert_eq!(advance(&mut bench, 11_999), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);

    let mut bench = split("", leased(1));
    bench.handle(GONE);
    let restarted = Init {
        heartbeat,
        ..leased(1)
    };
    bench.admit_with(3, "K", restarted);
    bench.send(3, config(&[1, 2]));
    bench.send(3, membership(RingId::new(1, 12), &[1]));
    for seq in 3..6 {
        bench.send(2, confirmation(seq));
    }
    assert_eq!(bench.granted(), [1]);
    assert_eq!(advance(&mut bench, 6_000), []);
    assert_eq!(advance(&mut bench, 5_999), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

#[test]
fn short_timeout_still_waits_for_lease() {
    let mut bench = split("dpd_interval_coefficient=1", leased(1));
    advance(&mut bench, 7_000);
    assert_eq!(advance(&mut bench, 1_000), []);
    advance(&mut bench, 3_999);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

#[test]
fn closed_connection_waits_for_votequorum_or_lease() {
    for (first, expires) in [(init(1), 10_400), (leased(1), 12_000)] {
        let mut bench = split("", first);
        assert_eq!(announced(&bench.handle(GONE)), []);
        assert_eq!(advance(&mut bench, 10_000), []);
        assert_eq!(advance(&mut bench, expires - 10_001), []);
        assert_eq!(advance(&mut bench, 1), ACK_2);
    }
}

#[test]
fn lost_connection_waits_for_client_timeout() {
    let mut bench = split("", init(1));
    assert_eq!(announced(&bench.handle(LOST)), []);
    advance(&mut bench, 10_000);
    advance(&mut bench, 8_000);
    assert_eq!(advance(&mut bench, 8_399), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

#[test]
fn goodbye_hands_over_at_once() {
    let mut bench = split("", leased(1));
    bench.send(1, goodbye());
    assert_eq!(announced(&bench.handle(GONE)), ACK_2);
}

#[test]
fn c_timing_hands_over_at_once() {
    let mut bench = split("vote_handover=c", init(1));
    assert_eq!(announced(&bench.handle(GONE)), ACK_2);
    let mut bench = split("vote_handover=c", init(1));
    advance(&mut bench, 6_000);
    assert_eq!(advance(&mut bench, 6_000), ACK_2);
}

#[test]
fn same_ring_does_not_wait() {
    let mut bench = one_ring("", init(1));
    assert_eq!(announced(&bench.handle(GONE)), ACK_2);
}

/// A C node does not announce its end.
#[test]
fn survivor_does_not_wait_for_dead_node() {
    for first in [init(1), leased(1)] {
        let mut bench = one_ring("", first);
        bench.handle(GONE);
        let out = bench.send(2, membership(RingId::new(2, 12), &[2]));
        assert_eq!(announced(&out), ACK_2);
    }
}

#[test]
fn lease_ends_without_dead_peer_detection() {
    let mut bench = split("dpd_enabled=off", leased(1));
    assert_eq!(advance(&mut bench, 11_999), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
    assert_eq!(advance(&mut split("dpd_enabled=off", init(1)), 600_000), []);
}

#[test]
fn survivor_waits_for_silent_node() {
    let mut bench = one_ring("", init(1));
    bench.send(2, membership(RingId::new(2, 12), &[2]));
    assert_eq!(advance(&mut bench, 11_999), []);
    assert_eq!(advance(&mut bench, 1), []);
    assert_eq!(advance(&mut bench, 6_400), ACK_2);
}

#[test]
fn confirmation_after_reconnect_ends_waiting() {
    let mut bench = split("", init(1));
    bench.handle(GONE);
    bench.admit(3, "K", 1);
    bench.send(3, config(&[1, 2]));
    // Node 2 wins the tie-breaker only while node 1 is disconnected.
    let out = bench.send(3, membership(RingId::new(1, 12), &[1]));
    assert_eq!(announced(&out), [(2, Some(Vote::Nack))]);
    let out = bench.send(2, confirmation(3));
    assert_eq!(announced(&out), [(3, Some(Vote::Ack))]);
    assert_eq!(bench.granted(), [1]);
}

#[test]
fn grant_outlives_last_connection_of_cluster() {
    let mut bench = split("", init(1));
    bench.handle(GONE);
    bench.handle(Event::Gone { peer: PeerId(2) });
    bench.now += 1_000;
    bench.admit(3, "K", 2);
    bench.send(3, config(&[1, 2]));
    let out = bench.send(3, membership(RingId::new(2, 12), &[2]));
    assert_eq!(announced(&out), []);
    assert_eq!(bench.granted(), [1]);
    assert_eq!(announced(&bench.advance(9_400)), [(3, Some(Vote::Ack))]);
}

#[test]
fn leased_2nodelms_vote_expires() {
    let algorithm = Some(2);
    let split = |first: Init| {
        let mut bench = Bench::new();
        for init in [first, init(2)] {
            let peer = u64::from(init.node.unwrap().0);
            bench.admit_with(peer, "K", Init { algorithm, ..init });
            bench.send(peer, config(&[1, 2]));
        }
        bench.send(1, membership(RingId::new(1, 12), &[1]));
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        bench.send(2, confirmation(1));
        assert_eq!(bench.granted(), [1]);
        bench.handle(GONE);
        bench
    };
    let mut bench = split(leased(1));
    assert_eq!(advance(&mut bench, 10_000), []);
    assert_eq!(advance(&mut bench, 2_000), ACK_2);
    assert_eq!(advance(&mut split(init(1)), 11_000), []);
}

#[test]
fn offers_leases_only_to_clients_with_support() {
    let offered = |init: Init| {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        let reply = bench.send(1, Message::Init(init));
        let [
            Action::Send {
                message:
                    Message::InitReply(InitReply {
                        supported_options, ..
                    }),
                ..
            },
        ] = &reply[..]
        else {
            panic!("{reply:?}");
        };
        supported_options.as_ref().map(|all| all.contains(&0x8000))
    };
    assert_eq!(offered(leased(1)), Some(true));
    let upstream = Init {
        supported_options: Some((0..=23).collect()),
        ..init(1)
    };
    assert_eq!(offered(upstream), Some(false));
    assert_eq!(offered(init(1)), None);
}

#[test]
fn end_of_lost_vote_is_a_deadline() {
    let mut bench = split("", init(1));
    bench.handle(GONE);
    let end = bench.server.next_deadline().unwrap().as_millis();
    assert_eq!(advance(&mut bench, end - 1), []);
    assert_eq!(advance(&mut bench, 1), ACK_2);
}

/// The other nodes must first lose their quorum, which can take `sync_timeout`.
#[test]
fn vote_without_lease_is_held_back_longer() {
    for (lease, seconds) in [(None, 12), (Some(LeaseUpdate::Kept), 32)] {
        let mut bench = split("", leased(1));
        let quorum = NodeListReport {
            quorate: Some(Quorate::No),
            lease,
            ..NodeListReport::new(10, NodeListKind::Quorum, NodeList::default())
        };
        bench.send(1, Message::NodeList(quorum));
        bench.handle(LOST);
        let granted_after = (1..100).find(|_| advance(&mut bench, 1_000) == ACK_2);
        assert_eq!(granted_after, Some(seconds));
    }
}
