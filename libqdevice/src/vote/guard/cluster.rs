//! Tracks the grants of one cluster as its nodes connect, confirm NACKs and disconnect.

use super::expiry::{ClientKind, ConnectionEnd, Contact, VoteExpiry};
use super::grant::{Grant, Holder};
use crate::base::{Millis, NodeId, Quorate, RingId, Time};
use crate::vote::{Member, View};
use std::collections::{BTreeMap, BTreeSet};

/// The grants of one cluster.
///
/// The mutating methods record events from the nodes. Only the server may call them, because the
/// policy must not be able to invent such events.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Guard {
    pub(super) mode: Mode,
    /// Nodes that may cast the vote, whether or not they are connected. The values are boxed to
    /// save memory, because a `BTreeMap` allocates space for eleven values at a time.
    holders: BTreeMap<NodeId, Box<Holder>>,
    /// Connected nodes.
    pub(super) links: BTreeMap<NodeId, Box<Link>>,
    /// The ring that the policy proposed most recently.
    pub(super) winner: Option<Grant>,
    /// State of the recovery after a restart. This is `Some` as long as `holders` may be missing
    /// grants from an earlier server process.
    recovery: Option<Box<Recovery>>,
    last_server: LastServer,
}

/// Selects whether the guard enforces its invariant for a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mode {
    Safe,
    /// Behaviour of the C server (`vote_handover=c`). A grant ends as soon as the node disconnects,
    /// although the node may still be casting the vote.
    CHandover,
    /// The cluster uses the `test` algorithm. Any node may get an ACK in a reply, and no grants are
    /// stored.
    TestAlgorithm,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Link {
    expiry: VoteExpiry,
    /// Sequence number of the last pushed vote. The first is 1.
    pub(super) seq: u32,
    pub(super) awaits: Awaits,
    /// See [`Guard::on_other_process`].
    is_other_process: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Awaits {
    Nothing,
    /// The node has reported the [proposed ring](Guard::winner), and has not been sent its ACK yet.
    Ack,
    /// The last vote sent to the node was a NACK. The node's grant ends when the node confirms that
    /// NACK.
    Confirmation,
}

/// State of the recovery period, during which nodes may still hold grants from an earlier server
/// process.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct Recovery {
    until: Time,
    /// Nodes that cannot hold a grant from the earlier server process any more. Each has received
    /// an ACK, confirmed a NACK or said goodbye since the restart.
    known: BTreeSet<NodeId>,
    /// The ring that still has the vote from the earlier server process, according to a report from
    /// one of its nodes.
    kept: Option<Grant>,
}

/// The server that the cluster used previously, according to its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum LastServer {
    Unknown,
    This,
    /// Another server, which may still give its vote to the absent nodes.
    Other,
}

/// Disconnected node whose grant must expire before the proposed ring gets the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct BlockingGrant {
    pub holder: NodeId,
    pub until: Time,
}

/// Events on the nodes' connections.
impl Guard {
    /// Creates a guard without any grants. The server obtains its guards from a
    /// [`GuardStore`](super::GuardStore) instead.
    pub(in crate::vote) const fn new(mode: Mode) -> Self {
        Self {
            mode,
            holders: BTreeMap::new(),
            links: BTreeMap::new(),
            winner: None,
            recovery: None,
            last_server: LastServer::Unknown,
        }
    }

    /// Records a new connection. If the node holds a grant from an earlier connection or server
    /// process, the grant's expiry does not change.
    pub fn on_connect(&mut self, node: NodeId, kind: ClientKind, heartbeat: Millis) {
        let mut expiry = VoteExpiry::new(kind, heartbeat);
        let known = self
            .holder(node)
            .filter(|holder| !holder.grant.is_unknown());
        if let Some(until) = known.and_then(|holder| holder.until) {
            expiry.keep_until(until.apart);
        }
        if let Some(recovery) = &self.recovery {
            expiry.keep_until(recovery.until);
        }
        let link = Link {
            expiry,
            seq: 0,
            awaits: Awaits::Nothing,
            is_other_process: false,
        };
        self.links.insert(node, Box::new(link));
    }

    /// Records that a new connection is not from the process that last had its node id.
    ///
    /// Its confirmations then only end a grant that it has received or renewed itself. The earlier
    /// process may still run on another machine, because a clone can look like a rebooted node.
    pub fn on_other_process(&mut self, node: NodeId) {
        if let Some(link) = self.links.get_mut(&node) {
            link.is_other_process = true;
        }
    }

    /// Records that a node's grant belongs to another machine than the next client with its id.
    ///
    /// The grant can then only expire, because that client cannot withdraw the other's vote.
    pub fn disown(&mut self, node: NodeId) {
        if let Some(holder) = self.holders.get_mut(&node) {
            holder.is_disowned = true;
        }
    }

    /// Returns a mutable reference to the [`VoteExpiry`] of a node, or `None` if the node is not
    /// connected.
    pub fn expiry_mut(&mut self, node: NodeId) -> Option<&mut VoteExpiry> {
        Some(&mut self.links.get_mut(&node)?.expiry)
    }

    /// Records that a node has confirmed the vote numbered `seq`. If that vote is the node's latest
    /// NACK, ends any grant that the node can give up, and returns `true`.
    pub fn on_confirmation(&mut self, node: NodeId, seq: u32) -> bool {
        match self.links.get_mut(&node) {
            Some(link) if link.awaits == Awaits::Confirmation && link.seq == seq => {
                link.awaits = Awaits::Nothing;
                if !link.is_other_process || self.renewed_grant(node).is_some() {
                    self.end_grant(node);
                }
                true
            }
            Some(_) | None => false,
        }
    }

    /// Records that a node has disconnected. If the node was renewing a grant over the connection,
    /// the grant now gets an expiry time.
    ///
    /// `quorate` is the quorum state that the node last reported. Returns `true` if the node was
    /// renewing a grant and may still be casting the vote.
    pub fn on_disconnect(
        &mut self,
        now: Time,
        node: NodeId,
        end: ConnectionEnd,
        contact: Contact,
        quorate: Option<Quorate>,
    ) -> bool {
        let Some(link) = self.links.remove(&node) else {
            return false;
        };
        let until = link.expiry.after_disconnect(now, end, contact, quorate);
        if until.is_none() || self.mode == Mode::CHandover {
            self.end_grant(node);
        }
        match self.holders.get_mut(&node) {
            Some(holder) if holder.until.is_none() => {
                holder.until = until;
                true
            }
            Some(_) | None => false,
        }
    }

    /// Handles a report that a node has kept its vote while it was disconnected. Returns whether
    /// the kept vote is accepted.
    ///
    /// The vote is only accepted if the node holds an unexpired grant for `member.ring`, and no
    /// other ring can have the vote. The grant is then renewed over the new connection, and any
    /// pending proposal is cancelled.
    pub fn on_kept_vote(&mut self, now: Time, node: NodeId, member: &Member) -> bool {
        if !member.membership.contains(node) {
            return false;
        }
        self.expire(now);
        let kept = Grant::of(member);
        let is_vote_elsewhere = self.holders().any(|(id, holder)| {
            let has_not_ended =
                id == node || holder.blocks_until(id, &kept).is_some_and(|end| end > now);
            let counts = holder.until.is_none() || (has_not_ended && !holder.grant.is_unknown());
            counts && (holder.grant.ring != kept.ring || holder.is_disowned)
        });
        if is_vote_elsewhere {
            return false;
        }
        self.learn_kept_ring(node, &kept);
        match self.holders.get_mut(&node) {
            Some(holder) if holder.until.is_some() && holder.grant.ring == kept.ring => {
                holder.grant = kept;
                holder.until = None;
                self.cancel();
                true
            }
            Some(_) | None => false,
        }
    }

    /// Records that a node received its last vote from this server.
    pub(super) const fn on_same_server(&mut self) {
        self.last_server = LastServer::This;
    }

    /// Records that a node received its last vote from another server.
    ///
    /// If no node has reported the source of its last vote before, the guard starts to
    /// [wait for all nodes](Self::awaits_nodes). Returns whether that wait was started.
    pub(super) fn on_other_server(&mut self) -> bool {
        let begins = self.last_server == LastServer::Unknown && self.mode != Mode::TestAlgorithm;
        if begins {
            self.last_server = LastServer::Other;
        }
        begins
    }

    /// Ends the [wait for all nodes](Self::awaits_nodes) once every configured node has reported a
    /// ring to this server.
    pub(super) fn note_arrivals(&mut self, view: View<'_>) {
        let mut configured = view.members().flat_map(|(_, member)| member.config.ids());
        if self.awaits_nodes() && configured.all(|&node| view.has_membership(node)) {
            self.last_server = LastServer::This;
        }
    }

    pub(super) fn cancel(&mut self) {
        for link in self.links.values_mut() {
            link.awaits = Awaits::Nothing;
        }
        self.winner = None;
    }

    /// Stores a grant for a connected node, replacing its previous one. The grant has no expiry
    /// time until the node disconnects.
    pub(super) fn begin_grant(&mut self, node: NodeId, grant: Grant) {
        self.end_grant(node);
        let holder = Holder {
            grant,
            until: None,
            is_disowned: false,
        };
        self.holders.insert(node, Box::new(holder));
    }

    fn end_grant(&mut self, node: NodeId) {
        if self.holder(node).is_some_and(|holder| holder.is_disowned) {
            return;
        }
        self.holders.remove(&node);
        if let Some(recovery) = &mut self.recovery {
            recovery.known.insert(node);
        }
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.recovery.take_if(|recovery| recovery.until <= now);
        self.holders.retain(|_, holder| !holder.has_expired(now));
    }

    /// Shortens the grants of disconnected nodes whose ring is known to have ended. These grants
    /// then expire at [`moved`](super::Until::moved).
    ///
    /// A ring has ended for all its members if a connected node holds a grant for that ring, but
    /// has since reported a newer ring. The report is reliable because the node has stayed
    /// connected, and so cannot have rebooted.
    pub(super) fn note_ended_rings(&mut self, view: View<'_>) {
        for (node, member) in view.members() {
            let ended = match self.renewed_grant(node) {
                Some(grant) if grant.ring.seq < member.ring.seq => grant.clone(),
                Some(_) | None => continue,
            };
            for holder in self.holders.values_mut() {
                match &mut holder.until {
                    Some(until) if holder.grant == ended => until.apart = until.moved,
                    Some(_) | None => {}
                }
            }
        }
    }
}

/// Recovery after a restart, when nodes may hold grants from an earlier server process.
impl Guard {
    /// Creates the guard for a cluster that has no connections. `holders` lists the known grants.
    /// The guard assumes that any node may also hold an unknown grant from an earlier server
    /// process.
    pub(super) fn recovering(holders: impl Iterator<Item = (NodeId, Holder)>) -> Self {
        Self {
            holders: holders.map(|(id, holder)| (id, holder.into())).collect(),
            recovery: Some(Box::default()),
            ..Self::new(Mode::Safe)
        }
    }

    /// Restarts the recovery, so that every node is again assumed to hold a grant from another
    /// server process.
    pub(super) fn restart_recovery(&mut self) {
        self.recovery = Some(Box::default());
    }

    /// Prepares the guard for its cluster's first connection.
    ///
    /// The expiry of known grants is capped at `limit`. Unknown grants from an earlier server
    /// process may last until `unknown_until`.
    pub(super) fn reopen(self, mode: Mode, limit: Time, unknown_until: Option<Time>) -> Self {
        let mut guard = Self::new(mode);
        if mode == Mode::TestAlgorithm {
            return guard;
        }
        guard.holders = self.holders;
        for holder in guard.holders.values_mut() {
            if let Some(until) = &mut holder.until {
                until.moved = until.moved.min(limit);
                until.apart = until.apart.min(limit);
            }
        }
        if let (Some(mut recovery), Some(until)) = (self.recovery, unknown_until) {
            recovery.until = until;
            guard.recovery = Some(recovery);
        }
        guard
    }

    /// Extends the recovery period to `end`.
    ///
    /// Does nothing if a connected node already holds a grant, because it is then too late to
    /// withhold the vote.
    pub(super) fn prolong_recovery(&mut self, end: Time) {
        let is_renewed = self.holders().any(|(_, holder)| holder.until.is_none());
        if is_renewed || self.mode == Mode::TestAlgorithm {
            return;
        }
        let recovery = self.recovery.get_or_insert_default();
        recovery.until = recovery.until.max(end);
        for holder in self.holders.values_mut() {
            if holder.grant.is_unknown() {
                holder.until = Some(recovery.until.into());
            }
        }
    }

    /// Updates the placeholders that represent unknown grants from the earlier server process. A
    /// configured node has a placeholder only if it may hold a grant that conflicts with `winner`.
    ///
    /// No placeholders are needed if `winner` has kept its vote across the restart. The earlier
    /// process obeyed the same invariant, so it can only have moved the vote if a member left
    /// `winner` to form a newer ring. In that case `winner` has lost its token, and renewing its
    /// grants is harmless.
    ///
    /// Any other ring must wait, because such a newer ring may exist and have the vote. The nodes'
    /// reports cannot rule this out, since corosync may not have notified the member's daemon of
    /// the newer ring yet.
    pub(super) fn assume_unknown_grants(&mut self, view: View<'_>, winner: Option<&Grant>) {
        let Some(recovery) = &self.recovery else {
            return;
        };
        let kept = recovery.kept.as_ref();
        let mut possible_holders = BTreeSet::new();
        if kept.is_none() || winner.is_some() && winner != kept {
            possible_holders.extend(view.members().flat_map(|(_, member)| member.config.ids()));
        }
        self.holders
            .retain(|node, holder| !holder.grant.is_unknown() || possible_holders.contains(node));
        recovery.assume(&possible_holders, &Grant::default(), &mut self.holders);
    }

    /// Records that the earlier server process had granted the vote to the ring `kept`, as reported
    /// by `node`. Only the first such report is used.
    fn learn_kept_ring(&mut self, node: NodeId, kept: &Grant) {
        match &mut self.recovery {
            Some(recovery) if recovery.kept.is_none() && !recovery.known.contains(&node) => {
                recovery.kept = Some(kept.clone());
                self.holders.retain(|_, holder| !holder.grant.is_unknown());
                recovery.assume(&kept.nodes, kept, &mut self.holders);
            }
            Some(_) | None => {}
        }
    }
}

impl Recovery {
    /// Adds `grant` to `holders` for each of `nodes` that may still hold a grant from the earlier
    /// server process.
    ///
    /// Existing entries in `holders` are not replaced, because they may expire later than the new
    /// entry would.
    fn assume(
        &self,
        nodes: &BTreeSet<NodeId>,
        grant: &Grant,
        holders: &mut BTreeMap<NodeId, Box<Holder>>,
    ) {
        for &node in nodes.difference(&self.known) {
            holders.entry(node).or_insert_with(|| {
                Box::new(Holder {
                    grant: grant.clone(),
                    until: Some(self.until.into()),
                    is_disowned: false,
                })
            });
        }
    }
}

/// Queries.
impl Guard {
    /// Returns the nodes that may cast the vote, ordered by id. The result may include expired
    /// grants, which are removed at the next proposal.
    pub fn holders(&self) -> impl Iterator<Item = (NodeId, &Holder)> {
        self.holders.iter().map(|(&id, holder)| (id, &**holder))
    }

    pub fn holder(&self, node: NodeId) -> Option<&Holder> {
        self.holders.get(&node).map(Box::as_ref)
    }

    /// Returns a node's grant if the node is renewing it over its current connection.
    pub fn renewed_grant(&self, node: NodeId) -> Option<&Grant> {
        let holder = self.holder(node)?;
        holder.until.is_none().then_some(&holder.grant)
    }

    /// Whether a node is connected and is renewing a grant for this ring.
    pub fn has_vote_in(&self, node: NodeId, ring: RingId) -> bool {
        self.renewed_grant(node)
            .is_some_and(|grant| grant.ring == ring)
    }

    /// Returns the ring that the policy has proposed, even if its ACKs have already been sent.
    pub const fn winner(&self) -> Option<&Grant> {
        self.winner.as_ref()
    }

    /// Returns all grant holders except those that are waiting for an ACK in the proposed ring.
    /// That ACK will replace their old grants.
    pub(super) fn rivals(&self) -> impl Iterator<Item = (NodeId, &Holder)> {
        self.holders()
            .filter(|(node, holder)| holder.is_disowned || !self.awaits_ack(*node))
    }

    /// Returns the grant that keeps the proposed ring from getting the vote. Only disconnected
    /// nodes are considered. If several grants are blocking, returns the last to expire.
    pub fn blocking_grant(&self, now: Time) -> Option<BlockingGrant> {
        let winner = self.winner.as_ref()?;
        self.rivals()
            .filter_map(|(node, holder)| {
                Some(BlockingGrant {
                    holder: node,
                    until: holder.blocks_until(node, winner)?,
                })
            })
            .filter(|blocking| blocking.until > now)
            .max_by_key(|blocking| blocking.until)
    }

    /// Whether a node is in the proposed ring and is still waiting for its ACK.
    pub fn awaits_ack(&self, node: NodeId) -> bool {
        let link = self.links.get(&node);
        link.is_some_and(|link| link.awaits == Awaits::Ack)
    }

    /// Whether a node has been sent a NACK since the last proposal, and has not confirmed it yet.
    pub fn awaits_confirmation_of(&self, node: NodeId) -> bool {
        let link = self.links.get(&node);
        link.is_some_and(|link| link.awaits == Awaits::Confirmation)
    }

    /// Whether a vote has been pushed to a node since it connected.
    pub fn has_pushed_to(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|link| link.seq != 0)
    }

    /// Whether the guard is withholding the vote until all configured nodes have reported to this
    /// server.
    ///
    /// The guard does so when a cluster switches servers, because an absent node may still get the
    /// vote from the previous server.
    pub fn awaits_nodes(&self) -> bool {
        self.last_server == LastServer::Other
    }

    pub fn expiry(&self, node: NodeId) -> Option<&VoteExpiry> {
        Some(&self.links.get(&node)?.expiry)
    }
}
