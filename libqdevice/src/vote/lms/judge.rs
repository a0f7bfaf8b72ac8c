use super::rank::{History, choose};
use crate::base::{NodeId, Trigger, Vote, VoteReason};
use crate::vote::guard::Access;
use crate::vote::{Finding, Partition, ReportFault, Verdict, View, Votes};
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
        trigger: Trigger,
        access: &mut Access<'_>,
    ) -> Result<Verdict, ReportFault> {
        match trigger {
            Trigger::Config => {
                self.check_config(access.view())?;
                // The other nodes have arrived if the missing one is no longer configured.
                if access.guard().awaits_nodes() {
                    return Ok(Verdict {
                        reply: Vote::NoChange,
                        ..self.decide(votes, access)
                    });
                }
                Ok(Verdict::only(Vote::NoChange))
            }
            Trigger::Quorum if self.awaits_quorum => Ok(Verdict {
                reply: Vote::NoChange,
                ..self.decide(votes, access)
            }),
            // These do not affect the decision.
            Trigger::Quorum
            | Trigger::Confirmed
            | Trigger::Left
            | Trigger::Time
            | Trigger::Unknown => Ok(Verdict::only(Vote::NoChange)),
            Trigger::Question => Ok(Verdict::only(self.current_vote(votes, access))),
            Trigger::Heuristics => Ok(Verdict {
                reply: Vote::NoChange,
                ..self.decide(votes, access)
            }),
            Trigger::Membership => {
                let mut verdict = self.decide(votes, access);
                if is_left_behind(access) {
                    verdict.reply = Vote::Nack;
                }
                Ok(verdict)
            }
        }
    }

    /// Records a reconnected node that has kept its vote.
    pub(in crate::vote) fn establish(&mut self, node: NodeId) {
        self.established.insert(node);
    }

    /// Removes disconnected nodes that can no longer cast the vote. They are newcomers when they
    /// return.
    pub(in crate::vote) fn forget_absent(&mut self, votes: &mut Votes, access: &Access<'_>) {
        for nodes in [&mut votes.active, &mut self.established] {
            nodes.retain(|&node| {
                let holder = access.guard().holder(node);
                access.view().member(node).is_some()
                    || holder.is_some_and(|holder| !holder.has_expired(access.now()))
            });
        }
    }

    /// Removes a node that has disconnected without the vote. It is a newcomer when it returns.
    pub(in crate::vote) fn forget(&mut self, votes: &mut Votes, node: NodeId) {
        votes.active.remove(&node);
        self.established.remove(&node);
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
    fn current_vote(&self, votes: &Votes, access: &Access<'_>) -> Vote {
        let node = access.view().subject();
        match (votes.round.last_vote(access.guard(), node), self.scope) {
            (Some(vote), _) if self.settled => vote,
            (_, Scope::AnySize) => Vote::WaitForReply,
            (_, Scope::TwoNodes) => Vote::AskLater,
        }
    }

    /// Decides on the votes of the connected nodes.
    pub(in crate::vote) fn decide(
        &mut self,
        votes: &mut Votes,
        access: &mut Access<'_>,
    ) -> Verdict {
        self.forget_absent(votes, access);
        let partitions = self.formed_partitions(votes, access);
        self.settled = !partitions.is_empty();
        if !self.settled {
            return votes.wait_for_nodes(access);
        }
        let Some((winner, reason)) = self.choose_winner(votes, &partitions, access) else {
            votes.round.start_among_reported(access, None);
            return Verdict::of_round(access, Finding::Nobody);
        };
        votes.round.start_among_reported(access, Some(&winner));
        self.record_decision(votes, &partitions, &winner);
        Verdict::of_round(access, Finding::won_by(&winner, reason))
    }

    /// Returns the partitions to choose from. The list is empty while the decision has to wait.
    fn formed_partitions<'v>(
        &mut self,
        votes: &mut Votes,
        access: &Access<'v>,
    ) -> Vec<Partition<'v>> {
        let Some(mut partitions) = votes.settled_partitions(access) else {
            return Vec::new();
        };
        // A C node may have kept its vote while the server restarted. Only its next report says
        // whether it serves.
        let mut connected = partitions.iter().flat_map(|partition| &partition.connected);
        self.awaits_quorum = connected.any(|&node| {
            let holder = access.guard().holder(node);
            let member = access.view().member(node);
            holder.is_some_and(|holder| holder.grant.is_unknown())
                && member.is_some_and(|member| member.quorate.is_none())
        });
        if self.awaits_quorum {
            return Vec::new();
        }
        if self.scope == Scope::AnySize {
            // corosync has not formed a ring with the sequence number 0 yet. [C:
            // qnetd-algo-utils.c]
            partitions.retain(|partition| partition.ring.seq != 0);
        }
        partitions
    }

    /// Returns the partition that gets the vote, and why. `None` if no partition may have it.
    fn choose_winner<'v>(
        &self,
        votes: &mut Votes,
        partitions: &[Partition<'v>],
        access: &mut Access<'_>,
    ) -> Option<(Partition<'v>, VoteReason)> {
        access.note_arrivals();
        if access.guard().awaits_nodes() {
            return None;
        }
        let view = access.view();
        let serving = votes.serving(view, access.guard());
        votes.winner_lists.choose(partitions, view, |candidates| {
            choose(
                candidates,
                view,
                self.history(votes),
                votes.tie_breaker,
                serving,
                access.now(),
            )
        })
    }

    /// Makes the winner the active partition. Its nodes, and all others that could have won, are no
    /// longer newcomers.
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

/// Whether our node reports a ring of which another member has already got the vote without it.
///
/// That node must not wait for the vote in its next ring. It could later keep that vote without a
/// lease, while the other member ends its wait for all nodes.
/// [`Proof`](crate::client::guard::Proof) rules that out by itself, except on a node whose clock
/// has stood still. A member that has no use for the vote has not served, and keeps waiting.
fn is_left_behind(access: &Access<'_>) -> bool {
    let guard = access.guard();
    let node = access.view().subject();
    let (Some(member), Some(expiry)) = (access.view().member(node), guard.expiry(node)) else {
        return false;
    };
    let may_have_served = |other| {
        let member = access.view().member(other);
        member.is_none_or(|member| !member.cannot_use_vote)
    };
    expiry.is_leased()
        && guard.renewed_grant(node).is_none()
        && guard.holders().any(|(other, holder)| {
            member.membership.contains(other)
                && holder.grant.ring.seq > member.ring.seq
                && !holder.grant.nodes.contains(&node)
                && may_have_served(other)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{TieBreaker, Time};
    use crate::vote::Members;
    use crate::vote::guard::{Guard, Mode};

    #[test]
    fn node_without_vote_returns_as_newcomer() {
        let mut votes = Votes::new(TieBreaker::Lowest, BTreeSet::new());
        let mut last_man = LastMan::new(Scope::AnySize, &votes);
        for node in 1..=3 {
            last_man.establish(NodeId(node));
        }
        last_man.forget(&mut votes, NodeId(1));
        assert_eq!(last_man.established, [NodeId(2), NodeId(3)].into());
        let members: Members = [(NodeId(3), Box::default())].into();
        let view = View::of(&members, NodeId(3));
        let mut guard = Guard::new(Mode::Safe);
        last_man.forget_absent(
            &mut votes,
            &guard.access(Time::default(), view, &mut Vec::new()),
        );
        assert_eq!(last_man.established, [NodeId(3)].into());
    }
}
