//! The state of one problem in a tracker.

use super::recurrence::{Recurrence, STAY};
use super::urgency::{SETTLING, Urgency};
use crate::Problem;
use libqdevice::base::{Millis, Time};
use libqdevice::report::HealthLevel;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone)]
pub(in crate::events) struct Entry {
    problem: Problem,
    /// `None` while the problem is not present.
    urgency: Option<Urgency>,
    occurrence: Occurrence,
    /// How the last event has described the problem. `None` unless it is open.
    announced: Option<Course>,
    /// Whether some occurrence since the last all-clear has been a failure.
    has_failed: bool,
    /// When the problem last began or ended.
    changed_at: Time,
    /// When the last failure ended.
    recovered_at: Time,
    history: Recurrence,
    /// Whether the problem has become unstable since the last event.
    has_become_unstable: bool,
}

/// The verdict on the present occurrence of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occurrence {
    /// It may still turn out to be a step of routine work, such as the restart of a daemon.
    Undecided,
    /// A clean stop has caused it.
    Planned,
    Failure,
}

/// How an event describes a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::events) enum Course {
    Lasting,
    /// It keeps coming and going.
    Unstable,
    Ended,
}

impl Entry {
    pub(super) const fn new(now: Time, problem: Problem, history: Recurrence) -> Self {
        Self {
            problem,
            urgency: None,
            occurrence: Occurrence::Undecided,
            announced: None,
            has_failed: false,
            changed_at: now,
            recovered_at: now,
            history,
            has_become_unstable: false,
        }
    }

    /// Continues an alarm of the previous process. The problem is assumed to be present until the
    /// next observation.
    pub(super) fn reopen(&mut self, course: Course, planned: &[Problem]) {
        self.urgency = Some(Urgency::Routine);
        self.announced = Some(course);
        self.has_failed = !self.problem.is_planned() && !planned.contains(&self.problem);
        self.occurrence = if self.has_failed {
            Occurrence::Failure
        } else {
            Occurrence::Planned
        };
        if course == Course::Unstable {
            self.history = Recurrence::FLAPPING;
        }
    }

    pub(in crate::events) const fn problem(&self) -> &Problem {
        &self.problem
    }

    pub(super) const fn history(&self) -> Recurrence {
        self.history
    }

    pub(in crate::events) const fn changed_at(&self) -> Time {
        self.changed_at
    }

    pub(super) const fn urgency(&self) -> Option<Urgency> {
        self.urgency
    }

    pub(super) const fn announced(&self) -> Option<Course> {
        self.announced
    }

    pub(super) const fn is_present(&self) -> bool {
        self.urgency.is_some()
    }

    pub(super) const fn is_open(&self) -> bool {
        self.announced.is_some()
    }

    pub(super) const fn is_unannounced(&self) -> bool {
        self.is_present() && !self.is_open()
    }

    /// Whether the problem is present because of a clean stop.
    pub(super) fn is_clean_stop(&self) -> bool {
        self.occurrence == Occurrence::Planned
    }

    /// Whether the alarm is only about planned work.
    pub(in crate::events) fn is_planned(&self) -> bool {
        self.is_clean_stop() || !self.has_failed
    }

    pub(super) fn is_failing(&self) -> bool {
        self.is_present() && self.occurrence == Occurrence::Failure
    }

    pub(super) const fn has_become_unstable(&self) -> bool {
        self.has_become_unstable
    }

    /// Returns when the present outage of an unstable problem has lasted long enough to be
    /// announced.
    pub(super) fn stays_at(&self) -> Time {
        self.changed_at.after(STAY)
    }

    pub(in crate::events) fn course(&self, now: Time) -> Course {
        let has_stayed = self.is_present() && self.stays_at() <= now;
        if self.history.is_unstable() && !has_stayed {
            Course::Unstable
        } else {
            Course::Lasting
        }
    }

    /// Returns the level that the problem causes now. `None` if it has ended, unless it is expected
    /// to return.
    pub(super) fn level(&self, now: Time) -> Option<HealthLevel> {
        if self.is_present() {
            return Some(self.problem.level());
        }
        (self.history.is_unstable() && now < self.quiet_at()).then_some(HealthLevel::Degraded)
    }

    /// Handles an observation. `urgency` is `None` if the problem is not present.
    pub(super) fn observe(&mut self, now: Time, urgency: Option<Urgency>) {
        if self.is_failing() && urgency.is_none() {
            self.recovered_at = now;
            self.history.on_recovery(now.since(self.changed_at));
            if self.history.is_unstable() {
                // The next outage that lasts is news again.
                self.announced = Some(Course::Unstable);
            }
        }
        if self.is_present() != urgency.is_some() {
            self.changed_at = now;
            self.occurrence = Occurrence::Undecided;
            self.has_failed &= self.is_open();
        }
        self.urgency = urgency;
        if self.occurrence == Occurrence::Undecided && urgency.is_some_and(Urgency::is_clean_stop) {
            self.occurrence = Occurrence::Planned;
        }
    }

    /// Returns when the present occurrence becomes a failure. During a boot, only one that has cost
    /// a vote does.
    pub(super) fn fails_at(&self, grace_until: Time) -> Option<Time> {
        let urgency = self.urgency?;
        let delay = match self.occurrence {
            Occurrence::Undecided => urgency.failure_after(),
            Occurrence::Planned if urgency >= Urgency::Suspect => urgency.failure_after(),
            Occurrence::Planned | Occurrence::Failure => return None,
        };
        Some(match delay {
            Millis(0) => self.changed_at,
            delay => self.changed_at.after(delay).max(grace_until),
        })
    }

    pub(super) fn record_failure(&mut self) {
        self.occurrence = Occurrence::Failure;
        self.has_failed = true;
        let was_unstable = self.history.is_unstable();
        self.history.on_failure();
        self.has_become_unstable = self.history.is_unstable() && !was_unstable;
    }

    /// Whether the problem is likely to end by itself, so that it should not join the event about
    /// another one.
    pub(super) fn is_transient(&self) -> bool {
        !self.is_open() && !self.is_failing() && self.urgency.is_some_and(Urgency::is_transient)
    }

    /// Opens the alarm, or updates its course. Returns whether the course is new.
    pub(super) fn announce(&mut self, now: Time) -> bool {
        if self.is_present() && self.occurrence == Occurrence::Undecided && !self.is_open() {
            self.record_failure();
        }
        self.has_become_unstable = false;
        let course = self.course(now);
        self.announced.replace(course) != Some(course)
    }

    /// Returns when a problem that has ended has stayed away for long enough.
    pub(super) fn quiet_at(&self) -> Time {
        let settled_at = self.changed_at.after(SETTLING);
        settled_at.max(self.recovered_at.after(self.history.hold()))
    }

    pub(super) fn close(&mut self) {
        self.history.on_all_clear();
        self.announced = None;
        self.has_failed = false;
    }

    /// Forgets old failures. Returns whether the entry is still needed.
    pub(super) fn forget(&mut self, now: Time) -> bool {
        if !self.is_failing() {
            self.history.forget(now, self.recovered_at);
        }
        self.is_present() || self.is_open() || self.forget_at().is_some()
    }

    /// Returns when the history expires.
    pub(super) fn forget_at(&self) -> Option<Time> {
        if self.is_failing() {
            return None;
        }
        self.history.forget_at(self.recovered_at)
    }
}
