use super::rank::{History, choose};
use crate::base::{NodeId, Time, Trigger, Vote, VoteReason};
use crate::vote::{Departure, Finding, Partition, ReportFault, Verdict, View, Votes};
use std::collections::BTreeSet;

/// Cluster size that the algorithm accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::vote) enum Scope {
    /// Any number of nodes.
    AnySize,
    /// Exactly two nodes.
    TwoNodes,
}

/// Server half of lms and 2nodelms: decides which partition gets the vote.
///
/// Every decision is for the whole cluster. The C server decides for each node separately, so there
/// two partitions can have the vote. [C: qnetd-algo-lms.c, qnetd-algo-2nodelms.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::vote) struct LastMan {
    scope: Scope,
    /// Nodes that have taken part in a decision since they connected. A partition without any of
    /// them cannot take the vote from another partition.
    established: BTreeSet<NodeId>,
    /// Whether the nodes agreed on the membership at the last decision.
    settled: bool,
    /// Whether the last decision had to wait for the first quorum report of a node.
    awaits_quorum: bool,
}

impl LastMan {
    /// Creates the algorithm. The nodes of the active partition have taken part in a decision.
    pub(in crate::vote) fn new(scope: Scope, votes: &Votes) -> Self {
        Self {
            scope,
            established: votes.active.clone(),
            settled: false,
            awaits_quorum: false,
        }
    }

    /// Decides on the votes after a report. The [subject](View::subject) of the view is the node
    /// that sent the report.
    ///
    /// # Errors
    ///
    /// 2nodelms rejects a configuration that does not have exactly two nodes.
    pub(in crate::vote) fn judge(
        &mut self,
        votes: &mut Votes,
        now: Time,
        trigger: Trigger,
        view: View<'_>,
    ) -> Result<Verdict, ReportFault> {
        match trigger {
            Trigger::Config => {
                self.check_config(view)?;
                // The other nodes have arrived if the missing one is no longer configured.
                if votes.round.awaits_nodes() {
                    return Ok(Verdict {
                        reply: Vote::NoChange,
                        ..self.decide(votes, now, view)
                    });
                }
                Ok(Verdict::only(Vote::NoChange))
            }
            Trigger::Quorum if self.awaits_quorum => Ok(Verdict {
                reply: Vote::NoChange,
                ..self.decide(votes, now, view)
            }),
            // These do not affect the decision.
            Trigger::Quorum
            | Trigger::Confirmed
            | Trigger::Left
            | Trigger::Time
            | Trigger::Unknown => Ok(Verdict::only(Vote::NoChange)),
            Trigger::Question => Ok(Verdict::only(self.current_vote(votes, view.subject()))),
            Trigger::Heuristics => Ok(Verdict {
                reply: Vote::NoChange,
                ..self.decide(votes, now, view)
            }),
            Trigger::Membership => Ok(self.decide(votes, now, view)),
        }
    }

    /// Records a reconnected node that has kept its vote.
    pub(in crate::vote) fn establish(&mut self, node: NodeId) {
        self.established.insert(node);
    }

    /// Removes disconnected nodes that can no longer cast the vote. They are newcomers when they return.
    pub(in crate::vote) fn forget_absent(
        &mut self,
        votes: &mut Votes,
        now: Time,
        is_connected: impl Fn(NodeId) -> bool,
    ) {
        let round = &votes.round;
        let stays = |id: &NodeId| is_connected(*id) || round.has_outstanding_grant(now, *id);
        votes.active.retain(stays);
        self.established.retain(stays);
    }

    /// Removes a disconnected node without a new decision.
    pub(in crate::vote) fn forget(
        &mut self,
        votes: &mut Votes,
        node: NodeId,
        departure: Departure,
    ) {
        let has_vote = votes.round.grants().any(|(id, _)| id == node);
        votes.round.remove(node, departure);
        // A holder that may still cast its vote is not a newcomer when it reconnects.
        let may_cast = has_vote && matches!(departure, Departure::Until(_));
        if !may_cast {
            votes.active.remove(&node);
            self.established.remove(&node);
        }
    }

    fn check_config(&self, view: View<'_>) -> Result<(), ReportFault> {
        let has_other_size = view
            .member(view.subject())
            .is_some_and(|member| member.config.list().len() != 2);
        if self.scope == Scope::TwoNodes && has_other_size {
            return Err(ReportFault::NotTwoNodes);
        }
        Ok(())
    }

    /// Returns the reply to a node that asks for its vote: the last vote pushed to it, if any.
    fn current_vote(&self, votes: &Votes, node: NodeId) -> Vote {
        match (votes.round.last_vote(node), self.scope) {
            (Some(vote), _) if self.settled => vote,
            (_, Scope::AnySize) => Vote::WaitForReply,
            (_, Scope::TwoNodes) => Vote::AskLater,
        }
    }

    /// Decides on the votes of the connected nodes.
    pub(in crate::vote) fn decide(
        &mut self,
        votes: &mut Votes,
        now: Time,
        view: View<'_>,
    ) -> Verdict {
        self.forget_absent(votes, now, |id| view.member(id).is_some());
        let partitions = self.formed_partitions(votes, now, view);
        self.settled = !partitions.is_empty();
        if !self.settled {
            return votes.wait_for_nodes();
        }
        let Some((winner, reason)) = self.choose_winner(votes, &partitions, view) else {
            let announce = votes.round.start_among_reported(now, view, None);
            return votes.verdict(now, view, announce, Finding::Nobody);
        };
        let announce = votes.round.start_among_reported(now, view, Some(&winner));
        self.record_decision(votes, &partitions, &winner);
        votes.verdict(now, view, announce, Finding::won_by(&winner, reason))
    }

    /// Returns the partitions to choose from. The list is empty while the decision has to wait.
    fn formed_partitions<'v>(
        &mut self,
        votes: &mut Votes,
        now: Time,
        view: View<'v>,
    ) -> Vec<Partition<'v>> {
        let Some(mut partitions) = votes.settled_partitions(now, view) else {
            return Vec::new();
        };
        // A C node may have kept its vote while the server restarted. Only its next report says whether it serves.
        let may_serve = |node: &NodeId| {
            votes.round.has_unknown_grant(*node)
                && view.member(*node).is_some_and(|one| one.quorate.is_none())
        };
        self.awaits_quorum = partitions
            .iter()
            .flat_map(|one| &one.connected)
            .any(may_serve);
        if self.awaits_quorum {
            return Vec::new();
        }
        if self.scope == Scope::AnySize {
            // corosync has not formed a ring with the sequence number 0 yet. [C: qnetd-algo-utils.c]
            partitions.retain(|partition| partition.ring.seq != 0);
        }
        partitions
    }

    /// Returns the partition that gets the vote, and why. `None` if no partition may have it.
    fn choose_winner<'v>(
        &self,
        votes: &mut Votes,
        partitions: &[Partition<'v>],
        view: View<'_>,
    ) -> Option<(Partition<'v>, VoteReason)> {
        votes.round.note_arrivals(view);
        if votes.round.awaits_nodes() {
            return None;
        }
        let (history, tie_breaker) = (self.history(votes), votes.tie_breaker);
        votes.winner_lists.choose(partitions, view, |candidates| {
            choose(candidates, view, history, tie_breaker, votes.serving(view))
        })
    }

    /// Makes the winner the active partition. Its nodes, and all others that could have won, are no longer newcomers.
    fn record_decision(
        &mut self,
        votes: &mut Votes,
        partitions: &[Partition<'_>],
        winner: &Partition<'_>,
    ) {
        let history = self.history(votes);
        let eligible: Vec<NodeId> = partitions
            .iter()
            .filter(|partition| !history.excludes(partition, partitions))
            .flat_map(|partition| &partition.connected)
            .copied()
            .collect();
        self.established.extend(eligible);
        self.established.extend(&winner.connected);
        votes.active = winner.connected.iter().copied().collect();
    }

    const fn history<'a>(&'a self, votes: &'a Votes) -> History<'a> {
        History {
            active: &votes.active,
            established: &self.established,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::TieBreaker;
    use crate::vote::VoteState;

    #[test]
    fn node_without_vote_returns_as_newcomer() {
        let (mut votes, now) = (
            Votes::new(TieBreaker::Lowest, VoteState::default()),
            Time::default(),
        );
        let mut last_man = LastMan::new(Scope::AnySize, &votes);
        for node in 1..=3 {
            last_man.establish(NodeId(node));
        }
        last_man.forget(&mut votes, NodeId(1), Departure::Until(now.into()));
        assert_eq!(last_man.established, [NodeId(2), NodeId(3)].into());
        last_man.forget_absent(&mut votes, now, |node| node == NodeId(3));
        assert_eq!(last_man.established, [NodeId(3)].into());
    }
}
