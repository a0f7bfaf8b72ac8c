//! Follows the guides for a cluster of two nodes that goes on without its arbiter, and that only a
//! watchdog fences.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::scenario::steps::administrator::{section, steps, type_on_node, watch_for_split_brain};
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "guide-lost-arbiter",
            "node 2 and the arbiter are lost, node 1 goes on as the guide says; node 2 returns, then splits",
            only_ours(no_other_machine),
        ),
        Scenario::new(
            "guide-remove-device",
            "the device is removed as the guide says; then a split",
            only_ours(remove),
        ),
    ]
}

fn no_other_machine(stage: &Stage<'_>) -> Result<Outcome> {
    let heading = "If a node is down and there is no other machine";
    let guide = steps(&section("guide/lost-arbiter.md", heading)?)?;
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        cluster.kill_node(2)?;
        cluster.take_qnetd()?.kill()?;
        cluster
            .votes()
            .settle("node 1 has stopped", EVENT_TIMEOUT, |now| {
                let one = now.node(1);
                one.members.len() == 1 && !one.syncing && !one.in_service()
            })?;
        for step in &guide {
            type_on_node(cluster, 1, &step.command)?;
        }
        wait_for_service(cluster, &[1])?;

        // The files of a killed corosync prevent its next start.
        type_on_node(cluster, 2, "rm -rf /dev/shm/* /run/corosync.pid")?;
        cluster.start_node(2)?;
        split_and_heal(cluster)
    })
}

fn remove(stage: &Stage<'_>) -> Result<Outcome> {
    let guide = steps(&section("guide/tasks.md", "Remove the device")?)?;
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        for id in cluster.ids() {
            let daemon = cluster.node_mut(id)?.take_qdevice()?;
            for step in &guide {
                type_on_node(cluster, id, &step.command)?;
            }
            daemon.wait(EVENT_TIMEOUT)?;
        }
        split_and_heal(cluster)
    })
}

fn split_and_heal(cluster: &Cluster) -> Result<()> {
    wait_for_service(cluster, &[1, 2])?;
    cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
    watch_for_split_brain(cluster)?;
    cluster.heal()?;
    wait_for_service(cluster, &[1, 2]).map(drop)
}
