//! Messages after the server has accepted this node.
//!
//! [C: qdevice-net-msg-received.c, qdevice-net-echo-request-timer.c, qdevice-net-heuristics.c]

use super::casting::confirmation;
use super::event::Turn;
use super::phase::Phase;
use super::{Action, Client, Notice, Reason, SERVER_WITHOUT_ID};
use crate::base::{Heuristics, NodeList, Vote, VoteReason};
use crate::wire::{
    HeuristicsReport, LeaseUpdate, Message, MsgType, NodeListKind, NodeListReport, Options,
    ReplyErrorCode, ServerError, VoteReply,
};

impl Client {
    /// Applies a vote from the server, unless it is for an old ring.
    ///
    /// The server waits until each pushed vote is confirmed, even one for an old ring. A NACK for
    /// the current ring is confirmed only after votequorum has accepted the withdrawal.
    pub(super) fn on_vote(
        &mut self,
        message: MsgType,
        reply: VoteReply,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let is_pushed = message == MsgType::VoteInfo;
        let session = if is_pushed {
            // Accepts a vote that arrives before this node has sent its first report. The C client
            // disconnects.
            self.phase.session().ok_or(Reason::Unexpected(message))?
        } else {
            self.phase.running(message)?
        };
        let (reported, session_id) = (session.reported, session.server.id);
        let (Some(seq), Some(vote), Some(ring)) = (reply.seq, reply.vote, reply.ring) else {
            return Err(Reason::OptionMissing(message));
        };
        let has_no_id = session_id.is_none() && vote == Vote::Ack && self.relay.is_some();
        let id = reply.server_id.or(has_no_id.then_some(SERVER_WITHOUT_ID));
        if let Some(id) = id.filter(|id| self.last_server != Some(*id)) {
            self.last_server = Some(id);
            turn.act(Action::RememberServer(id));
        }
        if is_pushed {
            self.casting.drop_confirmation();
        }
        if ring == reported {
            self.apply_vote(vote, turn);
        } else {
            turn.tell(Notice::VoteForOldRing { vote, ring });
        }
        if is_pushed && ring == reported && vote == Vote::Nack {
            self.casting.confirm_withdrawal(seq, turn);
        } else if is_pushed {
            turn.send(confirmation(seq));
        }
        Ok(())
    }

    /// Applies a vote for the current ring.
    ///
    /// If this node has kept a vote from its last connection, only ACK and NACK replace it.
    fn apply_vote(&mut self, vote: Vote, turn: &mut Turn<'_>) {
        let decides = matches!(vote, Vote::Ack | Vote::Nack);
        if decides && self.kept_lease.take().is_some() {
            self.arm_lease();
        }
        if self.kept_lease.is_none() {
            self.update_vote(vote, reason_of(vote), turn);
        }
    }

    pub(super) fn on_set_option_reply(&mut self, options: Options) -> Result<(), Reason> {
        let session = self.phase.running(MsgType::SetOptionReply)?;
        if options.heartbeat.is_some() {
            session.lease.on_confirmed(options.seq);
            self.arm_lease();
        }
        Ok(())
    }

    /// Handles an error reported by the server.
    ///
    /// If the server rejects a new heartbeat, the old one stays. Any other error ends the
    /// connection.
    pub(super) fn on_server_error(
        &mut self,
        error: ServerError,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let code = error
            .error
            .ok_or(Reason::OptionMissing(MsgType::ServerError))?;
        if code == ReplyErrorCode::InvalidHeartbeatInterval.number()
            && (self.phase.session()).is_some_and(|session| session.lease.on_refused(error.seq))
        {
            turn.tell(Notice::HeartbeatRefused);
            self.arm_lease();
            return Ok(());
        }
        Err(Reason::ServerError(code))
    }

    /// Handles an echo reply. Renews the lease, and with it the vote in votequorum.
    pub(super) fn on_echo_reply(
        &mut self,
        seq: Option<u32>,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let seq = seq.ok_or(Reason::OptionMissing(MsgType::EchoReply))?;
        let session = self.phase.session().ok_or(Reason::UnexpectedEcho)?;
        let answered = session.lease.on_echo_reply(seq, turn.now);
        let millis = answered.ok_or(Reason::UnexpectedEcho)?;
        self.arm_lease();
        self.renew_cast(turn);
        self.shorten_heartbeat(millis, turn);
        Ok(())
    }

    /// Sends the first reports on a new connection, and waits for the server's vote.
    pub(super) fn report_all(&mut self, result: Heuristics, turn: &mut Turn<'_>) {
        let Phase::Accepted(session) = self.phase else {
            return;
        };
        self.phase = Phase::Running {
            session,
            since: turn.now,
        };
        self.losses.reset();
        self.history.connects += 1;
        turn.tell(Notice::Connected {
            host: self.config.host.clone(),
            port: self.config.port,
        });
        if session.server.keep_active_partition {
            let options = Options {
                seq: Some(self.last_seq.next()),
                keep_active_partition: Some(self.config.keep_active_partition),
                ..Options::default()
            };
            turn.send(Message::SetOption(options));
        }
        let last_server = self.last_server_to_report().and(session.server.id);
        let lease = last_server.map(|_| {
            if self.is_other_server(session.server) {
                LeaseUpdate::OtherServer
            } else {
                LeaseUpdate::SameServer
            }
        });
        self.report_config(NodeListKind::InitialConfig, lease, turn);
        let keeps_vote = session.server.lease && self.casting.has_vote();
        let lease = keeps_vote.then_some(LeaseUpdate::Kept);
        self.report_membership(result, lease, turn);
        self.send_quorum(turn);
        if !keeps_vote {
            self.update_vote(Vote::WaitForReply, VoteReason::ServerAwaited, turn);
        }
    }

    pub(super) fn send_config(&mut self, turn: &mut Turn<'_>) {
        self.report_config(NodeListKind::ChangedConfig, None, turn);
    }

    fn report_config(
        &mut self,
        kind: NodeListKind,
        lease: Option<LeaseUpdate>,
        turn: &mut Turn<'_>,
    ) {
        let nodes = self.config.nodes.clone();
        let report = NodeListReport {
            about: self.config.about.clone(),
            lease,
            ..NodeListReport::new(self.last_seq.next(), kind, nodes)
        };
        turn.send(Message::NodeList(report));
    }

    pub(super) fn send_membership(&mut self, heuristics: Heuristics, turn: &mut Turn<'_>) {
        self.report_membership(heuristics, None, turn);
    }

    fn report_membership(
        &mut self,
        heuristics: Heuristics,
        lease: Option<LeaseUpdate>,
        turn: &mut Turn<'_>,
    ) {
        let ring = self.membership.ring();
        if let Some(session) = self.phase.session() {
            if session.reported != ring {
                self.casting.confirm_on_new_ring(turn);
            }
            session.reported = ring;
        }
        let nodes = self.membership.nodes.ids().collect();
        let report = NodeListReport {
            heuristics,
            lease,
            ..NodeListReport::membership(self.last_seq.next(), ring, nodes)
        };
        turn.send(Message::NodeList(report));
    }

    /// Reports the quorum state and its node list to the server. The list omits the device (node id 0).
    pub(super) fn send_quorum(&mut self, turn: &mut Turn<'_>) {
        let nodes = self
            .membership
            .quorum_nodes
            .0
            .iter()
            .filter(|node| node.id.0 != 0);
        let nodes = NodeList(nodes.copied().collect());
        let knows_leases = (self.phase.session()).is_some_and(|session| session.server.lease);
        let keeps_vote = knows_leases && self.vote_when_disconnected() == Vote::NoChange;
        let report = NodeListReport {
            quorate: Some(self.membership.quorate),
            lease: keeps_vote.then_some(LeaseUpdate::Kept),
            ..NodeListReport::new(self.last_seq.next(), NodeListKind::Quorum, nodes)
        };
        turn.send(Message::NodeList(report));
    }

    pub(super) fn send_heuristics(&mut self, heuristics: Heuristics, turn: &mut Turn<'_>) {
        let seq = Some(self.last_seq.next());
        turn.send(Message::HeuristicsChange(HeuristicsReport {
            seq,
            heuristics,
        }));
    }
}

/// Returns the reason recorded for a vote of the server.
const fn reason_of(vote: Vote) -> VoteReason {
    match vote {
        Vote::Ack | Vote::Nack => VoteReason::ServerDecision,
        Vote::AskLater | Vote::WaitForReply | Vote::NoChange => VoteReason::ServerAwaited,
    }
}
