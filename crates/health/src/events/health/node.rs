//! Health events of a node.

use super::message::{event, last_event, unstable_finding};
use super::node_view::{Link, NodeView};
use super::peers::Peers;
use super::tracker::{StoredProblems, Tracker};
use crate::Problem;
use crate::checks::Finding;
use crate::events::Event;
use crate::judgement::Diagnosis;
use libqdevice::base::{Change, NodeId, ServerLoss, Time};
use libqdevice::client::{Notice, Reason};
use libqdevice::report::{DeviceReport, HealthLevel};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// The open problems of a node.
#[derive(Debug, Clone, Default)]
pub struct NodeHealth {
    /// `None` until the first report.
    tracker: Option<Tracker>,
    peers: Peers,
    links: BTreeMap<String, Link>,
    was_quorate: bool,
    unstable: Option<Finding>,
    shut_down: Vec<NodeId>,
    stored: NodeProblems,
    is_changed: bool,
}

/// The open problems of a node, as its next start needs them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProblems {
    version: u64,
    cluster: String,
    node: NodeId,
    open: Option<StoredProblems>,
}

impl NodeProblems {
    /// Whether this node has stored the problems. A clone of a machine has the file of the
    /// original.
    pub fn is_of(&self, cluster: &str, node: NodeId) -> bool {
        self.cluster == cluster && self.node == node
    }
}

const VERSION: u64 = 1;

impl NodeHealth {
    /// Continues with the problems of the last process. Call it before the first report.
    pub fn restore(&mut self, stored: NodeProblems) {
        self.stored = stored;
    }

    /// Whether the open problems have changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        take(&mut self.is_changed)
    }

    /// Returns the open problems. `None` if neither a report nor a file has provided them yet.
    pub fn stored(&self) -> Option<NodeProblems> {
        (self.stored.version == VERSION).then(|| self.stored.clone())
    }

    /// Returns the absent nodes that have shut down cleanly.
    pub fn shut_down(&self) -> &[NodeId] {
        &self.shut_down
    }

    /// Returns since when the node has had the same problems. `None` before the first report.
    pub fn steady_since(&self) -> Option<Time> {
        self.tracker.as_ref().map(Tracker::steady_since)
    }

    /// Forgets the open problems, because the device is being removed. Returns the event that says
    /// so.
    pub(in crate::events) fn retire(&mut self) -> Event {
        self.stored.open = None;
        let level = Change {
            old: self.level(),
            new: HealthLevel::Ok,
        };
        self.tracker = None;
        let text = "The quorum device is being removed from this node, so its alarms are closed and no more will follow";
        last_event(level, "removed", text.to_owned())
    }

    /// Returns the warning about problems that keep returning.
    pub const fn unstable(&self) -> Option<&Finding> {
        self.unstable.as_ref()
    }

    /// Handles new members of the process group of the daemons.
    pub fn on_group(&mut self, now: Time, members: &BTreeSet<NodeId>) {
        self.peers.on_group(now, members);
    }

    /// Handles the end of the daemon on a node whose corosync still runs.
    pub fn on_daemon_ended(&mut self, now: Time, node: NodeId) {
        self.peers.on_daemon_ended(now, node);
    }

    /// Handles a notice of the link to `host`. Only the first failure of an outage shows how it has
    /// begun.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other notice begins or ends a connection"
    )]
    pub fn on_notice(&mut self, now: Time, host: &str, notice: &Notice) {
        let link = match notice {
            Notice::Connected { .. } => Link::UpSince(now),
            Notice::ConnectFailed(fault) => Link::Lost(fault.loss()),
            Notice::Ended(reason) | Notice::EndedAgain(reason) => match reason {
                Reason::TooFewServers | Reason::Joining | Reason::ConfiguredName(_) => Link::Left,
                _ => Link::Lost(reason.loss()),
            },
            _ => return,
        };
        let link = match (self.links.get(host), link) {
            (
                Some(Link::Lost(ServerLoss::Closed)),
                Link::Lost(ServerLoss::Unreachable | ServerLoss::ConnectTimeout),
            ) => Link::Stopped,
            (Some(Link::Lost(_) | Link::Stopped) | None, Link::Lost(_)) => return,
            _ => link,
        };
        self.links.insert(host.to_owned(), link);
    }

    pub(in crate::events) const fn level(&self) -> HealthLevel {
        match &self.tracker {
            Some(tracker) => tracker.level(),
            None => HealthLevel::Starting,
        }
    }

    pub(in crate::events) fn next_deadline(&self) -> Option<Time> {
        self.tracker.as_ref()?.next_deadline()
    }

    /// Returns the tracker, unless an all-clear would be true.
    pub(in crate::events) fn troubled(&self) -> Option<&Tracker> {
        self.tracker.as_ref().filter(|tracker| !tracker.is_clear())
    }

    /// Describes the open problems of the [tracker](Self::troubled) as they are now.
    pub(in crate::events) fn describe(
        &self,
        now: Time,
        tracker: &Tracker,
        report: &DeviceReport,
    ) -> Event {
        event(&tracker.summary(now), &self.view(report))
    }

    fn view<'a>(&'a self, report: &'a DeviceReport) -> NodeView<'a> {
        NodeView {
            report,
            diagnosis: Diagnosis::of(report, None),
            peers: &self.peers,
            links: &self.links,
            was_quorate: self.was_quorate,
        }
    }

    /// Handles the current report. Returns the event, if one is due.
    pub(in crate::events) fn update(&mut self, now: Time, report: &DeviceReport) -> Option<Event> {
        let is_first = self.tracker.is_none();
        let mut tracker = self.tracker.take().unwrap_or_else(|| {
            let is_own = self.stored.is_of(&report.cluster, report.node);
            let open = if is_own { &self.stored.open } else { &None };
            Tracker::new(now, open.clone())
        });
        self.peers.set_absent(now, &report.absent());
        let view = self.view(report);
        let problems = view.problems(now, &tracker);
        // Any event would now announce the return of a quorum that may be about to end.
        let must_wait = tracker.is_open(&Problem::NoQuorum)
            && view.is_quorum_outdated()
            && !report.ring_stalled;
        tracker.set_postponed(now, must_wait);
        let event = tracker
            .update(now, &problems)
            .map(|news| event(&news, &view));
        self.unstable = unstable_finding(&tracker.flapping(now), &view);
        let planned = problems.iter().filter(|(problem, _)| problem.is_planned());
        self.shut_down = planned.filter_map(|(problem, _)| problem.node()).collect();
        self.was_quorate = report.quorate;
        let open = tracker.stored();
        if is_first || open != self.stored.open {
            self.is_changed = true;
            self.stored = NodeProblems {
                version: VERSION,
                cluster: report.cluster.clone(),
                node: report.node,
                open,
            };
        }
        self.tracker = Some(tracker);
        event
    }
}
