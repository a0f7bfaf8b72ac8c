//! Derives incidents from the events of a history. An incident lasts from the first failure until
//! the cluster is healthy again.
//!
//! The events may begin at any point, and may come from any release.
//!
//! ```text
//! entry     a stored event
//! incident  the facts of an incident
//! quorum    the times without quorum, and the times about which the daemon knows nothing
//! votes     who got the vote, and why it had to wait
//! steps     the failures so far, with one step for each even if several events show it
//! alarms    the problems that only an alarm reveals
//! cluster   follows one cluster, and decides when an incident ends
//! account   the sentences
//! ```

mod account;
mod alarms;
mod cluster;
mod entry;
mod incident;
mod quorum;
mod steps;
#[cfg(test)]
mod tests;
mod votes;

pub use entry::Entry;
pub use incident::{End, Fact, Incident, Period, Step, Wait};
pub use quorum::START_MS;

use crate::events::{MISSED, Source};
use cluster::Cluster;
use entry::between;
use libqdevice::report::Moment;
use std::collections::BTreeMap;

/// An incident, or an event that is worth a line of its own, such as an administrator's action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    Incident(Incident),
    Note(Box<Entry>),
}

impl Item {
    pub const fn began_at(&self) -> Moment {
        match self {
            Self::Incident(incident) => incident.began_at,
            Self::Note(entry) => entry.at_ms,
        }
    }

    /// Returns the end, or the latest change of an incident that has not ended.
    pub const fn changed_at(&self) -> Moment {
        match self {
            Self::Incident(incident) => incident.changed_at,
            Self::Note(entry) => entry.at_ms,
        }
    }
}

/// Returns the incidents and the notes in the events of a daemon, ordered by their start.
/// `entries` are in the order of the history.
pub fn derive(source: Source, entries: impl IntoIterator<Item = Entry>, now: Moment) -> Vec<Item> {
    // A node has only one cluster, which some of its events do not name.
    let mut clusters: BTreeMap<String, Cluster> = BTreeMap::new();
    let (mut incidents, mut notes) = (Vec::new(), Vec::new());
    let mut rejections = BTreeMap::new();
    for entry in entries {
        let is_note = match entry.event.as_str() {
            // Otherwise the incidents of the clusters tell of these.
            "daemon-started" | "daemon-stopped" | "unplanned-restart" => {
                clusters.values().all(Cluster::is_empty)
            }
            "client-rejected" => {
                // A client that has named no cluster is not a node.
                let key = (entry.cluster.clone(), entry.text.clone());
                let last = rejections.insert(key, entry.at_ms);
                let is_repeat = last.is_some_and(|last| between(last, entry.at_ms) < REPEAT_MS);
                if entry.cluster.is_none() || is_repeat {
                    continue;
                }
                true
            }
            "certificate-expiring" | "cluster-gone" | "hook-test" => continue,
            event => !cluster::EVENTS.contains(&event),
        };
        let is_followed = !is_note || entry.event == MISSED || source == Source::Qdevice;
        match (source, &entry.cluster) {
            _ if !is_followed => {}
            (Source::Qnetd, None) => {
                for cluster in clusters.values_mut() {
                    cluster.follow(&entry, &mut incidents);
                }
            }
            (Source::Qnetd, Some(name)) => {
                let cluster = clusters.entry(name.clone());
                let cluster = cluster.or_insert_with(|| Cluster::new(source));
                cluster.follow(&entry, &mut incidents);
            }
            (Source::Qdevice, _) => {
                let cluster = clusters.entry(String::new());
                let cluster = cluster.or_insert_with(|| Cluster::new(source));
                cluster.follow(&entry, &mut incidents);
            }
        }
        if is_note {
            notes.push(Item::Note(Box::new(entry)));
        }
    }
    for cluster in clusters.into_values() {
        cluster.finish(now, &mut incidents);
    }
    let mut items = notes;
    items.extend(incidents.into_iter().map(Item::Incident));
    items.sort_by_key(Item::began_at);
    items
}

/// Time within which a rejection only repeats the last one. The history stores one in ten minutes.
const REPEAT_MS: u64 = 30 * 60_000;
