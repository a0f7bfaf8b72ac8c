//! Tests `corosync-qdevice-tool force-quorum`.

use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::process::Finished;
use crate::program::Side;
use crate::scenario::steps::administrator::{shell, type_on_node};
use crate::scenario::steps::partitions::{
    cut_from_arbiter, ensure_served, outlast_handover, split, wait_for_no_quorum, wait_for_service,
    wait_for_status,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, anyhow, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::thread;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "force-quorum",
            "node 2 and the arbiter are lost, and node 1 forces its vote; node 2 returns, then splits",
            only_ours(|stage| last_node(stage, WaitForAll::No)),
        ),
        Scenario::new(
            "force-wait-for-all",
            "the same with wait_for_all",
            only_ours(|stage| last_node(stage, WaitForAll::Yes)),
        ),
        Scenario::new(
            "force-beside-lease",
            "node 2 serves until the arbiter dies; force-quorum on node 1 waits for its lease, and ends when the arbiter is back",
            only_ours(beside_lease),
        ),
        Scenario::new(
            "force-interrupted",
            "Ctrl-C ends force-quorum while it waits: the vote is not cast",
            only_ours(interrupted),
        ),
        Scenario::new(
            "force-split",
            "two of three nodes split while force-quorum waits on both: neither becomes quorate",
            only_ours(split_while_waiting),
        ),
    ]
}

fn last_node(stage: &Stage<'_>, wait_for_all: WaitForAll) -> Result<Outcome> {
    let conf = Conf {
        wait_for_all,
        ..Conf::of_nodes(2, Device::default())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        boot(cluster)?;
        cluster.kill_node(2)?;
        cluster.take_qnetd()?.kill()?;
        wait_for_no_quorum(cluster, &[1])?;
        force(cluster, 1, "--dry-run")?.success("a dry run")?;
        ensure!(force(cluster, 1, "--json")?.code == Some(1), "no consent");
        wait_for_status(cluster, 1, "is not forced", |now| now["forced"].is_null())?;

        let asked = Moment::now();
        force(cluster, 1, "--yes")?.success("force-quorum")?;
        let quorate = wait_for_service(cluster, &[1])?;
        outcome.add("quorate after", quorate.since(asked));
        wait_for_status(cluster, 1, "shows the forced vote", |now| {
            now["health"]["state"] == "forced" && now["forced"]["is_cast"] == true
        })?;
        let metrics = shell(
            cluster,
            cluster.node(1)?.host(),
            "corosync-qdevice-tool metrics",
        )?;
        ensure!(
            metrics.contains("corosync_qdevice_vote_forced 1"),
            "{metrics}"
        );
        interrupt::pause(cluster.conf().device.timeout * 3 / 2)?;
        ensure_served(cluster, 1, quorate)?;

        // The files of a killed corosync prevent its next start.
        type_on_node(cluster, 2, "rm -rf /dev/shm/* /run/corosync.pid")?;
        cluster.start_node(2)?;
        wait_for_service(cluster, &[1, 2])?;
        split(cluster, &[1], &[2])?;
        wait_for_no_quorum(cluster, &[1])?;
        wait_for_no_quorum(cluster, &[2]).map(drop)
    })
}

/// The administrator is wrong about node 2, but right that the arbiter has died.
fn beside_lease(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        boot(cluster)?;
        split(cluster, &[1], &[2])?;
        wait_for_no_quorum(cluster, &[2])?;
        let refusal = force(cluster, 2, "--yes")?;
        ensure!(refusal.stderr.contains("responding"), "{refusal:?}");
        cut_from_arbiter(cluster, &[1])?;
        wait_for_service(cluster, &[2])?;

        cluster.take_qnetd()?.kill()?;
        force(cluster, 1, "--yes")?.success("force-quorum")?;
        wait_for_service(cluster, &[1])?;
        wait_for_no_quorum(cluster, &[2])?;

        cluster.join(&[Place::Node(1)], &[Place::Qnetd])?;
        cut_from_arbiter(cluster, &[2])?;
        let began = Moment::now();
        cluster.start_qnetd(&[])?;
        wait_for_status(cluster, 1, "has the vote of the arbiter", |now| {
            now["forced"].is_null() && now["cast"]["vote"] == "ack"
        })?;
        ensure_served(cluster, 1, began)
    })
}

fn interrupted(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        boot(cluster)?;
        cluster.kill_node(2)?;
        cluster.take_qnetd()?.kill()?;
        wait_for_no_quorum(cluster, &[1])?;
        let command = "timeout -s INT 3 corosync-qdevice-tool force-quorum --yes || true";
        let output = shell(cluster, cluster.node(1)?.host(), command)?;
        ensure!(output.contains("Waiting"), "{output}");
        outlast_handover(cluster)?;
        wait_for_status(cluster, 1, "has never been forced", |now| {
            now["forced"].is_null() && !now["history"].to_string().contains("forced")
        })?;
        wait_for_no_quorum(cluster, &[1]).map(drop)
    })
}

fn split_while_waiting(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(3, device), |cluster, _| {
        boot(cluster)?;
        cluster.kill_node(3)?;
        cluster.take_qnetd()?.kill()?;
        wait_for_no_quorum(cluster, &[1, 2])?;
        let cluster = &*cluster;
        thread::scope(|scope| {
            let commands = [1, 2].map(|node| scope.spawn(move || force(cluster, node, "--yes")));
            for node in [1, 2] {
                wait_for_status(cluster, node, "waits", |now| now["forced"].is_object())?;
            }
            split(cluster, &[1], &[2])?;
            for command in commands {
                let finished = command.join().map_err(|_| anyhow!("a thread panicked"))??;
                ensure!(
                    finished.stderr.contains("membership has changed"),
                    "{finished:?}"
                );
            }
            anyhow::Ok(())
        })?;
        outlast_handover(cluster)?;
        wait_for_no_quorum(cluster, &[1])?;
        wait_for_no_quorum(cluster, &[2]).map(drop)
    })
}

/// Starts the cluster, and waits until the nodes know that all of them use leases.
fn boot(cluster: &mut Cluster) -> Result<()> {
    cluster.boot()?;
    for node in cluster.ids() {
        wait_for_status(cluster, node, "has stored the arbiter", |now| {
            now["agreement"]["is_configured"] == true
        })?;
    }
    Ok(())
}

fn force(cluster: &Cluster, node: u32, option: &str) -> Result<Finished> {
    cluster.qdevice_tool(node, Side::Ours, &["force-quorum", option])
}
