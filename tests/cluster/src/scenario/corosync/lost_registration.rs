//! votequorum loses a running daemon's device while the ring has no token, so a new registration
//! gets no reply until the next ring.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::model_comparison::device;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::split;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::time::Duration;
use votequorum::Call;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "lost-registration-status",
            "the daemon keeps answering while its registration waits for the token, and then casts the vote",
            only_ours(keeps_running),
        ),
        Scenario::new(
            "lost-registration-stop",
            "the daemon is stopped while its registration waits for the token; corosync survives",
            only_ours(|stage| stop(stage, Phase::Running)),
        ),
        Scenario::new(
            "lost-registration-start",
            "the same while a new daemon is registering for the first time",
            only_ours(|stage| stop(stage, Phase::Starting)),
        ),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Starting,
    Running,
}

/// Returns two nodes that need 17.6 s for a new ring, which is much longer than their lease.
fn conf() -> Conf {
    Conf {
        token: Duration::from_secs(8),
        ..Conf::of_nodes(2, Device::default())
    }
}

/// Time after which a daemon has begun to register its device.
const UNTIL_REGISTRATION: Duration = Duration::from_secs(4);

/// Splits the cluster, and leaves node 1 with a registration that waits for the token.
fn begin_registration(cluster: &mut Cluster, phase: Phase) -> Result<()> {
    cluster.boot()?;
    if phase == Phase::Starting {
        let qdevice = cluster.node_mut(1)?.take_qdevice()?;
        qdevice.terminate()?;
        qdevice.wait(EVENT_TIMEOUT)?;
    }
    split(cluster, &[1], &[2])?;
    // An idle ring may have parked its token on node 1.
    interrupt::pause(Duration::from_secs(2))?;
    match phase {
        Phase::Starting => cluster.start_qdevice(1)?,
        Phase::Running => {
            let (helper, host) = (&cluster.programs().helper, cluster.node(1)?.host());
            device::Device::start(helper, host)?.call(Call::Unregister)?;
        }
    }
    interrupt::pause(UNTIL_REGISTRATION)?;
    expect_no_device(cluster)
}

fn expect_no_device(cluster: &Cluster) -> Result<()> {
    let status = cluster.votes().present().node(1);
    ensure!(!status.has(Flag::Registered), "node 1 has {status}");
    Ok(())
}

fn keeps_running(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf(), |cluster, outcome| {
        begin_registration(cluster, Phase::Running)?;
        // Without echoes, the lease would expire in this time.
        interrupt::pause(Duration::from_secs(3))?;
        let asked = Moment::now();
        let status = cluster.qdevice_tool(1, Side::Ours, &["-s"])?;
        outcome.add("status", Moment::now().since(asked));
        let status = status.success("status")?;
        expect_no_device(cluster)?;
        ensure!(status.contains("Connected"), "{status}");
        let goal = "node 1 is quorate with the vote";
        cluster.votes().settle(goal, EVENT_TIMEOUT, |now| {
            now.all(&[1], |it| it.in_service() && it.members.len() == 1)
        })?;
        let log = std::fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
        ensure!(!log.contains("echo reply message on time"), "{log}");
        Ok(())
    })
}

fn stop(stage: &Stage<'_>, phase: Phase) -> Result<Outcome> {
    stage.with_cluster(conf(), |cluster, outcome| {
        begin_registration(cluster, phase)?;
        let (qdevice, stopped) = (cluster.node_mut(1)?.take_qdevice()?, Moment::now());
        qdevice.terminate()?;
        let status = qdevice.wait(EVENT_TIMEOUT)?;
        let took = Moment::now().since(stopped);
        outcome.add("stop", took);
        ensure!(status.success(), "the daemon ended with {status}");
        // corosync replies in the next ring, which begins more than 10 s after the signal.
        ensure!(
            took > Duration::from_secs(6),
            "the daemon exited after only {took:?}"
        );
        cluster.heal()?;
        cluster.start_qdevice(1)?;
        cluster.wait_for_all_votes().map(drop)
    })
}
