//! Messages after the server has accepted this node: reports, votes and heartbeats.
//!
//! The heartbeat has three lengths:
//! - Short while the cluster is quorate without the device. An isolated node is then detected
//!   sooner. By default it is not shorter, because an outage beyond the lease stops the service.
//! - Normal, as in C, while quorum may depend on the vote. Short network failures then do not cost
//!   the vote.
//! - Slow instead of normal, while the replies of the server come too late for a poll. See
//!   [`Pace`].
//!
//! [C: qdevice-net-msg-received.c, qdevice-net-echo-request-timer.c, qdevice-net-heuristics.c]

use super::pace::Pace;
use crate::base::{
    Absence, Diagnostic, Heuristics, Millis, NodeList, NodeProfile, Protection, RingId,
    ServerIdentity, Time, Vote,
};
use crate::client::call::context::Turn;
use crate::client::config::ClientConfig;
use crate::client::diagnostics::notice::Notice;
use crate::client::guard::{Lease, Report};
use crate::client::local::Local;
use crate::client::reason::{LinkFault, Reason};
use crate::wire::{
    HeuristicsReport, LeaseUpdate, Message, MsgType, NodeListKind, NodeListReport, Options, Relay,
    ReplyErrorCode, ServerError,
};

/// A connection on which the server has accepted this node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::client) struct Session {
    server: Features,
    pace: Pace,
    seq: LastSeq,
    /// Last reported profile.
    profile: NodeProfile,
    /// Last reported result of the heuristics.
    heuristics: Heuristics,
    /// Time of the first reports. `None` while they wait for the heuristics. Afterwards the node
    /// reports every change.
    running_since: Option<Time>,
    /// When the server expects to end the wait after its start.
    waits_until: Diagnostic<Option<Time>>,
}

/// Result of the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the features are independent of one another"
)]
pub(in crate::client) struct Features {
    pub(in crate::client) protection: Protection,
    pub(super) heuristics: bool,
    pub(in crate::client) keep_active_partition: bool,
    /// Whether the server waits for the end of a lease ([`LeaseUpdate`]).
    pub(in crate::client) lease: bool,
    /// Whether node and server support [`Relay`].
    pub(in crate::client) relay: bool,
    /// Id in the reply to INIT.
    pub(in crate::client) id: ServerIdentity,
    /// Random number of the server process, if it has one.
    pub(in crate::client) run: Option<u64>,
    /// Identity that the certificate of the server shows. A C server does not send it.
    pub(in crate::client) certified: ServerIdentity,
}

/// Event of a connection that matters beyond it.
pub(in crate::client) enum News {
    /// All addresses of the server have failed.
    ConnectFailed(LinkFault),
    /// The server has accepted this node. The first reports need a result of the heuristics.
    Accepted,
    /// The server has refused this node. If that is because it knows the node already, this is the
    /// number of its process.
    Refused {
        duplicate_at: Option<u64>,
    },
    /// A vote for the reported ring, and the id of a server that arbitrates the cluster.
    Vote {
        vote: Vote,
        is_pushed: bool,
        /// Whether the node held a grant of this server before.
        had_grant: bool,
        id: Option<u64>,
    },
    /// An echo reply has renewed the lease.
    Echo,
    Relay(Relay),
}

impl Session {
    pub(super) fn new(
        server: Features,
        pace: Pace,
        seq: LastSeq,
        profile: NodeProfile,
        turn: &mut Turn<'_>,
    ) -> Self {
        let longest = turn.local.agreed.map(|agreed| agreed.longest_heartbeat);
        if server.relay && longest > Some(turn.local.config.heartbeat) {
            // First, because a restarted server must not decide before it knows this.
            turn.send(Message::Relay(Relay {
                heartbeat: longest,
                ..Relay::default()
            }));
        }
        let mut session = Self {
            server,
            pace,
            seq,
            profile,
            heuristics: Heuristics::Undefined,
            running_since: None,
            waits_until: Diagnostic::default(),
        };
        // The timeout may have grown meanwhile, or the handshake has shown that the link is slow.
        session.lengthen_heartbeat(turn);
        session
    }

    pub(in crate::client) const fn server(&self) -> Features {
        self.server
    }

    pub(in crate::client) const fn running_since(&self) -> Option<Time> {
        self.running_since
    }

    pub(in crate::client) fn waits_until(&self) -> Option<Time> {
        *self.waits_until
    }

    /// Returns the steady round trip in milliseconds, and the longest one with which the node can
    /// cast the vote.
    pub(in crate::client) fn round_trip(&self, config: &ClientConfig) -> (u64, Millis) {
        (self.pace.round_trip(), self.pace.limit(config))
    }

    pub(super) const fn last_seq(&self) -> LastSeq {
        self.seq
    }

    /// Handles a message. Rejects those that only a node may send.
    pub(super) fn on_message(
        &mut self,
        message: Message,
        turn: &mut Turn<'_>,
    ) -> Result<Option<News>, Reason> {
        let kind = message.msg_type();
        let seq = message.seq();
        let is_running = self.running_since.is_some();
        let (vote, ring, id) = match message {
            Message::Relay(relay) if self.server.relay => return Ok(Some(News::Relay(relay))),
            Message::EchoReply(_) => return self.on_echo_reply(seq, turn),
            Message::ServerError(error) => return self.on_error(error, turn),
            Message::SetOptionReply(options) => {
                turn.guard
                    .on_heartbeat_accepted(turn.server, options.heartbeat.and(seq));
                return Ok(None);
            }
            // Accepts a vote that arrives before this node has sent its first report. The C client
            // disconnects.
            Message::VoteInfo(info) => (info.vote, info.ring, info.server_id),
            Message::AskForVoteReply(reply) if is_running => {
                (reply.vote, reply.ring, reply.server_id)
            }
            // The next two replies are incomplete without a list kind or a heuristics result.
            Message::NodeListReply(reply) if is_running => {
                if reply.kind == Some(NodeListKind::Membership) {
                    turn.guard.on_report_answered(turn.server);
                }
                *self.waits_until = reply.delay.map(|delay| turn.now.after(delay));
                let undecided = matches!(reply.vote, Some(Vote::WaitForReply | Vote::AskLater));
                // The server decides once all nodes have the same configuration. In a split cluster
                // that may never happen, so the old vote stays. The C client stops casting it.
                let stays = reply.kind == Some(NodeListKind::ChangedConfig) && undecided;
                let vote = match reply.kind {
                    None => None,
                    Some(_) if stays => Some(Vote::NoChange),
                    Some(_) => reply.vote,
                };
                (vote, reply.ring, None)
            }
            Message::HeuristicsChangeReply(reply) if is_running => {
                let is_complete = reply.heuristics != Heuristics::Undefined;
                let vote = if is_complete { reply.vote } else { None };
                (vote, reply.ring, None)
            }
            Message::PreInit(_)
            | Message::PreInitReply(_)
            | Message::StartTls(_)
            | Message::Init(_)
            | Message::InitReply(_)
            | Message::SetOption(_)
            | Message::EchoRequest(_)
            | Message::NodeList(_)
            | Message::NodeListReply(_)
            | Message::AskForVote(_)
            | Message::AskForVoteReply(_)
            | Message::VoteInfoReply(_)
            | Message::HeuristicsChange(_)
            | Message::HeuristicsChangeReply(_)
            | Message::Relay(_) => return Err(Reason::Unexpected(kind)),
        };
        let (Some(seq), Some(vote), Some(ring)) = (seq, vote, ring) else {
            return Err(Reason::OptionMissing(kind));
        };
        let is_pushed = kind == MsgType::VoteInfo;
        let had_grant = turn.grant().is_held();
        let sent = vote;
        let vote = self.current_vote(vote, ring, turn);
        // The guard must know of every NACK that it confirms.
        let pushed = if sent == Vote::Nack { sent } else { vote };
        if !is_pushed {
            turn.guard.on_reply(turn.server, vote, ring);
        } else if let Some(confirmation) = turn.guard.on_push(turn.server, pushed, ring, seq) {
            turn.output.add_permitted(confirmation);
        }
        Ok(Some(News::Vote {
            vote,
            is_pushed,
            had_grant,
            id,
        }))
    }

    /// Returns the vote, or [`Vote::NoChange`] if it is for an old ring.
    fn current_vote(&self, vote: Vote, ring: RingId, turn: &mut Turn<'_>) -> Vote {
        // Before the first reports, the membership may have changed since INIT. The confirmation of
        // a NACK still ends a kept grant.
        let is_overtaken = self.running_since.is_none()
            && ring != turn.local.membership.ring()
            && vote != Vote::Nack;
        if turn.grant().is_reported(ring) && !is_overtaken {
            return vote;
        }
        turn.tell(Notice::VoteForOldRing { vote, ring });
        Vote::NoChange
    }

    /// Keeps the old heartbeat if the server rejects a new one. Any other error ends the
    /// connection.
    fn on_error(
        &mut self,
        error: ServerError,
        turn: &mut Turn<'_>,
    ) -> Result<Option<News>, Reason> {
        let invalid = ReplyErrorCode::InvalidHeartbeatInterval.number();
        let usual = turn.local.config.heartbeat;
        let Some(lease) = turn.grant().connection_lease() else {
            return Err(server_error(error));
        };
        let is_slow = lease.announced() > usual;
        if error.error != Some(invalid) || !turn.guard.on_heartbeat_refused(turn.server, error.seq)
        {
            return Err(server_error(error));
        }
        if is_slow {
            self.pace.on_refused();
            turn.tell(Notice::SlowHeartbeatRefused);
            // The usual heartbeat may have grown too.
            self.lengthen_heartbeat(turn);
        } else if lease.announced() == usual {
            turn.tell(Notice::UsualHeartbeatRefused(usual));
        } else {
            turn.tell(Notice::HeartbeatRefused);
        }
        Ok(None)
    }

    /// Renews the lease, and adapts the heartbeat. At another time, a shorter lease could expire at
    /// once.
    fn on_echo_reply(
        &mut self,
        seq: Option<u32>,
        turn: &mut Turn<'_>,
    ) -> Result<Option<News>, Reason> {
        let seq = seq.ok_or(Reason::OptionMissing(MsgType::EchoReply))?;
        let now = turn.now;
        let round_trip = turn.guard.on_echo_reply(turn.server, seq, now);
        let (Some(round_trip), Some(lease)) = (round_trip, turn.grant().connection_lease()) else {
            return Err(Reason::UnexpectedEcho);
        };
        self.pace.on_reply(round_trip, now, &turn.local.config);
        if let Some(heartbeat) = self.heartbeat_after_echo(&lease, round_trip, turn.local) {
            self.announce(heartbeat, turn);
        }
        Ok(Some(News::Echo))
    }

    /// Returns the heartbeat that suits the cluster and the round trip. `None` if the current one
    /// must stay.
    fn heartbeat_after_echo(
        &self,
        lease: &Lease,
        round_trip: u64,
        local: &Local,
    ) -> Option<Millis> {
        if lease.is_changing() {
            return None;
        }
        let config = &local.config;
        let may_shorten = self.running_since.is_some()
            && lease.may_shorten()
            && local.is_quorate_without_device();
        let announced = lease.announced();
        match config.short_heartbeat {
            Some(short) if may_shorten && round_trip <= u64::from(short.0) / 4 => Some(short),
            // One late reply does not end the short heartbeat.
            Some(_) if announced < config.heartbeat && !self.pace.is_slow() => None,
            // The server has refused the heartbeat of a longer timeout. The next change of the
            // cluster asks again.
            None if announced < config.heartbeat && !may_shorten => None,
            Some(_) | None => Some(self.pace.heartbeat(config)),
        }
    }

    /// Ends the short heartbeat if quorum may depend on the device's vote.
    ///
    /// Call this before reporting a membership, because the server uses the heartbeat for its
    /// decision.
    pub(super) fn lengthen_heartbeat(&mut self, turn: &mut Turn<'_>) {
        let heartbeat = self.pace.heartbeat(&turn.local.config);
        let lease = turn.grant().connection_lease();
        if !turn.local.is_quorate_without_device()
            && lease.is_some_and(|lease| heartbeat > lease.announced())
        {
            self.announce(heartbeat, turn);
        }
    }

    fn announce(&mut self, heartbeat: Millis, turn: &mut Turn<'_>) {
        let lease = turn.grant().connection_lease();
        if lease.is_none_or(|lease| lease.announced() == heartbeat) {
            return;
        }
        if heartbeat > turn.local.config.heartbeat {
            turn.tell(Notice::SlowLink {
                round_trip: self.pace.round_trip(),
                heartbeat,
            });
        }
        let seq = self.seq.next();
        if let Some(change) =
            turn.guard
                .change_heartbeat(turn.server, heartbeat, seq, turn.now, turn.local)
        {
            turn.output.add_permitted(change);
        }
    }

    /// Tells the server that the vote is withdrawn. It can then give the vote to other nodes
    /// without a delay.
    pub(super) fn send_goodbye(&mut self, turn: &mut Turn<'_>) {
        if !self.server.lease {
            return;
        }
        if let Some(goodbye) = turn.guard.say_goodbye(turn.server, self.seq.next()) {
            turn.output.add_permitted(goodbye);
        }
    }

    /// Tells the server that the process ends, so that it does not suspect a firewall when the
    /// connection closes.
    pub(super) fn announce_end(&mut self, turn: &mut Turn<'_>) {
        if self.server.lease {
            let farewell = turn.guard.announce_end(turn.server, self.seq.next());
            turn.output.add_permitted(farewell);
        }
    }

    /// Sends the first reports. They tell the server about the vote of an earlier connection.
    pub(super) fn report_all(
        &mut self,
        result: Heuristics,
        last_server: Option<LeaseUpdate>,
        absence: Option<Absence>,
        turn: &mut Turn<'_>,
    ) {
        self.running_since = Some(turn.now);
        if self.server.keep_active_partition {
            let keep_active_partition = Some(turn.local.config.keep_active_partition);
            turn.send(Message::SetOption(Options {
                seq: Some(self.seq.next()),
                keep_active_partition,
                ..Options::default()
            }));
        }
        self.report_config(NodeListKind::InitialConfig, last_server, turn);
        let report = Report {
            mentions_grant: true,
            ..self.next_report(result)
        };
        send_report(report, turn);
        let is_extended = self.server.lease || self.server.relay;
        self.send_quorum(if is_extended { absence } else { None }, turn);
    }

    /// Reports the TLS setting if a reload has changed it.
    pub(super) fn update_profile(&mut self, turn: &mut Turn<'_>) {
        let profile = &turn.local.config.profile;
        if self.server.relay && self.profile != *profile {
            self.profile = profile.clone();
            turn.send(Message::Relay(Relay {
                profile: Some(profile.clone()),
                ..Relay::default()
            }));
        }
    }

    pub(super) fn report_config(
        &mut self,
        kind: NodeListKind,
        lease: Option<LeaseUpdate>,
        turn: &mut Turn<'_>,
    ) {
        let is_first = kind == NodeListKind::InitialConfig;
        let message =
            turn.guard
                .report_nodes(turn.server, self.seq.next(), is_first, lease, turn.local);
        turn.output.add_permitted(message);
    }

    pub(super) fn report_membership(&mut self, heuristics: Heuristics, turn: &mut Turn<'_>) {
        send_report(self.next_report(heuristics), turn);
    }

    const fn next_report(&mut self, heuristics: Heuristics) -> Report {
        self.heuristics = heuristics;
        Report {
            seq: self.seq.next(),
            heuristics,
            mentions_grant: false,
        }
    }

    /// Reports the same membership again, so that the server repeats its decision.
    pub(super) fn repeat_membership(&mut self, turn: &mut Turn<'_>) {
        // A new membership is reported when its heuristics have run.
        if turn.grant().is_reported(turn.local.membership.ring()) {
            self.report_membership(self.heuristics, turn);
        }
    }

    /// Reports the quorum state and its node list. The list omits the device (node id 0).
    pub(super) fn report_quorum(&mut self, turn: &mut Turn<'_>) {
        self.send_quorum(None, turn);
    }

    fn send_quorum(&mut self, absence: Option<Absence>, turn: &mut Turn<'_>) {
        let membership = &turn.local.membership;
        let nodes = NodeList(
            membership
                .quorum_nodes
                .0
                .iter()
                .copied()
                .filter(|node| node.id.0 != 0)
                .collect(),
        );
        let lease = if !self.server.lease {
            None
        } else if turn.local.may_keep_vote() {
            Some(LeaseUpdate::Kept)
        } else {
            // The server prefers another partition if this one has no use for the vote.
            (!turn.guard.can_use_vote(turn.local) || turn.local.lacks_servers)
                .then_some(LeaseUpdate::CannotUse)
        };
        turn.send(Message::NodeList(NodeListReport {
            quorate: Some(membership.quorate),
            lease,
            ring_time: self.server.lease.then_some(turn.local.config.ring_time),
            absence: Diagnostic::new(absence),
            ..NodeListReport::new(self.seq.next(), NodeListKind::Quorum, nodes)
        }));
    }

    /// Reports the result of a regular run if it has changed.
    pub(super) fn report_heuristics(&mut self, heuristics: Heuristics, turn: &mut Turn<'_>) {
        // The protocol allows `Undefined` only with a membership.
        if heuristics != Heuristics::Undefined && heuristics != self.heuristics {
            self.heuristics = heuristics;
            let seq = Some(self.seq.next());
            turn.send(Message::HeuristicsChange(HeuristicsReport {
                seq,
                heuristics,
            }));
        }
    }
}

fn send_report(report: Report, turn: &mut Turn<'_>) {
    if let Some(message) = turn
        .guard
        .report_ring(turn.server, report, turn.now, turn.local)
    {
        turn.output.add_permitted(message);
    }
}

/// Returns the reason for a disconnect after an error of the server.
pub(super) fn server_error(error: ServerError) -> Reason {
    let missing = Reason::OptionMissing(MsgType::ServerError);
    error.error.map_or(missing, Reason::ServerError)
}

/// Sequence number of the last message, counted across connections. Echo requests have numbers of
/// their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct LastSeq(pub(super) u32);

impl LastSeq {
    /// Returns the number of the next message.
    pub(super) const fn next(&mut self) -> u32 {
        self.0 = self.0.wrapping_add(1);
        self.0
    }
}
