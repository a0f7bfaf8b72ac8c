//! Limits the mails about a problem that keeps returning.
//!
//! After the fourth alarm about a problem within a day, only a change that lasts is mailed. An
//! all-clear has to last longer than an outage, because the next short outage would cost another
//! alarm. Nothing waits while the level is worse than in the last mail, so the last mail is never
//! an all-clear during an outage.

use super::message::{DAY, HOUR, MINUTE};
use crate::Problem;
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

/// How long a change of a problem must last before it is mailed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wait {
    pub(super) outage: u64,
    pub(super) all_clear: u64,
}

impl Wait {
    /// Returns the wait after this many alarms within a day. `None` below the limit.
    const fn after(alarms: usize) -> Option<Self> {
        let (outage, all_clear) = match alarms {
            // The drill in the guide raises the same alarm twice, and the next failure gets its
            // all-clear too.
            0..=3 => return None,
            4 => (5 * MINUTE, 30 * MINUTE),
            5 => (30 * MINUTE, 6 * HOUR),
            MAX_ALARMS.. => (6 * HOUR, 12 * HOUR),
        };
        Some(Self { outage, all_clear })
    }
}

impl RateLimit {
    pub(super) const NEW: Self = Self {
        level: HealthLevel::Ok,
        alarms: Vec::new(),
    };

    /// Returns the wait for news about a problem. `level` is the present level of the cluster.
    ///
    /// `None` if the news can be mailed at once.
    pub(super) fn wait(&self, now: u64, level: HealthLevel, problem: &Problem) -> Option<Wait> {
        Wait::after(self.recent_alarms(now, problem)).filter(|_| level <= self.level)
    }

    /// Returns the wait that would follow another alarm about this problem.
    pub(super) fn next_wait(&self, now: u64, problem: &Problem) -> Option<Wait> {
        Wait::after(self.recent_alarms(now, problem) + 1)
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

/// A time in the future comes from a damaged file, and must not hold back any mail.
pub(super) fn is_within(span: u64, at: u64, now: u64) -> bool {
    now.checked_sub(at).is_some_and(|age| age < span)
}

/// Further alarms do not lengthen the wait.
const MAX_ALARMS: usize = 6;

/// Limit for the problems of one cluster, because a client can report any node ids.
const MAX_PROBLEMS: usize = 128;
