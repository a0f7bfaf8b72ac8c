//! When a node gives its votes back to the servers, because too few servers back it.
//!
//! Otherwise servers that back different partitions would never agree again.

use super::servers::Servers;
use crate::base::{Millis, Quorate, SplitMix64, Time};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::guard::Quorum;

/// Schedules when a node gives its votes back.
///
/// The times depend on the ring id, and on when a server last gave the partition its vote. So all nodes of a partition
/// give their votes back together, but different partitions do not.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct ReturnPlan {
    /// When corosync reported the ring, or a server last gave its vote.
    since: Time,
    /// Servers that backed the node when it was last planned.
    backing: Vec<usize>,
    /// Servers that have got their votes back. The node connects again when it can reach more than half of all servers.
    waiting: Vec<usize>,
}

impl ReturnPlan {
    /// Starts anew, for a new ring.
    pub(in crate::client) const fn restart(&mut self, turn: &mut Turn<'_>) {
        self.since = turn.now;
        turn.timers.stop(Timer::ReturnVotes);
    }

    /// Plans the return anew, because a server has given its vote.
    ///
    /// It tells all nodes of the partition at the same time. A node whose qdevice was restarted does not know since when
    /// the ring exists, and would otherwise always give its votes back at another time.
    ///
    /// A return that is due soon stays: the server repeats its vote because the first node has just given it back.
    pub(in crate::client) fn on_vote(&mut self, turn: &mut Turn<'_>) {
        if !turn
            .timers
            .is_expired(Timer::ReturnVotes, turn.now.after(SAME_TIME))
        {
            self.restart(turn);
        }
    }

    /// Plans the return if the node has no use for its votes. An earlier time is kept.
    pub(in crate::client) fn update(
        &mut self,
        quorum: &Quorum,
        servers: &mut Servers,
        turn: &mut Turn<'_>,
    ) {
        let now = turn.now;
        let membership = &turn.local.membership;
        if quorum.suffice(|server| servers[server].is_running() || self.waiting.contains(&server)) {
            for server in self.waiting.drain(..) {
                servers[server].connect_soon(now);
            }
        }
        let polls = turn.guard.polls();
        let has_withdrawn = !polls.is_due() && polls.cast_at().is_none();
        if !has_withdrawn
            || membership.quorate == Quorate::Yes
            || quorum.suffice(|server| turn.is_backed_by(server))
        {
            return turn.timers.stop(Timer::ReturnVotes);
        }
        let backing: Vec<usize> = (0..servers.len())
            .filter(|server| turn.is_backed_by(*server) && quorum.counts(&[*server]))
            .collect();
        let is_planned = turn.timers.is_running(Timer::ReturnVotes);
        // A server has withdrawn its vote, perhaps because another node of the partition has returned it.
        if is_planned && !self.backing.iter().all(|server| backing.contains(server)) {
            return turn.timers.set(Timer::ReturnVotes, now.after(Millis(1)));
        }
        self.backing = backing;
        if is_planned || self.backing.is_empty() {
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
        turn.timers.set(Timer::ReturnVotes, at);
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
        if !turn.timers.take_expired(Timer::ReturnVotes, turn.now) {
            return;
        }
        let waits = is_settled && !quorum.suffice(|server| servers[server].is_running());
        let retry_at = turn.now.after(Millis(if waits { 600_000 } else { 3_000 }));
        servers.each(turn, |link, turn| {
            let server = turn.server;
            if quorum.counts(&[server])
                && (turn.is_backed_by(server) || self.backing.contains(&server))
            {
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
