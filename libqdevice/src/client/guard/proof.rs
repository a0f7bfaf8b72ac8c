//! The proof that a vote needs no lease, because no other partition can become quorate.
//!
//! It exists only with `lms` and `wait_for_all`:
//!
//! - This partition is quorate, and every configured node has announced that it [waits for all](Local::waits_for_all).
//! - At most one node is absent. It [cannot be quorate without the vote](Local::withholds_vote).
//! - This daemon has not withdrawn the vote since the last ring of all nodes. It has had leases until the absent node must have lost its old quorum.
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
//! 1. The servers have granted the vote to that ring, so the grants of the others had ended.
//! 2. A node withdraws its vote when its grants end. Outside a ring of all nodes, that rules out a proof until all have met.
//! 3. That leaves a node which has lost its servers in the ring of all nodes, and notices the split late. It withdraws the vote in
//!    its next ring, unless it has reconnected and a majority has told it to wait. But a server that has granted the vote to the
//!    absent node answers the report of the old ring with a NACK, unless the absent node says that it cannot use the vote. See
//!    `is_left_behind` in `vote/lms/judge.rs`.
//!
//! Step 3 is policy, and needs a server that still knows that grant. A server forgets it in a crash, and about 44 s after it has
//! lost the holder. The late node can then get the vote and a proof, and the ring that has served can later serve beside it. That
//! is part of the limit `kept-vote`. Without `lms`, every vote has a lease, and nothing relies on the wait.

use crate::base::{Millis, Quorate, Time, Vote, vote_times};
use crate::client::local::Local;
use crate::vote::WaitForAll;

/// The history of the current ring, as far as the proof needs it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Proof {
    absent_quorum: AbsentQuorum,
    has_served: bool,
    own_quorum: OwnQuorum,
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
    /// They may have had the vote since the last ring of all nodes: this daemon has withdrawn its own, or has started later.
    /// Or a ring has begun without `wait_for_all`, or a reload has changed the configured nodes.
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

    /// Whether this node has been quorate in this ring while it cast the vote.
    pub const fn has_served(&self) -> bool {
        self.has_served
    }

    /// Whether this node is alone without quorum and no longer waits for all, although the others may rely on that.
    ///
    /// Only an old message of corosync causes this. An administrator who cancels the wait either makes the node quorate, or
    /// votequorum begins to wait again. A node that has served in this ring may do so again, or a short loss of its arbiter
    /// would stop it for good. The others have then withdrawn their vote, unless they noticed the split only after its service.
    pub fn has_lost_wait(&self, local: &Local) -> bool {
        let membership = &local.membership;
        membership.has_ended_wait
            && membership.quorate == Quorate::No
            && membership.nodes.ids().count() == 1
            && !self.has_served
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
        let config = &local.config;
        let sync_timeout = longest_sync_timeout(local);
        let length = config.ring_time.0.saturating_add(sync_timeout.0);
        self.absent_quorum = if local.absent_nodes() == 0 {
            AbsentQuorum::Lost
        } else if config.wait_for_all == WaitForAll::Yes
            && self.absent_quorum != AbsentQuorum::Unknown
        {
            AbsentQuorum::BeforeVote(now.after(with_drift(Millis(length))))
        } else {
            AbsentQuorum::Unknown
        };
        self.has_served = false;
        // The others have a proof only while a single node is absent.
        if local.membership.nodes.ids().count() > 1 {
            self.own_quorum = OwnQuorum::Current;
        } else if self.own_quorum == OwnQuorum::Current {
            self.own_quorum = OwnQuorum::Until(now.after(sync_timeout));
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

    pub(super) const fn note_service(&mut self) {
        self.has_served = true;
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

    /// Ends the times that are over. Returns when the wait for the absent node has ended, if that is one of them.
    pub(super) fn expire(&mut self, now: Time) -> Option<Time> {
        if matches!(self.own_quorum, OwnQuorum::Until(end) if end <= now) {
            self.own_quorum = OwnQuorum::Outdated;
        }
        let end = self.next_deadline().filter(|end| *end <= now)?;
        self.absent_quorum = AbsentQuorum::Lost;
        Some(end)
    }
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

fn may_others_rely_on_wait(local: &Local) -> bool {
    let strategy = local.config.strategy;
    local.agreed.is_some()
        && local.waits_for_all()
        && strategy.vote_when_disconnected(Quorate::Yes, WaitForAll::Yes) == Vote::NoChange
}
