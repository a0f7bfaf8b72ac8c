//! Partial partitions: two nodes lose each other, but a third one still reaches both.
//!
//! corosync then forms one short-lived ring after another, and chance decides which of them
//! complete.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Transport};
use crate::messages::{PROXMOX_WATCHDOG, Senders};
use crate::pacemaker::service::{Resource, Service};
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::steps::partitions::{first_loss, split, wait_for_no_quorum, wait_for_service};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::{interrupt, sbd};
use anyhow::{Result, ensure};
use bed::corosync::PRIORITY;
use libqdevice::base::Algorithm;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = vec![
        Scenario::new(
            "broken-link-eight",
            "default times: two of eight nodes lose each other; the majority delivers messages before Proxmox VE would reset it",
            only_ours(majority_resumes),
        )
        .release_only(),
        Scenario::new(
            "broken-link-returning",
            "default times, lms: an isolated node gets only one of its two links back; the other two keep delivering messages",
            only_ours(inquorate_node_returns),
        )
        .release_only(),
        Scenario::new(
            "broken-link-advice",
            "default times: two of three nodes lose each other; status says that the rings have stalled, and advises no restart",
            only_ours(status_names_the_link),
        )
        .release_only(),
        Scenario::new(
            "benchmark-real-time-link",
            "as benchmark-link-knet-n2-n3-of3, but with corosync's default priority; run only one at a time",
            |stage| {
                let fault = between_two_and_three(3);
                measure(stage, Transport::Knet, &fault, boot_in_real_time)
            },
        ).manual(),
        Scenario::new(
            "benchmark-real-time-unfenced",
            "the same link fails for 27 s under Pacemaker without fencing; measures for how long the service runs twice; run only one at a time",
            link_returns_without_fencing,
        )
        .with_pacemaker().manual(),
    ];
    for transport in Transport::ALL {
        scenarios.push(Scenario::new(
            format!("broken-link-{transport}"),
            "two of four nodes lose each other; beside diskless sbd, corosync stops waiting for the device of the excluded one, which later rejoins",
            only_ours(move |stage| device_leaves_and_returns(stage, transport)),
        ));
        for fault in faults() {
            let peers: Vec<String> = fault.peers.iter().map(u32::to_string).collect();
            let link = format!("n{}-n{}", fault.node, peers.join("n"));
            let name = format!("benchmark-link-{transport}-{link}-of{}", fault.nodes);
            let about = "default times: a node loses some of its peers; measures for 70 s when the majority delivers messages";
            let play = |start: Start| {
                let fault = fault.clone();
                move |stage: &Stage<'_>| measure(stage, transport, &fault, start)
            };
            let with_device = Scenario::new(&name, about, play(Cluster::boot));
            let plain = only_ours(play(start_without_device));
            let plain = Scenario::new(format!("{name}-plain"), about, plain);
            scenarios.extend([with_device, plain].map(Scenario::manual));
        }
    }
    scenarios
}

type Start = fn(&mut Cluster) -> Result<()>;

/// In a cluster of `nodes` nodes, `node` loses its links to `peers`.
#[derive(Debug, Clone)]
struct Fault {
    nodes: u32,
    node: u32,
    peers: Vec<u32>,
}

fn between_two_and_three(nodes: u32) -> Fault {
    Fault {
        nodes,
        node: 2,
        peers: vec![3],
    }
}

/// Returns one link of six and of eight nodes, every link of three and of four, and every node of
/// two sites that loses the other site.
fn faults() -> Vec<Fault> {
    let mut faults = Vec::from([6, 8].map(between_two_and_three));
    for nodes in [3, 4] {
        for node in 1..=nodes {
            let mut choices: Vec<Vec<u32>> = (node + 1..=nodes).map(|peer| vec![peer]).collect();
            if nodes == 4 {
                choices.push(if node <= 2 { vec![3, 4] } else { vec![1, 2] });
            }
            faults.extend(
                choices
                    .into_iter()
                    .map(|peers| Fault { nodes, node, peers }),
            );
        }
    }
    faults
}

fn start_without_device(cluster: &mut Cluster) -> Result<()> {
    cluster.configure_without(&cluster.conf().device.to_string())?;
    cluster.start_corosync()
}

/// Boots with the priority that corosync has on real clusters. Without it, the rings of the
/// excluded node often end before votequorum announces them, and the arbiter cannot decide.
fn boot_in_real_time(cluster: &mut Cluster) -> Result<()> {
    cluster.configure_without(PRIORITY)?;
    cluster.boot()
}

/// Duration of a measurement. An event that has not occurred by then is reported with this time.
const WATCHED: Duration = Duration::from_secs(70);

fn measure(
    stage: &Stage<'_>,
    transport: Transport,
    fault: &Fault,
    start: Start,
) -> Result<Outcome> {
    let mut conf = Conf::with_default_times(fault.nodes);
    conf.transport = transport;
    if fault.nodes == 3 {
        conf.device.algorithm = Algorithm::Lms;
    }
    stage.with_cluster_tolerating(Duration::MAX, conf, |cluster, outcome| {
        cluster.watch_rarely()?;
        start(cluster)?;
        let senders = Senders::start(cluster)?;
        let cut = split(cluster, &[fault.node], &fault.peers)?;
        interrupt::pause(WATCHED)?;
        let delay = |event: Option<Moment>| event.map_or(WATCHED, |at| at.since(cut));
        outcome.add("majority resumes", delay(senders.resumed(cluster, cut)?));
        let pause = senders.longest_pause_of_majority(cluster, cut)?;
        outcome.add("its longest pause", pause.min(WATCHED));
        outcome.add("a node loses quorum", delay(first_loss(cluster, cut)));
        Ok(())
    })
}

fn majority_resumes(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf {
        transport: Transport::Knet,
        ..Conf::with_default_times(8)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.watch_rarely()?;
        cluster.boot()?;
        let senders = Senders::start(cluster)?;
        let cut = split(cluster, &[2], &[3])?;
        // The excluded node may claim quorum until the link is repaired: see
        // docs/design/split-brain.md.
        cluster.votes().excuse_claims(PROXMOX_WATCHDOG * 2);
        interrupt::pause(PROXMOX_WATCHDOG)?;
        let pause = senders.longest_pause_of_majority(cluster, cut)?;
        outcome.add("longest pause", pause);
        ensure!(
            pause < PROXMOX_WATCHDOG,
            "Proxmox VE would have reset the majority"
        );
        Ok(())
    })
}

/// Returns a cluster whose majority needs the vote.
fn three_with_lms() -> Conf {
    let mut conf = Conf::with_default_times(3);
    (conf.transport, conf.device.algorithm) = (Transport::Knet, Algorithm::Lms);
    conf
}

/// The link returns after the majority of a Proxmox VE cluster would have resumed.
fn link_returns_without_fencing(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster_tolerating(Duration::MAX, three_with_lms(), |cluster, outcome| {
        cluster.watch_rarely()?;
        let mut service = Service::prepare(cluster, Resource::on(2))?;
        boot_in_real_time(service.cluster())?;
        service.start()?;
        let no_fencing = ["--name", "stonith-enabled", "--update", "false"];
        let host = service.cluster().node(1)?.host();
        host.succeed("crm_attribute", &no_fencing)?;
        service.settle(Duration::from_secs(3))?;
        let cut = split(service.cluster(), &[2], &[3])?;
        service.pause_until(cut + Duration::from_secs(27))?;
        service.cluster().heal()?;
        service.pause_until(cut + Duration::from_secs(45))?;
        outcome.add("two writers", service.time_with_two_writers()?);
        Ok(())
    })
}

fn inquorate_node_returns(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(three_with_lms(), |cluster, outcome| {
        cluster.watch_rarely()?;
        cluster.boot()?;
        let senders = Senders::start(cluster)?;
        split(cluster, &[2], &[1, 3])?;
        wait_for_no_quorum(cluster, &[2])?;
        wait_for_service(cluster, &[1, 3])?;
        let returned = cluster.join(&[Place::Node(2)], &[Place::Node(1)])?;
        interrupt::pause(PROXMOX_WATCHDOG * 2)?;
        let pause = senders.longest_pause_of_majority(cluster, returned)?;
        outcome.add("longest pause", pause);
        ensure!(
            pause < PROXMOX_WATCHDOG / 2,
            "the majority delivered nothing for {pause:?}"
        );
        Ok(())
    })
}

fn status_names_the_link(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster_tolerating(Duration::MAX, three_with_lms(), |cluster, _| {
        cluster.watch_rarely()?;
        cluster.boot()?;
        split(cluster, &[2], &[3])?;
        let has_stalled = |node| -> Result<bool> {
            let report = cluster.qdevice_tool(node, Side::Ours, &["-s", "--json"])?;
            Ok(report.stdout.contains("\"state\":\"ring-stalled\""))
        };
        let stalled = interrupt::until("a node with stalled rings", PROXMOX_WATCHDOG, || {
            interrupt::pause(Duration::from_secs(1))?;
            Ok((1..=3).find(|node| has_stalled(*node).unwrap_or(false)))
        })?;
        for node in [stalled].into_iter().chain(1..=3) {
            let status = cluster.qdevice_tool(node, Side::Ours, &["status"])?.stdout;
            let names_link = node != stalled || status.contains("repair the network");
            ensure!(
                names_link && !status.contains("systemctl restart"),
                "node {node}: {status}"
            );
        }
        Ok(())
    })
}

fn device_leaves_and_returns(stage: &Stage<'_>, transport: Transport) -> Result<Outcome> {
    let conf = Conf {
        transport,
        ..Conf::of_nodes(4, Device::with_default_times())
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        let _sbd = sbd::imitate_diskless(cluster)?;
        let cut = split(cluster, &[2], &[3])?;
        let (excluded, status) =
            interrupt::until("a node without its device", EVENT_TIMEOUT, || {
                let present = cluster.votes().present();
                let found = present
                    .iter()
                    .find(|(_, status)| !status.has(Flag::Registered));
                Ok(found.map(|(node, status)| (node.0, status.clone())))
            })?;
        outcome.add("unregistered after", Moment::now().since(cut));
        ensure!(
            (status.total, status.expected, status.quorum) == (1, 5, 3),
            "node {excluded} has {status}"
        );
        let log = std::fs::read_to_string(cluster.node(excluded)?.qdevice()?.output())?;
        ensure!(
            log.contains("repair the network between the nodes"),
            "{log}"
        );
        // An early registration would abort the corosync of a node that has not met the excluded
        // one since its start.
        let peer = if excluded == 2 { 3 } else { 2 };
        cluster.kill_node(peer)?;
        cluster.heal()?;
        cluster.start_node(peer)?;
        cluster.wait_for_all_votes().map(drop)
    })
}
