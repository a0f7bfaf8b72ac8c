//! The rule for problems that keep returning. Hooks, D-Bus and mail all follow it.
//!
//! A problem becomes *unstable* when it fails for the fourth time in a row, or when it returns after its second all-clear. From then
//! on, an outage or a recovery is only mailed once it has lasted twice as long as the earlier ones. A problem that returns at any
//! regular interval therefore causes only a few mails. Hooks and D-Bus still get each return, unless the problem is flapping.

use super::urgency::SETTLING;
use crate::base::{Millis, Time};
use serde::{Deserialize, Serialize};

/// The recent failures of one problem.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Recurrence {
    /// Number of failures with less than [`QUIET`] between them.
    in_a_row: u8,
    /// Number of all-clears with less than [`MEMORY`] between them.
    all_clears: u8,
    /// How long an unstable problem must stay away, in milliseconds. `None` unless it is unstable.
    hold_ms: Option<u32>,
    /// The longest outage since the problem became unstable.
    longest_outage: Millis,
}

impl Recurrence {
    /// The history of a problem that an earlier release has stored as unstable.
    pub(super) const FLAPPING: Self = Self {
        in_a_row: MAX_IN_A_ROW,
        all_clears: 0,
        hold_ms: Some(QUIET.0),
        longest_outage: Millis(0),
    };

    pub(super) const fn is_unstable(&self) -> bool {
        self.hold_ms.is_some()
    }

    /// Whether a further failure would be treated differently from the first one, even after a reboot.
    pub(super) const fn is_recurring(&self) -> bool {
        self.is_unstable() || self.all_clears > 0
    }

    /// Whether the failures follow each other so quickly that `status` warns of them.
    pub(super) const fn is_flapping(&self) -> bool {
        self.in_a_row >= MAX_IN_A_ROW
    }

    /// Whether the problem is unstable, but returns so slowly that hooks and D-Bus can follow it.
    pub(super) fn is_slow(&self) -> bool {
        self.hold() > QUIET && !self.is_flapping()
    }

    /// Returns how long the problem must stay away to get its all-clear.
    pub(super) fn hold(&self) -> Millis {
        match self.hold_ms {
            Some(hold) => Millis(hold).min(MEMORY),
            None if self.in_a_row > 1 => STAY,
            None => SETTLING,
        }
    }

    /// Records a failure that has begun `pause_ms` after the end of the previous one.
    pub(super) fn on_failure(&mut self, pause_ms: u64) {
        self.in_a_row = self.in_a_row.saturating_add(1).min(MAX_IN_A_ROW);
        if self.all_clears >= MAX_ALL_CLEARS {
            let hold = u32::try_from(2 * pause_ms).unwrap_or(u32::MAX);
            self.hold_ms.get_or_insert(hold.max(QUIET.0));
        } else if self.is_flapping() {
            self.hold_ms = Some(QUIET.0);
        }
    }

    /// Records the end of a failure that has lasted `length_ms`.
    pub(super) fn on_recovery(&mut self, length_ms: u64) {
        let length = Millis(u32::try_from(length_ms).unwrap_or(u32::MAX));
        if length >= LONG_OUTAGE {
            *self = Self::default();
        } else if self.is_unstable() {
            self.longest_outage = self.longest_outage.max(length);
        }
    }

    /// Returns how long an outage must last to be announced while the problem is unstable.
    pub(super) fn notable_outage(&self) -> Millis {
        Millis(self.longest_outage.0.saturating_mul(2)).clamp(STAY, LONG_OUTAGE)
    }

    pub(super) fn on_all_clear(&mut self) {
        self.all_clears = self.all_clears.saturating_add(1).min(MAX_ALL_CLEARS);
        (self.hold_ms, self.longest_outage) = (None, Millis(0));
    }

    /// Returns when to call [`forget`](Self::forget), given the end of the last failure. `None` if no failure is remembered.
    pub(super) fn forget_at(&self, recovered_at: Time) -> Option<Time> {
        if self.in_a_row > 0 {
            Some(recovered_at.after(QUIET))
        } else {
            (self.all_clears > 0).then(|| recovered_at.after(MEMORY))
        }
    }

    /// Forgets the failures that are too old, given the end of the last one.
    pub(super) fn forget(&mut self, now: Time, recovered_at: Time) {
        if recovered_at.after(QUIET) <= now {
            self.in_a_row = 0;
        }
        if recovered_at.after(MEMORY) <= now {
            self.all_clears = 0;
        }
    }
}

/// Both limits leave room for the drill in the guide, in which a node loses its peer twice.
const MAX_IN_A_ROW: u8 = 4;
const MAX_ALL_CLEARS: u8 = 2;

/// Longest period of a rapidly flapping link. A change that lasts longer than this is more than one of its flaps.
pub(super) const STAY: Millis = Millis(120_000);

/// The pause that ends a row of failures. It is shorter than the `wait --safe 300` of the guides.
const QUIET: Millis = Millis(240_000);

/// The pause after which a problem is new again. Problems that are this rare cause at most 16 events a day.
const MEMORY: Millis = Millis(3 * 3_600_000);

/// An outage of this length is a fault of its own, so its repair needs no proof of stability.
const LONG_OUTAGE: Millis = Millis(3_600_000);
