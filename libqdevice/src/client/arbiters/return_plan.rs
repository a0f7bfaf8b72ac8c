//! When a node gives its votes back to the servers, because too few servers back it.
//!
//! Otherwise servers that back different partitions would never agree again.

use super::quorum::Quorum;
use super::servers::Servers;
use crate::base::{Millis, Quorate, SplitMix64, Time};
use crate::client::turn::Turn;

/// Schedules when a node gives its votes back.
///
/// The times depend on the ring id, and on when a server last gave the partition its vote. So all nodes of a partition
/// give their votes back together, but different partitions do not.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct ReturnPlan {
    /// When corosync reported the ring, or a server last gave its vote.
    since: Time,
    /// Time at which the node gives its votes back. `None` while it can use them.
    at: Option<Time>,
    /// Servers that backed the node when it was last planned.
    backing: Vec<usize>,
    /// Servers that have got their votes back. The node connects again when it can reach more than half of all servers.
    waiting: Vec<usize>,
}

impl ReturnPlan {
    pub(in crate::client) const fn next_deadline(&self) -> Option<Time> {
        self.at
    }

    /// Starts anew, for a new ring.
    pub(in crate::client) const fn restart(&mut self, now: Time) {
        (self.since, self.at) = (now, None);
    }

    /// Plans the return anew, because a server has given its vote.
    ///
    /// It tells all nodes of the partition at the same time. A node whose qdevice was restarted does not know since when
    /// the ring exists, and would otherwise always give its votes back at another time.
    ///
    /// A return that is due soon stays: the server repeats its vote because the first node has just given it back.
    pub(in crate::client) fn on_vote(&mut self, now: Time) {
        if self.at.is_none_or(|at| at > now.after(SAME_TIME)) {
            self.restart(now);
        }
    }

    /// Plans the return if the node has no use for its votes. An earlier time is kept.
    ///
    /// `has_withdrawn`: whether the node has voted against in the current ring.
    pub(in crate::client) fn update(
        &mut self,
        has_withdrawn: bool,
        quorum: &Quorum,
        servers: &mut Servers,
        turn: &Turn<'_>,
    ) {
        let (now, membership) = (turn.now, &turn.local.membership);
        if quorum.suffice(|one| servers[one].is_running() || self.waiting.contains(&one)) {
            for server in self.waiting.drain(..) {
                servers[server].connect_soon(now);
            }
        }
        let is_backing = |server: usize| servers[server].is_backing() && quorum.counts(&[server]);
        if !has_withdrawn || membership.quorate == Quorate::Yes || quorum.suffice(is_backing) {
            self.at = None;
            return;
        }
        // A server has withdrawn its vote, perhaps because another node of the partition has returned it.
        if self.at.is_some() && !self.backing.iter().all(|server| is_backing(*server)) {
            self.at = Some(now.after(Millis(1)));
            return;
        }
        self.backing = (0..servers.len()).filter(|one| is_backing(*one)).collect();
        if self.at.is_some() || self.backing.is_empty() {
            return;
        }
        // Servers that are only restarted are back before that.
        let reaches_majority = quorum.suffice(|server| servers[server].is_running());
        let interval = if reaches_majority {
            SHORT_INTERVAL
        } else {
            LONG_INTERVAL
        };
        let ring = membership.ring();
        let mut random = SplitMix64::new(ring.seq.wrapping_mul(31) ^ u64::from(ring.node.0));
        let mut at = self.since;
        while at <= now.after(Millis(interval / 2)) {
            at = at.after(Millis(interval + random.below(interval)));
        }
        self.at = Some(at);
    }

    /// Gives all votes back to the servers and disconnects from them, if that is due.
    ///
    /// If half of the servers or fewer are reachable, connects again only when there are more, or after ten minutes. But the
    /// nodes need the servers to talk until their agreement `is_settled`.
    pub(in crate::client) fn on_timeout(
        &mut self,
        is_settled: bool,
        quorum: &Quorum,
        servers: &mut Servers,
        turn: &mut Turn<'_>,
    ) {
        if self.at.take_if(|at| *at <= turn.now).is_none() {
            return;
        }
        let waits = is_settled && !quorum.suffice(|server| servers[server].is_running());
        let retry_at = turn.now.after(Millis(if waits { 600_000 } else { 3_000 }));
        servers.each(turn, |link, turn| {
            let server = turn.server;
            if quorum.counts(&[server]) && (link.is_backing() || self.backing.contains(&server)) {
                link.return_vote(retry_at, turn);
                self.waiting.extend(waits.then_some(server));
            }
        });
    }
}

/// Largest difference between the nodes' times for the same return: the drift of their clocks, and latencies.
const SAME_TIME: Millis = Millis(1_500);
/// Shortest time between two returns of votes, in milliseconds. The longest is twice as long.
const SHORT_INTERVAL: u32 = 10_000;
/// Shortest time between two returns while half of the servers or fewer are reachable.
const LONG_INTERVAL: u32 = 40_000;
