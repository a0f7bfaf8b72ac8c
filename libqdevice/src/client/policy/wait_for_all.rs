//! Ends votequorum's wait for all nodes, if only that wait keeps the node from being quorate and
//! the guard allows it.
//!
//! votequorum begins to wait whenever it loses the quorum. So the end of a lease would otherwise
//! stop a cluster until its absent nodes return. [C: `are_we_quorate` in exec/votequorum.c]

use crate::base::{Millis, Quorate};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::vote::WaitForAll;

/// Time from the poll to the request, and between two requests. votequorum waits again unless it
/// already counts the vote.
const CANCEL_INTERVAL: Millis = Millis(500);

/// Repeats the request until the node is quorate. Call this after the guard has decided on the
/// poll.
pub(in crate::client) fn cancel_if_allowed(turn: &mut Turn<'_>) {
    let membership = &turn.local.membership;
    let only_waits = membership.running.wait_for_all == WaitForAll::Yes
        && membership.quorate == Quorate::No
        && membership.has_quorum_with_vote(&turn.local.votes);
    let (true, Some(request)) = (
        only_waits,
        turn.guard.cancel_wait_for_all(turn.now, turn.local),
    ) else {
        return turn.timers.stop(Timer::CancelWait);
    };
    if turn.timers.take_expired(Timer::CancelWait, turn.now) {
        turn.output.add_permitted(request);
    }
    if !turn.timers.is_running(Timer::CancelWait) {
        turn.timers
            .set(Timer::CancelWait, turn.now.after(CANCEL_INTERVAL));
    }
}
