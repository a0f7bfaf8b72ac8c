//! Follows the guides that take the device out of a cluster of two nodes, which only a watchdog fences.

use super::administrator::{Step, edit, section, steps, type_on_node, watch_for_split_brain};
use super::{Outcome, Scenario, Stage, only_ours};
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, PLACE};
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
    let guide = section("lost-arbiter.md", heading)?;
    let (afterwards, at_once): (Vec<Step>, Vec<Step>) = steps(&guide)?
        .into_iter()
        .partition(|step| step.place.contains("when all are back"));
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
        for step in &at_once {
            follow(cluster, 1, step, &guide)?;
        }
        wait_for_quorum(cluster, &[1])?;

        // The files of a killed corosync prevent its next start.
        type_on_node(cluster, 2, "rm -rf /dev/shm/* /run/corosync.pid")?;
        cluster.start_node(2)?;
        split_and_heal(cluster)?;
        for step in &afterwards {
            follow(cluster, 1, step, &guide)?;
        }
        // In the end all nodes have the same file. Proxmox VE enforces that.
        let file = cluster.node(1)?.host().read(PLACE)?;
        cluster.node(2)?.host().write(PLACE, &file)?;
        type_on_node(cluster, 2, "systemctl stop corosync-qdevice")?;
        type_on_node(cluster, 1, "corosync-cfgtool -R")?;
        split_and_heal(cluster)
    })
}

fn remove(stage: &Stage<'_>) -> Result<Outcome> {
    let guide = section("cluster-tools.md", "Without these tools")?;
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        for step in steps(&guide)? {
            follow(cluster, 1, &step, &guide)?;
            if step.place == "on each node" {
                follow(cluster, 2, &step, &guide)?;
            }
        }
        split_and_heal(cluster)
    })
}

/// Runs a step. In an editor, it removes the device, and adds `two_node` if the guide proposes that despite a watchdog.
fn follow(cluster: &mut Cluster, id: u32, step: &Step, guide: &str) -> Result<()> {
    if step.command != format!("nano {PLACE}") {
        return type_on_node(cluster, id, &step.command.replace("NODES", "1"));
    }
    let device = cluster.conf().device.to_string();
    let instead = if guide.contains("two_node") && !guide.contains("watchdog") {
        " two_node: 1\n"
    } else {
        ""
    };
    edit(cluster, id, |text| text.replace(&device, instead))
}

fn split_and_heal(cluster: &Cluster) -> Result<()> {
    wait_for_quorum(cluster, &[1, 2])?;
    cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
    watch_for_split_brain(cluster)?;
    cluster.heal()?;
    wait_for_quorum(cluster, &[1, 2])
}

fn wait_for_quorum(cluster: &Cluster, nodes: &[u32]) -> Result<()> {
    let goal = format!("nodes {nodes:?} are one quorate partition");
    cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
        now.all(nodes, |s| s.in_service() && s.members.len() == nodes.len())
    })?;
    Ok(())
}
