//! Lets one arbiter fail while its vote keeps a single node quorate. With three arbiters, this must
//! cost nothing.

use crate::arbiters::{Arbiters, Failure};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::steps::timing::{pause_randomly, time_without_quorum};
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "three-arbiters",
            "one of three arbiters fails in every way while a single node needs the vote",
            |stage| failures(stage, Device::default(), &[stage.pairing.qnetd; 3]),
        ),
        Scenario::new(
            "three-arbiters-default",
            "the same with default times",
            |stage| {
                failures(
                    stage,
                    Device::with_default_times(),
                    &[stage.pairing.qnetd; 3],
                )
            },
        )
        .release_only(),
        Scenario::new(
            "three-arbiters-mixed",
            "the same with two of our arbiters and a C one, which fails",
            |stage| {
                let arbiters = [Side::Ours, Side::Ours, Side::C];
                failures(stage, Device::with_default_times(), &arbiters)
            },
        )
        .release_only(),
        Scenario::new(
            "one-arbiter-default",
            "for comparison: the only arbiter fails in the same ways",
            |stage| failures(stage, Device::with_default_times(), &[stage.pairing.qnetd]),
        )
        .release_only(),
    ]
}

/// Lets the last of these arbiters fail.
fn failures(stage: &Stage<'_>, device: Device, arbiters: &[Side]) -> Result<Outcome> {
    let count = arbiters.len();
    let ours = arbiters.iter().filter(|side| **side == Side::Ours).count();
    let timeout = device.timeout;
    let device = Device {
        host: Arbiters::host_names(count),
        ..device
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        let mut arbiters = Arbiters::start_mixed(cluster, arbiters.to_vec())?;
        cluster.start_cluster()?;
        if stage.pairing.qdevice == Side::C && count > 1 {
            // The C program takes the list for one name, which it cannot resolve.
            interrupt::pause(timeout)?;
            let now = cluster.votes().settle("no vote", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2], |status| !status.has(Flag::Cast))
            });
            return now.map(|_| ());
        }
        cluster.wait_for_all_votes()?;
        cluster.isolate(Place::Node(2))?;
        for failure in Failure::ALL {
            wait_for_arbiters(cluster, count)?;
            pause_randomly(cluster)?;
            let began = Moment::now();
            let length = match failure {
                Failure::Restarted | Failure::Replaced => Duration::from_millis(200),
                Failure::Killed => timeout,
                Failure::Frozen | Failure::CutOff => timeout * 2,
            };
            let index = count - 1;
            arbiters.fail(cluster, index, failure, length)?;
            wait_for_arbiters(cluster, count)?;
            let lost = time_without_quorum(cluster, 1, began);
            outcome.add(format!("{failure:?}").to_lowercase(), lost);
            ensure!(
                count == 1 || lost.is_zero(),
                "node 1 was not quorate for {lost:?} after one of three arbiters was {failure:?}"
            );
        }
        wait_for_arbiters(cluster, count)?;
        pause_randomly(cluster)?;
        let began = Moment::now();
        cluster.restart_qdevice(1, Duration::from_millis(200))?;
        wait_for_arbiters(cluster, count)?;
        let lost = time_without_quorum(cluster, 1, began);
        outcome.add("qdevice restarted", lost);
        // A C server gives no lease, so the vote ends with the process.
        ensure!(
            stage.pairing.qdevice == Side::C || ours <= count / 2 || lost.is_zero(),
            "node 1 was not quorate for {lost:?} after a restart of its qdevice"
        );
        cluster.heal()?;
        Ok(())
    })
}

/// Waits until node 1 is quorate alone, with the votes of all arbiters.
fn wait_for_arbiters(cluster: &Cluster, count: usize) -> Result<()> {
    wait_for_service(cluster, &[1])?;
    if count == 1 {
        return Ok(());
    }
    let all = format!("Servers for the vote:\t{count} of {count}");
    interrupt::until("votes of all arbiters", EVENT_TIMEOUT, || {
        let status = cluster.qdevice_tool(1, Side::Ours, &["-s"])?;
        Ok(status.stdout.contains(&all).then_some(()))
    })
}
