//! Finds the members of the ring whose device runs the C program, if no server of ours reports them.
//!
//! Our daemon joins the process group before its first poll, and votequorum calls a device alive for `timeout` after a poll. So
//! a device runs another program if it is alive twice, more than its `timeout` apart, and outside the group all that time.
//!
//! Without the token, this node hears neither that a device has expired, nor that a daemon has joined. So each reading waits
//! until corosync has delivered a new announcement of this node.

use crate::base::{Millis, NodeId, vote_times};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::event::Action;
use std::collections::BTreeSet;

/// Members of the ring from which this node hears nothing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outsiders {
    nodes: BTreeSet<NodeId>,
    /// The nodes whose device was alive at the last reading.
    alive: BTreeSet<NodeId>,
    /// Number of the last announcement before a reading became due.
    due_after: Option<u64>,
}

impl Outsiders {
    /// Watches these nodes. Any change of them begins anew. `announced` is the number of this node's last announcement.
    ///
    /// Returns whether the node must announce again, because a reading is due.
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

    /// Handles the delivery of this node's own announcement. `heartbeat` is the longest one of all nodes.
    pub(super) fn on_delivery(&mut self, number: u64, heartbeat: Millis, turn: &mut Turn<'_>) {
        if self.due_after.take_if(|last| number > *last).is_some() {
            let timeout = vote_times::killed(heartbeat).max(turn.local.config.timeout);
            let next = turn.now.after(timeout).after(MARGIN);
            turn.timers.set(Timer::Outsiders, next);
            turn.act(Action::ReadDevices);
        }
    }

    /// Handles a reading. Returns the nodes that run another program.
    pub(super) fn on_alive(&mut self, alive: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let alive_twice = &self.alive & alive;
        self.alive = &self.nodes & alive;
        alive_twice
    }
}

/// Time within which corosync has told all nodes of a change.
const MARGIN: Millis = Millis(2_000);
