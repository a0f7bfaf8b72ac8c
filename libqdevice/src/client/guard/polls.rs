//! The last poll, and what votequorum has made of it.

use crate::base::{Millis, Time, Vote};
use crate::client::local::Local;

/// State of this node's vote in votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Polls {
    /// Time of the last poll, and whether it was in favour. `None` before the first one.
    last: Option<(Time, bool)>,
    effect: Effect,
    count: Count,
    /// Whether votequorum has reported a quorum that needs the vote since the last poll.
    has_counted_vote: bool,
    /// Whether votequorum has rejected the last poll for a ring that the daemon does not know yet.
    is_rejected: bool,
}

/// Effect of the last poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Effect {
    /// corosync waits for a poll with its new ring, and counts no vote until then.
    #[default]
    Outdated,
    /// No failure has been reported.
    Accepted,
    /// corosync was busy, so an earlier poll is still in force. `retry_at` is `None` once that time has come.
    Failed { retry_at: Option<Time> },
}

/// How long a confirmation may wait until votequorum has counted a withdrawal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Count {
    /// The ring has formed. Without the token, votequorum counts only in the next one.
    #[default]
    Awaited,
    /// The ring is forming. A member without a daemon delays that for `sync_timeout`, when the winner would lose its quorum too.
    AwaitedUntil(Time),
    GivenUp,
}

impl Polls {
    /// Delay before a poll is repeated, if corosync was busy. The C program waits for its next poll interval.
    pub const RETRY_DELAY: Millis = Millis(100);

    /// Returns the time of the last poll, and whether it was in favour.
    pub const fn last(&self) -> Option<(Time, bool)> {
        self.last
    }

    /// Returns when the vote was last cast in the current ring. `None` if it is withdrawn.
    pub fn cast_at(&self) -> Option<Time> {
        match self.last {
            Some((at, true)) if !self.is_due() => Some(at),
            Some(_) | None => None,
        }
    }

    /// Whether corosync waits for a poll with the current ring.
    pub fn is_due(&self) -> bool {
        self.effect == Effect::Outdated
    }

    pub const fn has_failed(&self) -> bool {
        matches!(self.effect, Effect::Failed { .. })
    }

    /// Whether votequorum has accepted a withdrawal in the current ring.
    pub fn is_withdrawn(&self) -> bool {
        self.effect == Effect::Accepted && self.cast_at().is_none()
    }

    /// Whether votequorum counts the vote although it has accepted a withdrawal. A delayed message of corosync causes that.
    pub(super) fn may_be_restored(&self) -> bool {
        self.is_withdrawn() && self.has_counted_vote
    }

    /// Whether votequorum has the vote of the last poll, rather than that of an earlier poll or daemon.
    pub(super) const fn is_vote_known(&self) -> bool {
        self.last.is_some() && !self.has_failed() && !self.is_rejected
    }

    pub(super) const fn retry_at(&self) -> Option<Time> {
        match self.effect {
            Effect::Failed { retry_at } => retry_at,
            Effect::Outdated | Effect::Accepted => None,
        }
    }

    pub(super) fn may_wait_for_count(&self) -> bool {
        self.count != Count::GivenUp
    }

    pub(super) const fn wait_for_count_ends_at(&self) -> Option<Time> {
        match self.count {
            Count::AwaitedUntil(end) => Some(end),
            Count::Awaited | Count::GivenUp => None,
        }
    }

    pub(super) const fn record(&mut self, at: Time, vote: Vote) {
        self.last = Some((at, matches!(vote, Vote::Ack)));
        self.effect = Effect::Accepted;
        self.has_counted_vote = false;
        self.is_rejected = false;
    }

    pub(super) const fn on_old_ring(&mut self) {
        self.is_rejected = true;
    }

    pub(super) fn on_ring(&mut self, now: Time, local: &Local) {
        self.effect = Effect::Outdated;
        self.is_rejected = false;
        if self.count == Count::Awaited {
            let two_thirds = Millis(local.config.sync_timeout.0 / 3 * 2);
            self.count = Count::AwaitedUntil(now.after(two_thirds));
        }
    }

    pub(super) fn on_quorum(&mut self, local: &Local) {
        self.count = Count::Awaited;
        if let (Effect::Outdated, Some((at, _))) = (self.effect, self.last) {
            // The ring has formed without a poll, so votequorum has given up the vote.
            self.record(at, Vote::Nack);
        }
        self.has_counted_vote = local.is_quorum_at_stake();
    }

    pub(super) const fn on_busy(&mut self, now: Time) {
        let retry_at = Some(now.after(Self::RETRY_DELAY));
        self.effect = Effect::Failed { retry_at };
    }

    pub(super) fn expire(&mut self, now: Time) {
        if let Effect::Failed { retry_at } = &mut self.effect {
            retry_at.take_if(|at| *at <= now);
        }
        if self.wait_for_count_ends_at().is_some_and(|end| end <= now) {
            self.count = Count::GivenUp;
        }
    }
}
