//! Detects ring members that run the C daemon, when none of our servers is available to report
//! them.
//!
//! Our daemon joins the process group before its first poll, and votequorum reports a device as
//! alive for `timeout` after each poll. A device must therefore belong to another program if it is
//! alive in two queries more than `timeout` apart without ever joining the group.
//!
//! While the token is lost, this node learns neither of expired devices nor of new group members.
//! Before each query, it therefore sends an announcement and waits for corosync to deliver it.

use crate::base::{Millis, NodeId, vote_times};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::event::Action;
use std::collections::BTreeSet;

/// Ring members from which this node receives no announcements.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outsiders {
    nodes: BTreeSet<NodeId>,
    /// Nodes whose device was alive in the last query.
    alive: BTreeSet<NodeId>,
    /// Number of this node's latest announcement when a query of votequorum became due. The query
    /// waits until corosync delivers a later announcement.
    due_after: Option<u64>,
}

impl Outsiders {
    /// Sets the nodes to watch, and restarts the detection if the set has changed. `announced` is
    /// the number of this node's last announcement.
    ///
    /// Returns `true` if it is time to query votequorum. The caller must then send a new
    /// announcement, whose delivery triggers the query.
    pub(super) fn watch(
        &mut self,
        nodes: BTreeSet<NodeId>,
        announced: u64,
        turn: &mut Turn<'_>,
    ) -> bool {
        if nodes != self.nodes {
            if nodes.is_empty() {
                turn.timers.stop(Timer::Outsiders);
            } else {
                turn.timers.set(Timer::Outsiders, turn.now.after(MARGIN));
            }
            *self = Self {
                nodes,
                ..Self::default()
            };
        }
        let is_due = turn.timers.take_expired(Timer::Outsiders, turn.now);
        if is_due {
            self.due_after = Some(announced);
        }
        is_due
    }

    /// Handles the delivery of this node's own announcement. `heartbeat` is the longest heartbeat
    /// in the cluster.
    pub(super) fn on_delivery(&mut self, number: u64, heartbeat: Millis, turn: &mut Turn<'_>) {
        if self.due_after.take_if(|last| number > *last).is_some() {
            let timeout = vote_times::killed(heartbeat).max(turn.local.config.timeout);
            let next = turn.now.after(timeout).after(MARGIN);
            turn.timers.set(Timer::Outsiders, next);
            turn.act(Action::ReadDevices);
        }
    }

    /// Records which devices votequorum reports as alive, and returns the nodes that must be
    /// running a different qdevice program.
    ///
    /// Our daemon would have joined the process group. A watched node is therefore returned if its
    /// device is alive in two consecutive queries.
    pub(super) fn on_alive(&mut self, alive: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let alive_twice = &self.alive & alive;
        self.alive = &self.nodes & alive;
        alive_twice
    }
}

/// Time allowed for corosync to propagate a change to all nodes.
const MARGIN: Millis = Millis(2_000);
