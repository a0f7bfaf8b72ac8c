//! Finds the members of the ring whose device runs the C program, if no server of ours reports them.
//!
//! Our daemon joins the process group before its first poll, and votequorum calls a device alive for `timeout` after a poll. So
//! a device runs another program if it is alive twice, more than `timeout` apart, and outside the group all that time.

use crate::base::{Millis, NodeId};
use crate::client::event::Action;
use crate::client::timers::Timer;
use crate::client::turn::Turn;
use std::collections::BTreeSet;

/// Members of the ring from which this node hears nothing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outsiders {
    nodes: BTreeSet<NodeId>,
    /// The nodes whose device was alive at the last reading.
    alive: BTreeSet<NodeId>,
}

impl Outsiders {
    /// Watches these nodes. Any change of them begins anew.
    pub(super) fn watch(&mut self, nodes: BTreeSet<NodeId>, turn: &mut Turn<'_>) {
        if nodes != self.nodes {
            if nodes.is_empty() {
                turn.timers.stop(Timer::Outsiders);
            } else {
                turn.timers.set(Timer::Outsiders, turn.now.after(MARGIN));
            }
            self.nodes = nodes;
            self.alive.clear();
        }
        if turn.timers.is_expired(Timer::Outsiders, turn.now) {
            let next = turn.now.after(turn.local.config.timeout).after(MARGIN);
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
