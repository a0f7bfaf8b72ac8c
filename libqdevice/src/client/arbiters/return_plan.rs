//! Returns a node's grants to the servers if they are too few for a majority.
//!
//! Without this, servers that have chosen different partitions could remain deadlocked indefinitely.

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
    /// Servers that were voting for this node when the return was last scheduled.
    backing: Vec<usize>,
    /// Servers to which the node has returned its grants. It reconnects to them once it can reach a majority of all servers.
    waiting: Vec<usize>,
}

impl ReturnPlan {
    /// Restarts the schedule, for example in a new ring.
    pub(in crate::client) const fn restart(&mut self, turn: &mut Turn<'_>) {
        self.since = turn.now;
        turn.timers.stop(Timer::ReturnVotes);
    }

    /// Restarts the schedule when a server grants its vote.
    ///
    /// All nodes of the partition receive the vote at the same time, which keeps their schedules aligned even if a restarted daemon does
    /// not know when the ring began.
    ///
    /// A return that is almost due is not postponed, because the server is then only repeating its vote after another
    /// member has returned it.
    pub(in crate::client) fn on_vote(&mut self, turn: &mut Turn<'_>) {
        if !turn
            .timers
            .is_expired(Timer::ReturnVotes, turn.now.after(TOLERANCE))
        {
            self.restart(turn);
        }
    }

    /// Schedules a return if the node cannot use its grants, unless one is already scheduled.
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
        // Wait longer if servers are unreachable, so that one that is merely restarting has time to come back.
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

    /// Returns all grants and disconnects from their servers when the scheduled time has come.
    ///
    /// If no majority of the servers is reachable, the node stays disconnected until one is, or for ten minutes. It reconnects promptly
    /// while `is_settled` is false, because the nodes need the servers' relays to complete their agreement.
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

/// Tolerance for clock drift and latency between nodes that have scheduled the same return.
const TOLERANCE: Millis = Millis(1_500);
/// Shortest time between two returns of votes, in milliseconds. The longest is twice as long.
const SHORT_INTERVAL: u32 = 10_000;
/// Shortest time between two returns while half of the servers or fewer are reachable.
const LONG_INTERVAL: u32 = 40_000;
