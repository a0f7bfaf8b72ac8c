//! The reader that all commands use. It passes through the file twice in constant memory: first for
//! the steps of the clock, and then for the events.

use super::file::HistoryFile;
use super::line::{self, DAMAGED};
use super::stamp::{Correction, Corrections, Stamp};
use crate::clock;
use libqdevice::report::Moment;
use memchr::memmem::Finder;
use qdevice_health::incidents::{Entry, Query, Selection, Selector};
use qdevice_health::times::duration;
use serde::Deserialize;
use std::borrow::Cow;
use std::fs::File;
use std::io;

impl HistoryFile {
    /// Passes each event to `visit` together with its line, oldest first. With a `cluster`, it
    /// omits the events of all others. A run of damaged lines appears as one gap.
    pub fn read(&self, cluster: Option<&str>, visit: impl FnMut(Entry, &str)) -> io::Result<()> {
        self.read_at(cluster, Stamp::now(), visit)
    }

    /// Answers a query, and shows each event to `observe`.
    pub fn select(
        &self,
        query: Query<'_>,
        mut observe: impl FnMut(&Entry, &str),
    ) -> io::Result<Selection> {
        let mut selector = Selector::new(self.source, query);
        self.read(query.cluster, |entry, line| {
            observe(&entry, line);
            selector.add(entry);
        })?;
        Ok(selector.finish(Moment(clock::wall_millis())))
    }

    pub(super) fn read_at(
        &self,
        cluster: Option<&str>,
        now: Stamp,
        mut visit: impl FnMut(Entry, &str),
    ) -> io::Result<()> {
        let file = File::open(&self.path)?;
        let keys = Keys::new();
        let mut corrections = Corrections::default();
        let mut number = 0;
        line::each(&file, |text| {
            if let Some(stamp) = keys.stamp(text) {
                corrections.observe(number, stamp);
            }
            number += 1;
        })?;
        corrections.observe(number, now);
        let mut corrections = corrections.into_list().into_iter().peekable();

        let (count, mut number) = (number, 0);
        let (mut last_at, mut is_damaged) = (Moment::default(), false);
        line::each(&file, |text| {
            number += 1;
            while let Some(done) = corrections.next_if(|it| it.lines.end < number) {
                emit(&correction_line(&done), &mut visit);
            }
            // The daemon may have added lines since the first pass.
            if number > count || cluster.is_some_and(|it| keys.is_of_other(text, it)) {
                return;
            }
            let Some((mut entry, text)) = parse(text) else {
                is_damaged = true;
                return;
            };
            let mut text = Cow::Borrowed(text);
            if let Some(correction) = corrections.peek() {
                if correction.lines.contains(&(number - 1)) {
                    let stored = entry.at_ms;
                    entry.at_ms = Moment(stored.0.saturating_add_signed(correction.step_ms));
                    text = line::with_time(&text, stored, entry.at_ms).into();
                }
            }
            last_at = entry.at_ms;
            if std::mem::take(&mut is_damaged) {
                emit(&line::gap(last_at, None, DAMAGED), &mut visit);
            }
            visit(entry, &text);
        })?;
        if is_damaged {
            emit(&line::gap(last_at, None, DAMAGED), &mut visit);
        }
        for done in corrections {
            emit(&correction_line(&done), &mut visit);
        }
        Ok(())
    }
}

fn parse(line: &[u8]) -> Option<(Entry, &str)> {
    let text = std::str::from_utf8(line).ok()?;
    let entry: Entry = serde_json::from_str(text).ok()?;
    (!entry.event.is_empty()).then_some((entry, text))
}

/// Passes on a line that the file does not have.
fn emit(line: &serde_json::Value, visit: &mut impl FnMut(Entry, &str)) {
    if let Ok(entry) = Entry::deserialize(line) {
        visit(entry, &line.to_string());
    }
}

fn correction_line(correction: &Correction) -> serde_json::Value {
    let sentence = format!(
        "The clock of this host seems to have been wrong since its boot, so the events from {} up \
         to here are shown {} {} than they were stored",
        clock::time_text(correction.first_at),
        duration(correction.step_ms.unsigned_abs()),
        if correction.step_ms < 0 {
            "earlier"
        } else {
            "later"
        }
    );
    serde_json::json!({
        "at_ms": correction.noticed_at,
        "event": "times-corrected",
        "step_ms": correction.step_ms,
        "cluster": null,
        "sentence": sentence,
    })
}

/// Finds single fields of a line without parsing the rest. Quotes within JSON strings are escaped,
/// so nothing else can look like a key.
struct Keys {
    at: Finder<'static>,
    boot: Finder<'static>,
    uptime: Finder<'static>,
    cluster: Finder<'static>,
}

/// A name that is borrowed from its line unless it has escape sequences.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl Keys {
    fn new() -> Self {
        Self {
            at: Finder::new(b"\"at_ms\":"),
            boot: Finder::new(b"\"boot\":"),
            uptime: Finder::new(b"\"uptime_ms\":"),
            cluster: Finder::new(b"\"cluster\":"),
        }
    }

    fn stamp(&self, line: &[u8]) -> Option<Stamp> {
        // Both are the last fields of a line.
        let end = &line[line.len().saturating_sub(64)..];
        Some(Stamp {
            at_ms: field(&self.at, line)?,
            boot: field(&self.boot, end),
            uptime_ms: field(&self.uptime, end).unwrap_or(0),
        })
    }

    fn is_of_other(&self, line: &[u8], cluster: &str) -> bool {
        let own: Option<Option<Name<'_>>> = field(&self.cluster, line);
        own.flatten().is_some_and(|own| own.0 != cluster)
    }
}

fn field<'a, T: Deserialize<'a>>(key: &Finder<'_>, line: &'a [u8]) -> Option<T> {
    let value = &line[key.find(line)? + key.needle().len()..];
    T::deserialize(&mut serde_json::Deserializer::from_slice(value)).ok()
}
