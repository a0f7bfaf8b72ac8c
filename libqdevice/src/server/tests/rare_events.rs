//! Reports that arrive at a rare moment: during a change of the lists, a wait for nodes, or a wait
//! for a merge.

use super::*;
use crate::base::AboutNode;

const SPLIT: RingId = RingId::new(1, 12);

fn list(kind: NodeListKind, ids: &[u32]) -> NodeListReport {
    NodeListReport::new(5, kind, NodeList::of_ids(ids.iter().copied()))
}

fn quorum(lease: Option<LeaseUpdate>) -> Message {
    Message::NodeList(NodeListReport {
        quorate: Some(Quorate::No),
        lease,
        ..list(NodeListKind::Quorum, &[1, 2])
    })
}

/// Returns the vote in the reply to a node list.
fn reply(actions: &[Action]) -> Vote {
    let Some(Action::Send {
        message: Message::NodeListReply(reply),
        ..
    }) = actions.last()
    else {
        panic!("{actions:?}");
    };
    reply.vote.unwrap()
}

fn with_lms(init: Init) -> Init {
    let algorithm = Some(algorithm_number(Algorithm::Lms));
    Init { algorithm, ..init }
}

/// Lets nodes with leases and `lms` report these rings, and confirm their votes.
fn rings(all: &[u32], rings: &[&[u32]]) -> Bench {
    let mut bench = Bench::new();
    for &node in all {
        bench.admit_with(node.into(), "K", with_lms(leased(node)));
        bench.send(node.into(), config(all));
    }
    for nodes in rings {
        for &node in *nodes {
            bench.send(node.into(), membership(RingId::new(nodes[0], 8), nodes));
            bench.send(node.into(), confirmation(1));
        }
    }
    assert_eq!(bench.granted(), rings[0]);
    bench
}

fn echo(bench: &mut Bench, peer: u64) {
    bench.send(peer, Message::EchoRequest(Echo::new(1)));
}

fn alone(bench: &mut Bench, node: u32) -> Vec<(u64, Option<Vote>)> {
    announced(&bench.send(node.into(), membership(RingId::new(node, 12), &[node])))
}

/// The wait for a lease under a heartbeat of 15 s lasts for 1.5 of them.
#[test]
fn vote_of_longer_heartbeat_delays_handover() {
    for shorter in [13_000, 1_000] {
        let mut bench = Bench::with_settings("dpd_enabled=off").with_nodes(&[1, 2]);
        alone(&mut bench, 1);
        alone(&mut bench, 2);
        bench.send(2, confirmation(2));
        for heartbeat in [15_000, shorter] {
            let options = Options {
                seq: Some(6),
                heartbeat: Some(Millis(heartbeat)),
                ..Options::default()
            };
            bench.send(1, Message::SetOption(options));
        }
        bench.handle(Event::Gone { peer: PeerId(1) });
        assert_eq!(bench.advance(22_499), []);
        assert_eq!(announced(&bench.advance(1)), [(2, Some(Vote::Ack))]);
    }
}

/// The daemons of nodes 1 to 3 are away while their ring loads a longer list. Only that of node 1
/// returns.
#[test]
fn list_of_returning_node_counts_for_its_ring() {
    let all = [1, 2, 3, 4, 5];
    let mut bench = Bench::with_settings("dpd_enabled=off").with_nodes(&[1, 2, 3]);
    bench.admit(4, "K", 4);
    for peer in [2, 3, 1].map(PeerId) {
        bench.handle(Event::Gone { peer });
    }
    bench.admit(11, "K", 1);
    bench.send(11, config(&all));
    bench.send(11, membership(SPLIT, &all));
    bench.advance(30_000);
    bench.send(4, config(&all));
    for peer in [4, 11] {
        bench.send(peer, membership(RingId::new(1, 16), &[1, 4, 5]));
    }
    assert_eq!(bench.granted(), [1, 4]);
}

#[test]
fn newest_list_without_winner_takes_no_vote() {
    let mut bench = Bench::new().with_nodes(&[1, 2]);
    let changed = NodeListReport {
        about: AboutNode::of_version(2),
        ..list(NodeListKind::ChangedConfig, &[1, 2, 3, 4, 5])
    };
    let actions = bench.send(1, Message::NodeList(changed.clone()));
    assert_eq!(announced(&actions), []);
    let actions = bench.send(2, Message::NodeList(changed));
    assert_eq!(announced(&actions), [1, 2].map(|to| (to, Some(Vote::Nack))));
}

#[test]
fn unsettled_quorum_report_changes_no_vote() {
    let mut bench = rings(&[1, 2], &[&[1, 2]]);
    alone(&mut bench, 1);
    let actions = bench.send(2, quorum(Some(LeaseUpdate::CannotUse)));
    assert_eq!(reply(&actions), Vote::NoChange);
}

#[test]
fn unsettled_heuristics_change_no_vote() {
    let mut bench = rings(&[1, 2], &[&[1, 2]]);
    alone(&mut bench, 1);
    let (seq, heuristics) = (Some(6), Heuristics::Pass);
    let report = HeuristicsReport { seq, heuristics };
    let message = Message::HeuristicsChangeReply(HeuristicsReply {
        seq,
        vote: Some(Vote::NoChange),
        ring: Some(RingId::new(1, 8)),
        heuristics,
    });
    let peer = PeerId(2);
    let actions = bench.send(2, Message::HeuristicsChange(report));
    assert_eq!(actions, [Action::Send { peer, message }]);
}

#[test]
fn config_from_other_server_changes_no_vote() {
    let mut bench = Bench::new();
    bench.admit_with(1, "K", with_lms(leased(1)));
    let first = NodeListReport {
        lease: Some(LeaseUpdate::OtherServer),
        ..list(NodeListKind::InitialConfig, &[1, 2])
    };
    let actions = bench.send(1, Message::NodeList(first));
    assert_eq!(reply(&actions), Vote::NoChange);
}

/// The server has crashed, and waits for the quorum of both C nodes.
#[test]
fn first_awaited_quorum_changes_no_vote() {
    let mut bench = Bench::new();
    bench.server.restore(Time::from_millis(0), None);
    for node in [1, 2] {
        bench.admit_with(node.into(), "K", with_lms(init(node)));
        bench.send(node.into(), config(&[1, 2]));
        assert_eq!(alone(&mut bench, node), []);
    }
    let actions = bench.send(1, quorum(None));
    assert_eq!((reply(&actions), actions.len()), (Vote::NoChange, 1));
    assert_ne!(announced(&bench.send(2, quorum(None))), []);
}

#[test]
fn second_return_does_not_prolong_wait_for_merge() {
    let mut bench = rings(&[1, 2], &[&[1, 2]]);
    bench.advance(8_000);
    echo(&mut bench, 1);
    bench.advance(3_000);
    assert_eq!(alone(&mut bench, 2), []);
    assert_eq!(alone(&mut bench, 1), []);
    assert_eq!(announced(&bench.advance(1_000)), [(2, Some(Vote::Nack))]);
}

#[test]
fn returning_loser_starts_no_wait_for_merge() {
    let mut bench = rings(&[1, 2, 3], &[&[1, 2], &[3]]);
    for _ in 0..8 {
        bench.advance(1_000);
        echo(&mut bench, 1);
        echo(&mut bench, 2);
    }
    echo(&mut bench, 3);
    alone(&mut bench, 1);
    assert!(alone(&mut bench, 2).contains(&(2, Some(Vote::Nack))));
}

/// Node 1 had the vote alone. It returns, and reports a membership that does not count.
#[test]
fn single_node_has_no_merge_to_wait_for() {
    let mut bench = rings(&[1, 2], &[&[1], &[2]]);
    for _ in 0..8 {
        bench.advance(1_000);
        echo(&mut bench, 2);
    }
    bench.send(1, membership(SPLIT, &[3]));
    assert_ne!(alone(&mut bench, 2), []);
}
