//! Sending the decisions of the algorithm to the nodes, and recording them.

use super::Cluster;
use crate::base::{Algorithm, NodeId, Time, Trigger, Vote, VoteReason};
use crate::report::Told;
use crate::server::context::{Turn, VoteMessage};
use crate::server::diagnostics::Entry;
use crate::server::{Notice, VoteChange};
use crate::vote::guard::{Ballot, BlockingGrant};
use crate::vote::{Finding, View};

impl Cluster {
    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub(in crate::server) fn deadline(&self) -> Option<Time> {
        // A deferred decision has no winner yet, so at most one of the two exists.
        let handover = self.blocking_grant.map(|grant| grant.until);
        self.judge.deferred_until().or(handover)
    }

    /// Decides after the wait for a merge has expired, or sends the votes that the grant of a
    /// disconnected node has delayed.
    pub(in crate::server) fn handle_timeout(&mut self, turn: &mut Turn<'_>) {
        if let (Some(_), Some(&node)) = (self.judge.deferred_until(), self.members.keys().next()) {
            self.decide((Trigger::Time, node), turn);
        } else if let Some(BlockingGrant { holder, .. }) = self.blocking_grant {
            let mut ballots = Vec::new();
            let view = View::of(&self.members, holder);
            self.judge
                .on_expiry(&mut self.guard.access(turn.now, view, &mut ballots));
            self.release_votes((Trigger::Time, holder), ballots, turn);
        }
    }

    /// Decides on the stored reports. `trigger` is the reason and its node, for the history.
    pub(in crate::server) fn decide(&mut self, trigger: (Trigger, NodeId), turn: &mut Turn<'_>) {
        let mut ballots = Vec::new();
        let view = View::of(&self.members, trigger.1);
        let verdict = self
            .judge
            .decide(&mut self.guard.access(turn.now, view, &mut ballots));
        if !self.members.is_empty() {
            self.apply_decision(trigger, None, verdict.finding, ballots, turn);
        }
    }

    /// Records and logs a decision, then pushes its votes to the nodes.
    ///
    /// The caller sends `reply`, the vote for the node whose report led to the decision.
    pub(super) fn apply_decision(
        &mut self,
        trigger: (Trigger, NodeId),
        reply: Option<Vote>,
        finding: Finding,
        ballots: Vec<Ballot>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(vote) = reply {
            self.history.count_vote(vote);
        }
        // Only a decision pushes votes.
        if finding != Finding::NotJudged {
            let entry = Entry {
                trigger,
                members: &self.members,
                finding: &finding,
                reply,
                told: &told(&ballots),
            };
            turn.history.record_decision(&mut self.history, &entry);
        }
        self.log_finding(finding, turn);
        self.announce(ballots, turn);
    }

    /// Records and sends votes that had to wait for a confirmation or for a disconnected node.
    pub(super) fn release_votes(
        &mut self,
        trigger: (Trigger, NodeId),
        ballots: Vec<Ballot>,
        turn: &mut Turn<'_>,
    ) {
        if !ballots.is_empty() {
            let entry = Entry {
                trigger,
                members: &self.members,
                finding: &self.finding,
                reply: None,
                told: &told(&ballots),
            };
            turn.history.record_decision(&mut self.history, &entry);
        }
        self.announce(ballots, turn);
    }

    /// Pushes votes to the nodes, and notes which disconnected node delays the others.
    fn announce(&mut self, ballots: Vec<Ballot>, turn: &mut Turn<'_>) {
        for ballot in ballots {
            let node = ballot.to();
            let change = self.record_vote(node, ballot.vote());
            let (Some(session), Some(client)) = (self.sessions.get(&node), self.client(node))
            else {
                continue;
            };
            self.history.count_vote(ballot.vote());
            turn.tell(Notice::Announced {
                client,
                seq: ballot.seq(),
                vote: ballot.vote(),
                ring: ballot.ring(),
                change,
            });
            // The id tells the node that this server arbitrates its cluster.
            let server_id = if self.guard.awaits_nodes() {
                None
            } else {
                session.server_id
            };
            turn.send_vote(session.peer, ballot, VoteMessage::VoteInfo { server_id });
        }
        self.update_blocking_grant(turn);
    }

    /// Updates the time at which waiting votes can be sent, and logs a new delay.
    pub(super) fn update_blocking_grant(&mut self, turn: &mut Turn<'_>) {
        let blocking_grant = self.guard.blocking_grant(turn.now);
        if self.blocking_grant == blocking_grant {
            return;
        }
        self.blocking_grant = blocking_grant;
        if let Some(BlockingGrant { holder, until }) = blocking_grant {
            turn.tell(Notice::HandoverDelayed {
                cluster: self.name.clone(),
                holder,
                names: self.names.clone(),
                millis: until.since(turn.now),
            });
        }
    }

    fn log_finding(&mut self, finding: Finding, turn: &mut Turn<'_>) {
        *self.is_unsettled = finding == Finding::Unsettled;
        let changed = match finding {
            Finding::NotJudged => return,
            Finding::Unsettled => false,
            Finding::Nobody | Finding::Partition { .. } => self.finding != finding,
        };
        if changed {
            self.finding = finding.clone();
        }
        turn.tell(Notice::Judged {
            cluster: self.name.clone(),
            finding,
            names: self.names.clone(),
            changed,
        });
    }

    /// Records a vote sent to a node. Returns the change if its last vote was another one.
    pub(super) fn record_vote(&mut self, node: NodeId, vote: Vote) -> Option<VoteChange> {
        let votes = &mut self.sessions.get_mut(&node)?.shown.votes;
        let old = votes.current;
        votes.record(vote);
        if vote == Vote::NoChange || old == Some(vote) {
            return None;
        }
        let finding = if *self.is_unsettled {
            &Finding::Unsettled
        } else {
            &self.finding
        };
        let without_decision = match self.algorithm {
            Algorithm::Test => VoteReason::Test,
            Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms => VoteReason::Unsettled,
        };
        Some(VoteChange {
            old,
            new: Some(vote),
            reason: finding.vote_reason().unwrap_or(without_decision),
            winners: finding.nodes(),
        })
    }
}

/// Converts pushed votes for the history.
fn told(ballots: &[Ballot]) -> Vec<Told> {
    let told = ballots.iter().map(|ballot| Told {
        node: ballot.to(),
        vote: ballot.vote(),
        ring: ballot.ring(),
    });
    told.collect()
}
