//! The state of one problem in a tracker.

use super::urgency::{SETTLING, Urgency};
use crate::base::{Millis, Time};
use crate::report::{HealthLevel, Problem};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone)]
pub(super) struct Entry {
    problem: Problem,
    presence: Presence,
    alarm: AlarmState,
    /// When the problem last began or ended.
    changed_at: Time,
    /// Times of the latest failures, newest first. Too many of them make the problem unstable.
    failures: Vec<Time>,
}

/// The daemon's view of the latest occurrence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    /// The problem is present, but may be part of routine work.
    Observed(Urgency),
    /// The problem is present, and has been recorded as a failure.
    Failed(Urgency),
    /// The problem has ended without being recorded.
    Passed,
    /// The problem has ended after a failure.
    Recovered,
}

/// The state of the alarm about the problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AlarmState {
    Closed,
    Open,
    /// The problem has returned too often. `announced` is how the last event has described it.
    Unstable {
        announced: Option<Course>,
    },
}

/// Course of an open problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::events) enum Course {
    Lasting,
    Unstable,
}

impl Entry {
    pub(super) const fn new(now: Time, problem: Problem) -> Self {
        Self {
            problem,
            presence: Presence::Passed,
            alarm: AlarmState::Closed,
            changed_at: now,
            failures: Vec::new(),
        }
    }

    /// Continues an alarm of the previous process.
    pub(super) fn restore(&mut self, course: Course) {
        self.presence = Presence::Failed(Urgency::Routine);
        if course == Course::Unstable {
            self.mark_unstable();
        }
        self.announce(course);
    }

    pub(super) const fn problem(&self) -> &Problem {
        &self.problem
    }

    pub(super) const fn changed_at(&self) -> Time {
        self.changed_at
    }

    /// Returns `None` while the problem is not present.
    pub(super) const fn urgency(&self) -> Option<Urgency> {
        match self.presence {
            Presence::Observed(urgency) | Presence::Failed(urgency) => Some(urgency),
            Presence::Passed | Presence::Recovered => None,
        }
    }

    /// Returns how the last event has described the problem. `None` unless it is open.
    pub(super) const fn announced(&self) -> Option<Course> {
        match self.alarm {
            AlarmState::Closed => None,
            AlarmState::Open => Some(Course::Lasting),
            AlarmState::Unstable { announced } => announced,
        }
    }

    pub(super) fn raises_alarm(&self) -> bool {
        self.problem.level() != HealthLevel::Ok
    }

    pub(super) const fn is_present(&self) -> bool {
        self.urgency().is_some()
    }

    pub(super) const fn is_open(&self) -> bool {
        self.announced().is_some()
    }

    pub(super) const fn is_unstable(&self) -> bool {
        matches!(self.alarm, AlarmState::Unstable { .. })
    }

    pub(super) fn is_unannounced(&self) -> bool {
        self.raises_alarm() && self.is_present() && !self.is_open()
    }

    /// Whether the problem is likely to end by itself, so that it should not join the message about another one.
    pub(super) fn is_expected(&self) -> bool {
        matches!(
            self.urgency(),
            Some(Urgency::Aftermath | Urgency::Restarting)
        ) && self.alarm == AlarmState::Closed
    }

    pub(super) fn has_returned(&self) -> bool {
        self.failures.len() > 1
    }

    pub(super) fn has_returned_quickly(&self) -> bool {
        matches!(self.failures[..], [last, before, ..] if last <= before.after(PERIOD))
    }

    pub(super) fn has_reached_limit(&self) -> bool {
        self.failures.len() > RETURNS
    }

    pub(super) fn is_likely_to_return(&self) -> bool {
        self.has_returned() && self.presence == Presence::Recovered
    }

    /// Whether the problem has returned, even if the present occurrence has not been recorded yet.
    pub(super) fn is_repeated(&self) -> bool {
        self.failures.len() + usize::from(self.counts_after().is_some()) > 1
    }

    pub(super) fn course(&self, now: Time) -> Course {
        let has_stayed = self.is_present() && self.changed_at.after(PERIOD) <= now;
        if self.is_unstable() && !has_stayed {
            Course::Unstable
        } else {
            Course::Lasting
        }
    }

    pub(super) fn observe(&mut self, now: Time, urgency: Option<Urgency>) {
        if self.is_present() != urgency.is_some() {
            self.failures.retain(|at| now < at.after(WINDOW));
            // The repair of a long outage needs no proof of stability.
            if self.is_unstable() && self.changed_at.after(WINDOW) <= now {
                self.alarm = AlarmState::Open;
            }
            self.changed_at = now;
        }
        self.presence = match (self.presence, urgency) {
            (Presence::Failed(_), Some(Urgency::Orderly)) => {
                // The supposed failure has turned out to be a clean stop.
                self.failures.retain(|at| *at < self.changed_at);
                Presence::Observed(Urgency::Orderly)
            }
            (Presence::Failed(_), Some(urgency)) => Presence::Failed(urgency),
            (Presence::Observed(_) | Presence::Passed | Presence::Recovered, Some(urgency)) => {
                Presence::Observed(urgency)
            }
            (Presence::Failed(_) | Presence::Recovered, None) => Presence::Recovered,
            (Presence::Observed(_) | Presence::Passed, None) => Presence::Passed,
        };
    }

    const fn counts_after(&self) -> Option<Millis> {
        match self.presence {
            Presence::Observed(urgency) => urgency.counted_after(),
            Presence::Failed(_) | Presence::Passed | Presence::Recovered => None,
        }
    }

    /// Returns when the present occurrence becomes a failure. During a boot, only one that has cost a vote does.
    pub(super) fn counts_at(&self, grace_until: Time) -> Option<Time> {
        match self.counts_after()? {
            Millis(0) => Some(self.changed_at),
            delay => Some(self.changed_at.after(delay).max(grace_until)),
        }
    }

    /// Records the present occurrence as a failure, unless it is orderly or already recorded.
    pub(super) fn count(&mut self, now: Time) {
        if let (Some(urgency), Some(_)) = (self.urgency(), self.counts_after()) {
            self.presence = Presence::Failed(urgency);
            self.failures.insert(0, now);
            self.failures.truncate(RETURNS + 1);
        }
    }

    pub(super) const fn mark_unstable(&mut self) {
        self.alarm = AlarmState::Unstable {
            announced: self.announced(),
        };
    }

    /// Opens the alarm. Returns how the problem was announced before.
    pub(super) const fn announce(&mut self, course: Course) -> Option<Course> {
        let before = self.announced();
        self.alarm = match self.alarm {
            AlarmState::Closed | AlarmState::Open => AlarmState::Open,
            AlarmState::Unstable { .. } => AlarmState::Unstable {
                announced: Some(course),
            },
        };
        before
    }

    /// Returns when a problem that has ended has stayed away for long enough.
    pub(super) fn quiet_at(&self) -> Time {
        self.changed_at.after(if self.is_unstable() {
            QUIET
        } else if self.has_returned() {
            PERIOD
        } else {
            SETTLING
        })
    }

    /// Returns how the problem was announced, if it was open.
    pub(super) fn close(&mut self) -> Option<Course> {
        let before = self.announced();
        self.alarm = AlarmState::Closed;
        // One more return within the window makes it unstable again.
        self.failures.truncate(RETURNS);
        before
    }

    /// Returns when the entry is no longer needed.
    pub(super) fn expires_at(&self) -> Option<Time> {
        if self.is_present() || self.is_open() {
            return None;
        }
        let latest = self.failures.first();
        Some(latest.map_or(self.changed_at, |at| at.after(WINDOW)))
    }
}

/// Number of returns within [`WINDOW`] that make a problem unstable. In the drill, a node misses its peer twice.
const RETURNS: usize = 3;
const WINDOW: Millis = Millis(600_000);

/// Longest period of a flapping link. A problem that has returned must stay, or stay away, for this long to be news again.
pub(super) const PERIOD: Millis = Millis(120_000);

/// Time for which an unstable problem must stay away. It is shorter than the `wait --safe 300` of the guides.
const QUIET: Millis = Millis(240_000);
