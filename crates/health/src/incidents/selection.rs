//! Follows all events of the wanted clusters, and only then selects among the accounts. So a query
//! never changes an account, and memory depends on the result rather than on the history.

use super::blackouts::Window;
use super::cluster::Cluster;
use super::entry::{Entry, Kind};
use super::incident::Incident;
use super::notes::Notes;
use super::tally::{Tally, Totals};
use crate::events::Source;
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// The part of a history that is wanted.
#[derive(Debug, Clone, Copy, Default)]
pub struct Query<'a> {
    /// Name of a cluster, escaped as in the log. The daemon's own events concern every cluster.
    pub cluster: Option<&'a str>,
    pub since: Option<Moment>,
    pub until: Option<Moment>,
    /// The number of the latest items. It does not affect the totals.
    pub limit: Option<usize>,
}

impl Query<'_> {
    /// Whether an event is of the wanted cluster and time.
    pub fn contains(&self, entry: &Entry) -> bool {
        self.concerns(entry) && self.window().overlaps(entry.at_ms, Some(entry.at_ms))
    }

    fn concerns(&self, entry: &Entry) -> bool {
        match (self.cluster, &entry.cluster) {
            (Some(wanted), Some(own)) => wanted == own,
            (Some(_), None) => !matches!(entry.kind, Kind::ClientRejected { .. } | Kind::Backup),
            (None, _) => true,
        }
    }

    const fn window(&self) -> Window {
        Window {
            since: self.since,
            until: self.until,
        }
    }
}

/// An incident, or an event that is worth a line of its own, such as an administrator's action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    Incident(Box<Incident>),
    Note(Box<Entry>),
}

impl Item {
    pub fn began_at(&self) -> Moment {
        match self {
            Self::Incident(incident) => incident.began_at,
            Self::Note(entry) => entry.at_ms,
        }
    }

    /// `None` for an incident that has not ended.
    pub fn ended_at(&self) -> Option<Moment> {
        match self {
            Self::Incident(incident) => incident.ended_at(),
            Self::Note(entry) => Some(entry.at_ms),
        }
    }
}

/// The result of a query.
#[derive(Debug, Default)]
pub struct Selection {
    /// The items that overlap the wanted time, ordered by their start.
    pub items: Vec<Item>,
    /// One for each cluster that the history knows by the end of the wanted time.
    pub totals: Vec<Totals>,
    /// Whether the limit has left out older items.
    pub has_older: bool,
    /// Whether the history has any event of the wanted cluster, at whatever time.
    pub has_cluster: bool,
}

/// Answers a query. `entries` are in the order of the history.
pub fn derive(
    source: Source,
    query: Query<'_>,
    entries: impl IntoIterator<Item = Entry>,
    now: Moment,
) -> Selection {
    let mut selector = Selector::new(source, query);
    for entry in entries {
        selector.add(entry);
    }
    selector.finish(now)
}

/// Answers a query from events that arrive one by one.
#[derive(Debug)]
pub struct Selector<'a> {
    source: Source,
    query: Query<'a>,
    /// A node has only one cluster, which some of its events do not name.
    clusters: BTreeMap<String, (Cluster, Tally)>,
    /// The clusters that get the daemon's own events. One that has been away for many restarts does
    /// not, or the time would grow with the product of clusters and restarts.
    active: BTreeSet<String>,
    /// The version of the daemon's last start, which a cluster that was not active has missed.
    version: Option<String>,
    notes: Notes,
    /// The selected items by their end and their number.
    items: BTreeMap<(Moment, usize), Item>,
    count: usize,
    has_cluster: bool,
}

impl<'a> Selector<'a> {
    pub fn new(source: Source, query: Query<'a>) -> Self {
        Self {
            source,
            query,
            clusters: BTreeMap::new(),
            active: BTreeSet::new(),
            version: None,
            notes: Notes::default(),
            items: BTreeMap::new(),
            count: 0,
            has_cluster: false,
        }
    }

    /// Handles the next event of the history.
    pub fn add(&mut self, entry: Entry) {
        if !self.query.concerns(&entry) {
            return;
        }
        self.has_cluster |= entry.cluster.is_some();
        match &entry.kind {
            Kind::DaemonStarted { .. } | Kind::DaemonStopped | Kind::UnplannedRestart(_) => {
                // Otherwise the incidents of the cluster tell of these.
                let is_note =
                    self.is_overview() || self.clusters.values().all(|it| it.0.is_empty());
                self.follow(&entry);
                if let Kind::DaemonStarted { version } = &entry.kind {
                    self.version = Some(version.clone());
                }
                if is_note {
                    let earlier = self.notes.on_restart(entry);
                    self.add_note(earlier);
                }
            }
            Kind::Gap(_) | Kind::Restored(_) => {
                self.follow(&entry);
                self.add_note(Some(entry));
            }
            Kind::ClientRejected { text } => {
                if self.notes.is_new_rejection(&entry, text) {
                    self.add_note(Some(entry));
                }
            }
            Kind::Backup | Kind::Command | Kind::Note => self.add_note(Some(entry)),
            Kind::ClusterGone | Kind::Minor => {}
            Kind::ServerConnected
            | Kind::ServerLost { .. }
            | Kind::PartitionChosen { .. }
            | Kind::VoteWithheld(_)
            | Kind::Health(_)
            | Kind::Unmonitored
            | Kind::Node(..) => self.follow(&entry),
        }
    }

    pub fn finish(mut self, now: Moment) -> Selection {
        let mut totals = Vec::new();
        for (cluster, mut tally) in take(&mut self.clusters).into_values() {
            cluster.finish(now, &mut tally);
            tally.close();
            self.add_incidents(tally.complete);
            let is_known = tally
                .window
                .until
                .is_none_or(|it| tally.totals.known_from_ms <= it);
            if is_known && !tally.totals.cluster.is_empty() {
                totals.push(tally.totals);
            }
        }
        let restart = take(&mut self.notes).finish();
        self.add_note(restart);
        let mut items: Vec<Item> = self.items.into_values().collect();
        items.sort_by_key(Item::began_at);
        Selection {
            has_older: items.len() < self.count,
            items,
            totals,
            has_cluster: self.has_cluster,
        }
    }

    /// Whether all clusters of an arbiter are wanted. A restart then takes one line, and only the
    /// clusters that have suffered from it get an account.
    fn is_overview(&self) -> bool {
        self.source == Source::Qnetd && self.query.cluster.is_none()
    }

    fn follow(&mut self, entry: &Entry) {
        let mut complete = Vec::new();
        let name = match (self.source, &entry.cluster) {
            (Source::Qnetd, Some(name)) => name,
            (Source::Qdevice, _) => "",
            (Source::Qnetd, None) => {
                self.active.retain(|name| {
                    self.clusters.get_mut(name).is_some_and(|(cluster, tally)| {
                        cluster.follow(entry, tally);
                        complete.append(&mut tally.complete);
                        !cluster.is_long_absent()
                    })
                });
                return self.add_incidents(complete);
            }
        };
        if !self.active.contains(name) {
            self.active.insert(name.to_owned());
            let (cluster, _) = self.clusters.entry(name.to_owned()).or_insert_with(|| {
                let window = self.query.window();
                let tally = Tally::new(entry.at_ms, window);
                (Cluster::new(self.source, window), tally)
            });
            cluster.version.clone_from(&self.version);
        }
        if let Some((cluster, tally)) = self.clusters.get_mut(name) {
            if let Some(name) = &entry.cluster {
                tally.totals.cluster.clone_from(name);
            }
            cluster.follow(entry, tally);
            complete.append(&mut tally.complete);
        }
        self.add_incidents(complete);
    }

    fn add_incidents(&mut self, incidents: Vec<Incident>) {
        for incident in incidents {
            if !(self.is_overview() && incident.is_harmless_restart()) {
                self.select(Item::Incident(Box::new(incident)));
            }
        }
    }

    fn add_note(&mut self, entry: Option<Entry>) {
        if let Some(entry) = entry {
            self.select(Item::Note(Box::new(entry)));
        }
    }

    fn select(&mut self, item: Item) {
        let end = item.ended_at();
        if !self.query.window().overlaps(item.began_at(), end) {
            return;
        }
        self.count += 1;
        // An incident without an end is always among the latest.
        let end = end.unwrap_or(Moment(u64::MAX));
        self.items.insert((end, self.count), item);
        if self.query.limit.is_some_and(|it| self.items.len() > it) {
            self.items.pop_first();
        }
    }
}
