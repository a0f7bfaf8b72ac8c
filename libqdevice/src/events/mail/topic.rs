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
    unsent: Vec<(u64, Arc<Message>)>,
    problems: Vec<Recurrence>,
    /// `None` unless the last delivered mail has left a problem open.
    remind_at: Option<u64>,
}

impl Topic {
    pub(super) const fn new(latest: Arc<Message>) -> Self {
        Self {
            latest,
            unsent: Vec::new(),
            problems: Vec::new(),
            remind_at: None,
        }
    }

    pub(super) fn latest(&self) -> &Message {
        &self.latest
    }

    pub(super) fn unsent(&self) -> impl Iterator<Item = &Message> {
        self.unsent.iter().map(|(_, message)| &**message)
    }

    pub(super) fn has_news(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) const fn remind_at(&self) -> Option<u64> {
        self.remind_at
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

    /// Returns how often the most frequent problem has occurred, if its repeats are not mailed.
    pub(super) fn repeats(&self) -> Option<u64> {
        self.problems.iter().filter_map(Recurrence::repeats).max()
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
        let open = alarm.map_or(&[][..], |alarm| &alarm.open);
        let (mut is_news, mut is_repeat) = (false, false);
        for known in &mut self.problems {
            if known.is_open() != open.contains(known.problem()) {
                if known.toggle(now) {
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
        let needs_mail = is_news || !is_repeat;
        if needs_mail {
            self.queue_latest(next_mail);
        }
        needs_mail
    }

    fn queue_latest(&mut self, next_mail: u64) {
        self.unsent.retain(|(_, message)| *message != self.latest);
        if self.unsent.len() >= MAX_UNSENT {
            // The first events show how the trouble began, and the last ones how it ended.
            self.unsent.remove(MAX_UNSENT / 2);
        }
        self.unsent.push((next_mail, Arc::clone(&self.latest)));
    }

    /// Returns when to call [`advance`](Self::advance).
    pub(super) fn deadline(&self) -> Option<u64> {
        self.problems.iter().filter_map(Recurrence::deadline).min()
    }

    /// Releases the changes that have lasted long enough, and forgets old problems. Returns whether that needs a mail.
    pub(super) fn advance(&mut self, now: u64, next_mail: u64) -> bool {
        let mut is_released = false;
        for problem in &mut self.problems {
            is_released |= problem.release(now);
        }
        self.problems
            .retain(|problem| problem.deadline().is_none_or(|at| now < at));
        // Problems that have ended together share one all-clear.
        let needs_mail = is_released && (self.latest.headline.is_some() || !self.is_unresolved());
        if needs_mail {
            self.queue_latest(next_mail);
        }
        needs_mail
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
            self.queue_latest(0);
        }
    }

    /// Whether the topic can be dropped. A server with too many lost clusters forgets them without a last event.
    pub(super) fn is_finished(&self, now: u64) -> bool {
        let is_forgotten =
            self.latest.level == HealthLevel::Gone.word() && now > self.latest.at + WEEK + DAY;
        !self.has_news() && (self.problems.is_empty() || is_forgotten)
    }
}

const MAX_UNSENT: usize = 6;

/// Limit for the history, because a client can report any node ids.
const MAX_PROBLEMS: usize = 256;
