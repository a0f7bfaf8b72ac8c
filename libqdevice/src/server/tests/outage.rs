//! Nodes that return after an outage of the network or a reboot.

use super::*;

const NACK_2: [(u64, Option<Vote>); 1] = [(2, Some(Vote::Nack))];

/// Returns the INIT of one of our nodes. `run` names its process.
fn ours(node: u32, run: u64) -> Init {
    Init {
        supported_messages: Some(vec![MsgType::Relay.number()]),
        server_name: Some(b"arbiter".to_vec()),
        run: Some(run),
        ..leased(node)
    }
}

/// Returns a server whose nodes have the vote in one ring. Node ids are also the numbers of the
/// connections.
fn one_ring(nodes: &[u32], init_of: impl Fn(u32) -> Init) -> Bench {
    let mut bench = Bench::new();
    for &node in nodes {
        bench.connect_named(node.into(), "K");
        bench.send(node.into(), Message::Init(init_of(node)));
        bench.send(node.into(), config(nodes));
    }
    for &node in nodes {
        bench.send(node.into(), membership(RingId::new(1, 8), nodes));
    }
    assert_eq!(bench.granted(), nodes);
    bench
}

fn two_nodes() -> Bench {
    one_ring(&[1, 2], |node| ours(node, 1))
}

/// Lets a node report that it is alone. Returns the votes that the server then pushes.
fn alone(bench: &mut Bench, peer: u64, node: u32) -> Vec<(u64, Option<Vote>)> {
    announced(&bench.send(peer, membership(RingId::new(node, 12), &[node])))
}

fn echo(bench: &mut Bench, peer: u64) {
    bench.send(peer, Message::EchoRequest(Echo::new(1)));
}

#[test]
fn rings_that_merge_after_outage_get_no_nack() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for nodes in [&[1, 2][..], &[1, 2, 3, 4]] {
            let mut bench = one_ring(nodes, |node| Init {
                algorithm: Some(algorithm_number(algorithm)),
                ..ours(node, 1)
            });
            bench.advance(8_000);
            for &node in nodes {
                assert_eq!(alone(&mut bench, node.into(), node), []);
            }
            assert_eq!(bench.advance(2_000), []);
            let mut votes = Vec::new();
            for &node in nodes {
                let merged = membership(RingId::new(1, 16), nodes);
                votes.extend(announced(&bench.send(node.into(), merged)));
            }
            let acks: Vec<_> = nodes
                .iter()
                .map(|&node| (node.into(), Some(Vote::Ack)))
                .collect();
            assert_eq!(votes, acks);
            assert_eq!(bench.advance(3_000), []);
        }
    }
}

/// The nodes are silent and return again during the wait.
#[test]
fn lasting_split_is_decided_after_half_a_heartbeat() {
    let mut bench = two_nodes();
    bench.advance(8_000);
    alone(&mut bench, 1, 1);
    alone(&mut bench, 2, 2);
    assert_eq!(bench.advance(3_999), []);
    echo(&mut bench, 1);
    echo(&mut bench, 2);
    assert_eq!(announced(&bench.advance(1)), NACK_2);
    assert_eq!(
        announced(&bench.send(2, confirmation(2))),
        [(1, Some(Vote::Ack))]
    );
}

fn alone_with(node: u32, quorate: Quorate, ring_time: u32) -> Message {
    Message::NodeList(NodeListReport {
        quorate: Some(quorate),
        ring_time: Some(Millis(ring_time)),
        ..NodeListReport::membership(4, RingId::new(node, 12), NodeList::of_ids([node]))
    })
}

/// The ring times are corosync's defaults for 2, 6 and 16 nodes.
#[test]
fn wait_for_merge_grows_with_ring_time() {
    for (ring_time, wait) in [(6_600, 4_000), (12_320, 7_392), (26_620, 8_000)] {
        let mut bench = two_nodes();
        bench.send(1, alone_with(1, Quorate::Yes, ring_time));
        bench.advance(8_000);
        echo(&mut bench, 1);
        assert_eq!(alone(&mut bench, 2, 2), []);
        assert_eq!(bench.advance(wait - 1), []);
        assert_eq!(announced(&bench.advance(1)), NACK_2);
    }
}

fn set_keep_active(bench: &mut Bench, peers: [u64; 2], keep: KeepActivePartition) {
    for peer in peers {
        let options = Options {
            keep_active_partition: Some(keep),
            ..Options::default()
        };
        bench.send(peer, Message::SetOption(options));
    }
}

/// Node 1 wins a split and loses its connection. It returns while node 2 has been chosen, and waits
/// for the old grant to expire.
fn winner_returns(quorate: Quorate) -> Bench {
    let mut bench = two_nodes();
    bench.send(1, alone_with(1, Quorate::Yes, 6_600));
    bench.send(2, alone_with(2, Quorate::No, 6_600));
    bench.send(2, confirmation(2));
    assert_eq!(bench.granted(), [1]);
    bench.handle(Event::Lost { peer: PeerId(1) });
    bench.advance(5_000);
    echo(&mut bench, 2);
    bench.connect_named(3, "K");
    bench.send(3, Message::Init(ours(1, 1)));
    bench.send(3, config(&[1, 2]));
    set_keep_active(&mut bench, [2, 3], KeepActivePartition::Enabled);
    bench.send(3, alone_with(1, quorate, 6_600));
    bench
}

#[test]
fn only_quorate_node_wins_its_vote_back() {
    for (quorate, winner) in [(Quorate::Yes, [1]), (Quorate::No, [2])] {
        let mut bench = winner_returns(quorate);
        bench.send(3, confirmation(1));
        bench.send(2, confirmation(3));
        assert_eq!(bench.granted(), winner);
    }
}

/// Splits two nodes, of which node 1 has been silent for this many milliseconds. Returns the votes
/// that the server pushes.
fn split_after_silence(
    algorithm: Algorithm,
    keep: KeepActivePartition,
    silence: u64,
) -> Vec<(u64, Option<Vote>)> {
    let mut bench = one_ring(&[1, 2], |node| Init {
        algorithm: Some(algorithm_number(algorithm)),
        ..ours(node, 1)
    });
    set_keep_active(&mut bench, [1, 2], keep);
    alone(&mut bench, 1, 1);
    bench.advance(1_000);
    echo(&mut bench, 2);
    bench.advance(silence - 1_000);
    alone(&mut bench, 2, 2)
}

#[test]
fn silent_partition_loses_tie() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for (silence, loser) in [(2_000, 2), (2_001, 1)] {
            let votes = split_after_silence(algorithm, KeepActivePartition::Enabled, silence);
            assert_eq!(votes, [(loser, Some(Vote::Nack))]);
        }
    }
}

#[test]
fn strict_tie_breaker_ignores_silence() {
    let votes = split_after_silence(Algorithm::FfSplit, KeepActivePartition::Disabled, 2_001);
    assert_eq!(votes, NACK_2);
}

#[test]
fn silence_moves_no_vote() {
    let mut bench = two_nodes();
    alone(&mut bench, 1, 1);
    alone(&mut bench, 2, 2);
    bench.send(2, confirmation(2));
    bench.advance(5_000);
    assert_eq!(alone(&mut bench, 2, 2), NACK_2);
    assert_eq!(bench.granted(), [1]);
}

/// Node 1 returns to the server before it has noticed the split, or with the news of a merge. Node
/// 2 may wait for all nodes.
#[test]
fn lms_refuses_ring_that_the_winner_has_left() {
    let lms = |node| Init {
        algorithm: Some(algorithm_number(Algorithm::Lms)),
        ..ours(node, 1)
    };
    for (seq, lease_of_winner, vote) in [
        (8, None, Vote::Nack),
        (16, None, Vote::WaitForReply),
        (8, Some(LeaseUpdate::CannotUse), Vote::WaitForReply),
    ] {
        let mut bench = one_ring(&[1, 2], lms);
        for _ in 0..13 {
            bench.advance(1_000);
            echo(&mut bench, 2);
        }
        let report = NodeListReport {
            lease: lease_of_winner,
            ..NodeListReport::membership(4, RingId::new(2, 12), NodeList::of_ids([2]))
        };
        let actions = bench.send(2, Message::NodeList(report));
        assert_eq!(announced(&actions), [(2, Some(Vote::Ack))]);
        bench.connect_named(3, "K");
        bench.send(3, Message::Init(lms(1)));
        bench.send(3, config(&[1, 2]));
        let actions = bench.send(3, membership(RingId::new(1, seq), &[1, 2]));
        let Some(Action::Send {
            message: Message::NodeListReply(reply),
            ..
        }) = actions.last()
        else {
            panic!("{actions:?}");
        };
        assert_eq!(reply.vote, Some(vote));
    }
}

/// The server stalls over the end of the wait, and reads a message before its timer fires.
#[test]
fn late_timer_loses_no_deferred_decision() {
    let mut bench = two_nodes();
    bench.advance(8_000);
    alone(&mut bench, 1, 1);
    alone(&mut bench, 2, 2);
    bench.now += 5_000;
    let actions = bench.send(1, Message::EchoRequest(Echo::new(1)));
    assert_eq!(announced(&actions), NACK_2);
    let votes = announced(&bench.send(2, confirmation(2)));
    assert_eq!(votes, [(1, Some(Vote::Ack))]);
}

#[test]
fn split_without_outage_is_decided_at_once() {
    let mut bench = two_nodes();
    bench.advance(2_000);
    alone(&mut bench, 1, 1);
    assert_eq!(alone(&mut bench, 2, 2), NACK_2);
}

#[test]
fn split_of_c_nodes_is_decided_at_once() {
    let mut bench = one_ring(&[1, 2], init);
    bench.advance(8_000);
    alone(&mut bench, 1, 1);
    assert_eq!(alone(&mut bench, 2, 2), NACK_2);
}

#[test]
fn wait_for_merge_does_not_delay_failover() {
    let mut bench = two_nodes();
    bench.advance(10_000);
    assert_eq!(alone(&mut bench, 2, 2), []);
    assert_eq!(announced(&bench.advance(2_000)), [(2, Some(Vote::Ack))]);
}

/// The old vote of node 2 expires during the wait.
#[test]
fn new_connection_waits_for_merge() {
    let mut bench = two_nodes();
    for _ in 0..10 {
        bench.advance(1_000);
        echo(&mut bench, 1);
    }
    alone(&mut bench, 1, 1);
    bench.connect_named(3, "K");
    assert_eq!(announced(&bench.send(3, Message::Init(ours(2, 1)))), []);
    bench.send(3, config(&[1, 2]));
    assert_eq!(alone(&mut bench, 3, 2), []);
    assert_eq!(bench.advance(3_999), []);
    assert_eq!(announced(&bench.advance(1)), [(3, Some(Vote::Nack))]);
}

/// The lease of node 1 ends just before its last messages are answered.
#[test]
fn node_that_returns_and_closes_is_awaited() {
    let mut bench = two_nodes();
    bench.advance(11_000);
    alone(&mut bench, 2, 2);
    alone(&mut bench, 1, 1);
    assert_eq!(
        announced(&bench.handle(Event::Gone { peer: PeerId(1) })),
        []
    );
    assert_eq!(bench.advance(3_999), []);
    assert_eq!(announced(&bench.advance(1)), [(2, Some(Vote::Ack))]);
}

/// Node 2 claims its old quorum until it gets the NACK, and node 1 serves already.
#[test]
fn node_that_lost_vote_is_told_at_once() {
    let mut bench = two_nodes();
    bench.advance(8_000);
    echo(&mut bench, 1);
    bench.handle(Event::Gone { peer: PeerId(2) });
    assert_eq!(alone(&mut bench, 1, 1), [(1, Some(Vote::Ack))]);
    bench.connect_named(3, "K");
    bench.send(3, Message::Init(ours(2, 1)));
    bench.send(3, config(&[1, 2]));
    assert_eq!(alone(&mut bench, 3, 2), [(3, Some(Vote::Nack))]);
}

/// Lets another process claim the id of node 1. Returns whether the server writes to the old
/// connection.
fn claim_probes(bench: &mut Bench, peer: u64) -> bool {
    bench.connect_named(peer, "K");
    let actions = bench.send(peer, Message::Init(ours(1, 2)));
    assert!(!actions.contains(&Action::Close { peer: PeerId(1) }));
    actions.contains(&Action::Send {
        peer: PeerId(1),
        message: Message::Relay(Relay::default()),
    })
}

#[test]
fn duplicate_id_probes_silent_connection_once() {
    let mut bench = two_nodes();
    assert!(!claim_probes(&mut bench, 3));
    bench.advance(5_000);
    assert!(claim_probes(&mut bench, 4));
    assert!(!claim_probes(&mut bench, 5));
    echo(&mut bench, 1);
    bench.advance(5_000);
    assert!(claim_probes(&mut bench, 6));
}

/// A vote for node 2 alone would let it fence node 1 just as that joins again.
#[test]
fn rebooted_node_delays_only_partition_without_it() {
    let mut bench = two_nodes();
    bench.advance(6_000);
    assert!(claim_probes(&mut bench, 3));
    bench.handle(Event::Gone { peer: PeerId(1) });
    assert_eq!(alone(&mut bench, 2, 2), []);
    let merged = bench.send(2, membership(RingId::new(1, 16), &[1, 2]));
    assert_eq!(announced(&merged), [(2, Some(Vote::Ack))]);
}

/// The other nodes may be near the end of their `sync_timeout`.
#[test]
fn rebooted_node_starts_no_wait_for_merge() {
    let mut bench = two_nodes();
    for _ in 0..10 {
        bench.advance(1_000);
        echo(&mut bench, 1);
    }
    alone(&mut bench, 1, 1);
    bench.handle(Event::Lost { peer: PeerId(2) });
    bench.connect_named(3, "K");
    bench.send(3, Message::Init(ours(2, 2)));
    bench.send(3, config(&[1, 2]));
    assert_eq!(alone(&mut bench, 3, 2), [(3, Some(Vote::Nack))]);
    let votes = announced(&bench.send(3, confirmation(1)));
    assert_eq!(votes, [(1, Some(Vote::Ack))]);
}

#[test]
fn c_node_is_not_probed() {
    let mut bench = one_ring(&[1, 2], init);
    bench.advance(5_000);
    assert!(!claim_probes(&mut bench, 3));
}
