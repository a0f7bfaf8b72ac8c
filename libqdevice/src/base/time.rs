use serde::{Deserialize, Serialize};
use std::fmt;

/// Monotonic time in milliseconds. The daemon or test that drives the state machine chooses the
/// origin.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Time(u64);

impl Time {
    /// Creates the time `millis` milliseconds after the origin.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// Returns the milliseconds since the origin.
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Returns this time plus `delay`, saturating.
    #[must_use]
    pub const fn after(self, delay: Millis) -> Self {
        Self(self.0.saturating_add(delay.0 as u64))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is later than this time.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Duration in milliseconds, as in the protocol and the settings.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Millis(pub u32);

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_saturates() {
        let end = Time::from_millis(u64::MAX);
        assert_eq!(end.after(Millis(1)), end);
    }

    #[test]
    fn time_since_a_later_moment_is_zero() {
        assert_eq!(Time::from_millis(3).since(Time::from_millis(5)), 0);
    }
}
