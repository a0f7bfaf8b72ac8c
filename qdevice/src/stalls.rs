//! Measures for how long the main loop stands still, so that the diagnosis does not blame the
//! network. Diagnostic only.

use libqdevice::base::{Level, Time};
use qdevice_system::log::{counted, tell_of};

#[derive(Debug, Default)]
pub(crate) struct Stalls {
    /// When the loop should take its next step at the latest.
    due: Option<Time>,
    /// End and length of the recent stalls.
    recent: Vec<(Time, u64)>,
}

impl Stalls {
    /// Records that the loop begins to wait, at most until `deadline`.
    pub(crate) fn on_wait(&mut self, now: Time, deadline: Option<Time>) {
        self.on_step(now);
        self.due = deadline.map(|deadline| deadline.max(now));
    }

    /// Records that the loop runs.
    pub(crate) fn on_step(&mut self, now: Time) {
        self.recent.retain(|(end, _)| now.since(*end) < REMEMBERED);
        let length = self.due.replace(now).map_or(0, |due| now.since(due));
        if length >= SHORTEST {
            self.recent.push((now, length));
        }
        if length >= SHORTEST_LOGGED {
            let text = format!(
                "This daemon was stalled for at least {length} ms: either it was not scheduled or corosync did not respond"
            );
            tell_of(Level::Warning, &counted("stalled"), &text);
        }
    }

    /// Returns the length of the longest recent stall, in milliseconds.
    pub(crate) fn longest(&self) -> Option<u64> {
        self.recent.iter().map(|(_, length)| *length).max()
    }
}

// Times in milliseconds. A busy machine causes shorter stalls.
const SHORTEST: u64 = 1_000;
const SHORTEST_LOGGED: u64 = 3_000;
const REMEMBERED: u64 = 30_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_beyond_the_deadline_is_a_stall() {
        let at = Time::from_millis;
        let mut stalls = Stalls::default();
        stalls.on_wait(at(0), Some(at(5_000)));
        stalls.on_step(at(5_999));
        assert_eq!(stalls.longest(), None);
        stalls.on_wait(at(8_000), Some(at(9_000)));
        assert_eq!(stalls.longest(), Some(2_001));
        stalls.on_step(at(13_000));
        assert_eq!(stalls.longest(), Some(4_000));
        stalls.on_wait(at(13_000), None);
        stalls.on_step(at(43_000));
        assert_eq!(stalls.longest(), None);
    }
}
