//! The events that a hook has asked to get again, and when the next attempt is due.

use libqdevice::base::{Millis, Time};
use qdevice_health::events::Record;
use std::collections::VecDeque;
use std::mem::discriminant;
use std::sync::Arc;

/// Deferred events of one hook, oldest first. Only the oldest is retried, so the cost of an outage
/// does not grow with their number.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Each event with the time of its first failure.
    events: VecDeque<(Arc<Record>, Time)>,
}

impl Backlog {
    pub(super) fn defer(&mut self, record: Arc<Record>, now: Time) {
        self.events.push_back((record, now));
    }

    pub(super) fn oldest(&self) -> Option<Arc<Record>> {
        self.events.front().map(|(record, _)| Arc::clone(record))
    }

    pub(super) fn remove_oldest(&mut self) {
        self.events.pop_front();
    }

    /// Whether `later` could revoke a deferred event, as an all-clear revokes its alarm.
    pub(super) fn has_predecessor_of(&self, later: &Record) -> bool {
        self.events.iter().any(|(earlier, _)| {
            discriminant(&earlier.event.kind) == discriminant(&later.event.kind)
                && earlier.event.cluster == later.event.cluster
        })
    }

    /// Returns the pause in milliseconds after a failure at `now`. It is as long as the outage so
    /// far, so it doubles up to its limit.
    pub(super) fn pause(&self, now: Time) -> u64 {
        let outage = self
            .events
            .front()
            .map_or(0, |(_, first)| now.since(*first));
        outage.clamp(SHORTEST_PAUSE_MS, LONGEST_PAUSE_MS)
    }

    /// Removes the oldest event if it has expired, or if too many wait.
    pub(super) fn give_up(&mut self, now: Time) -> Option<Arc<Record>> {
        let (_, first) = self.events.front()?;
        if self.events.len() <= CAPACITY && now < first.after(LIFETIME) {
            return None;
        }
        self.events.pop_front().map(|(record, _)| record)
    }
}

const SHORTEST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 30_000;
const LIFETIME: Millis = Millis(24 * 3_600_000);
const CAPACITY: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_health::events::{EventKind, Source};

    fn deferred_at_zero(count: u64) -> Backlog {
        let mut backlog = Backlog::default();
        for sequence in 1..=count {
            let record = Record::new(Source::Qnetd, sequence, 0, EventKind::ClusterGone.into());
            backlog.defer(Arc::new(record), Time::from_millis(0));
        }
        backlog
    }

    #[test]
    fn pause_doubles_up_to_half_a_minute() {
        let backlog = deferred_at_zero(1);
        let mut now = 0;
        for seconds in [1, 1, 2, 4, 8, 16, 30, 30] {
            assert_eq!(backlog.pause(Time::from_millis(now)), seconds * 1_000);
            now += seconds * 1_000;
        }
    }

    #[test]
    fn keeps_1024_events_for_a_day() {
        let mut backlog = deferred_at_zero(1025);
        let mut given_up = |now| Some(backlog.give_up(Time::from_millis(now))?.sequence);
        assert_eq!(given_up(0), Some(1));
        assert_eq!(given_up(86_399_999), None);
        assert_eq!(given_up(86_400_000), Some(2));
    }
}
