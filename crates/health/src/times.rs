//! Times and durations in sentences.

use libqdevice::report::Moment;

/// Formats a moment as date, time and zone, separated by spaces: `2027-01-08 09:05:00 +0100`. The
/// caller supplies it, because this crate cannot read the time zone of the host.
pub type TimeText = fn(Moment) -> String;

/// Formats milliseconds, as in `0.4 s`, `65 s`, `5 min 50 s` or `3 h 5 min`.
pub fn duration(millis: u64) -> String {
    let seconds = millis.saturating_add(500) / 1_000;
    let (minutes, hours) = (seconds / 60, seconds / 3_600);
    match millis {
        0..100 => format!("{millis} ms"),
        100..1_000 => format!("0.{} s", millis / 100),
        _ if minutes < 2 => format!("{seconds} s"),
        _ if hours < 1 => format!("{minutes} min {} s", seconds % 60),
        _ if hours < 48 => format!("{hours} h {} min", minutes % 60),
        _ => format!("{} days {} h", hours / 24, hours % 24),
    }
}

/// A [`TimeText`] for tests.
#[cfg(test)]
pub(crate) fn utc(at: Moment) -> String {
    let time = chrono::DateTime::from_timestamp_millis(at.0.try_into().unwrap());
    time.unwrap().format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units() {
        let texts = [450, 14_600, 119_499, 119_500, 3_900_000, 180_000_000].map(duration);
        let expected = [
            "0.4 s",
            "15 s",
            "119 s",
            "2 min 0 s",
            "1 h 5 min",
            "2 days 2 h",
        ];
        assert_eq!(texts, expected);
    }
}
