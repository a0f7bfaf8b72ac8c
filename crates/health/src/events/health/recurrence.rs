//! The rule for problems that keep returning within minutes. Hooks, D-Bus and mail all follow it.
//!
//! A problem becomes *unstable* when it fails for the fourth time in a row. It then stays open
//! until it has been absent for four minutes. Slower recurrences are ordinary failures, and only
//! their mails are limited.

use super::urgency::SETTLING;
use libqdevice::base::{Millis, Time};

/// The recent failures of one problem.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Recurrence {
    /// Number of failures with less than [`QUIET`] between them.
    in_a_row: u8,
    /// This outlasts the row until the all-clear, which may wait for related problems to end.
    is_unstable: bool,
}

impl Recurrence {
    /// The history of a problem that the previous process has stored as unstable.
    pub(super) const FLAPPING: Self = Self::of_row(MAX_IN_A_ROW);

    pub(super) const fn of_row(in_a_row: u8) -> Self {
        Self {
            in_a_row,
            is_unstable: in_a_row >= MAX_IN_A_ROW,
        }
    }

    pub(super) const fn in_a_row(self) -> u8 {
        self.in_a_row
    }

    pub(super) const fn is_unstable(self) -> bool {
        self.is_unstable
    }

    /// Whether the row of failures is long enough for `status` to warn of it, and has not ended.
    pub(super) const fn is_flapping(self) -> bool {
        self.in_a_row >= MAX_IN_A_ROW
    }

    /// Returns how long the problem must stay away to get its all-clear.
    pub(super) const fn hold(self) -> Millis {
        if self.is_unstable {
            QUIET
        } else if self.in_a_row > 1 {
            STAY
        } else {
            SETTLING
        }
    }

    pub(super) fn on_failure(&mut self) {
        self.in_a_row = self.in_a_row.saturating_add(1).min(MAX_IN_A_ROW);
        self.is_unstable |= self.is_flapping();
    }

    /// Records the end of a failure that has lasted `length_ms`.
    pub(super) fn on_recovery(&mut self, length_ms: u64) {
        if length_ms >= LONG_OUTAGE.0.into() {
            *self = Self::default();
        }
    }

    pub(super) const fn on_all_clear(&mut self) {
        self.is_unstable = false;
    }

    /// Returns when the row ends, given the end of its last failure. `None` without failures.
    pub(super) fn forget_at(self, recovered_at: Time) -> Option<Time> {
        (self.in_a_row > 0).then(|| recovered_at.after(QUIET))
    }

    /// Forgets the row if it has ended, given the end of its last failure.
    pub(super) fn forget(&mut self, now: Time, recovered_at: Time) {
        if recovered_at.after(QUIET) <= now {
            self.in_a_row = 0;
        }
    }
}

/// This leaves room for the drill in the guide, in which a node loses its peer twice.
const MAX_IN_A_ROW: u8 = 4;

/// Longest period of a rapidly flapping link. A change that lasts longer than this is more than one
/// of its flaps.
pub(super) const STAY: Millis = Millis(120_000);

/// The pause that ends a row of failures. It is shorter than the `wait --safe 300` of the guides.
const QUIET: Millis = Millis(240_000);

/// An outage of this length is a fault of its own, so its repair needs no proof of stability.
const LONG_OUTAGE: Millis = Millis(3_600_000);
