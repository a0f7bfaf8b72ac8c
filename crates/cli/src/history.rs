//! The command `history`: the events in a daemon's history file, which needs no running daemon.

use crate::table::Layout;
use crate::tool::{Exit, print, print_json};
use crate::{since, words};
use libqdevice::base::{Millis, escape_controls};
use libqdevice::report::{HistoryGap, Moment};
use qdevice_system::answer::Failed;
use qdevice_system::history::{self, Head, HistoryFile, MISSED};
use qdevice_system::os_error::Plain;
use qdevice_system::{Format, clock};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::io::ErrorKind;

/// Time for which the command waits for a daemon that does not respond.
pub const DAEMON_TIME: Millis = Millis(3_000);

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct HistoryOptions {
    /// Omit older events. Examples: 12h, 7d, 03:00, yesterday, 2027-01-05
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    pub since: Option<Moment>,
    /// Instead, show the running daemon's latest decisions as a table
    #[arg(long, conflicts_with = "since")]
    table: bool,
}

impl HistoryOptions {
    pub const fn layout(self) -> Layout {
        if self.table {
            Layout::Table
        } else {
            Layout::Sentences
        }
    }
}

fn parse_since(text: &str) -> Result<Moment, String> {
    since::parse(text, &clock::wall_now())
}

/// Returns the report of a daemon that responds. Fails only for the C version, which keeps no
/// history.
pub fn if_running<T>(reply: Result<T, Failed>) -> Result<Option<T>, Failed> {
    match reply {
        Err(Failed::NoJson) => Err(Failed::NoJson),
        reply => Ok(reply.ok()),
    }
}

/// Selected events, oldest first.
#[derive(Debug, Default)]
pub struct Timeline {
    events: Vec<Box<RawValue>>,
    is_unreadable: bool,
}

/// The fields of an event that the text shows.
#[derive(Debug, Deserialize)]
struct Shown {
    at_ms: Moment,
    event: String,
    #[serde(default)]
    sentence: String,
}

/// Output of `history --json`.
#[derive(Serialize)]
struct Report<'a, T> {
    #[serde(flatten)]
    report: T,
    events: &'a [Box<RawValue>],
}

impl Timeline {
    /// Reads the events that `is_wanted` selects. If the file cannot be read, a gap says why.
    pub fn read(file: Option<&HistoryFile>, mut is_wanted: impl FnMut(&Head<'_>) -> bool) -> Self {
        let mut timeline = Self::default();
        let Some(file) = file else {
            timeline.add_gap("The daemon keeps no history, because its state file is disabled");
            return timeline;
        };
        let read = file.read(|head, line| {
            if is_wanted(head) {
                timeline.events.extend(serde_json::from_slice(line));
            }
        });
        match read {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                timeline.is_unreadable = true;
                let reason = format!("Cannot read {}: {}", file.path().display(), Plain(&error));
                if error.kind() == ErrorKind::PermissionDenied {
                    timeline.add_gap(&format!("{reason}. Only root can see the history"));
                } else {
                    timeline.add_gap(&reason);
                }
            }
            Ok(()) | Err(_) => {}
        }
        timeline
    }

    /// Adds the gap that the running daemon reports.
    pub fn end_with(&mut self, gap: Option<&HistoryGap>) {
        if let Some(gap) = gap {
            self.add_gap(&history::describe_gap(gap));
        }
    }

    fn add_gap(&mut self, sentence: &str) {
        let line = history::gap_line(Moment(clock::wall_millis()), None, sentence);
        self.events.extend(serde_json::from_str(&line));
    }

    /// Prints the events. In JSON, they are added to the daemon's `report`, if there is one.
    pub fn print(&self, format: Format, report: Option<impl Serialize>) -> Exit {
        let events = &self.events;
        match (format, report) {
            // In JSON, the daemon's report is still of use.
            (Format::Text, _) if self.is_unreadable => {
                print(&self.text());
                Exit::Refused
            }
            (Format::Text, _) => print(&self.text()),
            (Format::Json, Some(report)) => print_json(&Report { report, events }),
            (Format::Json, None) => {
                let report = clock::heading("history");
                print_json(&Report { report, events })
            }
        }
    }

    fn text(&self) -> String {
        if self.events.is_empty() {
            return "The history has no events for this time.\n".to_owned();
        }
        let events = self.events.iter();
        let shown = events.filter_map(|event| serde_json::from_str::<Shown>(event.get()).ok());
        shown.map(|event| event.line()).collect()
    }
}

impl Shown {
    fn line(&self) -> String {
        let label = if self.event == MISSED { "GAP: " } else { "" };
        let sentence = escape_controls(self.sentence.replace('\n', " ").into());
        format!("{} {label}{sentence}\n", words::local(self.at_ms))
    }
}
