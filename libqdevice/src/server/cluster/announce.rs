//! Sending the decisions of the algorithm to the nodes, and recording them.

use super::Cluster;
use crate::base::{Algorithm, NodeId, Time, Trigger, Vote, VoteReason};
use crate::server::diagnostics::Entry;
use crate::server::turn::Turn;
use crate::server::{Notice, VoteChange};
use crate::vote::{Announcement, BlockingGrant, Finding, Verdict, View};
use crate::wire::{Message, VoteReply};

impl Cluster {
    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub(in crate::server) fn deadline(&self) -> Option<Time> {
        // A deferred decision has no winner yet, so at most one of the two exists.
        let handover = self.blocking_grant.map(|grant| grant.until);
        self.judge.deferred_until().or(handover)
    }

    /// Decides after the wait for a merge has expired, or sends the votes that the grant of a disconnected node has delayed.
    pub(in crate::server) fn handle_timeout(&mut self, turn: &mut Turn<'_>) {
        if let (Some(_), Some((&node, member))) =
            (self.judge.deferred_until(), self.members.first_key_value())
        {
            let verdict = self
                .judge
                .decide(turn.now, View::with(&self.members, node, member));
            self.apply_verdict((Trigger::Time, node), None, verdict, turn);
        } else if let Some(expired) = self.blocking_grant {
            let announcements = self.judge.expire_grants(turn.now, &self.members);
            self.release_votes((Trigger::Time, expired.holder), &announcements, turn);
        }
    }

    /// Records and logs a decision, then pushes its votes to the nodes.
    ///
    /// The caller sends `reply`, the vote for the node whose report led to the decision.
    pub(super) fn apply_verdict(
        &mut self,
        trigger: (Trigger, NodeId),
        reply: Option<Vote>,
        verdict: Verdict,
        turn: &mut Turn<'_>,
    ) {
        if let Some(vote) = reply {
            self.history.count_vote(vote);
        }
        if verdict.finding != Finding::NotJudged || !verdict.announce.is_empty() {
            let entry = Entry {
                trigger,
                members: &self.members,
                finding: &verdict.finding,
                reply,
                announced: &verdict.announce,
            };
            turn.history.record_decision(&mut self.history, &entry);
        }
        self.log_finding(verdict.finding, turn);
        self.announce(&verdict.announce, turn);
    }

    /// Records and sends votes that had to wait for a confirmation or for a disconnected node.
    pub(super) fn release_votes(
        &mut self,
        trigger: (Trigger, NodeId),
        announced: &[Announcement],
        turn: &mut Turn<'_>,
    ) {
        if !announced.is_empty() {
            let entry = Entry {
                trigger,
                members: &self.members,
                finding: &self.finding,
                reply: None,
                announced,
            };
            turn.history.record_decision(&mut self.history, &entry);
        }
        self.announce(announced, turn);
    }

    /// Pushes votes to the nodes, and notes which disconnected node delays the others.
    fn announce(&mut self, announcements: &[Announcement], turn: &mut Turn<'_>) {
        for &Announcement {
            to,
            seq,
            vote,
            ring,
        } in announcements
        {
            let change = self.record_vote(to, vote);
            let (Some(session), Some(client)) = (self.sessions.get(&to), self.client(to)) else {
                continue;
            };
            self.history.count_vote(vote);
            turn.tell(Notice::Announced {
                client,
                seq,
                vote,
                ring,
                change,
            });
            // The id tells the node that this server arbitrates its cluster.
            let server_id = if self.judge.awaits_nodes() {
                None
            } else {
                session.server_id
            };
            let info = VoteReply {
                seq: Some(seq),
                vote: Some(vote),
                ring: Some(ring),
                server_id,
            };
            turn.send(session.peer, Message::VoteInfo(info));
        }
        self.update_blocking_grant(turn);
    }

    /// Updates the time at which waiting votes can be sent, and logs a new delay.
    pub(super) fn update_blocking_grant(&mut self, turn: &mut Turn<'_>) {
        let blocking_grant = self.judge.blocking_grant(turn.now);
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
