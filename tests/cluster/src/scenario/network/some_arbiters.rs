//! Splits in which only one half reaches a majority of three arbiters.

use crate::arbiters::Arbiters;
use crate::conf::Conf;
use crate::scenario::steps::partitions::{split, wait_for_service};
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "partial-reach-four",
            "default times: one arbiter is down, and nodes 1 and 2 lose the other half and a second arbiter",
            only_ours(|stage| other_half_wins(stage, 4, WaitForAll::No)),
        ),
        Scenario::new(
            "partial-reach-wait-for-all",
            "the same with two nodes and wait_for_all",
            only_ours(|stage| other_half_wins(stage, 2, WaitForAll::Yes)),
        ),
    ]
}

fn other_half_wins(stage: &Stage<'_>, nodes: u32, wait_for_all: WaitForAll) -> Result<Outcome> {
    let mut conf = Conf::with_default_times(nodes);
    conf.wait_for_all = wait_for_all;
    conf.device.host = Arbiters::host_names(3);
    stage.with_cluster(conf, |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, 3)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        arbiters.kill(0)?;
        cluster.wait_for_all_votes()?;
        let ids = cluster.ids();
        let (preferred, others) = ids.split_at(ids.len() / 2);
        for node in preferred {
            arbiters.cut(cluster, *node, 1)?;
        }
        let cut = split(cluster, preferred, others)?;
        let delay = wait_for_service(cluster, others)?.since(cut);
        outcome.add("other half in", delay);
        let lost = time_inquorate(cluster, nodes, cut);
        ensure!(lost.is_zero(), "node {nodes} had no quorum for {lost:?}");
        ensure!(
            delay < Duration::from_secs(15),
            "the failover took {delay:?}"
        );
        Ok(())
    })
}
