//! Tests `wait_for_all`: it must neither cause split brain, nor stop the only partition that can
//! serve.

use crate::clock::Moment;
use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::Conf;
use crate::interrupt;
use crate::scenario::steps::arbiters::{boot, reload, restart_qdevices};
use crate::scenario::steps::partitions::{
    conf_with_wait_for_all, cut_from_arbiter, ensure_served, outlast_handover, outlast_old_quorum,
    split, wait_for_connection, wait_for_no_quorum, wait_for_service,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use libqdevice::vote::WaitForAll;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "wfa-own-votes",
            "lms, wait_for_all, votes: 1: node 2 dies, node 1 loses qnetd, node 2 boots and reaches only qnetd",
            only_ours(boots_apart),
        ),
        Scenario::new(
            "wfa-reconnects",
            "lms, wait_for_all, in a split: the serving node loses qnetd for long and reconnects, and keeps serving",
            only_ours(reconnects),
        ),
        Scenario::new(
            "wfa-reloaded",
            "lms, wait_for_all only by a reload, in a split: the node with the vote loses qnetd, the other takes over",
            only_ours(reloaded),
        ),
        Scenario::new(
            "wfa-late-node",
            "lms, wait_for_all: node 2 serves before node 1 notices the split, qnetd crashes, and then reaches one node after the other",
            only_ours(late_node),
        )
        .release_only(),
        Scenario::new(
            "wfa-half",
            "ffsplit, wait_for_all, four nodes in halves: a serving node loses qnetd, its partner keeps serving",
            only_ours(half),
        ),
        Scenario::new(
            "wfa-isolated",
            "ffsplit, wait_for_all: node 1 loses its network, and gives up its quorum before node 2 takes over",
            only_ours(isolated),
        ),
    ]
}

/// votequorum reads `wait_for_all` only at its start. So node 2 can use the vote, although cmap has
/// the key.
fn reloaded(stage: &Stage<'_>) -> Result<Outcome> {
    let at_start = Conf {
        wait_for_all: WaitForAll::No,
        ..conf_with_wait_for_all(2, Algorithm::Lms)
    };
    stage.with_cluster(at_start, |cluster, outcome| {
        cluster.boot()?;
        cluster.configure(conf_with_wait_for_all(2, Algorithm::Lms))?;
        reload(cluster, 1)?;
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            interrupt::until("wait_for_all in cmap", EVENT_TIMEOUT, || {
                let shown = host.succeed("corosync-cmapctl", &["quorum."])?;
                Ok(shown.contains("quorum.wait_for_all").then_some(()))
            })?;
        }
        restart_qdevices(cluster)?;
        wait_for_connection(cluster, 1)?;
        wait_for_connection(cluster, 2)?;
        cluster.wait_for_all_votes()?;
        split(cluster, &[1], &[2])?;
        wait_for_service(cluster, &[1])?;
        wait_for_no_quorum(cluster, &[2])?;
        let cut = cut_from_arbiter(cluster, &[1])?;
        outcome.add("node 2 in", wait_for_service(cluster, &[2])?.since(cut));
        Ok(())
    })
}

/// With `votes` in the file, a corosync that has just started expects only two votes. Its own and
/// that of the device are then "all".
fn boots_apart(stage: &Stage<'_>) -> Result<Outcome> {
    let mut conf = conf_with_wait_for_all(2, Algorithm::Lms);
    conf.device.votes = Some(1);
    stage.with_cluster(conf, |cluster, _| {
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        cluster.kill_node(2)?;
        wait_for_service(cluster, &[1])?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2), Place::Qnetd])?;
        cluster.start_node(2)?;
        wait_for_connection(cluster, 2)?;
        outlast_handover(cluster)?;
        cluster.heal()?;
        cluster.wait_for_all_votes().map(drop)
    })
}

/// Node 1 loses the arbiter while its ring forms. It must not wait for the arbiter for longer than
/// its lease.
fn isolated(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_wait_for_all(2, Algorithm::FfSplit),
        |cluster, outcome| {
            cluster.boot()?;
            let cut = cluster.isolate(Place::Node(1))?;
            outcome.add("node 2 in", wait_for_service(cluster, &[2])?.since(cut));
            wait_for_no_quorum(cluster, &[1]).map(drop)
        },
    )
}

/// Node 2 waits for all nodes, so the vote is of no use to it.
fn reconnects(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf_with_wait_for_all(2, Algorithm::Lms), |cluster, _| {
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        split(cluster, &[1], &[2])?;
        wait_for_service(cluster, &[1])?;
        wait_for_no_quorum(cluster, &[2])?;
        outlast_old_quorum(cluster)?;
        let began = cut_from_arbiter(cluster, &[1])?;
        outlast_handover(cluster)?;
        cluster.join(&[Place::Node(1)], &[Place::Qnetd])?;
        wait_for_connection(cluster, 1)?;
        interrupt::pause(cluster.conf().device.timeout)?;
        ensure_served(cluster, 1, began)
    })
}

/// Node 1 gets the vote from an arbiter that has forgotten node 2. It must not keep that vote,
/// because node 2 ends its wait.
fn late_node(stage: &Stage<'_>) -> Result<Outcome> {
    // A longer token timeout makes the delay of node 1 certain.
    let late = Conf {
        token: Duration::from_secs(8),
        ..conf_with_wait_for_all(2, Algorithm::Lms)
    };
    let ring_time = late.token * 11 / 5;
    // Node 1 reports its old quorum until its ring begins, although it has no token.
    stage.with_cluster_tolerating(
        ring_time,
        conf_with_wait_for_all(2, Algorithm::Lms),
        |cluster, _| {
            cluster.node(1)?.configure(&late)?;
            cluster.start_qnetd(&[])?;
            boot(cluster)?;
            cut_from_arbiter(cluster, &[1])?;
            outlast_handover(cluster)?;
            split(cluster, &[1], &[2])?;
            wait_for_service(cluster, &[2])?;
            cluster.take_qnetd()?.kill()?;
            cut_from_arbiter(cluster, &[2])?;
            wait_for_no_quorum(cluster, &[2])?;

            cluster.start_qnetd(&[])?;
            cluster.join(&[Place::Node(1)], &[Place::Qnetd])?;
            wait_for_service(cluster, &[1])?;
            interrupt::pause(ring_time)?;
            outlast_old_quorum(cluster)?;
            cut_from_arbiter(cluster, &[1])?;
            cluster.join(&[Place::Node(2)], &[Place::Qnetd])?;
            outlast_handover(cluster)?;
            wait_for_service(cluster, &[2])?;
            ensure!(
                !cluster.votes().present().node(1).claims_quorum(),
                "both nodes are quorate"
            );
            Ok(())
        },
    )
}

/// Nodes 3 and 4 wait for all nodes. They must not get the vote, although more of them are
/// connected.
fn half(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(
        conf_with_wait_for_all(4, Algorithm::FfSplit),
        |cluster, _| {
            cluster.boot()?;
            split(cluster, &[1, 2], &[3, 4])?;
            wait_for_service(cluster, &[1, 2])?;
            wait_for_no_quorum(cluster, &[3, 4])?;
            let (began, timeout) = (Moment::now(), cluster.conf().device.timeout);
            cut_from_arbiter(cluster, &[1])?;
            interrupt::pause(timeout * 2)?;
            cluster.join(&[Place::Node(1)], &[Place::Qnetd])?;
            wait_for_connection(cluster, 1)?;
            interrupt::pause(timeout / 2)?;
            ensure_served(cluster, 2, began)
        },
    )
}
