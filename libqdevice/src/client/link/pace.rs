//! Round trips to one server, and whether they need the slow heartbeat.
//!
//! A node may poll votequorum only for a short time after it has *sent* an answered request: see
//! [`vote_times::poll_window`]. On a slow link, every reply would come too late. The node then
//! announces [`vote_times::slow_heartbeat`], which lengthens both its lease and the wait of the
//! server. The lease grows only when the server has confirmed that heartbeat.

use crate::base::{Diagnostic, Millis, Time, vote_times};
use crate::client::config::ClientConfig;

/// Pace of the replies on one connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Pace {
    state: State,
    /// The last two round trips, in milliseconds.
    last: Diagnostic<[u64; 2]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum State {
    #[default]
    Fast,
    /// One late reply may be the end of a stall, which must not delay a failover.
    LateOnce,
    /// The link counts as slow until a reply is in time after `until`. Every earlier slow lease has
    /// ended by then.
    Slow { until: Time },
    /// The server does not accept the slow heartbeat.
    Refused,
}

impl Pace {
    /// Records that a reply has taken `round_trip` milliseconds.
    pub(super) fn on_reply(&mut self, round_trip: u64, now: Time, config: &ClientConfig) {
        *self.last = [self.last[1], round_trip];
        // The rest of the window is a margin for replies that take longer.
        let window = vote_times::poll_window(config.heartbeat, config.timeout);
        let is_late = round_trip > u64::from(window.0) * 3 / 4;
        self.state = match (self.state, is_late) {
            (State::Refused, _) => State::Refused,
            (State::Fast, true) => State::LateOnce,
            (State::LateOnce | State::Slow { .. }, true) => State::slow(now, config),
            (State::Slow { until }, false) if now < until => self.state,
            (State::Fast | State::LateOnce | State::Slow { .. }, false) => State::Fast,
        };
    }

    /// Starts with the slow heartbeat, because the node keeps a vote under a slow lease of an
    /// earlier connection.
    pub(super) fn continue_slow(&mut self, now: Time, config: &ClientConfig) {
        self.state = State::slow(now, config);
    }

    pub(super) const fn on_refused(&mut self) {
        self.state = State::Refused;
    }

    pub(super) const fn is_slow(&self) -> bool {
        matches!(self.state, State::Slow { .. })
    }

    /// Returns the heartbeat to announce while quorum may depend on the vote.
    pub(super) fn heartbeat(&self, config: &ClientConfig) -> Millis {
        let heartbeat = match self.state {
            State::Slow { .. } => vote_times::slow_heartbeat(config.heartbeat),
            State::Fast | State::LateOnce | State::Refused => config.heartbeat,
        };
        debug_assert!(
            vote_times::silent(heartbeat) <= vote_times::after_restart(config.heartbeat),
            "a restarted server waits for the lease of this heartbeat"
        );
        heartbeat
    }

    /// Returns the shorter of the last two round trips, in milliseconds.
    pub(super) fn round_trip(&self) -> u64 {
        self.last[0].min(self.last[1])
    }

    /// Returns the longest round trip with which the node can cast the vote of this server.
    pub(super) fn limit(&self, config: &ClientConfig) -> Millis {
        let longest = match self.state {
            State::Refused => config.heartbeat,
            State::Fast | State::LateOnce | State::Slow { .. } => {
                vote_times::slow_heartbeat(config.heartbeat)
            }
        };
        vote_times::poll_window(longest, config.timeout)
    }
}

impl State {
    fn slow(now: Time, config: &ClientConfig) -> Self {
        let lease = vote_times::lease(vote_times::slow_heartbeat(config.heartbeat));
        Self::Slow {
            until: now.after(lease),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::tests::harness::config;

    #[test]
    fn reply_is_late_after_three_quarters() {
        for (round_trip, is_slow) in [(900, false), (901, true)] {
            let mut pace = Pace::default();
            for _ in 0..2 {
                pace.on_reply(round_trip, Time::default(), &config());
            }
            assert_eq!(pace.is_slow(), is_slow);
        }
    }

    #[test]
    fn link_stays_slow_for_one_slow_lease() {
        let mut pace = Pace::default();
        pace.continue_slow(Time::default(), &config());
        for (now, is_slow) in [(13_999, true), (14_000, false)] {
            pace.on_reply(0, Time::from_millis(now), &config());
            assert_eq!(pace.is_slow(), is_slow);
        }
    }
}
