//! Decides when problems are announced. Starts, updates and short outages announce nothing.
//!
//! A problem is *present* while the daemon observes it, and *open* from its announcement until its all-clear. A link that
//! flaps causes five messages: the alarm, its all-clear, the second alarm, "unstable", and the final all-clear.

use super::entry::{Course, Entry, PERIOD};
use super::urgency::{SETTLING, Urgency};
use crate::base::{Change, Millis, Time};
use crate::report::{HealthLevel, Problem};
use serde::{Deserialize, Serialize};
use std::mem::{replace, take};

/// The recent problems of a node or a cluster.
#[derive(Debug, Clone)]
pub(super) struct Tracker {
    level: HealthLevel,
    /// Ordered by problem.
    entries: Vec<Entry>,
    /// Since when some unannounced problem has been present. One timer serves them all, so that problems that begin together
    /// share a message, and problems that alternate cannot delay it for ever.
    troubled_since: Option<Time>,
    /// When a problem last began or ended.
    changed_at: Time,
    /// End of the time that the machines get to boot. It ends early when no unannounced problem is left.
    grace_until: Time,
    /// Whether the last message came from an earlier process.
    has_restarted: bool,
}

/// Contents of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Announcement {
    pub(super) level: Change<HealthLevel>,
    /// Problems that are new, or have changed their course.
    pub(super) raised: Vec<(Problem, Course)>,
    pub(super) unchanged: Vec<(Problem, Course)>,
    pub(super) cleared: Vec<(Problem, Course)>,
    /// Whole minutes since the last of the cleared problems ended.
    pub(super) quiet_minutes: u64,
    pub(super) has_restarted: bool,
}

/// The part of a tracker that survives a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OpenProblems {
    level: HealthLevel,
    problems: Vec<(Problem, Course)>,
    /// Problems that 4.0.0-rc.7 does not know. In the list above, they would make it reject the whole file after a rollback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    newer_problems: Vec<(Problem, Course)>,
}

impl Tracker {
    /// Creates the tracker of a daemon that starts at `now`. Stored problems count as present until the first update.
    pub(super) fn new(now: Time, stored: Option<OpenProblems>) -> Self {
        let mut tracker = Self {
            level: HealthLevel::Starting,
            entries: Vec::new(),
            troubled_since: None,
            changed_at: now,
            grace_until: now.after(BOOT),
            has_restarted: stored.is_some(),
        };
        let Some(stored) = stored else {
            return tracker;
        };
        for (problem, course) in stored.problems.into_iter().chain(stored.newer_problems) {
            tracker.level = stored.level;
            if let Some(entry) = tracker.entry(now, &problem) {
                entry.restore(course);
            }
        }
        tracker
    }

    /// Returns since when the same problems have been present.
    pub(super) const fn steady_since(&self) -> Time {
        self.changed_at
    }

    /// Returns the level of the last announcement.
    pub(super) const fn level(&self) -> HealthLevel {
        self.level
    }

    /// Returns `None` if no problem is open.
    pub(super) fn open_problems(&self) -> Option<OpenProblems> {
        if !self.entries.iter().any(Entry::is_open) {
            return None;
        }
        let (newer_problems, problems) = self
            .entries
            .iter()
            .filter_map(|entry| Some((entry.problem().clone(), entry.announced()?)))
            .partition(|(problem, _)| {
                matches!(problem, Problem::ClientRejected | Problem::ClusterStopped)
            });
        Some(OpenProblems {
            level: self.level,
            problems,
            newer_problems,
        })
    }

    /// Whether a problem has been announced, and its all-clear has not.
    pub(super) fn is_open(&self, problem: &Problem) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.is_open() && entry.problem() == problem)
    }

    /// Returns the open problems that were present at the last update.
    pub(super) fn ongoing(&self) -> impl Iterator<Item = &Problem> {
        self.entries
            .iter()
            .filter(|entry| entry.is_open() && entry.is_present())
            .map(Entry::problem)
    }

    pub(super) fn is_ongoing(&self, problem: &Problem) -> bool {
        self.ongoing().any(|ongoing| ongoing == problem)
    }

    /// Returns the problems that keep returning, whether or not they are present.
    pub(super) fn unstable(&self, now: Time) -> impl Iterator<Item = &Problem> {
        self.entries
            .iter()
            .filter(move |entry| entry.course(now) == Course::Unstable)
            .map(Entry::problem)
    }

    /// Delays new problems until `end`, because machines are booting or reconnecting.
    pub(super) fn extend_grace(&mut self, end: Time) {
        self.grace_until = self.grace_until.max(end);
    }

    /// Returns when to call [`update`](Self::update), even if nothing has changed.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.entries
            .iter()
            .flat_map(|entry| [entry.counts_at(self.grace_until), entry.expires_at()])
            .chain([self.message_due_at()])
            .flatten()
            .min()
    }

    /// Handles the problems that are present now. Returns the message, if one is due.
    pub(super) fn update(
        &mut self,
        now: Time,
        present: &[(Problem, Urgency)],
    ) -> Option<Announcement> {
        self.observe(now, present);
        let is_newly_unstable = self.mark_unstable();
        if self.entries.iter().any(Entry::is_unannounced) {
            self.troubled_since.get_or_insert(now);
        } else {
            self.troubled_since = None;
            self.grace_until = self.grace_until.min(now);
        }
        let is_first_ok = self.level == HealthLevel::Starting && self.troubled_since.is_none();
        let is_due = self.message_due_at().is_some_and(|at| at <= now);
        let announcement = if is_newly_unstable || is_first_ok || is_due {
            self.announce(now)
        } else {
            None
        };
        self.entries
            .retain(|entry| entry.expires_at().is_none_or(|at| now < at));
        // The server has a tracker for each of thousands of clusters.
        self.entries.shrink_to_fit();
        announcement
    }

    fn observe(&mut self, now: Time, present: &[(Problem, Urgency)]) {
        for (problem, _) in present {
            self.entry(now, problem);
        }
        for entry in &mut self.entries {
            let found = present.iter().find(|(one, _)| one == entry.problem());
            if entry.is_present() != found.is_some() {
                self.changed_at = now;
            }
            entry.observe(now, found.map(|(_, urgency)| *urgency));
            if entry
                .counts_at(self.grace_until)
                .is_some_and(|at| at <= now)
            {
                entry.count(now);
            }
        }
    }

    /// Finds or adds the entry of a problem. `None` if too many nodes have problems already.
    fn entry(&mut self, now: Time, problem: &Problem) -> Option<&mut Entry> {
        let found = self
            .entries
            .binary_search_by(|one| one.problem().cmp(problem));
        let index = match found {
            Ok(index) => index,
            Err(_) if self.entries.len() >= MAX_ENTRIES && problem.node().is_some() => return None,
            Err(index) => {
                self.entries.insert(index, Entry::new(now, problem.clone()));
                index
            }
        };
        self.entries.get_mut(index)
    }

    /// Marks the problems that have returned too often. Returns whether that needs a message.
    fn mark_unstable(&mut self) -> bool {
        let Some(found) = self
            .entries
            .iter()
            .find(|entry| !entry.is_unstable() && self.is_too_frequent(entry))
        else {
            return false;
        };
        let (problem, at) = (found.problem().clone(), found.changed_at());
        let is_known = self.entries.iter().any(|entry| {
            entry.announced() == Some(Course::Unstable) && entry.problem().covers(&problem)
        });
        for entry in &mut self.entries {
            if is_known && *entry.problem() == problem {
                entry.mark_unstable();
                entry.announce(Course::Unstable);
            } else if !is_known && entry.is_repeated() && at < entry.changed_at().after(PERIOD) {
                // One bad link causes several problems, which would otherwise reach the limit one by one.
                entry.mark_unstable();
            }
        }
        // Several problems can reach the limit at once.
        self.mark_unstable() || !is_known
    }

    /// A rapidly repeated sequence of alarms would exceed six messages. Its later steps are therefore delayed, except for the loss of
    /// the quorum, which cannot wait and is called unstable at once.
    fn is_too_frequent(&self, entry: &Entry) -> bool {
        let is_urgent = entry.urgency() == Some(Urgency::Immediate) && !entry.is_open();
        entry.has_reached_limit()
            || is_urgent && entry.has_returned_quickly() && self.repeats_known_sequence(entry)
    }

    fn message_due_at(&self) -> Option<Time> {
        let alarms = self.entries.iter().filter_map(|one| self.alarm_due_at(one));
        let all_clears = [Course::Lasting, Course::Unstable]
            .into_iter()
            .filter_map(|course| self.all_clear_due_at(course));
        alarms.chain(all_clears).min()
    }

    fn alarm_due_at(&self, entry: &Entry) -> Option<Time> {
        let urgency = entry.urgency()?;
        match entry.announced() {
            Some(Course::Lasting) => None,
            None if !entry.raises_alarm() => None,
            Some(Course::Unstable) => Some(entry.changed_at().after(PERIOD)),
            None if urgency == Urgency::Immediate => self.troubled_since,
            None if self.repeats_known_sequence(entry) => Some(self.troubled_since?.after(PERIOD)),
            None => {
                let due_at = self.troubled_since?.after(urgency.announced_after());
                Some(due_at.max(self.grace_until))
            }
        }
    }

    /// Whether a problem follows another one for the second time, as when each outage of a port first cuts
    /// off the arbiter and then the cluster.
    fn repeats_known_sequence(&self, entry: &Entry) -> bool {
        let is_its_start = |other: &Entry| {
            let overlaps = other.is_present() || entry.changed_at() <= other.changed_at();
            other.is_open() && other.has_returned() && overlaps
        };
        entry.has_returned() && self.entries.iter().any(is_its_start)
    }

    /// Returns when the ended problems of this course get their common all-clear.
    ///
    /// It waits for unannounced problems too, both present ones and those that are likely to return.
    fn all_clear_due_at(&self, course: Course) -> Option<Time> {
        let ended = self.entries.iter().filter(|entry| {
            !entry.is_present() && entry.is_unstable() == (course == Course::Unstable)
        });
        if self.troubled_since.is_some() || !ended.clone().any(Entry::is_open) {
            return None;
        }
        // A partial recovery is not urgent while the quorum is still missing.
        let least = if self.is_ongoing(&Problem::NoQuorum) {
            PERIOD
        } else {
            SETTLING
        };
        ended
            .filter(|entry| entry.is_open() || entry.is_likely_to_return())
            .map(|entry| entry.quiet_at().max(entry.changed_at().after(least)))
            .max()
    }

    /// Opens the present problems, and closes those that have ended. `None` if that tells the reader nothing new.
    fn announce(&mut self, now: Time) -> Option<Announcement> {
        let (mut raised, mut unchanged, mut cleared) = (Vec::new(), Vec::new(), Vec::new());
        let mut level = HealthLevel::Ok;
        let patience = Urgency::Aftermath.announced_after();
        let is_early = self
            .troubled_since
            .take()
            .is_some_and(|at| now < at.after(patience));
        for entry in self.entries.iter_mut().filter(|entry| entry.raises_alarm()) {
            if is_early && entry.is_expected() {
                self.troubled_since = Some(now);
                continue;
            }
            let problem = entry.problem().clone();
            if entry.is_present() {
                entry.count(now);
                level = level.max(problem.level());
            } else if entry.is_unstable() && now < entry.quiet_at() {
                level = level.max(HealthLevel::Degraded);
            } else {
                cleared.extend(entry.close().map(|course| (problem, course)));
                continue;
            }
            let course = entry.course(now);
            if entry.announce(course) == Some(course) {
                unchanged.push((problem, course));
            } else {
                raised.push((problem, course));
            }
        }
        // A node that was without its arbiter and is now dead has not recovered.
        let present = self.entries.iter().filter(|entry| entry.is_present());
        cleared.retain(|(problem, _)| !present.clone().any(|one| one.problem().covers(problem)));
        let level = Change {
            old: replace(&mut self.level, level),
            new: level,
        };
        let is_news = level.is_real() || !raised.is_empty() || !cleared.is_empty();
        let ended_at = self
            .entries
            .iter()
            .filter(|entry| {
                cleared
                    .iter()
                    .any(|(problem, _)| problem == entry.problem())
            })
            .map(Entry::changed_at)
            .max();
        is_news.then(|| Announcement {
            quiet_minutes: ended_at.map_or(0, |at| now.since(at) / 60_000),
            has_restarted: take(&mut self.has_restarted),
            level,
            raised,
            unchanged,
            cleared,
        })
    }
}

/// Time that the machines of a cluster get to boot, after the first one has done so.
pub(super) const BOOT: Millis = Millis(120_000);

/// Limit for the problems of nodes, because a client can report any node ids.
const MAX_ENTRIES: usize = 96;
