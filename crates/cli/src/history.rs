//! The command `history`: the incidents and events in a daemon's history file, which needs no
//! running daemon.

use crate::accounts::{Accounts, TOTALS_HEADER, totals_rows};
use crate::since::Given;
use crate::table::{self, Layout};
use crate::tool::{Exit, print, print_json};
use crate::words;
use libqdevice::base::{Millis, escape_controls};
use libqdevice::report::{HistoryGap, Moment};
use qdevice_health::events::MISSED;
use qdevice_health::incidents::{Entry, Item, Query, Selection};
use qdevice_system::answer::Failed;
use qdevice_system::history::{self, HistoryFile};
use qdevice_system::os_error::Plain;
use qdevice_system::{Format, clock};
use serde::Serialize;
use serde_json::value::RawValue;
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// Time for which the command waits for a daemon that does not respond.
pub const DAEMON_TIME: Millis = Millis(3_000);

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct HistoryOptions {
    /// Omit what ended earlier. Examples: 12h, "1 hour ago", 03:00, today, 2027-01-05
    #[arg(long, value_name = "TIME", value_parser = parse_since, allow_hyphen_values = true)]
    since: Option<Given>,
    /// Omit what began later
    #[arg(long, value_name = "TIME", value_parser = parse_until, allow_hyphen_values = true)]
    until: Option<Given>,
    /// Show only this many of the latest entries
    #[arg(short = 'n', value_name = "NUMBER")]
    limit: Option<NonZeroUsize>,
    /// List every event instead of the incidents
    #[arg(long)]
    events: bool,
    /// Instead, show the running daemon's latest decisions as a table
    #[arg(long, conflicts_with_all = ["since", "until", "limit", "events"])]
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

fn parse_until(text: &str) -> Result<Given, String> {
    Given::parse(text, &clock::wall_now())
}

fn parse_since(text: &str) -> Result<Given, String> {
    let since = Given::parse(text, &clock::wall_now())?;
    if since.as_since.0 > clock::wall_millis() {
        return Err("This time is in the future".to_owned());
    }
    Ok(since)
}

/// Returns the report of a daemon that responds. Fails only for the C version, which keeps no
/// history.
pub fn if_running<T>(reply: Result<T, Failed>) -> Result<Option<T>, Failed> {
    match reply {
        Err(Failed::NoJson) => Err(Failed::NoJson),
        reply => Ok(reply.ok()),
    }
}

/// The selected part of a history.
#[derive(Debug)]
pub struct Timeline {
    selection: Selection,
    /// The lines of the latest wanted events. It has only the last one unless they are printed.
    events: VecDeque<String>,
    file: Option<PathBuf>,
    format: Format,
    options: HistoryOptions,
    is_unreadable: bool,
}

/// Output of `history --json`.
#[derive(Serialize)]
struct Report<'a, T> {
    #[serde(flatten)]
    of_daemon: T,
    #[serde(flatten)]
    accounts: Accounts<'a>,
    events: Vec<&'a RawValue>,
}

impl Timeline {
    /// Reads the history of one cluster or of all. If the file cannot be read, a gap says why.
    pub fn read(
        file: Option<&HistoryFile>,
        cluster: Option<&str>,
        options: HistoryOptions,
        format: Format,
    ) -> Result<Self, Failed> {
        let since = options.since.map(|it| it.as_since);
        let until = options.until.map(|it| it.until(options.since));
        if until.is_some() && until < since {
            let text = "The time of --until is before that of --since. Swap them, or add dates\n";
            return Err(Failed::Refused(text.to_owned()));
        }
        let mut timeline = Self {
            selection: Selection::default(),
            events: VecDeque::new(),
            file: file.map(|file| file.path().to_owned()),
            format,
            options,
            is_unreadable: false,
        };
        let Some(file) = file else {
            timeline.add_gap("The daemon keeps no history, because its state file is disabled");
            return Ok(timeline);
        };
        let query = Query {
            cluster,
            since,
            until,
            limit: options.limit.map(NonZeroUsize::get),
        };
        let prints_events = options.events || format == Format::Json;
        let max_events = if prints_events { query.limit } else { Some(1) };
        let keep = |entry: &Entry, line: &str| {
            if query.contains(entry) {
                if Some(timeline.events.len()) == max_events {
                    timeline.events.pop_front();
                }
                timeline.events.push_back(line.to_owned());
            }
        };
        match file.select(query, keep) {
            Ok(selection) => timeline.selection = selection,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                timeline.is_unreadable = true;
                let reason = format!("Cannot read {}: {}", file.path().display(), Plain(&error));
                if error.kind() == ErrorKind::PermissionDenied {
                    timeline.add_gap(&format!("{reason}. Only root can see the history"));
                } else {
                    timeline.add_gap(&reason);
                }
            }
        }
        Ok(timeline)
    }

    /// Whether the file has any event of the wanted cluster, at whatever time.
    pub const fn has_cluster(&self) -> bool {
        self.selection.has_cluster
    }

    /// Adds the gap that the running daemon reports.
    pub fn end_with(&mut self, gap: Option<&HistoryGap>) {
        if let Some(gap) = gap {
            self.add_gap(&history::describe_gap(gap));
        }
    }

    fn add_gap(&mut self, sentence: &str) {
        let line = history::gap_line(Moment(clock::wall_millis()), None, sentence);
        let note = serde_json::from_str(&line).map(Item::Note);
        self.selection.items.extend(note);
        self.events.push_back(line);
    }

    /// Prints the history. In JSON, it is added to the daemon's `report`, if there is one.
    pub fn print(&self, report: Option<impl Serialize>) -> Exit {
        match (self.format, report) {
            // In JSON, the daemon's report is still of use.
            (Format::Text, _) if self.is_unreadable => {
                print(&self.text());
                Exit::Refused
            }
            (Format::Text, _) => print(&self.text()),
            (Format::Json, Some(report)) => print_json(&self.added_to(report)),
            (Format::Json, None) => print_json(&self.added_to(clock::heading("history"))),
        }
    }

    fn added_to<T>(&self, report: T) -> Report<'_, T> {
        let events = self.events.iter();
        Report {
            of_daemon: report,
            accounts: Accounts::of(&self.selection, self.file.as_deref()),
            events: events
                .filter_map(|line| serde_json::from_str(line).ok())
                .collect(),
        }
    }

    fn text(&self) -> String {
        let totals = totals_rows(&self.selection.totals);
        if self.options.events || totals.is_empty() {
            return self.entries();
        }
        // A wrapped cell would be hard to read, and hard to find with grep.
        let totals = table::table(u16::MAX, &TOTALS_HEADER, totals);
        format!("{}\n{totals}", self.entries())
    }

    fn entries(&self) -> String {
        let (items, events) = (&self.selection.items, &self.events);
        if events.is_empty() && (self.options.events || items.is_empty()) {
            return "The history has no events for this time.\n".to_owned();
        }
        if self.options.events {
            let events = events
                .iter()
                .filter_map(|line| serde_json::from_str(line).ok());
            return events
                .map(|event: Entry| line(&words::local(event.at_ms), &event))
                .collect();
        }
        if items.is_empty() {
            return "The history has no incidents for this time. Add --events to see its events.\n"
                .to_owned();
        }
        let text = |item: &Item| match item {
            Item::Incident(incident) => incident.paragraph(clock::time_text) + "\n",
            Item::Note(event) => line(&clock::time_text(event.at_ms), event),
        };
        items.iter().map(text).collect()
    }
}

fn line(time: &str, event: &Entry) -> String {
    let label = if event.event == MISSED { "GAP: " } else { "" };
    let sentence = escape_controls(event.sentence.replace('\n', " ").into());
    format!("{time} {label}{sentence}\n")
}
