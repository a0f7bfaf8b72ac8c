//! Casting of the vote, and the lease that limits it.
//!
//! [C: qdevice-net-cast-vote-timer.c, qdevice-net-echo-request-timer.c]
//!
//! The heartbeat has two lengths:
//! - Short while the cluster is quorate without the device. An isolated node is then detected sooner,
//!   and a lost vote does no harm.
//! - Normal, as in C, while quorum may depend on the vote. Short network failures then do not cost
//!   the vote.

use super::casting::Casting;
use super::event::Turn;
use super::lease::Lease;
use super::phase::{Attempt, Phase};
use super::{Action, Client, Notice, Reason, Timer};
use crate::base::{Millis, Quorate, RingId, Time, Vote, VoteReason};
use crate::vote::WaitForAll;
use crate::wire::{Echo, Message, Options};

impl Client {
    /// Replaces the vote. Casts ACK and NACK at once, even if unchanged.
    pub(super) fn update_vote(&mut self, vote: Vote, reason: VoteReason, turn: &mut Turn<'_>) {
        if vote == Vote::NoChange {
            return;
        }
        let from = self.casting.replace(vote);
        if self.casting.is_active() {
            self.deadlines.clear(Timer::Patience);
        }
        if from != vote {
            let (to, ring) = (vote, self.membership.ring);
            self.history.changed(turn.now, (from, to), ring, reason);
            turn.tell(Notice::VoteChanged {
                from,
                to,
                ring,
                reason,
            });
        }
        if !self.casting.is_active() {
            self.deadlines.clear(Timer::Cast);
            return;
        }
        if from != vote || self.deadlines.get(Timer::Cast).is_none() {
            self.deadlines
                .set(Timer::Cast, turn.now.after(self.config.cast_interval));
        }
        self.cast(turn);
    }

    /// Casts the vote again and schedules the next cast.
    pub(super) fn on_cast_due(&mut self, turn: &mut Turn<'_>) {
        let next = turn.now.after(self.config.cast_interval);
        match self.poll_deadline() {
            // This poll would extend the vote beyond its lease. The next echo reply triggers another poll.
            Some(deadline) if deadline < turn.now => return,
            Some(deadline) if deadline == turn.now => {}
            Some(deadline) => self.deadlines.set(Timer::Cast, next.min(deadline)),
            None => self.deadlines.set(Timer::Cast, next),
        }
        self.cast(turn);
    }

    /// Casts the vote after its lease was renewed, and schedules the last poll that the lease
    /// allows.
    ///
    /// votequorum keeps a vote for some time after a poll, even if this process is killed. That
    /// time must end before the server gives the vote to other nodes.
    pub(super) fn renew_cast(&mut self, turn: &mut Turn<'_>) {
        if let Some(deadline) = self.poll_deadline() {
            self.cast(turn);
            // Leaves a margin, because a poll after the deadline would be skipped.
            let early = Time::from_millis(deadline.as_millis().saturating_sub(POLL_MARGIN));
            let soon = turn.now.after(Millis(1));
            // The heartbeat may be much longer than the timeout of votequorum.
            let usual = turn.now.after(self.config.cast_interval);
            self.deadlines.set(Timer::Cast, early.max(soon).min(usual));
        } else if self.casting.is_active() && self.deadlines.get(Timer::Cast).is_none() {
            // The lease expired and no longer limits this vote: restart the periodic poll.
            self.on_cast_due(turn);
        }
    }

    /// Delays the next poll until the next echo request, if the delay is short. This saves a
    /// wake-up of the processor.
    ///
    /// Does nothing while a lease limits the vote.
    pub(super) fn cast_with_echo(&mut self) {
        let (due, echo) = (
            self.deadlines.get(Timer::Cast),
            self.deadlines.get(Timer::Echo),
        );
        let (Some(due), Some(echo), Some((last, _))) = (due, echo, self.casting.last_poll()) else {
            return;
        };
        let interval = self.config.cast_interval;
        let latest = last
            .after(interval)
            .after(Millis(interval.0 / DELAY_DIVISOR));
        let is_repetition = due <= last.after(REPEAT_DELAY);
        if due < echo
            && echo <= latest
            && !is_repetition
            && !self.casting.poll_due
            && self.poll_deadline().is_none()
        {
            self.deadlines.set(Timer::Cast, echo);
        }
    }

    /// Casts the vote again if the algorithm keeps an ACK without a server.
    pub(super) fn cast_without_lease(&mut self, turn: &mut Turn<'_>) {
        if self.casting.is_ack() && self.phase.has_link() {
            let next = turn.now.after(self.config.cast_interval);
            self.deadlines.set(Timer::Cast, next);
            self.cast(turn);
        }
    }

    /// Returns the latest time at which an ACK may be cast, if a lease limits it.
    ///
    /// `None` in these cases:
    /// - The vote is not ACK.
    /// - This node has no lease from a server.
    /// - The algorithm keeps the vote without a server.
    /// - The lease is shorter than votequorum's timeout, and the partition is quorate without this vote or the server knows
    ///   the heartbeat.
    pub(super) fn poll_deadline(&mut self) -> Option<Time> {
        let session = self.phase.session().map(|session| session.lease);
        let lease = self.kept_lease.or(session)?;
        if !self.casting.is_ack() || self.vote_when_disconnected() == Vote::NoChange {
            return None;
        }
        let is_too_early = lease.awaits_longer() && self.membership.needs_device();
        let deadline = lease.poll_deadline(self.config.timeout);
        deadline.or_else(|| is_too_early.then(|| lease.terms().1))
    }

    /// Returns the vote that the algorithm chooses for a node without a server.
    pub(super) const fn vote_when_disconnected(&self) -> Vote {
        let (quorate, wait_for_all) = (self.membership.quorate, self.config.wait_for_all);
        let strategy = self.config.strategy;
        strategy.vote_when_disconnected(quorate, wait_for_all)
    }

    /// Withdraws the vote kept from the last connection, if the lease of this vote has expired.
    pub(super) fn end_kept_vote(&mut self, turn: &mut Turn<'_>) {
        if self.kept_lease.is_some_and(|lease| lease.end() <= turn.now) {
            self.withdraw_kept_vote(turn);
        }
    }

    /// Withdraws the vote kept from the last connection, if there is one.
    pub(super) fn withdraw_kept_vote(&mut self, turn: &mut Turn<'_>) {
        if self.kept_lease.take().is_some() {
            let (vote, reason) =
                if self.config.wait_for_all == WaitForAll::Yes && !self.membership.needs_device() {
                    // The members are quorate without this vote. But if one of them is just dying, a vote against ends the quorum.
                    self.hold_back(turn.now.after(self.config.cast_interval), turn)
                } else {
                    (Vote::Nack, self.history.reason_without_server)
                };
            self.update_vote(vote, reason, turn);
            self.arm_lease();
        }
    }

    /// Returns until when this node may wait for a server in a new membership, before it votes against.
    ///
    /// `None` if it must vote at once: the partition is quorate without the device, or was not quorate before.
    ///
    /// `kept_lease` is the lease of its vote in the last membership. Nobody else gets the vote before it ends. With
    /// `wait_for_all`, a lost quorum does not return, so the node always waits a little. The C program waits for its next
    /// poll too.
    pub(super) fn patience(&self, kept_lease: Option<Lease>, now: Time) -> Option<Time> {
        let is_at_stake = self.membership.quorate == Quorate::Yes && self.membership.needs_device();
        let end = kept_lease.map(|lease| lease.end());
        let waits = self.config.wait_for_all == WaitForAll::Yes;
        let least = waits.then(|| now.after(self.config.cast_interval));
        end.max(least).filter(|end| is_at_stake && *end > now)
    }

    /// Waits for a server until `end`, instead of voting against at once. Returns the vote meanwhile.
    ///
    /// A vote against ends the quorum.
    pub(super) fn hold_back(&mut self, end: Time, turn: &Turn<'_>) -> (Vote, VoteReason) {
        self.deadlines.set(Timer::Patience, end);
        self.reconnect_soon(turn.now);
        (Vote::WaitForReply, VoteReason::ServerAwaited)
    }

    /// Shortens the delay before the next attempt to connect.
    pub(super) fn reconnect_soon(&mut self, now: Time) {
        if self.deadlines.get(Timer::Backoff).is_some() {
            self.deadlines.set(Timer::Backoff, now.after(SOON));
        } else if self.phase == Phase::Connecting(Attempt::Failed) {
            self.deadlines.set(Timer::Connect, now.after(SOON));
        }
    }

    /// Casts the current vote again after a quorum notification.
    ///
    /// After a token loss, delayed `nodeinfo` messages can make votequorum restore an old vote. Two
    /// partitions could then be quorate until the next periodic poll. [C:
    /// `message_handler_req_exec_votequorum_nodeinfo` in exec/votequorum.c]
    ///
    /// Withdraws the vote once more soon after, because such a message may arrive later and cause no notification
    /// on this node.
    pub(super) fn repeat_vote(&mut self, turn: &mut Turn<'_>) {
        if self.casting.is_active() {
            self.cast(turn);
            if !self.casting.is_ack() {
                self.deadlines
                    .set(Timer::Cast, turn.now.after(REPEAT_DELAY));
            }
        } else if let Some(ring) = self.membership.ring.filter(|_| self.casting.is_withdrawn()) {
            turn.act(Action::Cast { ring, vote: false });
        }
    }

    /// Sets the vote and resumes casting. If corosync waits for a poll, casts the vote at once.
    ///
    /// The C program waits for its next poll interval. This blocks the whole cluster for up to half
    /// of `quorum.device.timeout`.
    pub(super) fn resume(&mut self, vote: Vote, reason: VoteReason, turn: &mut Turn<'_>) {
        self.casting.paused = false;
        self.update_vote(vote, reason, turn);
        self.cast_if_due(turn);
    }

    /// Casts the vote if corosync waits for a poll.
    pub(super) fn cast_if_due(&mut self, turn: &mut Turn<'_>) {
        if self.casting.poll_due && self.casting.is_active() {
            self.cast(turn);
        }
    }

    fn cast(&mut self, turn: &mut Turn<'_>) {
        let Some(ring) = self.membership.ring else {
            return;
        };
        if self.casting.paused {
            return;
        }
        if self.poll_deadline().is_some_and(|at| at < turn.now) {
            // The vote would outlast its lease. An echo reply renews the lease, unless it is from an
            // earlier connection.
            if self.kept_lease.is_none() {
                self.send_echo_now(turn);
            }
            return;
        }
        self.casting.poll(ring, turn);
    }

    /// Schedules another poll soon, because corosync was too busy for the last one.
    ///
    /// Until a poll succeeds, votequorum could count a vote that the server has already given to
    /// other nodes. The C program waits for its next poll interval.
    pub(super) fn retry_cast_soon(&mut self, now: Time) {
        self.casting.on_busy();
        if self.casting.is_active() {
            self.deadlines.set(Timer::Cast, now.after(RETRY_DELAY));
        }
    }

    /// Returns when the next echo request is due. `None` while one is pending.
    pub(super) fn next_echo(&self) -> Option<Time> {
        self.deadlines.get(Timer::Echo)
    }

    /// Sends the next echo request at `now`, unless one is pending.
    pub(super) fn send_echo_at(&mut self, now: Time) {
        if self.next_echo().is_some() {
            self.deadlines.set(Timer::Echo, now);
        }
    }

    pub(super) fn on_echo_due(&mut self, turn: &mut Turn<'_>) {
        if let Some(session) = self.phase.session() {
            let seq = session.lease.start_echo(turn.now);
            turn.send(Message::EchoRequest(Echo::new(seq)));
        }
    }

    /// Sends an echo request now unless one is pending.
    fn send_echo_now(&mut self, turn: &mut Turn<'_>) {
        let session = self.phase.session();
        if session.is_some_and(|session| session.lease.next_echo().is_some()) {
            self.on_echo_due(turn);
            self.arm_lease();
        }
    }

    /// Updates the timers that depend on the lease.
    pub(super) fn arm_lease(&mut self) {
        let Some(session) = self.phase.session() else {
            return;
        };
        let end = session.lease.end();
        let end = self.kept_lease.map_or(end, |kept| kept.end().min(end));
        self.deadlines.set(Timer::Lease, end);
        match session.lease.next_echo() {
            Some(at) => self.deadlines.set(Timer::Echo, at),
            None => self.deadlines.clear(Timer::Echo),
        }
    }

    /// Returns an error if the lease has expired.
    pub(super) fn check_lease(&mut self, now: Time) -> Result<(), Reason> {
        match self.phase.session().map(|session| session.lease) {
            Some(lease) if lease.end() <= now && lease.is_server_silent(now) => {
                Err(Reason::EchoTimeout)
            }
            Some(lease) if lease.end() <= now => Err(Reason::Overslept(lease.age(now))),
            Some(_) | None => Ok(()),
        }
    }

    /// Announces the normal heartbeat if quorum may depend on the device's vote.
    ///
    /// Call this before reporting a membership, because the server uses the heartbeat for its
    /// decision.
    pub(super) fn lengthen_heartbeat(&mut self, turn: &mut Turn<'_>) {
        if !self.membership.is_quorate_without_device(&self.config) {
            self.announce(self.config.heartbeat, turn);
        }
    }

    /// Announces the short heartbeat if the cluster is quorate without the device's vote.
    ///
    /// Call this only right after an echo reply. Otherwise the shorter lease could expire at once.
    /// `millis` is the round-trip time of the echo. A slow connection keeps the normal heartbeat.
    pub(super) fn shorten_heartbeat(&mut self, millis: u64, turn: &mut Turn<'_>) {
        let Some(short) = self.config.short_heartbeat else {
            return;
        };
        let may = self.phase.is_running()
            && millis <= u64::from(short.0) / 4
            && self.membership.is_quorate_without_device(&self.config);
        let lease = self.phase.session().map(|session| session.lease);
        if may && lease.is_some_and(|lease| lease.may_shorten()) {
            self.announce(short, turn);
        }
    }

    fn announce(&mut self, heartbeat: Millis, turn: &mut Turn<'_>) {
        let Some(session) = self.phase.session() else {
            return;
        };
        if session.lease.announced() == heartbeat {
            return;
        }
        let seq = self.last_seq.next();
        session.lease.announce(heartbeat, seq, turn.now);
        turn.send(Message::SetOption(Options {
            seq: Some(seq),
            heartbeat: Some(heartbeat),
            ..Options::default()
        }));
        self.arm_lease();
    }

    /// Returns the lease of the vote that votequorum counts, and ends a kept one. `None` if there is none.
    pub(super) fn take_lease(&mut self, now: Time) -> Option<Lease> {
        let is_running = self.phase.is_running();
        let session = self.phase.session();
        let session = session.filter(|session| is_running && session.server.lease);
        let lease = session.map(|session| session.lease);
        let lease = self.kept_lease.take().or(lease);
        lease.filter(|lease| self.casting.has_vote() && lease.end() > now)
    }

    /// Returns the lease under which a vote cast at `cast_at` may stay in votequorum without this daemon.
    ///
    /// `None` with the short heartbeat: votequorum would keep the vote longer than its lease. The
    /// cluster is then quorate without the vote.
    pub(super) fn lease_to_leave(&mut self, cast_at: Time, now: Time) -> Option<Lease> {
        let lease = self.take_lease(now)?;
        let deadline = lease.poll_deadline(self.config.timeout)?;
        (cast_at <= deadline).then_some(lease)
    }

    /// Takes over the vote of the last daemon. Returns false if this server has not given it for this ring.
    pub(super) fn take_left_vote(&mut self, ring: RingId, now: Time) -> bool {
        let Some(left) = self.left_vote.take() else {
            return false;
        };
        let lease = left.lease(&self.config.host, now);
        // If the timeout was changed meanwhile, the server may give this node up before the old lease ends.
        let lease = lease.filter(|lease| lease.announced() == self.config.heartbeat);
        let (Some(lease), Some(cast_at)) = (lease, left.cast_at(ring)) else {
            return false;
        };
        self.casting = Casting::with_vote(cast_at);
        self.deadlines.set(Timer::Lease, lease.end());
        self.kept_lease = Some(lease);
        true
    }
}

const RETRY_DELAY: Millis = Millis(100);

/// Delay before connecting again when the cluster needs a server.
pub(super) const SOON: Millis = Millis(100);

/// Delay before a withdrawal is repeated after a quorum notification.
const REPEAT_DELAY: Millis = Millis(20);

/// Safety margin before the deadline of a poll, in milliseconds.
const POLL_MARGIN: u64 = 100;

/// The maximum delay of a poll is the poll interval divided by this number.
const DELAY_DIVISOR: u32 = 20;
