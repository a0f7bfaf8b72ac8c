//! Times and durations in sentences.

use libqdevice::report::Moment;

/// Formats a moment as date, time and zone, separated by spaces: `2027-01-08 09:05:00 +0100`. The
/// caller supplies it, because this crate cannot read the time zone of the host.
pub type TimeText = fn(Moment) -> String;

/// Formats milliseconds, as in `0.4 s`, `65 s`, `5 min 50 s`, `10 min` or `3 h 5 min`.
pub fn duration(millis: u64) -> String {
    let seconds = millis.saturating_add(500) / 1_000;
    let (minutes, hours) = (seconds / 60, seconds / 3_600);
    let (first, second, unit) = match millis {
        1..100 => return format!("{millis} ms"),
        100..1_000 => return format!("0.{} s", millis / 100),
        _ if minutes < 2 => return format!("{seconds} s"),
        _ if hours < 1 => (format!("{minutes} min"), seconds % 60, "s"),
        _ if hours < 48 => (format!("{hours} h"), minutes % 60, "min"),
        _ => (format!("{} days", hours / 24), hours % 24, "h"),
    };
    if second == 0 {
        return first;
    }
    format!("{first} {second} {unit}")
}

/// A [`TimeText`] for tests.
#[cfg(test)]
pub(crate) fn utc(at: Moment) -> String {
    let time = jiff::Timestamp::from_millisecond(at.0.try_into().unwrap());
    time.unwrap().strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units() {
        let texts = [450, 14_600, 119_499, 119_500, 3_900_000, 180_000_000].map(duration);
        let expected = ["0.4 s", "15 s", "119 s", "2 min", "1 h 5 min", "2 days 2 h"];
        assert_eq!(texts, expected);
    }
}
