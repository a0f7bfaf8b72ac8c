//! The network of node 1 works only now and then. The tie-breaker prefers that node, but healthy
//! node 2 must keep its quorum.

use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::conf::{Conf, address_of};
use crate::interrupt;
use crate::program::Side;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::steps::timing::{pause_randomly, time_inquorate};
use crate::scenario::{Outcome, Scenario, Stage, TOLERANCE};
use crate::votes::Present;
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "bouncing-port",
            "default times: the port of node 1 is down for 8 s, up for 1 s, then down for good",
            bouncing_port,
        ),
        Scenario::new(
            "lossy-port",
            "default times: node 1 loses 60 % of its packets for a minute; measures the time without quorum",
            lossy_port,
        )
        .release_only(),
    ]
}

fn bouncing_port(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::with_default_times(2);
    stage.with_cluster_tolerating(tolerated_overlap(stage), conf, |cluster, outcome| {
        cluster.boot()?;
        pause_randomly(cluster)?;
        let began = cluster.isolate(Place::Node(1))?;
        interrupt::pause(Duration::from_secs(8))?;
        cluster.reconnect(Place::Node(1))?;
        interrupt::pause(Duration::from_secs(1))?;
        cluster.isolate(Place::Node(1))?;
        wait_for_service(cluster, &[2])?;
        let lost = time_inquorate(cluster, 2, began);
        outcome.add("node 2 without quorum", lost);
        ensure!(
            has_c(stage) || lost.is_zero(),
            "node 2 had no quorum for {lost:?}"
        );
        Ok(())
    })
}

fn lossy_port(stage: &Stage<'_>) -> Result<Outcome> {
    let length = Duration::from_secs(60);
    let conf = Conf::with_default_times(2);
    stage.with_cluster_tolerating(tolerated_overlap(stage), conf, |cluster, outcome| {
        cluster.boot()?;
        pause_randomly(cluster)?;
        let began = Moment::now();
        // The receivers drop the packets, because a sender would notice its own filter.
        let from_first = format!("-s {}", address_of(NodeId(1)));
        for (host, packets) in [
            (cluster.node(1)?.host(), "-i eth0"),
            (cluster.node(2)?.host(), &from_first),
            (cluster.qnetd_host(), &from_first),
        ] {
            let rule = format!(
                "-w -A INPUT {packets} -m statistic --mode random --probability 0.6 -j DROP"
            );
            host.succeed("iptables", &rule.split(' ').collect::<Vec<_>>())?;
        }
        interrupt::pause(length)?;
        outcome.add("no node quorate", time_without_any_quorum(cluster, began));
        outcome.add("node 2 without quorum", time_inquorate(cluster, 2, began));
        cluster.heal()?;
        cluster.wait_for_all_votes().map(drop)
    })
}

/// Returns how long both nodes may be quorate. The C programs hand the vote over too early (limit
/// `c-arbiter`).
fn tolerated_overlap(stage: &Stage<'_>) -> Duration {
    if has_c(stage) {
        Duration::from_secs(60)
    } else {
        TOLERANCE
    }
}

fn has_c(stage: &Stage<'_>) -> bool {
    [stage.pairing.qdevice, stage.pairing.qnetd].contains(&Side::C)
}

fn time_without_any_quorum(cluster: &Cluster, began: Moment) -> Duration {
    let entries = cluster.votes().entries();
    let ends = entries
        .iter()
        .skip(1)
        .map(|next| next.at)
        .chain([Moment::now()]);
    let mut present = Present::default();
    let mut sum = Duration::ZERO;
    for (entry, end) in entries.iter().zip(ends) {
        present.apply(entry);
        if !present.iter().any(|(_, status)| status.claims_quorum()) {
            sum += end.since(entry.at.max(began));
        }
    }
    sum
}
