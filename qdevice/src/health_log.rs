//! Log lines about the health of the node.

use libqdevice::base::{Facts, Level, Time};
use libqdevice::report::{Code, HealthState, Severity};
use qdevice_health::events::{Event, EventKind};
use qdevice_health::judgement::Health;
use qdevice_system::log::tell_of;

/// Logs a problem once, and its end. The tracker of the alarms determines when a problem has lasted
/// long enough.
#[derive(Debug, Default)]
pub(crate) struct HealthLog {
    /// Last logged problem. `None` while the log knows of none.
    logged: Option<Health>,
    /// When to log, if the health still differs from the logged one.
    due_at: Option<Time>,
    /// The current state, and when it began.
    state: Option<(HealthState, Time)>,
}

impl HealthLog {
    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.due_at
    }

    /// Records the current state. Returns since when it has lasted.
    pub(crate) fn state_since(&mut self, now: Time, state: HealthState) -> Time {
        self.state.take_if(|(last, _)| *last != state);
        self.state.get_or_insert((state, now)).1
    }

    /// Whether the log has warned of a problem that still lasts.
    pub(crate) fn has_warned(&self) -> bool {
        self.logged.as_ref().map(level) == Some(Level::Warning)
    }

    /// Handles the current health. A problem is not logged before `settled_at`.
    pub(crate) fn update(&mut self, now: Time, health: &Health, settled_at: Time) {
        if self.is_news(now, health, settled_at) {
            let facts = Facts {
                reason: Some(health.state.word()),
                ..Facts::default()
            };
            tell_of(level(health), &facts, health);
        }
    }

    fn is_news(&mut self, now: Time, health: &Health, settled_at: Time) -> bool {
        if health.is_ok() {
            self.due_at = None;
            return self.logged.take().is_some();
        }
        let is_logged = self
            .logged
            .as_ref()
            .is_some_and(|logged| is_same(logged, health));
        let is_due = !is_logged && settled_at <= now;
        self.due_at = (!is_logged && !is_due).then_some(settled_at);
        if is_due {
            self.logged = Some(health.clone());
        }
        is_due
    }
}

/// Ignores the text, which may change with every attempt to connect, and the fix of a slow link,
/// which follows every measurement.
fn is_same(one: &Health, other: &Health) -> bool {
    let old = &one.finding;
    let new = &other.finding;
    one.state == other.state
        && old.severity == new.severity
        && (old.remedy == new.remedy || new.code == Code::SlowLink)
}

/// Logs an announced change of health. The lines of [`HealthLog`] already warn of the problems of
/// this node.
pub(crate) fn log_level(event: &Event) {
    if event.kind == EventKind::HealthChanged {
        let facts = Facts {
            reason: event.reason,
            ..Facts::default()
        };
        tell_of(Level::Info, &facts, event);
    }
}

fn level(health: &Health) -> Level {
    // These states belong to every set-up and every reboot of another node.
    let routine = [Code::Joining, Code::ChangingArbiters, Code::NodeMissing];
    match health.finding.severity {
        Severity::Ok => Level::Notice,
        Severity::Warning if routine.contains(&health.finding.code) => Level::Notice,
        Severity::Warning | Severity::Error => Level::Warning,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::HealthState::{self, Healthy, NoArbiter, Waiting};
    use qdevice_health::checks::Finding;
    use qdevice_health::fix::by_hand;

    /// Returns the seconds at which the log gets a line. The states follow each other every 4 s,
    /// and settle after 10 s.
    fn logged(states: &[HealthState]) -> Vec<u64> {
        let mut log = HealthLog::default();
        let mut is_news = |second: u64, state| {
            let finding = if state == Healthy {
                Finding::ok("well")
            } else {
                Finding::error(
                    Code::NoArbiter,
                    format!("attempt {second}"),
                    by_hand("wait"),
                )
            };
            let now = Time::from_millis(second * 1_000);
            log.is_news(now, &Health { state, finding }, Time::from_millis(10_000))
        };
        let steps = (0..).step_by(4).zip(states);
        let lines = steps.filter(|(second, state)| is_news(*second, **state));
        lines.map(|(second, _)| second).collect()
    }

    #[test]
    fn short_problems_are_not_logged() {
        assert_eq!(logged(&[Waiting, Waiting, Healthy, Healthy]), [0; 0]);
    }

    #[test]
    fn lasting_problem_and_its_end_are_logged_once() {
        let states = [&[NoArbiter; 9][..], &[Healthy; 2]].concat();
        assert_eq!(logged(&states), [12, 36]);
    }
}
