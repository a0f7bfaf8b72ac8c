//! The incidents in the output of `history --json`.

use libqdevice::base::escape_controls;
use libqdevice::report::Moment;
use qdevice_health::incidents::{Incident, Item, Period, Selection, Totals};
use qdevice_health::times::duration;
use qdevice_system::clock;
use serde::Serialize;
use std::path::Path;

/// The fields that `history --json` adds to a report, besides the events.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Accounts<'a> {
    /// The incidents, oldest first. Only `history --json` has them.
    incidents: Vec<Account<'a>>,
    /// The single lines between the incidents, such as administrators' actions and gaps.
    notes: Vec<Note<'a>>,
    /// Whether `-n` has left out an older part of the history.
    has_older: bool,
    /// The totals of each cluster between `--since` and `--until`, regardless of `-n`.
    totals: &'a [Totals],
    /// The totals as a table in English, starting with its header.
    totals_table: Vec<Vec<String>>,
    /// The path of the history. `None` if the daemon keeps none.
    history_file: Option<String>,
}

/// An incident, from the first failure until the cluster is healthy again.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Account<'a> {
    cluster: &'a str,
    began_ms: Moment,
    /// `None` if the incident has not ended.
    ended_ms: Option<Moment>,
    /// Whether clean stops have caused all of the incident, and any outage was brief.
    planned: bool,
    /// The times for which a node had no quorum. Of more than 255, the middle is omitted.
    outages: &'a [Period],
    /// The times for which the daemon cannot know whether a node had quorum.
    unknown: &'a [Period],
    /// The start in the time zone of the host, to which the times in the sentences refer.
    time: String,
    /// The account in English, whose wording may change.
    sentences: Vec<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Note<'a> {
    at_ms: Moment,
    /// The moment in the time zone of the host.
    time: String,
    event: &'a str,
    sentence: &'a str,
}

impl<'a> Accounts<'a> {
    pub(crate) fn of(selection: &'a Selection, file: Option<&Path>) -> Self {
        let (mut incidents, mut notes) = (Vec::new(), Vec::new());
        for item in &selection.items {
            match item {
                Item::Incident(incident) => incidents.push(Account::of(incident)),
                Item::Note(entry) => notes.push(Note {
                    at_ms: entry.at_ms,
                    time: clock::time_text(entry.at_ms),
                    event: &entry.event,
                    sentence: &entry.sentence,
                }),
            }
        }
        Self {
            incidents,
            notes,
            has_older: selection.has_older,
            totals: &selection.totals,
            totals_table: [TOTALS_HEADER.map(str::to_owned).to_vec()]
                .into_iter()
                .chain(totals_rows(&selection.totals))
                .collect(),
            history_file: file.map(|path| path.display().to_string()),
        }
    }
}

impl<'a> Account<'a> {
    fn of(incident: &'a Incident) -> Self {
        Self {
            cluster: &incident.cluster,
            began_ms: incident.began_at,
            ended_ms: incident.ended_at(),
            planned: incident.is_planned(),
            outages: &incident.outages,
            unknown: &incident.unknown,
            time: clock::time_text(incident.began_at),
            sentences: incident.account(clock::time_text),
        }
    }
}

pub(crate) const TOTALS_HEADER: [&str; 6] = [
    "CLUSTER",
    "NO QUORUM",
    "UNKNOWN",
    "INCIDENTS",
    "PLANNED STOPS",
    "HISTORY FROM",
];

pub(crate) fn totals_rows(all: &[Totals]) -> Vec<Vec<String>> {
    let row = |totals: &Totals| {
        let planned = match totals.planned_ms {
            0 => totals.planned_stops.to_string(),
            millis => format!("{} ({})", totals.planned_stops, duration(millis)),
        };
        vec![
            escape_controls(totals.cluster.as_str().into()).into_owned(),
            duration(totals.without_quorum_ms),
            duration(totals.unknown_ms),
            totals.incidents.to_string(),
            planned,
            clock::time_text(totals.known_from_ms),
        ]
    };
    all.iter().map(row).collect()
}
