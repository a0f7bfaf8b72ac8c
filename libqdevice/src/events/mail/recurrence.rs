//! Holds back the changes of a problem that keeps returning.
//!
//! The first two occurrences are mailed in full, and so is the alarm of the third. After that, a change is news only once it has
//! lasted twice as long as before. Every mail in the meantime says that the problem keeps returning.

use super::message::{HOUR, MINUTE, short};
use crate::events::health::Course;
use crate::report::Problem;
use serde::{Deserialize, Serialize};

/// The recent history of one problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Recurrence {
    problem: (Problem, Course),
    state: State,
    /// The problem in a few words. It is empty until the problem has returned.
    name: String,
    changed_at: u64,
    occurrences: u64,
    longest_outage: u64,
    longest_pause: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum State {
    Open,
    /// The problem has ended, but its all-clear is held back.
    Paused,
    /// The problem has returned during such a pause.
    Returned,
    Resolved,
}

impl Recurrence {
    /// Creates the history of a problem that has just been raised.
    pub(super) const fn new(now: u64, problem: (Problem, Course)) -> Self {
        Self {
            problem,
            state: State::Open,
            name: String::new(),
            changed_at: now,
            occurrences: 1,
            longest_outage: 0,
            longest_pause: 0,
        }
    }

    pub(super) const fn problem(&self) -> &(Problem, Course) {
        &self.problem
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) const fn is_open(&self) -> bool {
        matches!(self.state, State::Open | State::Returned)
    }

    pub(super) fn is_resolved(&self) -> bool {
        self.state == State::Resolved
    }

    /// Returns the number of occurrences, if further ones will not be mailed.
    pub(super) fn repeats(&self) -> Option<u64> {
        (self.occurrences > MAILED_IN_FULL && !self.is_resolved()).then_some(self.occurrences)
    }

    /// Handles the end of an open problem, or its return under this `name`. Returns whether that needs a mail now.
    pub(super) fn toggle(&mut self, now: u64, name: Option<&str>) -> bool {
        let length = now.saturating_sub(self.changed_at);
        self.changed_at = now;
        if let Some(name) = name {
            self.name = short(name);
            self.occurrences += 1;
            self.longest_pause = self.longest_pause.max(length);
        } else if length < LONG_OUTAGE {
            self.longest_outage = self.longest_outage.max(length);
        } else {
            *self = Self::new(now, self.problem.clone());
        }
        self.state = match self.state {
            State::Open | State::Returned if self.occurrences > MAILED_IN_FULL => State::Paused,
            State::Open | State::Returned => State::Resolved,
            State::Paused => State::Returned,
            State::Resolved => State::Open,
        };
        matches!(self.state, State::Open | State::Resolved)
    }

    /// Returns when a change that is held back becomes news, or when a resolved problem is forgotten.
    pub(super) fn deadline(&self) -> Option<u64> {
        let delay = match self.state {
            State::Open => return None,
            State::Paused => (2 * self.longest_pause)
                .min(self.occurrences * HOLD_PER_OCCURRENCE)
                .clamp(SHORTEST_HOLD, MEMORY),
            State::Returned => (2 * self.longest_outage).clamp(SHORTEST_HOLD, LONG_OUTAGE),
            State::Resolved => MEMORY,
        };
        Some(self.changed_at + delay)
    }

    /// Stops holding back a change that has lasted long enough. Returns whether there was one.
    pub(super) fn release(&mut self, now: u64) -> bool {
        if self.deadline().is_none_or(|at| now < at) {
            return false;
        }
        self.state = match self.state {
            State::Paused => State::Resolved,
            State::Returned => State::Open,
            State::Open | State::Resolved => return false,
        };
        true
    }
}

/// Number of occurrences with both an alarm and an all-clear. In the drill, a node misses its peer twice.
const MAILED_IN_FULL: u64 = 2;

const SHORTEST_HOLD: u64 = 5 * MINUTE;

/// Limits the delay of an all-clear after only a few occurrences, which may be unrelated.
const HOLD_PER_OCCURRENCE: u64 = 15 * MINUTE;

/// An outage of this length is always mailed, and so is its end.
const LONG_OUTAGE: u64 = HOUR;

/// A problem that has stayed away for this long is new again.
const MEMORY: u64 = 4 * HOUR;
