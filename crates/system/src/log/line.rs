use super::fields::{Fields, shorten};
use crate::clock;
use jiff::civil::DateTime;
use libqdevice::base::{Level, escape_controls};
use std::fmt::Write;

/// A log line.
#[derive(Debug, Clone)]
pub(super) struct Line {
    at: DateTime,
    pub(super) level: Level,
    pub(super) text: String,
    pub(super) fields: Fields,
}

impl Line {
    /// Creates a line with the current time. Escapes control characters, so that each event stays
    /// on one line.
    pub(super) fn new(level: Level, text: &str, fields: Fields) -> Self {
        Self {
            at: clock::wall_now().datetime(),
            level,
            text: escape_controls(text.into()).into_owned(),
            fields,
        }
    }

    /// Shortens a line that stays in memory for rate limiting.
    pub(super) fn shorten(&mut self) {
        shorten(&mut self.text, TEXT_KEPT);
        self.fields.shorten();
    }

    /// Returns the line as a summary of `count` similar lines, with the current time.
    pub(super) fn repeated(mut self, count: u64) -> Self {
        let at = self.at.strftime("%H:%M:%S");
        // Writing to a string cannot fail.
        let _ = match count {
            1 => write!(self.text, " (repeated once, at {at})"),
            _ => write!(self.text, " (repeated {count} times, last at {at})"),
        };
        self.at = clock::wall_now().datetime();
        self.fields.repeated = Some(count.to_string());
        self
    }

    /// Formats the line for stderr: `Nov 23 14:00:05 warning Text`.
    pub(super) fn for_stderr(&self) -> String {
        format!(
            "{} {:<7} {}\n",
            self.stamp(),
            self.level.as_str(),
            self.text
        )
    }

    /// Returns the local time: `Nov 23 14:00:05`.
    pub(super) fn stamp(&self) -> impl std::fmt::Display {
        self.at.strftime("%b %d %H:%M:%S")
    }
}

/// Maximum text length of a line that stays in memory, in bytes.
const TEXT_KEPT: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stderr_line_has_c_format() {
        let at = jiff::civil::datetime(2026, 11, 3, 4, 5, 6, 0);
        let line = |level| {
            Line {
                at,
                level,
                text: "Text".into(),
                fields: Fields::default(),
            }
            .for_stderr()
        };
        assert_eq!(line(Level::Warning), "Nov 03 04:05:06 warning Text\n");
        assert_eq!(line(Level::Crit), "Nov 03 04:05:06 crit    Text\n");
    }

    #[test]
    fn line_breaks_are_escaped() {
        assert_eq!(
            Line::new(Level::Info, "a\nb\tc", Fields::default()).text,
            "a\\nb\\tc"
        );
    }
}
