//! The lease, which limits how long a node may keep the vote without a reply from the server.
//!
//! The server drops a node after 1.5 heartbeats without a message and may then give the vote to
//! another partition, so the node must have withdrawn its vote by then. [C:
//! qnetd-client-dpd-timer.c, `dpd_interval_coefficient`]
//!
//! The node cannot know when the server received a request, only that it was later than the time of
//! sending. It therefore measures the lease from the time at which it *sent* the last answered
//! request. [`Lease::end`] returns the expiry, and [`Lease::limit`] ensures that votequorum drops
//! the vote by then even if the daemon dies.

use crate::base::{Millis, Time, vote_times};

/// Lease that limits how long this node may keep the server's vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Lease {
    /// Heartbeat that remains in effect if the server rejects the pending heartbeat change.
    confirmed: Millis,
    /// Heartbeat from which the length of the lease is calculated. While a change is pending, this
    /// is the shortest value that the server may be using.
    heartbeat: Millis,
    /// Send time of the last message that the server has answered.
    renewed_at: Time,
    /// Sequence number of the last echo request.
    echo_seq: u32,
    /// Time at which the pending echo request was sent. `None` once the reply has arrived.
    echo_sent: Option<Time>,
    /// Time at which the last echo reply arrived.
    echo_reply_at: Option<Time>,
    /// Heartbeat change that the server has not answered yet.
    change: Option<Change>,
    /// Whether the server has rejected a change of the heartbeat.
    has_refused: bool,
    /// The heartbeat that the server rejected most recently.
    refused: Option<Millis>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Change {
    seq: u32,
    to: Millis,
    sent: Time,
}

impl Lease {
    /// Creates a lease after a server has accepted this node.
    ///
    /// `heartbeat` is the value that the node announced to the server, and `renewed_at` is the time
    /// at which that message was sent.
    pub const fn new(heartbeat: Millis, renewed_at: Time) -> Self {
        Self {
            confirmed: heartbeat,
            heartbeat,
            renewed_at,
            echo_seq: 0,
            echo_sent: None,
            echo_reply_at: None,
            change: None,
            has_refused: false,
            refused: None,
        }
    }

    /// Returns the heartbeat and the time of the last renewal. Passing them to [`Lease::new`]
    /// creates a lease with the same expiry.
    pub const fn terms(&self) -> (Millis, Time) {
        (self.heartbeat, self.renewed_at)
    }

    /// Returns the time at which the vote must be withdrawn.
    ///
    /// The lease ends 1.4 heartbeats after the last answered message was sent. The server waits for
    /// 1.5 heartbeats. The difference covers clock drift and delays.
    pub fn end(&self) -> Time {
        self.renewed_at.after(vote_times::lease(self.heartbeat))
    }

    /// Returns the latest time at which the node may cast the vote.
    ///
    /// votequorum keeps a vote for `timeout` after each poll, even if this process is killed. The
    /// result is therefore the lease's expiry minus `timeout`.
    ///
    /// Returns `None` if the whole lease is shorter than `timeout`.
    pub fn limit(&self, timeout: Millis) -> Option<Time> {
        let spare = vote_times::lease(self.heartbeat).0.checked_sub(timeout.0)?;
        Some(self.renewed_at.after(Millis(spare)))
    }

    /// Whether this is the longest lease that the node can expect to get.
    ///
    /// That is the case if the heartbeat is already at least `usual`, or if the server has rejected
    /// a change to `usual`. Returns `false` while a request for a longer heartbeat is pending.
    pub(super) fn is_longest(&self, usual: Millis) -> bool {
        let is_growing = self.announced() > self.heartbeat;
        !is_growing && (self.refused == Some(usual) || self.heartbeat >= usual)
    }

    pub const fn renewed_at(&self) -> Time {
        self.renewed_at
    }

    pub const fn echo_reply_at(&self) -> Option<Time> {
        self.echo_reply_at
    }

    /// Returns when the next echo request is due, or `None` if the previous request is still
    /// unanswered.
    pub fn next_echo(&self) -> Option<Time> {
        if self.echo_sent.is_some() {
            return None;
        }
        Some(self.renewed_at.after(vote_times::echo(self.heartbeat)))
    }

    /// Records a new echo request and returns its sequence number. Returns `None` if the previous
    /// request is still unanswered.
    pub(super) const fn start_echo(&mut self, now: Time) -> Option<u32> {
        if self.awaits_echo() {
            return None;
        }
        self.echo_seq = self.echo_seq.wrapping_add(1);
        self.echo_sent = Some(now);
        Some(self.echo_seq)
    }

    /// Renews the lease after an echo reply. Returns the round-trip time in milliseconds.
    ///
    /// Returns `None` if no request with the sequence number `seq` is pending.
    pub(super) fn on_echo_reply(&mut self, seq: u32, now: Time) -> Option<u64> {
        if seq != self.echo_seq {
            return None;
        }
        let sent = self.echo_sent.take()?;
        self.renewed_at = self.renewed_at.max(sent);
        self.echo_reply_at = Some(now);
        Some(now.since(sent))
    }

    /// Whether an echo request is unanswered.
    pub const fn awaits_echo(&self) -> bool {
        self.echo_sent.is_some()
    }

    /// Returns the last announced heartbeat, even if the server has not confirmed it.
    pub fn announced(&self) -> Millis {
        self.change.map_or(self.confirmed, |change| change.to)
    }

    /// Whether the node may ask the server for a shorter heartbeat.
    ///
    /// Returns `false` if a heartbeat change is still unanswered, or if the server has rejected an
    /// earlier change.
    pub const fn may_shorten(&self) -> bool {
        self.change.is_none() && !self.has_refused
    }

    /// Records that the node has requested the new heartbeat `to` in message `seq`.
    ///
    /// A shorter heartbeat takes effect immediately. A longer heartbeat only takes effect once the
    /// server has confirmed it.
    pub(super) fn announce(&mut self, to: Millis, seq: u32, now: Time) {
        // The server may accept an earlier change that is still pending and then reject this one,
        // so assume the shorter value.
        self.confirmed = self.confirmed.min(self.announced());
        self.heartbeat = self.heartbeat.min(to);
        self.change = Some(Change { seq, to, sent: now });
    }

    /// Applies the pending heartbeat change if the server confirms it.
    pub(super) fn on_confirmed(&mut self, seq: Option<u32>) {
        if let Some(change) = self.change.filter(|change| Some(change.seq) == seq) {
            self.change = None;
            self.confirmed = change.to;
            self.heartbeat = change.to;
            self.renewed_at = self.renewed_at.max(change.sent);
        }
    }

    /// Whether the server has yet to answer a change of the heartbeat.
    pub const fn is_changing(&self) -> bool {
        self.change.is_some()
    }

    /// Handles a rejected heartbeat. Returns whether a change was pending.
    pub(super) fn on_refused(&mut self, seq: Option<u32>) -> bool {
        let Some(change) = self.change else {
            return false;
        };
        self.has_refused = true;
        if Some(change.seq) == seq {
            self.refused = Some(change.to);
            self.change = None;
            self.heartbeat = self.confirmed;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::from_millis(millis)
    }

    fn lease(heartbeat: u32) -> Lease {
        Lease::new(Millis(heartbeat), at(0))
    }

    #[test]
    fn lease_ends_before_server_timeout() {
        for heartbeat in (1_000..20_000).chain([60_000, 120_000]) {
            let end = lease(heartbeat).end().as_millis();
            let limit = u64::from(heartbeat) * 3 / 2;
            assert!(limit - end >= 249, "{heartbeat}");
            assert!(limit * 99 / 100 - end >= 200, "{heartbeat}");
            assert!(end <= u64::from(heartbeat) * 14 / 10, "{heartbeat}");
        }
        assert_eq!(lease(8_000).end(), at(11_200));
        assert_eq!(lease(2_000).end(), at(2_750));
    }

    #[test]
    fn accepts_extreme_heartbeats() {
        for heartbeat in [0, 1, 3, 200, u32::MAX] {
            let lease = lease(heartbeat);
            let (next, end) = (lease.next_echo().unwrap(), lease.end());
            assert!(
                next > at(0) && (next <= end || heartbeat < 3),
                "{heartbeat}"
            );
        }
    }

    #[test]
    fn vote_after_last_poll_ends_with_lease() {
        for timeout in [1_250, 2_000, 5_000, 10_000, 30_000, 150_000] {
            let lease = lease(timeout / 5 * 4);
            let last = lease.limit(Millis(timeout)).unwrap();
            assert_eq!(last.after(Millis(timeout)), lease.end(), "{timeout}");
        }
        assert_eq!(lease(8_000).limit(Millis(10_000)), Some(at(1_200)));
        assert_eq!(lease(2_000).limit(Millis(10_000)), None);
    }

    #[test]
    fn lease_counts_from_send_time_of_request() {
        let mut lease = lease(8_000);
        let seq = lease.start_echo(at(1_000)).unwrap();
        assert_eq!(lease.start_echo(at(2_000)), None);
        assert_eq!(lease.next_echo(), None, "one at a time");
        assert_eq!(lease.on_echo_reply(seq, at(9_000)), Some(8_000));
        assert_eq!(lease.end(), at(12_200));
        assert_eq!(lease.echo_reply_at(), Some(at(9_000)));
        assert_eq!(lease.next_echo(), Some(at(2_000)), "long due");
        assert_eq!(lease.on_echo_reply(seq, at(9_001)), None);
    }

    #[test]
    fn only_longer_heartbeat_waits_for_confirmation() {
        let mut lease = lease(8_000);
        lease.announce(Millis(2_000), 5, at(100));
        assert_eq!(lease.end(), at(2_750));
        lease.on_confirmed(Some(5));
        assert_eq!(lease.end(), at(2_850), "the server had that message too");
        lease.announce(Millis(8_000), 6, at(1_000));
        assert_eq!(lease.end(), at(2_850));
        lease.on_confirmed(Some(5));
        assert_eq!(lease.end(), at(2_850));
        lease.on_confirmed(Some(6));
        assert_eq!(lease.end(), at(12_200));
    }

    #[test]
    fn overlapping_changes_use_shortest_heartbeat() {
        let mut lease = lease(8_000);
        lease.announce(Millis(2_000), 5, at(0));
        lease.announce(Millis(8_000), 6, at(0));
        lease.on_confirmed(Some(5));
        assert_eq!((lease.end(), lease.announced()), (at(2_750), Millis(8_000)));
        lease.on_confirmed(Some(6));
        assert_eq!(lease.end(), at(11_200));
    }

    #[test]
    fn rejected_heartbeat_keeps_old_one() {
        let mut lease = lease(8_000);
        assert!(!lease.on_refused(Some(5)), "no change is pending");
        assert!(lease.may_shorten());
        lease.announce(Millis(2_000), 5, at(0));
        assert!(lease.on_refused(Some(5)));
        assert_eq!(lease.end(), at(11_200));
        assert!(!lease.may_shorten());
    }

    #[test]
    fn growing_lease_is_not_the_longest() {
        let mut lease = lease(8_000);
        assert!(lease.is_longest(Millis(8_000)));
        lease.announce(Millis(10_000), 5, at(0));
        assert!(!lease.is_longest(Millis(8_000)));
    }

    #[test]
    fn rejection_keeps_overtaken_shorter_heartbeat() {
        let mut lease = lease(8_000);
        lease.announce(Millis(2_000), 5, at(0));
        lease.announce(Millis(10_000), 6, at(0));
        lease.on_confirmed(Some(5));
        lease.on_refused(Some(6));
        assert_eq!(lease.end(), at(2_750));
    }

    #[test]
    fn only_rejected_usual_heartbeat_caps_lease() {
        for (refused, is_longest) in [
            (1_000, false),
            (2_000, false),
            (8_000, true),
            (10_000, false),
        ] {
            let mut lease = lease(2_000);
            lease.announce(Millis(refused), 5, at(0));
            lease.on_refused(Some(5));
            assert_eq!(lease.is_longest(Millis(8_000)), is_longest, "{refused}");
        }
    }

    #[test]
    fn change_lasts_until_it_is_answered() {
        let mut lease = lease(8_000);
        lease.announce(Millis(2_000), 5, at(0));
        assert!(lease.is_changing());
        lease.on_confirmed(Some(5));
        assert!(!lease.is_changing());
    }
}
