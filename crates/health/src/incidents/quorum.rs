//! The times without quorum, and the times about which the daemon knows nothing.

use super::blackouts::{Blackouts, Knowledge, Window};
use super::entry::{before, between};
use super::incident::{LONGEST_LIST, Omitted, Period, shorten, shorten_outages};
use libqdevice::base::{Absence, NodeId};
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// Time for which a node may lack quorum when the daemon first sees it, before that is an outage.
/// Every node starts without quorum, and its report of the quorum can follow that of its
/// membership.
pub const START_MS: u64 = 3_000;

/// Difference between the arbiter's time of an event and the time that a node states for it.
const TRANSIT_MS: u64 = 1_000;

/// Time for which corosync can restore a withdrawn vote, until the daemon corrects that.
const FLICKER_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct Quorum {
    window: Window,
    nodes: BTreeMap<NodeId, Node>,
    past: Periods,
}

/// The periods of an incident that no later event can change.
#[derive(Debug, Default)]
pub(super) struct Periods {
    pub(super) outages: Vec<Period>,
    pub(super) unknown: Vec<Period>,
    pub(super) blackouts: Blackouts,
    pub(super) omitted: Omitted,
    /// The nodes that have any period, including omitted ones.
    affected: BTreeSet<NodeId>,
}

/// The periods of a node that later events can still change.
#[derive(Debug, Default)]
struct Node {
    first_seen: Moment,
    open: Option<Period>,
    /// The outage during which the daemon lost sight of the node.
    cut_short: Option<Period>,
    /// The latest time out of sight.
    unknown: Option<Period>,
    /// End of the last outage that the daemon has seen end.
    regained_at: Moment,
}

const fn open(node: NodeId, from_ms: Moment, is_start_known: bool) -> Period {
    Period {
        node,
        from_ms,
        until_ms: None,
        is_start_known,
        is_end_known: true,
    }
}

/// Whether a time without quorum that ends at this moment is only part of a node's start.
const fn is_start(outage: &Period, until: Moment) -> bool {
    !outage.is_start_known && between(outage.from_ms, until) < START_MS
}

/// Whether an outage is more than part of a node's start.
fn is_worth_telling(outage: &Period) -> bool {
    !outage.is_end_known || outage.until_ms.is_none_or(|end| !is_start(outage, end))
}

/// Joins the sorted outages of a node if it was only quorate for a moment between them.
fn without_flickers(outages: Vec<Period>) -> Vec<Period> {
    let mut joined: Vec<Period> = Vec::new();
    for outage in outages {
        let is_continued = |last: &&mut Period| {
            let gap = last.until_ms.map(|until| between(until, outage.from_ms));
            last.is_end_known && gap.is_some_and(|gap| gap < FLICKER_MS)
        };
        let last = joined.iter_mut().rfind(|last| last.node == outage.node);
        match last.filter(is_continued) {
            // The time that a node states for an outage can precede the reports of its flicker.
            Some(last) if outage.until_ms.is_some() && outage.until_ms < last.until_ms => {}
            Some(last) => {
                (last.until_ms, last.is_end_known) = (outage.until_ms, outage.is_end_known);
            }
            None => joined.push(outage),
        }
    }
    joined
}

fn node_of(nodes: &mut BTreeMap<NodeId, Node>, id: NodeId, first_seen: Moment) -> &mut Node {
    nodes.entry(id).or_insert(Node {
        first_seen,
        ..Node::default()
    })
}

impl Quorum {
    pub(super) fn new(window: Window) -> Self {
        Self {
            window,
            ..Self::default()
        }
    }

    pub(super) fn has_outage(&self) -> bool {
        self.nodes.values().any(|node| node.open.is_some())
    }

    /// Handles the first report of a node. It has no quorum until it says otherwise.
    pub(super) fn on_sight(&mut self, id: NodeId, at: Moment) {
        let node = node_of(&mut self.nodes, id, at);
        if let Some(unknown) = &mut node.unknown {
            unknown.until_ms.get_or_insert(at);
        }
        node.open.get_or_insert(open(id, at, false));
    }

    pub(super) fn on_loss(&mut self, id: NodeId, at: Moment) {
        let node = node_of(&mut self.nodes, id, at);
        node.open.get_or_insert(open(id, at, true));
    }

    pub(super) fn on_quorum(&mut self, id: NodeId, at: Moment) {
        let node = node_of(&mut self.nodes, id, at);
        if let Some(outage) = node.open.take() {
            if !is_start(&outage, at) {
                node.regained_at = at;
            }
            let until_ms = Some(at);
            let ended = Period { until_ms, ..outage };
            node.cover_start(&ended);
            self.past.outages.push(ended);
        }
    }

    /// Handles the end of a connection or of this daemon, which was at this time.
    pub(super) fn on_lost_sight(&mut self, id: NodeId, at: Moment) {
        self.lose_sight(open(id, at, true));
    }

    /// Handles an end of this daemon at some time after its last event.
    pub(super) fn on_crash(&mut self, id: NodeId, last_event_at: Moment) {
        self.lose_sight(open(id, last_event_at, false));
    }

    fn lose_sight(&mut self, unknown: Period) {
        let node = node_of(&mut self.nodes, unknown.node, unknown.from_ms);
        // After a crash, the outage may have lasted much longer than until the last event.
        let counts =
            |outage: &Period| !unknown.is_start_known || !is_start(outage, unknown.from_ms);
        if let Some(outage) = node.open.take().filter(counts) {
            self.past.outages.extend(node.cut_short.replace(Period {
                until_ms: Some(unknown.from_ms),
                is_end_known: false,
                ..outage
            }));
        }
        if node.unknown.is_none_or(|last| last.until_ms.is_some()) {
            self.past.unknown.extend(node.unknown.replace(unknown));
        }
    }

    /// Records that the daemon of this node was suspended at some time after its last event.
    pub(super) fn on_suspended(&mut self, id: NodeId, last_event_at: Moment, at: Moment) {
        self.past.unknown.push(Period {
            until_ms: Some(at),
            ..open(id, last_event_at, false)
        });
    }

    /// Records that the events of this time are missing.
    pub(super) fn on_gap(&mut self, since: Moment, at: Moment) {
        for id in self.nodes.keys() {
            self.past.unknown.push(Period {
                until_ms: Some(at),
                ..open(*id, since, true)
            });
        }
    }

    /// Handles the statement of a node about its time without a connection.
    pub(super) fn on_absence(&mut self, id: NodeId, at: Moment, absence: &Absence) {
        let node = node_of(&mut self.nodes, id, at);
        let known_from = before(at, absence.known_ago_ms);
        let is_since_contact = absence
            .lost_ago_ms
            .is_some_and(|lost| lost <= absence.known_ago_ms);
        // A contact after the daemon's last event shows when it has crashed. A contact after a
        // known end is one that this history lacks, as after a restore.
        node.unknown.take_if(|unknown| {
            is_since_contact
                && (!unknown.is_start_known || between(unknown.from_ms, known_from) < TRANSIT_MS)
        });
        if let Some(unknown) = &mut node.unknown {
            unknown.until_ms = Some(known_from.max(unknown.from_ms));
        }
        for stated in &absence.without_quorum {
            // An earlier start is that of the node's daemon, or the arbiter has seen it.
            let is_start_known = stated.began_ago_ms < absence.known_ago_ms;
            let outage = Period {
                until_ms: stated.ended_ago_ms.map(|millis| before(at, millis)),
                ..open(id, before(at, stated.began_ago_ms), is_start_known)
            };
            if let Some(ended) = node.add_stated(outage) {
                node.cover_start(&ended);
                self.past.outages.push(ended);
            }
        }
    }

    /// Ends the open periods of nodes that are no longer expected.
    pub(super) fn forget(&mut self, ids: &[NodeId], at: Moment, cluster_size: usize) {
        self.settle(at, cluster_size);
        for id in ids {
            self.on_lost_sight(*id, at);
            if let Some(node) = self.nodes.remove(id) {
                self.past.outages.extend(node.cut_short);
            }
        }
    }

    /// Limits the memory of a long incident, without any effect on its downtime.
    pub(super) fn shorten(&mut self, cluster_size: usize) {
        if self.past.outages.len().max(self.past.unknown.len()) < LONGEST_LIST {
            return;
        }
        let periods = self.past.outages.iter().chain(&self.past.unknown);
        let end = periods.filter_map(|period| period.until_ms).max();
        self.settle(end.unwrap_or_default(), cluster_size);
        let past = &mut self.past;
        past.note_affected();
        past.omitted.outages += shorten_outages(&mut past.outages);
        past.omitted.unknown += shorten(&mut past.unknown, |_| 0);
        past.omitted.blackouts += shorten(&mut past.blackouts.list, |_| 0);
    }

    /// Finds the blackouts up to this time.
    fn settle(&mut self, end: Moment, cluster_size: usize) {
        self.past.outages.retain(is_worth_telling);
        let mut knowledge = Knowledge {
            outages: self.past.outages.clone(),
            unknown: self.past.unknown.clone(),
            first_seen: Vec::new(),
            cluster_size,
        };
        for (id, node) in &self.nodes {
            knowledge
                .outages
                .extend(node.cut_short.iter().chain(&node.open));
            knowledge.unknown.extend(node.unknown);
            knowledge.first_seen.push((*id, node.first_seen));
        }
        if !knowledge.outages.is_empty() || !knowledge.unknown.is_empty() {
            self.past.blackouts.settle(&knowledge, end, self.window);
        }
    }

    /// Returns the periods of an incident up to `now`, and starts the next one.
    pub(super) fn take(&mut self, now: Moment, cluster_size: usize) -> Periods {
        self.settle(now, cluster_size);
        let mut past = take(&mut self.past);
        for node in self.nodes.values_mut() {
            let outages = node.cut_short.take().into_iter().chain(node.open.take());
            past.outages.extend(outages);
            past.unknown.extend(node.unknown.take());
        }
        past.note_affected();
        past.outages
            .sort_by_key(|period| (period.from_ms, period.node));
        past.outages = without_flickers(past.outages);
        past.unknown
            .sort_by_key(|period| (period.from_ms, period.node));
        past
    }

    /// Returns the nodes that are known to have had quorum throughout an incident.
    pub(super) fn unaffected(&self, periods: &Periods, began_at: Moment) -> Vec<NodeId> {
        let is_unaffected =
            |id, node: &Node| node.first_seen <= began_at && !periods.affected.contains(id);
        let nodes = self
            .nodes
            .iter()
            .filter(|(id, node)| is_unaffected(*id, node));
        nodes.map(|(id, _)| *id).collect()
    }
}

impl Periods {
    fn note_affected(&mut self) {
        let periods = self.outages.iter().chain(&self.unknown);
        self.affected.extend(periods.map(|period| period.node));
    }
}

impl Node {
    /// Extends the time out of sight over a start without quorum. It does not count as an outage,
    /// so the node would otherwise seem to have had quorum during it.
    fn cover_start(&mut self, outage: &Period) {
        let Some(unknown) = &mut self.unknown else {
            return;
        };
        let is_adjacent = |until| between(until, outage.from_ms) < TRANSIT_MS;
        if !is_worth_telling(outage) && unknown.until_ms.is_some_and(is_adjacent) {
            unknown.until_ms = unknown.until_ms.max(outage.until_ms);
        }
    }

    /// Merges an outage that the node has stated with the parts of it that the arbiter has seen.
    /// Returns it if it is new and has ended.
    fn add_stated(&mut self, mut outage: Period) -> Option<Period> {
        let has_ended_by = |at| {
            let until = outage.until_ms;
            until.is_some_and(|until| between(at, until) < TRANSIT_MS)
        };
        if outage.from_ms < self.regained_at && has_ended_by(self.regained_at) {
            return None;
        }
        let is_same = |seen: &mut Period| {
            let until = seen.until_ms.unwrap_or(seen.from_ms);
            between(until, outage.from_ms) < TRANSIT_MS
                && outage.until_ms.is_none_or(|until| until >= seen.from_ms)
        };
        if let Some(seen) = self.cut_short.take_if(is_same) {
            if between(seen.from_ms, outage.from_ms) > 0 {
                (outage.from_ms, outage.is_start_known) = (seen.from_ms, seen.is_start_known);
            } else {
                outage.is_start_known |= seen.is_start_known;
            }
        }
        let Some(until) = outage.until_ms else {
            self.open = Some(outage);
            return None;
        };
        self.regained_at = until;
        Some(outage)
    }
}
