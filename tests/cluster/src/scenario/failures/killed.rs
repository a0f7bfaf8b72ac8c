//! Tests clusters in which programs of a node are killed.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "node-killed",
            "all programs of a node are killed: the survivor keeps quorum",
            node_killed,
        )
        .quick(),
        Scenario::new(
            "corosync-killed",
            "corosync is killed while its qdevice runs, which exits with 1",
            corosync_killed,
        ),
        Scenario::new(
            "qdevice-killed",
            "a qdevice is killed and restarted: its node loses the vote and gets it back",
            qdevice_killed,
        ),
        Scenario::new(
            "qdevice-in-sync",
            "a qdevice is killed, and restarted while corosync waits for its vote",
            qdevice_started_in_sync,
        ),
    ]
}

fn node_killed(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let killed = Moment::now();
        let node = cluster.node_mut(1)?;
        let (corosync, qdevice) = (node.take_corosync()?, node.take_qdevice()?);
        corosync.kill()?;
        qdevice.kill()?;
        outcome.add("node 2 in", wait_for_survivor(cluster, 2)?.since(killed));
        restart(cluster, outcome)
    })
}

fn corosync_killed(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let killed = Moment::now();
        let limit = match cluster.pairing().qdevice {
            Side::Ours => NOTICE_TIMEOUT,
            // The C daemon notices as quickly, but a request to the dead corosync can then delay
            // its exit by 2 s.
            Side::C => EVENT_TIMEOUT,
        };
        let node = cluster.node_mut(1)?;
        node.take_corosync()?.kill()?;
        let status = node.take_qdevice()?.wait(limit)?;
        outcome.add("qdevice ended", Moment::now().since(killed));
        ensure!(status.code() == Some(1), "the qdevice of node 1: {status}");
        outcome.add("node 2 in", wait_for_survivor(cluster, 2)?.since(killed));
        restart(cluster, outcome)
    })
}

fn qdevice_killed(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let killed = Moment::now();
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
        let goal = "node 1 has lost the device's vote, node 2 keeps it";
        let gone = cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            let (without, with) = (now.node(1), now.node(2));
            without.total == 2
                && !without.has(Flag::Alive)
                && without.in_service()
                && with.total == 3
                && with.in_service()
        })?;
        outcome.add("vote gone", gone.since(killed));
        let started = Moment::now();
        cluster.start_qdevice(1)?;
        outcome.add("back", cluster.wait_for_all_votes()?.since(started));
        Ok(())
    })
}

/// Kills a qdevice and splits the nodes. Starts a new qdevice while votequorum still waits for the
/// killed one.
fn qdevice_started_in_sync(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        // The new qdevice starts well within this time.
        let bound = cluster.conf().device.sync_timeout;
        cluster.votes().excuse_claims(bound);
        cluster
            .votes()
            .settle("node 1 waits", EVENT_TIMEOUT, |now| {
                now.node(1).syncing && now.node(1).members.len() == 1
            })?;
        let started = Moment::now();
        cluster.start_qdevice(1)?;
        let free = cluster
            .votes()
            .settle("end of the wait on node 1", EVENT_TIMEOUT, |now| {
                !now.node(1).syncing
            })?;
        outcome.add("free", free.since(started));
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Time limit for a qdevice to notice that corosync has exited, on a busy machine.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(2);

fn restart(cluster: &mut Cluster, outcome: &mut Outcome) -> Result<()> {
    let started = Moment::now();
    cluster.node_mut(1)?.start_corosync()?;
    let goal = "node 1 is a member again";
    cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
        now.all(&[1, 2], |s| s.members.len() == 2 && !s.syncing)
    })?;
    cluster.start_qdevice(1)?;
    outcome.add("node 1 back", cluster.wait_for_all_votes()?.since(started));
    Ok(())
}
