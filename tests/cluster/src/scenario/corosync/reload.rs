//! Tests changes of corosync.conf while the cluster runs.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Debug, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage, Tier};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::fs;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "reload",
            "corosync.conf gets a third node and is reloaded: qnetd gets the new node list, and the node joins",
            reload,
        ).with_c_arbiter(Tier::Quick),
        Scenario::new(
            "reload-times",
            "corosync.conf enables debug messages, shortens the timeout and is reloaded",
            change_settings,
        ),
    ]
}

fn reload(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        wait_for_configured(cluster, "1, 2", 2)?;
        cluster.configure(Conf::of_nodes(3, Device::default()))?;
        let reloaded = Moment::now();
        let host = cluster.node(1)?.host();
        host.succeed("corosync-cfgtool", &["-R"])?;
        wait_for_configured(cluster, "1, 2, 3", 2)?;
        outcome.add("qnetd follows", Moment::now().since(reloaded));
        let started = Moment::now();
        cluster.add_node(NodeId(3))?.start_corosync()?;
        cluster
            .votes()
            .settle("three members", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2, 3], |s| s.members.len() == 3 && !s.syncing)
            })?;
        cluster.start_qdevice(3)?;
        outcome.add("four votes", cluster.wait_for_all_votes()?.since(started));
        wait_for_configured(cluster, "1, 2, 3", 3)
    })
}

/// Enables debug messages and shortens the device timeout.
///
/// Our qdevice must then poll more often. The C qdevice does not, so its vote expires between two
/// polls.
fn change_settings(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.set_qdevice_options(&["-f"]);
        cluster.boot()?;
        for id in cluster.ids() {
            ensure!(
                !logs_debug(cluster, id)?,
                "debug messages are logged but not enabled"
            );
        }
        let device = Device {
            timeout: Device::default().timeout / 4,
            ..Device::default()
        };
        cluster.configure(Conf {
            debug: Debug::On,
            ..Conf::of_nodes(2, device)
        })?;
        let reloaded = Moment::now();
        let host = cluster.node(1)?.host();
        host.succeed("corosync-cfgtool", &["-R"])?;
        interrupt::until("debug messages of both", EVENT_TIMEOUT, || {
            let both = [logs_debug(cluster, 1)?, logs_debug(cluster, 2)?];
            Ok((both == [true, true]).then_some(()))
        })?;
        outcome.add("debug messages", Moment::now().since(reloaded));
        interrupt::pause((reloaded + Device::default().timeout).left())?;
        let expired = cluster.votes().entries().iter().any(|entry| {
            let quorum_status = entry.quorum_status.as_ref();
            entry.at > reloaded && quorum_status.is_some_and(|s| !s.has(Flag::Alive))
        });
        let expected = cluster.pairing().qdevice == Side::C;
        ensure!(
            expired == expected,
            "expired vote: {expired}, expected {expected}"
        );
        Ok(())
    })
}

fn logs_debug(cluster: &Cluster, id: u32) -> Result<bool> {
    let text = fs::read_to_string(cluster.node(id)?.qdevice()?.output())?;
    // Three words of time, then the level.
    let mut levels = text
        .lines()
        .filter_map(|line| line.split_whitespace().nth(3));
    Ok(levels.any(|level| level == "debug"))
}

/// Waits until the list of qnetd shows the configured nodes `list` for exactly `nodes` connected
/// nodes.
fn wait_for_configured(cluster: &Cluster, list: &str, nodes: usize) -> Result<()> {
    let line = format!("Configured node list:\t{list}");
    let goal = format!("{nodes} times {line:?} in qnetd's list");
    interrupt::until(&goal, EVENT_TIMEOUT, || {
        let shown = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l"])?;
        let found = shown.stdout.lines().filter(|one| one.trim() == line);
        Ok((found.count() == nodes).then_some(()))
    })
}
