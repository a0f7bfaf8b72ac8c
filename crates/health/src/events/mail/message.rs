//! The texts of an event, as a mail needs them.

use crate::Problem;
use crate::events::Record;
use crate::events::health::Course;
use crate::times::{TimeText, duration};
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

    /// Returns the text, with its age if it is old.
    pub(super) fn dated(&self, now: u64) -> String {
        dated(now, self.at, self.text.as_ref().unwrap_or(&self.summary))
    }

    pub(super) fn age(&self, now: u64) -> String {
        duration(now.saturating_sub(self.at))
    }
}

/// The present on the clock of the outbox and in the calendar. The two differ if the time of the
/// host has been corrected.
#[derive(Debug, Clone, Copy)]
pub(super) struct Calendar {
    pub(super) now: u64,
    pub(super) wall: Moment,
    pub(super) time_text: TimeText,
}

impl Calendar {
    /// Converts a past time on the clock of the outbox.
    pub(super) const fn moment(self, at: u64) -> Moment {
        Moment(self.wall.0.saturating_sub(self.now.saturating_sub(at)))
    }

    /// Formats a past time on the clock of the outbox.
    pub(super) fn time(self, at: u64) -> String {
        (self.time_text)(self.moment(at))
    }
}

/// Adds the age to a text that was written at the time `at`, unless it is recent.
pub(super) fn dated(now: u64, at: u64, text: &str) -> String {
    let age = now.saturating_sub(at);
    if age < 2 * MINUTE {
        return text.to_owned();
    }
    format!("The following was written {} ago:\n{text}", duration(age))
}

/// Limits a text to a length that suits the subject line.
pub(super) fn short(text: &str) -> String {
    prefix(text, 256).to_owned()
}

/// Longest JSON of an event in a mail, in bytes. The hook gets that of all its events in one
/// environment variable, which Linux limits to 128 KiB.
const MAX_JSON: usize = 6_000;
