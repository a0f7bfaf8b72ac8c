//! The node's record of the grant that one server has given it.
//!
//! **Invariant:** a grant is valid for one ring, and expires with the lease of the connection on
//! which its ACK arrived. Only a [`Proof`] can extend it beyond that lease. A grant is never
//! attributed to any server but the one that gave it.

use super::lease::Lease;
use super::proof::Proof;
use crate::base::{RingId, ServerIdentity, Time};
use crate::client::local::Local;

/// Result of a successful handshake with a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Greeting {
    /// Server id from the reply to INIT. If the reply contains no id, the identity derived from the
    /// server's certificate is used instead.
    pub id: ServerIdentity,
    /// Random number that identifies the server process, if the server sent one.
    pub run: Option<u64>,
    /// Whether the server supports leases. Such a server waits for a disconnected node's lease to
    /// expire. C servers do not support leases.
    pub has_leases: bool,
    /// Ring that the node reported in INIT.
    pub ring: RingId,
    /// Initial lease, which starts at the time when INIT was sent.
    pub lease: Lease,
    /// Time at which the reply to INIT arrived.
    pub accepted_at: Time,
}

/// State of the grant from one server. The state outlives the connection, because the lease may
/// still be valid after a disconnect.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Grant {
    /// [`Greeting::id`] of the last connection.
    id: ServerIdentity,
    /// Identity under which the server appears in the agreement on arbiters.
    ///
    /// This is normally the same as `id`. The exception is a server that still uses a random id
    /// from before it had certificates.
    identity: ServerIdentity,
    /// [`Greeting::run`] of the last connection.
    run: Option<u64>,
    /// [`Greeting::accepted_at`] of the last connection.
    accepted_at: Time,
    connection: Option<Connection>,
    state: State,
    lease_source: LeaseSource,
    /// Whether the lease will last until the vote from the last poll times out in votequorum.
    covers_poll: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Connection {
    lease: Lease,
    has_leases: bool,
    /// Whether the node has sent its list of configured nodes. After a crash, the server needs this
    /// list to know which nodes may hold a grant.
    has_nodes: bool,
    /// Ring that the node reported last, in INIT or in a membership report.
    reported: RingId,
    /// Whether the server has answered a membership report on this connection. Before its first
    /// answer, the server may give the vote to another partition without sending this node a NACK.
    is_ring_known: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum State {
    /// The server may give the vote to another partition at any time, without waiting for this
    /// node.
    Released,
    /// The node holds no grant, but has not sent the server a release either.
    Undecided,
    Granted(RingId),
    /// The node holds a grant, but must not use it to cast the vote until the server has made a new
    /// decision.
    Paused(RingId),
}

/// Selects the lease that applies to a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum LeaseSource {
    /// The lease of the open connection, if there is one.
    Connection,
    /// A lease left over from an earlier connection or daemon. It cannot be renewed.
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
            state: State::Released,
            lease_source: LeaseSource::Connection,
            covers_poll: false,
        }
    }

    pub const fn identity(&self) -> ServerIdentity {
        self.identity
    }

    /// Returns the ring for which the grant is valid, or `None` if the node holds no grant.
    pub const fn ring(&self) -> Option<RingId> {
        match self.state {
            State::Granted(ring) | State::Paused(ring) => Some(ring),
            State::Released | State::Undecided => None,
        }
    }

    /// Whether the node holds a grant, for this ring or an earlier one.
    pub const fn is_held(&self) -> bool {
        self.ring().is_some()
    }

    /// Whether the node holds a grant, or is connected and could therefore receive one at any
    /// moment.
    pub(super) const fn may_be_held(&self) -> bool {
        self.is_held() || self.connection.is_some()
    }

    /// Whether the server is withholding the vote from other partitions on behalf of this node. The
    /// server does so until the node confirms a NACK or the node's lease expires.
    pub fn waits(&self) -> bool {
        let is_ring_known = self.connection.is_some_and(|open| open.is_ring_known);
        self.state != State::Released && (is_ring_known || self.earlier_lease().is_some())
    }

    /// Whether the grant is from an earlier connection or daemon.
    pub fn is_kept(&self) -> bool {
        self.lease_source != LeaseSource::Connection
    }

    pub const fn earlier_lease(&self) -> Option<Lease> {
        match self.lease_source {
            LeaseSource::Earlier(lease) => Some(lease),
            LeaseSource::Connection | LeaseSource::Ended => None,
        }
    }

    pub fn connection_lease(&self) -> Option<Lease> {
        self.connection.map(|open| open.lease)
    }

    /// Returns the lease, provided that the server will honour it after a disconnect.
    pub fn lasting_lease(&self) -> Option<Lease> {
        if self.lease_source == LeaseSource::Connection && !self.has_leases() {
            return None;
        }
        self.lease()
    }

    /// Whether `ring` is the ring that the node last reported on the open connection.
    pub fn is_reported(&self, ring: RingId) -> bool {
        self.connection.is_some_and(|open| open.reported == ring)
    }

    pub const fn covers_poll(&self) -> bool {
        self.covers_poll
    }

    fn lease(&self) -> Option<Lease> {
        match self.lease_source {
            LeaseSource::Connection => self.connection_lease(),
            LeaseSource::Earlier(lease) => Some(lease),
            LeaseSource::Ended => None,
        }
    }

    pub(super) fn has_leases(&self) -> bool {
        self.connection.is_some_and(|open| open.has_leases)
    }

    /// Whether the node holds a grant whose lease expires later than `at`.
    pub(super) fn is_leased_beyond(&self, at: Time) -> bool {
        self.is_held() && self.lease().is_some_and(|lease| lease.end() > at)
    }

    pub(super) fn is_active(&self, local: &Local) -> bool {
        self.state == State::Granted(local.membership.ring())
    }

    /// Whether the link is closed, and its last connection was to the server process identified by
    /// `run`.
    pub(super) fn is_disconnected_from(&self, run: u64) -> bool {
        self.run == Some(run) && self.connection.is_none()
    }

    /// Whether the two grants may come from the same server.
    ///
    /// An anonymous identity matches any other identity, because the same server can identify
    /// itself over TLS but be anonymous without TLS.
    pub(super) fn may_be_from(&self, other: &Self) -> bool {
        self.identity.may_be(other.identity)
            || [self.identity, other.identity].contains(&ServerIdentity::Anonymous)
    }

    /// Whether this grant's lease was renewed by a request sent after the handshake of `other`
    /// completed.
    ///
    /// A server accepts only one connection per node. Such a renewal therefore proves that the
    /// server is using this connection, and that a message on the other connection cannot end this
    /// grant. An open socket would not prove the same, because the server may already have closed
    /// its end.
    ///
    /// Always returns `false` for a grant kept from an earlier connection, because that connection
    /// may have led to a different server.
    pub(super) fn was_renewed_after_handshake_of(&self, other: &Self) -> bool {
        !self.is_kept()
            && self
                .connection_lease()
                .is_some_and(|lease| lease.renewed_at() > other.accepted_at)
    }

    /// Returns the latest time at which the lease allows the node to cast the vote.
    ///
    /// If the whole lease is shorter than votequorum's timeout, any vote would outlast the lease,
    /// so the result is a time in the past. As an exception, such a short lease sets no limit if
    /// the partition is quorate without the vote, or if the connected server refuses a longer
    /// lease.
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
            self.on_server_replaced(local);
        }
        // A restarted server derives the expiry of a kept vote from the new heartbeat, so the node
        // must not keep a longer lease.
        let outlasts_greeting = self
            .earlier_lease()
            .is_some_and(|earlier| earlier.terms().0 > greeting.lease.terms().0);
        if !greeting.has_leases || outlasts_greeting && self.is_active(local) {
            self.end_earlier_lease();
        }
        if self.state == State::Released {
            self.state = State::Undecided;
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
            self.on_server_replaced(local);
        }
        let is_revealed = self.id == ServerIdentity::Known(ServerIdentity::ID_WITHOUT_CERTIFICATES)
            && self.identity == ServerIdentity::Anonymous
            && identity != ServerIdentity::Anonymous;
        if self.id == self.identity || is_revealed {
            // The id is derived from the certificates, so it changes when the server loads new
            // ones, or reveals them after it has run with `-s off`.
            self.id = identity;
        }
        self.identity = identity;
    }

    /// Ends the lease of the earlier connection, because the link now leads to a different server.
    ///
    /// If the nodes have agreed on their arbiters, the earlier grant may have come from a server
    /// outside that agreement. The grant is therefore dropped, even if a [`Proof`] would keep it
    /// valid without a lease. If there is no agreement, any server with a configured host name is
    /// acceptable.
    fn on_server_replaced(&mut self, local: &Local) {
        if let LeaseSource::Earlier(_) | LeaseSource::Ended = self.lease_source {
            self.lease_source = LeaseSource::Ended;
            if local.has_agreed_servers() {
                self.state = State::Undecided;
            }
        }
    }

    pub(super) const fn report_nodes(&mut self) {
        if let Some(open) = &mut self.connection {
            open.has_nodes = true;
        }
    }

    /// Records that the node is reporting `ring`.
    ///
    /// Returns `None` if the report must not be sent yet, because the node is disconnected or has
    /// not sent its list of configured nodes.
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
        self.state = State::Granted(ring);
        self.lease_source = LeaseSource::Connection;
        self.note_ring_is_known();
    }

    pub(super) const fn resume(&mut self, ring: RingId, lease: Lease, identity: ServerIdentity) {
        self.identity = identity;
        self.state = State::Granted(ring);
        self.lease_source = LeaseSource::Earlier(lease);
    }

    pub(super) const fn pause(&mut self) {
        if let (State::Granted(ring), LeaseSource::Connection) = (self.state, self.lease_source) {
            self.state = State::Paused(ring);
        }
    }

    pub(super) fn close(&mut self) {
        if self.lease_source == LeaseSource::Connection && self.waits() {
            self.lease_source = self
                .lasting_lease()
                .map_or(LeaseSource::Ended, LeaseSource::Earlier);
        }
        self.connection = None;
    }

    pub(super) fn end_earlier_lease(&mut self) {
        if self.is_kept() {
            self.lease_source = LeaseSource::Ended;
        }
    }

    pub(super) const fn give_up(&mut self) {
        if self.is_held() {
            self.state = State::Undecided;
        }
        self.lease_source = LeaseSource::Connection;
        self.covers_poll = false;
    }

    pub(super) const fn mark_released(&mut self) {
        self.state = State::Released;
    }

    pub(super) const fn release(&mut self) {
        self.give_up();
        self.mark_released();
    }

    /// Ends the grant if its lease has expired, unless `proof` allows the node to vote without a
    /// lease. Returns whether the grant was ended.
    pub(super) fn expire(&mut self, now: Time, local: &Local, proof: &Proof) -> bool {
        if self
            .connection_lease()
            .is_some_and(|lease| lease.end() <= now)
        {
            self.close();
        }
        if self.earlier_lease().is_some_and(|lease| lease.end() <= now) {
            self.lease_source = LeaseSource::Ended;
        }
        let has_ended = self.lease_source == LeaseSource::Ended
            && !(self.ring() == Some(local.membership.ring()) && proof.holds(local));
        if has_ended {
            self.give_up();
        }
        has_ended
    }
}
