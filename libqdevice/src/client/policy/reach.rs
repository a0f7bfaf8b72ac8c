//! Decides when a node tells its arbiters that it reaches too few of them to use the vote.
//!
//! The arbiters do not know of each other. Without this report, one of them may choose a partition
//! that cannot get a majority, and so deny it to a partition that could.

use crate::base::{Millis, Quorate, vote_times};
use crate::client::arbiters::Servers;
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::guard::Quorum;

/// The state of the current ring, as far as the report depends on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Reach {
    /// Whether the ring has never been quorate. Otherwise the report could move a service after a
    /// short outage of the arbiters.
    ///
    /// False in the first ring of a daemon, which may have inherited the vote and has not connected
    /// yet.
    is_unserved: bool,
}

impl Reach {
    /// Returns whether the node reports too few arbiters with a new ring.
    pub(in crate::client) fn on_next_ring(
        &mut self,
        servers: &Servers,
        quorum: &Quorum,
        turn: &mut Turn<'_>,
    ) -> bool {
        self.is_unserved = true;
        turn.timers.stop(Timer::Reach);
        reaches_too_few(servers, quorum, turn)
    }

    /// Returns whether the node reports too few arbiters from now on.
    ///
    /// When an arbiter fails or returns, the partitions notice that at different times. The vote
    /// must not move just for that reason, so a change that could move it is delayed: a gain in a
    /// partition that the arbiters have refused, and a loss in any other. A partition that is still
    /// waiting for their decision reports a gain at once and a loss soon, or they would decide on
    /// outdated information.
    pub(in crate::client) fn update(
        &mut self,
        servers: &Servers,
        quorum: &Quorum,
        turn: &mut Turn<'_>,
    ) -> bool {
        let membership = &turn.local.membership;
        if membership.quorate == Quorate::Yes && !membership.forming {
            self.is_unserved = false;
        }
        let reported = turn.local.lacks_servers;
        let actual = self.is_unserved && reaches_too_few(servers, quorum, turn);
        let is_chosen = (0..servers.len()).any(|server| turn.is_backed_by(server));
        let is_against = servers
            .iter()
            .any(|link| link.is_running() && link.is_against());
        let is_refused = is_against && !is_chosen;
        let could_move_vote = self.is_unserved && actual != reported && actual != is_refused;
        if !could_move_vote || turn.timers.is_expired(Timer::Reach, turn.now) {
            turn.timers.stop(Timer::Reach);
            return actual;
        }
        if !turn.timers.is_running(Timer::Reach) {
            let delay = if is_chosen || is_refused {
                DELAY
            } else {
                BRIEF_DELAY
            };
            turn.timers.set(Timer::Reach, turn.now.after(delay));
        }
        reported
    }
}

/// Whether the ring needs the vote, and the node reaches no majority of several arbiters.
///
/// If all arbiters are late, the node's own path has probably stalled. It then relies on its
/// leases, as it would with a single arbiter.
fn reaches_too_few(servers: &Servers, quorum: &Quorum, turn: &Turn<'_>) -> bool {
    let (answering, all) = quorum.tally(|server| is_answering(servers, server, turn));
    let (connected, _) = quorum.tally(|server| servers[server].session().is_some());
    let reached = if answering == 0 { connected } else { answering };
    all > 1 && reached <= all / 2 && turn.local.needs_device()
}

/// Whether an arbiter is connected and has not missed an echo. Its lease would end only after the
/// others have decided.
fn is_answering(servers: &Servers, server: usize, turn: &Turn<'_>) -> bool {
    let lease = turn.guard.grant(server).connection_lease();
    let (Some(session), Some(lease)) = (servers[server].session(), lease) else {
        return false;
    };
    let (round_trip, _) = session.round_trip(&turn.local.config);
    let overdue_at = lease
        .renewed_at()
        .after(vote_times::missed_echo(lease.announced()));
    // The lease dates from the last request, and the next request has had to wait for its reply.
    turn.now.since(overdue_at) <= 2 * round_trip
}

/// Time within which all partitions normally notice that an arbiter has failed or returned.
const DELAY: Millis = Millis(5_000);

/// Time within which the connections to all arbiters recover from a stall, because TCP retransmits
/// at least once a second.
const BRIEF_DELAY: Millis = Millis(1_000);
