use super::rank::{History, choose};
use crate::base::{NodeId, Time, Trigger, Vote};
use crate::vote::{Departure, Finding, ReportFault, Verdict, View, Votes};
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
}

impl LastMan {
    /// Creates the algorithm. The nodes of the active partition have taken part in a decision.
    pub(in crate::vote) fn new(scope: Scope, votes: &Votes) -> Self {
        Self {
            scope,
            established: votes.active.clone(),
            settled: false,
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

    /// Records reconnected nodes that have kept their vote, or nodes that get the vote.
    pub(in crate::vote) fn establish(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.established.extend(nodes);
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
        let reported = view
            .member(view.subject())
            .map(|member| member.config.list().len());
        match (self.scope, reported) {
            (Scope::TwoNodes, Some(nodes)) if nodes != 2 => Err(ReportFault::NotTwoNodes),
            (Scope::TwoNodes | Scope::AnySize, _) => Ok(()),
        }
    }

    /// Returns the reply to a node that asks for its vote: the last vote pushed to it, if any.
    fn current_vote(&self, votes: &Votes, node: NodeId) -> Vote {
        let last_vote = votes.round.last_vote(node).filter(|_| self.settled);
        match (last_vote, self.scope) {
            (Some(vote), _) => vote,
            (None, Scope::AnySize) => Vote::WaitForReply,
            (None, Scope::TwoNodes) => Vote::AskLater,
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
        let mut found = votes.settled_partitions(now, view);
        if let (Some(all), Scope::AnySize) = (&mut found, self.scope) {
            // Sequence number 0: corosync has not formed this ring yet. [C: qnetd-algo-utils.c]
            all.retain(|partition| partition.ring.seq != 0);
        }
        let found = found.filter(|partitions| !partitions.is_empty());
        self.settled = found.is_some();
        let history = History {
            active: &votes.active,
            established: &self.established,
        };
        let Some(found) = &found else {
            votes.round.cancel();
            return Verdict {
                reply: Vote::WaitForReply,
                announce: Vec::new(),
                finding: Finding::Unsettled,
            };
        };
        let tie_breaker = votes.tie_breaker;
        let choice = if votes.round.has_all_nodes(view) {
            let lists = &votes.winner_lists;
            lists.choose(found, view, |some| choose(some, view, history, tie_breaker))
        } else {
            None
        };
        let Some((winner, reason)) = choice else {
            return Verdict {
                announce: votes.round.start_among_reported(now, view, None),
                reply: votes.round.reply(now, view.subject()),
                finding: Finding::Nobody,
            };
        };
        let judged: BTreeSet<NodeId> = found
            .iter()
            .filter(|partition| !history.excludes(partition, found))
            .flat_map(|partition| &partition.connected)
            .copied()
            .collect();
        let announce = votes.round.start_among_reported(now, view, Some(&winner));
        if votes.round.blocking_grant(now).is_none() {
            self.established.extend(judged);
            self.established.extend(&winner.connected);
            votes.active = winner.connected.iter().copied().collect();
        }
        Verdict {
            reply: votes.round.reply(now, view.subject()),
            announce,
            finding: Finding::Partition {
                nodes: winner.ids.clone(),
                reason,
            },
        }
    }
}
