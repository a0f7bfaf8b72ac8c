//! Tests restarts of qnetd while a cluster is split. The partition with the vote must keep it.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Side};
use crate::quorum_status::QuorumStatus;
use crate::scenario::steps::partitions::{wait_for_all_nodes, wait_for_winner};
use crate::scenario::steps::timing::time_without_quorum;
use crate::scenario::{Outcome, Stage};
use crate::votes::Present;
use anyhow::{Context as _, Result};
use libqdevice::base::{Algorithm, KeepActivePartition};
use libqdevice::vote::WaitForAll;

/// Restarts qnetd while two nodes are split under `wait_for_all`.
///
/// Only node 1 can be quorate, because node 2 has lost its quorum and now needs all votes. If node
/// 2 reconnects first, the C qnetd rejects node 1, and no node is quorate.
pub(super) fn under_wait_for_all(stage: &Stage<'_>, device: Device) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..device
    };
    let conf = Conf {
        wait_for_all: WaitForAll::Yes,
        ..Conf::of_nodes(2, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_winner(cluster, 1, 2)?;
        let killed = restart(cluster)?;
        wait_for_all_nodes(cluster)?;
        if is_ours(cluster.pairing()) {
            wait_for_winner(cluster, 1, 2)?;
        } else {
            interrupt::pause(cluster.conf().device.timeout)?;
        }
        outcome.add("not served", time_without_quorum(cluster, 1, killed));
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Restarts qnetd while nodes 3 and 4 have the vote. They must keep it.
///
/// The tie-breaker prefers nodes 1 and 2, but `keep_active_partition_tie_breaker` is on.
pub(super) fn of_an_active_half(stage: &Stage<'_>, device: Device) -> Result<Outcome> {
    let device = Device {
        keep_active: Some(KeepActivePartition::Enabled),
        ..device
    };
    let (favourites, active) = ([1, 2], [3, 4]);
    stage.with_cluster(Conf::of_nodes(4, device), |cluster, outcome| {
        cluster.boot()?;
        let favourite_places = favourites.map(Place::Node);
        cluster.cut(&favourite_places, &active.map(Place::Node))?;
        cluster.cut(&favourite_places, &[Place::Qnetd])?;
        let half = |now: &Present, has: [u32; 2], has_not: [u32; 2]| {
            now.all(&has, |s| s.in_service() && s.total == 3)
                && now.all(&has_not, |s| !s.in_service() && !s.syncing)
        };
        let goal = "nodes 3 and 4 are quorate";
        cluster
            .votes()
            .settle(goal, EVENT_TIMEOUT, |now| half(now, active, favourites))?;
        cluster.join(&favourite_places, &[Place::Qnetd])?;
        wait_for_all_nodes(cluster)?;
        let killed = restart(cluster)?;
        wait_for_all_nodes(cluster)?;
        let goal = "one half is quorate";
        cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            half(now, active, favourites)
                || !is_ours(cluster.pairing()) && half(now, favourites, active)
        })?;
        let stayed = half(&cluster.votes().present(), active, favourites);
        let since = cluster
            .votes()
            .since(if stayed { 3 } else { 1 }, QuorumStatus::in_service);
        let what = if stayed { "stays" } else { "moves" };
        outcome.add(what, since.context(goal)?.since(killed));
        let healed = cluster.heal()?;
        outcome.add("healed", cluster.wait_for_all_votes()?.since(healed));
        Ok(())
    })
}

/// Returns whether qnetd is ours. Only our qnetd remembers the active partition after a restart.
fn is_ours(pairing: Pairing) -> bool {
    pairing.qnetd == Side::Ours
}

/// Restarts qnetd. Returns the time at which it was stopped.
///
/// Kills qnetd if the qdevices are ours, because they report their vote to the new process. The C
/// qdevice does not, so qnetd must stop cleanly and save its state.
fn restart(cluster: &mut Cluster) -> Result<Moment> {
    let ended = Moment::now();
    let qnetd = cluster.take_qnetd()?;
    match cluster.pairing().qdevice {
        Side::Ours => qnetd.kill()?,
        Side::C => {
            qnetd.terminate()?;
            qnetd.wait(EVENT_TIMEOUT)?;
        }
    }
    cluster.start_qnetd(&[])?;
    Ok(ended)
}
