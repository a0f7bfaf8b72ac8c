use libqdevice::base::Time;

/// Monotonic clock of a machine. It may be slightly fast or slow, and continues during suspend.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    /// Time that the clock shows at the start of the simulation, in milliseconds.
    start: u64,
    /// Milliseconds that the clock advances in 10,000 milliseconds of simulated time.
    rate: u64,
    /// Simulated time for which the clock has stood still, in milliseconds.
    paused: u64,
}

const TRUE: u64 = 10_000;

impl Clock {
    pub(crate) const fn new(start: u64, rate: u64) -> Self {
        Self {
            start,
            rate,
            paused: 0,
        }
    }

    /// Notes that the clock has just stood still for some milliseconds.
    pub(crate) const fn stand_still(&mut self, millis: u64) {
        self.paused += millis;
    }

    /// Returns the time that the clock shows at a moment of simulated time.
    pub(crate) const fn time_at(self, moment: u64) -> Time {
        Time::from_millis(self.start + (moment - self.paused) * self.rate / TRUE)
    }

    /// Returns the first moment of simulated time at which the clock shows `time` or more.
    pub(crate) const fn first_moment(self, time: Time) -> u64 {
        let Some(elapsed) = time.as_millis().checked_sub(self.start) else {
            return 0;
        };
        elapsed.saturating_mul(TRUE).div_ceil(self.rate) + self.paused
    }

    /// Converts `millis` of this clock to milliseconds of simulated time.
    pub(crate) const fn true_millis(self, millis: u64) -> u64 {
        (millis * TRUE).div_ceil(self.rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_is_first_moment_clock_shows_it() {
        for rate in [9_900, 10_000, 10_100] {
            let clock = Clock::new(500, rate);
            for millis in [500, 501, 777, 12_345, 99_999] {
                let time = Time::from_millis(millis);
                let moment = clock.first_moment(time);
                assert!(clock.time_at(moment) >= time);
                assert!(moment == 0 || clock.time_at(moment - 1) < time);
            }
        }
    }
}
