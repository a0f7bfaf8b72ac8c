//! The times at which no node is known to have had quorum.

use super::entry::between;
use super::incident::{Blackout, Period};
use libqdevice::base::NodeId;
use libqdevice::report::Moment;
use std::collections::BTreeMap;

/// The time for which the totals are wanted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Window {
    pub(super) since: Option<Moment>,
    pub(super) until: Option<Moment>,
}

impl Window {
    /// Whether a time is at least partly inside. `until` is `None` if it has not ended.
    pub(super) fn overlaps(self, from: Moment, until: Option<Moment>) -> bool {
        until.is_none_or(|until| Some(until) >= self.since)
            && self.until.is_none_or(|end| from <= end)
    }

    fn length_of(self, from: Moment, until: Moment) -> u64 {
        let from = self.since.map_or(from, |since| since.max(from));
        between(from, self.until.map_or(until, |end| end.min(until)))
    }
}

/// The lengths of blackouts within the window, in milliseconds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Downtime {
    /// Some nodes have reported, and none of them had quorum.
    pub(super) without_quorum: u64,
    /// No node has reported.
    pub(super) unknown: u64,
}

/// The blackouts of an incident so far.
#[derive(Debug, Default)]
pub(super) struct Blackouts {
    pub(super) list: Vec<Blackout>,
    pub(super) downtime: Downtime,
    /// The time up to which both are complete.
    settled_until: Moment,
}

/// The knowledge from which blackouts follow.
pub(super) struct Knowledge {
    pub(super) outages: Vec<Period>,
    pub(super) unknown: Vec<Period>,
    /// The first event of each node. From then on, it has quorum outside its periods.
    pub(super) first_seen: Vec<(NodeId, Moment)>,
    /// The number of nodes, including those that have never reported.
    pub(super) cluster_size: usize,
}

#[derive(Clone, Copy)]
enum Edge {
    Seen,
    Outage(i32),
    Unknown(i32),
}

/// The state of a node at one moment. Periods can overlap, so they are counted.
#[derive(Default)]
struct State {
    is_seen: bool,
    outages: i32,
    unknown: i32,
}

impl Blackouts {
    /// Adds the blackouts up to `end`. Later knowledge about that time is ignored.
    pub(super) fn settle(&mut self, knowledge: &Knowledge, end: Moment, window: Window) {
        let edges = knowledge.edges();
        let mut states: BTreeMap<NodeId, State> = BTreeMap::new();
        for (index, (at, node, edge)) in edges.iter().enumerate() {
            let state = states.entry(*node).or_default();
            match edge {
                Edge::Seen => state.is_seen = true,
                Edge::Outage(change) => state.outages += change,
                Edge::Unknown(change) => state.unknown += change,
            }
            let from = self.settled_until.max(*at);
            let until = edges.get(index + 1).map_or(end, |next| next.0.min(end));
            let has_quorum = |it: &State| it.is_seen && it.outages <= 0 && it.unknown <= 0;
            if from >= until || states.values().any(has_quorum) {
                continue;
            }
            let inquorate = states.values().filter(|it| it.outages > 0).count();
            if inquorate > 0 {
                self.downtime.without_quorum += window.length_of(from, until);
            } else if states.values().any(|it| it.unknown > 0) {
                self.downtime.unknown += window.length_of(from, until);
            } else {
                continue;
            }
            let is_undated = |it: &Period| it.from_ms == from && !it.is_start_known;
            self.extend(Blackout {
                from,
                until: Some(until),
                is_certain: inquorate >= knowledge.cluster_size,
                is_start_known: inquorate > 0 || !knowledge.unknown.iter().any(is_undated),
            });
        }
        self.settled_until = self.settled_until.max(end);
    }

    fn extend(&mut self, next: Blackout) {
        match self.list.last_mut() {
            Some(last) if last.until == Some(next.from) => {
                last.until = next.until;
                last.is_certain &= next.is_certain;
            }
            Some(_) | None => self.list.push(next),
        }
    }
}

impl Knowledge {
    /// Returns the changes of the nodes, oldest first.
    fn edges(&self) -> Vec<(Moment, NodeId, Edge)> {
        let seen = self.first_seen.iter();
        let mut edges: Vec<_> = seen.map(|(id, at)| (*at, *id, Edge::Seen)).collect();
        let mut add = |periods: &[Period], edge: fn(i32) -> Edge| {
            for period in periods {
                edges.push((period.from_ms, period.node, edge(1)));
                let end = period.until_ms.map(|until| until.max(period.from_ms));
                edges.extend(end.map(|end| (end, period.node, edge(-1))));
            }
        };
        add(&self.outages, Edge::Outage);
        add(&self.unknown, Edge::Unknown);
        edges.sort_by_key(|(at, ..)| *at);
        edges
    }
}
