//! Tests programs that hang and resume, as on a machine that swaps or migrates.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::wait_for_survivor;
use crate::scenario::{Outcome, Scenario, Stage, TOLERANCE};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "qdevice-frozen",
            "a qdevice hangs for half a minute: its node loses the vote and gets it back",
            qdevice,
        ),
        Scenario::new(
            "qnetd-frozen",
            "qnetd hangs for half a minute: the nodes lose its vote and get it back",
            qnetd,
        ),
        Scenario::new(
            "corosync-frozen",
            "corosync on the tie-breaker's node hangs for ten seconds: the other node stays quorate",
            corosync,
        ),
    ]
}

fn qdevice(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let frozen = suspend(cluster.node(1)?.qdevice()?)?;
        let goal = "node 1 has lost the device's vote, node 2 keeps it";
        let gone = cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            let (without, with) = (now.node(1), now.node(2));
            without.total == 2
                && !without.has(Flag::Alive)
                && without.in_service()
                && with.total == 3
                && with.in_service()
        })?;
        outcome.add("vote gone", gone.since(frozen));
        until(frozen, HALF_A_MINUTE)?;
        ensure!(
            !cluster.votes().present().node(1).has(Flag::Cast),
            "a suspended qdevice has voted"
        );
        let resumed = resume(cluster.node(1)?.qdevice()?)?;
        outcome.add("back", cluster.wait_for_all_votes()?.since(resumed));
        Ok(())
    })
}

fn qnetd(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let frozen = suspend(cluster.qnetd()?)?;
        // The nodes still see each other, so they stay quorate without the arbiter.
        let gone = cluster
            .votes()
            .settle("no vote of a device", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2], |s| {
                    s.total == 2 && !s.has(Flag::Cast) && s.in_service()
                })
            })?;
        outcome.add("vote gone", gone.since(frozen));
        until(frozen, HALF_A_MINUTE)?;
        let present = cluster.votes().present();
        ensure!(
            present.all(&[1, 2], |s| s.total == 2 && s.in_service()),
            "the nodes are not quorate without the arbiter"
        );
        let resumed = resume(cluster.qnetd()?)?;
        outcome.add("back", cluster.wait_for_all_votes()?.since(resumed));
        Ok(())
    })
}

/// Suspends corosync on node 1 for ten seconds, to cause a failover to node 2.
///
/// Meanwhile, node 1 is still recorded as quorate. That is harmless, because applications get no
/// reply from a suspended corosync.
fn corosync(stage: &Stage<'_>) -> Result<Outcome> {
    let tolerated = TEN_SECONDS + Duration::from_secs(1);
    let conf = Conf::of_nodes(2, Device::default());
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.boot()?;
        let frozen = suspend(cluster.node(1)?.corosync()?)?;
        let taken = wait_for_survivor(cluster, 2)?;
        outcome.add("node 2 in", taken.since(frozen));
        until(frozen, TEN_SECONDS)?;
        let resumed = resume(cluster.node(1)?.corosync()?)?;
        outcome.add("back", cluster.wait_for_all_votes()?.since(resumed));
        ensure_no_vote_alone(cluster, resumed)
    })
}

/// Fails if node 1 was quorate alone, with the device's vote, after `resumed`.
fn ensure_no_vote_alone(cluster: &Cluster, resumed: Moment) -> Result<()> {
    for entry in cluster.votes().entries() {
        let later = entry.node.0 == 1 && entry.at > resumed + TOLERANCE;
        let served = entry
            .quorum_status
            .as_ref()
            .is_some_and(|now| now.members.len() == 1 && now.in_service() && now.has(Flag::Cast));
        ensure!(
            !(later && served),
            "node 1 was quorate alone with the vote: {entry:?}"
        );
    }
    Ok(())
}

fn suspend(daemon: &Daemon) -> Result<Moment> {
    daemon.suspend()?;
    Ok(Moment::now())
}

fn resume(daemon: &Daemon) -> Result<Moment> {
    daemon.resume()?;
    Ok(Moment::now())
}

fn until(since: Moment, length: Duration) -> Result<()> {
    interrupt::pause((since + length).left())
}

const HALF_A_MINUTE: Duration = Duration::from_secs(30);
const TEN_SECONDS: Duration = Duration::from_secs(10);
