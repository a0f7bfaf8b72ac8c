//! Finds the latest incidents and events, without parsing more of the file than they need.
//!
//! The search reads backwards, and keeps a limited number of lines of a limited number of clusters.
//! If the result could depend on a line that it has left out, it starts again with higher limits.

use super::backward;
use super::file::HistoryFile;
use super::line::{self, DAMAGED, REJECTED};
use super::stamp::{Correction, Stamp};
use libqdevice::base::text_version;
use libqdevice::report::Moment;
use memchr::memmem::Finder;
use qdevice_health::incidents::{self, Entry, Item};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;

/// The part of a history that is wanted.
#[derive(Debug, Clone, Copy, Default)]
pub struct Query<'a> {
    /// Name of a cluster, escaped as in the log. The daemon's own events concern every cluster.
    pub cluster: Option<&'a str>,
    pub since: Option<Moment>,
    pub until: Option<Moment>,
    /// The number of the latest items, and of the latest events.
    pub limit: Option<usize>,
}

/// The result of a query. Both lists are oldest first.
#[derive(Debug, Default)]
pub struct Excerpt {
    pub items: Vec<Item>,
    /// Each is a JSON object.
    pub events: Vec<String>,
    /// Whether the limit has left out older items, or events from which they may follow.
    pub has_older: bool,
    /// Whether the file may have any event of the wanted cluster.
    pub has_cluster: bool,
}

impl HistoryFile {
    /// Returns the incidents that overlap the wanted time, and the events within it.
    pub fn search(&self, query: Query<'_>) -> io::Result<Excerpt> {
        self.search_at(query, Stamp::now())
    }

    pub(super) fn search_at(&self, query: Query<'_>, now: Stamp) -> io::Result<Excerpt> {
        let file = File::open(&self.path)?;
        line::check_file(&file)?;
        let limit = query.limit.unwrap_or(usize::MAX);
        let mut depth = query
            .limit
            .unwrap_or(0)
            .saturating_add(4)
            .saturating_mul(LINES_PER_ITEM);
        let mut width = limit.saturating_add(4);
        loop {
            let mut scan = Scan::new(query, depth, width, now);
            backward::lines(&file, |line| scan.visit(line))?;
            scan.end_damage(None);
            let entries = scan.lines.iter().rev().filter_map(|(_, line)| entry(line));
            let mut items = incidents::derive(self.source, entries, now.at_ms);
            items.sort_by_key(Item::changed_at);
            let horizon = scan.horizon(&items);
            let is_cut = horizon.is_some() && horizon >= query.since;
            let is_complete = |item: &Item| !is_cut || Some(item.changed_at()) > horizon;
            items.retain(|item| query.overlaps(item) && is_complete(item));
            if !is_cut || items.len() >= limit {
                return Ok(scan.into_excerpt(items, is_cut));
            }
            (depth, width) = (depth.saturating_mul(4), width.saturating_mul(4));
        }
    }
}

impl Query<'_> {
    fn contains(&self, at: Moment) -> bool {
        Some(at) >= self.since && self.until.is_none_or(|until| at <= until)
    }

    fn overlaps(&self, item: &Item) -> bool {
        let is_ongoing = matches!(item, Item::Incident(it) if it.ended_at().is_none());
        (is_ongoing || Some(item.changed_at()) >= self.since)
            && self.until.is_none_or(|until| item.began_at() <= until)
    }
}

/// Parses a line. One that has fields of other types than this release expects is left out.
fn entry(line: &str) -> Option<Entry> {
    serde_json::from_str(line).ok()
}

/// One pass through the file.
struct Scan<'a> {
    query: Query<'a>,
    /// Maximum number of lines that each stream may count.
    depth: usize,
    /// Maximum number of clusters.
    width: usize,
    finder: Finder<'static>,
    correction: Correction,
    /// The kept lines with their times, newest first.
    lines: Vec<(Moment, String)>,
    clusters: BTreeMap<String, Stream>,
    /// The number of these that have reached the depth.
    full_clusters: usize,
    daemon: Stream,
    rejections: Stream,
    /// The time of the newest line whose cluster has exceeded the width.
    crowded_at: Option<Moment>,
    has_cluster: bool,
    /// Whether the line that was read last is damaged.
    is_damaged: bool,
}

/// The lines of a cluster or of another origin.
#[derive(Debug, Default)]
struct Stream {
    counted: usize,
    /// The time of the oldest kept line, once the stream has reached the depth.
    cut_at: Option<Moment>,
}

/// A name that is borrowed from its line unless it has escape sequences.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Scan<'a> {
    fn new(query: Query<'a>, depth: usize, width: usize, now: Stamp) -> Self {
        Self {
            query,
            depth,
            width: if query.cluster.is_some() { 1 } else { width },
            finder: Finder::new(CLUSTER_KEY),
            correction: Correction::new(now),
            lines: Vec::new(),
            clusters: BTreeMap::new(),
            full_clusters: 0,
            daemon: Stream::default(),
            rejections: Stream::default(),
            crowded_at: None,
            has_cluster: false,
            is_damaged: false,
        }
    }

    fn visit(&mut self, line: &[u8]) -> ControlFlow<()> {
        let cluster = self.cluster_of(line);
        let cluster = cluster.as_ref().map(|name| &*name.0);
        if self.may_keep(cluster, line) {
            match (serde_json::from_slice(line), std::str::from_utf8(line)) {
                (Ok(stamp), Ok(text)) => self.keep(cluster, stamp, text),
                _ => self.is_damaged |= text_version(line).is_none(),
            }
        }
        if self.daemon.cut_at.is_some() || self.full_clusters >= self.width {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Returns the cluster of a line without parsing the rest of it. Quotes within JSON strings are
    /// escaped, so nothing else can look like the key.
    fn cluster_of<'l>(&self, line: &'l [u8]) -> Option<Name<'l>> {
        let value = &line[self.finder.find(line)? + CLUSTER_KEY.len()..];
        Option::deserialize(&mut serde_json::Deserializer::from_slice(value)).ok()?
    }

    fn may_keep(&self, cluster: Option<&str>, line: &[u8]) -> bool {
        if let (Some(wanted), Some(own)) = (self.query.cluster, cluster) {
            if wanted != own {
                return false;
            }
        }
        if line::is_event(line, REJECTED) {
            let is_wanted = self.query.cluster.is_none() || cluster.is_some();
            return is_wanted && self.rejections.cut_at.is_none();
        }
        cluster.is_none_or(|name| match self.clusters.get(name) {
            Some(stream) => stream.cut_at.is_none(),
            None => self.crowded_at.is_none(),
        })
    }

    fn keep(&mut self, cluster: Option<&str>, stamp: Stamp, text: &str) {
        let at = self.correction.true_time(stamp);
        self.end_damage(Some(at));
        self.has_cluster |= cluster.is_some();
        let is_early = Some(at) < self.query.since;
        // Without a limit, only the lines that give the context of the first incident are counted.
        let counts = is_early || self.query.limit.is_some() && self.query.contains(at);
        let is_rejection = line::is_event(text.as_bytes(), REJECTED);
        let stream = match cluster {
            _ if is_rejection => &mut self.rejections,
            None => &mut self.daemon,
            Some(name) => {
                let is_new = !self.clusters.contains_key(name);
                if is_new && counts && self.clusters.len() >= self.width {
                    self.crowded_at = Some(at);
                    return;
                }
                self.clusters.entry(name.to_owned()).or_default()
            }
        };
        stream.counted += usize::from(counts);
        if stream.counted >= self.depth {
            stream.cut_at = Some(at);
            self.full_clusters += usize::from(cluster.is_some() && !is_rejection);
        }
        self.lines
            .push((at, line::with_time(text, stamp.at_ms, at)));
    }

    /// Adds one gap for the damaged lines that follow a line with this time.
    fn end_damage(&mut self, before: Option<Moment>) {
        if std::mem::take(&mut self.is_damaged) {
            let after = self.lines.last().map(|(at, _)| *at);
            let at = after.or(before).unwrap_or_default();
            let gap = line::gap_line(at, None, DAMAGED);
            self.lines.push((at, gap.trim_end().to_owned()));
        }
    }

    /// Returns the time up to which items may be missing or incomplete. `None` if no line that
    /// matters has been left out. `items` are ordered by their last change.
    fn horizon(&self, items: &[Item]) -> Option<Moment> {
        // The first incident after a cut may have begun before it.
        let mut first_ends = BTreeMap::new();
        for item in items {
            if let Item::Incident(incident) = item {
                // One that has not ended reaches into the wanted time, however old its last change.
                let end = match (incident.ended_at(), self.query.since) {
                    (None, Some(since)) => incident.changed_at.max(since),
                    _ => incident.changed_at,
                };
                first_ends.entry(incident.cluster.as_str()).or_insert(end);
            }
        }
        let mut horizon = self.crowded_at.max(self.daemon.cut_at);
        let is_stopped_early = self.daemon.cut_at.is_some() || self.full_clusters >= self.width;
        if is_stopped_early {
            horizon = horizon.max(self.lines.last().map(|(at, _)| *at));
        }
        for (name, stream) in &self.clusters {
            if let Some(cut_at) = stream.cut_at.or(self.daemon.cut_at) {
                let end = first_ends.get(name.as_str()).copied();
                horizon = horizon.max(Some(cut_at)).max(end);
            }
        }
        horizon
    }

    fn into_excerpt(self, mut items: Vec<Item>, is_cut: bool) -> Excerpt {
        let limit = self.query.limit.unwrap_or(usize::MAX);
        let has_older = is_cut || items.len() > limit;
        items.drain(..items.len().saturating_sub(limit));
        items.sort_by_key(Item::began_at);
        let wanted = self
            .lines
            .into_iter()
            .filter(|(at, _)| self.query.contains(*at));
        let mut events: Vec<String> = wanted.take(limit).map(|(_, line)| line).collect();
        events.reverse();
        Excerpt {
            items,
            events,
            has_older,
            has_cluster: self.has_cluster || self.daemon.cut_at.is_some(),
        }
    }
}

const CLUSTER_KEY: &[u8] = b"\"cluster\":";

/// Number of lines that is enough for most incidents of a small cluster.
const LINES_PER_ITEM: usize = 30;
