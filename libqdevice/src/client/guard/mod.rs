//! The guard of the node: the only code that can poll votequorum, or write a message on which the guard of a server relies.
//!
//! **Invariant:** while this node is quorate by the vote, a majority of each set of arbiters waits for it. A server waits until
//! the node releases it, with a confirmation of its NACK or a goodbye, or until the node's lease has ended. So the guard
//!
//! 1. casts the vote only in the ring of the grants, and only while their leases outlast votequorum's timeout. That also
//!    covers a kill of this process,
//! 2. withdraws the vote as soon as too few of those grants are left, and again if an old message of corosync restores it,
//! 3. ends the old quorum of a forming ring as soon as too few servers wait, and
//! 4. releases a server only after votequorum has accepted the withdrawal. A confirmation also waits until votequorum has counted it.
//!    A server may be known under two names, so a release also waits while it could end a grant under the other one.
//!
//! Two votes need no lease: one with a [`Proof`], and one that an administrator has [forced](Guard::force).
//!
//! The rest of the node is policy. It may leave out any message of a server, and may [wish](Wish) anything at any time. The guard
//! relies on the module `node` for three things: no event is invented, every event of corosync is passed on, and every event and
//! [deadline](Guard::next_deadline) ends with [`Guard::settle`], for the servers that the agreement counts.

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

/// The facts that decide whether this node may vote. A `server` is the index of a link.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Guard {
    grants: Vec<Grant>,
    polls: Polls,
    proof: Proof,
    /// Ring in which an administrator has forced the vote, and when the leases of the absent nodes must have ended.
    forced: Option<(RingId, Time)>,
    outbox: Outbox,
    /// Servers that this call releases, or begins to release.
    releasing: Vec<usize>,
    /// The servers that have counted at the last [`settle`](Self::settle).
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
    /// Must precede all other actions of the call.
    pub poll: Option<Permit>,
    pub confirmations: Vec<Permit>,
}

/// Events of the servers.
impl Guard {
    /// Adds a server. `id` is that of the server which has given the last vote under its name.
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

    /// Records the identity by which the nodes know the connected server.
    pub fn on_identity(&mut self, server: usize, identity: ServerIdentity, local: &Local) {
        self.grants[server].identify(identity, local);
    }

    /// Records that a server has answered a report of the node's ring.
    pub fn on_report_answered(&mut self, server: usize) {
        self.grants[server].note_ring_is_known();
    }

    /// Records the reply to an echo request. Returns the round trip in milliseconds, or `None` if no such request is pending.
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

    /// Records that a server has refused the heartbeat in message `seq`. Returns whether a change was pending.
    pub fn on_heartbeat_refused(&mut self, server: usize, seq: Option<u32>) -> bool {
        let lease = self.grants[server].connection_lease_mut();
        lease.is_some_and(|lease| lease.on_refused(seq))
    }

    /// Records the vote in a reply of a server.
    pub fn on_reply(&mut self, server: usize, vote: Vote, ring: RingId) {
        if !self.grants[server].is_reported(ring) {
            return;
        }
        match vote {
            Vote::Ack => {
                // The server would take a late confirmation for the end of this grant.
                self.outbox.forget_confirmation(server);
                self.grants[server].accept(ring);
            }
            Vote::Nack => self.grants[server].release(),
            Vote::AskLater | Vote::WaitForReply => self.pause(server),
            Vote::NoChange => {}
        }
    }

    /// Records a vote that a server has pushed. Returns its confirmation, unless that must wait for the withdrawal.
    ///
    /// A NACK for an earlier report is confirmed at once, unless the node may use a grant of that server.
    pub fn on_push(&mut self, server: usize, vote: Vote, ring: RingId, seq: u32) -> Option<Permit> {
        // After a goodbye or the end of its lease, the connection cannot tell which report a NACK is for.
        self.grants[server].connection_lease()?;
        let confirmation = Message::VoteInfoReply(Plain { seq: Some(seq) });
        // A server counts only the confirmation of its latest vote.
        self.outbox.forget_confirmation(server);
        let grant = &self.grants[server];
        // The confirmation ends every grant at the server, whichever ring the NACK names.
        let has_current_grant = grant.ring().is_some_and(|held| grant.is_reported(held));
        let may_use_grant = has_current_grant || self.may_end_other_grant(server);
        if vote == Vote::Nack && (grant.is_reported(ring) || may_use_grant) {
            self.give_up(server);
            self.releasing.push(server);
            self.outbox.hold(server, confirmation);
            return None;
        }
        if vote == Vote::Nack && grant.is_held() {
            // The node still waits under that grant, but the server may end it.
            self.proof.note_gap();
        }
        self.on_reply(server, vote, ring);
        Some(Permit::new(server, Action::Send(confirmation)))
    }

    /// Records the end of a connection. Its lease stays if the server waits for it.
    pub fn on_closed(&mut self, server: usize) {
        self.outbox.forget(server);
        self.grants[server].close();
    }

    /// Records that the server process `run` has refused the link `new` as a duplicate.
    ///
    /// If link `old` has led to that process and both are closed, its grant moves to `new`.
    pub fn on_other_name(&mut self, old: usize, new: usize, run: u64) {
        if self.grants[old].has_left(run) && self.grants[new].connection_lease().is_none() {
            self.grants[new] = self.grants[old].clone();
            self.grants[old].release();
        }
    }
}

/// Events of corosync. `local` has the state after the event.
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

    /// Records that corosync has delivered a message which this daemon has sent after the last [probe](Self::probe_ring) began.
    pub fn on_probe_delivered(&mut self) {
        self.proof.on_probe_delivered();
    }

    /// Records that this daemon is in a process group. corosync admits it only while its ring is formed.
    pub fn on_group(&mut self) {
        self.proof.note_formed_at_start();
    }

    /// Records that corosync was too busy for the last poll.
    pub fn on_busy(&mut self, now: Time) {
        self.outbox.hold_again();
        self.polls.on_busy(now);
    }

    /// Records that votequorum has rejected the last poll, because it is in the next ring.
    pub fn on_old_ring(&mut self) {
        self.outbox.hold_again();
        self.polls.on_old_ring();
    }
}

/// Event of an administrator.
impl Guard {
    /// Records the word of an administrator that the absent nodes are off. Returns when it begins to back the vote in this ring.
    ///
    /// An arbiter may have served an absent node until just before the command, however long this node has lost it.
    pub fn force(&mut self, now: Time, local: &Local) -> Time {
        let starts_at = now.after(local.longest_vote());
        self.forced = Some((local.membership.ring(), starts_at));
        starts_at
    }
}

/// Calls that the policy may make at any time.
impl Guard {
    /// Stops polling under a grant of the open connection. The grant still covers the last poll.
    pub fn pause(&mut self, server: usize) {
        self.grants[server].pause();
    }

    /// Ends the lease of an earlier connection. Its grant stays only with a [`Proof`].
    pub fn end_lease(&mut self, server: usize) {
        self.grants[server].end_earlier_lease();
    }

    /// Ends a grant without telling the server.
    pub fn give_up(&mut self, server: usize) {
        self.grants[server].give_up();
    }

    /// Sends an announcement once votequorum has accepted the poll that fits it.
    pub fn announce(&mut self, server: usize, relay: Relay) {
        self.outbox.hold(server, Message::Relay(relay));
    }

    pub const fn end_force(&mut self) {
        self.forced = None;
    }

    /// Begins to check that no member has left the ring before the leases began. Returns whether to send a message for that.
    pub fn probe_ring(&mut self, now: Time, local: &Local) -> bool {
        has_leases(&self.grants, &self.quorum, now) && self.proof.begin_probe(local)
    }

    /// Returns the request to end votequorum's wait for all nodes.
    ///
    /// A forced vote allows that. So does a vote that has returned to a ring which [has served](Proof::has_served).
    pub fn cancel_wait_for_all(&self, now: Time, local: &Local) -> Option<Permit> {
        let has_regained_vote = self.proof.has_served() && self.polls.cast_at().is_some();
        (has_regained_vote || self.is_forced(now, local))
            .then(|| Permit::new(0, Action::CancelWaitForAll))
    }
}

/// Conclusions from the facts.
impl Guard {
    /// Limit of a vote that needs no lease.
    pub const UNLIMITED: Time = Time::from_millis(u64::MAX);

    /// Whether a server has granted the vote for the current ring, and has not asked the node to wait since.
    pub fn backs(&self, server: usize, local: &Local) -> bool {
        self.grants[server].is_active(local)
    }

    /// Returns the latest time at which the grant of a server allows a poll in favour. `None` unless it [backs](Self::backs) the vote.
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

    /// Returns when the forced vote begins, or has begun.
    pub fn forced_from(&self) -> Option<Time> {
        self.forced.map(|(_, starts_at)| starts_at)
    }

    pub fn is_forced(&self, now: Time, local: &Local) -> bool {
        self.forced
            .is_some_and(|(ring, starts_at)| ring == local.membership.ring() && starts_at <= now)
    }

    /// Whether the node may poll in favour now.
    pub fn may_cast(&self, now: Time, local: &Local, quorum: &Quorum) -> bool {
        self.is_forced(now, local)
            || !self.must_abstain(local)
                && quorum.suffice(|server| self.allows_poll(server, now, local))
    }

    /// Whether no grant lets this node vote.
    ///
    /// A vote that is already cast stays when the wait for all nodes ends, because the quorum notification then follows.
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

    /// Whether a majority of the grants outlasts the vote of the last poll.
    pub fn is_covered(&self, quorum: &Quorum) -> bool {
        quorum.suffice(|server| self.grants[server].covers_poll())
    }

    /// Whether this call tells a server that the vote is withdrawn, or begins to do so.
    pub fn is_releasing(&self) -> bool {
        !self.releasing.is_empty()
    }

    /// Returns when to call [`settle`](Self::settle) at the latest.
    pub fn next_deadline(&self) -> Option<Time> {
        let hold = if self.outbox.is_empty() {
            None
        } else {
            self.polls.wait_for_count_ends_at()
        };
        let leases = self.grants.iter().map(Grant::next_deadline);
        leases
            .chain([hold, self.polls.retry_at(), self.proof.next_deadline()])
            .flatten()
            .min()
    }

    /// Ends the grant of a server if neither a lease nor the proof upholds it. Returns whether the node has lost it, or its wait.
    pub fn expire(&mut self, server: usize, now: Time, local: &Local) -> bool {
        self.proof
            .expire(now, |at| has_leases(&self.grants, &self.quorum, at));
        self.grants[server].expire(now, local, &self.proof)
    }

    /// Ends the grants of closed connections that may lead to a server which this call releases. Returns their servers.
    pub fn end_other_names(&mut self, quorum: &Quorum) -> Vec<usize> {
        let ended: Vec<usize> = (0..self.grants.len())
            .filter(|server| self.is_other_name_of_released(*server, quorum))
            .collect();
        for server in &ended {
            self.grants[*server].release();
        }
        ended
    }

    /// This only saves the wait of [`may_end_other_grant`](Self::may_end_other_grant), so it may miss a name.
    fn is_other_name_of_released(&self, server: usize, quorum: &Quorum) -> bool {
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

    /// Whether a release on this link could also end a grant that the node has, or is about to get, on another link.
    ///
    /// Two names may lead to one server, whatever identities they have shown. Only two facts rule that out: the links count
    /// together, or the other link has had an answer since this one was accepted.
    fn may_end_other_grant(&self, released: usize) -> bool {
        self.grants.iter().enumerate().any(|(server, grant)| {
            server != released
                // After a failed withdrawal, votequorum still has the vote of a grant that has ended.
                && (grant.may_be_held() || self.polls.has_failed())
                && !self.quorum.are_different_servers(server, released)
                && !grant.has_outlived_accept_of(&self.grants[released])
        })
    }

    /// Ends everything that has lost its basis. [`settle`](Self::settle) does this too.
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
            // An arbiter that reaches the node can move even a forced vote.
            self.end_force();
        }
        self.polls.expire(now);
        self.update_cover(local);
    }

    /// Ends a call: polls as wished if that is safe, or against if that is necessary. Then lets go of the messages that need not wait.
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
        // A daemon that has inherited the quorum gets no further notification of it.
        self.note_service(local);
        self.releasing.clear();
        Settlement {
            poll,
            confirmations: self.let_messages_go(local, quorum),
        }
    }

    fn must_withdraw(&self, now: Time, local: &Local, quorum: &Quorum) -> bool {
        if self.polls.last().is_none() {
            // votequorum may still count the vote of a killed daemon. It does not wait for a daemon that has never polled.
            self.is_releasing()
        } else if self.polls.is_due() {
            // corosync claims the quorum of the old ring until the node polls in the new one.
            local.is_quorum_at_stake() && !quorum.suffice(|server| self.keeps_waiting(server))
        } else if self.polls.is_withdrawn() {
            self.polls.may_be_restored()
        } else if self.is_forced(now, local) {
            false
        } else {
            let may_poll = self.polls.retry_at().is_none() || self.is_releasing();
            may_poll && (local.withholds_vote() || !self.is_covered(quorum))
        }
    }

    /// Whether a server still waits after this call. One whose confirmation no longer waits for the count does not.
    fn keeps_waiting(&self, server: usize) -> bool {
        let is_confirming = self.outbox.unconfirmed().any(|to| to == server);
        self.grants[server].waits() && (!is_confirming || self.polls.may_wait_for_count())
    }

    fn poll(&mut self, vote: Vote, now: Time, local: &Local) -> Permit {
        let forms_without_vote = self.polls.is_due() && vote == Vote::Nack;
        if vote == Vote::Ack {
            self.proof.on_vote(now, local);
        } else if forms_without_vote {
            self.proof.outdate_own_quorum();
        }
        self.polls.record(now, vote);
        for grant in &mut self.grants {
            grant.set_covers_poll(false);
            if forms_without_vote && grant.waits() && !grant.is_held() {
                // This server may not hear that the ring is quorate, and then has no reason to wait for the node.
                grant.stop_relying();
            }
        }
        self.update_cover(local);
        let cast = Action::Cast {
            ring: local.membership.ring(),
            vote: vote == Vote::Ack,
        };
        Permit::new(0, cast)
    }

    /// A grant that has once allowed the last poll covers it until the grant ends. A shorter heartbeat does not shorten
    /// the server's wait for that poll.
    fn update_cover(&mut self, local: &Local) {
        for server in 0..self.grants.len() {
            let covers_poll = self.polls.cast_at().is_some_and(|at| {
                self.grants[server].covers_poll() || self.allows_poll(server, at, local)
            });
            self.grants[server].set_covers_poll(covers_poll);
        }
    }

    fn let_messages_go(&mut self, local: &Local, quorum: &Quorum) -> Vec<Permit> {
        // A joining node has never cast the vote.
        let is_vote_known = local.is_joining || self.polls.is_vote_known();
        let awaits_count = !local.is_joining
            && self.polls.may_wait_for_count()
            && local.claims_quorum_by_vote()
            && !quorum.suffice(|server| self.grants[server].is_held());
        let awaiting_other_link: Vec<usize> = self
            .outbox
            .unconfirmed()
            .filter(|server| self.may_end_other_grant(*server))
            .collect();
        self.outbox.let_go(|server, message| {
            if !is_vote_known || !is_confirmation(message) {
                return is_vote_known;
            }
            // A C server takes a late confirmation for that of a later ACK, which it then never sends.
            let may_go = (!awaits_count || !self.grants[server].has_leases())
                && !awaiting_other_link.contains(&server);
            if may_go {
                self.grants[server].release();
            }
            may_go
        })
    }
}

/// Whether the leases of a majority last beyond this time.
fn has_leases(grants: &[Grant], quorum: &Quorum, at: Time) -> bool {
    quorum.suffice(|server| grants[server].is_leased_beyond(at))
}
