//! Tracks whether the node can prove that no other partition can become quorate, in which case its
//! vote needs no lease.
//!
//! With `wait_for_all`, a node that has lost quorum cannot regain it until it sees all nodes again.
//! With `lms`, the remaining nodes use this to stay quorate when they lose the arbiter too. The
//! proof holds if all of the following are true:
//!
//! - This partition is quorate, and every configured node has announced that it
//!   [waits for all nodes](Local::waits_for_all).
//! - At most one node is absent, and it
//!   [cannot be quorate without the vote](Local::withholds_vote). With several absent nodes, one
//!   could end another's wait unnoticed while their ring forms.
//! - This daemon has not withdrawn the vote since all nodes were last in one ring. It has held
//!   leases continuously from some point in that ring until the absent node must have lost its old
//!   quorum.
//!
//! The absent node does its part by casting no vote whenever these conditions could mislead the
//! others:
//!
//! - Its old quorum [may have lasted longer than they expect](Proof::doubts_quorum), because
//!   corosync keeps starting new rings, or because its daemon has started alone and does not know
//!   yet whether the ring has formed.
//! - A delayed corosync message has [ended its wait](Proof::has_lost_wait).
//!
//! The `test` algorithm needs no proof, because it gives every partition the vote.
//!
//! # Why a ring that has served may cancel its wait
//!
//! The proof relies on the absent node waiting, yet a node
//! [cancels its wait](super::Guard::cancel_wait_for_all) if its ring
//! [has served](Proof::has_served) and regains the vote. This is safe because the other nodes
//! cannot have a proof in that case:
//!
//! 1. While a node holds leases from a majority, no other ring gets the vote, even if a server
//!    crashes.
//! 2. If its leases have been [continuous](Continuity) since before the split, the absent node
//!    therefore cannot have served alone.
//! 3. Being in the full ring does not show that the leases began before the split, because a node
//!    may notice the split late. Neither does a grant for that ring, because the server may have
//!    forgotten the split. However, corosync only delivers messages while the ring is intact, so
//!    the node [sends itself one](super::Guard::probe_ring) when its leases begin.
//!
//! A C node keeps its vote without any proof. If the cluster may contain one, a ring is only
//! [considered to have served](Service) once the absent nodes must have lost their old quorum. None
//! of this matters with `ffsplit`, where every vote needs a lease.

use crate::base::{Algorithm, Millis, Quorate, Time, Vote, vote_times};
use crate::client::local::Local;
use crate::vote::WaitForAll;

/// State that the node tracks to prove that no other partition can become quorate. With such a
/// proof, the node may keep the vote without a lease.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Proof {
    absent_quorum: AbsentQuorum,
    continuity: Continuity,
    service: Service,
    own_quorum: OwnQuorum,
}

/// Whether this node is known to have held leases without a gap since before the cluster split. If
/// so, no node outside its ring can have received the vote in the meantime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Continuity {
    #[default]
    Unknown,
    /// The node has sent a probe message to its ring, and has held leases ever since.
    Probing,
    /// corosync has delivered the probe message, which proves that the ring was still intact when
    /// the message was sent.
    Known,
}

/// Whether this node has been quorate in this ring while it cast the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Service {
    #[default]
    None,
    /// The node is quorate, but an absent C node could still get the vote and keep it without a
    /// lease. The value is the time at which that risk ends. [`Proof::has_served`] only becomes
    /// `true` if the node stays quorate until then.
    CountsFrom(Time),
    Counts,
}

/// How up to date this node's quorum state is.
///
/// A node keeps the previous ring's quorum while a new ring forms. The other nodes assume in their
/// [`Proof`] that an isolated node loses this old quorum within a time limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum OwnQuorum {
    /// The quorum state dates from before the daemon started. It may belong to an earlier ring,
    /// because votequorum does not report whether the current ring has finished forming.
    #[default]
    Inherited,
    Current,
    /// This node is alone in a ring that is still forming. The other nodes assume that it will have
    /// lost the previous ring's quorum by this time.
    Until(Time),
    Outdated,
}

/// This node's knowledge of whether the nodes outside its ring can still be quorate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum AbsentQuorum {
    /// Either no node is absent, or the absent nodes lost their quorum while this node held the
    /// vote.
    Lost,
    /// This node has not cast the vote in the current ring yet, so the arbiter could still choose
    /// the absent nodes. The value is the time until which the absent nodes may remain quorate from
    /// the previous ring.
    BeforeVote(Time),
    /// This node has cast the vote in the current ring. The value is the time until which the
    /// absent nodes may remain quorate from an earlier ring.
    Until(Time),
    /// The absent nodes may have received the vote at some point after the split. This node assumes
    /// so after any of these events:
    ///
    /// - Its daemon has started.
    /// - It has withdrawn the vote, or has had a gap between leases.
    /// - The node list has changed.
    /// - A ring has started without `wait_for_all`.
    #[default]
    Unknown,
}

impl Proof {
    /// Whether this node may keep its vote without a lease.
    pub fn holds(&self, local: &Local) -> bool {
        let is_proved = local.agreed.is_some_and(|agreed| agreed.all_wait_for_all)
            && local.absent_nodes() <= 1
            && self.absent_quorum == AbsentQuorum::Lost;
        // Check the running votequorum too, because the announcements are only updated at the end
        // of the current event.
        let wait_for_all = if is_proved {
            local.membership.running.wait_for_all
        } else {
            WaitForAll::No
        };
        local.algorithm_keeps_vote(wait_for_all)
    }

    /// Whether this node has been quorate in the current ring while casting the vote.
    ///
    /// If so, no node outside the ring can have a [`Proof`]. A proof requires uninterrupted leases,
    /// and this ring only got the vote after the leases of all outside nodes had ended.
    pub const fn has_served(&self) -> bool {
        matches!(self.service, Service::Counts)
    }

    /// Whether this node is waiting for corosync to deliver its probe message.
    pub fn is_probing(&self) -> bool {
        self.continuity == Continuity::Probing
    }

    /// Whether `wait_for_all` has ended unexpectedly while this node is alone and inquorate. The
    /// other nodes may rely on this node still waiting.
    ///
    /// Only a delayed corosync message causes this state. An administrator who cancels the wait
    /// does not cause it, because the node then either becomes quorate or starts waiting again.
    ///
    /// Returns `false` if the node [has already been quorate with the vote](Self::has_served) in
    /// this ring, because the other nodes cannot be relying on the wait in that case. Without this
    /// exception, a brief outage of the arbiter would leave the node inquorate permanently.
    pub fn has_lost_wait(&self, local: &Local) -> bool {
        let membership = &local.membership;
        membership.has_ended_wait
            && membership.quorate == Quorate::No
            && membership.nodes.ids().count() == 1
            && !self.has_served()
            && may_others_rely_on_wait(local)
    }

    /// Whether this node may have kept the quorum of an earlier ring for longer than the other
    /// nodes assume in their [`Proof`].
    pub fn doubts_quorum(&self, local: &Local) -> bool {
        matches!(self.own_quorum, OwnQuorum::Inherited | OwnQuorum::Outdated)
            && local.absent_nodes() > 0
            && may_others_rely_on_wait(local)
    }

    pub(super) const fn next_deadline(&self) -> Option<Time> {
        match self.absent_quorum {
            AbsentQuorum::Until(end) => Some(end),
            AbsentQuorum::Lost | AbsentQuorum::BeforeVote(_) | AbsentQuorum::Unknown => None,
        }
    }

    /// Records a new ring, and calculates how long an absent node may remain quorate, even if that
    /// node's daemon is dead.
    ///
    /// The absent node may notice the split later than this node, and then stays quorate for its
    /// own `sync_timeout`. The calculation assumes that `sync_timeout` is at most three times
    /// `timeout`. This is safe because a proof requires every node to announce `wait_for_all`, and
    /// a node with a longer `sync_timeout` does not announce it.
    pub(super) fn on_ring(&mut self, now: Time, local: &Local) {
        self.absent_quorum = if local.absent_nodes() == 0 {
            AbsentQuorum::Lost
        } else if local.config.wait_for_all == WaitForAll::Yes
            && self.absent_quorum != AbsentQuorum::Unknown
            && self.continuity == Continuity::Known
        {
            AbsentQuorum::BeforeVote(now.after(longest_old_quorum(local)))
        } else {
            AbsentQuorum::Unknown
        };
        if self.is_probing() {
            // The probe will now be delivered in the new ring, which proves nothing about the old
            // one.
            self.continuity = Continuity::Unknown;
        }
        self.service = Service::None;
        // The other nodes can only have a proof if this node is alone.
        if local.membership.nodes.ids().count() > 1 {
            self.own_quorum = OwnQuorum::Current;
        } else if self.own_quorum == OwnQuorum::Current {
            self.own_quorum = OwnQuorum::Until(now.after(longest_sync_timeout(local)));
        }
    }

    /// Handles a change of the node list, which invalidates everything known about the absent
    /// nodes.
    pub(super) fn on_node_list(&mut self, local: &Local) {
        self.absent_quorum = if local.absent_nodes() == 0 {
            AbsentQuorum::Lost
        } else {
            AbsentQuorum::Unknown
        };
    }

    /// Records that this node has cast the vote.
    ///
    /// Until this node's first vote in a ring, the absent node may have had the vote instead. If
    /// the absent node has just started another ring, it stays quorate for `sync_timeout` while
    /// that ring forms. The first vote therefore delays the proof by at least `sync_timeout` from
    /// now.
    pub(super) fn on_vote(&mut self, now: Time, local: &Local) {
        if let AbsentQuorum::BeforeVote(old_end) = self.absent_quorum {
            let end = now.after(with_drift(longest_sync_timeout(local)));
            self.absent_quorum = AbsentQuorum::Until(end.max(old_end));
        }
    }

    /// Records a quorum notification.
    ///
    /// A notification normally means that the ring has formed. However, a daemon that has just
    /// started is notified even if the ring is still forming.
    pub(super) fn on_quorum(&mut self, local: &Local) {
        if self.own_quorum != OwnQuorum::Inherited || local.membership.quorate == Quorate::No {
            self.own_quorum = OwnQuorum::Current;
        }
    }

    /// Records that the ring in which this daemon started has formed. The ring either formed before
    /// the daemon started, or formed later without a vote from the daemon.
    pub(super) fn note_formed_at_start(&mut self) {
        if self.own_quorum == OwnQuorum::Inherited {
            self.own_quorum = OwnQuorum::Current;
        }
    }

    /// Records that the node is quorate in a formed ring. `cast_at` is the time at which the node
    /// last cast the vote.
    pub(super) fn note_service(&mut self, cast_at: Time, local: &Local) {
        self.service = match self.service {
            Service::None if may_c_node_keep_vote(local) => {
                Service::CountsFrom(cast_at.after(longest_old_quorum(local)))
            }
            Service::CountsFrom(start) if cast_at < start => Service::CountsFrom(start),
            Service::None | Service::CountsFrom(_) | Service::Counts => Service::Counts,
        };
    }

    /// Starts a probe of the ring if a later proof would depend on it. Returns whether a probe was
    /// started.
    pub(super) fn begin_probe(&mut self, local: &Local) -> bool {
        let begins = self.continuity == Continuity::Unknown
            && self.absent_quorum == AbsentQuorum::Lost
            && may_others_rely_on_wait(local);
        if begins {
            self.continuity = Continuity::Probing;
        }
        begins
    }

    pub(super) fn on_probe_delivered(&mut self) {
        if self.is_probing() {
            self.continuity = Continuity::Known;
        }
    }

    /// Records a gap in this node's leases, during which another partition may get the vote.
    ///
    /// The gap prevents a new proof. A proof that already holds stays valid until the next ring.
    pub(super) fn note_gap(&mut self) {
        self.continuity = Continuity::Unknown;
        if self.absent_quorum != AbsentQuorum::Lost {
            self.absent_quorum = AbsentQuorum::Unknown;
        }
    }

    /// Marks the quorum that this node has kept from the previous ring as outdated. Only applies
    /// while the node is alone in a forming ring.
    ///
    /// The quorum normally becomes outdated after a timeout. However, a stalled daemon learns of
    /// the new ring late, and so starts that timeout late. The guard therefore calls this method as
    /// soon as it tries to withdraw the vote, even if the attempt then fails because votequorum is
    /// busy.
    pub(super) const fn outdate_own_quorum(&mut self) {
        if let OwnQuorum::Until(_) = self.own_quorum {
            self.own_quorum = OwnQuorum::Outdated;
        }
    }

    pub(super) fn note_withdrawal(&mut self, local: &Local) {
        if local.absent_nodes() > 0 {
            self.absent_quorum = AbsentQuorum::Unknown;
        }
    }

    /// Updates the state for any deadlines that have passed. `has_leases(t)` must return whether
    /// the node holds leases from a majority of the servers beyond the time `t`.
    pub(super) fn expire(&mut self, now: Time, has_leases: impl Fn(Time) -> bool) {
        if matches!(self.own_quorum, OwnQuorum::Until(end) if end <= now) {
            self.own_quorum = OwnQuorum::Outdated;
        }
        // After a suspend, both this deadline and the leases may have expired. The proof only holds
        // if the leases lasted longer.
        if matches!(self.absent_quorum, AbsentQuorum::Until(end) if end <= now && has_leases(end)) {
            self.absent_quorum = AbsentQuorum::Lost;
        }
        if !has_leases(now) {
            self.note_gap();
        }
    }
}

/// Returns how long an absent node can remain quorate from the previous ring, measured from the
/// start of this node's new ring.
fn longest_old_quorum(local: &Local) -> Millis {
    let sync_timeout = longest_sync_timeout(local);
    with_drift(Millis(
        local.config.ring_time.0.saturating_add(sync_timeout.0),
    ))
}

/// Returns the longest time for which a node with `wait_for_all` can keep its old quorum while a
/// ring forms.
fn longest_sync_timeout(local: &Local) -> Millis {
    let heartbeat = local
        .agreed
        .map_or(local.config.heartbeat, |agreed| agreed.longest_heartbeat);
    vote_times::longest_sync_timeout(heartbeat).max(local.config.sync_timeout)
}

/// Adds a margin for the drift of two clocks.
const fn with_drift(length: Millis) -> Millis {
    Millis(length.0.saturating_add(length.0 / 50))
}

/// Whether the cluster may contain a C node that keeps its vote after losing the server. This
/// depends on the algorithm and on `wait_for_all`.
fn may_c_node_keep_vote(local: &Local) -> bool {
    let has_heard_all = local
        .agreed
        .is_some_and(|agreed| agreed.with_all_nodes || agreed.all_wait_for_all);
    let is_last_man = matches!(
        local.config.strategy.algorithm(),
        Algorithm::Lms | Algorithm::TwoNodeLms
    );
    is_last_man && local.membership.running.wait_for_all == WaitForAll::Yes && !has_heard_all
}

fn may_others_rely_on_wait(local: &Local) -> bool {
    let strategy = local.config.strategy;
    local.agreed.is_some()
        && local.waits_for_all()
        && strategy.vote_when_disconnected(Quorate::Yes, WaitForAll::Yes) == Vote::NoChange
}
