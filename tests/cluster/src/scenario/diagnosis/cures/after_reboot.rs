//! Verdicts about a corosync.conf that corosync has not started with yet, tested by a reboot.

use super::machines::Machines;
use super::status::{says, with_device};
use crate::cluster::EVENT_TIMEOUT;
use crate::conf::{Conf, Device};
use crate::scenario::steps::administrator::edit;
use crate::scenario::steps::commands::{STOP, places, start_without_device};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-no-start",
            "the file of node 2 has two_node beside the device, so corosync does not start again",
            conflicting_file,
        ),
        scenario(
            "verdict-outdated",
            "node 2 has an older config_version, so corosync exits after its next start",
            outdated_file,
        ),
        scenario(
            "verdict-reboot-in-split",
            "two nodes without a device expect one vote, and reboot during a split",
            reboot_in_split,
        ),
    ]
}

/// Restarts corosync on node 2, where it must exit. With an outdated file, its exit status is 0.
fn expect_no_start(machines: Machines<'_>) -> Result<()> {
    machines.run("n2", STOP)?;
    let text = machines.run("n2", "timeout 30 corosync -f 2>&1 || echo status $?")?;
    ensure!(
        !text.contains("status 12"),
        "corosync has not exited: {text}"
    );
    Ok(())
}

fn conflicting_file(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        edit(machines.0, 2, |text| {
            text.replace("quorum {", "quorum {\n two_node: 1")
        })?;
        says(machines, "n2", &["corosync will NOT START on this node"])?;
        expect_no_start(machines)
    })
}

fn outdated_file(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        for (id, version) in [(1, 6), (2, 5)] {
            edit(machines.0, id, |text| {
                text.replace("totem {", &format!("totem {{\n config_version: {version}"))
            })?;
        }
        machines.run("n1", "corosync-cfgtool -R")?;
        says(machines, "n1", &["NOT START on a node with an outdated"])?;
        expect_no_start(machines)
    })
}

fn reboot_in_split(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::default());
    // The split brain is the result that the verdict predicts.
    stage.with_cluster_tolerating(Duration::MAX, conf, |cluster, _| {
        let machines = Machines(cluster);
        start_without_device(cluster, "")?;
        for id in cluster.ids() {
            edit(cluster, id, |text| {
                text.replace("quorum {", "quorum {\n expected_votes: 1")
            })?;
        }
        says(machines, "n1", &["After a reboot during a split"])?;
        cluster.cut(&places(&[1]), &places(&[2]))?;
        machines.run("nodes", &format!("{STOP} && systemctl start corosync"))?;
        let votes = cluster.votes();
        votes.settle("two quorate halves", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |node| node.in_service() && node.members.len() == 1)
        })?;
        Ok(())
    })
}
