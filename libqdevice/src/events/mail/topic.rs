//! The news and the reminders of one cluster.

use super::message::{DAY, Message, WEEK};
use super::recurrence::Recurrence;
use crate::events::Alarm;
use crate::report::{HealthLevel, Problem};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Topic {
    /// The event that describes the current state.
    latest: Arc<Message>,
    /// News that no mail server has accepted yet, oldest first, each with the number of the first mail that can carry it.
    unsent: Vec<(u64, Message)>,
    problems: Vec<Recurrence>,
    /// The level in the last mail. A worse one is never held back.
    mailed_level: HealthLevel,
    /// `None` unless the last delivered mail has left a problem open.
    remind_at: Option<u64>,
}

impl Topic {
    pub(super) const fn new(latest: Arc<Message>) -> Self {
        Self {
            latest,
            unsent: Vec::new(),
            problems: Vec::new(),
            mailed_level: HealthLevel::Ok,
            remind_at: None,
        }
    }

    pub(super) fn latest(&self) -> &Message {
        &self.latest
    }

    pub(super) fn unsent(&self) -> impl Iterator<Item = &Message> {
        self.unsent.iter().map(|(_, message)| message)
    }

    pub(super) fn has_news(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn remind_at(&self) -> Option<u64> {
        if self.is_unresolved() {
            self.remind_at
        } else {
            None
        }
    }

    /// Whether a problem is open, or is expected to return.
    pub(super) fn is_unresolved(&self) -> bool {
        !self.problems.iter().all(Recurrence::is_resolved)
    }

    pub(super) fn has(&self, problem: &Problem) -> bool {
        self.problems
            .iter()
            .any(|one| one.is_open() && one.problem().0 == *problem)
    }

    /// Returns the problems whose repeats are not mailed, and how often each has occurred.
    pub(super) fn recurring(&self) -> impl Iterator<Item = (&str, u64)> {
        self.problems
            .iter()
            .filter_map(|one| Some((one.name(), one.repeats()?)))
    }

    /// Drops the long texts of the latest event.
    pub(super) fn shorten(&mut self) {
        self.latest = Arc::new(self.latest.brief());
    }

    /// Handles an event about the cluster. Returns whether it needs a mail. `alarm` is `None` if the cluster is no longer monitored.
    pub(super) fn note(
        &mut self,
        next_mail: u64,
        message: Arc<Message>,
        alarm: Option<&Alarm>,
    ) -> bool {
        let now = message.at;
        self.latest = message;
        if alarm.is_none() {
            self.problems.clear();
        }
        let (open, names) = alarm.map_or((&[][..], &[][..]), |alarm| (&alarm.open, &alarm.names));
        let (mut is_news, mut is_repeat) = (false, false);
        for known in &mut self.problems {
            let name = open
                .iter()
                .zip(names)
                .find_map(|(problem, name)| (problem == known.problem()).then_some(name.as_str()));
            if known.is_open() != name.is_some() {
                if known.toggle(now, name) {
                    is_news = true;
                } else {
                    is_repeat = true;
                }
            }
        }
        if self.problems.len() > MAX_PROBLEMS {
            self.problems.retain(Recurrence::is_open);
            is_news = true;
        }
        for problem in open {
            if self.problems.iter().all(|known| known.problem() != problem) {
                self.problems.push(Recurrence::new(now, problem.clone()));
                is_news = true;
            }
        }
        let needs_mail = is_news || !is_repeat || self.latest.level > self.mailed_level;
        if needs_mail {
            self.queue(next_mail, self.latest.brief());
        }
        needs_mail
    }

    fn queue(&mut self, next_mail: u64, news: Message) {
        if self.unsent.len() >= MAX_UNSENT {
            // The first events show how the trouble began, and the last ones how it ended.
            self.unsent.remove(MAX_UNSENT / 2);
        }
        self.unsent.push((next_mail, news));
    }

    /// Returns when to call [`advance`](Self::advance).
    pub(super) fn deadline(&self) -> Option<u64> {
        self.problems.iter().filter_map(Recurrence::deadline).min()
    }

    /// Releases the changes that have lasted long enough, and forgets old problems. Returns whether that needs a mail.
    pub(super) fn advance(&mut self, now: u64, next_mail: u64) -> bool {
        let mut summaries = Vec::new();
        for problem in &mut self.problems {
            if problem.release(now) {
                let verdict = if problem.is_open() {
                    "lasting this time"
                } else {
                    "resolved"
                };
                summaries.push(format!("{verdict}: {}", problem.name()));
            }
        }
        self.problems
            .retain(|problem| problem.deadline().is_none_or(|at| now < at));
        // Problems that have ended together share one all-clear.
        if summaries.is_empty() || self.latest.headline.is_none() && self.is_unresolved() {
            return false;
        }
        for summary in summaries {
            self.queue(
                next_mail,
                Message {
                    at: now,
                    summary,
                    ..self.latest.brief()
                },
            );
        }
        true
    }

    /// Records that a mail with the current state is on its way.
    pub(super) fn on_composed(&mut self) {
        self.mailed_level = self.latest.level;
    }

    /// Handles the delivery of a mail that was about this cluster.
    pub(super) fn on_delivered(&mut self, now: u64, mail: u64) {
        let had_news = self.unsent.iter().any(|(first, _)| *first <= mail);
        self.unsent.retain(|(first, _)| *first > mail);
        let pause = if had_news { DAY } else { WEEK };
        self.remind_at = (self.is_unresolved() || self.has_news()).then_some(now + pause);
    }

    /// Forgets the history while mail is switched off. The current state stays due, unless there is nothing to report or to clear.
    pub(super) fn on_silenced(&mut self) {
        self.problems = self
            .problems
            .iter()
            .filter(|one| one.is_open())
            .map(|one| Recurrence::new(self.latest.at, one.problem().clone()))
            .collect();
        self.unsent.clear();
        if self.is_unresolved() || self.remind_at.is_some() {
            self.queue(0, self.latest.brief());
        }
    }

    /// Whether the topic can be dropped. A server with too many lost clusters forgets them without a last event.
    pub(super) fn is_finished(&self, now: u64) -> bool {
        let is_forgotten =
            self.latest.level == HealthLevel::Gone && now > self.latest.at + WEEK + DAY;
        !self.has_news() && (self.problems.is_empty() || is_forgotten)
    }
}

const MAX_UNSENT: usize = 6;

/// Limit for the history, because a client can report any node ids.
const MAX_PROBLEMS: usize = 256;
