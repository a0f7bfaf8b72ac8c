use std::time::{Duration, Instant};

/// Returns the current time. No other function of the suite reads the clock.
#[expect(
    clippy::disallowed_methods,
    reason = "the timers of real servers run in real time"
)]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the rest of a timeout that began at `start`. `None` if it has expired.
pub(crate) fn remaining(start: Instant, timeout: Duration) -> Option<Duration> {
    timeout
        .checked_sub(now().saturating_duration_since(start))
        .filter(|left| !left.is_zero())
}
