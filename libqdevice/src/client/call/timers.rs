//! The timers of the node's policy.
//!
//! The guard derives its deadlines from its leases, so no policy can stop them. A connection has
//! the deadline of its phase.

use crate::base::Time;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum Timer {
    /// When to poll votequorum again.
    Poll,
    /// When the first result of the heuristics is overdue.
    FirstHeuristics,
    /// When to start the next regular run of the heuristics.
    RegularHeuristics,
    /// When to give the votes back, because too few servers back the node.
    ReturnVotes,
    /// When to tell the servers that the node reaches too few of them, or enough again.
    Reach,
    /// When a forced vote begins.
    Force,
    /// When to end votequorum's wait for all nodes.
    CancelWait,
    /// When a take-over is due.
    TakeOver,
    /// When to announce again, or to try again to store the agreement.
    Announce,
    /// When to read the devices of the other nodes, during the wait after `join`.
    Joining,
    /// When to read the devices of the members from which this node hears nothing.
    Outsiders,
}

const TIMERS: usize = Timer::Outsiders as usize + 1;

/// The time of each [`Timer`] that runs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Timers([Option<Time>; TIMERS]);

impl Timers {
    pub(in crate::client) const fn get(&self, timer: Timer) -> Option<Time> {
        self.0[timer as usize]
    }

    pub(in crate::client) const fn is_running(&self, timer: Timer) -> bool {
        self.get(timer).is_some()
    }

    pub(in crate::client) const fn set(&mut self, timer: Timer, at: Time) {
        self.0[timer as usize] = Some(at);
    }

    pub(in crate::client) const fn stop(&mut self, timer: Timer) {
        self.0[timer as usize] = None;
    }

    pub(in crate::client) fn is_expired(&self, timer: Timer, now: Time) -> bool {
        self.get(timer).is_some_and(|at| at <= now)
    }

    /// Stops a timer if it has expired. Returns whether it has.
    pub(in crate::client) fn take_expired(&mut self, timer: Timer, now: Time) -> bool {
        self.0[timer as usize].take_if(|at| *at <= now).is_some()
    }

    pub(in crate::client) fn next_deadline(&self) -> Option<Time> {
        self.0.iter().flatten().min().copied()
    }
}
