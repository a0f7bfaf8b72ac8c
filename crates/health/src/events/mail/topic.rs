//! The mailed problems and the unsent news of one cluster.

use super::message::{DAY, Message, WEEK};
use super::outages::Outages;
use crate::Problem;
use crate::events::Alarm;
use crate::events::health::{Course, Tracker};
use libqdevice::base::{Millis, Time};
use libqdevice::report::HealthLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::mem::take;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Topic {
    /// The last event, until it has been mailed.
    latest: Option<Message>,
    /// When this process has received that event.
    #[serde(skip)]
    noted_at: Option<Time>,
    /// News that no mail server has accepted yet, oldest first, each with the number of the first
    /// mail that can carry it.
    unsent: Vec<(u64, Message)>,
    /// The problems in the last delivered mail, as long as they are open. After an update from a
    /// release without this list, they are mailed once more.
    #[serde(default)]
    mailed: Vec<(Problem, Course)>,
    /// `None` unless the last delivered mail has left a problem open.
    remind_at: Option<u64>,
    #[serde(default, skip_serializing_if = "Outages::is_empty")]
    outages: Outages,
    /// A time by which all mailed problems had begun, in the files of 4.0.0-rc.10, which have no
    /// `outages`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    began_by: Option<u64>,
}

impl Topic {
    pub(super) fn unsent(&self) -> impl Iterator<Item = &Message> {
        self.unsent.iter().map(|(_, message)| message)
    }

    /// Whether the recipient has yet to receive an alarm or its all-clear.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.unsent.is_empty() || self.awaits_all_clear()
    }

    /// Whether the last delivered mail has left a problem open.
    pub(super) const fn awaits_all_clear(&self) -> bool {
        self.remind_at.is_some()
    }

    pub(super) fn needs_reminder_by(&self, at: u64) -> bool {
        self.remind_at.is_some_and(|remind_at| remind_at <= at)
    }

    /// Records an event that needs a mail.
    pub(super) fn queue(&mut self, next_mail: u64, message: &Message) {
        if self.unsent.len() >= MAX_UNSENT {
            // The first events show how the trouble began, and the last ones how it ended.
            let (_, dropped) = self.unsent.remove(MAX_UNSENT / 2);
            // The rate limit must still see a different problem among the repeats.
            let failures = &mut self.unsent[MAX_UNSENT / 2].1.failures;
            for failure in dropped.failures {
                if !failures.contains(&failure) && failures.len() < MAX_FAILURES {
                    failures.push(failure);
                }
            }
        }
        self.unsent.push((next_mail, message.brief()));
    }

    pub(super) fn set_latest(&mut self, now: Time, message: Message) {
        self.latest = Some(message);
        self.noted_at = Some(now);
    }

    /// Whether the last event has only just happened.
    pub(super) fn is_fresh(&self, now: Time) -> bool {
        self.noted_at.is_some_and(|at| now < at.after(FRESH))
    }

    /// Returns the last event, if it still describes the present. `tracker` is `None` if the
    /// cluster has no problem.
    pub(super) fn latest(&self, now: Time, tracker: Option<&Tracker>) -> Option<&Message> {
        let latest = self.latest.as_ref()?;
        let is_current = |tracker: &Tracker| {
            let is_steady = Some(tracker.steady_since()) <= self.noted_at;
            latest.headline.is_some() && self.is_fresh(now) && is_steady
        };
        tracker.is_none_or(is_current).then_some(latest)
    }

    /// Drops the long texts of the last event.
    pub(super) fn shorten(&mut self) {
        self.latest = self.latest.as_ref().map(Message::brief);
    }

    pub(super) const fn outages(&self) -> &Outages {
        &self.outages
    }

    /// Records the times in an event. `clock` is `now` on the clock of the outbox.
    pub(super) fn note_times(&mut self, now: Time, clock: u64, alarm: &Alarm) {
        self.adopt_earlier_time();
        for (problem, course, at) in &alarm.changes {
            let at = clock.saturating_sub(now.since(*at));
            self.outages.record(problem, *course, at);
        }
        self.outages
            .close_others(clock, |problem| alarm.open.contains(problem));
    }

    /// Catches up with the changes that no event has brought, such as planned work that began
    /// before this topic existed.
    pub(super) fn follow(&mut self, now: Time, clock: u64, tracker: &Tracker) {
        self.adopt_earlier_time();
        for entry in tracker.current(now) {
            if self.outages.get(entry.problem()).is_none() {
                let at = clock.saturating_sub(now.since(entry.changed_at()));
                self.outages.record(entry.problem(), entry.course(now), at);
            } else if entry.course(now) == Course::Lasting
                && tracker.current_level(now) != HealthLevel::Gone
            {
                self.outages.reopen(entry.problem());
            }
        }
        self.outages
            .close_others(clock, |problem| tracker.is_open(problem));
        self.mailed.retain(|(problem, _)| tracker.is_open(problem));
    }

    fn adopt_earlier_time(&mut self) {
        if let Some(at) = self.began_by.take() {
            for (problem, course) in &self.mailed {
                self.outages.record(problem, *course, at);
            }
        }
    }

    /// Whether the cluster needs a mail other than a reminder. `is_held` says which problems
    /// have to wait for the rate limit.
    ///
    /// That can be so without any event, when planned work lasts too long or when mail has been
    /// switched on.
    pub(super) fn has_news(
        &self,
        now: Time,
        tracker: Option<&Tracker>,
        is_held: impl Fn(&Problem) -> bool,
    ) -> bool {
        let is_free = |(problem, _): &(Problem, Course)| !is_held(problem);
        // News that an earlier release has stored does not list its failures.
        let may_go = |news: &Message| news.failures.is_empty() || news.failures.iter().any(is_free);
        if self.unsent().any(may_go) {
            return true;
        }
        let Some(tracker) = tracker else {
            // The end of planned work is not among the unsent news.
            let needs_all_clear = self.unsent.is_empty() || self.mailed.iter().any(is_free);
            return self.awaits_all_clear() && needs_all_clear;
        };
        tracker.current(now).iter().any(|entry| {
            let is_planned = entry.is_planned() && now < entry.changed_at().after(PLANNED_WORK);
            let problem = entry.problem();
            !is_planned && !is_held(problem) && !self.is_mailed(problem, entry.course(now))
        })
    }

    /// Whether the last mail or the news since then mentions a loss of quorum.
    pub(super) fn has_lacked_quorum(&self) -> bool {
        let unsent = self.unsent().flat_map(|news| &news.failures);
        let mut problems = unsent.chain(&self.mailed);
        problems.any(|(problem, _)| *problem == Problem::NoQuorum)
    }

    fn is_mailed(&self, problem: &Problem, course: Course) -> bool {
        let mut mailed = self.mailed.iter().filter(|(one, _)| one == problem);
        mailed.any(|(_, told)| *told == course || *told == Course::Lasting)
    }

    /// Returns the problems for which a mail with these `open` problems would be a new alarm.
    pub(super) fn raised(&self, open: &[(Problem, Course)]) -> BTreeSet<Problem> {
        let unmailed = open.iter().filter(|one| !self.is_mailed(&one.0, one.1));
        self.unsent()
            .flat_map(|news| &news.failures)
            .filter(|(_, course)| *course != Course::Ended)
            .chain(unmailed)
            .map(|(problem, _)| problem.clone())
            .collect()
    }

    /// Handles the delivery of a mail that has listed the `open` problems. News for `next_mail` has
    /// arrived while it was on its way.
    pub(super) fn on_delivered(&mut self, now: u64, next_mail: u64, open: Vec<(Problem, Course)>) {
        let had_news =
            open != self.mailed || self.unsent.iter().any(|(mail, _)| *mail != next_mail);
        let pause = if had_news { DAY } else { WEEK };
        self.unsent.retain(|(mail, _)| *mail == next_mail);
        self.remind_at = (!open.is_empty()).then_some(now + pause);
        self.mailed = open;
        self.outages.forget_ended(|problem| {
            let unsent = self.unsent.iter().flat_map(|(_, news)| &news.failures);
            unsent.chain(&self.mailed).any(|(one, _)| one == problem)
        });
        // A delivered alarm is not needed again, because a reminder gets a new text.
        let is_delivered = self.unsent.is_empty();
        self.latest
            .take_if(|latest| is_delivered && latest.headline.is_some());
    }

    /// Drops the news, because mail is switched off or muted. Returns whether there was any.
    ///
    /// The last mail is then outdated, so the problems that are open when mail is switched on again
    /// are mailed.
    pub(super) fn silence(&mut self) -> bool {
        let had_news = !take(&mut self.unsent).is_empty();
        if had_news {
            self.mailed.clear();
        }
        had_news
    }
}

/// How long planned work may take without a mail. That is enough to reboot a large server.
const PLANNED_WORK: Millis = Millis(15 * 60_000);

/// Age up to which an event is mailed in its own words. It is longer than the wait for the news of
/// other clusters.
const FRESH: Millis = Millis(60_000);

const MAX_UNSENT: usize = 6;

/// Limit for the failures that one message inherits, because a client can report any node ids.
const MAX_FAILURES: usize = 128;
