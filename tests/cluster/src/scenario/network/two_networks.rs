//! One arbiter with an address in each of two networks.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::scenario::steps::doctor::examine;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::steps::timing::time_without_quorum;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "two-networks",
            "each of two networks to the arbiter fails silently while a single node needs the vote",
            only_ours(|stage| failures(stage, Device::default())),
        ),
        Scenario::new(
            "two-networks-default",
            "the same with default times",
            only_ours(|stage| failures(stage, Device::with_default_times())),
        )
        .release_only(),
        Scenario::new(
            "two-addresses",
            "corosync.conf names both addresses as arbiters: the doctor says so, and its fix works",
            only_ours(named_twice),
        ),
    ]
}

fn failures(stage: &Stage<'_>, device: Device) -> Result<Outcome> {
    let timeout = device.timeout;
    stage.with_cluster(with_host(NAME, device), |cluster, outcome| {
        // The name gets its second address while the nodes are connected.
        for node in [1, 2] {
            let first_only = format!("{}.100 {NAME}\n", NETWORKS[0]);
            cluster.node(node)?.host().set_names(&first_only)?;
        }
        cluster.boot()?;
        add_second_network(cluster)?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;

        // Another address is of no use if the server itself stalls.
        cluster.qnetd()?.suspend()?;
        interrupt::pause(timeout / 2)?;
        cluster.qnetd()?.resume()?;
        interrupt::pause(Duration::from_secs(1))?;
        let changes = address_changes(cluster)?;
        ensure!(changes == 0, "a stall of the server cost the connection");

        for (network, what) in NETWORKS.into_iter().zip(["first fails", "second fails"]) {
            let began = Moment::now();
            filter(cluster, "-A", network)?;
            // Longer than the lease.
            interrupt::pause(timeout * 5 / 4)?;
            wait_for_service(cluster, &[1])?;
            filter(cluster, "-D", network)?;
            let lost = time_without_quorum(cluster, 1, began);
            ensure!(lost.is_zero(), "{what}: no quorum for {lost:?}");
            outcome.add(what, lost);
        }
        let changes = address_changes(cluster)?;
        ensure!(changes == 2, "{changes} changes of the address");
        Ok(())
    })
}

fn named_twice(stage: &Stage<'_>) -> Result<Outcome> {
    let both = format!("{}.100,{}.100", NETWORKS[0], NETWORKS[1]);
    stage.with_cluster(with_host(&both, Device::default()), |cluster, _| {
        add_second_network(cluster)?;
        cluster.start_qnetd(&[])?;
        cluster.start_cluster()?;
        let text = interrupt::until("finding of the doctor", EVENT_TIMEOUT, || {
            let text = examine(cluster, &["doctor"])?.stdout;
            Ok(text.contains(" are the same arbiter").then_some(text))
        })?;
        ensure!(!text.contains("error code 17"), "{text}");
        cluster.configure(with_host(NAME, Device::default()))?;
        let first = cluster.node(1)?.host();
        first.succeed("corosync-cfgtool", &["-R"])?;
        for node in [1, 2] {
            cluster.restart_qdevice(node, Duration::ZERO)?;
        }
        cluster.wait_for_all_votes()?;
        Ok(())
    })
}

fn with_host(host: &str, device: Device) -> Conf {
    let host = host.to_owned();
    Conf::of_nodes(2, Device { host, ..device })
}

/// Gives all hosts a second address, and the arbiter a name with both.
fn add_second_network(cluster: &Cluster) -> Result<()> {
    let names = NETWORKS.map(|network| format!("{network}.100 {NAME}\n"));
    let (one, two) = (cluster.node(1)?.host(), cluster.node(2)?.host());
    for (host, number) in [(one, 1), (two, 2), (cluster.qnetd_host(), 100)] {
        let address = format!("{}.{number}/24", NETWORKS[1]);
        host.succeed("ip", &["address", "add", &address, "dev", "eth0"])?;
        host.set_names(&names.concat())?;
    }
    Ok(())
}

/// Adds or deletes the rules that drop the packets of a network between node 1 and the arbiter.
fn filter(cluster: &Cluster, rule: &str, network: &str) -> Result<()> {
    for (host, peer) in [(cluster.node(1)?.host(), 100), (cluster.qnetd_host(), 1)] {
        let peer = format!("{network}.{peer}");
        let drop = ["-w", rule, "INPUT", "-s", &peer, "-j", "DROP"];
        host.succeed("iptables", &drop)?;
    }
    Ok(())
}

fn address_changes(cluster: &Cluster) -> Result<usize> {
    let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
    Ok(log.matches("Connecting to that address").count())
}

const NAME: &str = "arbiter.test";

/// The first is that of corosync.
const NETWORKS: [&str; 2] = ["10.77.0", "10.77.1"];
