//! The texts of an event, as a mail needs them.

use crate::Problem;
use crate::events::Record;
use crate::events::health::Course;
use libqdevice::base::phrases::prefix;
use libqdevice::report::{HealthLevel, Moment};
use serde::{Deserialize, Serialize};

pub(super) const MINUTE: u64 = 60_000;
pub(super) const HOUR: u64 = 60 * MINUTE;
pub(super) const DAY: u64 = 24 * HOUR;
pub(super) const WEEK: u64 = 7 * DAY;

/// The texts of an event. Their length is limited, because a client chooses the names in them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Message {
    pub(super) at: u64,
    pub(super) summary: String,
    /// The new level of health, in an event about health.
    pub(super) level: HealthLevel,
    /// The worst open problem in a few words. `None` if none is open.
    pub(super) headline: Option<String>,
    /// The failures that have caused the event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) failures: Vec<(Problem, Course)>,
    /// `None` in a [brief](Self::brief) message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
    /// Also `None` if the JSON is longer than [`MAX_JSON`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) json: Option<String>,
}

impl Message {
    pub(super) fn new(at: u64, record: &Record) -> Self {
        let event = &record.event;
        let json = record.json();
        Self {
            at,
            summary: event
                .summary
                .as_deref()
                .map_or_else(|| event.kind.name(), short),
            level: HealthLevel::ALL
                .into_iter()
                .find(|level| {
                    event
                        .change
                        .is_some_and(|change| change.new == level.word())
                })
                .unwrap_or(HealthLevel::Starting),
            headline: event
                .alarm
                .as_ref()
                .and_then(|alarm| alarm.headline.as_deref())
                .map(short),
            failures: event
                .alarm
                .as_ref()
                .map_or_else(Vec::new, |alarm| alarm.failures.clone()),
            text: Some(prefix(&event.to_string(), 2_500).to_owned()),
            json: (json.len() <= MAX_JSON).then_some(json),
        }
    }

    /// Returns a copy without the long texts.
    pub(super) fn brief(&self) -> Self {
        Self {
            summary: self.summary.clone(),
            headline: self.headline.clone(),
            failures: self.failures.clone(),
            text: None,
            json: None,
            ..*self
        }
    }

    pub(super) fn age(&self, now: u64) -> String {
        in_words(now.saturating_sub(self.at))
    }
}

/// The present on the clock of the outbox and in the calendar. The two differ if the time of the
/// host has been corrected.
#[derive(Debug, Clone, Copy)]
pub(super) struct Calendar {
    pub(super) now: u64,
    pub(super) wall: Moment,
}

impl Calendar {
    /// Formats a past time on the clock of the outbox.
    pub(super) fn time(self, at: u64) -> String {
        utc(self.wall.0.saturating_sub(self.now.saturating_sub(at)))
    }
}

/// Formats milliseconds since 1970, as in `2026-11-25 09:05:00 UTC`.
pub(super) fn utc(at_ms: u64) -> String {
    let (mut year, mut month, mut day) = (1970, 1, at_ms / DAY + 1);
    while day > days_of_month(year, month) {
        day -= days_of_month(year, month);
        (year, month) = (year + month / 12, month % 12 + 1);
    }
    let (hour, minute) = (at_ms % DAY / HOUR, at_ms % HOUR / MINUTE);
    let second = at_ms % MINUTE / 1_000;
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC")
}

const fn days_of_month(year: u64, month: u64) -> u64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Returns a duration in words, such as `3 hours`. It is rounded down.
pub(super) fn in_words(duration: u64) -> String {
    for (unit, name) in [(DAY, "days"), (HOUR, "hours"), (MINUTE, "minutes")] {
        if duration >= 2 * unit {
            return format!("{} {name}", duration / unit);
        }
    }
    format!("{} s", duration / 1_000)
}

/// Limits a text to a length that suits the subject line.
pub(super) fn short(text: &str) -> String {
    prefix(text, 256).to_owned()
}

/// Longest JSON of an event in a mail, in bytes. The hook gets that of all its events in one
/// environment variable, which Linux limits to 128 KiB.
const MAX_JSON: usize = 6_000;

#[cfg(test)]
mod tests {
    use super::utc;

    /// The texts are those of `date -u -d @SECONDS`.
    #[test]
    fn dates_respect_leap_years() {
        for (seconds, text) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_868_799, "2000-02-29 23:59:59 UTC"),
            (1_861_919_999, "2028-12-31 23:59:59 UTC"),
            (4_107_542_400, "2100-03-01 00:00:00 UTC"),
        ] {
            assert_eq!(utc(seconds * 1_000), text);
        }
    }
}
