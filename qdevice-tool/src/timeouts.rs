//! Finds timeouts of the device that do not fit together. The doctor and the commands share these
//! rules.

use libqdevice::base::{Millis, vote_times};
use libqdevice::client::ClientConfig;
use libqdevice::report::{DeviceReport, HeuristicsMode, QuorumView};

/// A value in corosync.conf that can cost the vote.
#[derive(Debug)]
pub(crate) struct Misfit {
    pub(crate) text: String,
    /// The edit that cures it. It can be followed by "in corosync.conf".
    pub(crate) edit: String,
}

/// Compares the timeouts with each other.
pub(crate) fn of_config(config: &ClientConfig) -> Vec<Misfit> {
    let ClientConfig {
        timeout,
        sync_timeout,
        connect_timeout,
        heuristics,
        ..
    } = config;
    let has_heuristics = heuristics.mode != HeuristicsMode::Off;
    let rules = [
        (
            sync_timeout < timeout,
            "quorum.device.sync_timeout",
            sync_timeout,
            "shorter than quorum.device.timeout",
            timeout,
            "when a node dies, corosync may stop waiting for the vote too early, and the other nodes lose quorum",
        ),
        (
            connect_timeout > timeout,
            "quorum.device.net.connect_timeout",
            connect_timeout,
            "longer than quorum.device.timeout",
            timeout,
            "if one of the arbiter's addresses is unreachable, the vote is lost before the next address is tried",
        ),
        (
            has_heuristics && heuristics.timeout >= *timeout,
            "quorum.device.heuristics.timeout",
            &heuristics.timeout,
            "not shorter than quorum.device.timeout",
            timeout,
            "a slow command is detected only after the vote was due",
        ),
        (
            has_heuristics && heuristics.sync_timeout >= *sync_timeout,
            "quorum.device.heuristics.sync_timeout",
            &heuristics.sync_timeout,
            "not shorter than quorum.device.sync_timeout",
            sync_timeout,
            "a slow command causes the loss of the vote while a new membership is forming",
        ),
    ];
    let broken = rules.into_iter().filter(|rule| rule.0);
    broken
        .map(|(_, key, value, relation, other, harm)| Misfit {
            text: format!(
                "{key} ({} ms) is {relation} ({} ms): {harm}",
                value.0, other.0
            ),
            edit: format!("correct or remove {key}"),
        })
        .collect()
}

/// Finds a slow link, on which the arbiter gives up a dead node only after votequorum has stopped
/// waiting for the vote.
pub(crate) fn of_slow_link(report: &DeviceReport, view: &QuorumView) -> Option<Misfit> {
    let ring = view.token_ms? + view.consensus_ms?;
    let corosync = ring + report.sync_timeout_ms;
    report.all_servers().into_iter().find_map(|server| {
        let slow = server.link.heartbeat_ms?;
        let silent = vote_times::silent(Millis(slow.try_into().ok()?));
        let arbiter = u64::from(silent.0) + server.link.round_trip_ms?;
        let is_late = slow > report.server.heartbeat_ms && arbiter > corosync;
        is_late.then(|| Misfit {
            text: format!(
                "The link to {} is slow. If a node dies, the vote takes up to {arbiter} ms, but corosync waits only {corosync} \
                 ms, so the other nodes may lose quorum",
                server.host
            ),
            edit: format!(
                "set quorum.device.sync_timeout to {}",
                report.timeout_ms * 2
            ),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeState;

    #[test]
    fn slow_link_needs_longer_sync_timeout() {
        let warns = |heartbeat, sync_timeout| {
            let mut report = crate::fixture::device();
            (report.server.heartbeat_ms, report.sync_timeout_ms) = (8_000, sync_timeout);
            (report.link.heartbeat_ms, report.link.round_trip_ms) = (Some(heartbeat), Some(4_000));
            let mut view = QuorumView::example(&[(NodeState::Member, &[])]);
            (view.token_ms, view.consensus_ms) = (Some(1_000), Some(1_200));
            of_slow_link(&report, &view).is_some()
        };
        assert!(warns(10_000, 10_000));
        assert!(!warns(10_000, 20_000));
        assert!(!warns(8_000, 10_000));
    }
}
