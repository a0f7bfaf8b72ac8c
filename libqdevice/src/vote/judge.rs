use super::handover::{BlockingGrant, Departure, Grant, PendingWinner};
use super::lms::{LastMan, Scope};
use super::merge::ExpectedMerge;
use super::verdict::{ReportFault, Verdict, VoteState};
use super::{Announcement, Member, Members, View, Votes, test_algorithm};
use crate::base::{Algorithm, NodeId, TieBreaker, Time, Trigger, Vote};

/// Server half of a decision algorithm, with the vote state of one cluster.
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
    /// Creates the algorithm for a cluster, continuing from `vote_state`.
    pub fn new(algorithm: Algorithm, tie_breaker: TieBreaker, vote_state: VoteState) -> Self {
        let vote_state = match algorithm {
            Algorithm::Test => VoteState::default(),
            Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms => vote_state,
        };
        let votes = Votes::new(tie_breaker, vote_state);
        let rules = match algorithm {
            Algorithm::Test => Rules::Test,
            Algorithm::FfSplit => Rules::FfSplit,
            Algorithm::TwoNodeLms => Rules::LastMan(LastMan::new(Scope::TwoNodes, &votes)),
            Algorithm::Lms => Rules::LastMan(LastMan::new(Scope::AnySize, &votes)),
        };
        Self { votes, rules }
    }

    /// Decides on the votes after a report. The [subject](View::subject) of the view is the node
    /// that sent the report.
    ///
    /// The caller stores the report afterwards.
    ///
    /// # Errors
    ///
    /// The report is rejected, and the caller must not store it.
    pub fn judge(
        &mut self,
        now: Time,
        trigger: Trigger,
        view: View<'_>,
    ) -> Result<Verdict, ReportFault> {
        let mut verdict = if trigger == Trigger::Quorum && self.may_find_better_use(view) {
            Verdict {
                reply: Vote::NoChange,
                ..self.decide(now, view)
            }
        } else {
            self.apply_rules(now, trigger, view)?
        };
        if self.votes.round.has_kept_vote(view) {
            verdict.reply = Vote::Ack;
        }
        Ok(verdict)
    }

    /// Whether a partition has lost or gained its use for the vote in the same ring, and the winner has none.
    ///
    /// A winner that can use the vote keeps it, because a node may report such a gain only for a moment.
    fn may_find_better_use(&self, view: View<'_>) -> bool {
        let can_use_vote = |node: &NodeId| {
            view.member(*node)
                .is_some_and(|member| !member.cannot_use_vote)
        };
        let is_useful = |winner: &PendingWinner| winner.nodes.iter().any(can_use_vote);
        view.changes_use_of_vote() && !self.votes.round.pending_winner().is_some_and(is_useful)
    }

    fn apply_rules(
        &mut self,
        now: Time,
        trigger: Trigger,
        view: View<'_>,
    ) -> Result<Verdict, ReportFault> {
        let votes = &mut self.votes;
        let verdict = match &mut self.rules {
            Rules::FfSplit => votes.judge_ffsplit(now, trigger, view),
            Rules::LastMan(last_man) => last_man.judge(votes, now, trigger, view),
            Rules::Test => Ok(test_algorithm::judge(trigger)),
        }?;
        votes
            .winner_lists
            .update(&verdict.finding, &votes.active, view);
        Ok(verdict)
    }

    /// Handles a reconnected node that has kept its vote.
    ///
    /// Call this before [`judge`](Self::judge), which then replies with an ACK.
    pub fn reclaim(&mut self, now: Time, node: NodeId, member: &Member) {
        if !self.votes.round.reclaim(now, node, member) {
            return;
        }
        self.votes.active.clone_from(member.membership.ids());
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.establish(node);
        }
    }

    /// See [`Round::expect_votes_until`](super::Round::expect_votes_until).
    pub fn expect_votes_until(&mut self, until: Time) {
        if self.rules != Rules::Test {
            self.votes.round.expect_votes_until(until);
        }
    }

    /// Handles a node's report that its last server was this one.
    pub const fn note_same_server(&mut self) {
        self.votes.round.note_same_server();
    }

    /// Handles a node's report that its last server was another one.
    ///
    /// Returns true if no partition gets the vote from now on, until all nodes are connected: see
    /// [`awaits_nodes`](Self::awaits_nodes).
    pub fn note_other_server(&mut self) -> bool {
        self.rules != Rules::Test && self.votes.round.note_other_server()
    }

    /// Whether no partition may have the vote, because a node may still get it from another server.
    pub fn awaits_nodes(&self) -> bool {
        self.votes.round.awaits_nodes()
    }

    /// Handles a node's confirmation of a pushed vote. Returns the votes that can be sent now.
    pub fn confirm(
        &mut self,
        now: Time,
        node: NodeId,
        seq: u32,
        stored: &Members,
    ) -> Vec<Announcement> {
        self.votes.round.confirm(now, node, seq, stored)
    }

    /// Removes expired votes of disconnected nodes. Returns the votes that can be sent now.
    ///
    /// Call this when the [`blocking_grant`](Self::blocking_grant) expires.
    pub fn expire_grants(&mut self, now: Time, stored: &Members) -> Vec<Announcement> {
        let announcements = self.votes.round.expire_grants(now, stored);
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.forget_absent(&mut self.votes, now, |id| stored.contains_key(&id));
        }
        announcements
    }

    /// Removes a disconnected node without a new decision.
    ///
    /// If several nodes disconnected together, call this for all but the last one. Call
    /// [`leave`](Self::leave) for the last one.
    pub fn forget(&mut self, node: NodeId, departure: Departure) {
        if let Rules::LastMan(last_man) = &mut self.rules {
            last_man.forget(&mut self.votes, node, departure);
        } else {
            self.votes.round.remove(node, departure);
        }
    }

    /// Removes a disconnected node and decides on the votes of the others. The node is the
    /// [subject](View::subject) of the view.
    ///
    /// Ignore the reply in the verdict.
    pub fn leave(&mut self, now: Time, view: View<'_>, departure: Departure) -> Verdict {
        self.forget(view.subject(), departure);
        self.decide(now, view)
    }

    /// Defers decisions until `until` while the ring in which `node` has the vote is split.
    ///
    /// Call this when the node returns after an outage. It does not prolong a wait that is running, so every wait ends with a
    /// decision.
    pub fn expect_merge(&mut self, now: Time, node: NodeId, until: Time) {
        // An expired wait stays until its deferred decision is made.
        self.votes
            .expected_merge
            .take_if(|merge| merge.has_expired(now) && merge.deadline().is_none());
        if self.votes.expected_merge.is_none() {
            let own = self
                .grants()
                .into_iter()
                .find(|(holder, _)| *holder == node);
            self.votes.expected_merge =
                own.map(|(_, grant)| Box::new(ExpectedMerge::new(grant, until)));
        }
        if let Some(merge) = &mut self.votes.expected_merge {
            merge.on_return(node);
        }
    }

    /// Returns when to call [`decide`](Self::decide), because a decision waits for a merge. `None` if none does.
    pub fn deferred_until(&self) -> Option<Time> {
        self.votes.expected_merge.as_ref()?.deadline()
    }

    /// Decides on the votes without a new report. Ignore the reply in the verdict.
    pub fn decide(&mut self, now: Time, view: View<'_>) -> Verdict {
        let verdict = match &mut self.rules {
            Rules::FfSplit => self.votes.decide_ffsplit(now, view),
            Rules::LastMan(last_man) => last_man.decide(&mut self.votes, now, view),
            Rules::Test => Verdict::only(Vote::NoChange),
        };
        self.votes
            .winner_lists
            .update(&verdict.finding, &self.votes.active, view);
        verdict
    }

    /// Returns the disconnected node whose vote must expire before the winning partition gets the
    /// vote, if any.
    pub fn blocking_grant(&self, now: Time) -> Option<BlockingGrant> {
        self.votes.round.blocking_grant(now)
    }

    /// Returns the nodes that may cast the vote: connected ones, then disconnected ones.
    ///
    /// Empty for the algorithm `test`, which does not track them.
    pub fn grants(&self) -> Vec<(NodeId, Grant)> {
        let round = &self.votes.round;
        let connected = round.grants().map(|(id, grant)| (id, grant.clone()));
        let disconnected = round
            .outstanding_grants()
            .iter()
            .map(|(&id, outstanding)| (id, outstanding.grant.clone()));
        connected.chain(disconnected).collect()
    }

    /// Returns when the vote expires that this node got over an earlier connection.
    pub fn grant_expiry(&self, node: NodeId) -> Option<Time> {
        let outstanding = self.votes.round.outstanding_grants().get(&node)?;
        if outstanding.is_unknown() {
            return None;
        }
        Some(outstanding.until.apart)
    }

    /// Returns the state to keep when all nodes are disconnected.
    pub fn vote_state(&self) -> VoteState {
        VoteState {
            active: self.votes.active.clone(),
            outstanding_grants: self.votes.round.outstanding_grants().clone(),
            unknown_until: None,
            known: self.votes.round.known(),
        }
    }
}
