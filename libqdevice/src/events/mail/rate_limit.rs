//! Limits the mails about a problem that keeps returning.
//!
//! After the fourth alarm about a problem within a day, further news about it waits for eight
//! hours. That leaves about six outages a day, each with up to three mails. Nothing waits while the
//! level is worse than in the last mail, so the last mail is never an all-clear during an outage.

use super::message::{DAY, HOUR};
use crate::report::{HealthLevel, Problem};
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

    /// Whether news about a problem has to wait. `level` is the present level of the cluster.
    pub(super) fn holds(&self, now: u64, level: HealthLevel, problem: &Problem) -> bool {
        let times = self.times(problem);
        let is_paused = |last: &u64| is_within(PAUSE, *last, now) && is_too_many(times, *last);
        level <= self.level && times.first().is_some_and(is_paused)
    }

    /// Whether an alarm about this problem would be followed by a pause.
    pub(super) fn is_reached_by(&self, now: u64, problem: &Problem) -> bool {
        is_too_many(&[&[now], self.times(problem)].concat(), now)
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

    fn times(&self, problem: &Problem) -> &[u64] {
        let found = self.alarms.iter().find(|(one, _)| one == problem);
        found.map_or(&[], |(_, times)| times)
    }
}

fn is_too_many(times: &[u64], now: u64) -> bool {
    times.iter().filter(|at| is_within(DAY, **at, now)).count() >= MAX_ALARMS
}

/// A time in the future comes from a damaged file, and must not hold back any mail.
fn is_within(span: u64, at: u64, now: u64) -> bool {
    now.checked_sub(at).is_some_and(|age| age < span)
}

/// The drill in the guide raises the same alarm twice, and the next failure gets its all-clear too.
const MAX_ALARMS: usize = 4;

pub(super) const PAUSE: u64 = 8 * HOUR;

/// Limit for the problems of one cluster, because a client can report any node ids.
const MAX_PROBLEMS: usize = 128;
