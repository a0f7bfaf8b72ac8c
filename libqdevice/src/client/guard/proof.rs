//! The proof that a vote needs no lease, because no other partition can become quorate.
//!
//! It exists only with `lms` and `wait_for_all`:
//!
//! - This partition is quorate, and every configured node has announced that it [waits for all](Local::waits_for_all).
//! - At most one node is absent. It [cannot be quorate without the vote](Local::withholds_vote).
//! - This daemon has not withdrawn the vote since the last ring of all nodes. It has had leases without a gap, from a time in that
//!   ring until the absent node must have lost its old quorum.
//! - The old quorum of the absent node lasts longer if its corosync forms ring after ring. It then [casts no vote](Proof::doubts_quorum),
//!   and neither does a daemon that starts alone, until it knows that its ring has formed.
//! - If an old message [ends the wait](Proof::has_lost_wait) of that node, it casts no vote. Several absent nodes could end one
//!   another's wait while their ring forms, and nothing would show that.
//!
//! The algorithm `test` needs no proof, because it gives every partition the vote.
//!
//! # Why a ring that has served may end its wait
//!
//! The proof relies on the wait of the absent node. Yet that node [ends its wait](super::Guard::cancel_wait_for_all) if its ring
//! [has served](Proof::has_served) and gets the vote again. The others have no proof in that case:
//!
//! 1. While a node holds leases from a majority, no other ring gets the vote. That is so after a crash of a server too.
//! 2. So a proof needs [unbroken leases](Continuity) since a time at which the absent node had not served alone.
//! 3. The ring of all nodes does not show such a time, because a node may notice the split late. Nor does a grant for that ring,
//!    because a server may have forgotten the split. But corosync delivers a message only with the token. So the node
//!    [sends itself one](super::Guard::probe_ring) when its leases begin.
//!
//! A C node keeps its vote without any proof. Beside one, a ring [counts as having served](Service) only when the absent nodes
//! must have lost their old quorum. With `ffsplit`, every vote ends with its server, and nothing relies on the wait.

use crate::base::{Algorithm, Millis, Quorate, Time, Vote, vote_times};
use crate::client::local::Local;
use crate::vote::WaitForAll;

/// The history of the current ring, as far as the proof needs it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Proof {
    absent_quorum: AbsentQuorum,
    continuity: Continuity,
    service: Service,
    own_quorum: OwnQuorum,
}

/// Whether the leases of this node are unbroken since a time at which no node outside its ring had served.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Continuity {
    #[default]
    Unknown,
    /// The leases are unbroken since this node has sent a message to its ring.
    Probing,
    /// corosync has delivered that message, so no member had left the ring.
    Known,
}

/// Whether this node has been quorate in this ring while it cast the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Service {
    #[default]
    None,
    /// An absent C node may have its old quorum until this time. It could still get the vote, and would keep it.
    CountsFrom(Time),
    Counts,
}

/// Age of the quorum of this node, on which the proof of the others relies while it is alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum OwnQuorum {
    /// The daemon has found it at its start. votequorum does not tell whether the ring has formed.
    #[default]
    Inherited,
    Current,
    /// The node is alone, and no ring has formed since. The others expect its quorum to end at this time.
    Until(Time),
    Outdated,
}

/// Quorum of the nodes outside the ring, as far as this node knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum AbsentQuorum {
    /// No node is absent, or the absent ones have lost their quorum since this node has had the vote.
    Lost,
    /// This node has not cast the vote in this ring yet, so they may still get it. Their old quorum may last until this time.
    BeforeVote(Time),
    /// They may have their old quorum until this time.
    Until(Time),
    /// They may have had the vote since the last ring of all nodes: this daemon has withdrawn its own, has had a gap between its
    /// leases, or has started later. Or a ring has begun without `wait_for_all`, or a reload has changed the configured nodes.
    #[default]
    Unknown,
}

impl Proof {
    /// Whether this node keeps its vote without a lease.
    pub fn holds(&self, local: &Local) -> bool {
        let is_proved = local.agreed.is_some_and(|agreed| agreed.all_wait_for_all)
            && local.absent_nodes() <= 1
            && self.absent_quorum == AbsentQuorum::Lost;
        // The announcements lag behind a change of votequorum until the end of the call.
        let wait_for_all = if is_proved {
            local.membership.running.wait_for_all
        } else {
            WaitForAll::No
        };
        local.algorithm_keeps_vote(wait_for_all)
    }

    /// Whether this node has been quorate in this ring while it cast the vote, and so no other node keeps one without a lease.
    pub const fn has_served(&self) -> bool {
        matches!(self.service, Service::Counts)
    }

    /// Whether this node waits for the delivery of its own message.
    pub fn is_probing(&self) -> bool {
        self.continuity == Continuity::Probing
    }

    /// Whether this node is alone without quorum and no longer waits for all, although the others may rely on that.
    ///
    /// Only an old message of corosync causes this. An administrator who cancels the wait either makes the node quorate, or
    /// votequorum begins to wait again. A node that has served in this ring may do so again, or a short loss of its arbiter
    /// would stop it for good. The others have no proof then.
    pub fn has_lost_wait(&self, local: &Local) -> bool {
        let membership = &local.membership;
        membership.has_ended_wait
            && membership.quorate == Quorate::No
            && membership.nodes.ids().count() == 1
            && !self.has_served()
            && may_others_rely_on_wait(local)
    }

    /// Whether the quorum of this node may be older than the proof of the others.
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

    /// Records until when a node outside the new ring may be quorate, even if its daemon is dead.
    ///
    /// Its ring may begin later than this one, and then waits for its own `sync_timeout`. That is at most three times its
    /// `timeout`, or it does not announce that it waits for all.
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
            // corosync delivers the message in the new ring, which says nothing about the old one.
            self.continuity = Continuity::Unknown;
        }
        self.service = Service::None;
        // The others have a proof only while a single node is absent.
        if local.membership.nodes.ids().count() > 1 {
            self.own_quorum = OwnQuorum::Current;
        } else if self.own_quorum == OwnQuorum::Current {
            self.own_quorum = OwnQuorum::Until(now.after(longest_sync_timeout(local)));
        }
    }

    /// Records a change of the configured nodes. What this node knew of the earlier ones says nothing about these.
    pub(super) fn on_node_list(&mut self, local: &Local) {
        self.absent_quorum = if local.absent_nodes() == 0 {
            AbsentQuorum::Lost
        } else {
            AbsentQuorum::Unknown
        };
    }

    /// Records a poll in favour. Until the first one in this ring, the absent node may have had the vote and begun another ring.
    pub(super) fn on_vote(&mut self, now: Time, local: &Local) {
        if let AbsentQuorum::BeforeVote(old_end) = self.absent_quorum {
            let end = now.after(with_drift(longest_sync_timeout(local)));
            self.absent_quorum = AbsentQuorum::Until(end.max(old_end));
        }
    }

    /// Records a quorum notification. It shows a formed ring, except that a new daemon gets one in any case.
    pub(super) fn on_quorum(&mut self, local: &Local) {
        if self.own_quorum != OwnQuorum::Inherited || local.membership.quorate == Quorate::No {
            self.own_quorum = OwnQuorum::Current;
        }
    }

    /// Records that the ring in which this daemon has started was formed, or has formed without its vote.
    pub(super) fn note_formed_at_start(&mut self) {
        if self.own_quorum == OwnQuorum::Inherited {
            self.own_quorum = OwnQuorum::Current;
        }
    }

    /// Records that the node is quorate in a formed ring, after a poll in favour at `cast_at`.
    pub(super) fn note_service(&mut self, cast_at: Time, local: &Local) {
        self.service = match self.service {
            Service::None if may_c_node_keep_vote(local) => {
                Service::CountsFrom(cast_at.after(longest_old_quorum(local)))
            }
            Service::CountsFrom(start) if cast_at < start => Service::CountsFrom(start),
            Service::None | Service::CountsFrom(_) | Service::Counts => Service::Counts,
        };
    }

    /// Begins to wait for a message of this node, if its delivery is needed for a later proof. Returns whether that is so.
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

    /// Records that the servers may give the vote to others. A proof that already holds stays, until the next ring.
    pub(super) fn note_gap(&mut self) {
        self.continuity = Continuity::Unknown;
        if self.absent_quorum != AbsentQuorum::Lost {
            self.absent_quorum = AbsentQuorum::Unknown;
        }
    }

    /// Records that the forming ring must give up its quorum, even if votequorum is too busy for that poll.
    ///
    /// A daemon that has hung reads the start of the ring late, so that quorum may be older than it seems.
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

    /// Ends the times that are over. `has_leases` tells whether the leases of a majority last beyond a time.
    pub(super) fn expire(&mut self, now: Time, has_leases: impl Fn(Time) -> bool) {
        if matches!(self.own_quorum, OwnQuorum::Until(end) if end <= now) {
            self.own_quorum = OwnQuorum::Outdated;
        }
        // After a suspend, one call can see both ends. The proof comes too late for leases that have ended first.
        if matches!(self.absent_quorum, AbsentQuorum::Until(end) if end <= now && has_leases(end)) {
            self.absent_quorum = AbsentQuorum::Lost;
        }
        if !has_leases(now) {
            self.note_gap();
        }
    }
}

/// Returns how long after the begin of this ring an absent node can have its old quorum.
fn longest_old_quorum(local: &Local) -> Millis {
    let sync_timeout = longest_sync_timeout(local);
    with_drift(Millis(
        local.config.ring_time.0.saturating_add(sync_timeout.0),
    ))
}

/// Returns how long any node that waits for all can keep its quorum in a forming ring.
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

/// Whether a node may run the C program, with an algorithm that lets it keep its vote without a server.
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
