//! Decides when problems are announced, so that starts, updates and short outages cause no event.
//!
//! A problem is *present* while the daemon observes it, and *open* from its announcement until its
//! all-clear.

use super::entry::{Course, Entry};
use super::recurrence::{Recurrence, STAY};
use super::urgency::{RECONNECTING, Urgency};
use crate::Problem;
use libqdevice::base::{Change, Millis, Time};
use libqdevice::report::HealthLevel;
use serde::{Deserialize, Serialize};
use std::mem::take;

/// The recent problems of a node or a cluster.
#[derive(Debug, Clone)]
pub(in crate::events) struct Tracker {
    level: HealthLevel,
    /// Ordered by problem.
    entries: Vec<Entry>,
    /// Since when some unannounced problem has been present. All problems share this timer, so that
    /// those that begin together share an event, and those that alternate cannot delay it for ever.
    troubled_since: Option<Time>,
    /// When a problem last began or ended.
    changed_at: Time,
    /// End of the time that the machines get to boot. It ends early when no unannounced problem is
    /// left.
    grace_until: Time,
    /// No event is due before this time.
    postponed_until: Time,
    /// Whether the last event came from an earlier process.
    has_restarted: bool,
}

/// Contents of one event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Announcement {
    pub(super) level: Change<HealthLevel>,
    /// All open problems, beginning with the worst one.
    pub(super) open: Vec<(Problem, Course)>,
    /// The problems that are new or have changed their course, followed by those that have ended.
    pub(super) news: Vec<(Problem, Course)>,
    /// How long the problems must stay away, or have done so, to get their all-clear.
    pub(super) hold: Millis,
    /// The failures that have caused the event. Empty if only planned work has begun or ended.
    pub(super) failures: Vec<(Problem, Course)>,
    /// The news, each with the time at which the latest outage of its problem began or ended.
    pub(super) changes: Vec<(Problem, Course, Time)>,
    pub(super) has_restarted: bool,
}

/// The part of a tracker that survives a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredProblems {
    level: HealthLevel,
    problems: Vec<(Problem, Course)>,
    /// Further open problems, which some stored files list separately.
    #[serde(default, skip_serializing)]
    newer_problems: Vec<(Problem, Course)>,
    /// The open problems that a clean stop has caused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    planned: Vec<Problem>,
    /// The failures in a row. They are stored because a node that keeps losing its quorum is fenced
    /// each time. Do not rename this to `history`, which has other contents in some stored files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    in_a_row: Vec<(Problem, u8)>,
}

impl Tracker {
    /// Creates the tracker of a daemon that starts at `now`.
    pub(super) fn new(now: Time, stored: Option<StoredProblems>) -> Self {
        let mut tracker = Self {
            level: HealthLevel::Starting,
            entries: Vec::new(),
            troubled_since: None,
            changed_at: now,
            grace_until: now.after(BOOT),
            postponed_until: now,
            has_restarted: false,
        };
        let Some(stored) = stored else {
            return tracker;
        };
        for (problem, in_a_row) in stored.in_a_row {
            tracker.entry(now, &problem, Recurrence::of_row(in_a_row));
        }
        for (problem, course) in stored.problems.into_iter().chain(stored.newer_problems) {
            tracker.level = stored.level;
            tracker.has_restarted = true;
            if let Some(entry) = tracker.entry(now, &problem, Recurrence::default()) {
                entry.reopen(course, &stored.planned);
            }
        }
        tracker
    }

    /// Returns `None` if there is nothing to remember.
    pub(super) fn stored(&self) -> Option<StoredProblems> {
        let mut stored = StoredProblems {
            level: self.level,
            problems: Vec::new(),
            newer_problems: Vec::new(),
            planned: Vec::new(),
            in_a_row: Vec::new(),
        };
        for entry in &self.entries {
            let problem = entry.problem();
            let in_a_row = entry.history().in_a_row();
            // A single open failure is not a row yet.
            if in_a_row > u8::from(entry.is_open()) {
                stored.in_a_row.push((problem.clone(), in_a_row));
            }
            let Some(course) = entry.announced() else {
                continue;
            };
            stored.problems.push((problem.clone(), course));
            if entry.is_planned() {
                stored.planned.push(problem.clone());
            }
        }
        (self.level > HealthLevel::Ok || !stored.in_a_row.is_empty()).then_some(stored)
    }

    /// Returns since when the same problems have been present.
    pub(in crate::events) const fn steady_since(&self) -> Time {
        self.changed_at
    }

    /// Returns the level of the last announcement.
    pub(super) const fn level(&self) -> HealthLevel {
        self.level
    }

    /// Whether an all-clear would be true now.
    pub(super) fn is_clear(&self) -> bool {
        self.level == HealthLevel::Ok && self.troubled_since.is_none()
    }

    /// Whether some problem is present, but has not been announced yet.
    pub(in crate::events) const fn has_unannounced(&self) -> bool {
        self.troubled_since.is_some()
    }

    /// Returns the open problems that are present or are expected to return, beginning with the
    /// worst one.
    pub(in crate::events) fn current(&self, now: Time) -> Vec<&Entry> {
        let is_current = |entry: &&Entry| entry.is_open() && entry.level(now).is_some();
        let mut current: Vec<&Entry> = self.entries.iter().filter(is_current).collect();
        current.sort_by_key(|entry| (entry.is_planned(), !entry.is_present()));
        current
    }

    /// Returns the [current](Self::current) problems with their course.
    pub(in crate::events) fn current_problems(&self, now: Time) -> Vec<(Problem, Course)> {
        let with_course = |entry: &Entry| (entry.problem().clone(), entry.course(now));
        self.current(now).into_iter().map(with_course).collect()
    }

    /// Returns the level that the [current](Self::current) problems cause.
    pub(in crate::events) fn current_level(&self, now: Time) -> HealthLevel {
        let open = self.entries.iter().filter(|entry| entry.is_open());
        let levels = open.filter_map(|entry| entry.level(now));
        levels.max().unwrap_or(HealthLevel::Ok)
    }

    /// Whether a problem has been announced, and its all-clear has not.
    pub(in crate::events) fn is_open(&self, problem: &Problem) -> bool {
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

    /// Returns the problems that keep returning within minutes, whether or not they are present.
    pub(super) fn flapping(&self, now: Time) -> Vec<(Problem, Course)> {
        self.entries
            .iter()
            .filter(|one| one.history().is_flapping() && one.course(now) == Course::Unstable)
            .map(|one| (one.problem().clone(), Course::Unstable))
            .collect()
    }

    /// Describes the open problems as they are now, as if they were all new.
    pub(super) fn summary(&self, now: Time) -> Announcement {
        let current = self.current(now);
        let holds = current.iter().map(|entry| entry.history().hold());
        Announcement {
            level: Change {
                old: self.level,
                new: self.current_level(now),
            },
            open: self.current_problems(now),
            news: self.current_problems(now),
            hold: holds.max().unwrap_or(Millis(0)),
            failures: Vec::new(),
            changes: Vec::new(),
            has_restarted: false,
        }
    }

    /// Delays new problems until `end`, because machines are booting or reconnecting.
    pub(super) fn extend_grace(&mut self, end: Time) {
        self.grace_until = self.grace_until.max(end);
    }

    /// Sets whether the next update holds back its event. That event is then due a second later.
    pub(super) fn set_postponed(&mut self, now: Time, is_postponed: bool) {
        self.postponed_until = now.after(Millis(if is_postponed { 1_000 } else { 0 }));
    }

    /// Returns when to call [`update`](Self::update), even if nothing has changed.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.entries
            .iter()
            .flat_map(|entry| [entry.fails_at(self.grace_until), entry.forget_at()])
            .chain([self.event_due_at()])
            .flatten()
            .min()
    }

    /// Handles the problems that are present now. Returns the announcement, if one is due.
    pub(super) fn update(
        &mut self,
        now: Time,
        present: &[(Problem, Urgency)],
    ) -> Option<Announcement> {
        self.observe(now, present);
        if self.entries.iter().any(Entry::is_unannounced) {
            self.troubled_since.get_or_insert(now);
        } else {
            self.troubled_since = None;
            self.grace_until = self.grace_until.min(now);
        }
        for entry in &mut self.entries {
            if entry.fails_at(self.grace_until).is_some_and(|at| at <= now) {
                entry.record_failure();
            }
        }
        let is_first_ok = self.level == HealthLevel::Starting && self.troubled_since.is_none();
        let is_due = is_first_ok || self.event_due_at().is_some_and(|at| at <= now);
        let announcement = if is_due { self.announce(now) } else { None };
        self.entries.retain_mut(|entry| entry.forget(now));
        // The server has a tracker for each of thousands of clusters.
        self.entries.shrink_to_fit();
        announcement
    }

    fn observe(&mut self, now: Time, present: &[(Problem, Urgency)]) {
        if self.entries.len() >= MAX_ENTRIES {
            self.entries.retain(|one| one.is_present() || one.is_open());
        }
        // A daemon that restarts can cause other problems for a moment. They get a timer of their
        // own when it is back.
        let mut unannounced = self.entries.iter().filter(|one| one.is_unannounced());
        let has_ended = |entry: &Entry| present.iter().all(|(one, _)| one != entry.problem());
        if unannounced.all(|entry| entry.is_clean_stop() && has_ended(entry)) {
            self.troubled_since = None;
        }
        for (problem, _) in present {
            self.entry(now, problem, Recurrence::default());
        }
        for entry in &mut self.entries {
            let found = present.iter().find(|(one, _)| one == entry.problem());
            if entry.is_present() != found.is_some() {
                self.changed_at = now;
            }
            entry.observe(now, found.map(|(_, urgency)| *urgency));
        }
    }

    /// Finds the entry of a problem, or adds one with this history. `None` if too many nodes have
    /// problems already.
    fn entry(&mut self, now: Time, problem: &Problem, history: Recurrence) -> Option<&mut Entry> {
        let index = self.entries.partition_point(|one| one.problem() < problem);
        if self.entries.get(index).map(Entry::problem) != Some(problem) {
            if self.entries.len() >= MAX_ENTRIES && problem.node().is_some() {
                return None;
            }
            let entry = Entry::new(now, problem.clone(), history);
            self.entries.insert(index, entry);
        }
        self.entries.get_mut(index)
    }

    fn event_due_at(&self) -> Option<Time> {
        let alarms = self.entries.iter().filter_map(|one| self.alarm_due_at(one));
        let all_clears = [Course::Lasting, Course::Unstable]
            .into_iter()
            .filter_map(|course| self.all_clear_due_at(course));
        let due_at = alarms.chain(all_clears).min()?;
        Some(due_at.max(self.postponed_until))
    }

    fn alarm_due_at(&self, entry: &Entry) -> Option<Time> {
        let urgency = entry.urgency()?;
        let began_at = entry.changed_at();
        // A node that has lost its quorum may be fenced within seconds.
        let is_urgent = urgency == Urgency::Immediate;
        // One bad link makes several problems unstable, and only the first of them is news.
        let says_unstable = |one: &Entry| one.announced() == Some(Course::Unstable);
        let is_news = if entry.is_open() {
            is_urgent && self.level != HealthLevel::Inquorate
                || entry.has_become_unstable() && !self.entries.iter().any(says_unstable)
        } else {
            is_urgent || entry.has_become_unstable()
        };
        if is_news {
            return Some(began_at);
        }
        match entry.announced() {
            Some(Course::Lasting | Course::Ended) => None,
            Some(Course::Unstable) => Some(entry.stays_at()),
            None => {
                let due_at = self.troubled_since?.after(urgency.announced_after());
                Some(due_at.max(self.grace_until))
            }
        }
    }

    /// Returns when the ended problems of this course get their common all-clear. It waits for
    /// problems that are not announced yet.
    fn all_clear_due_at(&self, course: Course) -> Option<Time> {
        if self.troubled_since.is_some() {
            return None;
        }
        // A partial recovery is not urgent while the quorum is still missing.
        let least = if self.is_ongoing(&Problem::NoQuorum) {
            STAY
        } else {
            Millis(0)
        };
        self.entries
            .iter()
            .filter(|entry| entry.is_open() && !entry.is_present())
            .filter(|entry| entry.history().is_unstable() == (course == Course::Unstable))
            .map(|entry| entry.quiet_at().max(entry.changed_at().after(least)))
            .max()
    }

    /// Opens the present problems, and closes those that have ended. `None` if that tells the
    /// reader nothing new.
    fn announce(&mut self, now: Time) -> Option<Announcement> {
        let since = self.troubled_since.take();
        let is_early = since.is_some_and(|at| now < at.after(RECONNECTING));
        let present = self.entries.iter().filter(|entry| entry.is_present());
        let present: Vec<Problem> = present.map(|entry| entry.problem().clone()).collect();
        let mut raised = Vec::new();
        let mut cleared = Vec::new();
        let mut failures = Vec::new();
        let mut held = Millis(0);
        for entry in &mut self.entries {
            let problem = entry.problem().clone();
            if is_early && entry.is_transient() {
                self.troubled_since = Some(now);
            } else if let Some(level) = entry.level(now) {
                let is_new = entry.announce(now);
                if !entry.is_planned() && (is_new || level > self.level) {
                    failures.push((problem.clone(), entry.course(now)));
                }
                raised.extend(is_new.then_some(problem));
            } else if entry.is_open() {
                // A node that was without its arbiter and is now dead has not recovered.
                if !present.iter().any(|other| other.covers(&problem)) {
                    if !entry.is_planned() {
                        failures.push((problem.clone(), Course::Ended));
                    }
                    held = held.max(entry.history().hold());
                    cleared.push((problem, Course::Ended));
                }
                entry.close();
            }
        }
        let mut announcement = self.summary(now);
        announcement
            .news
            .retain(|(problem, _)| raised.contains(problem));
        announcement.news.extend(cleared);
        for (problem, course) in &announcement.news {
            let entry = self.entries.iter().find(|one| one.problem() == problem);
            let change = entry.map(|it| (problem.clone(), *course, it.changed_at()));
            announcement.changes.extend(change);
        }
        self.level = announcement.level.new;
        if announcement.open.is_empty() {
            announcement.hold = held;
        }
        let is_news = announcement.level.is_real() || !announcement.news.is_empty();
        is_news.then(|| Announcement {
            has_restarted: take(&mut self.has_restarted),
            failures,
            ..announcement
        })
    }
}

/// Time that the machines of a cluster get to boot, after the first one has done so.
pub(super) const BOOT: Millis = Millis(120_000);

/// Limit for the problems of nodes, because a client can report any node ids.
const MAX_ENTRIES: usize = 96;
