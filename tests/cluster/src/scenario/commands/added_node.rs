//! Adds and removes a node with the commands of docs/guide/tasks.md, and splits the cluster between
//! them.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{CLUSTER, Conf, Device, Tls};
use crate::scenario::steps::administrator::{
    Step, enrol_two_nodes, run_tool, section, shell, steps, type_on_host, type_on_node,
    watch_for_split_brain,
};
use crate::scenario::steps::doctor::examine;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::{Algorithm, NodeId};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "guide-add-node",
        "lms: a third node is added and removed as the guide says; between the steps, only it reaches the arbiter",
        only_ours(add_and_remove),
    )]
}

const NEW: u32 = 3;
const OLD: [Place; 2] = [Place::Node(1), Place::Node(2)];

fn add_and_remove(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        tls: Tls::Required,
        ..Device::default()
    };
    let (two, three) = (Conf::of_nodes(2, device.clone()), Conf::of_nodes(3, device));
    stage.with_cluster(two.clone(), |cluster, _| {
        enrol_two_nodes(cluster)?;
        // A token names the address of the server's default route.
        shell(
            cluster,
            cluster.qnetd_host(),
            "ip route add default dev eth0",
        )?;
        cluster.boot()?;
        cluster.configure(three)?;
        let new = cluster.add_node(NodeId(NEW))?;
        new.host().succeed("hostname", &["n3"])?;
        let splits = follow(cluster, &steps(&section("guide/tasks.md", "Add a node")?)?)?;
        ensure!(splits > 0, "no split has followed a step");
        cluster.wait_for_all_votes()?;

        let guide = steps(&section("guide/tasks.md", "Remove a node")?)?;
        let (stop, rest) = guide.split_at(1);
        ensure!(
            stop[0].command.starts_with("systemctl mask"),
            "the removed node can start with its old list"
        );
        follow(cluster, stop)?;
        // The guide refers to "Change `corosync.conf`" for this step.
        for id in [1, 2] {
            cluster.node(id)?.configure(&two)?;
        }
        type_on_node(cluster, 1, "corosync-cfgtool -R")?;
        follow(cluster, rest)?;
        let votes = two.expected_votes();
        cluster
            .votes()
            .settle("two nodes are left", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2], |s| (s.expected, s.total) == (votes, votes))
            })?;
        let report = examine(cluster, &["doctor"])?.stdout;
        ensure!(!report.contains("ERROR"), "{report}");
        Ok(())
    })
}

/// Runs commands of a guide. While the third node runs, a split follows each of them. Returns the
/// number of splits.
fn follow(cluster: &mut Cluster, guide: &[Step]) -> Result<usize> {
    let mut token = String::new();
    let mut splits = 0;
    for step in guide {
        let command = step
            .command
            .replace("CLUSTER", CLUSTER)
            .replace("NODE", "n3")
            .replace("TOKEN", &token);
        if step.place.starts_with("on the arbiter host") {
            let output = type_on_host(cluster, cluster.qnetd_host(), &command)?;
            let mut words = output.split_whitespace().skip_while(|word| *word != "join");
            words.nth(1).unwrap_or_default().clone_into(&mut token);
        } else if step.place.starts_with("on the ") {
            type_on_node(cluster, NEW, &command)?;
        } else if step.place.starts_with("on each ") {
            type_on_node(cluster, 1, &command)?;
            type_on_node(cluster, 2, &command)?;
        } else {
            type_on_node(cluster, 1, &command)?;
        }
        let is_running = "systemctl is-active corosync-qdevice";
        if run_tool(cluster, cluster.node(NEW)?.host(), is_running).is_ok() {
            cluster.cut(&OLD, &[Place::Node(NEW), Place::Qnetd])?;
            watch_for_split_brain(cluster)?;
            cluster.heal()?;
            splits += 1;
        }
    }
    Ok(splits)
}
