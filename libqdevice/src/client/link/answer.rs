//! The last answer of one server, and whether the node waits for a better one.
//!
//! This is policy: it asks the guard to keep or end a grant, and logs the result.

use crate::base::{Diagnostic, Millis, Quorate, Time, Vote, VoteReason, vote_times};
use crate::client::call::context::Turn;
use crate::client::diagnostics::notice::Notice;
use crate::client::guard::Grant;
use crate::client::reason::Next;
use crate::vote::WaitForAll;

/// Vote of a server that the previous daemon on this node has left behind.
#[derive(Debug, Clone, Copy)]
pub(in crate::client) enum OldVote {
    None,
    /// It has stopped, and passed its lease on.
    Left,
    /// It was killed, and votequorum still counts its vote.
    OfKilledDaemon,
}

/// The vote of one server as the administrator sees it. It outlives the connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Answer {
    /// The last vote of the server, or of this node in its absence.
    vote: Vote,
    /// Whether that vote is for the old ring, because the connected server does not know the new
    /// one yet.
    is_outdated: bool,
    /// Until when the node waits for the server, because votequorum counts the vote of a killed
    /// daemon.
    inherited_until: Option<Time>,
    /// Reason to log if the vote changes without a connection.
    reason_without_server: Diagnostic<VoteReason>,
    /// Whether the last NACK came from this node, because it had no decision of the server.
    is_own_nack: Diagnostic<bool>,
}

impl Answer {
    /// Creates the answer of a server that has not been asked yet.
    pub(super) fn new() -> Self {
        Self {
            vote: Vote::AskLater,
            is_outdated: false,
            inherited_until: None,
            reason_without_server: Diagnostic::new(VoteReason::NoServer),
            is_own_nack: Diagnostic::new(false),
        }
    }

    pub(super) const fn vote(&self) -> Vote {
        self.vote
    }

    /// Whether the node expects no vote from this server in the current ring.
    pub(super) fn is_against(&self) -> bool {
        self.vote == Vote::Nack && !self.is_outdated
    }

    pub(super) fn is_own_nack(&self) -> bool {
        self.vote == Vote::Nack && *self.is_own_nack
    }

    pub(super) const fn inherited_until(&self) -> Option<Time> {
        self.inherited_until
    }

    /// Whether the vote ends at a fixed time unless the server is back.
    pub(super) const fn needs_server(&self, grant: &Grant) -> bool {
        self.inherited_until.is_some() || grant.earlier_lease().is_some()
    }

    /// Handles a vote of the server that the guard has recorded. `had_grant` is the state before
    /// it.
    pub(super) fn on_vote(&mut self, vote: Vote, had_grant: bool, turn: &mut Turn<'_>) {
        match vote {
            Vote::Ack => self.accept(turn),
            Vote::Nack => {
                // corosync claims the quorum of that grant until the node polls in the new ring.
                self.is_outdated &= !had_grant;
                self.refuse(VoteReason::ServerDecision, turn);
            }
            Vote::AskLater | Vote::WaitForReply => self.wait(vote, turn),
            Vote::NoChange => {}
        }
    }

    /// Starts with the vote that the last daemon has left. Otherwise waits while votequorum counts
    /// that of a killed one.
    ///
    /// That wait is as long as the server needs to give up a node that has died before this start.
    pub(super) fn start(&mut self, old_vote: OldVote, turn: &mut Turn<'_>) {
        match old_vote {
            OldVote::Left => self.accept(turn),
            OldVote::OfKilledDaemon => {
                let wait = vote_times::silent(turn.local.config.heartbeat);
                self.inherited_until = Some(turn.now.after(wait));
                self.wait(Vote::WaitForReply, turn);
            }
            OldVote::None => self.lapse(turn),
        }
    }

    /// Handles a new membership while the server is connected.
    pub(super) const fn on_membership(&mut self) {
        self.is_outdated = true;
    }

    /// Handles a new membership while the server is not connected. The node waits as long as the
    /// old vote would have lasted.
    ///
    /// With `wait_for_all`, it waits even in a ring that needs no vote. If that ring formed without
    /// one and then lost a node, the others would wait for all nodes, and no later vote could help.
    pub(super) fn on_membership_without_server(&mut self, turn: &mut Turn<'_>) {
        let membership = &turn.local.membership;
        let may_lose_for_good = membership.quorate == Quorate::Yes
            && membership.running.wait_for_all == WaitForAll::Yes;
        if self.needs_server(turn.grant()) && (turn.local.is_quorum_at_stake() || may_lose_for_good)
        {
            self.wait(Vote::WaitForReply, turn);
        } else {
            self.refuse_without_server(turn);
        }
    }

    /// Waits for the server's vote on the membership that was just reported.
    pub(super) fn on_reported(&mut self, turn: &mut Turn<'_>) {
        self.is_outdated = false;
        self.wait(Vote::WaitForReply, turn);
    }

    /// Votes against, because the cluster has changed and no server is connected. A vote with a
    /// deadline runs until then.
    pub(super) fn lapse(&mut self, turn: &mut Turn<'_>) {
        if !self.needs_server(turn.grant()) {
            self.refuse_without_server(turn);
        }
    }

    /// Decides what the node keeps when a connection or an attempt ends.
    pub(super) fn on_disconnect(
        &mut self,
        next: Next,
        reason: Option<VoteReason>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(reason) = reason {
            *self.reason_without_server = reason;
        }
        self.is_outdated = false;
        let had_deadline = self.needs_server(turn.grant());
        turn.guard.on_closed(turn.server);
        match next {
            Next::Exit { ok: true } => self.refuse_without_server(turn),
            Next::Exit { ok: false } | Next::GiveUp => self.end_lease(turn),
            Next::Retry if self.inherited_until.is_some() => turn.guard.give_up(turn.server),
            Next::Retry if had_deadline => self.wait(Vote::WaitForReply, turn),
            Next::Retry => self.keep_lease(turn),
        }
    }

    /// Keeps the lease of the connection that has just ended: to cast the vote, or to wait if a
    /// vote against would cost the quorum.
    fn keep_lease(&mut self, turn: &mut Turn<'_>) {
        let grant = turn.grant();
        let is_decided = self.vote == Vote::Nack || grant.ring() == turn.local.membership.ring;
        let rest = grant
            .earlier_lease()
            .map_or(0, |lease| lease.end().since(turn.now));
        if rest == 0 {
            self.end_lease(turn);
        } else if turn.is_backed_by(turn.server) {
            if !turn.guard.proof().holds(turn.local) {
                let rest = Millis(u32::try_from(rest).unwrap_or(u32::MAX));
                turn.tell(Notice::VoteKept(rest));
            }
        } else if !is_decided && turn.local.is_quorum_at_stake() {
            self.wait(Vote::WaitForReply, turn);
        } else {
            self.end_lease(turn);
        }
    }

    /// Votes against, unless the grant needs no lease.
    fn end_lease(&mut self, turn: &mut Turn<'_>) {
        turn.guard.end_lease(turn.server);
        turn.guard.expire(turn.server, turn.now, turn.local);
        if !turn.grant().is_held() {
            self.refuse_without_server(turn);
        }
    }

    /// Votes against if the guard ends the grant, or the wait for the vote of a killed daemon is
    /// over.
    ///
    /// A node that waits for a decision keeps waiting if it has returned within its lease. The
    /// server then asks it before others get the vote. A ring that needs no vote also waits for the
    /// first report, which slow heuristics can delay beyond the lease.
    pub(super) fn expire(&mut self, turn: &mut Turn<'_>) {
        let has_ended = turn.guard.expire(turn.server, turn.now, turn.local);
        let is_waiting = self.vote != Vote::Ack || self.is_outdated;
        let grant = turn.grant();
        let may_wait =
            grant.waits() || grant.connection_lease().is_some() && turn.local.needs_no_decision();
        if has_ended && !(is_waiting && may_wait)
            || self.inherited_until.is_some_and(|until| until <= turn.now)
        {
            self.refuse_without_server(turn);
        }
    }

    pub(super) fn refuse(&mut self, reason: VoteReason, turn: &mut Turn<'_>) {
        turn.guard.give_up(turn.server);
        self.inherited_until = None;
        *self.is_own_nack = false;
        self.set(Vote::Nack, reason, turn);
    }

    fn refuse_without_server(&mut self, turn: &mut Turn<'_>) {
        self.refuse(*self.reason_without_server, turn);
        *self.is_own_nack = true;
    }

    /// Accepts the vote, unless the node must withhold it.
    ///
    /// Such a node still waits for the decision under its lease. After a short outage of the whole
    /// network, every node is alone, and a vote against would end the quorum just before the ring
    /// forms again.
    fn accept(&mut self, turn: &mut Turn<'_>) {
        if turn.local.withholds_vote() {
            return self.refuse(VoteReason::AbsentQuorate, turn);
        }
        self.inherited_until = None;
        self.set(Vote::Ack, VoteReason::ServerDecision, turn);
    }

    /// Waits for a decision. Only ACK and NACK replace a vote that the node has kept from an
    /// earlier connection.
    pub(super) fn wait(&mut self, vote: Vote, turn: &mut Turn<'_>) {
        turn.guard.pause(turn.server);
        if !turn.is_backed_by(turn.server) {
            self.set(vote, VoteReason::ServerAwaited, turn);
        }
    }

    fn set(&mut self, to: Vote, reason: VoteReason, turn: &mut Turn<'_>) {
        let from = std::mem::replace(&mut self.vote, to);
        if from != to {
            turn.tell(Notice::VoteChanged {
                from,
                to,
                ring: turn.local.membership.ring,
                reason,
            });
        }
    }
}
