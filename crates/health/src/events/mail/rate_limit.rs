//! Limits the mails about a problem that keeps returning.
//!
//! After the fourth alarm about a problem within a day, an outage is mailed once it has lasted 15
//! minutes, and the all-clear after one quiet hour. Nothing waits while the level is worse than in
//! the last mail, so the last mail is never an all-clear during an outage.

use super::message::{DAY, HOUR, MINUTE};
use super::outages::Outage;
use crate::Problem;
use crate::events::health::Course;
use libqdevice::report::HealthLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The recent alarms that have been mailed about one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RateLimit {
    /// The level in the last mail.
    level: HealthLevel,
    /// The times of the last alarms about each problem, newest first.
    alarms: Vec<(Problem, Vec<u64>)>,
}

impl RateLimit {
    pub(super) const NEW: Self = Self {
        level: HealthLevel::Ok,
        alarms: Vec::new(),
    };

    /// Whether news about a problem may have to wait. `level` is the present level of the cluster.
    pub(super) fn applies(&self, now: u64, level: HealthLevel, problem: &Problem) -> bool {
        self.recent_alarms(now, problem) >= MAX_ALARMS && level <= self.level
    }

    /// Whether the limit would apply after another alarm about this problem.
    pub(super) fn applies_next(&self, now: u64, problem: &Problem) -> bool {
        self.recent_alarms(now, problem) + 1 >= MAX_ALARMS
    }

    /// Records a delivered mail with alarms about the `raised` problems.
    pub(super) fn on_delivered(&mut self, now: u64, level: HealthLevel, raised: BTreeSet<Problem>) {
        self.level = level;
        for problem in raised {
            let earlier = self.times(&problem).iter().copied();
            let times = [now].into_iter().chain(earlier).take(MAX_ALARMS).collect();
            self.alarms.retain(|(one, _)| *one != problem);
            self.alarms.insert(0, (problem, times));
        }
        self.alarms.truncate(MAX_PROBLEMS);
    }

    /// Forgets the problems that have had no alarm for a day. Returns whether any are left.
    pub(super) fn forget(&mut self, now: u64) -> bool {
        self.alarms
            .retain(|(_, times)| times.iter().any(|at| is_within(DAY, *at, now)));
        !self.alarms.is_empty()
    }

    fn recent_alarms(&self, now: u64, problem: &Problem) -> usize {
        let times = self.times(problem).iter();
        times.filter(|at| is_within(DAY, **at, now)).count()
    }

    fn times(&self, problem: &Problem) -> &[u64] {
        let found = self.alarms.iter().find(|(one, _)| one == problem);
        found.map_or(&[], |(_, times)| times)
    }
}

/// Whether the news about a problem that has reached the limit must still wait. `course` is `None`
/// unless the problem is present or is expected to return.
pub(super) fn must_wait(now: u64, outage: &Outage, course: Option<Course>) -> bool {
    match outage.ended_at {
        Some(ended_at) => is_within(QUIET, ended_at, now),
        None if course == Some(Course::Lasting) => is_within(LASTING, outage.began_at, now),
        None => true,
    }
}

/// A time in the future comes from a damaged file, and must not hold back any mail.
fn is_within(span: u64, at: u64, now: u64) -> bool {
    now.checked_sub(at).is_some_and(|age| age < span)
}

/// Alarms within a day that start the limit. The drill in the guide raises the same alarm twice,
/// and the next failure gets its all-clear too.
const MAX_ALARMS: usize = 4;

/// How long an outage must last to be mailed despite the limit.
const LASTING: u64 = 15 * MINUTE;

/// How long a problem that has reached the limit must stay away to get its all-clear.
const QUIET: u64 = HOUR;

/// Limit for the problems of one cluster, because a client can report any node ids.
const MAX_PROBLEMS: usize = 128;
