//! Tells a clean shutdown of another node from its failure, by the process group of corosync.
//!
//! At a shutdown, `corosync-qdevice` ends while its node is still a member. The C program is not in
//! the group, so the departure of its node stays unknown.

use super::urgency::{Departure, SETTLING};
use libqdevice::base::{Millis, NodeId, Time};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default)]
pub(super) struct Peers {
    daemons: BTreeMap<NodeId, Daemon>,
    /// Nodes that are not members, and since when.
    absent: BTreeMap<NodeId, Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Daemon {
    RunningSince(Time),
    EndedAt(Time),
    /// It has left the group together with its node.
    Vanished,
}

impl Peers {
    /// Handles new members of the group. There are none if this daemon has lost the group.
    pub(super) fn on_group(&mut self, now: Time, members: &BTreeSet<NodeId>) {
        if members.is_empty() {
            self.daemons.clear();
        }
        for (node, daemon) in &mut self.daemons {
            if matches!(daemon, Daemon::RunningSince(_)) && !members.contains(node) {
                *daemon = Daemon::Vanished;
            }
        }
        for node in members {
            if !self.is_running(*node) {
                self.daemons.insert(*node, Daemon::RunningSince(now));
            }
        }
    }

    pub(super) fn on_daemon_ended(&mut self, now: Time, node: NodeId) {
        self.daemons.insert(node, Daemon::EndedAt(now));
    }

    pub(super) fn set_absent(&mut self, now: Time, absent: &[NodeId]) {
        let before = std::mem::take(&mut self.absent);
        for node in before.keys() {
            // The last departure says nothing about the next one.
            if !absent.contains(node) && !self.is_running(*node) {
                self.daemons.remove(node);
            }
        }
        let since = |node: &NodeId| (*node, before.get(node).copied().unwrap_or(now));
        self.absent = absent.iter().map(since).collect();
    }

    /// Returns how an absent node has left.
    pub(super) fn departure(&self, node: NodeId) -> Departure {
        match (self.daemons.get(&node), self.absent.get(&node)) {
            (Some(Daemon::EndedAt(end)), Some(left)) if *left <= end.after(SHUTDOWN) => {
                Departure::Clean
            }
            (Some(Daemon::RunningSince(since)), Some(left)) if since < left => Departure::Silent,
            (Some(Daemon::Vanished), _) => Departure::Silent,
            (Some(Daemon::EndedAt(_) | Daemon::RunningSince(_)) | None, _) => Departure::Unknown,
        }
    }

    pub(super) fn has_ended(&self, node: NodeId) -> bool {
        matches!(self.daemons.get(&node), Some(Daemon::EndedAt(_)))
    }

    /// Whether the daemon of a node runs, and has had the time to connect to its arbiter by `at`.
    pub(super) fn is_established(&self, node: NodeId, at: Time) -> bool {
        matches!(self.daemons.get(&node), Some(Daemon::RunningSince(since)) if since.after(SETTLING) <= at)
    }

    fn is_running(&self, node: NodeId) -> bool {
        matches!(self.daemons.get(&node), Some(Daemon::RunningSince(_)))
    }
}

/// The words for a clean shutdown. A split right after the end of the daemon looks the same.
pub(super) const STOPPED_AND_LEFT: &str = "stopped corosync-qdevice and left the cluster";

/// Longest time from the end of `corosync-qdevice` to the end of corosync in one shutdown.
pub(super) const SHUTDOWN: Millis = Millis(15_000);
