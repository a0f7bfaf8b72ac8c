//! Decides when a level of health is announced. Starts, updates and short outages announce nothing.

use super::{Event, EventKind};
use crate::base::{Change, Millis, Time};
use crate::report::{Condition, HealthLevel};
use std::mem::replace;

/// Announced level of a node or a cluster, and the change that waits for its announcement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Announcer {
    announced: HealthLevel,
    pending: Option<Pending>,
}

#[derive(Debug, Clone, Copy)]
struct Pending {
    level: HealthLevel,
    due_at: Time,
}

impl Announcer {
    pub(super) const fn new() -> Self {
        Self {
            announced: HealthLevel::Starting,
            pending: None,
        }
    }

    pub(super) const fn announced(self) -> HealthLevel {
        self.announced
    }

    /// Returns when to call [`update`](Self::update) again.
    pub(super) fn next_deadline(self) -> Option<Time> {
        self.pending.map(|pending| pending.due_at)
    }

    /// Handles the current condition. Returns the event, if its level is to be announced now.
    pub(super) fn update(&mut self, now: Time, condition: Condition) -> Option<Event> {
        let level = condition.level;
        let is_ok = level == HealthLevel::Ok;
        let wait = match self.announced {
            HealthLevel::Starting if is_ok => Millis(0),
            HealthLevel::Starting | HealthLevel::Gone if !is_ok => BOOT,
            HealthLevel::Starting
            | HealthLevel::Ok
            | HealthLevel::Degraded
            | HealthLevel::Inquorate
            | HealthLevel::Gone => SETTLING,
        };
        let due_at = match self.pending {
            // Problems that alternate must not delay the announcement for ever.
            Some(pending) if (pending.level == HealthLevel::Ok) == is_ok => pending.due_at,
            Some(_) | None => now.after(wait),
        };
        if level != self.announced && now < due_at {
            self.pending = Some(Pending { level, due_at });
            return None;
        }
        self.announce(condition)
    }

    /// Like [`update`](Self::update), after a node has lost its quorum. That node may be fenced within seconds.
    pub(super) fn update_after_loss(&mut self, now: Time, condition: Condition) -> Option<Event> {
        if condition.level == HealthLevel::Inquorate {
            self.announce(condition)
        } else {
            self.update(now, condition)
        }
    }

    fn announce(&mut self, condition: Condition) -> Option<Event> {
        self.pending = None;
        let new = condition.level;
        let old = replace(&mut self.announced, new);
        if old == new {
            return None;
        }
        let kind = if (old, new) == (HealthLevel::Starting, HealthLevel::Ok) {
            EventKind::HealthReported
        } else {
            EventKind::HealthChanged
        };
        Some(Event {
            change: Some(Change {
                old: old.word(),
                new: new.word(),
            }),
            reason: Some(condition.cause.word()),
            text: Some(condition.text),
            ..kind.into()
        })
    }
}

/// Time for which a new level must last. It is longer than the restart of a daemon.
const SETTLING: Millis = Millis(10_000);

/// Time that the machines of a cluster get to boot, after the first one has done so.
const BOOT: Millis = Millis(120_000);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::HealthLevel::{Degraded, Gone, Inquorate, Ok};
    use crate::report::HealthState;

    fn condition(level: HealthLevel) -> Condition {
        Condition {
            level,
            cause: HealthState::NodeMissing,
            text: String::new(),
        }
    }

    /// Returns second and level of each event for hooks. Each level lasts for its number of seconds.
    fn announced(levels: &[(HealthLevel, usize)]) -> Vec<(u64, &'static str)> {
        let mut announcer = Announcer::new();
        let each_second = levels
            .iter()
            .flat_map(|(level, seconds)| vec![*level; *seconds]);
        let mut events = Vec::new();
        for (second, level) in (0..).zip(each_second) {
            let event = announcer.update(Time::from_millis(second * 1_000), condition(level));
            if let Some(event) = event.filter(|event| event.kind.runs_hooks()) {
                events.push((second, event.change.unwrap().new));
            }
        }
        events
    }

    #[test]
    fn boot_and_short_outages_announce_nothing() {
        let boot = [(Inquorate, 30), (Degraded, 90), (Ok, 1)];
        let outages = [(Degraded, 10), (Ok, 1), (Gone, 10), (Ok, 60)];
        assert_eq!(announced(&[&boot[..], &outages].concat()), []);
    }

    #[test]
    fn failed_boot_is_announced() {
        let levels = [(Inquorate, 30), (Degraded, 100), (Ok, 60)];
        assert_eq!(announced(&levels), [(120, "degraded"), (140, "ok")]);
    }

    #[test]
    fn loss_and_return_are_announced_once() {
        let levels = [(Ok, 5), (Degraded, 60), (Ok, 5), (Degraded, 30), (Ok, 60)];
        assert_eq!(announced(&levels), [(15, "degraded"), (110, "ok")]);
    }

    #[test]
    fn alternating_problems_are_announced() {
        let levels = [(Ok, 5), (Degraded, 4), (Gone, 4), (Degraded, 4)];
        assert_eq!(announced(&levels), [(15, "degraded")]);
    }

    #[test]
    fn returning_cluster_gets_time_to_boot() {
        let levels = [
            (Ok, 5),
            (Gone, 45),
            (Inquorate, 20),
            (Degraded, 30),
            (Ok, 20),
        ];
        assert_eq!(announced(&levels), [(15, "gone"), (110, "ok")]);
    }

    #[test]
    fn lost_quorum_is_announced_at_once() {
        let (mut announcer, now) = (Announcer::new(), Time::from_millis(0));
        announcer.update(now, condition(Ok));
        assert_eq!(announcer.update_after_loss(now, condition(Degraded)), None);
        let event = announcer.update_after_loss(now, condition(Inquorate));
        assert_eq!(event.unwrap().change.unwrap().new, "inquorate");
        assert_eq!(announcer.next_deadline(), None);
        assert_eq!(announcer.update_after_loss(now, condition(Inquorate)), None);
    }
}
