//! Quorum status of all nodes over time, recorded by their watchers on one clock.

use crate::clock::Moment;
use crate::interrupt;
use crate::quorum_status::QuorumStatus;
use anyhow::{Result, bail};
use libqdevice::base::NodeId;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// History of status changes.
#[derive(Debug, Default)]
pub struct Votes {
    log: Mutex<Log>,
    changed: Condvar,
}

/// A status change of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Time of the check that found the new status.
    pub at: Moment,
    /// Time of the last check that found the old status. The change happened between `confirmed`
    /// and `at`.
    pub confirmed: Moment,
    /// Node that changed.
    pub node: NodeId,
    /// New status; `None` if corosync does not reply.
    pub quorum_status: Option<QuorumStatus>,
}

/// Quorum status of all nodes at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Present(BTreeMap<NodeId, QuorumStatus>);

#[derive(Debug, Default)]
struct Log {
    entries: Vec<Entry>,
    present: Present,
    excused: Vec<Range<Moment>>,
    /// Changes of [`Votes::set_short_rings`], in order.
    short_rings: Vec<(Moment, Duration)>,
}

/// Time for which a condition must hold to count as stable.
pub const STABLE_TIME: Duration = Duration::from_secs(1);

impl Votes {
    /// Records a change. Changes of different nodes may arrive a few milliseconds out of order.
    pub fn record(&self, entry: Entry) {
        let mut log = self.lock();
        log.present.apply(&entry);
        log.entries.push(entry);
        self.changed.notify_all();
    }

    /// Waits until a condition has held for [`STABLE_TIME`]. Returns the time at which it began to
    /// hold.
    pub fn settle(
        &self,
        goal: &str,
        timeout: Duration,
        holds: impl Fn(&Present) -> bool,
    ) -> Result<Moment> {
        let called = Moment::now();
        let end = called + timeout;
        let mut since = None;
        let mut log = self.lock();
        loop {
            let last = log.entries.last().map_or(called, |entry| entry.at);
            since = holds(&log.present).then(|| since.unwrap_or(last));
            let rest = since.map(|began| (began.max(called) + STABLE_TIME).left());
            if let (Some(began), Some(left)) = (since, rest) {
                if left.is_zero() {
                    return Ok(began);
                }
            } else if end.left().is_zero() {
                bail!(
                    "timed out after {timeout:?}: {goal}\nlast status:\n{}",
                    log.present
                );
            }
            let wait = rest.unwrap_or_else(|| end.left()).min(CHECK_INTERVAL);
            let (back, _) = self
                .changed
                .wait_timeout(log, wait)
                .unwrap_or_else(PoisonError::into_inner);
            log = back;
            interrupt::check()?;
        }
    }

    /// Waits for a change for at most `limit`.
    pub fn wait_for_change(&self, limit: Duration) {
        let log = self.lock();
        // The caller reads the status next, so it does not matter whether there was a change.
        let _ = self.changed.wait_timeout(log, limit);
    }

    /// Returns the time since which a condition has held on a node without interruption. `None` if
    /// it does not hold now.
    #[must_use]
    pub fn since(&self, node: u32, holds: impl Fn(&QuorumStatus) -> bool) -> Option<Moment> {
        let mut since = None;
        for entry in self
            .lock()
            .entries
            .iter()
            .filter(|e| e.node == NodeId(node))
        {
            let quorum_status = entry.quorum_status.clone().unwrap_or_default();
            since = holds(&quorum_status).then(|| since.unwrap_or(entry.at));
        }
        since
    }

    /// Returns the time of the last check that found a condition true on a node.
    #[must_use]
    pub fn last(&self, node: u32, holds: impl Fn(&QuorumStatus) -> bool) -> Option<Moment> {
        let log = self.lock();
        let entries = log.entries.iter().filter(|e| e.node == NodeId(node));
        let (mut held, mut last) = (false, None);
        for entry in entries {
            if held {
                last = Some(entry.confirmed);
            }
            held = entry.quorum_status.as_ref().is_some_and(&holds);
        }
        if held { Some(Moment::now()) } else { last }
    }

    /// Lets nodes claim quorum in a forming ring during the next `bound`, although another
    /// partition is in service.
    ///
    /// Only for the limits in docs/design/split-brain.md: votequorum waits for a device that is
    /// killed, hangs or waits for its lease.
    pub fn excuse_claims(&self, bound: Duration) {
        let now = Moment::now();
        self.lock().excused.push(now..now + bound);
    }

    /// Returns the periods of [`Self::excuse_claims`].
    #[must_use]
    pub fn excused(&self) -> Vec<Range<Moment>> {
        self.lock().excused.clone()
    }

    /// Notes that a node may form a short-lived ring at this interval from now on. Zero ends that.
    ///
    /// Such a ring can end before any device could poll, and the node then claims its old quorum
    /// until the next one.
    pub fn set_short_rings(&self, interval: Duration) {
        self.lock().short_rings.push((Moment::now(), interval));
    }

    /// Returns the interval that [`Self::set_short_rings`] had set at a time.
    #[must_use]
    pub fn short_rings_at(&self, time: Moment) -> Duration {
        let log = self.lock();
        let last = log.short_rings.iter().rfind(|(from, _)| *from <= time);
        last.map_or(Duration::ZERO, |(_, interval)| *interval)
    }

    /// Returns all recorded changes.
    #[must_use]
    pub fn entries(&self) -> Vec<Entry> {
        self.lock().entries.clone()
    }

    /// Returns the current status of all nodes.
    #[must_use]
    pub fn present(&self) -> Present {
        self.lock().present.clone()
    }

    /// Formats the changes, with times in milliseconds since `start`.
    #[must_use]
    pub fn describe(&self, start: Moment) -> String {
        let mut text = String::new();
        for entry in &self.lock().entries {
            let millis = entry.at.since(start).as_millis();
            let said = entry
                .quorum_status
                .as_ref()
                .map_or("no corosync".to_owned(), ToString::to_string);
            writeln!(text, "{millis:>7} ms  node {}  {said}", entry.node)
                .expect("a String takes everything");
        }
        text
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Interval at which a wait checks whether the test run was interrupted.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

impl Present {
    /// Returns the status of a node. Returns the default status if corosync is not running there.
    #[must_use]
    pub fn node(&self, id: u32) -> QuorumStatus {
        self.0.get(&NodeId(id)).cloned().unwrap_or_default()
    }

    /// Returns whether a condition holds on all these nodes.
    #[must_use]
    pub fn all(&self, nodes: &[u32], holds: impl Fn(&QuorumStatus) -> bool) -> bool {
        nodes.iter().all(|&id| holds(&self.node(id)))
    }

    /// Returns the nodes that run corosync, with their status.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &QuorumStatus)> {
        self.0
            .iter()
            .map(|(&id, quorum_status)| (id, quorum_status))
    }

    /// Applies a change.
    pub fn apply(&mut self, entry: &Entry) {
        match &entry.quorum_status {
            Some(quorum_status) => self.0.insert(entry.node, quorum_status.clone()),
            None => self.0.remove(&entry.node),
        };
    }
}

impl std::fmt::Display for Present {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (id, quorum_status) in &self.0 {
            writeln!(f, "  node {id}: {quorum_status}")?;
        }
        Ok(())
    }
}
