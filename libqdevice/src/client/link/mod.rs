//! The link to one server: its connection, and its vote, which outlives the connection.
//!
//! It is the only reader of messages. Its result is a [`Backing`]. [C: qdevice-model-net.c]

mod address_change;
mod connection;
mod grant;
mod handshake;
mod last_server;
mod lease;
mod log;
mod pace;
mod session;

pub(super) use grant::{Backing, OldVote};
pub(super) use lease::Lease;
pub(super) use session::{News, Session};

use super::event::Link;
use super::heuristics::Outcome;
use super::reason::{Next, Reason};
use super::turn::{Local, Turn};
use crate::base::{Diagnostic, Heuristics, Time, Vote, VoteReason};
use crate::report::HeuristicsMode;
use crate::vote::Persistence;
use crate::wire::{LeaseUpdate, Message, NodeListKind, ReplyErrorCode};
use connection::{Connection, SOON, Urgency};
use grant::Grant;
use last_server::LastServer;
use log::LinkLog;
use std::ops::{Deref, DerefMut};

/// The link to one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ServerLink {
    connection: Connection,
    grant: Grant,
    last_server: LastServer,
    log: Diagnostic<LinkLog>,
}

/// The configured nodes after a reload of corosync.conf, compared with those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReloadedNodes {
    Same,
    Changed,
}

impl Deref for ServerLink {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl DerefMut for ServerLink {
    fn deref_mut(&mut self) -> &mut Connection {
        &mut self.connection
    }
}

impl ServerLink {
    /// Creates a link that waits for the first membership. `seed` determines its random delays.
    pub(super) fn new(host: &str, last_server: Option<u64>, seed: u64) -> Self {
        Self {
            connection: Connection::new(host, seed),
            grant: Grant::new(),
            last_server: LastServer::new(last_server),
            log: Diagnostic::default(),
        }
    }

    /// Returns the last vote of the server, or of this node in its absence.
    pub(super) const fn vote(&self) -> Vote {
        self.grant.vote()
    }

    pub(super) fn backing(&self, local: &Local) -> Backing {
        self.grant
            .backing(self.session().map(Session::lease), local)
    }

    /// Whether the server's last decision gives this node the vote in the current ring.
    pub(super) fn is_backing(&self) -> bool {
        self.grant.is_granted()
    }

    /// Whether the server's last decision was an ACK, for this ring or an earlier one.
    pub(super) const fn has_grant(&self) -> bool {
        self.grant.has_grant()
    }

    /// Whether the node casts the vote under the lease of an earlier connection or process.
    pub(super) const fn has_kept_lease(&self) -> bool {
        self.grant.kept_lease().is_some()
    }

    /// Returns the lease under which the vote stays valid without the connection.
    pub(super) fn lasting_lease(&self) -> Option<Lease> {
        if !self.is_backing() {
            return None;
        }
        self.grant.kept_lease().or(self.honoured_lease())
    }

    /// Returns the lease of the connection, if the server waits for its end.
    fn honoured_lease(&self) -> Option<Lease> {
        let session = self.session()?;
        (session.server().lease && self.is_running()).then(|| session.lease())
    }

    /// Whether the cluster may lose its quorum unless this link connects soon.
    fn needs_server(&self) -> bool {
        self.grant.deadline().is_some()
    }

    fn urgency(&self) -> Urgency {
        if self.needs_server() {
            Urgency::High
        } else {
            Urgency::Low
        }
    }

    pub(super) fn log(&self) -> &LinkLog {
        &self.log
    }

    pub(super) fn next_echo(&self) -> Option<Time> {
        self.session()?.lease().next_echo()
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let deadlines = [
            self.deadline(),
            self.next_echo(),
            self.grant.deadline(),
            self.last_server.take_over_at(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Ends the vote and the connection if their leases have expired. Call this before anything else.
    pub(super) fn expire(&mut self, turn: &mut Turn<'_>) {
        if self.grant.deadline().is_some_and(|end| end <= turn.now) {
            if self.session().is_some_and(Session::knows_membership) {
                self.grant.expire_with_server(turn);
            } else {
                self.grant.end_lease(turn);
            }
            self.hurry_if_needed(turn.now);
        }
        if let Some(reason) = self.session().and_then(|one| one.lease().expiry(turn.now)) {
            self.disconnect(reason, turn);
        }
    }

    /// Ends a vote without a lease if the event has ended the proof that it needs none.
    pub(super) fn expire_unproved_vote(&mut self, turn: &mut Turn<'_>) {
        self.grant.expire_unproved(turn);
    }

    fn hurry_if_needed(&mut self, now: Time) {
        if self.needs_server() {
            self.connect_soon(now);
        }
    }

    /// Ends an attempt that takes too long, and starts the next one when it is due.
    pub(super) fn on_timeout(&mut self, turn: &mut Turn<'_>) {
        if self.is_overdue(turn.now) {
            self.disconnect(Reason::ConnectTimeout, turn);
        }
        if !self.is_open() && self.deadline().is_some_and(|at| at <= turn.now) {
            self.connect(turn);
        }
        if self.last_server.finish_take_over(turn) {
            self.report_take_over(turn);
        }
    }

    /// Whether the connected server waits for all nodes, because this node had its last vote from another one.
    pub(super) fn replaces_server(&self, local: &Local) -> bool {
        self.last_server(local) == Some(LeaseUpdate::OtherServer)
    }

    /// Plans to end that wait, because an administrator has confirmed that the other server no longer runs.
    pub(super) fn start_take_over(&mut self, turn: &mut Turn<'_>) {
        let Some(id) = self.session().and_then(|session| session.server().id) else {
            return;
        };
        if self.replaces_server(turn.local) {
            self.last_server.start_take_over(id, turn);
        }
    }

    pub(super) const fn abandon_take_over(&mut self) {
        self.last_server.abandon_take_over();
    }

    fn report_take_over(&mut self, turn: &mut Turn<'_>) {
        let last_server = self.last_server(turn.local);
        if let (true, Some(session)) = (self.is_running(), self.connection.session_mut()) {
            session.report_config(NodeListKind::ChangedConfig, last_server, turn);
            session.repeat_membership(turn);
        }
    }

    /// Handles an event of the connection. Returns what may concern the rest of the node.
    pub(super) fn on_event(&mut self, event: Link, turn: &mut Turn<'_>) -> Option<News> {
        let run = if let Link::Received(Ok(Message::InitReply(reply))) = &event {
            reply.run
        } else {
            None
        };
        let news = match self
            .connection
            .on_event(event, self.grant.kept_lease(), turn)
        {
            Ok(news) => news?,
            Err(reason @ Reason::InitRefused(code)) => {
                self.disconnect(reason, turn);
                let is_duplicate = code == ReplyErrorCode::DuplicateNodeId.number();
                News::Refused {
                    duplicate_at: if is_duplicate { run } else { None },
                }
            }
            Err(reason) => {
                self.disconnect(reason, turn);
                return None;
            }
        };
        match &news {
            News::ConnectFailed(fault) => {
                self.log.on_connect_failed(fault.clone(), turn);
                self.connection.retry(self.urgency(), turn);
            }
            // This server may give the vote to others without waiting for the end of the lease.
            News::Accepted
                if !self.session()?.server().lease || self.replaces_server(turn.local) =>
            {
                self.grant.end_kept_lease(turn);
            }
            &News::Vote { vote, id, .. } => {
                self.last_server
                    .on_vote(vote, id, self.connection.session()?, turn);
                self.grant.on_vote(vote, turn);
                if vote == Vote::Ack {
                    self.renew_if_late(turn);
                }
            }
            News::Accepted | News::Echo | News::Refused { .. } | News::Relay(_) => {}
        }
        Some(news)
    }

    /// Returns what the connected server hears about the last one.
    fn last_server(&self, local: &Local) -> Option<LeaseUpdate> {
        self.last_server.compare(self.session()?, local)
    }

    /// Returns the id of the server that has sent the last vote, if it has one.
    pub(super) fn last_server_id(&self) -> Option<u64> {
        self.last_server.id()
    }

    /// Ends a vote from an earlier connection, because another server answers now.
    pub(super) fn on_other_server(&mut self, turn: &mut Turn<'_>) {
        self.grant.on_other_server(turn);
    }

    /// Whether the lease is too old for a poll, and a new echo request can renew it. None renews that of an earlier connection.
    pub(super) fn needs_echo(&self, turn: &Turn<'_>) -> bool {
        let limit = self.backing(turn.local).limit();
        limit.is_some_and(|limit| limit < turn.now)
            && !self.has_kept_lease()
            && self.next_echo().is_some()
    }

    fn renew_if_late(&mut self, turn: &mut Turn<'_>) {
        if self.needs_echo(turn) {
            self.send_echo(turn);
        }
    }

    pub(super) fn send_echo(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.session_mut() {
            session.send_echo(turn);
        }
    }

    pub(super) fn lengthen_heartbeat(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.session_mut() {
            session.lengthen_heartbeat(turn);
        }
    }

    /// Starts with the vote that the last process has left. Otherwise waits while votequorum counts that of a killed one.
    pub(super) fn on_first_membership(&mut self, old_vote: OldVote, turn: &mut Turn<'_>) {
        match old_vote {
            OldVote::Left(lease) => self.grant.take_over(lease, turn),
            OldVote::OfKilledDaemon => self.grant.inherit(turn),
            OldVote::None => self.grant.lapse(turn),
        }
    }

    /// Lets a link that is added to a running node connect soon.
    pub(super) fn start_late(&mut self, turn: &mut Turn<'_>) {
        self.grant.lapse(turn);
        self.connect_at(turn.now.after(SOON));
    }

    pub(super) fn on_membership(&mut self, turn: &mut Turn<'_>) {
        if self.is_running() {
            self.grant.on_membership();
        } else {
            self.grant.on_membership_without_server(turn);
        }
        self.hurry_if_needed(turn.now);
        self.lengthen_heartbeat(turn);
    }

    pub(super) fn on_quorum(&mut self, turn: &mut Turn<'_>) {
        self.lengthen_heartbeat(turn);
        self.renew_if_late(turn);
        self.report(turn, Session::report_quorum);
    }

    /// Reports the quorum again, because the use of the vote or the time for a new ring has changed. A C server knows neither.
    pub(super) fn repeat_quorum(&mut self, turn: &mut Turn<'_>) {
        let Some(session) = self.connection.session_mut() else {
            return;
        };
        if session.running_since().is_some() && session.server().lease {
            session.report_quorum(turn);
        }
    }

    pub(super) fn on_reload(&mut self, nodes: ReloadedNodes, turn: &mut Turn<'_>) {
        self.lengthen_heartbeat(turn);
        if nodes == ReloadedNodes::Changed {
            self.report(turn, |session, turn| {
                session.report_config(NodeListKind::ChangedConfig, None, turn);
            });
        }
        let is_on = turn.local.config.heuristics.mode != HeuristicsMode::Off;
        if is_on && self.session().is_some_and(|one| !one.server().heuristics) {
            self.disconnect(Reason::HeuristicsUnknownToServer, turn);
        }
    }

    /// Handles a reload after which the node withholds the vote, or no longer does so.
    pub(super) fn on_withholding_changed(&mut self, turn: &mut Turn<'_>) {
        if turn.local.withholds_vote() {
            self.grant.revoke(VoteReason::AbsentQuorate, turn);
        }
        self.report(turn, Session::repeat_membership);
    }

    /// Reports a change of the cluster to the server. Without a server, the vote does not outlast the change.
    fn report(&mut self, turn: &mut Turn<'_>, send: impl FnOnce(&mut Session, &mut Turn<'_>)) {
        let session = self.connection.session_mut();
        match session.filter(|session| session.running_since().is_some()) {
            Some(session) => send(session, turn),
            None => self.grant.lapse(turn),
        }
    }

    /// Sends the reports that need a result of the heuristics. The first membership lets the link connect.
    pub(super) fn on_heuristics(&mut self, outcome: Outcome, turn: &mut Turn<'_>) {
        if self.is_running() {
            self.report_outcome(outcome, turn);
            return;
        }
        if outcome.of_membership {
            // No server can vote on this membership yet.
            self.grant.lapse(turn);
            if self.is_starting() {
                self.connect(turn);
            }
        }
        self.send_first_reports(outcome.result, turn);
    }

    /// Reports a result to a server that knows this node: with the new membership, as a regular result, or both.
    fn report_outcome(&mut self, outcome: Outcome, turn: &mut Turn<'_>) {
        let Some(session) = self.connection.session_mut() else {
            return;
        };
        if outcome.of_membership {
            session.report_membership(outcome.result, None, turn);
            self.grant.on_reported(turn);
        }
        if outcome.is_regular {
            session.report_heuristics(outcome.result, turn);
        }
    }

    /// Sends all reports to a server that has just accepted this node. Does nothing before it has.
    ///
    /// A vote from an earlier connection stays if the server knows leases. Otherwise the node waits for the server's vote.
    fn send_first_reports(&mut self, result: Heuristics, turn: &mut Turn<'_>) {
        let last_server = self.last_server(turn.local);
        let Some(session) = self.connection.session_mut() else {
            return;
        };
        let is_kept = session.server().lease && self.grant.is_granted();
        let lease = is_kept.then_some(LeaseUpdate::Kept);
        session.report_all(result, last_server, lease, turn);
        self.log.on_connected(self.connection.host(), turn);
        if !is_kept {
            self.grant.on_vote(Vote::WaitForReply, turn);
        }
    }

    /// Ends the connection, then connects again or ends the link. See [`Grant::on_disconnect`] for the vote.
    pub(super) fn disconnect(&mut self, reason: Reason, turn: &mut Turn<'_>) {
        let config = &turn.local.config;
        // With several servers, the fault of one must not end the daemon.
        let persists =
            config.has_several_servers || config.strategy.persistence() == Persistence::Always;
        let next = match reason.next() {
            _ if self.end().is_some() => return,
            // Anybody may have sent the refusal, so it does not end a vote.
            Next::GiveUp if self.is_unverified() && self.needs_server() => Next::Retry,
            Next::GiveUp if !persists || self.is_starting() => Next::Exit { ok: false },
            next @ (Next::Retry | Next::GiveUp | Next::Exit { .. }) => next,
        };
        let why = match next {
            Next::Exit { ok: true } => Some(VoteReason::Shutdown),
            Next::Exit { ok: false } => Some(VoteReason::Failure),
            Next::Retry | Next::GiveUp if self.is_running() => Some(reason.vote_reason()),
            // The connection has ended before the server could send a vote, so the old reason stays.
            Next::Retry | Next::GiveUp => None,
        };
        let has_other_way = matches!(
            reason,
            Reason::OtherAddress(_) | Reason::Stalled | Reason::ForeignServer(_)
        );
        self.log.on_end(reason, next, self.connection.state(), turn);
        self.end_session(next, why, turn);
        let urgency = if has_other_way {
            Urgency::Immediate
        } else {
            self.urgency()
        };
        self.close(next, urgency, turn);
    }

    /// Connects in place of a link that has just left the same server under another name, and continues its vote.
    pub(super) fn succeed(&mut self, old: &mut Self, turn: &mut Turn<'_>) {
        std::mem::swap(&mut self.grant, &mut old.grant);
        self.last_server.clone_from(&old.last_server);
        self.connect(turn);
    }

    /// Ends the link without a log line, because the node no longer needs this server.
    pub(super) fn leave(&mut self, turn: &mut Turn<'_>) {
        let next = Next::Exit { ok: true };
        self.end_session(next, Some(VoteReason::Shutdown), turn);
        self.close(next, Urgency::Low, turn);
    }

    /// Decides what remains of the vote, and says goodbye if nothing does. `why` is the reason to log if the vote changes.
    fn end_session(&mut self, next: Next, why: Option<VoteReason>, turn: &mut Turn<'_>) {
        let lease = self.honoured_lease();
        self.grant.on_disconnect(next, lease, why, turn);
        if matches!(next, Next::Exit { .. }) {
            // The goodbye is skipped if corosync has already gone.
            self.announce_end(turn);
        }
        if let (Vote::Nack, Some(session)) = (self.grant.vote(), self.connection.session_mut()) {
            session.send_goodbye(turn);
        }
    }

    pub(super) fn announce_end(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.connection.session_mut() {
            session.announce_end(turn);
        }
    }

    /// Gives up the vote of this server. If it is connected, tells it, and connects again at `retry_at`.
    pub(super) fn return_vote(&mut self, retry_at: Time, turn: &mut Turn<'_>) {
        self.revoke(VoteReason::TooFewServers, turn);
        if self.is_open() {
            self.disconnect(Reason::TooFewServers, turn);
            self.connect_at(retry_at);
        }
    }

    pub(super) fn revoke(&mut self, reason: VoteReason, turn: &mut Turn<'_>) {
        self.grant.revoke(reason, turn);
    }
}
