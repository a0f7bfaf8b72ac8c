//! Measures how long a node claims quorum if its qdevice hangs or is killed, and the nodes then
//! split.
//!
//! votequorum waits for the device in the new ring for `sync_timeout`. Until then the node keeps
//! its old quorum.

use super::lease::Failure;
use crate::conf::{Conf, Device};
use crate::overlap::Ring;
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::partitions::{split, wait_for_no_quorum, wait_for_service};
use crate::scenario::{Outcome, Scenario, Stage, time_beside_service};
use anyhow::{Context as _, Result};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for (name, failure) in [("hung", Failure::Frozen), ("killed", Failure::Killed)] {
        scenarios.extend([30, 20, 10, 5].map(|seconds| {
            Scenario::new(
                format!("claim-{name}-{seconds:02}"),
                "the qdevice of node 1 fails for good, then the nodes split; the name ends in sync_timeout in seconds",
                move |stage| claim(stage, failure, Duration::from_secs(seconds)),
            )
            .release_only()
        }));
    }
    scenarios
}

/// Uses corosync's default times, except for `sync_timeout`.
fn claim(stage: &Stage<'_>, failure: Failure, sync_timeout: Duration) -> Result<Outcome> {
    let device = Device {
        sync_timeout,
        ..Device::with_default_times()
    };
    let conf = Conf {
        token: TOKEN,
        ..Conf::of_nodes(2, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        match failure {
            Failure::Frozen => cluster.node(1)?.qdevice()?.suspend()?,
            Failure::Killed => cluster.node_mut(1)?.take_qdevice()?.kill()?,
        }
        let cut = split(cluster, &[1], &[2])?;
        cluster.votes().excuse_claims(NEW_RING + sync_timeout);
        wait_for_no_quorum(cluster, &[1])?;
        wait_for_service(cluster, &[2])?;
        let votes = cluster.votes();
        let out = votes.since(1, |s| !s.claims_quorum());
        let taken = votes.since(2, QuorumStatus::in_service);
        outcome.add("node 1 out", out.context("node 1 is quorate")?.since(cut));
        outcome.add(
            "node 2 in",
            taken.context("node 2 has no quorum")?.since(cut),
        );
        outcome.add("both for", time_beside_service(cluster, Ring::Forming));
        // The tool of a suspended qdevice would get no reply.
        match failure {
            Failure::Frozen => cluster.node_mut(1)?.take_qdevice()?.kill(),
            Failure::Killed => Ok(()),
        }
    })
}

/// Default of `totem.token` for two nodes.
const TOKEN: Duration = Duration::from_secs(3);

/// Longest time from the split to the new ring: `token`, `consensus` of 3.6 s, and a margin.
const NEW_RING: Duration = Duration::from_secs(8);
