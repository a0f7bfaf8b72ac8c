//! Advice for servers that are not connected, or that reply too late.

use super::case::{Case, Words, is_slow};
use super::exclusion::ExclusionAdvice as _;
use super::exclusion::RENAME_CLUSTER;
use crate::fix::{Fix, Step, by_hand};
use libqdevice::report::{BackingServer, Code, Exclusion, FailureCause};

impl Case<'_> {
    /// Describes the wait for the decision of the connected arbiters.
    pub(super) fn undecided(&self) -> Words {
        let hosts = self.hosts(|one| one.counts && one.is_connected());
        // The arbiter cannot decide while a broken link keeps an absent node from completing its
        // ring.
        let links = if self.absent.is_empty() {
            ""
        } else {
            "check the network between the nodes (corosync-cfgtool -s on each node shows its links), and "
        };
        Words::new(
            Code::Waiting,
            format!("This node is waiting for the vote from {hosts}"),
            by_hand(format!(
                "wait a few seconds. If the problem persists, {links}run corosync-qnetd-tool explain on {hosts}"
            )),
        )
    }

    pub(super) fn slow_link(&self) -> Words {
        let (round_trip, limit) = self
            .servers
            .iter()
            .find(|one| is_slow(one))
            .and_then(|one| one.link.round_trip_ms.zip(one.link.round_trip_limit_ms))
            .unwrap_or_default();
        let mut words = Words::new(
            Code::SlowLink,
            format!(
                "The link to {} is too slow: the arbiter takes {round_trip} ms to reply, but this node can only cast the vote \
                 if replies arrive within {limit} ms",
                self.hosts(is_slow)
            ),
            by_hand(format!(
                "reduce the load on the link to the arbiter. Alternatively, set timeout: {} in the quorum.device section of \
                 corosync.conf on every node and run corosync-cfgtool -R",
                round_trip.saturating_mul(4).next_multiple_of(1_000)
            )),
        );
        if let Some(stalled) = self
            .report
            .stalled_ms
            .filter(|stalled| round_trip.saturating_sub(*stalled) <= limit)
        {
            words.text = format!(
                "corosync-qdevice was stalled for {stalled} ms, so it read the replies from {} too late to cast the vote",
                self.hosts(is_slow)
            );
            words.remedy = by_hand(STALL_FIX);
        }
        words
    }

    /// Describes the servers that match.
    ///
    /// `unexplained` is the code if the first of them may simply be down.
    pub(super) fn lost(
        &self,
        unexplained: Code,
        matches: impl Fn(&BackingServer) -> bool,
    ) -> Words {
        // There is nothing to repair at an arbiter that this node has left on purpose.
        let has_failed = |one: &BackingServer| matches(one) && !is_released(one);
        let is_fault = self.servers.iter().any(has_failed);
        let matches = |one: &BackingServer| has_failed(one) || !is_fault && matches(one);
        // An arbiter that excludes this node is running, so the advice below does not fit it.
        let mut lost = self.servers.iter().filter(|one| matches(one));
        if let Some(exclusion) = lost.find_map(|one| Exclusion::by(one, &self.report.cluster)) {
            return Words::new(exclusion.code(), exclusion.text(), exclusion.fix());
        }
        let first = self.servers.iter().find(|one| matches(one));
        let first_host = first.map_or("", |one| &one.host);
        let hosts = self.hosts(matches);
        let failure = first.and_then(|one| one.link.last_failure.as_ref());
        let not_connected = match failure {
            Some(failure) => format!(
                "This node is not connected to {hosts}: {}",
                failure.reason()
            ),
            None => format!("This node is not connected to {hosts}"),
        };
        match failure.and_then(|failure| failure.cause) {
            _ if failure.is_some() && !is_fault => {
                Words::new(unexplained, not_connected, by_hand("wait a few seconds"))
            }
            Some(FailureCause::TieBreakerDiffers) => differs(first_host, "tie_breaker"),
            Some(FailureCause::AlgorithmDiffers) => differs(first_host, "algorithm"),
            Some(FailureCause::DuplicateNodeId) => Words {
                code: Code::NameShared,
                text: format!(
                    "{first_host} rejected this node, because it still had a connection with the same cluster_name and node id"
                ),
                remedy: by_hand(format!(
                    "wait a few seconds if this node has just restarted. Otherwise, {RENAME_CLUSTER}"
                )),
            },
            Some(FailureCause::Tls) => Words {
                code: unexplained,
                text: not_connected,
                remedy: by_hand(
                    "run corosync-qdevice-tool doctor to check the certificates of this node and the arbiter",
                ),
            },
            Some(_) | None => Words {
                code: unexplained,
                text: not_connected,
                remedy: by_hand(format!(
                    "start corosync-qnetd on {hosts}, or repair the network connection to it. If it is already running, run \
                     corosync-qnetd-tool doctor there to see why it is rejecting this node"
                )),
            },
        }
    }
}

/// Whether this node has disconnected to return a vote that falls short of a majority.
fn is_released(server: &BackingServer) -> bool {
    server.failure_cause() == Some(FailureCause::VoteReleased)
}

const STALL_FIX: &str = "find out why this node is stalling. Possible causes are a shortage of memory or CPU time, a paused \
    virtual machine, or corosync not responding";

fn differs(host: &str, key: &str) -> Words {
    Words {
        code: Code::SettingsDiffer,
        text: format!(
            "{host} is rejecting this node, because the other nodes use a different {key}"
        ),
        remedy: same_on_all_nodes(key),
    }
}

/// Returns the fix for nodes with different values of a key in section `quorum.device.net`.
pub fn same_on_all_nodes(key: &str) -> Fix {
    let edit =
        format!("set quorum.device.net.{key} to the same value in corosync.conf on all nodes");
    by_hand(edit).then([Step::Reload, Step::RestartDaemons])
}
