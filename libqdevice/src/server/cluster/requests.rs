//! Requests and reports of admitted clients. [C: qnetd-client-msg-received.c]

use super::{Cluster, MAX_NODES};
use crate::base::{
    Change, Heuristics, Millis, NodeId, Quorate, RingId, Time, Trigger, Vote, vote_times,
};
use crate::server::outstanding_votes::OutstandingVotes;
use crate::server::turn::Turn;
use crate::server::{Notice, Refusal};
use crate::vote::{Member, View};
use crate::wire::{
    HeuristicsReply, HeuristicsReport, LeaseUpdate, Message, MsgType, NodeListKind, NodeListReply,
    NodeListReport, Options, Plain, Relay, VoteReply,
};

/// Message of a node that concerns its cluster.
#[derive(Debug)]
pub(in crate::server) enum Request {
    NodeList(NodeListReport),
    /// The node asks for its vote.
    Vote(Plain),
    /// The node confirms a pushed vote.
    Confirmation(Plain),
    Heuristics(HeuristicsReport),
    Relay(Relay),
}

impl Cluster {
    /// Handles the message of a connected node.
    ///
    /// # Errors
    ///
    /// The message needs an error reply.
    pub(in crate::server) fn on_request(
        &mut self,
        node: NodeId,
        request: Request,
        outstanding_votes: &mut OutstandingVotes,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refusal> {
        let reply = match request {
            Request::NodeList(report) => {
                self.on_node_list(node, report, outstanding_votes, turn)?
            }
            Request::Vote(request) => self.on_ask_for_vote(node, request, turn)?,
            Request::Heuristics(report) => self.on_heuristics_change(node, report, turn)?,
            Request::Confirmation(reply) => return self.on_confirmation(node, reply, turn),
            Request::Relay(relay) => {
                self.on_relay(node, relay, outstanding_votes, turn);
                return Ok(());
            }
        };
        if let Some(peer) = self.peer_of(node) {
            turn.send(peer, reply);
        }
        Ok(())
    }

    pub(in crate::server) fn on_heartbeat_change(
        &mut self,
        now: Time,
        node: NodeId,
        heartbeat: Change<Millis>,
    ) {
        if let Some(session) = self.sessions.get_mut(&node) {
            session.vote_expiry.on_heartbeat_change(now, heartbeat);
        }
    }

    /// Applies the options of a node, except for its heartbeat.
    pub(in crate::server) fn on_options(&mut self, node: NodeId, options: &Options) {
        if let (Some(keep), Some(member)) =
            (options.keep_active_partition, self.members.get_mut(&node))
        {
            member.keep_active_partition = keep;
        }
        if let Some(session) = self.sessions.get_mut(&node) {
            session.vote_expiry.on_statement(options.lease);
        }
    }

    fn on_node_list(
        &mut self,
        node: NodeId,
        report: NodeListReport,
        outstanding_votes: &mut OutstandingVotes,
        turn: &mut Turn<'_>,
    ) -> Result<Message, Refusal> {
        let missing = |option| Refusal::Missing(MsgType::NodeList, option);
        let kind = report.kind.ok_or(missing("node list type set"))?;
        let seq = report.seq.ok_or(missing("seq number set"))?;
        if report.nodes.len() > MAX_NODES {
            return Err(Refusal::TooManyNodes);
        }
        self.note_last_server(report.lease, outstanding_votes, turn);
        let mut member = self.stored_reports(node, MsgType::NodeList)?;
        let cannot_use_vote = report.lease == Some(LeaseUpdate::CannotUse);
        let trigger = match kind {
            NodeListKind::InitialConfig | NodeListKind::ChangedConfig => {
                member.config = report.nodes.into();
                member.config_version = report.about.configuration_version;
                *member.about = report.about;
                Trigger::Config
            }
            NodeListKind::Membership => {
                member.ring = report.ring.ok_or(missing("ring id number set"))?;
                member.membership = report.nodes.into();
                member.heuristics = report.heuristics;
                member.quorate = report.quorate.or(member.quorate);
                member.cannot_use_vote = cannot_use_vote;
                if report.lease == Some(LeaseUpdate::Kept) && member.membership.contains(node) {
                    self.judge.reclaim(turn.now, node, &member);
                }
                Trigger::Membership
            }
            NodeListKind::Quorum => {
                member.quorate = Some(report.quorate.ok_or(missing("quorate set"))?);
                member.cannot_use_vote = cannot_use_vote;
                Trigger::Quorum
            }
        };
        let ring_size = member.membership.ids().len();
        let (vote, ring) = self.judge_report(node, trigger, member, turn)?;
        if let Some(session) = self.sessions.get_mut(&node) {
            session.vote_expiry.on_ring(ring_size, report.ring_time);
            match kind {
                NodeListKind::InitialConfig | NodeListKind::ChangedConfig => {}
                NodeListKind::Membership => session.shown.membership_heuristics = report.heuristics,
                NodeListKind::Quorum => session.vote_expiry.on_quorum_report(report.lease),
            }
        }
        Ok(Message::NodeListReply(NodeListReply {
            seq: Some(seq),
            kind: Some(kind),
            ring: Some(ring),
            vote: Some(vote),
        }))
    }

    /// Handles a node's statement about the server that it used before, if the report has one.
    fn note_last_server(
        &mut self,
        statement: Option<LeaseUpdate>,
        outstanding_votes: &mut OutstandingVotes,
        turn: &mut Turn<'_>,
    ) {
        let counts_this_server = if statement == Some(LeaseUpdate::SameServer) {
            outstanding_votes.end_take_over(&self.name);
            true
        } else if statement == Some(LeaseUpdate::OtherServer) {
            outstanding_votes.is_taken_over(&self.name)
        } else {
            return;
        };
        if counts_this_server {
            self.judge.note_same_server();
        } else if self.judge.note_other_server() {
            turn.tell(Notice::OtherServer(self.name.clone()));
        }
    }

    fn on_ask_for_vote(
        &mut self,
        node: NodeId,
        request: Plain,
        turn: &mut Turn<'_>,
    ) -> Result<Message, Refusal> {
        let seq = request
            .seq
            .ok_or(Refusal::Missing(MsgType::AskForVote, "seq number set"))?;
        let member = self.stored_reports(node, MsgType::AskForVote)?;
        let (vote, ring) = self.judge_report(node, Trigger::Question, member, turn)?;
        Ok(Message::AskForVoteReply(VoteReply {
            seq: Some(seq),
            vote: Some(vote),
            ring: Some(ring),
            server_id: None,
        }))
    }

    fn on_confirmation(
        &mut self,
        node: NodeId,
        reply: Plain,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refusal> {
        let seq = reply
            .seq
            .ok_or(Refusal::Missing(MsgType::VoteInfoReply, "seq number set"))?;
        if let Some(client) = self.client(node) {
            turn.tell(Notice::Confirmed { client, seq });
        }
        let announcements = self.judge.confirm(turn.now, node, seq, &self.members);
        self.release_votes((Trigger::Confirmed, node), &announcements, turn);
        Ok(())
    }

    fn on_heuristics_change(
        &mut self,
        node: NodeId,
        report: HeuristicsReport,
        turn: &mut Turn<'_>,
    ) -> Result<Message, Refusal> {
        let missing = |option| Refusal::Missing(MsgType::HeuristicsChange, option);
        let seq = report.seq.ok_or(missing("seq number set"))?;
        if report.heuristics == Heuristics::Undefined {
            return Err(missing("heuristics set"));
        }
        let mut member = self.stored_reports(node, MsgType::HeuristicsChange)?;
        member.heuristics = report.heuristics;
        let (vote, ring) = self.judge_report(node, Trigger::Heuristics, member, turn)?;
        if let Some(session) = self.sessions.get_mut(&node) {
            session.shown.regular_heuristics = report.heuristics;
        }
        Ok(Message::HeuristicsChangeReply(HeuristicsReply {
            seq: Some(seq),
            vote: Some(vote),
            ring: Some(ring),
            heuristics: report.heuristics,
        }))
    }

    fn on_relay(
        &mut self,
        node: NodeId,
        relay: Relay,
        outstanding_votes: &OutstandingVotes,
        turn: &mut Turn<'_>,
    ) {
        // Another node has a longer heartbeat. Its vote from an earlier server process lasts longer than this node's.
        if let (Some(longest), Some(since)) = (relay.heartbeat, outstanding_votes.unknown_votes()) {
            let heartbeat = longest.min(turn.config.settings.heartbeat_interval_max);
            let until = since.after(vote_times::running_c(heartbeat));
            if until > turn.now {
                self.judge.expect_votes_until(until);
                self.update_blocking_grant(turn);
            }
        }
        if let Some(text) = relay.text {
            self.relay.on_text(node, &text, turn);
        }
    }

    /// Returns a copy of the reports of the node that has sent a message of this `kind`.
    fn stored_reports(&self, node: NodeId, kind: MsgType) -> Result<Member, Refusal> {
        let member = self.members.get(&node).ok_or(Refusal::BeforeInit(kind))?;
        Ok(Member::clone(member))
    }

    /// Decides on the votes after a report, then stores the report. Returns the vote and ring for the reply.
    ///
    /// # Errors
    ///
    /// The algorithm rejected the report. Nothing is stored.
    fn judge_report(
        &mut self,
        node: NodeId,
        trigger: Trigger,
        reported: Member,
        turn: &mut Turn<'_>,
    ) -> Result<(Vote, RingId), Refusal> {
        self.log_report(node, trigger, &reported, turn);
        let view = View::with(&self.members, node, &reported);
        let verdict = self
            .judge
            .judge(turn.now, trigger, view)
            .map_err(Refusal::ReportFault)?;
        let (vote, ring) = (verdict.reply, reported.ring);
        self.members.insert(node, Box::new(reported));
        self.apply_verdict((trigger, node), Some(vote), verdict, turn);
        let change = self.record_vote(node, vote);
        if let Some(client) = self.client(node) {
            turn.tell(Notice::Answered {
                client,
                vote,
                ring,
                change,
            });
        }
        Ok((vote, ring))
    }

    fn log_report(&self, node: NodeId, trigger: Trigger, new: &Member, turn: &mut Turn<'_>) {
        let (Some(client), Some(old)) = (self.client(node), self.members.get(&node)) else {
            return;
        };
        let lists = if trigger == Trigger::Config {
            Some((&old.config, &new.config))
        } else if trigger == Trigger::Membership {
            Some((&old.membership, &new.membership))
        } else {
            None
        };
        let (nodes, has_news) = match lists {
            Some((old_list, new_list)) => (
                new_list.list().ids().collect(),
                old_list.ids() != new_list.ids()
                    || old.ring != new.ring
                    || *old.about != *new.about,
            ),
            None => (Vec::new(), false),
        };
        turn.tell(Notice::Reported {
            client,
            trigger,
            ring: new.ring,
            heuristics: Change {
                old: old.heuristics,
                new: new.heuristics,
            },
            quorate: Change {
                old: old.quorate.unwrap_or(Quorate::No),
                new: new.quorate.unwrap_or(Quorate::No),
            },
            has_news,
            about: (*new.about).clone(),
            nodes,
        });
    }
}
