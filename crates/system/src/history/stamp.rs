//! The time of a line, and its correction after the clock of the host has been set.
//!
//! A host without a clock battery boots in the past. Each line therefore also has the time since
//! the boot, from which a later line of the same boot gives its true time. The clock of a virtual
//! machine is also set after a pause, but was right until then.

use crate::clock;
use libqdevice::report::Moment;
use std::ops::Range;

/// The clocks of the host at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) at_ms: Moment,
    /// A number from the id of the boot. Gaps and the lines of 4.0.0-rc.11 have none.
    pub(super) boot: Option<u32>,
    pub(super) uptime_ms: u64,
}

impl Stamp {
    pub(super) fn now() -> Self {
        Self {
            at_ms: Moment(clock::wall_millis()),
            boot: clock::boot_id().and_then(|id| u32::from_str_radix(id.get(..8)?, 16).ok()),
            uptime_ms: clock::now().as_millis(),
        }
    }

    /// Returns by how many milliseconds the clock has been set forward since an `earlier` stamp of
    /// the same boot. `None` if it has not been set.
    pub(super) fn step_since(self, earlier: Self) -> Option<i64> {
        let booted_at = |stamp: Self| i128::from(stamp.at_ms.0) - i128::from(stamp.uptime_ms);
        let step = i64::try_from(booted_at(self) - booted_at(earlier)).ok()?;
        (step.unsigned_abs() >= SMALLEST_STEP_MS).then_some(step)
    }
}

/// The first lines of a boot, which have the times of a wrong clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Correction {
    pub(super) lines: Range<usize>,
    pub(super) step_ms: i64,
    /// The corrected time of the first of these lines.
    pub(super) first_at: Moment,
    pub(super) noticed_at: Moment,
}

/// Finds the boots whose clock was wrong from the start.
#[derive(Debug, Default)]
pub(super) struct Corrections {
    list: Vec<Correction>,
    last_at: Moment,
    boot: Option<Boot>,
}

#[derive(Debug)]
struct Boot {
    first_line: usize,
    first: Stamp,
    /// Whether its first line is older than the line before.
    is_behind: bool,
    /// Whether the clock has been set. Any later step is not a correction.
    is_set: bool,
}

impl Corrections {
    /// Handles the next line, or finally the present.
    pub(super) fn observe(&mut self, line: usize, stamp: Stamp) {
        if stamp.boot.is_none() {
            return;
        }
        let last_at = std::mem::replace(&mut self.last_at, stamp.at_ms);
        let Some(boot) = self.boot.as_mut().filter(|it| it.first.boot == stamp.boot) else {
            self.boot = Some(Boot {
                first_line: line,
                first: stamp,
                is_behind: stamp.at_ms < last_at,
                is_set: false,
            });
            return;
        };
        if let (Some(step_ms), false) = (stamp.step_since(boot.first), boot.is_set) {
            boot.is_set = true;
            if stamp.uptime_ms < SET_WITHIN_MS || boot.is_behind && step_ms > 0 {
                self.list.push(Correction {
                    lines: boot.first_line..line,
                    step_ms,
                    first_at: Moment(boot.first.at_ms.0.saturating_add_signed(step_ms)),
                    noticed_at: stamp.at_ms,
                });
            }
        }
    }

    /// Returns the corrections in the order of their lines.
    pub(super) fn into_list(self) -> Vec<Correction> {
        self.list
    }
}

/// The two clocks are not read at the same instant, and a busy host can pause in between.
const SMALLEST_STEP_MS: u64 = 2_000;

/// Time after the boot within which NTP sets a wrong clock. A later step is taken for the end of a
/// pause, unless the history itself shows that the clock was behind.
const SET_WITHIN_MS: u64 = 10 * 60_000;

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Returns the corrections for lines with these boots, uptimes and times of the boot.
    fn corrections(lines: &[(u32, u64, u64)]) -> Vec<(Range<usize>, i64)> {
        let mut corrections = Corrections::default();
        for (line, (boot, uptime_ms, booted_at)) in lines.iter().copied().enumerate() {
            let stamp = Stamp {
                at_ms: Moment(booted_at + uptime_ms),
                boot: Some(boot),
                uptime_ms,
            };
            corrections.observe(line, stamp);
        }
        let list = corrections.into_list().into_iter();
        list.map(|it| (it.lines, it.step_ms)).collect()
    }

    #[test]
    fn each_boot_follows_its_first_step() {
        let lines = [
            (1, 10_000, 5_000_000),
            (1, 20_000, 4_000_000),
            (1, 50_000, 4_660_000),
            (2, 10_000, 6_000_000),
            (2, 20_000, 6_000_001),
            (2, 90_000, 9_000_000),
        ];
        assert_eq!(corrections(&lines), [(0..1, -1_000_000), (3..5, 3_000_000)]);
    }

    #[test]
    fn pause_of_a_guest_moves_nothing() {
        assert_eq!(corrections(&[(1, 5, HOUR), (1, HOUR, HOUR + 660_000)]), []);
    }

    #[test]
    fn clock_that_was_behind_may_be_set_late() {
        let lines = [(1, 5, 9 * HOUR), (2, 5, 0), (2, HOUR, 10 * HOUR)];
        assert_eq!(corrections(&lines), [(1..2, 36_000_000)]);
    }
}
