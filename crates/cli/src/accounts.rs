//! The incidents in the output of `history --json`.

use libqdevice::report::Moment;
use qdevice_health::incidents::{Incident, Item, Period};
use qdevice_system::clock;
use qdevice_system::history::Excerpt;
use serde::Serialize;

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
}

/// An incident, from the first failure until the cluster is healthy again.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Account<'a> {
    cluster: &'a str,
    began_ms: Moment,
    /// `None` if the incident has not ended.
    ended_ms: Option<Moment>,
    /// Whether clean stops have caused all of the incident, and no node has lost its quorum.
    planned: bool,
    /// The times for which a node had no quorum.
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
    pub(crate) fn of(excerpt: &'a Excerpt) -> Self {
        let (mut incidents, mut notes) = (Vec::new(), Vec::new());
        for item in &excerpt.items {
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
            has_older: excerpt.has_older,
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
