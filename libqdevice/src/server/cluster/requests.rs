//! Requests and reports of admitted clients. [C: qnetd-client-msg-received.c]

use super::{Cluster, MAX_NODES};
use crate::base::{Change, Heuristics, Millis, NodeId, Quorate, Time, Trigger};
use crate::server::context::{Turn, VoteMessage};
use crate::server::{Notice, Refusal};
use crate::vote::guard::{Ballot, Farewell, GuardStore};
use crate::vote::{Member, View};
use crate::wire::{
    HeuristicsReport, LeaseUpdate, MsgType, NodeListKind, NodeListReport, Options, Plain, Relay,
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
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refusal> {
        let (ballot, kind) = match request {
            Request::NodeList(report) => self.on_node_list(node, report, guards, turn)?,
            Request::Vote(request) => self.on_ask_for_vote(node, request, turn)?,
            Request::Heuristics(report) => self.on_heuristics_change(node, report, turn)?,
            Request::Confirmation(reply) => return self.on_confirmation(node, reply, turn),
            Request::Relay(relay) => {
                self.on_relay(node, relay, guards, turn);
                return Ok(());
            }
        };
        if let Some(peer) = self.peer_of(node) {
            turn.send_vote(peer, ballot, kind);
        }
        Ok(())
    }

    pub(in crate::server) fn on_heartbeat_change(
        &mut self,
        now: Time,
        node: NodeId,
        heartbeat: Change<Millis>,
    ) {
        if let Some(expiry) = self.guard.expiry_mut(node) {
            expiry.on_heartbeat_change(now, heartbeat);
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
            session.farewells.is_ending |= options.lease == Some(LeaseUpdate::Ending);
            session.farewells.has_withdrawn |= options.lease == Some(LeaseUpdate::Goodbye);
        }
        let Some(expiry) = self.guard.expiry_mut(node) else {
            return;
        };
        if options.lease == Some(LeaseUpdate::Goodbye) {
            expiry.on_farewell(Farewell::Goodbye);
        } else if options.lease == Some(LeaseUpdate::Ending) {
            expiry.on_farewell(Farewell::Ending);
        }
    }

    fn on_node_list(
        &mut self,
        node: NodeId,
        mut report: NodeListReport,
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) -> Result<(Ballot, VoteMessage), Refusal> {
        let kind = required(report.kind, MsgType::NodeList, "node list type set")?;
        let seq = required(report.seq, MsgType::NodeList, "seq number set")?;
        if report.nodes.len() > MAX_NODES {
            return Err(Refusal::TooManyNodes);
        }
        self.note_last_server(report.lease, guards, turn);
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
                member.ring = required(report.ring, MsgType::NodeList, "ring id number set")?;
                member.membership = report.nodes.into();
                member.heuristics = report.heuristics;
                member.quorate = report.quorate.or(member.quorate);
                member.cannot_use_vote = cannot_use_vote;
                if report.lease == Some(LeaseUpdate::Kept)
                    && self.guard.on_kept_vote(turn.now, node, &member)
                {
                    self.judge.on_kept_vote(node, &member);
                }
                Trigger::Membership
            }
            NodeListKind::Quorum => {
                member.quorate = Some(required(report.quorate, MsgType::NodeList, "quorate set")?);
                member.cannot_use_vote = cannot_use_vote;
                Trigger::Quorum
            }
        };
        let ring_size = member.membership.ids().len();
        let ballot = self.judge_report(node, seq, trigger, member, turn)?;
        if let Some(expiry) = self.guard.expiry_mut(node) {
            expiry.on_ring(ring_size, report.ring_time);
            if kind == NodeListKind::Quorum {
                expiry.set_keeps_vote(report.lease == Some(LeaseUpdate::Kept));
            }
        }
        if let (NodeListKind::Membership, Some(session)) = (kind, self.sessions.get_mut(&node)) {
            session.shown.membership_heuristics = report.heuristics;
        }
        if let Some(absence) = report.absence.take() {
            if let Some(client) = self.client(node) {
                turn.tell(Notice::WasAbsent(client, absence));
            }
        }
        let delay = self.delay_after_start(node, turn.now);
        Ok((ballot, VoteMessage::NodeListReply { kind, delay }))
    }

    /// Returns how long the ACK for a node waits for grants that an earlier server process may have
    /// given.
    ///
    /// `None` if it does not, and for a C node.
    fn delay_after_start(&self, node: NodeId, now: Time) -> Option<Millis> {
        let blocking = self.blocking_grant?;
        let is_delayed = self.guard.holder(blocking.holder)?.grant.is_unknown()
            && self.guard.awaits_ack(node)
            && self.guard.expiry(node)?.is_leased();
        let millis = u32::try_from(blocking.until.since(now)).ok()?;
        is_delayed.then_some(Millis(millis))
    }

    /// Handles a node's statement about the server that it used before, if the report has one.
    fn note_last_server(
        &mut self,
        statement: Option<LeaseUpdate>,
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) {
        if statement == Some(LeaseUpdate::SameServer) {
            guards.on_same_server(&self.name, &mut self.guard);
        } else if statement == Some(LeaseUpdate::OtherServer)
            && guards.on_other_server(&self.name, &mut self.guard)
        {
            turn.tell(Notice::OtherServer(self.name.clone()));
        }
    }

    fn on_ask_for_vote(
        &mut self,
        node: NodeId,
        request: Plain,
        turn: &mut Turn<'_>,
    ) -> Result<(Ballot, VoteMessage), Refusal> {
        let seq = required(request.seq, MsgType::AskForVote, "seq number set")?;
        let member = self.stored_reports(node, MsgType::AskForVote)?;
        let ballot = self.judge_report(node, seq, Trigger::Question, member, turn)?;
        Ok((ballot, VoteMessage::AskForVoteReply))
    }

    fn on_confirmation(
        &mut self,
        node: NodeId,
        reply: Plain,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refusal> {
        let seq = required(reply.seq, MsgType::VoteInfoReply, "seq number set")?;
        if let Some(client) = self.client(node) {
            turn.tell(Notice::Confirmed { client, seq });
        }
        let mut ballots = Vec::new();
        if self.guard.on_confirmation(node, seq) {
            let view = View::of(&self.members, node);
            self.judge
                .on_confirmation(&mut self.guard.access(turn.now, view, &mut ballots));
        }
        self.release_votes((Trigger::Confirmed, node), ballots, turn);
        Ok(())
    }

    fn on_heuristics_change(
        &mut self,
        node: NodeId,
        report: HeuristicsReport,
        turn: &mut Turn<'_>,
    ) -> Result<(Ballot, VoteMessage), Refusal> {
        let seq = required(report.seq, MsgType::HeuristicsChange, "seq number set")?;
        if report.heuristics == Heuristics::Undefined {
            return Err(Refusal::Missing(
                MsgType::HeuristicsChange,
                "heuristics set",
            ));
        }
        let mut member = self.stored_reports(node, MsgType::HeuristicsChange)?;
        member.heuristics = report.heuristics;
        let ballot = self.judge_report(node, seq, Trigger::Heuristics, member, turn)?;
        if let Some(session) = self.sessions.get_mut(&node) {
            session.shown.regular_heuristics = report.heuristics;
        }
        Ok((
            ballot,
            VoteMessage::HeuristicsChangeReply(report.heuristics),
        ))
    }

    fn on_relay(&mut self, node: NodeId, relay: Relay, guards: &GuardStore, turn: &mut Turn<'_>) {
        if let Some(longest) = relay.heartbeat {
            guards.on_longest_heartbeat(turn.now, &mut self.guard, longest);
            self.update_blocking_grant(turn);
        }
        if let (Some(profile), Some(session)) = (relay.profile, self.sessions.get_mut(&node)) {
            session.profile = Some(Box::new(profile));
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

    /// Decides on the votes after a report, then stores the report. Returns the vote for the reply
    /// to request `seq`.
    ///
    /// # Errors
    ///
    /// The algorithm rejected the report. Nothing is stored.
    fn judge_report(
        &mut self,
        node: NodeId,
        seq: u32,
        trigger: Trigger,
        reported: Member,
        turn: &mut Turn<'_>,
    ) -> Result<Ballot, Refusal> {
        self.log_report(node, trigger, &reported, turn);
        let mut ballots = Vec::new();
        let view = View::with(&self.members, node, &reported);
        let verdict = self
            .judge
            .judge(
                trigger,
                &mut self.guard.access(turn.now, view, &mut ballots),
            )
            .map_err(Refusal::ReportFault)?;
        let reply = self.guard.reply(node, seq, reported.ring, verdict.reply);
        let vote = reply.vote();
        self.members.insert(node, Box::new(reported));
        self.apply_decision((trigger, node), Some(vote), verdict.finding, ballots, turn);
        let change = self.record_vote(node, vote);
        if let Some(client) = self.client(node) {
            turn.tell(Notice::Answered {
                client,
                vote,
                ring: reply.ring(),
                change,
            });
        }
        Ok(reply)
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

/// Returns an option that a message of this `kind` must have. `name` describes it in the log.
fn required<T>(option: Option<T>, kind: MsgType, name: &'static str) -> Result<T, Refusal> {
    option.ok_or(Refusal::Missing(kind, name))
}
