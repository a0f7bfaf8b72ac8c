//! The vote of one server: what it has decided, and what remains of that without a connection.
//!
//! **Invariant:** a vote that is granted or awaited has one expiry time. That is the end of the session's lease, or
//! [`Grant::deadline`] if the vote has outlasted its connection. [`Kept::Unleased`] is the only exception.

use super::lease::Lease;
use crate::base::{Diagnostic, Millis, Quorate, Time, Vote, VoteReason, vote_times};
use crate::client::notice::Notice;
use crate::client::reason::Next;
use crate::client::turn::{Local, Turn};

/// Support of one server for this node's vote in the current ring. The voter knows nothing else of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum Backing {
    Against,
    /// The server has not decided. With `has_grant`, it has not revoked its last ACK either.
    Awaited {
        has_grant: bool,
    },
    /// The lease outlasts the vote of a poll until `limit`.
    Leased {
        limit: Time,
    },
    /// The algorithm keeps the vote without a server, or the partition is quorate without the vote.
    Unleased,
}

impl Backing {
    pub(in crate::client) const UNLIMITED: Time = Time::from_millis(u64::MAX);

    /// Returns the latest time for a poll in favour. `None` without an ACK.
    pub(in crate::client) const fn limit(self) -> Option<Time> {
        match self {
            Self::Against | Self::Awaited { .. } => None,
            Self::Leased { limit } => Some(limit),
            Self::Unleased => Some(Self::UNLIMITED),
        }
    }

    pub(in crate::client) fn allows_poll(self, at: Time) -> bool {
        self.limit().is_some_and(|limit| at <= limit)
    }

    /// Whether the server still waits for this node before it gives the vote to others.
    pub(in crate::client) fn has_grant(self) -> bool {
        self.limit().is_some() || self == Self::Awaited { has_grant: true }
    }
}

/// Vote of a server that the previous daemon on this node has left behind.
#[derive(Debug, Clone, Copy)]
pub(in crate::client) enum OldVote {
    None,
    /// It has stopped, and passed this lease on.
    Left(Lease),
    /// It was killed, and votequorum still counts its vote.
    OfKilledDaemon,
}

/// The vote of one server. It outlives the connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Grant {
    state: State,
    /// Limit of a vote from an earlier connection or process, until the server decides again.
    kept: Option<Kept>,
    progress: Progress,
    /// Reason to log if the vote changes without a connection.
    reason_without_server: Diagnostic<VoteReason>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum State {
    Against,
    Awaited {
        /// `AskLater` or `WaitForReply`.
        word: Vote,
        has_grant: bool,
    },
    Granted,
}

/// Reason why a vote outlasts its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kept {
    /// The server gives the vote to no other partition before this lease ends.
    Leased(Lease),
    /// votequorum counts the vote of a killed process. The node withdraws it at this time.
    Inherited { until: Time },
    /// No other partition can become quorate. [`Local::keeps_vote`] has the proof.
    Unleased,
}

/// Remainder of a vote when its connection ends.
enum Remainder {
    /// The daemon was asked to exit. It always withdraws the vote.
    Nothing,
    /// The node has not got a new decision since an earlier connection or process, whose deadline stays.
    EarlierLease,
    /// The node casts the vote until the lease of this connection ends.
    Vote(Lease),
    /// The node waits for the decision until the lease of this connection ends, because a vote against would cost the quorum.
    Wait(Lease),
    /// The vote ends, unless it [needs no lease](Kept::Unleased).
    NoLease,
}

/// Progress of the vote for the current membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Progress {
    /// The connected server does not know the membership yet, so its votes are for the old one.
    Unreported,
    /// Like `Unreported`, but the server has taken the vote of the old membership back. corosync claims the quorum of that
    /// vote until the node polls in the new ring.
    Revoked,
    Undecided,
    Decided,
}

impl Grant {
    /// Creates the vote of a server that has not been asked yet.
    pub(super) fn new() -> Self {
        Self {
            state: State::Awaited {
                word: Vote::AskLater,
                has_grant: false,
            },
            kept: None,
            progress: Progress::Undecided,
            reason_without_server: Diagnostic::new(VoteReason::NoServer),
        }
    }

    pub(super) const fn vote(&self) -> Vote {
        match self.state {
            State::Against => Vote::Nack,
            State::Awaited { word, .. } => word,
            State::Granted => Vote::Ack,
        }
    }

    /// Whether the server has given the vote for the current ring.
    pub(super) fn is_granted(&self) -> bool {
        self.state == State::Granted && self.progress == Progress::Decided
    }

    /// Returns the lease of an earlier connection or process, under which the node still casts the vote.
    pub(super) const fn kept_lease(&self) -> Option<Lease> {
        match (self.state, self.kept) {
            (State::Granted, Some(Kept::Leased(lease))) => Some(lease),
            _ => None,
        }
    }

    /// Returns when the vote ends unless the server is back. `None` if the cluster does not wait for the server.
    pub(super) fn deadline(&self) -> Option<Time> {
        match self.kept? {
            Kept::Leased(lease) => Some(lease.end()),
            Kept::Inherited { until } => Some(until),
            Kept::Unleased => None,
        }
    }

    /// Returns what the vote is worth. `session` is the lease of the connection.
    pub(super) fn backing(&self, session: Option<Lease>, local: &Local) -> Backing {
        match self.progress {
            Progress::Revoked => return Backing::Against,
            Progress::Unreported => {
                let has_grant = self.has_grant();
                return Backing::Awaited { has_grant };
            }
            Progress::Undecided | Progress::Decided => {}
        }
        match self.state {
            State::Against => Backing::Against,
            State::Awaited { has_grant, .. } => Backing::Awaited { has_grant },
            State::Granted if local.keeps_vote() => Backing::Unleased,
            State::Granted => match self.kept_lease().or(session) {
                Some(lease) => self.backing_of_lease(lease, local),
                None => Backing::Against,
            },
        }
    }

    /// Returns until when a lease allows a poll.
    ///
    /// A lease that is shorter than the timeout of votequorum is enough for a partition that is quorate without the vote. It
    /// must also do if the connected server allows no longer one.
    fn backing_of_lease(&self, lease: Lease, local: &Local) -> Backing {
        let must_cover = local.needs_device() && (self.kept.is_some() || lease.awaits_longer());
        match lease.limit(local.config.timeout) {
            Some(limit) => Backing::Leased { limit },
            // The lease is too short, so no poll may follow its renewal.
            None if must_cover => Backing::Leased {
                limit: lease.renewed_at(),
            },
            None => Backing::Unleased,
        }
    }

    /// Applies a vote of the server. Only ACK and NACK replace a kept vote.
    pub(super) fn on_vote(&mut self, vote: Vote, turn: &mut Turn<'_>) {
        let is_kept = self.state == State::Granted && self.kept.is_some();
        match vote {
            Vote::Ack => self.grant(None, turn),
            Vote::Nack => {
                if self.progress == Progress::Unreported && self.has_grant() {
                    self.progress = Progress::Revoked;
                }
                self.revoke(VoteReason::ServerDecision, turn);
            }
            Vote::AskLater | Vote::WaitForReply if !is_kept => self.wait(vote, turn),
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => {}
        }
    }

    /// Continues the vote that the last process has left with this lease.
    pub(super) fn take_over(&mut self, lease: Lease, turn: &mut Turn<'_>) {
        self.grant(Some(Kept::Leased(lease)), turn);
    }

    /// Waits for the server instead of voting against, while votequorum counts the vote of a killed process.
    ///
    /// The wait is as long as the server needs to give up a node that has died before this start.
    pub(super) fn inherit(&mut self, turn: &mut Turn<'_>) {
        let until = turn
            .now
            .after(vote_times::silent(turn.local.config.heartbeat));
        self.kept = Some(Kept::Inherited { until });
        self.wait(Vote::WaitForReply, turn);
    }

    /// Handles a new membership while the server is connected. No vote of the old one counts in it.
    pub(super) fn on_membership(&mut self) {
        self.kept
            .take_if(|kept| !matches!(kept, Kept::Inherited { .. }));
        self.progress = Progress::Unreported;
    }

    /// Handles a new membership while the server is not connected.
    ///
    /// corosync claims its old quorum until the node polls. So the node waits only as long as the old vote would have lasted.
    pub(super) fn on_membership_without_server(&mut self, turn: &mut Turn<'_>) {
        self.progress = Progress::Undecided;
        if self.deadline().is_some() && is_quorum_at_stake(turn.local) {
            self.wait(Vote::WaitForReply, turn);
        } else {
            self.revoke_without_server(turn);
        }
    }

    /// Waits for the server's vote on the membership that was just reported.
    pub(super) fn on_reported(&mut self, turn: &mut Turn<'_>) {
        self.progress = Progress::Undecided;
        self.on_vote(Vote::WaitForReply, turn);
    }

    /// Votes against, because the cluster has changed and no server is connected. A vote with a deadline runs until then.
    pub(super) fn lapse(&mut self, turn: &mut Turn<'_>) {
        if self.deadline().is_none() {
            self.revoke_without_server(turn);
        }
    }

    /// Decides what remains of the vote when the connection ends. `lease` is that of a server that waits for its end.
    ///
    /// Without a lease, the server may give the vote to other nodes right after the disconnect.
    pub(super) fn on_disconnect(
        &mut self,
        next: Next,
        lease: Option<Lease>,
        reason: Option<VoteReason>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(reason) = reason {
            *self.reason_without_server = reason;
        }
        if self.progress != Progress::Decided {
            self.progress = Progress::Undecided;
        }
        match self.remainder(next, lease, turn) {
            Remainder::Nothing => self.revoke_without_server(turn),
            Remainder::EarlierLease => {}
            Remainder::Vote(lease) => self.keep_vote(lease, turn),
            Remainder::Wait(lease) => {
                self.kept = Some(Kept::Leased(lease));
                self.wait(Vote::WaitForReply, turn);
            }
            Remainder::NoLease => self.end_lease(turn),
        }
        debug_assert!(
            self.state == State::Against || self.kept.is_some(),
            "step 3: without a connection, a vote that is granted or awaited has an expiry time or a proof"
        );
    }

    /// Returns the first case that fits the end of a connection.
    fn remainder(&self, next: Next, lease: Option<Lease>, turn: &Turn<'_>) -> Remainder {
        match next {
            Next::Exit { ok: true } => return Remainder::Nothing,
            Next::Exit { ok: false } | Next::GiveUp => return Remainder::NoLease,
            Next::Retry => {}
        }
        if self.deadline().is_some_and(|end| end > turn.now) {
            return Remainder::EarlierLease;
        }
        let is_awaited = self.state != State::Against && self.progress == Progress::Undecided;
        match lease {
            Some(lease) if lease.end() <= turn.now => Remainder::NoLease,
            Some(lease) if self.is_granted() => Remainder::Vote(lease),
            Some(lease) if is_awaited && is_quorum_at_stake(turn.local) => Remainder::Wait(lease),
            Some(_) | None => Remainder::NoLease,
        }
    }

    fn keep_vote(&mut self, lease: Lease, turn: &mut Turn<'_>) {
        self.kept = Some(Kept::Leased(lease));
        if !turn.local.keeps_vote() {
            let time = u32::try_from(lease.end().since(turn.now)).unwrap_or(u32::MAX);
            turn.tell(Notice::VoteKept(Millis(time)));
        }
    }

    /// Ends a vote that has lost the proof that it needs no lease.
    pub(super) fn expire_unproved(&mut self, turn: &mut Turn<'_>) {
        if self.kept == Some(Kept::Unleased) && !turn.local.keeps_vote() {
            self.revoke_without_server(turn);
        }
    }

    /// Ends a kept vote that has reached its [deadline](Self::deadline) while the server knows the node's ring again.
    pub(super) fn expire_with_server(&mut self, turn: &mut Turn<'_>) {
        let is_leased = matches!(self.kept, Some(Kept::Leased(_)));
        if is_leased && matches!(self.state, State::Awaited { .. }) {
            // The node has returned within its lease, so the server asks it before others get the vote. The session's lease
            // applies now.
            self.kept = None;
        } else {
            self.end_lease(turn);
        }
    }

    /// Ends the lease of an earlier connection, because the server that answers now does not wait for it.
    pub(super) fn end_kept_lease(&mut self, turn: &mut Turn<'_>) {
        if matches!(self.kept, Some(Kept::Leased(_))) {
            self.end_lease(turn);
        }
    }

    /// Ends the vote of an earlier connection, because another server answers now.
    ///
    /// A vote that needs no lease stays only if every server counts. Otherwise it may be that of a server that does not.
    pub(super) fn on_other_server(&mut self, turn: &mut Turn<'_>) {
        self.end_kept_lease(turn);
        if self.kept == Some(Kept::Unleased) && turn.local.has_agreed_servers() {
            self.revoke_without_server(turn);
        }
    }

    /// Ends a vote that no lease covers, unless it needs none.
    pub(super) fn end_lease(&mut self, turn: &mut Turn<'_>) {
        if self.has_grant() && self.progress == Progress::Decided && turn.local.keeps_vote() {
            self.kept = Some(Kept::Unleased);
        } else {
            self.revoke_without_server(turn);
        }
    }

    pub(super) fn revoke(&mut self, reason: VoteReason, turn: &mut Turn<'_>) {
        self.kept = None;
        self.set(State::Against, reason, turn);
    }

    fn revoke_without_server(&mut self, turn: &mut Turn<'_>) {
        self.revoke(*self.reason_without_server, turn);
    }

    /// Accepts the vote, unless the node must withhold it.
    ///
    /// Such a node still waits for the decision under its lease. After a short outage of the whole network, every node is
    /// alone, and a vote against would end the quorum just before the ring forms again.
    fn grant(&mut self, kept: Option<Kept>, turn: &mut Turn<'_>) {
        if turn.local.withholds_vote() {
            return self.revoke(VoteReason::AbsentQuorate, turn);
        }
        self.kept = kept;
        self.set(State::Granted, VoteReason::ServerDecision, turn);
    }

    fn wait(&mut self, word: Vote, turn: &mut Turn<'_>) {
        let has_grant = self.has_grant();
        let state = State::Awaited { word, has_grant };
        self.set(state, VoteReason::ServerAwaited, turn);
    }

    /// Whether the server's last decision was an ACK, for this ring or an earlier one.
    pub(super) const fn has_grant(&self) -> bool {
        match self.state {
            State::Against => false,
            State::Awaited { has_grant, .. } => has_grant,
            State::Granted => true,
        }
    }

    fn set(&mut self, state: State, reason: VoteReason, turn: &mut Turn<'_>) {
        let from = self.vote();
        self.state = state;
        let (to, ring) = (self.vote(), turn.local.membership.ring);
        if self.progress == Progress::Undecided && matches!(to, Vote::Ack | Vote::Nack) {
            self.progress = Progress::Decided;
        }
        if from != to {
            turn.tell(Notice::VoteChanged {
                from,
                to,
                ring,
                reason,
            });
        }
    }
}

/// Whether a vote against would end the quorum. Only then is it worth waiting for a server in a new membership.
fn is_quorum_at_stake(local: &Local) -> bool {
    local.membership.quorate == Quorate::Yes && local.needs_device()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::tests::harness::{Bench, OTHER_RING};
    use crate::client::turn::Agreed;

    const NOW: Time = Time::from_millis(1_000);
    const LEASE: Lease = Lease::new(Millis(8_000), NOW);

    /// Returns the facts of a quorate node in a cluster of two nodes.
    fn quorate_with(members: &[u32]) -> Local {
        let mut bench = Bench::connecting();
        bench.membership(OTHER_RING, members);
        bench.node.view().local.clone()
    }

    /// Returns the grant after these votes of the server.
    fn after(votes: &[Vote], local: &Local) -> Grant {
        let mut grant = Grant::new();
        for &vote in votes {
            grant.on_vote(vote, &mut Turn::new(NOW, local, &mut Vec::new()));
        }
        grant
    }

    fn disconnected(
        mut grant: Grant,
        now: Time,
        lease: Option<Lease>,
        local: &Local,
    ) -> (Vote, Option<Time>) {
        let actions = &mut Vec::new();
        grant.on_disconnect(
            Next::Retry,
            lease,
            None,
            &mut Turn::new(now, local, actions),
        );
        (grant.vote(), grant.deadline())
    }

    #[test]
    fn disconnect_keeps_only_what_quorum_needs() {
        let (alone, whole) = (quorate_with(&[1]), quorate_with(&[1, 2]));
        let left = |votes, local| disconnected(after(votes, local), NOW, Some(LEASE), local);
        let end = Some(LEASE.end());
        assert_eq!(left(&[Vote::Ack], &alone), (Vote::Ack, end));
        assert_eq!(left(&[], &alone), (Vote::WaitForReply, end));
        assert_eq!(left(&[], &whole), (Vote::Nack, None));
        assert_eq!(left(&[Vote::Nack], &alone), (Vote::Nack, None));
        assert_eq!(
            left(&[Vote::Nack, Vote::WaitForReply], &alone),
            (Vote::Nack, None)
        );
    }

    #[test]
    fn earlier_lease_outlasts_disconnect() {
        let local = quorate_with(&[1]);
        let mut grant = Grant::new();
        grant.take_over(LEASE, &mut Turn::new(NOW, &local, &mut Vec::new()));
        let vote_at =
            |millis| disconnected(grant.clone(), Time::from_millis(millis), None, &local).0;
        assert_eq!((vote_at(12_199), vote_at(12_200)), (Vote::Ack, Vote::Nack));
    }

    #[test]
    fn ack_after_nack_counts_again() {
        let local = quorate_with(&[1]);
        let grant = after(&[Vote::Ack, Vote::Nack, Vote::Ack], &local);
        assert!(grant.backing(Some(LEASE), &local).allows_poll(NOW));
    }

    #[test]
    fn nack_for_old_ring_counts_only_after_ack() {
        let local = quorate_with(&[1]);
        let undecided = Backing::Awaited { has_grant: false };
        for (first, backing) in [(Vote::Ack, Backing::Against), (Vote::Nack, undecided)] {
            let mut grant = after(&[first], &local);
            grant.on_membership();
            grant.on_vote(Vote::Nack, &mut Turn::new(NOW, &local, &mut Vec::new()));
            assert_eq!(grant.backing(Some(LEASE), &local), backing);
        }
    }

    #[test]
    fn short_lease_limits_polls_only_while_it_grows() {
        let backing = |members, announced: Option<u32>| {
            let (local, mut lease) = (quorate_with(members), Lease::new(Millis(2_000), NOW));
            if let Some(heartbeat) = announced {
                lease.announce(Millis(heartbeat), 5, NOW);
            }
            after(&[Vote::Ack], &local).backing(Some(lease), &local)
        };
        assert_eq!(backing(&[1], Some(8_000)), Backing::Leased { limit: NOW });
        assert_eq!(backing(&[1], Some(1_500)), Backing::Unleased);
        assert_eq!(backing(&[1], None), Backing::Unleased);
        assert_eq!(backing(&[1, 2], Some(8_000)), Backing::Unleased);
    }

    #[test]
    fn new_ring_ends_only_the_kept_lease() {
        let (local, actions) = (quorate_with(&[1]), &mut Vec::new());
        let (mut leased, mut inherited) = (Grant::new(), Grant::new());
        leased.take_over(LEASE, &mut Turn::new(NOW, &local, actions));
        inherited.inherit(&mut Turn::new(NOW, &local, actions));
        leased.on_membership();
        inherited.on_membership();
        assert_eq!(leased.deadline(), None);
        assert_eq!(inherited.deadline(), Some(Time::from_millis(13_000)));
    }

    fn unleased(local: &Local) -> Grant {
        Grant {
            kept: Some(Kept::Unleased),
            ..after(&[Vote::Ack], local)
        }
    }

    #[test]
    fn unleased_vote_ends_without_proof() {
        let local = quorate_with(&[1]);
        let mut grant = unleased(&local);
        grant.expire_unproved(&mut Turn::new(NOW, &local, &mut Vec::new()));
        assert_eq!(grant.vote(), Vote::Nack);
    }

    #[test]
    fn other_server_ends_unleased_vote_of_agreed_one() {
        let mut bench = Bench::connecting();
        bench.take_part();
        let mut local = bench.node.view().local.clone();
        for (on_servers, vote) in [(true, Vote::Nack), (false, Vote::Ack)] {
            local.agreed = local.agreed.map(|agreed| Agreed {
                on_servers,
                ..agreed
            });
            let mut grant = unleased(&local);
            grant.on_other_server(&mut Turn::new(NOW, &local, &mut Vec::new()));
            assert_eq!(grant.vote(), vote);
        }
    }
}
