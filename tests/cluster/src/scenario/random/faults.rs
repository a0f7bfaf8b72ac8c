//! Causes random faults for five minutes. There must be no split brain.

use crate::arbiters::{Arbiters, Failure};
use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::conf::{Conf, Device, Transport};
use crate::interrupt;
use crate::overlap::time_without_service;
use crate::scenario::steps::partitions::{self, with_random_faults};
use crate::scenario::steps::timing::millis;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::Result;
use libqdevice::base::{Algorithm, SplitMix64};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let clusters = [
        ("2-ffsplit", 2, Algorithm::FfSplit, 1),
        ("4-ffsplit", 4, Algorithm::FfSplit, 1),
        ("3-lms", 3, Algorithm::Lms, 1),
        ("2-ffsplit-3-arbiters", 2, Algorithm::FfSplit, 3),
        ("4-ffsplit-3-arbiters", 4, Algorithm::FfSplit, 3),
        ("3-lms-3-arbiters", 3, Algorithm::Lms, 3),
    ];
    let mut scenarios = Vec::new();
    for (name, nodes, algorithm, arbiters) in clusters {
        for transport in Transport::ALL {
            let device = Device {
                algorithm,
                host: Arbiters::host_names(arbiters),
                ..Device::with_default_times()
            };
            let conf = Conf {
                transport,
                ..Conf::of_nodes(nodes, device)
            };
            let scenario = Scenario::new(
                format!("random-faults-{name}-{transport}"),
                "random splits, partial partitions, faults in one direction, lost connections, killed, stopped and restarted daemons for five minutes",
                move |stage| random_faults(stage, conf.clone(), arbiters),
            );
            scenarios.push(scenario.release_only());
        }
    }
    scenarios
}

fn random_faults(stage: &Stage<'_>, conf: Conf, count: usize) -> Result<Outcome> {
    let mut rng = stage.random.numbers("random-faults");
    with_random_faults(stage, conf, |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, count)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        let began = Moment::now();
        let end = began + stage.random.length.unwrap_or(DURATION);
        let mut faults = 0;
        while !end.left().is_zero() {
            cause_fault(cluster, &mut arbiters, &mut rng)?;
            interrupt::pause(millis(&mut rng, 50, 6_000))?;
            restart_ended_qdevices(cluster)?;
            faults += 1;
        }
        cluster.heal()?;
        interrupt::pause(cluster.conf().device.timeout * 2)?;
        restart_ended_qdevices(cluster)?;
        cluster.wait_for_all_votes()?;
        println!("random-faults: {faults} faults");
        let nobody = time_without_service(&cluster.votes().entries(), began, Moment::now());
        outcome.add("nobody served for", nobody);
        Ok(())
    })
}

/// The effect of a fault on corosync's rings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rings {
    Complete,
    /// A link between two nodes is broken, so the rings may stall until it is repaired.
    MayStall,
}

/// Causes one fault on the nodes that run, between them, or on the arbiters.
pub(super) fn cause_fault(
    cluster: &mut Cluster,
    arbiters: &mut Arbiters,
    rng: &mut SplitMix64,
) -> Result<Rings> {
    let running = running_nodes(cluster);
    let id = running[rng.below(u32::try_from(running.len())?) as usize];
    let index = rng.below(u32::try_from(arbiters.count())?) as usize;
    let kind = rng.below(22);
    let long = u32::try_from(cluster.conf().device.timeout.as_millis() * 2)?;
    let failure = match kind {
        10 => Some((Failure::Frozen, millis(rng, 100, long))),
        11 => Some((Failure::Restarted, millis(rng, 1, 5_000))),
        12 => Some((Failure::Killed, millis(rng, 1, 5_000))),
        14 => Some((Failure::Replaced, millis(rng, 1, 5_000))),
        _ => None,
    };
    if let Some((failure, length)) = failure {
        cluster.note(format!("arbiter {index}: {failure:?} for {length:?}"));
        arbiters.fail(cluster, index, failure, length)?;
        return Ok(Rings::Complete);
    }
    match kind {
        0..=2 => _ = split(cluster, rng)?,
        3..=5 => {
            cluster.note(format!("node {id} loses arbiter {index}"));
            arbiters.cut(cluster, id, index)?;
        }
        6 | 7 => {
            cluster.note("network repaired");
            cluster.heal()?;
        }
        8 => {
            let length = millis(rng, 10, 3_000);
            cluster.note(format!("qdevice of node {id} killed for {length:?}"));
            cluster.votes().excuse_claims(length + FIRST_POLL);
            cluster.node_mut(id)?.take_qdevice()?.kill()?;
            interrupt::pause(length)?;
            cluster.start_qdevice(id)?;
        }
        9 => {
            let length = millis(rng, 100, long);
            cluster.note(format!("qdevice of node {id} frozen for {length:?}"));
            cluster.votes().excuse_claims(length + FIRST_POLL);
            cluster.node(id)?.qdevice()?.suspend()?;
            interrupt::pause(length)?;
            cluster.node(id)?.qdevice()?.resume()?;
        }
        15..=17 => cut_one_way(cluster, arbiters, (id, index), rng)?,
        18 | 19 => {
            cut_some_links(cluster, id, rng)?;
            return Ok(Rings::MayStall);
        }
        20 | 21 => split_with_arbiters(cluster, arbiters, rng)?,
        _ => {
            let length = millis(rng, 1, 5_000);
            cluster.note(format!("qdevice of node {id} restarted after {length:?}"));
            cluster.votes().excuse_claims(length + FIRST_POLL);
            cluster.restart_qdevice(id, length)?;
        }
    }
    Ok(Rings::Complete)
}

/// Drops packets in one direction, between a node and the other nodes, an arbiter, or all of them.
fn cut_one_way(
    cluster: &mut Cluster,
    arbiters: &Arbiters,
    (id, index): (u32, usize),
    rng: &mut SplitMix64,
) -> Result<()> {
    let node = [Place::Node(id)];
    let ids = cluster.ids().into_iter();
    let mut others: Vec<Place> = ids.filter(|other| *other != id).map(Place::Node).collect();
    match rng.below(5) {
        0 => {
            cluster.note(format!("node {id} does not hear arbiter {index}"));
            arbiters.drop_replies(cluster, id, index)
        }
        1 => {
            cluster.note(format!("arbiter {index} does not hear node {id}"));
            arbiters.drop_requests(cluster, id, index)
        }
        2 => {
            cluster.note(format!("node {id} hears no other node"));
            cluster.cut_one_way(&others, &node).map(drop)
        }
        3 => {
            cluster.note(format!("no other node hears node {id}"));
            cluster.cut_one_way(&node, &others).map(drop)
        }
        _ => {
            cluster.note(format!("nobody hears node {id}"));
            others.push(Place::Qnetd);
            cluster.cut_one_way(&node, &others).map(drop)
        }
    }
}

/// Cuts the links between a node and some of its peers. At least one link stays, unless there is
/// only one.
fn cut_some_links(cluster: &mut Cluster, id: u32, rng: &mut SplitMix64) -> Result<()> {
    let mut peers = cluster.ids();
    peers.retain(|peer| *peer != id);
    let count = u32::try_from(peers.len())?;
    peers.rotate_left(rng.below(count) as usize);
    peers.truncate(rng.below(count).max(1) as usize);
    cluster.note(format!("node {id} loses nodes {peers:?}"));
    partitions::split(cluster, &[id], &peers).map(drop)
}

/// Splits the nodes into two random groups. Each arbiter then reaches one of the groups, or both.
fn split_with_arbiters(
    cluster: &mut Cluster,
    arbiters: &Arbiters,
    rng: &mut SplitMix64,
) -> Result<()> {
    let groups = split(cluster, rng)?;
    for index in 0..arbiters.count() {
        if let Some(group) = groups.get(rng.below(3) as usize) {
            cluster.note(format!("nodes {group:?} lose arbiter {index}"));
            for id in group {
                arbiters.cut(cluster, *id, index)?;
            }
        }
    }
    Ok(())
}

/// Repairs the network, then splits the nodes into two random groups and returns them. One may be
/// empty.
pub(super) fn split(cluster: &mut Cluster, rng: &mut SplitMix64) -> Result<[Vec<u32>; 2]> {
    cluster.heal()?;
    let ids = cluster.ids();
    let (left, right): (Vec<u32>, Vec<u32>) = ids.iter().partition(|_| rng.below(2) == 0);
    cluster.note(format!("split: {left:?} | {right:?}"));
    if !left.is_empty() && !right.is_empty() {
        partitions::split(cluster, &left, &right)?;
    }
    Ok([left, right])
}

/// Returns the nodes that have not been killed.
pub(super) fn running_nodes(cluster: &Cluster) -> Vec<u32> {
    let is_running = |id: &u32| cluster.node(*id).is_ok_and(|node| node.corosync().is_ok());
    cluster.ids().into_iter().filter(is_running).collect()
}

/// Restarts each qdevice that has given up, as systemd does. Fails if one has crashed.
pub(super) fn restart_ended_qdevices(cluster: &mut Cluster) -> Result<()> {
    for id in running_nodes(cluster) {
        let mut qdevice = cluster.node_mut(id)?.take_qdevice()?;
        if qdevice.has_given_up()? {
            cluster.note(format!("qdevice of node {id} has ended"));
            cluster.start_qdevice(id)?;
        } else {
            cluster.node_mut(id)?.put_qdevice(qdevice);
        }
    }
    Ok(())
}

/// Time in which a qdevice that starts or resumes must poll votequorum, on a busy machine.
pub(super) const FIRST_POLL: Duration = Duration::from_secs(2);

const DURATION: Duration = Duration::from_secs(300);
