//! The timeouts that limit a vote. They are defined together because they must be consistent for
//! every configuration.
//!
//! - votequorum keeps a vote for `quorum.device.timeout` after the last poll, even if the daemon is
//!   killed.
//! - A node withdraws its vote when its [`lease`] expires.
//! - The server waits for a disconnected node's vote to expire: see [`silent`], [`silent_c`] and
//!   [`killed`].
//! - A node whose ring has lost the token needs extra time to lose its quorum: see
//!   [`without_token`].
//!
//! All but the last are multiples of the node's heartbeat, which is derived from the timeout.
//! docs/design/safety.md has a timeline.

use super::Millis;

/// Longest [`lease`], in tenths of a heartbeat.
const LEASE_TENTHS: u64 = 14;
/// The server's wait for a [`silent`] node, in tenths of a heartbeat.
const WAIT_TENTHS: u64 = 15;
/// Assumed maximum difference between the clock rates of a node and a server, in percent.
const DRIFT_PERCENT: u64 = 1;
/// Assumed maximum delay between the guard's decision and the poll reaching votequorum, in percent
/// of the timeout.
const POLL_DELAY_PERCENT: u64 = 6;

/// Whether a node's vote ends before the server's `wait` is over, even if the node's clock is slow
/// and its last poll is late. docs/design/safety.md calls this the lease inequality.
const fn vote_ends_in_time(timeout: u64, lease: u64, wait: u64) -> bool {
    lease * (100 + DRIFT_PERCENT) + timeout * POLL_DELAY_PERCENT <= wait * 100
}

/// Returns the heartbeat for a given `quorum.device.timeout`. As in the C program, the heartbeat is
/// four fifths of the timeout.
///
/// The result is clamped between `min` and `max`. A low `max` could make the lease shorter than the
/// timeout, so `max` is first raised to at least [`LONGEST`], the longest heartbeat that servers
/// accept by default.
pub fn heartbeat(timeout: Millis, min: Millis, max: Millis) -> Millis {
    millis(four_fifths(timeout)).max(min).min(max.max(LONGEST))
}

const fn four_fifths(length: Millis) -> u64 {
    times(length, 4) / 5
}

/// Longest heartbeat that servers accept by default.
pub const LONGEST: Millis = Millis(120_000);

/// Returns the length of a node's lease, measured from when the node sent its last answered
/// request.
///
/// The lease usually lasts 1.4 heartbeats. If necessary, it is shortened to end `MARGIN` before the
/// server's timeout ([`silent`]), but it is never shorter than votequorum's timeout.
pub fn lease(heartbeat: Millis) -> Millis {
    // All terms of the inequality scale with the timeout, so checking one value is enough. A test
    // covers rounding and clamping.
    const {
        let timeout = Millis(10_000);
        let tenth = four_fifths(timeout) / 10;
        assert!(
            vote_ends_in_time(timeout.0 as u64, LEASE_TENTHS * tenth, WAIT_TENTHS * tenth),
            "a node's vote must end before the server may give it to another partition"
        );
    }
    let early = (times(heartbeat, WAIT_TENTHS) / 10).saturating_sub(MARGIN);
    let length = (times(heartbeat, LEASE_TENTHS) / 10).min(early);
    // One millisecond more, because the heartbeat is rounded down.
    millis(length.max(times(heartbeat, 5) / 4 + 1))
}

/// Returns how long after the start of a lease the node may cast the vote. A vote cast later would
/// stay in effect beyond the end of the lease.
///
/// The lease starts when a request is sent, but cannot be used until the reply arrives. A node
/// whose round-trip time exceeds this window therefore cannot cast the vote.
pub fn poll_window(heartbeat: Millis, timeout: Millis) -> Millis {
    Millis(lease(heartbeat).0.saturating_sub(timeout.0))
}

/// Returns the longer heartbeat to use on a slow link, where the round-trip time exceeds the usual
/// [`poll_window`].
///
/// The heartbeat is multiplied by a fixed factor, regardless of the round-trip time. This lets a
/// restarted server calculate the longest lease that it may have granted: see [`after_restart`].
pub fn slow_heartbeat(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 5) / 4).min(LONGEST).max(heartbeat)
}

/// Returns how long a restarted server waits for leases from before the restart to expire.
/// `heartbeat` is the nodes' usual heartbeat.
pub fn after_restart(heartbeat: Millis) -> Millis {
    silent(slow_heartbeat(heartbeat))
}

/// Minimum time between the end of a lease and the server's timeout, in milliseconds. It does not
/// apply to heartbeats below 1 s.
const MARGIN: u64 = 250;

/// Returns how long the server waits for a silent node's lease to expire, measured from the node's
/// last message.
pub fn silent(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, WAIT_TENTHS) / 10)
}

/// Returns the longest heartbeat that lets the server time out a silent node within `limit`, with
/// one second to spare.
pub fn heartbeat_within(limit: Millis) -> Millis {
    millis(u64::from(limit.0.saturating_sub(1_000)) * 10 / WAIT_TENTHS)
}

/// Returns a usable heartbeat that does not exceed `longest`.
///
/// A value slightly below the usual heartbeat is not usable, because it would leave almost no
/// [`poll_window`]. Such a value is reduced to 0.7 × `timeout`, which makes the lease shorter than
/// `timeout`. With a lease that short, the guard lets the node poll at any time while its ring is
/// quorate without the vote.
pub fn usable_heartbeat(longest: Millis, timeout: Millis) -> Millis {
    if u64::from(longest.0) >= four_fifths(timeout) {
        return longest;
    }
    longest.min(millis(times(timeout, 7) / 10))
}

/// Returns how long the server waits for a silent C node's vote to end, measured from the node's
/// last message.
///
/// The wait is 3.3 heartbeats. A C daemon takes up to two heartbeats to withdraw its vote. If the
/// daemon is killed just before it does so, votequorum keeps the vote for another 1.25 heartbeats.
/// The remainder is a margin for clock drift.
pub fn silent_c(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 33) / 10)
}

/// Returns how long a silent C node can keep the vote if its daemon is still running. The time is
/// measured from the node's last message, and includes a margin.
pub fn running_c(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 23) / 10)
}

/// Returns how long a client that is not recognised must leave the known nodes to return. By
/// default, one heartbeat is the time limit of a node's attempt to connect, and the next attempt
/// follows within a further one.
pub fn head_start(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 2))
}

/// Returns how long a grant can outlast its connection, unless it never expires.
pub fn longest_grant(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 4) + u64::from(LONGEST_WITHOUT_TOKEN.0))
}

/// Returns how long votequorum keeps the vote of a killed daemon. This is `quorum.device.timeout`
/// plus a margin for clock drift.
pub fn killed(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 13) / 10)
}

/// Returns how long votequorum waits for a poll in a new ring, plus a margin. By default,
/// votequorum waits three times `quorum.device.timeout`.
///
/// A partition that needs the vote loses quorum if it does not get the vote within this time. With
/// `wait_for_all`, a later vote cannot restore that quorum.
pub fn membership(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 4))
}

/// Returns the longest `sync_timeout` that the guard assumes for an absent node with this
/// heartbeat. The result is three times that node's `quorum.device.timeout`.
pub fn longest_sync_timeout(heartbeat: Millis) -> Millis {
    millis(times(heartbeat, 15) / 4)
}

/// Returns how long a ring with several nodes may stay quorate after the vote is withdrawn,
/// including a margin.
///
/// If the token is lost, votequorum only recalculates the quorum in the next ring, which starts
/// after `ring_time`.
pub fn without_token(ring_time: Millis) -> Millis {
    millis(times(ring_time, 11) / 10).min(LONGEST_WITHOUT_TOKEN)
}

/// Upper limit for [`without_token`], so that a client cannot make the server wait indefinitely.
/// The limit allows for a `totem.token` of up to 80 s.
pub const LONGEST_WITHOUT_TOKEN: Millis = Millis(200_000);

/// Returns the interval between a node's echo requests, provided that the server answers them.
///
/// Each answered request renews the lease. The interval is shorter than the heartbeat, so that most
/// of the lease remains when a network failure starts.
pub fn echo(heartbeat: Millis) -> Millis {
    let every = (heartbeat.0 / 8).clamp(MIN_ECHO_INTERVAL, MAX_ECHO_INTERVAL);
    Millis(every.min(heartbeat.0 / 2).max(1))
}

/// Returns how long a node with a lease can be silent before the server considers it unreachable.
/// The limit is twice the [`echo`] interval, and a node also applies it to its server.
pub fn missed_echo(heartbeat: Millis) -> Millis {
    millis(times(echo(heartbeat), 2))
}

/// Returns how long the server waits for corosync to merge the rings after an unreachable node has
/// become reachable again.
pub fn merge(heartbeat: Millis) -> Millis {
    Millis(heartbeat.0 / 2)
}

/// Returns how long the server waits for rings to merge, given that corosync needs `ring_time` to
/// start a new ring.
///
/// The wait is proportional to `ring_time`, but is at least [`merge`] and at most one heartbeat.
/// Larger clusters need a longer wait, because their corosync timeouts are longer and their
/// transport (knet) takes longer to restore a link.
pub(crate) fn merge_of_rings(heartbeat: Millis, ring_time: Millis) -> Millis {
    millis(times(ring_time, 6) / 10).clamp(merge(heartbeat), heartbeat)
}

/// Limits for the interval between two echo requests, in milliseconds.
///
/// Intervals below the minimum have no benefit, and would add load to a C server, which is already
/// slow to answer with thousands of nodes.
const MIN_ECHO_INTERVAL: u32 = 1_000;
const MAX_ECHO_INTERVAL: u32 = 2_000;

const fn times(length: Millis, factor: u64) -> u64 {
    length.0 as u64 * factor
}

fn millis(length: u64) -> Millis {
    Millis(u32::try_from(length).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Longest timeout whose heartbeat servers accept by default.
    const LONGEST_TIMEOUT: u32 = 150_000;

    /// Converts a length on a clock that is 1 % slow to true time.
    fn slow(length: Millis) -> u64 {
        u64::from(length.0) * 101 / 100
    }

    proptest! {
        /// `timeout` is that of votequorum, `min` and `max` are advanced settings.
        #[test]
        fn vote_ends_before_server_gives_it_to_others(
            timeout in prop_oneof![4..LONGEST_TIMEOUT, 4_u32..20_000],
            min in prop_oneof![Just(1_000), 1..LONGEST.0],
            max in prop_oneof![Just(LONGEST.0), 1..u32::MAX],
        ) {
            let heartbeat = heartbeat(Millis(timeout), Millis(min), Millis(max));
            // The last poll may be at the start of the lease at least, and its vote ends with the
            // lease.
            prop_assert!(lease(heartbeat) >= Millis(timeout));
            prop_assert!(slow(lease(heartbeat)) <= u64::from(silent(heartbeat).0));
            let longest_lease = lease(slow_heartbeat(heartbeat));
            prop_assert!(slow(longest_lease) <= u64::from(after_restart(heartbeat).0));
            prop_assert!(after_restart(heartbeat) <= running_c(heartbeat));
            prop_assert!(slow(Millis(timeout)) <= u64::from(killed(heartbeat).0) + 1);
            let c_node = 2 * u64::from(heartbeat.0) + u64::from(timeout);
            prop_assert!(c_node * 101 / 100 <= u64::from(silent_c(heartbeat).0) + 1);
            prop_assert!(2 * slow(heartbeat) <= u64::from(running_c(heartbeat).0));
        }
    }

    #[test]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "as C computes it"
    )]
    fn four_fifths_are_those_of_c_program() {
        for number in (0..200_000).chain((0..4096).map(|n| u32::MAX - n)) {
            let expected = (f64::from(number) * 0.8) as u64;
            assert_eq!(four_fifths(Millis(number)), expected, "{number}");
        }
    }

    #[test]
    fn lease_inequality_holds_for_every_timeout() {
        for timeout in 1..=LONGEST_TIMEOUT {
            let usual = heartbeat(Millis(timeout), Millis(1_000), LONGEST);
            let slow = slow_heartbeat(usual);
            for (lease, wait) in [
                (lease(usual), silent(usual)),
                (lease(slow), silent(slow)),
                (lease(slow), after_restart(usual)),
            ] {
                assert!(
                    vote_ends_in_time(timeout.into(), lease.0.into(), wait.0.into()),
                    "{timeout}"
                );
            }
        }
    }

    #[test]
    fn usual_settings_give_known_times() {
        let heartbeat = heartbeat(Millis(10_000), Millis(1_000), LONGEST);
        assert_eq!(heartbeat, Millis(8_000));
        assert_eq!(lease(heartbeat), Millis(11_200));
        assert_eq!(lease(Millis(2_000)), Millis(2_750));
        assert_eq!(silent(heartbeat), Millis(12_000));
        assert_eq!(poll_window(heartbeat, Millis(10_000)), Millis(1_200));
        let slow = slow_heartbeat(heartbeat);
        assert_eq!(poll_window(slow, Millis(10_000)), Millis(4_000));
        assert_eq!(after_restart(heartbeat), Millis(15_000));
        assert_eq!(silent_c(heartbeat), Millis(26_400));
        assert_eq!(killed(heartbeat), Millis(10_400));
        assert_eq!(membership(heartbeat), Millis(32_000));
    }
}
