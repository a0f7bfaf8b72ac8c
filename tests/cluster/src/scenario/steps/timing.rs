//! Random pauses, and the time for which a node lacks quorum.

use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::interrupt;
use crate::quorum_status::QuorumStatus;
use anyhow::Result;
use libqdevice::base::SplitMix64;
use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher as _, Hasher as _};
use std::time::Duration;

/// Waits for a random part of a heartbeat interval, so that each run tests a different moment.
///
/// With corosync's default timeouts, the wait is one interval longer. By then the nodes send only
/// heartbeats, which is the worst case for the C programs.
pub(in crate::scenario) fn pause_randomly(cluster: &Cluster) -> Result<()> {
    let timeout = cluster.conf().device.timeout;
    let idle = if timeout < Duration::from_secs(10) {
        0.0
    } else {
        1.0
    };
    interrupt::pause(timeout.mul_f64(0.8 * (idle + random_fraction())))
}

/// Returns a random number from 0 to 1.
pub(in crate::scenario) fn random_fraction() -> f64 {
    let bits = u32::try_from(RandomState::new().build_hasher().finish() >> 32);
    f64::from(bits.unwrap_or_default()) / f64::from(u32::MAX)
}

/// Returns the total time since `began` during which a node was not quorate.
pub(in crate::scenario) fn time_without_quorum(
    cluster: &Cluster,
    node: u32,
    began: Moment,
) -> Duration {
    time_without(QuorumStatus::in_service, cluster, node, began)
}

/// Returns the total time since `began` during which a node told its applications "not quorate". A
/// forming ring does not count.
pub(in crate::scenario) fn time_inquorate(cluster: &Cluster, node: u32, began: Moment) -> Duration {
    time_without(QuorumStatus::claims_quorum, cluster, node, began)
}

fn time_without(
    state: fn(&QuorumStatus) -> bool,
    cluster: &Cluster,
    node: u32,
    began: Moment,
) -> Duration {
    let mut out = None;
    let mut sum = Duration::ZERO;
    for entry in cluster.votes().entries() {
        if entry.node.0 != node {
            continue;
        }
        let serves = entry.quorum_status.as_ref().is_some_and(state);
        match out {
            Some(since) if serves => {
                sum += entry.at.max(began).since(since);
                out = None;
            }
            None if !serves => out = Some(entry.at.max(began)),
            Some(_) | None => {}
        }
    }
    sum + out.map_or(Duration::ZERO, |since| Moment::now().since(since))
}

pub(in crate::scenario) fn millis(rng: &mut SplitMix64, low: u32, high: u32) -> Duration {
    Duration::from_millis(u64::from(low + rng.below(high - low)))
}
