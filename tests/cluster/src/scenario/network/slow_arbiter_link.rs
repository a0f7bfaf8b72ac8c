//! The last node of two on a bad way to its arbiter.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::daemon::Daemon;
use crate::host::OLD_KERNEL;
use crate::interrupt;
use crate::program::{Program, Side};
use crate::scenario::steps::doctor::examine;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::steps::timing::time_without_quorum;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::slow_link::SlowLink;
use anyhow::{Result, anyhow, ensure};
use std::fs;
use std::path::Path;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "long-stall",
            "the last node keeps the vote in a stall of 9.5 s, also on a kernel that cannot limit the backoff of TCP",
            only_ours(long_stalls),
        ),
        Scenario::new(
            "slow-link",
            "with a timeout of 2 s, the last node is quorate at a round trip of 0.2 s, and names one of 0.9 s as too slow",
            short_timeout,
        ),
        Scenario::new(
            "slow-link-default",
            "with default times, it is quorate at round trips of 0.2, 1.4 and 3 s, and can connect at 3 s",
            default_timeout,
        )
        .release_only(),
    ]
}

fn short_timeout(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        timeout: Duration::from_secs(2),
        ..Device::default()
    };
    with_slow_link(stage, device, |cluster, link, outcome| {
        stay_quorate(cluster, link, 200, outcome)?;
        if stage.pairing.qdevice == Side::C {
            return Ok(());
        }
        link.set_round_trip(900)?;
        interrupt::until("finding of the doctor", EVENT_TIMEOUT, || {
            let text = examine(cluster, &["doctor"])?.stdout;
            Ok(text.contains("ms to reply").then_some(()))
        })?;
        // The fix that the doctor proposes.
        let mut conf = cluster.conf().clone();
        conf.device.timeout = Duration::from_secs(4);
        cluster.configure(conf)?;
        cluster
            .node(1)?
            .host()
            .succeed("corosync-cfgtool", &["-R"])?;
        interrupt::pause(Duration::from_secs(4))?;
        wait_for_service(cluster, &[1])?;
        stay_quorate(cluster, link, 900, outcome)
    })
}

fn default_timeout(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device::with_default_times();
    with_slow_link(stage, device, |cluster, link, outcome| {
        for round_trip in [200, 1_400, 3_000] {
            stay_quorate(cluster, link, round_trip, outcome)?;
        }
        let stopped = Moment::now();
        cluster.restart_qdevice(1, Duration::from_secs(1))?;
        // The handshake and the decision take as long as the lease.
        interrupt::pause(Duration::from_secs(15))?;
        wait_for_service(cluster, &[1])?;
        outcome.add("at a restart", time_without_quorum(cluster, 1, stopped));
        stay_quorate(cluster, link, 3_000, outcome)
    })
}

/// Runs `act` when node 2 has stopped, and node 1 has the vote over a link that can be slowed down.
fn with_slow_link(
    stage: &Stage<'_>,
    device: Device,
    act: impl FnOnce(&mut Cluster, &SlowLink, &mut Outcome) -> Result<()>,
) -> Result<Outcome> {
    let host = SlowLink::ADDRESS.to_string();
    let conf = Conf::of_nodes(2, Device { host, ..device });
    stage.with_cluster(conf, |cluster, outcome| {
        let link = SlowLink::start(cluster)?;
        cluster.boot()?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        act(cluster, &link, outcome)
    })
}

/// Fails unless node 1 stays quorate at this round trip, for more than twice the timeout of
/// votequorum.
fn stay_quorate(
    cluster: &Cluster,
    link: &SlowLink,
    round_trip: u32,
    outcome: &mut Outcome,
) -> Result<()> {
    let began = Moment::now();
    link.set_round_trip(round_trip)?;
    interrupt::pause(cluster.conf().device.timeout * 5 / 2)?;
    let lost = time_without_quorum(cluster, 1, began);
    ensure!(lost.is_zero(), "no quorum for {lost:?} at {round_trip} ms");
    outcome.add(format!("no quorum at {round_trip} ms"), lost);
    Ok(())
}

fn long_stalls(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::with_default_times());
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        outcome.add("without quorum", long_stall(cluster)?);

        restart_as_on_old_kernel(cluster)?;
        outcome.add("on an old kernel", long_stall(cluster)?);
        let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
        ensure!(
            log.contains("is responding on a new one"),
            "the node has not dialled again"
        );
        Ok(())
    })
}

/// Cuts node 1 off until TCP's own retransmissions would come too late for the lease. Fails if that
/// costs the quorum.
///
/// The stall counts from the last echo, as the lease does. TCP retransmits about 10.1 and 11.2 s
/// after it, and the lease ends at 11.2 s. So the time that a busy machine needs to set the packet
/// filters must not add to the stall.
fn long_stall(cluster: &Cluster) -> Result<Duration> {
    let path = (&[Place::Qnetd], &[Place::Node(1)]);
    let began = wait_for_echo(cluster)?;
    cluster.cut(path.0, path.1)?;
    interrupt::pause((began + Duration::from_millis(9_500)).left())?;
    let stall = cluster.join(path.0, path.1)?.since(began);
    interrupt::pause(Duration::from_secs(3))?;
    let lost = time_without_quorum(cluster, 1, began);
    ensure!(
        lost.is_zero(),
        "no quorum for {lost:?} after a stall of {stall:?}"
    );
    Ok(lost)
}

/// Waits until the arbiter has just answered node 1, so that the whole lease is left.
///
/// Returns the last time at which the answer is known not to have arrived.
fn wait_for_echo(cluster: &Cluster) -> Result<Moment> {
    let received = || {
        let host = cluster.node(1)?.host();
        let sockets = host.succeed("ss", &["-Htni", "dport", "5403"])?;
        let mut words = sockets.split_whitespace();
        let count = words.find(|word| word.starts_with("bytes_received:"));
        anyhow::Ok(count.map(str::to_owned))
    };
    let began = Moment::now();
    let before = received()?;
    let mut unanswered = began;
    loop {
        let looked = Moment::now();
        if received()? != before {
            return Ok(unanswered);
        }
        unanswered = looked;
        let waited = looked.since(began);
        ensure!(waited < Duration::from_secs(10), "no echo reply");
        interrupt::pause(Duration::from_millis(20))?;
    }
}

fn restart_as_on_old_kernel(cluster: &mut Cluster) -> Result<()> {
    let program = cluster.programs().path(Side::Ours, Program::Qdevice);
    let program = program.map_err(|why| anyhow!(why))?;
    let node = cluster.node_mut(1)?;
    let old = node.take_qdevice()?;
    old.end_for_restart()?;
    old.wait(Duration::from_secs(10))?;
    let command = [
        &format!("{OLD_KERNEL}=1"),
        &*program.to_string_lossy(),
        "-f",
    ];
    node.put_qdevice(Daemon::start(node.host(), Path::new("env"), &command)?);
    interrupt::pause(Duration::from_secs(2))?;
    wait_for_service(cluster, &[1])?;
    Ok(())
}
