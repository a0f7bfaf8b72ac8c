//! The promise of one server to this node, and its end.
//!
//! **Invariant:** a grant is for one ring, and has one lease: that of the connection on which its ACK has arrived. Only a
//! [`Proof`] upholds it beyond that lease. It never counts for another server than the one that has given it.

use super::lease::Lease;
use super::proof::Proof;
use crate::base::{RingId, ServerIdentity, Time};
use crate::client::local::Local;

/// The facts of a connection on which a server has just accepted this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Greeting {
    /// Id in its reply to INIT. For a server without one, the identity of its certificate.
    pub id: ServerIdentity,
    /// Random number of the server process, if it has one.
    pub run: Option<u64>,
    /// Whether the server waits for the end of the lease when the connection ends. A C server does not.
    pub has_leases: bool,
    /// Ring in INIT.
    pub ring: RingId,
    /// Lease that has begun with INIT.
    pub lease: Lease,
    /// Arrival of the reply to INIT.
    pub accepted_at: Time,
}

/// The promise of the server at one link. It outlives the connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Grant {
    /// [`Greeting::id`] of the last connection.
    id: ServerIdentity,
    /// Identity by which the nodes agree on the server. Its id is the same, unless it has stored that before it had certificates.
    identity: ServerIdentity,
    /// [`Greeting::run`] of the last connection.
    run: Option<u64>,
    /// [`Greeting::accepted_at`] of the last connection.
    accepted_at: Time,
    connection: Option<Connection>,
    standing: Standing,
    term: Term,
    /// Whether the lease outlasts the vote of the last poll.
    covers_poll: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Connection {
    lease: Lease,
    has_leases: bool,
    /// Whether the server has got the configured nodes. After a crash, it assumes a grant for each of them.
    has_nodes: bool,
    /// Ring of INIT or of the last membership report.
    reported: RingId,
    /// Whether the server knows a ring of this node. Only then does it ask the node before others get the vote.
    is_ring_known: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Standing {
    /// The server may give the vote to others at any time.
    Released,
    /// The node has no vote, but has not released the server either.
    Undecided,
    Granted(RingId),
    /// The server has told the node to wait for a new decision.
    Paused(RingId),
}

/// The lease that limits the standing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Term {
    /// That of the open connection, if there is one.
    Connection,
    /// That of an earlier connection or daemon. Nothing renews it.
    Earlier(Lease),
    Ended,
}

impl Grant {
    pub(super) const fn new(id: ServerIdentity) -> Self {
        Self {
            id,
            identity: ServerIdentity::Unknown,
            run: None,
            accepted_at: Time::from_millis(0),
            connection: None,
            standing: Standing::Released,
            term: Term::Connection,
            covers_poll: false,
        }
    }

    pub const fn identity(&self) -> ServerIdentity {
        self.identity
    }

    /// Returns the ring of the last ACK, while the node holds that grant.
    pub const fn ring(&self) -> Option<RingId> {
        match self.standing {
            Standing::Granted(ring) | Standing::Paused(ring) => Some(ring),
            Standing::Released | Standing::Undecided => None,
        }
    }

    /// Whether the node holds a grant, for this ring or an earlier one.
    pub const fn is_held(&self) -> bool {
        self.ring().is_some()
    }

    /// Whether the node holds a grant, or an ACK may be on its way.
    pub(super) const fn may_be_held(&self) -> bool {
        self.is_held() || self.connection.is_some()
    }

    /// Whether the server asks this node, or waits for its lease, before it gives the vote to others.
    pub fn waits(&self) -> bool {
        let is_ring_known = self.connection.is_some_and(|open| open.is_ring_known);
        self.standing != Standing::Released && (is_ring_known || self.earlier_lease().is_some())
    }

    /// Whether the grant is from an earlier connection or daemon.
    pub fn is_kept(&self) -> bool {
        self.term != Term::Connection
    }

    pub const fn earlier_lease(&self) -> Option<Lease> {
        match self.term {
            Term::Earlier(lease) => Some(lease),
            Term::Connection | Term::Ended => None,
        }
    }

    pub fn connection_lease(&self) -> Option<Lease> {
        self.connection.map(|open| open.lease)
    }

    /// Returns the lease for which the server waits even without a connection.
    pub fn lasting_lease(&self) -> Option<Lease> {
        if self.term == Term::Connection && !self.has_leases() {
            return None;
        }
        self.lease()
    }

    /// Whether the last report on the open connection had this ring.
    pub fn is_reported(&self, ring: RingId) -> bool {
        self.connection.is_some_and(|open| open.reported == ring)
    }

    pub const fn covers_poll(&self) -> bool {
        self.covers_poll
    }

    fn lease(&self) -> Option<Lease> {
        match self.term {
            Term::Connection => self.connection_lease(),
            Term::Earlier(lease) => Some(lease),
            Term::Ended => None,
        }
    }

    pub(super) fn has_leases(&self) -> bool {
        self.connection.is_some_and(|open| open.has_leases)
    }

    /// Whether the node holds a grant whose lease lasts beyond this time.
    pub(super) fn is_leased_beyond(&self, at: Time) -> bool {
        self.is_held() && self.lease().is_some_and(|lease| lease.end() > at)
    }

    pub(super) fn is_active(&self, local: &Local) -> bool {
        self.standing == Standing::Granted(local.membership.ring())
    }

    /// Whether the last connection has led to this server process, and is closed.
    pub(super) fn has_left(&self, run: u64) -> bool {
        self.run == Some(run) && self.connection.is_none()
    }

    /// Whether both may be from one server. A server is anonymous on one connection and known on another if only that one has TLS.
    pub(super) fn may_be_from(&self, other: &Self) -> bool {
        self.identity.may_be(other.identity)
            || [self.identity, other.identity].contains(&ServerIdentity::Anonymous)
    }

    /// Whether this link has had an answer to a request that it has sent after `other` was accepted.
    ///
    /// A server accepts one connection of each node, so a message on `other` then cannot end the grant of this link. That this
    /// link is open shows nothing: the server may have seen its end first. Nor does the answer show anything about a kept grant,
    /// which may be that of another server.
    pub(super) fn has_outlived_accept_of(&self, other: &Self) -> bool {
        !self.is_kept()
            && self
                .connection_lease()
                .is_some_and(|lease| lease.renewed_at() > other.accepted_at)
    }

    /// Returns the latest time for a poll in favour, by the lease.
    ///
    /// A lease that is shorter than the timeout of votequorum is enough for a partition that is quorate without the vote. It
    /// must also do if the connected server allows no longer one. Otherwise the limit has always passed.
    pub(super) fn limit(&self, local: &Local) -> Option<Time> {
        let lease = self.lease()?;
        let is_longest = !self.is_kept() && lease.is_longest(local.config.heartbeat);
        match lease.limit(local.config.timeout) {
            Some(limit) => Some(limit),
            None if is_longest || local.is_surely_quorate() => Some(super::Guard::UNLIMITED),
            None => Some(Time::default()),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let leases = [self.earlier_lease(), self.connection_lease()];
        leases.iter().flatten().map(Lease::end).min()
    }

    pub(super) fn connection_lease_mut(&mut self) -> Option<&mut Lease> {
        self.connection.as_mut().map(|open| &mut open.lease)
    }

    pub(super) const fn set_covers_poll(&mut self, covers_poll: bool) {
        self.covers_poll = covers_poll;
    }

    pub(super) fn open(&mut self, greeting: Greeting, local: &Local) {
        self.close();
        if !self.id.may_be(greeting.id) {
            self.leave_to_other_server(local);
        }
        // A restarted server learns only from the new heartbeat how long a kept vote lasts.
        let outlasts_greeting = self
            .earlier_lease()
            .is_some_and(|earlier| earlier.terms().0 > greeting.lease.terms().0);
        if !greeting.has_leases || outlasts_greeting && self.is_active(local) {
            self.end_earlier_lease();
        }
        if self.standing == Standing::Released {
            self.standing = Standing::Undecided;
        }
        self.id = greeting.id;
        self.run = greeting.run;
        self.accepted_at = greeting.accepted_at;
        self.connection = Some(Connection {
            lease: greeting.lease,
            has_leases: greeting.has_leases,
            has_nodes: false,
            reported: greeting.ring,
            is_ring_known: false,
        });
    }

    pub(super) fn identify(&mut self, identity: ServerIdentity, local: &Local) {
        if !self.identity.may_be(identity) {
            self.leave_to_other_server(local);
        }
        if self.id == self.identity {
            // The server has loaded other certificates, and its id follows them.
            self.id = identity;
        }
        self.identity = identity;
    }

    /// Ends what the node has kept, because another server answers at the link.
    ///
    /// A grant that the proof upholds stays only if every server counts. Otherwise it may be that of a server that does not.
    fn leave_to_other_server(&mut self, local: &Local) {
        if let Term::Earlier(_) | Term::Ended = self.term {
            self.term = Term::Ended;
            if local.has_agreed_servers() {
                self.standing = Standing::Undecided;
            }
        }
    }

    pub(super) const fn report_nodes(&mut self) {
        if let Some(open) = &mut self.connection {
            open.has_nodes = true;
        }
    }

    /// Records the report of a ring. `None` if that must wait for a connection, or for the report of the configured nodes.
    pub(super) fn report_ring(&mut self, ring: RingId) -> Option<()> {
        self.connection
            .as_mut()
            .filter(|open| open.has_nodes)?
            .reported = ring;
        Some(())
    }

    pub(super) const fn note_ring_is_known(&mut self) {
        if let Some(open) = &mut self.connection {
            open.is_ring_known = true;
        }
    }

    pub(super) const fn accept(&mut self, ring: RingId) {
        self.standing = Standing::Granted(ring);
        self.term = Term::Connection;
        self.note_ring_is_known();
    }

    pub(super) const fn resume(&mut self, ring: RingId, lease: Lease, identity: ServerIdentity) {
        self.identity = identity;
        self.standing = Standing::Granted(ring);
        self.term = Term::Earlier(lease);
    }

    pub(super) const fn pause(&mut self) {
        if let (Standing::Granted(ring), Term::Connection) = (self.standing, self.term) {
            self.standing = Standing::Paused(ring);
        }
    }

    pub(super) fn close(&mut self) {
        if self.term == Term::Connection && self.waits() {
            self.term = self.lasting_lease().map_or(Term::Ended, Term::Earlier);
        }
        self.connection = None;
    }

    pub(super) fn end_earlier_lease(&mut self) {
        if self.is_kept() {
            self.term = Term::Ended;
        }
    }

    pub(super) const fn give_up(&mut self) {
        if self.is_held() {
            self.standing = Standing::Undecided;
        }
        self.term = Term::Connection;
        self.covers_poll = false;
    }

    pub(super) const fn stop_relying(&mut self) {
        self.standing = Standing::Released;
    }

    pub(super) const fn release(&mut self) {
        self.give_up();
        self.stop_relying();
    }

    /// Ends the grant if neither a lease nor the proof upholds it. Returns whether that was so.
    pub(super) fn expire(&mut self, now: Time, local: &Local, proof: &Proof) -> bool {
        if self
            .connection_lease()
            .is_some_and(|lease| lease.end() <= now)
        {
            self.close();
        }
        if self.earlier_lease().is_some_and(|lease| lease.end() <= now) {
            self.term = Term::Ended;
        }
        let has_ended = self.term == Term::Ended
            && !(self.ring() == Some(local.membership.ring()) && proof.holds(local));
        if has_ended {
            self.give_up();
        }
        has_ended
    }
}
