use super::guard::{Access, Guard};
use super::{Grant, Partition};
use crate::base::{NodeId, Vote};

/// One round of voting in a cluster: sends NACK to the losers first, then ACK to the winners. [C:
/// qnetd-algo-ffsplit.c]
///
/// The caller chooses the winner, and the guard decides when it may have the vote. While the winner
/// waits for a disconnected node, the connected nodes that have the vote keep it. If the
/// disconnected node returns, its partition can still win.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Round {
    /// Losers that have not got their NACK yet, ordered by id.
    losers: Vec<NodeId>,
}

impl Round {
    /// Starts a round: the nodes of `winner` get ACK, all others NACK. Replaces a running round.
    ///
    /// Nodes whose vote does not change are notified too.
    pub(super) fn start(&mut self, access: &mut Access<'_>, winner: Option<&Partition<'_>>) {
        self.propose(access, winner);
        self.advance(access);
    }

    /// Like [`start`](Self::start), but skips new nodes until they have reported a membership.
    ///
    /// A C client treats an earlier vote as a protocol error and disconnects. [C:
    /// qdevice-net-msg-received.c]
    pub(super) fn start_among_reported(
        &mut self,
        access: &mut Access<'_>,
        winner: Option<&Partition<'_>>,
    ) {
        self.propose(access, winner);
        let guard = access.guard();
        self.losers.retain(|&node| {
            access.view().has_membership(node)
                || guard.has_pushed_to(node)
                || guard.renewed_grant(node).is_some()
        });
        self.advance(access);
    }

    fn propose(&mut self, access: &mut Access<'_>, winner: Option<&Partition<'_>>) {
        access.propose(winner.map(|winner| Grant {
            ring: winner.ring,
            nodes: winner.ids.clone(),
        }));
        let connected = access.view().members().map(|(node, _)| node);
        self.losers = connected
            .filter(|node| !access.guard().awaits_ack(*node))
            .collect();
    }

    /// Cancels the round because the membership is changing.
    pub(super) fn cancel(&mut self, access: &mut Access<'_>) {
        self.losers.clear();
        access.cancel();
    }

    /// Sends the NACKs that are due. Asks for the ACKs once every loser has confirmed.
    pub(super) fn advance(&mut self, access: &mut Access<'_>) {
        let do_winners_wait = access.guard().blocking_grant(access.now()).is_some();
        for loser in std::mem::take(&mut self.losers) {
            let Some(member) = access.view().member(loser) else {
                continue;
            };
            let guard = access.guard();
            // A reconnected node reports a kept vote with its first membership.
            let may_report_vote = member.membership.is_empty() && guard.holder(loser).is_some();
            let keeps_vote = if guard.winner().is_some() {
                do_winners_wait && (may_report_vote || guard.has_vote_in(loser, member.ring))
            } else {
                may_report_vote
            };
            if keeps_vote {
                self.losers.push(loser);
            } else {
                access.nack(loser);
            }
        }
        let mut connected = access.view().members();
        if !connected.any(|(node, _)| access.guard().awaits_confirmation_of(node)) {
            access.ack();
        }
    }

    /// Returns the last vote that a node has got. `None` if there is none, or if this round will
    /// send a new one.
    pub(super) fn last_vote(&self, guard: &Guard, node: NodeId) -> Option<Vote> {
        if guard.awaits_ack(node) || self.losers.contains(&node) {
            None
        } else if guard.renewed_grant(node).is_some() && !guard.awaits_confirmation_of(node) {
            Some(Vote::Ack)
        } else {
            guard.has_pushed_to(node).then_some(Vote::Nack)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Time;
    use crate::vote::guard::tests::{Bench, ring};

    /// Recipient, sequence number and vote of each pushed vote.
    type Pushed = Vec<(u32, u32, Vote)>;

    struct Cluster {
        bench: Bench,
        round: Round,
    }

    impl Cluster {
        /// Creates a cluster whose nodes have reported these rings.
        fn of(mut bench: Bench, rings: &[&Grant]) -> Self {
            for ring in rings {
                bench.form(ring);
            }
            Self {
                bench,
                round: Round::default(),
            }
        }

        fn start(&mut self, winner: Option<&Grant>) -> Pushed {
            let winner = winner.map(partition);
            self.bench
                .act(|access| self.round.start(access, winner.as_ref()))
        }

        fn confirm(&mut self, node: u32, seq: u32) -> Pushed {
            assert!(self.bench.guard.on_confirmation(NodeId(node), seq));
            self.bench.act(|access| self.round.advance(access))
        }

        fn wait_until(&mut self, millis: u64) -> Pushed {
            self.bench.now = Time::from_millis(millis);
            self.bench.act(|access| self.round.advance(access))
        }

        fn last_vote(&self, node: u32) -> Option<Vote> {
            self.round.last_vote(&self.bench.guard, NodeId(node))
        }
    }

    fn partition(grant: &Grant) -> Partition<'_> {
        Partition {
            ring: grant.ring,
            ids: &grant.nodes,
            connected: grant.nodes.iter().copied().collect(),
        }
    }

    #[test]
    fn acks_wait_for_all_losers() {
        let winner = ring(8, &[1, 2]);
        let mut cluster = Cluster::of(Bench::new(), &[&winner, &ring(8, &[3, 4])]);
        let nacks = cluster.start(Some(&winner));
        assert_eq!(nacks, [(3, 1, Vote::Nack), (4, 1, Vote::Nack)]);
        assert_eq!(cluster.confirm(4, 1), []);
        assert_eq!(
            cluster.confirm(3, 1),
            [(1, 1, Vote::Ack), (2, 1, Vote::Ack)]
        );
    }

    #[test]
    fn winners_without_losers_get_ack_every_round() {
        let winner = ring(8, &[1]);
        let mut cluster = Cluster::of(Bench::new(), &[&winner]);
        assert_eq!(cluster.start(Some(&winner)), [(1, 1, Vote::Ack)]);
        assert_eq!(cluster.start(Some(&winner)), [(1, 2, Vote::Ack)]);
    }

    #[test]
    fn round_without_winner_sends_no_ack() {
        let mut cluster = Cluster::of(Bench::new(), &[&ring(8, &[1])]);
        assert_eq!(cluster.start(None), [(1, 1, Vote::Nack)]);
        assert_eq!(cluster.confirm(1, 1), []);
    }

    #[test]
    fn start_among_reported_skips_only_new_nodes() {
        let mut cluster = Cluster::of(Bench::crashed(), &[]);
        cluster.bench.connect(1);
        cluster.bench.act(|access| access.nack(NodeId(1)));
        cluster.bench.form(&ring(8, &[2]));
        assert!(cluster.bench.keep(3, &ring(8, &[3])));
        // lms accepts an empty membership.
        cluster.bench.report(3, &Grant::default());
        cluster.bench.connect(4);
        cluster
            .bench
            .act(|access| cluster.round.start_among_reported(access, None));
        assert_eq!(cluster.last_vote(2), Some(Vote::Nack));
        assert_eq!(cluster.round.losers, [NodeId(3)]);
        assert!(cluster.bench.guard.awaits_confirmation_of(NodeId(1)));
        assert!(!cluster.bench.guard.has_pushed_to(NodeId(4)));
    }

    #[test]
    fn last_vote_is_unknown_while_pending() {
        let winner = ring(8, &[1]);
        let mut cluster = Cluster::of(Bench::new(), &[&winner, &ring(8, &[2])]);
        assert_eq!(cluster.last_vote(1), None);
        cluster.start(Some(&winner));
        assert_eq!(cluster.last_vote(1), None);
        assert_eq!(cluster.last_vote(2), Some(Vote::Nack));
        cluster.confirm(2, 1);
        assert_eq!(cluster.last_vote(1), Some(Vote::Ack));
        assert_eq!(cluster.last_vote(2), Some(Vote::Nack));
        cluster.start(Some(&ring(8, &[2])));
        assert_eq!(cluster.last_vote(1), Some(Vote::Nack));
        assert_eq!(cluster.last_vote(2), None);
    }

    /// Returns the halves 1, 2 and 3, 4. The first half has the vote, and node 2 is disconnected
    /// until 12 s.
    fn without_node_2() -> Cluster {
        let first = ring(8, &[1, 2]);
        let mut cluster = Cluster::of(Bench::new(), &[&first, &ring(8, &[3, 4])]);
        assert_eq!(cluster.bench.grant(&first), [1, 2]);
        cluster.bench.lose(2);
        cluster
    }

    #[test]
    fn holder_keeps_vote_while_winners_wait() {
        let mut cluster = without_node_2();
        assert_eq!(cluster.start(Some(&ring(8, &[3, 4]))), []);
        assert_eq!(cluster.last_vote(1), None);
        assert_eq!(cluster.wait_until(11_999), []);
        assert_eq!(cluster.wait_until(12_000), [(1, 2, Vote::Nack)]);
        assert_eq!(
            cluster.confirm(1, 2),
            [(3, 1, Vote::Ack), (4, 1, Vote::Ack)]
        );
    }

    #[test]
    fn cancelled_round_sends_nothing() {
        let mut cluster = without_node_2();
        cluster.start(Some(&ring(8, &[3, 4])));
        cluster.bench.act(|access| cluster.round.cancel(access));
        assert_eq!(cluster.wait_until(12_000), []);
    }

    #[test]
    fn reconnected_holder_may_report_first() {
        let mut cluster = without_node_2();
        let winner = ring(8, &[3, 4]);
        cluster.bench.connect(2);
        assert_eq!(cluster.start(Some(&winner)), []);
        let without_winner = cluster.start(None);
        assert!(without_winner.iter().map(|pushed| pushed.0).eq([1, 3, 4]));
        cluster.bench.report(2, &ring(8, &[1, 2]));
        assert_eq!(cluster.start(Some(&winner)), [(2, 1, Vote::Nack)]);
        assert_eq!(cluster.confirm(2, 1), [(1, 3, Vote::Nack)]);
    }
}
