//! The node's guard, which is the only code that can poll votequorum or build a message on which
//! the server's guard relies.
//!
//! **Invariant:** while this node depends on the vote for its quorum, a majority of each set of
//! arbiters is waiting for it. A server *waits* for a node by withholding the vote from other
//! partitions until the node's lease expires or the node *releases* its grant, either by confirming
//! a NACK or by saying goodbye. The guard maintains the invariant with four rules:
//!
//! 1. The guard casts the vote only in the ring for which it was granted, and only if the leases
//!    will last until the vote times out in votequorum. The vote therefore expires in time even if
//!    this process is killed.
//! 2. The guard withdraws the vote as soon as too few grants remain, and again if a delayed
//!    corosync message restores the vote.
//! 3. While a new ring is forming, the guard gives up the previous ring's quorum as soon as too few
//!    servers are waiting.
//! 4. The guard releases a grant only after votequorum has accepted the withdrawal. If the node's
//!    quorum depended on that grant, the confirmation of a NACK also waits for the quorum
//!    notification, except with a C server or if the ring [fails to form](Polls) in time. Two host
//!    names may lead to the same server, so the guard also delays a release that could end another
//!    link's grant.
//!
//! A vote needs no lease if the node has a [`Proof`], or if an administrator has
//! [forced](Guard::force) it.
//!
//! The code that calls the guard is *policy*, which may drop any message from a server and
//! [request](Wish) any poll at any time. The guard trusts the `node` module to report only real
//! events, to pass on every corosync event, and to call [`Guard::settle`] with the active arbiters
//! after every event and [deadline](Guard::next_deadline). See docs/design/safety.md for the whole
//! argument.

mod grant;
mod lease;
mod left_vote;
mod messages;
mod outbox;
mod permit;
mod polls;
mod proof;
mod quorum;
#[cfg(test)]
mod tests;

pub use grant::{Grant, Greeting};
pub use lease::Lease;
pub use messages::Report;
pub use permit::Permit;
pub use polls::Polls;
pub use proof::Proof;
pub use quorum::Quorum;

pub use super::left_vote::LeftVote;
pub use super::local::{Agreed, Local};

use super::event::Action;
use crate::base::{Quorate, RingId, ServerIdentity, Time, Vote};
use crate::wire::{Message, Plain, Relay};
use outbox::{Outbox, is_confirmation};

/// Decides whether this node may cast the vote. In all methods, `server` is the index of the link
/// to a server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Guard {
    grants: Vec<Grant>,
    polls: Polls,
    proof: Proof,
    /// The ring in which an administrator has forced the vote, and the time at which the forced
    /// vote takes effect.
    forced: Option<(RingId, Time)>,
    outbox: Outbox,
    /// Servers whose grants the node has started to release during the current event.
    releasing: Vec<usize>,
    /// The active arbiters, as passed to the last call of [`settle`](Self::settle).
    quorum: Quorum,
}

/// Poll that the policy asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wish {
    Cast,
    Withdraw,
    NoPoll,
}

/// Result of [`Guard::settle`].
#[derive(Debug)]
pub struct Settlement {
    /// The poll, which must be performed before any other action for this event.
    pub poll: Option<Permit>,
    pub confirmations: Vec<Permit>,
}

/// Events from the servers.
impl Guard {
    /// Adds a link to a server. `id` identifies the server that last granted the vote under this
    /// host name.
    pub fn add_server(&mut self, id: ServerIdentity) {
        self.grants.push(Grant::new(id));
    }

    pub fn grant(&self, server: usize) -> &Grant {
        &self.grants[server]
    }

    /// Records that a server has accepted this node.
    pub fn on_accepted(&mut self, server: usize, greeting: Greeting, local: &Local) {
        self.outbox.forget(server);
        self.grants[server].open(greeting, local);
    }

    /// Records the identity of the connected server. The identity is later checked against the
    /// agreement on arbiters.
    pub fn on_identity(&mut self, server: usize, identity: ServerIdentity, local: &Local) {
        self.grants[server].identify(identity, local);
    }

    /// Records that a server has answered a report of the node's ring.
    pub fn on_report_answered(&mut self, server: usize) {
        self.grants[server].note_ring_is_known();
    }

    /// Records the reply to an echo request. Returns the round trip in milliseconds, or `None` if
    /// no such request is pending.
    pub fn on_echo_reply(&mut self, server: usize, seq: u32, now: Time) -> Option<u64> {
        let lease = self.grants[server].connection_lease_mut()?;
        lease.on_echo_reply(seq, now)
    }

    /// Records that a server has accepted the heartbeat in message `seq`.
    pub fn on_heartbeat_accepted(&mut self, server: usize, seq: Option<u32>) {
        if let Some(lease) = self.grants[server].connection_lease_mut() {
            lease.on_confirmed(seq);
        }
    }

    /// Records that a server has refused the heartbeat in message `seq`. Returns whether a change
    /// was pending.
    pub fn on_heartbeat_refused(&mut self, server: usize, seq: Option<u32>) -> bool {
        let lease = self.grants[server].connection_lease_mut();
        lease.is_some_and(|lease| lease.on_refused(seq))
    }

    /// Records the vote in a server's reply. The vote is ignored unless `ring` is the ring that the
    /// node last reported to that server.
    pub fn on_reply(&mut self, server: usize, vote: Vote, ring: RingId) {
        if !self.grants[server].is_reported(ring) {
            return;
        }
        match vote {
            Vote::Ack => {
                // Drop any pending confirmation of an earlier NACK, which the server would mistake
                // for a release of this grant.
                self.outbox.forget_confirmation(server);
                self.grants[server].accept(ring);
            }
            Vote::Nack => self.grants[server].release(),
            Vote::AskLater | Vote::WaitForReply => self.pause(server),
            Vote::NoChange => {}
        }
    }

    /// Records a vote that a server has pushed. Returns the confirmation to send, or `None` if the
    /// node must first withdraw its own vote.
    ///
    /// A NACK for an outdated ring is confirmed immediately, unless the node may be using a grant
    /// from the same server.
    pub fn on_push(&mut self, server: usize, vote: Vote, ring: RingId, seq: u32) -> Option<Permit> {
        // After a goodbye or an expired lease, the guard no longer knows which ring it reported, so
        // it ignores the vote.
        self.grants[server].connection_lease()?;
        let confirmation = Message::VoteInfoReply(Plain { seq: Some(seq) });
        // The server ignores confirmations of all but its latest vote.
        self.outbox.forget_confirmation(server);
        let grant = &self.grants[server];
        // A confirmation makes the server drop this node's grant, even if the NACK was for a
        // different ring.
        let has_current_grant = grant.ring().is_some_and(|held| grant.is_reported(held));
        let may_use_grant = has_current_grant || self.may_end_other_grant(server);
        if vote == Vote::Nack && (grant.is_reported(ring) || may_use_grant) {
            self.give_up(server);
            self.releasing.push(server);
            self.outbox.hold(server, confirmation);
            return None;
        }
        if vote == Vote::Nack && grant.is_held() {
            // The node still holds a grant for an earlier ring, but the server may drop it when it
            // receives the confirmation.
            self.proof.note_gap();
        }
        self.on_reply(server, vote, ring);
        Some(Permit::new(server, Action::Send(confirmation)))
    }

    /// Records that the connection to `server` has closed. If the server supports leases, the lease
    /// remains valid until it expires.
    pub fn on_closed(&mut self, server: usize) {
        self.outbox.forget(server);
        self.grants[server].close();
    }

    /// Records that a server has rejected the link `new` as a duplicate connection. `run`
    /// identifies the server process. If the link `old` was last connected to the same process and
    /// both links are now closed, the grant moves from `old` to `new`.
    pub fn on_other_name(&mut self, old: usize, new: usize, run: u64) {
        if self.grants[old].is_disconnected_from(run)
            && self.grants[new].connection_lease().is_none()
        {
            self.grants[new] = self.grants[old].clone();
            self.grants[old].release();
        }
    }
}

/// Events from corosync. The caller must update `local` first.
impl Guard {
    pub const fn polls(&self) -> &Polls {
        &self.polls
    }

    pub const fn proof(&self) -> &Proof {
        &self.proof
    }

    pub fn on_ring(&mut self, now: Time, local: &Local) {
        self.polls.on_ring(now, local);
        self.proof.on_ring(now, local);
    }

    /// Records that a reload has changed the configured nodes.
    pub fn on_node_list(&mut self, local: &Local) {
        self.proof.on_node_list(local);
    }

    pub fn on_quorum(&mut self, local: &Local) {
        self.proof.on_quorum(local);
        self.note_service(local);
        self.polls.on_quorum(local);
    }

    fn note_service(&mut self, local: &Local) {
        let membership = &local.membership;
        let is_serving = membership.quorate == Quorate::Yes && !membership.forming;
        if let (true, Some(cast_at)) = (is_serving, self.polls.cast_at()) {
            self.proof.note_service(cast_at, local);
        }
    }

    /// Records that corosync has delivered one of this daemon's own messages. The message must have
    /// been sent after the current [probe](Self::probe_ring) started.
    pub fn on_probe_delivered(&mut self) {
        self.proof.on_probe_delivered();
    }

    /// Records that this daemon has joined a process group. corosync only allows joining in a
    /// formed ring, so the ring must have formed.
    pub fn on_group(&mut self) {
        self.proof.note_formed_at_start();
    }

    /// Records that corosync was too busy for the last poll.
    pub fn on_busy(&mut self, now: Time) {
        self.outbox.requeue();
        self.polls.on_busy(now);
    }

    /// Records that the last poll was rejected because votequorum has already moved to a newer
    /// ring.
    pub fn on_old_ring(&mut self) {
        self.outbox.requeue();
        self.polls.on_old_ring();
    }
}

/// Commands from an administrator.
impl Guard {
    /// Forces the vote in this ring after an administrator has confirmed that the absent nodes are
    /// off. Returns when the vote takes effect.
    ///
    /// An absent node may have just renewed its lease, even if this node lost its arbiter long ago.
    /// The vote therefore waits for the longest lease.
    pub fn force(&mut self, now: Time, local: &Local) -> Time {
        let starts_at = now.after(local.longest_vote());
        self.forced = Some((local.membership.ring(), starts_at));
        starts_at
    }
}

/// Calls that the policy may make at any time.
impl Guard {
    /// Stops using the open connection's grant for new polls. A vote that has already been cast
    /// need not be withdrawn.
    pub fn pause(&mut self, server: usize) {
        self.grants[server].pause();
    }

    /// Ends a lease left over from an earlier connection. The grant ends too, unless a [`Proof`]
    /// allows the node to vote without a lease.
    pub fn end_lease(&mut self, server: usize) {
        self.grants[server].end_earlier_lease();
    }

    /// Ends a grant without telling the server.
    pub fn give_up(&mut self, server: usize) {
        self.grants[server].give_up();
    }

    /// Queues an announcement of this node's agreement. If that agreement requires the node to
    /// withdraw its vote, the announcement is only sent after votequorum has accepted the
    /// withdrawal.
    pub fn announce(&mut self, server: usize, relay: Relay) {
        self.outbox.hold(server, Message::Relay(relay));
    }

    pub const fn end_force(&mut self) {
        self.forced = None;
    }

    /// Starts a probe if one is needed. If this returns `true`, the caller must send a message to
    /// its own ring. Delivery of that message proves that the ring was still intact when the node's
    /// leases began.
    pub fn probe_ring(&mut self, now: Time, local: &Local) -> bool {
        has_lease_majority(&self.grants, &self.quorum, now) && self.proof.begin_probe(local)
    }

    /// Returns the action that cancels votequorum's `wait_for_all`, or `None` if cancelling would
    /// be unsafe. Cancelling is safe if the vote is forced, or if this ring
    /// [has already been quorate with the vote](Proof::has_served) and the node is now casting the
    /// vote again.
    pub fn cancel_wait_for_all(&self, now: Time, local: &Local) -> Option<Permit> {
        let has_regained_vote = self.proof.has_served() && self.polls.cast_at().is_some();
        (has_regained_vote || self.is_forced(now, local))
            .then(|| Permit::new(0, Action::CancelWaitForAll))
    }
}

/// Decisions based on the recorded events.
impl Guard {
    /// Value of [`limit`](Self::limit) when there is no deadline for casting the vote.
    pub const UNLIMITED: Time = Time::from_millis(u64::MAX);

    /// Whether the node holds a grant from `server` for the current ring. Returns `false` while the
    /// grant is [paused](Self::pause).
    pub fn backs(&self, server: usize, local: &Local) -> bool {
        self.grants[server].is_active(local)
    }

    /// Returns the deadline for casting the vote with the grant from `server`, or `None` if there
    /// is no [usable grant](Self::backs) for this ring.
    pub fn limit(&self, server: usize, local: &Local) -> Option<Time> {
        if !self.backs(server, local) {
            None
        } else if self.proof.holds(local) {
            Some(Self::UNLIMITED)
        } else {
            self.grants[server].limit(local)
        }
    }

    pub fn allows_poll(&self, server: usize, at: Time, local: &Local) -> bool {
        self.limit(server, local).is_some_and(|limit| at <= limit)
    }

    /// Returns the time from which a forced vote is in effect.
    pub fn forced_from(&self) -> Option<Time> {
        self.forced.map(|(_, starts_at)| starts_at)
    }

    pub fn is_forced(&self, now: Time, local: &Local) -> bool {
        self.forced
            .is_some_and(|(ring, starts_at)| ring == local.membership.ring() && starts_at <= now)
    }

    /// Whether the node may cast the vote now.
    pub fn may_cast(&self, now: Time, local: &Local, quorum: &Quorum) -> bool {
        self.is_forced(now, local)
            || !self.must_abstain(local)
                && quorum.suffice(|server| self.allows_poll(server, now, local))
    }

    /// Whether the node must not cast the vote, regardless of its grants.
    ///
    /// One reason to abstain is that `wait_for_all` has [ended too early](Proof::has_lost_wait) on
    /// a lone node. This reason does not apply if the node is already casting the vote, because
    /// votequorum is then about to send a quorum notification.
    pub fn must_abstain(&self, local: &Local) -> bool {
        local.withholds_vote()
            || self.proof.doubts_quorum(local)
            || self.proof.has_lost_wait(local) && self.polls.cast_at().is_none()
    }

    /// Whether the vote can make this partition quorate.
    pub fn can_use_vote(&self, local: &Local) -> bool {
        let has_enough_votes = if self.proof.has_served() {
            local.membership.has_quorum_with_vote(&local.votes)
        } else {
            local.membership.can_use_vote(&local.votes)
        };
        has_enough_votes && !local.withholds_vote() && !self.proof.has_lost_wait(local)
    }

    /// Whether a majority of the grants will remain valid until the vote from the last poll times
    /// out in votequorum.
    pub fn is_covered(&self, quorum: &Quorum) -> bool {
        quorum.suffice(|server| self.grants[server].covers_poll())
    }

    /// Whether the node has started to release a grant during the current event.
    pub fn is_releasing(&self) -> bool {
        !self.releasing.is_empty()
    }

    /// Returns when to call [`settle`](Self::settle) at the latest.
    pub fn next_deadline(&self) -> Option<Time> {
        let hold = if self.outbox.is_empty() {
            None
        } else {
            self.polls.notification_deadline()
        };
        let leases = self.grants.iter().map(Grant::next_deadline);
        leases
            .chain([hold, self.polls.retry_at(), self.proof.next_deadline()])
            .flatten()
            .min()
    }

    /// Ends the grant from `server` if its lease has expired, unless a [`Proof`] allows the node to
    /// vote without a lease. Returns `true` if the grant has just ended, or if the server has just
    /// stopped withholding the vote from other partitions.
    pub fn expire(&mut self, server: usize, now: Time, local: &Local) -> bool {
        self.proof
            .expire(now, |at| has_lease_majority(&self.grants, &self.quorum, at));
        self.grants[server].expire(now, local, &self.proof)
    }

    /// Ends the grant on each closed link that may be an alias of a link being released. Returns
    /// the links whose grants were ended.
    pub fn end_other_names(&mut self, quorum: &Quorum) -> Vec<usize> {
        let ended: Vec<usize> = (0..self.grants.len())
            .filter(|server| self.is_alias_of_released(*server, quorum))
            .collect();
        for server in &ended {
            self.grants[*server].release();
        }
        ended
    }

    /// Whether the link `server` is closed, still holds a grant, and may lead to the same server as
    /// a link being released.
    ///
    /// A false negative is harmless, because [`may_end_other_grant`](Self::may_end_other_grant)
    /// then delays the release.
    fn is_alias_of_released(&self, server: usize, quorum: &Quorum) -> bool {
        let grant = &self.grants[server];
        let mut released = self
            .releasing
            .iter()
            .copied()
            .chain(self.outbox.unconfirmed());
        grant.is_held()
            && grant.connection_lease().is_none()
            && released.any(|released| {
                quorum.are_one_server(server, released)
                    || !quorum.counts(&[server, released])
                        && grant.may_be_from(&self.grants[released])
            })
    }

    /// Whether sending a release on the link `released` could also end a current or imminent grant
    /// on another link. This can happen because two host names may lead to the same server, even if
    /// their identities differ. Another link is only known to be unaffected in two cases:
    /// - Both links belong to the same set of arbiters, and are not known to be aliases.
    /// - The other link's lease was renewed after the handshake on `released`.
    fn may_end_other_grant(&self, released: usize) -> bool {
        self.grants.iter().enumerate().any(|(server, grant)| {
            server != released
                // If a withdrawal has failed, votequorum still has the vote even though the grant
                // has ended.
                && (grant.may_be_held() || self.polls.has_failed())
                && !self.quorum.are_different_servers(server, released)
                && !grant.was_renewed_after_handshake_of(&self.grants[released])
        })
    }

    /// Discards any grant, forced vote or timer that is no longer valid. This is the first step of
    /// [`settle`](Self::settle).
    pub fn review(&mut self, now: Time, local: &Local, quorum: &Quorum) {
        for server in 0..self.grants.len() {
            self.expire(server, now, local);
        }
        self.end_other_names(quorum);
        if self
            .outbox
            .unconfirmed()
            .any(|server| quorum.counts(&[server]))
        {
            // A NACK from an active arbiter overrides a forced vote.
            self.end_force();
        }
        self.polls.expire(now);
        self.update_poll_coverage(local);
    }

    /// Decides how to poll votequorum at the end of an event. Returns the poll, and the queued
    /// messages that are now safe to send.
    ///
    /// The guard follows the policy's `wish` if that is safe, and withdraws the vote on its own
    /// initiative when necessary.
    pub fn settle(&mut self, wish: Wish, now: Time, local: &Local, quorum: &Quorum) -> Settlement {
        if self.quorum != *quorum {
            self.quorum = quorum.clone();
        }
        self.review(now, local, quorum);
        let vote = if local.is_joining || local.membership.ring.is_none() {
            None
        } else if wish == Wish::Cast && self.may_cast(now, local, quorum) {
            Some(Vote::Ack)
        } else if wish == Wish::Withdraw || self.must_withdraw(now, local, quorum) {
            Some(Vote::Nack)
        } else {
            None
        };
        let poll = vote.map(|vote| self.poll(vote, now, local));
        if self.polls.is_withdrawn() {
            self.proof.note_withdrawal(local);
        }
        // A daemon that starts on a quorate node gets no quorum notification after its first poll,
        // so check here as well.
        self.note_service(local);
        self.releasing.clear();
        Settlement {
            poll,
            confirmations: self.flush_outbox(local, quorum),
        }
    }

    /// Whether the node must withdraw the vote now, even though the policy has not requested a
    /// withdrawal. The first matching case below decides.
    fn must_withdraw(&self, now: Time, local: &Local, quorum: &Quorum) -> bool {
        // This daemon has not polled yet, so corosync is not waiting for it. However, votequorum
        // may still hold the vote of a killed predecessor, which has to be withdrawn before the
        // node releases a grant (rule 4).
        if self.polls.last().is_none() {
            return self.is_releasing();
        }

        // A new ring is forming, and the node claims its old quorum until it polls. If the new ring
        // needs the vote, that claim is only safe while a majority of the servers withholds the
        // vote from other partitions (rule 3).
        if self.polls.is_due() {
            let is_majority_waiting = quorum.suffice(|server| self.keeps_waiting(server));
            return local.is_quorum_at_stake() && !is_majority_waiting;
        }

        // The vote is already withdrawn. Withdraw it again if a delayed corosync message has
        // restored it (rule 2).
        if self.polls.is_withdrawn() {
            return self.polls.may_be_restored();
        }

        // From here on, votequorum may hold the vote, because the last poll either cast it or
        // failed. A forced vote needs no grants.
        if self.is_forced(now, local) {
            return false;
        }

        // Any other vote must be withdrawn once it is no longer valid (rule 2). If corosync was too
        // busy for the last poll, wait until the retry is due, unless a release depends on the
        // withdrawal.
        let is_vote_invalid = local.withholds_vote() || !self.is_covered(quorum);
        let may_poll_now = self.polls.retry_at().is_none() || self.is_releasing();
        is_vote_invalid && may_poll_now
    }

    /// Whether `server` will still withhold the vote from other partitions after the current event.
    /// Returns `false` if the node has given up waiting for the quorum notification, and is
    /// therefore about to confirm the server's NACK.
    fn keeps_waiting(&self, server: usize) -> bool {
        let is_confirming = self.outbox.unconfirmed().any(|to| to == server);
        self.grants[server].waits() && (!is_confirming || self.polls.may_await_notification())
    }

    fn poll(&mut self, vote: Vote, now: Time, local: &Local) -> Permit {
        let forms_without_vote = self.polls.is_due() && vote == Vote::Nack;
        if vote == Vote::Ack {
            self.proof.on_vote(now, local);
        } else if forms_without_vote {
            self.proof.outdate_own_quorum();
        }
        self.polls.on_poll(now, vote, local);
        for grant in &mut self.grants {
            grant.set_covers_poll(false);
            if forms_without_vote && grant.waits() && !grant.is_held() {
                // A server only waits for a node without a grant if it knows that the node is
                // quorate. It may never get such a report for this ring.
                grant.mark_released();
            }
        }
        self.update_poll_coverage(local);
        let cast = Action::Cast {
            ring: local.membership.ring(),
            vote: vote == Vote::Ack,
        };
        Permit::new(0, cast)
    }

    /// Marks each grant that will last until the vote from the last poll times out in votequorum. A
    /// grant stays marked even if its heartbeat is shortened later, because the server still
    /// honours the earlier, longer lease.
    fn update_poll_coverage(&mut self, local: &Local) {
        for server in 0..self.grants.len() {
            let covers_poll = self.polls.cast_at().is_some_and(|at| {
                self.grants[server].covers_poll() || self.allows_poll(server, at, local)
            });
            self.grants[server].set_covers_poll(covers_poll);
        }
    }

    /// Returns the queued messages that are now safe to send (rule 4). No message is sent until
    /// votequorum has accepted the last poll. A NACK confirmation is also held back if the quorum
    /// notification is still outstanding, or if confirming could end another link's grant.
    fn flush_outbox(&mut self, local: &Local, quorum: &Quorum) -> Vec<Permit> {
        // A joining node has never cast the vote.
        let is_vote_known = local.is_joining || self.polls.is_vote_known();
        let awaits_notification = !local.is_joining
            && self.polls.may_await_notification()
            && local.claims_quorum_by_vote()
            && !quorum.suffice(|server| self.grants[server].is_held());
        let awaiting_other_link: Vec<usize> = self
            .outbox
            .unconfirmed()
            .filter(|server| self.may_end_other_grant(*server))
            .collect();
        self.outbox.take_ready(|server, message| {
            if !is_vote_known || !is_confirmation(message) {
                return is_vote_known;
            }
            // Do not keep a C server waiting. It would mistake a late confirmation for that of its
            // next ACK, and never send the ACK.
            let may_send = (!awaits_notification || !self.grants[server].has_leases())
                && !awaiting_other_link.contains(&server);
            if may_send {
                self.grants[server].release();
            }
            may_send
        })
    }
}

/// Whether a majority of the servers has granted leases that expire later than `at`.
fn has_lease_majority(grants: &[Grant], quorum: &Quorum, at: Time) -> bool {
    quorum.suffice(|server| grants[server].is_leased_beyond(at))
}
