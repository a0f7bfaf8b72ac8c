//! The time of a line, and its correction after the clock of the host has been set.
//!
//! A host without a clock battery boots in the past. Each line therefore also has the time since
//! the boot, from which a later line of the same boot gives its true time.

use crate::clock;
use libqdevice::report::Moment;
use serde::{Deserialize, Serialize};

/// The clocks of the host at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) at_ms: Moment,
    /// A number from the id of the boot. Gaps and the lines of 4.0.0-rc.11 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) boot: Option<u32>,
    #[serde(default)]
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

/// Corrects the times of lines that are read from the newest to the oldest.
#[derive(Debug)]
pub(super) struct Correction {
    /// The line that was read last, or the present.
    later: Stamp,
    /// The sum of the steps between that line and the end of its boot.
    step: i64,
}

impl Correction {
    pub(super) const fn new(now: Stamp) -> Self {
        Self {
            later: now,
            step: 0,
        }
    }

    pub(super) fn true_time(&mut self, line: Stamp) -> Moment {
        if line.boot.is_none() {
            return line.at_ms;
        }
        if line.boot != self.later.boot {
            self.step = 0;
        } else if self.later.uptime_ms < SET_WITHIN_MS {
            let step = self.later.step_since(line).unwrap_or(0);
            self.step = self.step.saturating_add(step);
        }
        self.later = line;
        Moment(line.at_ms.0.saturating_add_signed(self.step))
    }
}

/// The two clocks are not read at the same instant, and a busy host can pause in between.
const SMALLEST_STEP_MS: u64 = 2_000;

/// Time after the boot within which a wrong clock gets set. A later step is more likely to follow
/// the pause of a virtual machine, whose clock was right until then.
const SET_WITHIN_MS: u64 = 7 * 24 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    const fn stamp(boot: u32, uptime_ms: u64, booted_at: u64) -> Stamp {
        Stamp {
            at_ms: Moment(booted_at + uptime_ms),
            boot: Some(boot),
            uptime_ms,
        }
    }

    #[test]
    fn each_boot_follows_its_latest_clock() {
        let mut correction = Correction::new(stamp(2, 90_000, 9_000_000));
        let newest_first = [
            stamp(2, 10_000, 6_000_000),
            stamp(1, 50_000, 4_000_000),
            stamp(1, 20_000, 4_000_001),
            stamp(1, 10_000, 5_000_001),
        ];
        let times = newest_first.map(|line| correction.true_time(line).0);
        assert_eq!(times, [9_010_000, 4_050_000, 4_020_001, 4_010_001]);
    }

    #[test]
    fn step_after_a_week_changes_no_earlier_line() {
        for (uptime, expected) in [(SET_WITHIN_MS - 1, 60_005), (SET_WITHIN_MS, 5)] {
            let mut correction = Correction::new(stamp(1, uptime, 60_000));
            assert_eq!(correction.true_time(stamp(1, 5, 0)), Moment(expected));
        }
    }
}
