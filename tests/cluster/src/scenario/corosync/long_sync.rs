//! Synchronisations that last for seconds. corosync spins during them if a request waits on a
//! connection that it has paused.

use crate::arbiters::Arbiters;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, Heuristics};
use crate::idle::cpu_time;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::{split, wait_for_no_quorum};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use bed::corosync::PRIORITY;
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "long-sync",
            "lms, wait_for_all and a heuristic of 3 s: the corosync of a returning node stays idle",
            only_ours(returning_node),
        ),
        Scenario::new(
            "benchmark-five-cold",
            "five such nodes start with three arbiters and corosync's real-time priority; run only one at a time",
            only_ours(cold_start),
        ).manual(),
    ]
}

fn conf(nodes: u32) -> Conf {
    let device = Device {
        algorithm: Algorithm::Lms,
        heuristics: Some(Heuristics {
            mode: "sync",
            timeout: Duration::from_secs(5),
            interval: Duration::from_secs(30),
            commands: vec!["/bin/sleep 3".to_owned()],
        }),
        ..Device::with_default_times()
    };
    Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(nodes, device)
    }
}

fn corosync_time(cluster: &Cluster, node: u32) -> Result<Duration> {
    cpu_time(cluster.node(node)?.corosync()?.id())
}

fn returning_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf(2), |cluster, outcome| {
        cluster.boot()?;
        split(cluster, &[1], &[2])?;
        wait_for_no_quorum(cluster, &[2])?;
        let before = corosync_time(cluster, 2)?;
        cluster.heal()?;
        cluster.wait_for_all_votes()?;
        let used = corosync_time(cluster, 2)?.saturating_sub(before);
        outcome.add("CPU time of corosync", used);
        ensure!(
            used < Duration::from_millis(500),
            "corosync used {used:?} of CPU time"
        );
        Ok(())
    })
}

fn cold_start(stage: &Stage<'_>) -> Result<Outcome> {
    let mut conf = conf(5);
    // The result of `token: 1000` and `token_coefficient: 100`.
    conf.token = Duration::from_millis(1_300);
    conf.device.host = Arbiters::host_names(3);
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.configure_without(PRIORITY)?;
        let _arbiters = Arbiters::start(cluster, 3)?;
        // The nodes meet after one of them has got the vote, which then ends their wait during the
        // synchronisation.
        let ids = cluster.ids();
        for (at, id) in ids.iter().enumerate().skip(1) {
            split(cluster, &ids[..at], &[*id])?;
        }
        for id in &ids {
            cluster.start_node(*id)?;
        }
        cluster
            .votes()
            .settle("the vote on a node", EVENT_TIMEOUT, |now| {
                now.iter().any(|(_, status)| status.has(Flag::Cast))
            })?;
        let began = Moment::now();
        cluster.heal()?;
        let delay = cluster.wait_for_all_votes()?.since(began);
        outcome.add("all votes after", delay);
        let mut busiest = Duration::ZERO;
        for id in cluster.ids() {
            busiest = busiest.max(corosync_time(cluster, id)?);
        }
        outcome.add("CPU time of the busiest corosync", busiest);
        ensure!(delay < Duration::from_secs(35), "the start took {delay:?}");
        Ok(())
    })
}
