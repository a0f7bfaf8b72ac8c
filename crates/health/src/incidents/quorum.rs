//! The times without quorum, and the times about which the daemon knows nothing.

use super::entry::{Entry, between};
use super::incident::Period;
use libqdevice::base::NodeId;
use libqdevice::report::Moment;
use std::collections::BTreeMap;
use std::mem::take;

/// Time for which a node may lack quorum when the daemon first sees it, before that is an outage.
/// Every node starts without quorum, and its report of the quorum can follow that of its
/// membership.
pub const START_MS: u64 = 3_000;

/// Difference between the arbiter's time of an event and the time that a node states for it.
const TRANSIT_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Quorum {
    nodes: BTreeMap<NodeId, Node>,
    outages: Vec<Period>,
    unknown: Vec<Period>,
}

/// The periods of a node that later events can still change.
#[derive(Debug, Default)]
struct Node {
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

impl Quorum {
    pub(super) fn has_outage(&self) -> bool {
        self.nodes.values().any(|node| node.open.is_some())
    }

    /// Handles the first report of a node. It has no quorum until it says otherwise.
    pub(super) fn on_sight(&mut self, id: NodeId, at: Moment) {
        let node = self.nodes.entry(id).or_default();
        if let Some(unknown) = &mut node.unknown {
            unknown.until_ms.get_or_insert(at);
        }
        node.open.get_or_insert(open(id, at, false));
    }

    pub(super) fn on_loss(&mut self, id: NodeId, at: Moment) {
        let node = self.nodes.entry(id).or_default();
        node.open.get_or_insert(open(id, at, true));
    }

    pub(super) fn on_quorum(&mut self, id: NodeId, at: Moment) {
        let node = self.nodes.entry(id).or_default();
        if let Some(outage) = node.open.take() {
            if !is_start(&outage, at) {
                node.regained_at = at;
            }
            let until_ms = Some(at);
            self.outages.push(Period { until_ms, ..outage });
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
        let node = self.nodes.entry(unknown.node).or_default();
        // After a crash, the outage may have lasted much longer than until the last event.
        let counts =
            |outage: &Period| !unknown.is_start_known || !is_start(outage, unknown.from_ms);
        if let Some(outage) = node.open.take().filter(counts) {
            self.outages.extend(node.cut_short.replace(Period {
                until_ms: Some(unknown.from_ms),
                is_end_known: false,
                ..outage
            }));
        }
        if node.unknown.is_none_or(|last| last.until_ms.is_some()) {
            self.unknown.extend(node.unknown.replace(unknown));
        }
    }

    /// Records that the daemon of this node was suspended at some time after its last event.
    pub(super) fn on_suspended(&mut self, id: NodeId, last_event_at: Moment, at: Moment) {
        self.unknown.push(Period {
            until_ms: Some(at),
            ..open(id, last_event_at, false)
        });
    }

    /// Handles the statement of a node about its time without a connection.
    pub(super) fn on_absence(&mut self, id: NodeId, entry: &Entry) {
        let node = self.nodes.entry(id).or_default();
        if entry
            .lost_ago_ms
            .is_some_and(|lost| lost <= entry.known_ago_ms)
        {
            node.unknown = None;
        } else if let Some(unknown) = &mut node.unknown {
            unknown.until_ms = Some(entry.ago(entry.known_ago_ms).max(unknown.from_ms));
        }
        for stated in &entry.without_quorum {
            // An earlier start is that of the node's daemon, or the arbiter has seen it.
            let is_start_known = stated.began_ago_ms < entry.known_ago_ms;
            let outage = Period {
                until_ms: stated.ended_ago_ms.map(|millis| entry.ago(millis)),
                ..open(id, entry.ago(stated.began_ago_ms), is_start_known)
            };
            self.outages.extend(node.add_stated(outage));
        }
    }

    /// Ends the open periods of a node that is no longer expected.
    pub(super) fn forget(&mut self, id: NodeId, at: Moment) {
        self.on_lost_sight(id, at);
        if let Some(node) = self.nodes.remove(&id) {
            self.outages.extend(node.cut_short);
        }
    }

    /// Returns the outages and the unknown times of an incident, and starts the next one.
    pub(super) fn take(&mut self) -> (Vec<Period>, Vec<Period>) {
        let (mut outages, mut unknown) = (take(&mut self.outages), take(&mut self.unknown));
        for node in self.nodes.values_mut() {
            outages.extend(node.cut_short.take().into_iter().chain(node.open.take()));
            unknown.extend(node.unknown.take());
        }
        outages.retain(|it| !it.is_end_known || it.until_ms.is_none_or(|end| !is_start(it, end)));
        outages.sort_by_key(|period| (period.from_ms, period.node));
        unknown.sort_by_key(|period| (period.from_ms, period.node));
        (outages, unknown)
    }
}

impl Node {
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
