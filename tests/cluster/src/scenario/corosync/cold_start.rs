//! Starts a device while corosync synchronises a new ring. Its registration must not abort corosync
//! on another node.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, LOG, Transport};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::{Flag, QuorumStatus};
use crate::scenario::steps::partitions::{split, wait_for_service};
use crate::scenario::steps::timing::millis;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::Algorithm;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = vec![
        Scenario::new(
            "register-during-wait",
            "while votequorum waits for a dead daemon, the other node registers its device, and a new daemon ends the wait at once",
            only_ours(|stage| during_wait(stage, 2, WAIT)),
        ),
        Scenario::new(
            "register-beside-unknown-node",
            "the same while a third node has never started, so the new registration waits, but only briefly",
            only_ours(|stage| during_wait(stage, 3, WAIT * 3)),
        ),
        Scenario::new(
            "register-without-group",
            "a node that cannot load the library for process groups gets its vote",
            only_ours(without_group),
        ),
    ];
    for transport in Transport::ALL {
        scenarios.push(Scenario::new(
            format!("cold-start-{transport}"),
            "the daemon of node 2 starts while the nodes first meet on a slow link, six times; no corosync aborts",
            move |stage| cold_starts(stage, transport),
        ));
    }
    scenarios
}

const STARTS: u32 = 6;

/// With the C daemon, only counts the aborts.
fn cold_starts(stage: &Stage<'_>, transport: Transport) -> Result<Outcome> {
    let conf = Conf {
        transport,
        ..Conf::of_nodes(2, Device::default())
    };
    let mut rng = stage.random.numbers("cold-start");
    stage.with_cluster(conf, |cluster, _| {
        for id in cluster.ids() {
            // One packet every 10 ms. Not every kernel has netem, which could delay packets.
            let slow =
                "tc qdisc add dev eth0 root tbf rate 1280kbit mpu 1600 burst 1700 limit 100000";
            cluster.node(id)?.host().succeed("sh", &["-c", slow])?;
        }
        let mut merge_time = Duration::ZERO;
        for trial in 0..STARTS {
            let healed = start_apart_and_heal(cluster)?;
            if trial % 2 == 0 {
                merge_time = wait_for_merge(cluster)?.since(healed);
            } else {
                interrupt::pause(merge_time.saturating_sub(millis(&mut rng, 0, 200)))?;
            }
            cluster.start_qdevice(2)?;
            finish_trial(cluster)?;
        }
        let output = fs::read_to_string(cluster.node(1)?.host().output_of("corosync"))?;
        let aborts = output.matches("sender_node != NULL").count();
        let result = format!("{aborts} aborts in {STARTS} starts");
        println!("cold-start-{transport} {}: {result}", stage.pairing);
        ensure!(aborts == 0 || stage.pairing.qdevice == Side::C, result);
        cluster.boot()
    })
}

/// Starts corosync on both nodes, and lets them reach each other when both answer. Returns that
/// time.
fn start_apart_and_heal(cluster: &mut Cluster) -> Result<Moment> {
    split(cluster, &[1], &[2])?;
    for id in cluster.ids() {
        cluster.node(id)?.host().write(LOG, "")?;
        cluster.node_mut(id)?.start_corosync()?;
    }
    for id in cluster.ids() {
        wait_until(cluster, id, "a first ring", |s| s.members.len() == 1)?;
    }
    cluster.heal()
}

/// Reads the log, because votequorum reports a ring only when the danger is over.
fn wait_for_merge(cluster: &Cluster) -> Result<Moment> {
    let end = Moment::now() + EVENT_TIMEOUT;
    while !cluster
        .node(2)?
        .corosync_log()?
        .contains("Members joined: 1")
    {
        ensure!(!end.left().is_zero(), "the nodes have not met");
        interrupt::pause(Duration::from_millis(2))?;
    }
    Ok(Moment::now())
}

/// Waits until the registration has had its effect, and stops all programs.
fn finish_trial(cluster: &mut Cluster) -> Result<()> {
    let mut qdevice = cluster.node_mut(2)?.take_qdevice()?;
    let is_c = cluster.pairing().qdevice == Side::C;
    interrupt::until("a registration or an abort", EVENT_TIMEOUT, || {
        let status = cluster.votes().present().node(2);
        // The C daemon exits, or stays without a device, if votequorum loses its registration.
        let is_settled = status.members.len() == 2 && (is_c || status.has(Flag::Alive));
        let has_aborted = cluster.node_mut(1)?.check().is_err();
        Ok((is_settled || has_aborted).then_some(()))
    })?;
    if !is_c {
        qdevice.check()?;
    }
    drop(qdevice);
    for id in cluster.ids() {
        drop(cluster.node_mut(id)?.take_corosync()?);
    }
    for id in cluster.ids() {
        wait_until(cluster, id, "the end of corosync", |s| s.members.is_empty())?;
    }
    Ok(())
}

fn wait_until(
    cluster: &Cluster,
    id: u32,
    goal: &str,
    holds: fn(&QuorumStatus) -> bool,
) -> Result<Moment> {
    interrupt::until(&format!("{goal} on node {id}"), EVENT_TIMEOUT, || {
        Ok(holds(&cluster.votes().present().node(id)).then(Moment::now))
    })
}

/// Time after which a daemon stops waiting for a synchronisation.
const WAIT: Duration = Duration::from_secs(2);

/// Runs two of the configured nodes. `limit` is the time that the new registration may take.
fn during_wait(stage: &Stage<'_>, nodes: u32, limit: Duration) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::with_default_times()
    };
    stage.with_cluster(Conf::of_nodes(nodes, device), |cluster, outcome| {
        cluster.start_qnetd(&[])?;
        for id in [1, 2] {
            cluster.start_node(id)?;
        }
        wait_for_service(cluster, &[1, 2])?;
        split(cluster, &[1], &[2])?;
        wait_for_service(cluster, &[1])?;
        let stopped = cluster.node_mut(2)?.take_qdevice()?;
        stopped.terminate()?;
        stopped.wait(EVENT_TIMEOUT)?;
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
        cluster.heal()?;
        let merged = wait_until(cluster, 2, "the merge", |s| s.members.len() == 2)?;

        cluster.start_qdevice(2)?;
        let registered = wait_until(cluster, 2, "a device", |s| s.has(Flag::Registered))?;
        let delay = registered.since(merged);
        outcome.add("new registration", delay);
        ensure!(delay < limit, "the registration took {delay:?}");
        let is_waiting = cluster.votes().present().node(1).syncing;
        ensure!(is_waiting, "votequorum has not waited for the dead daemon");

        cluster.start_qdevice(1)?;
        let delay = wait_for_service(cluster, &[1, 2])?.since(registered);
        outcome.add("restart", delay);
        ensure!(delay < WAIT, "the restart took {delay:?}");
        Ok(())
    })
}

fn without_group(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let hide = "mount --bind /dev/null $(ldconfig -p | sed -n 's/.*libcpg.so.4 .*=> //p')";
        cluster.node(1)?.host().succeed("sh", &["-c", hide])?;
        cluster.boot()?;
        let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
        ensure!(log.contains("Can't join the process group"), "{log}");
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1]).map(drop)
    })
}
