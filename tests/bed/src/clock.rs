//! Monotonic clock shared by all processes of the machine.
//!
//! It makes the times of events on different hosts comparable.

use rustix::time::{ClockId, clock_gettime};
use std::fmt;
use std::time::Duration;

/// Time on the monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(Duration);

impl Moment {
    /// Returns the current time.
    ///
    /// # Panics
    ///
    /// Never: the monotonic clock is not negative.
    #[must_use]
    pub fn now() -> Self {
        let time = clock_gettime(ClockId::Monotonic);
        Self(time.try_into().expect("monotonic time is not negative"))
    }

    /// Creates a time from the milliseconds since the clock's start.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Self(Duration::from_millis(millis))
    }

    /// Returns the time since `earlier`; zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the time left until this moment; zero if it has passed.
    #[must_use]
    pub fn left(self) -> Duration {
        self.since(Self::now())
    }
}

impl std::ops::Add<Duration> for Moment {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

/// Prints milliseconds since the clock's start.
impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moment_round_trips_through_text() {
        let now = Moment::now();
        let again = Moment::from_millis(now.to_string().parse().unwrap());
        assert!(now.since(again) < Duration::from_millis(1));
    }

    #[test]
    fn duration_since_later_moment_is_zero() {
        let now = Moment::now();
        assert_eq!(now.since(now + Duration::from_secs(1)), Duration::ZERO);
    }
}
