//! An event as the history has stored it.

use libqdevice::base::{NodeId, NodeName, PastPeriod};
use libqdevice::report::Moment;
use serde::Deserialize;

/// The fields of a stored [`Event`](crate::events::Event) from which incidents are derived. Words
/// remain text, because another release may have written them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub at_ms: Moment,
    pub event: String,
    /// Name of the cluster, escaped as in the log.
    pub cluster: Option<String>,
    pub sentence: String,
    pub(super) node: Option<NodeId>,
    pub(super) node_name: Option<NodeName>,
    pub(super) new: String,
    pub(super) reason: Option<String>,
    pub(super) summary: String,
    pub(super) text: String,
    pub(super) membership: Vec<NodeId>,
    pub(super) nodes: Vec<NodeId>,
    pub(super) quorum: String,
    /// `None` if the daemon has stopped monitoring the cluster.
    pub(super) problems: Option<Vec<String>>,
    pub(super) lost_ago_ms: Option<u64>,
    pub(super) known_ago_ms: u64,
    pub(super) without_quorum: Vec<PastPeriod>,
}

impl Entry {
    pub(super) fn reason(&self) -> &str {
        self.reason.as_deref().unwrap_or_default()
    }

    /// Returns the moment that lies `millis` before the event.
    pub(super) const fn ago(&self, millis: u64) -> Moment {
        Moment(self.at_ms.0.saturating_sub(millis))
    }

    /// Returns the names of nodes that the event reveals. Those of a membership are stored only at
    /// the end of its sentence.
    pub(super) fn names(&self) -> Vec<(NodeId, NodeName)> {
        let mut names = Vec::new();
        if let Some((_, list)) = self.sentence.rsplit_once(" with nodes ") {
            if list.split(", ").count() == self.membership.len() {
                let labels = list.split(", ").map(|name| NodeName::new(name.as_bytes()));
                names.extend(self.membership.iter().copied().zip(labels));
            }
        }
        names.extend(self.node.zip(self.node_name.clone()));
        names
    }
}

/// Returns the milliseconds between two moments, or 0 if the clock has been set back in between.
pub(super) const fn between(earlier: Moment, later: Moment) -> u64 {
    later.0.saturating_sub(earlier.0)
}
