use super::guard::{Access, Guard};
use super::lms::{LastMan, Scope};
use super::merge::ExpectedMerge;
use super::verdict::{ReportFault, Verdict};
use super::{Member, Round, Votes, test_algorithm};
use crate::base::{Algorithm, NodeId, Quorate, TieBreaker, Time, Trigger, Vote};
use std::collections::BTreeSet;

/// Server half of a decision algorithm, for one cluster. It is policy: it asks the guard for every
/// vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Judge {
    votes: Votes,
    rules: Rules,
}

/// Decides which partition gets the vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Rules {
    FfSplit,
    /// Last man standing, for two nodes or for any number.
    LastMan(LastMan),
    /// Every partition gets the vote.
    Test,
}

impl Judge {
    /// Creates the algorithm for a cluster whose last winner had the nodes `active`.
    pub fn new(algorithm: Algorithm, tie_breaker: TieBreaker, active: BTreeSet<NodeId>) -> Self {
        let votes = Votes::new(tie_breaker, active);
        let rules = match algorithm {
            Algorithm::Test => Rules::Test,
            Algorithm::FfSplit => Rules::FfSplit,
            Algorithm::TwoNodeLms => Rules::LastMan(LastMan::new(Scope::TwoNodes, &votes)),
            Algorithm::Lms => Rules::LastMan(LastMan::new(Scope::AnySize, &votes)),
        };
        Self { votes, rules }
    }

    /// Decides on the votes after a report. The [subject](super::View::subject) of the view is the
    /// node that sent the report.
    ///
    /// The caller stores the report afterwards.
    ///
    /// # Errors
    ///
    /// The report is rejected, and the caller must not store it.
    pub fn judge(
        &mut self,
        trigger: Trigger,
        access: &mut Access<'_>,
    ) -> Result<Verdict, ReportFault> {
        let mut verdict = if trigger == Trigger::Quorum && may_find_better_use(access) {
            Verdict {
                reply: Vote::NoChange,
                ..self.decide(access)
            }
        } else {
            self.apply_rules(trigger, access)?
        };
        if has_kept_vote(access) {
            verdict.reply = Vote::Ack;
        } else if trigger == Trigger::Quorum
            && verdict.reply == Vote::NoChange
            && self.may_have_restored_vote(access)
        {
            verdict.reply = Vote::Nack;
        }
        Ok(verdict)
    }

    /// Whether the node that reports is a C node that is quorate although its last vote was a NACK.
    ///
    /// corosync may have restored its withdrawn vote. Another NACK makes the node poll at once,
    /// instead of up to 5 s later. Nodes with leases poll after every quorum notification anyway.
    fn may_have_restored_vote(&self, access: &Access<'_>) -> bool {
        let (guard, view) = (access.guard(), access.view());
        let node = view.subject();
        view.member(node)
            .is_some_and(|member| member.quorate == Some(Quorate::Yes))
            && guard.expiry(node).is_some_and(|expiry| !expiry.is_leased())
            && guard.holder(node).is_none()
            && self.votes.round.last_vote(guard, node) == Some(Vote::Nack)
    }

    fn apply_rules(
        &mut self,
        trigger: Trigger,
        access: &mut Access<'_>,
    ) -> Result<Verdict, ReportFault> {
        let votes = &mut self.votes;
        let verdict = match &mut self.rules {
            Rules::FfSplit => votes.judge_ffsplit(trigger, access),
            Rules::LastMan(last_man) => last_man.judge(votes, trigger, access),
            Rules::Test => Ok(test_algorithm::judge(trigger)),
        }?;
        votes
            .winner_lists
            .update(&verdict.finding, &votes.active, access.view());
        Ok(verdict)
    }

    /// Decides on the votes without a new report, for example after a disconnect. Ignore the reply
    /// in the verdict.
    pub fn decide(&mut self, access: &mut Access<'_>) -> Verdict {
        let verdict = match &mut self.rules {
            Rules::FfSplit => self.votes.decide_ffsplit(access),
            Rules::LastMan(last_man) => last_man.decide(&mut self.votes, access),
            Rules::Test => Verdict::only(Vote::NoChange),
        };
        self.votes
            .winner_lists
            .update(&verdict.finding, &self.votes.active, access.view());
        verdict
    }

    /// Makes the ring of a reconnected node the active partition, because the guard has accepted
    /// its kept vote.
    ///
    /// Call this before [`judge`](Self::judge), which then replies with an ACK.
    pub fn on_kept_vote(&mut self, node: NodeId, member: &Member) {
        self.votes.round = Round::default();
        self.votes.active.clone_from(member.membership.ids());
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.establish(node);
        }
    }

    /// Continues the round after a node has confirmed its NACK.
    pub fn on_confirmation(&mut self, access: &mut Access<'_>) {
        self.votes.round.advance(access);
    }

    /// Continues the round when the [`Guard::blocking_grant`] expires.
    pub fn on_expiry(&mut self, access: &mut Access<'_>) {
        access.expire();
        self.votes.round.advance(access);
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.forget_absent(&mut self.votes, access);
        }
    }

    /// Forgets a node that has disconnected without the vote. Call [`decide`](Self::decide) after
    /// the last disconnect.
    pub fn forget(&mut self, node: NodeId) {
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.forget(&mut self.votes, node);
        }
    }

    /// Defers decisions until `until` while the ring in which `node` has the vote is split.
    ///
    /// Call this when the node returns after an outage. It does not prolong a wait that is running,
    /// so every wait ends with a decision.
    pub fn expect_merge(&mut self, now: Time, guard: &Guard, node: NodeId, until: Time) {
        let expected = &mut self.votes.expected_merge;
        // An expired wait stays until its deferred decision is made.
        expected.take_if(|merge| merge.has_expired(now) && merge.deadline().is_none());
        if let (None, Some(holder)) = (&expected, guard.holder(node)) {
            *expected = Some(Box::new(ExpectedMerge::new(holder.grant.clone(), until)));
        }
        if let Some(merge) = expected {
            merge.on_return(node);
        }
    }

    /// Returns when to call [`decide`](Self::decide), because a decision waits for a merge. `None`
    /// if none does.
    pub fn deferred_until(&self) -> Option<Time> {
        self.votes.expected_merge.as_ref()?.deadline()
    }

    /// Returns the nodes of the partition that was chosen last.
    pub const fn active(&self) -> &BTreeSet<NodeId> {
        &self.votes.active
    }
}

/// Whether a partition has lost or gained its use for the vote in the same ring, and the winner has
/// none.
///
/// A winner that can use the vote keeps it, because a node may report such a gain only for a
/// moment.
fn may_find_better_use(access: &Access<'_>) -> bool {
    let view = access.view();
    let winners = access.guard().winner().into_iter();
    view.changes_use_of_vote()
        && winners
            .flat_map(|winner| &winner.nodes)
            .filter_map(|node| view.member(*node))
            .all(|member| member.cannot_use_vote)
}

/// Whether the node that reports has the vote from an earlier connection, and has got no other vote
/// since.
fn has_kept_vote(access: &Access<'_>) -> bool {
    let node = access.view().subject();
    let guard = access.guard();
    access
        .view()
        .member(node)
        .is_some_and(|member| !guard.has_pushed_to(node) && guard.has_vote_in(node, member.ring))
}
