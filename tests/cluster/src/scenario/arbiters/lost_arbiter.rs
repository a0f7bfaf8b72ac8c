//! Tests an arbiter that stops and restarts, and a node that loses its connection to the arbiter.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place, QNETD_NAME};
use crate::conf::{Conf, Device, Tls};
use crate::interrupt;
use crate::keys::{CertificateSource, enrol};
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::{wait_for_all_nodes, wait_for_service, wait_for_winner};
use crate::scenario::steps::timing::{pause_randomly, time_without_quorum};
use crate::scenario::{Outcome, Scenario, Stage, Tier, total_overlap};
use anyhow::{Result, ensure};
use qdevice_pki::certs::KeyKind;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "qnetd-restart",
            "qnetd is killed and restarted: the nodes get its vote back",
            restart,
        )
        .quick()
        .with_c_nodes(Tier::Quick),
        Scenario::new(
            "last-node-restart",
            "qnetd restarts while its vote keeps a single node quorate: our nodes stay quorate",
            |stage| last_node(stage, Device::default(), &[Duration::from_millis(200)]),
        ),
        Scenario::new(
            "last-node-restarts",
            "the same with default times and longer absences of qnetd",
            |stage| last_node(stage, Device::with_default_times(), &ABSENCES),
        )
        .release_only(),
        Scenario::new(
            "server-made-anew",
            "qnetd is made anew with its certificates, but without its state, while a single node needs its vote",
            |stage| match stage.pairing.qnetd {
                Side::Ours => made_anew(stage),
                // The C qnetd stores only certificates, so this would be `last-node-restart`.
                Side::C => Ok(Outcome::LEFT_OUT),
            },
        ),
        Scenario::new(
            "return-in-split",
            "node 2 reconnects to qnetd while it loses node 1: it must not keep the vote",
            return_in_split,
        ),
    ]
}

/// Lets node 2 reconnect to qnetd just after a split.
///
/// Node 2 gets the vote while the token is lost, so votequorum restores this vote in the new ring.
/// Our qdevice must correct it at once, and not only with its next periodic poll.
fn return_in_split(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        // The new rings form after 11 s. That leaves time for several attempts to connect.
        token: Duration::from_secs(5),
        ..Conf::of_nodes(2, Device::default())
    };
    let timeout = conf.device.timeout;
    let tolerated = match stage.pairing.qdevice {
        Side::Ours => Duration::from_millis(50),
        Side::C => timeout,
    };
    stage.with_cluster_tolerating(tolerated, conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(2)], &[Place::Qnetd])?;
        let goal = "node 2 has lost the vote";
        cluster
            .votes()
            .settle(goal, EVENT_TIMEOUT, |now| now.node(2).total == 2)?;
        let split = cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        cluster.join(&[Place::Node(2)], &[Place::Qnetd])?;
        let decided = wait_for_winner(cluster, 1, 2)?;
        outcome.add("decided", decided.since(split));
        let cast = cluster
            .votes()
            .last(2, |s| s.members.len() == 2 && s.has(Flag::Cast));
        ensure!(
            cast.is_some_and(|cast| cast > split),
            "node 2 has not got the vote without the token"
        );
        // Longer than the interval of qdevice's periodic poll.
        interrupt::pause(timeout / 2)?;
        outcome.add("both for", total_overlap(cluster));
        Ok(())
    })
}

/// Times for which qnetd is stopped.
const ABSENCES: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(5),
];

/// Stops or kills qnetd repeatedly while node 1 is quorate only because of the device's vote.
fn last_node(stage: &Stage<'_>, device: Device, absences: &[Duration]) -> Result<Outcome> {
    let timeout = device.timeout;
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        cluster.boot()?;
        cluster.isolate(Place::Node(2))?;
        wait_for_service(cluster, &[1])?;
        for absence in absences {
            for clean in [true, false] {
                pause_randomly(cluster)?;
                let began = Moment::now();
                let qnetd = cluster.take_qnetd()?;
                if clean {
                    qnetd.terminate()?;
                    qnetd.wait(EVENT_TIMEOUT)?;
                } else {
                    qnetd.kill()?;
                }
                interrupt::pause(*absence)?;
                cluster.start_qnetd(&[])?;
                // Long enough for old votes to expire, and for the wait of a server that starts
                // without saved state.
                interrupt::pause(timeout * 2)?;
                wait_for_service(cluster, &[1])?;
                let lost = time_without_quorum(cluster, 1, began);
                let how = if clean { "stopped" } else { "killed" };
                outcome.add(format!("{how} for {absence:?}, without quorum"), lost);
                let is_ours = [stage.pairing.qdevice, stage.pairing.qnetd] == [Side::Ours; 2];
                ensure!(
                    !is_ours || lost.is_zero(),
                    "node 1 was not quorate for {lost:?} after qnetd was {how}"
                );
            }
        }
        cluster.heal()?;
        Ok(())
    })
}

fn restart(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        let killed = Moment::now();
        cluster.take_qnetd()?.kill()?;
        if stage.pairing.qdevice == Side::C {
            // Ours keeps the vote until its lease ends.
            outcome.add("vote gone", wait_for_no_vote(cluster)?.since(killed));
        }
        let started = Moment::now();
        cluster.start_qnetd(&[])?;
        wait_for_all_nodes(cluster)?;
        outcome.add("back", cluster.wait_for_all_votes()?.since(started));
        Ok(())
    })
}

/// Waits until both nodes have lost the arbiter's vote. They stay quorate, because they see each
/// other.
fn wait_for_no_vote(cluster: &Cluster) -> Result<Moment> {
    cluster
        .votes()
        .settle("no vote of a device", EVENT_TIMEOUT, |now| {
            now.all(&[1, 2], |s| {
                s.total == 2 && !s.has(Flag::Cast) && s.in_service()
            })
        })
}

/// Replaces qnetd twice by one that has only its certificates. So does a container without a volume
/// for its state.
fn made_anew(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        tls: Tls::Required,
        ..Device::with_default_times()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        enrol(cluster, CertificateSource::Library(KeyKind::P256))?;
        cluster.boot()?;
        cluster.isolate(Place::Node(2))?;
        wait_for_service(cluster, &[1])?;
        for how in ["stopped", "killed"] {
            pause_randomly(cluster)?;
            let began = Moment::now();
            let qnetd = cluster.take_qnetd()?;
            if how == "stopped" {
                qnetd.terminate()?;
                qnetd.wait(EVENT_TIMEOUT)?;
            } else {
                qnetd.kill()?;
            }
            cluster.remove_qnetd_state(QNETD_NAME)?;
            interrupt::pause(Duration::from_secs(1))?;
            cluster.start_qnetd(&[])?;
            interrupt::pause(cluster.conf().device.timeout * 2)?;
            wait_for_service(cluster, &[1])?;
            let lost = time_without_quorum(cluster, 1, began);
            outcome.add(format!("{how}, without quorum"), lost);
            let is_ours = [stage.pairing.qdevice, stage.pairing.qnetd] == [Side::Ours; 2];
            ensure!(
                !is_ours || lost.is_zero(),
                "node 1 was not quorate for {lost:?} after qnetd was {how} and made anew"
            );
        }
        cluster.heal()?;
        Ok(())
    })
}
