//! The times at which the problems of one cluster began and ended. The outbox stores them, because
//! a tracker forgets its times at a restart.

use crate::Problem;
use crate::events::health::Course;
use serde::{Deserialize, Serialize};

/// The open problems, and those whose end has not been mailed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outages(Vec<Outage>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outage {
    problem: Problem,
    /// Start of the first outage whose end has not been mailed.
    first_at: u64,
    /// Start of the latest outage. The short outages of an unstable problem do not change it.
    pub(super) began_at: u64,
    /// `None` while the problem is open.
    pub(super) ended_at: Option<u64>,
}

/// The times that a mail gives for a cluster.
#[derive(Debug, Clone, Copy)]
pub(super) enum Period {
    /// The starts of the oldest and of the newest open problem.
    Open { first_at: u64, last_at: u64 },
    /// The first failure and the last recovery.
    Over { began_at: u64, ended_at: u64 },
}

impl Outages {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, problem: &Problem) -> Option<&Outage> {
        self.0.iter().find(|one| one.problem == *problem)
    }

    /// Records that a problem has taken this course `at` some time.
    pub(super) fn record(&mut self, problem: &Problem, course: Course, at: u64) {
        let Some(outage) = self.0.iter_mut().find(|one| one.problem == *problem) else {
            if self.0.len() >= MAX_OUTAGES {
                self.0.retain(|one| one.ended_at.is_none());
            }
            if course != Course::Ended {
                self.0.push(Outage {
                    problem: problem.clone(),
                    first_at: at,
                    began_at: at,
                    ended_at: None,
                });
            }
            return;
        };
        match course {
            Course::Unstable if outage.ended_at.is_none() => {}
            Course::Lasting | Course::Unstable => (outage.began_at, outage.ended_at) = (at, None),
            Course::Ended => outage.ended_at = Some(at),
        }
    }

    /// Ends the problems that have closed without a recovery, because another one covers them.
    pub(super) fn close_others(&mut self, now: u64, is_open: impl Fn(&Problem) -> bool) {
        for outage in &mut self.0 {
            if !is_open(&outage.problem) {
                outage.ended_at.get_or_insert(now);
            }
        }
    }

    /// Continues a problem that has outlasted the one that covered it.
    pub(super) fn reopen(&mut self, problem: &Problem) {
        if let Some(outage) = self.0.iter_mut().find(|one| one.problem == *problem) {
            outage.ended_at = None;
        }
    }

    /// Forgets the ended problems, except those that a later mail has to describe.
    pub(super) fn forget_ended(&mut self, is_needed: impl Fn(&Problem) -> bool) {
        self.0
            .retain(|one| one.ended_at.is_none() || is_needed(&one.problem));
    }

    /// `None` if no time is known, as for the unsent news of an earlier release.
    pub(super) fn period(&self) -> Option<Period> {
        let open = self.0.iter().filter(|one| one.ended_at.is_none());
        let starts = open.map(|one| one.began_at);
        if let Some((first_at, last_at)) = starts.clone().min().zip(starts.max()) {
            return Some(Period::Open { first_at, last_at });
        }
        Some(Period::Over {
            began_at: self.0.iter().map(|one| one.first_at).min()?,
            ended_at: self.0.iter().filter_map(|one| one.ended_at).max()?,
        })
    }
}

/// Limit for the problems of one cluster, because a client can report any node ids. The tracker
/// limits the open ones.
const MAX_OUTAGES: usize = 128;
