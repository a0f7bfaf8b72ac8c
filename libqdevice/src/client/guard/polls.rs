//! Tracks the last poll and its effect in votequorum.

use crate::base::{Millis, Time, Vote};
use crate::client::local::Local;

/// State of this node's vote in votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Polls {
    /// Time of the last poll, and whether it cast the vote. `None` before the first poll.
    last: Option<(Time, bool)>,
    effect: Effect,
    notification_wait: NotificationWait,
    /// Time of the first withdrawal that votequorum has accepted in the current ring, if that ring
    /// is subject to [`LONE_RING_WAIT`].
    withdrawn_alone_at: Option<Time>,
    /// Whether votequorum has included the device's vote in its total since the last poll. This is
    /// inferred when votequorum reports quorum for a partition that would be inquorate without the
    /// vote.
    has_counted_vote: bool,
    /// Whether votequorum rejected the last poll because of a new ring that the daemon has not been
    /// notified of yet.
    is_rejected: bool,
}

/// Effect of the last poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Effect {
    /// A new ring is forming, so the last poll no longer applies. corosync is waiting for a poll
    /// with the new ring id.
    #[default]
    Outdated,
    /// No failure has been reported.
    Accepted,
    /// The poll failed because corosync was busy, so an earlier poll is still in effect. `retry_at`
    /// is the time of the next attempt, or `None` once that time has passed.
    Failed { retry_at: Option<Time> },
}

/// Time limit for holding back a NACK confirmation while the node waits for votequorum to report
/// the loss of quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum NotificationWait {
    /// The ring has formed, so the node waits for the quorum notification without a time limit. If
    /// the ring loses its token, the notification does not arrive until the next ring.
    #[default]
    Unlimited,
    /// The ring is forming, so the node only waits for the quorum notification until this time.
    ///
    /// The limit matters if another member's daemon is dead, which delays the notification by
    /// `sync_timeout`. The winning partition cannot get the vote until this node confirms its NACK,
    /// and would lose quorum during such a long wait.
    Until(Time),
    TimedOut,
}

impl Polls {
    /// Delay before retrying a poll that failed because corosync was busy. The C program instead
    /// waits until its next regular poll.
    pub const RETRY_DELAY: Millis = Millis(100);

    /// Returns the time of the last poll, and whether it cast the vote.
    pub const fn last(&self) -> Option<(Time, bool)> {
        self.last
    }

    /// Returns when the vote was last cast in the current ring, or `None` if the node is not
    /// casting the vote.
    pub fn cast_at(&self) -> Option<Time> {
        match self.last {
            Some((at, true)) if !self.is_due() => Some(at),
            Some(_) | None => None,
        }
    }

    /// Whether corosync is still waiting for the first poll in the current ring.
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

    /// Whether the vote appears to be in effect again although the node has withdrawn it. A delayed
    /// corosync message can restore an old vote.
    pub(super) fn may_be_restored(&self) -> bool {
        self.is_withdrawn() && self.has_counted_vote
    }

    /// Whether this daemon's last poll is in effect. If not, votequorum may still hold a vote from
    /// an earlier poll or daemon.
    pub(super) const fn is_vote_known(&self) -> bool {
        self.last.is_some() && !self.has_failed() && !self.is_rejected
    }

    pub(super) const fn retry_at(&self) -> Option<Time> {
        match self.effect {
            Effect::Failed { retry_at } => retry_at,
            Effect::Outdated | Effect::Accepted => None,
        }
    }

    pub(super) fn may_await_notification(&self) -> bool {
        self.notification_wait != NotificationWait::TimedOut
    }

    pub(super) fn notification_deadline(&self) -> Option<Time> {
        match self.notification_wait {
            NotificationWait::Until(end) => {
                let lone_end = self.withdrawn_alone_at.map(|at| at.after(LONE_RING_WAIT));
                Some(lone_end.map_or(end, |lone_end| lone_end.min(end)))
            }
            NotificationWait::Unlimited | NotificationWait::TimedOut => None,
        }
    }

    /// Records a poll, which counts as accepted until its failure is reported.
    pub(super) fn on_poll(&mut self, now: Time, vote: Vote, local: &Local) {
        self.record(now, vote);
        let is_alone = local.membership.forming && local.membership.nodes.len() == 1;
        let is_limited = local.has_proxmox && local.config.has_knet && !local.has_diskless_sbd;
        if vote == Vote::Nack && is_alone && is_limited {
            self.withdrawn_alone_at.get_or_insert(now);
        } else {
            self.withdrawn_alone_at = None;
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
        self.withdrawn_alone_at = None;
    }

    pub(super) fn on_ring(&mut self, now: Time, local: &Local) {
        self.effect = Effect::Outdated;
        self.is_rejected = false;
        self.withdrawn_alone_at = None;
        if self.notification_wait == NotificationWait::Unlimited {
            let two_thirds = Millis(local.config.sync_timeout.0 / 3 * 2);
            self.notification_wait = NotificationWait::Until(now.after(two_thirds));
        }
    }

    pub(super) fn on_quorum(&mut self, local: &Local) {
        self.notification_wait = NotificationWait::Unlimited;
        self.withdrawn_alone_at = None;
        if let (Effect::Outdated, Some((at, _))) = (self.effect, self.last) {
            // The ring has formed without a poll, which means that votequorum has timed out the
            // device and dropped its vote.
            self.record(at, Vote::Nack);
        }
        self.has_counted_vote = local.is_quorum_at_stake();
    }

    pub(super) const fn on_busy(&mut self, now: Time) {
        let retry_at = Some(now.after(Self::RETRY_DELAY));
        self.effect = Effect::Failed { retry_at };
        self.withdrawn_alone_at = None;
    }

    pub(super) fn expire(&mut self, now: Time) {
        if let Effect::Failed { retry_at } = &mut self.effect {
            retry_at.take_if(|at| *at <= now);
        }
        if self.notification_deadline().is_some_and(|end| end <= now) {
            self.notification_wait = NotificationWait::TimedOut;
        }
    }
}

/// Longest wait for the quorum notification after a withdrawal in a ring of one Proxmox VE node.
///
/// Such a ring waits for no other daemon, so it completes within milliseconds of the poll unless a
/// broken link keeps interrupting it. The notification may then never come, and Proxmox VE would
/// reset the winners while they wait.
///
/// Pacemaker survives the longer wait, and would use the earlier vote to fence this node or to
/// start its services a second time, although the link may still return.
///
/// The limit does not apply beside diskless SBD, which only resets this node once it has been
/// notified. Nor does it apply without knet: a one-way fault then interrupts the rings too, but the
/// notification does arrive with a later ring.
const LONE_RING_WAIT: Millis = Millis(2_000);
