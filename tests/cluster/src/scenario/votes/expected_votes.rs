//! Tests nodes that expect different numbers of votes.
//!
//! If corosync.conf has `votes` for the device, a corosync that has just started leaves them out of
//! its expected votes.

use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::quorum_status::Flag;
use crate::scenario::steps::arbiters::reload;
use crate::scenario::steps::partitions::{
    cut_from_arbiter, ensure_served, outlast_handover, split, wait_for_connection,
    wait_for_no_quorum, wait_for_service, wait_for_status,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::{Algorithm, NodeId};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "expected-new-node",
            "lms: a third node starts before the others reload, and they lose qnetd: it does not get the vote",
            only_ours(new_node),
        ),
        Scenario::new(
            "expected-too-few",
            "lms, votes: 1: three nodes boot, and only node 1 reaches qnetd: it stays without quorum beside the others",
            only_ours(too_few),
        ),
        Scenario::new(
            "expected-in-file",
            "the same with expected_votes: two nodes need the vote, and are quorate with it",
            only_ours(in_file),
        ),
        Scenario::new(
            "expected-reboot",
            "a node reboots into a quorate partition: it reports the expected votes, and shortens its heartbeat",
            only_ours(reboot),
        ),
        Scenario::new(
            "expected-one-of-two",
            "ffsplit, votes: 1: one of two nodes boots, and is quorate with the vote",
            only_ours(|stage| half_boots(stage, 2, &[2])),
        ),
        Scenario::new(
            "expected-two-of-four",
            "ffsplit, votes: 1: two of four nodes boot, and are quorate with the vote",
            only_ours(|stage| half_boots(stage, 4, &[3, 4])),
        ),
    ]
}

fn lms(nodes: u32, votes: Option<u32>) -> Conf {
    let device = Device {
        algorithm: Algorithm::Lms,
        votes,
        ..Device::default()
    };
    Conf::of_nodes(nodes, device)
}

/// The old nodes are quorate without the device, with two of three votes. The new one would be with
/// three of five.
fn new_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(lms(2, None), |cluster, _| {
        cluster.boot()?;
        cluster.add_node(NodeId(3))?.configure(&lms(3, None))?;
        cluster.start_node(3)?;
        wait_for_connection(cluster, 3)?;
        let began = cut_from_arbiter(cluster, &[1, 2])?;
        outlast_handover(cluster)?;
        let cast = cluster.votes().last(3, |s| s.has(Flag::Cast));
        ensure!(cast.is_none(), "node 3 got the vote");
        ensure_served(cluster, 1, began)?;

        cluster.heal()?;
        cluster.configure(lms(3, None))?;
        reload(cluster, 1)?;
        cluster.wait_for_all_votes().map(drop)
    })
}

/// Nodes 2 and 3 are quorate with two of three votes. Node 1 would be too, with the vote of the
/// device.
fn too_few(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(lms(3, Some(1)), |cluster, _| {
        boot_apart(cluster)?;
        wait_for_service(cluster, &[2, 3])?;
        outlast_handover(cluster)?;
        cluster.heal()?;
        cluster.wait_for_all_votes().map(drop)
    })
}

fn in_file(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        expected: Some(4),
        ..lms(3, Some(1))
    };
    stage.with_cluster(conf, |cluster, _| {
        boot_apart(cluster)?;
        wait_for_no_quorum(cluster, &[2, 3])?;
        cluster.join(&[Place::Node(2), Place::Node(3)], &[Place::Qnetd])?;
        cluster.kill_node(1)?;
        wait_for_service(cluster, &[2, 3])?;
        cluster.heal()?;
        cluster.start_node(1)?;
        cluster.wait_for_all_votes()?;
        cluster.kill_node(3)?;
        wait_for_service(cluster, &[1, 2]).map(drop)
    })
}

/// Starts three nodes. Nodes 2 and 3 reach neither node 1 nor the arbiter.
fn boot_apart(cluster: &mut Cluster) -> Result<()> {
    split(cluster, &[1], &[2, 3])?;
    cut_from_arbiter(cluster, &[2, 3])?;
    cluster.start_qnetd(&[])?;
    for id in cluster.ids() {
        cluster.start_node(id)?;
    }
    wait_for_connection(cluster, 1)
}

/// votequorum adopts the expected votes of the quorate partition, but sends no notification about
/// them.
fn reboot(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let setting = format!("net_adaptive_heartbeat_interval={SHORT_HEARTBEAT}");
        cluster.set_qdevice_options(&["-f", "-d", "-S", &setting]);
        cluster.boot()?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        // The qdevice must start before its corosync has met node 1.
        split(cluster, &[1], &[2])?;
        cluster.start_node(2)?;
        wait_for_connection(cluster, 2)?;
        cluster.heal()?;
        cluster.wait_for_all_votes()?;
        wait_for_status(cluster, 2, "has the short heartbeat", |status| {
            status["link"]["heartbeat_ms"] == SHORT_HEARTBEAT
        })?;
        wait_for_status(cluster, 2, "expects 3 votes", |status| {
            status["expected_votes"] == 3
        })
    })
}

/// In milliseconds. The usual heartbeat of [`Device::default`] is 4000.
const SHORT_HEARTBEAT: u32 = 2000;

/// The absent half cannot be quorate without the vote, whatever it expects.
fn half_boots(stage: &Stage<'_>, nodes: u32, half: &[u32]) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(nodes, Device::default()), |cluster, _| {
        cluster.start_qnetd(&[])?;
        for &id in half {
            cluster.start_node(id)?;
        }
        wait_for_service(cluster, half)?;
        // The watchers of the nodes report the quorum at slightly different times.
        let began = Moment::now();
        interrupt::pause(cluster.conf().device.timeout * 2)?;
        half.iter()
            .try_for_each(|&id| ensure_served(cluster, id, began))
    })
}
