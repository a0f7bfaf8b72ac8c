//! All access to clocks.
//!
//! Deadlines use a clock that also runs while the system is suspended. So a node notices at once on
//! resume that the server may have given its vote to other nodes.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use libqdevice::base::Time;
use libqdevice::report::{Heading, Moment};
use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, clock_gettime,
    timerfd_create, timerfd_settime,
};
use std::os::fd::OwnedFd;
use std::sync::LazyLock;
use std::time::SystemTime;
use std::{fs, future, io};
use tokio::io::unix::AsyncFd;

/// Returns the time since boot, including suspend.
pub fn now() -> Time {
    let Timespec { tv_sec, tv_nsec } = clock_gettime(ClockId::Boottime);
    // Neither value is negative on this clock.
    Time::from_millis(tv_sec.unsigned_abs() * 1000 + tv_nsec.unsigned_abs() / 1_000_000)
}

/// Converts the calendar time of a file to the clock of [`now`].
///
/// Returns `None` for a time in the future or before the boot.
pub fn since_boot(moment: SystemTime) -> Option<Time> {
    let wall = SystemTime::try_from(Timestamp::now()).ok()?;
    let age = wall.duration_since(moment).ok()?;
    let millis = now()
        .as_millis()
        .checked_sub(age.as_millis().try_into().ok()?)?;
    Some(Time::from_millis(millis))
}

/// Returns the current local time.
pub fn wall_now() -> ZonedDateTime {
    Timestamp::now().to_zoned_datetime(TimeZone::system())
}

/// Returns the milliseconds since 1970.
pub fn wall_millis() -> u64 {
    Timestamp::now().as_millisecond().unsigned_abs()
}

/// Formats a moment for people, in local time with its zone: `2026-11-25 12:03:04 +0100`, or
/// `2026-11-25 11:03:04 UTC`.
pub fn time_text(at: Moment) -> String {
    with_zone(at, "%Y-%m-%d %H:%M:%S")
}

/// Formats a moment like [`time_text`], but with milliseconds.
pub fn precise_time_text(at: Moment) -> String {
    with_zone(at, "%Y-%m-%d %H:%M:%S%.3f")
}

fn with_zone(at: Moment, format: &str) -> String {
    let local = local(at);
    if local.offset().is_zero() {
        return format!("{} UTC", local.strftime(format));
    }
    format!("{} {}", local.strftime(format), local.strftime("%z"))
}

/// Converts a moment to local time. One beyond the year 9999 becomes the start of 1970.
fn local(at: Moment) -> ZonedDateTime {
    let millis = i64::try_from(at.0).unwrap_or(i64::MAX);
    let moment = Timestamp::from_millisecond(millis).unwrap_or(Timestamp::UNIX_EPOCH);
    moment.to_zoned_datetime(TimeZone::system())
}

/// Returns an id of the current boot of this machine. `None` if it is unknown.
pub fn boot_id() -> Option<&'static str> {
    static TEXT: LazyLock<io::Result<String>> =
        LazyLock::new(|| fs::read_to_string("/proc/sys/kernel/random/boot_id"));
    Some(TEXT.as_ref().ok()?.trim()).filter(|id| !id.is_empty())
}

/// Formats a past moment as local time, as the status texts do: `2026-11-23T14:00:05`.
pub fn wall_text(at: Time) -> String {
    let wall = local(wall_moment(at));
    wall.strftime("%Y-%m-%dT%H:%M:%S").to_string()
}

/// Converts a time returned by [`now`] to calendar time.
pub fn wall_moment(at: Time) -> Moment {
    let now_millis = wall_millis();
    let now = now();
    // `since` never returns less than 0, so one of the two differences is 0.
    Moment((now_millis + at.since(now)).saturating_sub(now.since(at)))
}

/// Returns the header of a JSON report, with the current time.
pub fn heading(report: &str) -> Heading {
    Heading::of(report, wall_moment(now()))
}

/// Timer on the clock of [`now`]. If it expires while the system is suspended, it fires on resume.
#[derive(Debug)]
pub struct Alarm {
    timer: AsyncFd<OwnedFd>,
    armed: Option<Time>,
}

/// A timer that would fire this much too early is set again, which is cheaper than waking an idle
/// process.
const MAX_EARLY_MS: u64 = 250;

impl Alarm {
    /// Creates an unset timer. Must be called within a Tokio runtime.
    pub fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
        #[expect(
            deprecated,
            reason = "its successor is unsafe for types that may close their descriptor; OwnedFd keeps it"
        )]
        let timer = AsyncFd::new(timer)?;
        Ok(Self { timer, armed: None })
    }

    /// Waits until `deadline`, or forever without one.
    ///
    /// Cancel safe. The next call may pass another deadline.
    pub async fn reached(&mut self, deadline: Option<Time>) -> io::Result<()> {
        let Some(deadline) = deadline else {
            return future::pending().await;
        };
        while now() < deadline {
            // On a busy server, almost every message postpones the deadline a little. The timer
            // then fires once too early instead of being set again for each message.
            let is_close = |armed| armed <= deadline && deadline.since(armed) < MAX_EARLY_MS;
            if !self.armed.is_some_and(is_close) {
                self.arm(deadline)?;
            }
            let mut ready = self.timer.readable().await?;
            let mut expirations = [0; 8];
            match rustix::io::read(self.timer.get_ref(), &mut expirations) {
                Ok(_) => self.armed = None,
                Err(rustix::io::Errno::AGAIN) => ready.clear_ready(),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn arm(&mut self, deadline: Time) -> io::Result<()> {
        let millis = deadline.as_millis();
        // A value of zero would disarm the timer.
        let value = Timespec {
            tv_sec: i64::try_from(millis / 1000).unwrap_or(i64::MAX),
            tv_nsec: i64::try_from(millis % 1000 * 1_000_000)
                .expect("a second has 10^9 nanoseconds")
                .max(1),
        };
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: value,
        };
        timerfd_settime(self.timer.get_ref(), TimerfdTimerFlags::ABSTIME, &once)?;
        self.armed = Some(deadline);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::Millis;

    #[tokio::test]
    async fn alarm_fires_at_deadline() {
        let mut alarm = Alarm::new().unwrap();
        let deadline = now().after(Millis(30));
        alarm.reached(Some(deadline)).await.unwrap();
        assert!(now() >= deadline);
    }

    #[tokio::test]
    async fn past_deadline_returns_at_once() {
        let mut alarm = Alarm::new().unwrap();
        alarm.reached(Some(Time::from_millis(0))).await.unwrap();
    }

    #[tokio::test]
    async fn alarm_can_be_moved_earlier() {
        let mut alarm = Alarm::new().unwrap();
        let far = now().after(Millis(60_000));
        tokio::select! {
            biased;
            _ = alarm.reached(Some(far)) => panic!("a minute has not passed"),
            () = tokio::task::yield_now() => {}
        }
        for _ in 0..2 {
            alarm.reached(Some(now().after(Millis(5)))).await.unwrap();
        }
    }

    #[tokio::test]
    async fn postponed_alarm_fires_later() {
        let mut alarm = Alarm::new().unwrap();
        let (early, late) = (now().after(Millis(500)), now().after(Millis(530)));
        tokio::select! {
            biased;
            _ = alarm.reached(Some(early)) => panic!("fired too early"),
            () = tokio::task::yield_now() => {}
        }
        alarm.reached(Some(late)).await.unwrap();
        assert!(now() >= late);
    }

    #[tokio::test]
    async fn only_long_postponement_moves_the_timer() {
        let mut alarm = Alarm::new().unwrap();
        let first = now().after(Millis(60_000));
        for (delay, expected) in [(0, 0), (100, 0), (900, 900)] {
            tokio::select! {
                biased;
                _ = alarm.reached(Some(first.after(Millis(delay)))) => panic!("fired too early"),
                () = tokio::task::yield_now() => {}
            }
            assert_eq!(alarm.armed, Some(first.after(Millis(expected))));
        }
    }

    #[test]
    fn past_moment_is_formatted() {
        let text = wall_text(now());
        assert_eq!(text.len(), "2026-11-23T14:00:05".len());
        assert!(text <= wall_text(now()));
    }
}
