//! Runs nodes with the marker that `join` and `arbiters set` leave.

mod mixed;

use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT, QNETD_NAME};
use crate::conf::{Conf, Device};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::administrator::{run_tool, watch_for_split_brain};
use crate::scenario::steps::commands::{
    STOP, expect_partitions, expect_refusal, expect_state, expect_waiting, heal, on_node,
    second_server, split,
};
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = vec![
        Scenario::new(
            "released-marker",
            "a node with the marker of an earlier release casts no vote until the other node has the device",
            only_ours(|stage| {
                wait_for_other_node(stage, MARKER)?;
                wait_for_other_node(stage, CHANGE_MARKER)
            }),
        ),
        Scenario::new(
            "marker-old-vote",
            "the vote of the last daemon ends the wait after join only on a node that has a stored agreement",
            only_ours(restart_with_marker),
        ),
        Scenario::new(
            "marker-change",
            "the nodes leave a C arbiter that still runs; a repeated command and a split come between their runs",
            only_ours(|stage| beside_c_arbiter(stage, change_with_split)),
        )
        .against_c(),
        Scenario::new(
            "marker-take-over",
            "a C arbiter and node 2 are lost; arbiters set names the take-over, which asks nothing",
            only_ours(|stage| beside_c_arbiter(stage, change_with_take_over)),
        )
        .against_c()
        .release_only(),
    ];
    scenarios.extend(mixed::scenarios());
    scenarios
}

const MARKER: &str = include_str!("../../../../programs/released/files/ad34e399/qdevice-joining");
const CHANGE_MARKER: &str =
    include_str!("../../../../programs/released/files/a4aa5cca/qdevice-joining");
const PLACE: &str = "/var/lib/corosync/qdevice-joining";
const RECORD: &str = "/var/lib/corosync/qdevice-servers.json";
/// The record of a node whose arbiter is the C program.
const RECORD_WITHOUT_ID: &str = r#"{"cluster":"test","ids":{"10.77.0.100":18446744073709551615}}"#;

fn wait_for_other_node(stage: &Stage<'_>, marker: &str) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.node(1)?.host().write(PLACE, marker)?;
        cluster.start_qnetd(&[])?;
        cluster.start_corosync()?;
        cluster.start_qdevice(1)?;
        cluster.votes().settle("a device", EVENT_TIMEOUT, |now| {
            now.node(1).has(Flag::Registered)
        })?;
        interrupt::pause(Duration::from_secs(3))?;
        let cast_at = cluster.votes().last(1, |status| status.has(Flag::Cast));
        ensure!(cast_at.is_none(), "node 1 has not waited for node 2");
        cluster.start_qdevice(2)?;
        cluster.wait_for_all_votes()?;
        wait_for_removal(cluster)
    })
}

/// An interrupted command leaves the marker beside a daemon that works, and the administrator then
/// restarts that.
fn restart_with_marker(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        cluster.node(1)?.host().write(PLACE, MARKER)?;
        cluster.restart_qdevice(1, Duration::ZERO)?;
        wait_for_removal(cluster)?;
        wait_for_service(cluster, &[1])?;

        let daemon = cluster.node_mut(1)?.take_qdevice()?;
        daemon.end_for_restart()?;
        daemon.wait(EVENT_TIMEOUT)?;
        let host = cluster.node(1)?.host();
        host.write(PLACE, MARKER)?;
        host.write(RECORD, RECORD_WITHOUT_ID)?;
        cluster.start_qdevice(1)?;
        cluster.votes().settle("the wait", EVENT_TIMEOUT, |now| {
            now.node(1).has(Flag::Registered) && !now.node(1).has(Flag::Cast)
        })?;
        cluster.start_node(2)?;
        cluster.wait_for_all_votes()?;
        wait_for_removal(cluster)
    })
}

/// Runs two nodes with a C arbiter, so that they have no agreement. `play` gets the command that
/// changes to our arbiter.
fn beside_c_arbiter(
    stage: &Stage<'_>,
    play: fn(&Cluster, Daemon, &str) -> Result<()>,
) -> Result<Outcome> {
    with_c_arbiter_and_ours(stage, |cluster, arbiter, _| {
        play(
            cluster,
            arbiter,
            &format!("arbiters set {}", addresses(2)[1]),
        )
    })
}

/// Runs two nodes with a C arbiter. `play` also gets the host of an unused arbiter of ours.
fn with_c_arbiter_and_ours(
    stage: &Stage<'_>,
    play: impl FnOnce(&Cluster, Daemon, &Host) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let arbiter = cluster.run_qnetd(Side::C, QNETD_NAME, &[])?;
        for id in cluster.ids() {
            run_tool(
                cluster,
                cluster.node(id)?.host(),
                "systemctl start corosync-qdevice",
            )?;
        }
        cluster.wait_for_all_votes()?;
        let (second, _) = second_server(cluster)?;
        play(cluster, arbiter, &second)
    })
}

fn change_with_split(cluster: &Cluster, arbiter: Daemon, set: &str) -> Result<()> {
    for _ in 0..2 {
        expect_waiting(&on_node(cluster, 1, set)?, &[2])?;
    }
    let written = std::fs::read_to_string(cluster.node(1)?.host().outside(PLACE)?)?;
    ensure!(
        written == CHANGE_MARKER,
        "the marker has changed: {written}"
    );
    split(cluster, &[1], &[2], &[2])?;
    watch_for_split_brain(cluster)?;
    heal(cluster)?;
    expect_state(&on_node(cluster, 2, set)?, "voting")?;
    arbiter.kill()?;
    wait_for_removal(cluster)
}

fn change_with_take_over(cluster: &Cluster, arbiter: Daemon, set: &str) -> Result<()> {
    arbiter.kill()?;
    run_tool(cluster, cluster.node(2)?.host(), STOP)?;
    expect_partitions(cluster, &[1], &[], &[])?;
    expect_refusal(cluster, 1, set, "previous arbiters are off")?;
    expect_state(
        &on_node(cluster, 1, &format!("{set} --take-over"))?,
        "voting",
    )?;
    expect_partitions(cluster, &[1], &[], &[1])
}

fn wait_for_removal(cluster: &Cluster) -> Result<()> {
    let marker = cluster.node(1)?.host().outside(PLACE)?;
    interrupt::until("removal of the marker", EVENT_TIMEOUT, || {
        Ok((!marker.exists()).then_some(()))
    })
}
