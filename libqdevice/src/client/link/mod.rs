//! The link to one server: its connection, and its last answer, which outlives the connection.
//!
//! It is the only reader of messages, and tells the guard what they mean. [C: qdevice-model-net.c]

mod absence;
mod address_change;
mod answer;
mod connection;
mod handshake;
mod last_server;
mod log;
mod pace;
mod session;

pub(super) use answer::OldVote;
pub(super) use connection::SOON;
pub(super) use last_server::last_server_identity;
pub(super) use session::{News, Session};

use super::call::context::Turn;
use super::event::Link;
use super::guard::Lease;
use super::local::Local;
use super::policy::heuristics::Outcome;
use super::reason::{Next, Reason};
use crate::base::{Diagnostic, Heuristics, ServerIdentity, Time, Vote, VoteReason};
use crate::report::{ConnectionState, HeuristicsMode};
use crate::vote::Persistence;
use crate::wire::{LeaseUpdate, Message, NodeListKind, ReplyErrorCode};
use absence::AbsenceLog;
use answer::Answer;
use connection::{Connection, Urgency};
use last_server::LastServer;
use log::LinkLog;

/// The link to one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ServerLink {
    connection: Connection,
    answer: Answer,
    last_server: LastServer,
    log: Diagnostic<LinkLog>,
    absence: Diagnostic<AbsenceLog>,
}

/// The configured nodes after a reload of corosync.conf, compared with those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReloadedNodes {
    Same,
    Changed,
}

impl ServerLink {
    /// Creates a link that waits for the first membership. `seed` determines its random delays.
    pub(super) fn new(host: &str, last_server: ServerIdentity, seed: u64) -> Self {
        Self {
            connection: Connection::new(host, seed),
            answer: Answer::new(),
            last_server: LastServer::new(last_server),
            log: Diagnostic::default(),
            absence: Diagnostic::default(),
        }
    }

    pub(super) fn host(&self) -> &str {
        self.connection.host()
    }

    /// Returns the session with a server that has accepted this node.
    pub(super) const fn session(&self) -> Option<&Session> {
        self.connection.session()
    }

    /// Whether the server is connected and receives all reports.
    pub(super) fn is_running(&self) -> bool {
        self.connection.is_running()
    }

    pub(super) fn state(&self) -> ConnectionState {
        self.connection.state()
    }

    /// Returns whether the link has ended for good without a failure. `None` until then.
    pub(super) const fn end(&self) -> Option<bool> {
        self.connection.end()
    }

    /// Returns the last vote of the server, or of this node in its absence.
    pub(super) const fn vote(&self) -> Vote {
        self.answer.vote()
    }

    /// Whether the node expects no vote from this server in the current ring.
    pub(super) fn is_against(&self) -> bool {
        self.answer.is_against()
    }

    /// Whether the node votes against by itself, without a decision of the server.
    pub(super) fn has_own_nack(&self) -> bool {
        self.answer.is_own_nack()
    }

    pub(super) fn log(&self) -> &LinkLog {
        &self.log
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let deadlines = [self.connection.deadline(), self.answer.inherited_until()];
        deadlines.into_iter().flatten().min()
    }

    /// Shortens the delay before the next attempt to connect.
    pub(super) fn connect_soon(&mut self, now: Time) {
        self.connection.connect_soon(now);
    }

    /// Suspends the attempts to connect with `None`, or resumes them at this time.
    pub(super) fn rest(&mut self, until: Option<Time>) {
        self.connection.rest(until);
    }

    pub(super) fn on_quorum_lost(&mut self, turn: &mut Turn<'_>) {
        self.connection.retry_without_quorum(turn.now);
    }

    fn urgency(&self, turn: &Turn<'_>) -> Urgency {
        if self.answer.needs_server(turn.grant()) {
            Urgency::High
        } else {
            Urgency::Low
        }
    }

    /// Ends the connection and the vote if their leases have expired.
    pub(super) fn expire(&mut self, turn: &mut Turn<'_>) {
        let lease = turn.grant().connection_lease();
        if let Some(reason) = lease.and_then(|lease| expiry(&lease, turn.now)) {
            if matches!(reason, Reason::Overslept(_)) {
                self.absence.on_suspended(turn.now);
            }
            self.disconnect(reason, turn);
        }
        self.answer.expire(turn);
    }

    /// Ends an attempt that takes too long, and starts the next one when it is due.
    pub(super) fn on_timeout(&mut self, turn: &mut Turn<'_>) {
        if self.connection.is_overdue(turn.now) {
            self.disconnect(Reason::ConnectTimeout, turn);
        }
        let is_due = self.connection.deadline().is_some_and(|at| at <= turn.now);
        if is_due && !self.connection.is_open() {
            self.connection.connect(turn);
        }
    }

    /// Returns the id of the connected server if it waits for all nodes, because this node had its
    /// last vote from another one.
    pub(super) fn new_server(&self, local: &Local) -> Option<ServerIdentity> {
        let id = self.session()?.server().id;
        (self.last_server(local) == Some(LeaseUpdate::OtherServer)).then_some(id)
    }

    /// Treats the server with this id as the last one, and tells it. That ends its wait for all
    /// nodes.
    pub(super) fn accept_server(&mut self, id: ServerIdentity, turn: &mut Turn<'_>) {
        self.last_server.remember(id, turn);
        let last_server = self.last_server(turn.local);
        if let (true, Some(session)) = (self.is_running(), self.connection.session_mut()) {
            session.report_config(NodeListKind::ChangedConfig, last_server, turn);
            session.repeat_membership(turn);
        }
    }

    pub(super) fn forget_last_server(&mut self, turn: &mut Turn<'_>) {
        self.last_server.remember(ServerIdentity::Unknown, turn);
    }

    /// Handles an event of the connection. Returns what may concern the rest of the node.
    pub(super) fn on_event(&mut self, event: Link, turn: &mut Turn<'_>) -> Option<News> {
        let run = if let Link::Received(Ok(Message::InitReply(reply))) = &event {
            reply.run
        } else {
            None
        };
        let news = match self.connection.on_event(event, turn) {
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
                self.connection.retry(self.urgency(turn), turn);
            }
            News::Accepted => {
                self.answer.expire(turn);
                self.update_profile(turn);
            }
            &News::Vote {
                vote,
                had_grant,
                id,
                ..
            } => {
                let connected = self.session()?.server().id;
                self.last_server.on_vote(vote, id, connected, turn);
                self.answer.on_vote(vote, had_grant, turn);
                if vote == Vote::Ack {
                    self.renew_if_late(turn);
                }
            }
            News::Echo => self.note_contact(turn),
            News::Refused { .. } | News::Relay(_) => {}
        }
        Some(news)
    }

    /// Records that the server has received all reports up to the last answered echo request.
    fn note_contact(&mut self, turn: &Turn<'_>) {
        let reported_at = self.session().and_then(Session::running_since);
        if let Some((reported_at, lease)) = reported_at.zip(turn.grant().connection_lease()) {
            if lease.renewed_at() >= reported_at {
                self.absence.on_heard(lease.renewed_at());
            }
        }
    }

    /// Returns what the connected server hears about the last one.
    fn last_server(&self, local: &Local) -> Option<LeaseUpdate> {
        self.last_server.compare(self.session()?.server().id, local)
    }

    /// Records the identity by which the nodes know the connected server.
    pub(super) fn identify(&mut self, identity: ServerIdentity, turn: &mut Turn<'_>) {
        turn.guard.on_identity(turn.server, identity, turn.local);
        self.answer.expire(turn);
    }

    fn renew_if_late(&mut self, turn: &mut Turn<'_>) {
        if needs_echo(turn) {
            self.send_echo(turn);
        }
    }

    /// Sends an echo request, unless the server is not connected or one is pending.
    #[expect(clippy::unused_self, reason = "all steps of a link have one signature")]
    pub(super) fn send_echo(&mut self, turn: &mut Turn<'_>) {
        if let Some(request) = turn.guard.request_echo(turn.server, turn.now) {
            turn.output.add_permitted(request);
        }
    }

    pub(super) fn lengthen_heartbeat(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.connection.session_mut() {
            session.lengthen_heartbeat(turn);
        }
    }

    fn update_profile(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.connection.session_mut() {
            session.update_profile(turn);
        }
    }

    pub(super) fn on_first_membership(&mut self, old_vote: OldVote, turn: &mut Turn<'_>) {
        self.answer.start(old_vote, turn);
    }

    /// Lets a link that is added to a running node connect soon.
    pub(super) fn start_late(&mut self, turn: &mut Turn<'_>) {
        self.absence
            .on_quorum(turn.now, turn.local.membership.quorate);
        self.answer.lapse(turn);
        self.connection.connect_at(turn.now.after(SOON));
    }

    pub(super) fn on_membership(&mut self, turn: &mut Turn<'_>) {
        if self.is_running() {
            self.answer.on_membership();
        } else {
            self.answer.on_membership_without_server(turn);
        }
        if self.answer.needs_server(turn.grant()) {
            self.connect_soon(turn.now);
        }
        self.lengthen_heartbeat(turn);
    }

    pub(super) fn on_quorum(&mut self, turn: &mut Turn<'_>) {
        self.absence
            .on_quorum(turn.now, turn.local.membership.quorate);
        self.lengthen_heartbeat(turn);
        self.renew_if_late(turn);
        self.report(turn, Session::report_quorum);
    }

    /// Reports the quorum again, because the use of the vote or the time for a new ring has
    /// changed. A C server knows neither.
    pub(super) fn repeat_quorum(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.running_session_with_leases() {
            session.report_quorum(turn);
        }
    }

    /// Reports that the node has begun or ceased to reach too few servers. `links` is the number of
    /// all links.
    pub(super) fn report_reach(&mut self, links: usize, turn: &mut Turn<'_>) {
        // While the heuristics run, the server would apply the report to the previous ring.
        let knows_ring = turn.grant().is_reported(turn.local.membership.ring());
        let (true, Some(session)) = (knows_ring, self.running_session_with_leases()) else {
            return;
        };
        // A node with too few votes keeps returning them. A decision each time would keep its rival
        // from doing the same.
        if turn.local.lacks_servers || (0..links).any(|server| turn.is_backed_by(server)) {
            session.report_quorum(turn);
        } else {
            // Only a membership lets the partition compete again, for example with better
            // heuristics.
            session.repeat_membership(turn);
        }
    }

    fn running_session_with_leases(&mut self) -> Option<&mut Session> {
        let session = self.connection.session_mut()?;
        (session.running_since().is_some() && session.server().lease).then_some(session)
    }

    pub(super) fn on_reload(&mut self, nodes: ReloadedNodes, turn: &mut Turn<'_>) {
        self.lengthen_heartbeat(turn);
        self.update_profile(turn);
        if nodes == ReloadedNodes::Changed {
            self.report(turn, |session, turn| {
                session.report_config(NodeListKind::ChangedConfig, None, turn);
            });
        }
        let is_on = turn.local.config.heuristics.mode != HeuristicsMode::Off;
        if is_on
            && self
                .session()
                .is_some_and(|session| !session.server().heuristics)
        {
            self.disconnect(Reason::HeuristicsUnknownToServer, turn);
        }
    }

    /// Handles a reload after which the node withholds the vote, or no longer does so.
    pub(super) fn on_withholding_changed(&mut self, turn: &mut Turn<'_>) {
        if turn.local.withholds_vote() {
            self.answer.refuse(VoteReason::AbsentQuorate, turn);
        }
        self.report(turn, Session::repeat_membership);
    }

    /// Reports a change of the cluster to the server. Without a server, the vote does not outlast
    /// the change.
    fn report(&mut self, turn: &mut Turn<'_>, send: impl FnOnce(&mut Session, &mut Turn<'_>)) {
        let session = self.connection.session_mut();
        match session.filter(|session| session.running_since().is_some()) {
            Some(session) => send(session, turn),
            None => self.answer.lapse(turn),
        }
    }

    /// Sends the reports that need a result of the heuristics. The first membership lets the link
    /// connect.
    pub(super) fn on_heuristics(&mut self, outcome: Outcome, turn: &mut Turn<'_>) {
        if self.is_running() {
            self.report_outcome(outcome, turn);
            return;
        }
        if outcome.of_membership {
            // No server can vote on this membership yet.
            self.answer.lapse(turn);
            if self.connection.is_starting() {
                self.connection.connect(turn);
            }
        }
        self.send_first_reports(outcome.result, turn);
    }

    /// Reports a result to a server that knows this node: with the new membership, as a regular
    /// result, or both.
    fn report_outcome(&mut self, outcome: Outcome, turn: &mut Turn<'_>) {
        let Some(session) = self.connection.session_mut() else {
            return;
        };
        if outcome.of_membership {
            session.report_membership(outcome.result, turn);
            self.answer.on_reported(turn);
        }
        if outcome.is_regular {
            session.report_heuristics(outcome.result, turn);
        }
    }

    /// Sends all reports to a server that has just accepted this node. Does nothing before it has.
    ///
    /// A vote from an earlier connection stays if the server knows leases. Otherwise the node waits
    /// for the server's vote.
    fn send_first_reports(&mut self, result: Heuristics, turn: &mut Turn<'_>) {
        let last_server = self.last_server(turn.local);
        let Some(session) = self.connection.session_mut() else {
            return;
        };
        let is_kept = session.server().lease && turn.is_backed_by(turn.server);
        session.report_all(result, last_server, self.absence.statement(turn.now), turn);
        self.log.on_connected(self.connection.host(), turn);
        if !is_kept {
            self.answer.wait(Vote::WaitForReply, turn);
        }
    }

    /// Ends the connection, then connects again or ends the link. See [`Answer::on_disconnect`] for
    /// the vote.
    pub(super) fn disconnect(&mut self, reason: Reason, turn: &mut Turn<'_>) {
        let config = &turn.local.config;
        // With several servers, the fault of one must not end the daemon.
        let persists =
            config.has_several_servers || config.strategy.persistence() == Persistence::Always;
        let next = match reason.next() {
            _ if self.end().is_some() => return,
            // Anybody may have sent the refusal, so it does not end a vote.
            Next::GiveUp
                if self.connection.is_unverified() && self.answer.needs_server(turn.grant()) =>
            {
                Next::Retry
            }
            Next::GiveUp if !persists || self.connection.is_starting() => Next::Exit { ok: false },
            next @ (Next::Retry | Next::GiveUp | Next::Exit { .. }) => next,
        };
        let why = match next {
            Next::Exit { ok: true } => Some(VoteReason::Shutdown),
            Next::Exit { ok: false } => Some(VoteReason::Failure),
            Next::Retry | Next::GiveUp if self.is_running() => Some(reason.vote_reason()),
            // The connection has ended before the server could send a vote, so the old reason
            // stays.
            Next::Retry | Next::GiveUp => None,
        };
        let has_other_way = matches!(
            reason,
            Reason::OtherAddress(_) | Reason::Stalled | Reason::ForeignServer(_)
        );
        let (host, state) = (self.connection.host(), self.connection.state());
        self.log.on_end(host, reason, next, state, turn);
        self.end_session(next, why, turn);
        let urgency = if has_other_way {
            Urgency::Immediate
        } else {
            self.urgency(turn)
        };
        self.connection.close(next, urgency, turn);
    }

    /// Connects in place of a link that has just left the same server under another name, and
    /// continues its vote.
    pub(super) fn succeed(&mut self, old: &mut Self, turn: &mut Turn<'_>) {
        std::mem::swap(&mut self.answer, &mut old.answer);
        self.last_server.succeed(&old.last_server, turn);
        self.connection.connect(turn);
    }

    /// Ends the link without a log line, because the node no longer needs this server.
    pub(super) fn leave(&mut self, turn: &mut Turn<'_>) {
        let next = Next::Exit { ok: true };
        self.end_session(next, Some(VoteReason::Shutdown), turn);
        self.connection.close(next, Urgency::Low, turn);
    }

    /// Decides what remains of the vote, and says goodbye if nothing does. `why` is the reason to
    /// log if the vote changes.
    fn end_session(&mut self, next: Next, why: Option<VoteReason>, turn: &mut Turn<'_>) {
        self.answer.on_disconnect(next, why, turn);
        if matches!(next, Next::Exit { .. }) {
            // The goodbye is skipped if corosync has already gone.
            self.announce_end(turn);
        }
        if let (Vote::Nack, Some(session)) = (self.answer.vote(), self.connection.session_mut()) {
            session.send_goodbye(turn);
        }
    }

    pub(super) fn announce_end(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.connection.session_mut() {
            session.announce_end(turn);
        }
    }

    /// Gives up the vote of this server. If it is connected, tells it, and connects again at
    /// `retry_at`.
    pub(super) fn return_vote(&mut self, retry_at: Time, turn: &mut Turn<'_>) {
        self.refuse(VoteReason::TooFewServers, turn);
        if self.connection.is_open() {
            self.disconnect(Reason::TooFewServers, turn);
            self.connection.connect_at(retry_at);
        }
    }

    pub(super) fn refuse(&mut self, reason: VoteReason, turn: &mut Turn<'_>) {
        self.answer.refuse(reason, turn);
    }
}

/// Whether the lease of this turn's server is too old for a poll, and a new echo request can renew
/// it.
pub(super) fn needs_echo(turn: &Turn<'_>) -> bool {
    let grant = turn.grant();
    let limit = turn.guard.limit(turn.server, turn.local);
    limit.is_some_and(|limit| limit < turn.now)
        && !grant.is_kept()
        && grant
            .connection_lease()
            .is_some_and(|lease| !lease.awaits_echo())
}

/// Returns why a lease has expired: the server did not reply, or this process was suspended. `None`
/// while it runs.
fn expiry(lease: &Lease, now: Time) -> Option<Reason> {
    if now < lease.end() {
        None
    } else if lease.awaits_echo() && now.since(lease.end()) < MAX_LATENESS {
        Some(Reason::EchoTimeout)
    } else {
        Some(Reason::Overslept(now.since(lease.renewed_at())))
    }
}

/// Maximum delay, in milliseconds, with which a running process notices the end of a lease. After a
/// longer delay, the process counts as suspended.
const MAX_LATENESS: u64 = 500;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Millis;
    use crate::client::tests::harness::Bench;

    #[test]
    fn late_process_counts_as_suspended() {
        let mut bench = Bench::running();
        bench.wait(5_000);
        let lease = bench.lease();
        let reasons = [11_199, 11_699, 11_700]
            .map(|age| expiry(&lease, lease.renewed_at().after(Millis(age))));
        assert_eq!(
            reasons,
            [
                None,
                Some(Reason::EchoTimeout),
                Some(Reason::Overslept(11_700))
            ]
        );
    }
}
