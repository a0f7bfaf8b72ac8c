//! Nodes that return after an outage of the network or a reboot.

use super::clusters::ClusterId;
use super::peer::Stage;
use super::{Action, PeerId, Server};
use crate::base::{NodeId, Time, Trigger, vote_times};
use crate::vote::View;
use crate::wire::{Message, Relay};

impl Server {
    /// Whether a node has missed an echo. A C node is silent for a whole heartbeat, so this is never known of it.
    pub(super) fn is_out_of_reach(&self, now: Time, id: PeerId) -> bool {
        self.peers.get(&id).is_some_and(|peer| {
            let is_leased = peer.session().is_some_and(|it| it.vote_expiry.leased);
            is_leased
                && now
                    > peer
                        .last_heard
                        .after(vote_times::missed_echo(peer.heartbeat))
        })
    }

    /// Gives corosync time to merge the ring of a node that has just returned.
    pub(super) fn expect_merge(&mut self, now: Time, id: PeerId) {
        let Some(peer) = self.peers.get(&id) else {
            return;
        };
        let Some(session) = peer.session() else {
            return;
        };
        if let (true, Some(cluster)) = (
            session.vote_expiry.leased,
            self.clusters.get_mut(session.cluster),
        ) {
            let until = now.after(vote_times::merge(peer.heartbeat));
            cluster.judge.expect_merge(now, session.node, until);
        }
    }

    /// Makes the decision that has waited in vain for a merge.
    pub(super) fn decide_after_merge_wait(
        &mut self,
        now: Time,
        id: ClusterId,
        out: &mut Vec<Action>,
    ) {
        let Some(cluster) = self.clusters.get_mut(id) else {
            return;
        };
        let Some((&node, member)) = cluster.members.first_key_value() else {
            return;
        };
        let verdict = cluster
            .judge
            .decide(now, View::with(&cluster.members, node, member));
        self.apply_verdict(now, id, (Trigger::Time, node), None, verdict, out);
    }

    /// Writes to the silent connection of a node whose id the client `id` claims.
    ///
    /// If the node has rebooted, its kernel answers with a reset. A running node ignores the message.
    pub(super) fn probe_connection_of(
        &mut self,
        now: Time,
        id: PeerId,
        node: NodeId,
        out: &mut Vec<Action>,
    ) {
        let Some(Stage::Named(name)) = self.peers.get(&id).map(|peer| &peer.stage) else {
            return;
        };
        let Some(&old) = self
            .clusters
            .named(name)
            .and_then(|cluster| cluster.peers.get(&node))
        else {
            return;
        };
        if !self.supports_relay(old) || !self.is_out_of_reach(now, old) {
            return;
        }
        if let Some(peer) = self.peers.get_mut(&old) {
            if !peer.is_probed {
                peer.is_probed = true;
                let message = Message::Relay(Relay::default());
                out.push(Action::Send { peer: old, message });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Event;
    use super::super::fixture::{Bench, announced, config, confirmation, init, leased, membership};
    use super::*;
    use crate::base::{Algorithm, RingId, Vote};
    use crate::wire::{Echo, Init, MsgType, algorithm_number};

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

    /// Returns a server whose nodes have the vote in one ring. Node ids are also the numbers of the connections.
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

    /// Node 2 is silent and returns again during the wait.
    #[test]
    fn lasting_split_is_decided_after_half_a_heartbeat() {
        let mut bench = two_nodes();
        bench.advance(8_000);
        alone(&mut bench, 1, 1);
        alone(&mut bench, 2, 2);
        assert_eq!(bench.advance(3_999), []);
        echo(&mut bench, 2);
        assert_eq!(announced(&bench.advance(1)), NACK_2);
        assert_eq!(
            announced(&bench.send(2, confirmation(2))),
            [(1, Some(Vote::Ack))]
        );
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

    /// Lets another process claim the id of node 1. Returns whether the server writes to the old connection.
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

    #[test]
    fn c_node_is_not_probed() {
        let mut bench = one_ring(&[1, 2], init);
        bench.advance(5_000);
        assert!(!claim_probes(&mut bench, 3));
    }
}
