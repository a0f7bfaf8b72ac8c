//! Releases a node's grants if it has too few for a majority, so that the servers can decide again.
//!
//! Without this, servers that have chosen different partitions could remain deadlocked
//! indefinitely.

use super::servers::Servers;
use crate::base::{Millis, Quorate, SplitMix64, Time};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::guard::Quorum;

/// Schedule for releasing a node's grants when it has too few for a majority.
///
/// The release times are derived from the ring id and from the time of the last grant. The nodes of
/// one partition share these values and therefore release their grants together, while other
/// partitions do so at different times.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct ReturnPlan {
    /// Start of the schedule, which is reset by each new ring or grant.
    since: Time,
    /// Servers that were voting for this node when the release was last scheduled.
    backing: Vec<usize>,
    /// Servers from which the node has disconnected after releasing their grants. The node
    /// reconnects once a majority of all servers is reachable.
    waiting: Vec<usize>,
}

impl ReturnPlan {
    /// Restarts the schedule, for example in a new ring.
    pub(in crate::client) const fn restart(&mut self, turn: &mut Turn<'_>) {
        self.since = turn.now;
        turn.timers.stop(Timer::ReturnVotes);
    }

    /// Restarts the schedule for releasing grants when a server grants its vote.
    ///
    /// All nodes of the partition receive the vote at the same time. This keeps their schedules
    /// aligned, even if a restarted daemon does not know when the ring began.
    ///
    /// The schedule is not restarted if a release is almost due. In that case another member has
    /// just released its grant, and the server is merely repeating its vote in response.
    pub(in crate::client) fn on_vote(&mut self, turn: &mut Turn<'_>) {
        if !turn
            .timers
            .is_expired(Timer::ReturnVotes, turn.now.after(TOLERANCE))
        {
            self.restart(turn);
        }
    }

    /// Schedules the release of the node's grants if the node cannot use them, unless a release is
    /// already scheduled.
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
        // A server has withdrawn its vote, perhaps because another node of the partition has
        // released its grant.
        if is_planned && !self.backing.iter().all(|server| backing.contains(server)) {
            return turn.timers.set(Timer::ReturnVotes, now.after(Millis(1)));
        }
        self.backing = backing;
        if is_planned || self.backing.is_empty() {
            return;
        }
        // Wait longer if servers are unreachable, so that one that is merely restarting has time to
        // come back.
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

    /// Releases all grants and disconnects from their servers, if the scheduled release is due.
    ///
    /// The node then stays disconnected until a majority of the servers is reachable, but for at
    /// most ten minutes. If `is_settled` is false, the node always reconnects promptly, because the
    /// nodes need the servers' relays to complete their agreement.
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

/// Allowance for clock drift and latency between the nodes of a partition, which are meant to
/// release their grants at the same time.
const TOLERANCE: Millis = Millis(1_500);
/// Minimum interval between two releases of a node's grants, in milliseconds. The actual interval
/// is random, and up to twice as long.
const SHORT_INTERVAL: u32 = 10_000;
/// Replaces [`SHORT_INTERVAL`] while the node cannot reach a majority of the servers.
const LONG_INTERVAL: u32 = 40_000;
