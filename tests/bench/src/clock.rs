use rustix::time::{ClockId, clock_gettime};

/// Microseconds on the monotonic clock.
pub(crate) type Micros = u64;

pub(crate) const SECOND: Micros = 1_000_000;
pub(crate) const MILLISECOND: Micros = 1000;

/// Returns the current time.
pub(crate) fn now() -> Micros {
    let time = clock_gettime(ClockId::Monotonic);
    // Neither field is ever negative on this clock.
    time.tv_sec.unsigned_abs() * SECOND + time.tv_nsec.unsigned_abs() / 1000
}

/// Converts to seconds.
pub(crate) fn seconds(micros: Micros) -> f64 {
    number(micros) / 1e6
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
pub(crate) const fn number(count: u64) -> f64 {
    count as f64
}
