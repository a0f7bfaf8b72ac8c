//! Tests changes of the way to the arbiter while a single node needs the vote.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, QNETD_NAME, socket_of};
use crate::conf::{Conf, Device, QNETD};
use crate::interrupt;
use crate::program::Side;
use crate::scenario::steps::partitions::{
    ensure_served, outlast_handover, wait_for_service, wait_for_status,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "no-route",
            "with a timeout of 30 s, the last node has no route to the arbiter for 22 s",
            missing_route,
        ),
        Scenario::new(
            "new-address",
            "corosync.conf names a second address of the arbiter, which answers late; then the first is taken away",
            only_ours(new_address),
        ),
    ]
}

/// Without a route, the kernel cannot send at all. It then counts its attempts instead of their
/// time.
fn missing_route(stage: &Stage<'_>) -> Result<Outcome> {
    if stage.pairing.qdevice == Side::C {
        // Whether a C node survives depends on the time of its last echo.
        return Ok(Outcome::LEFT_OUT);
    }
    let device = Device {
        timeout: Duration::from_secs(30),
        sync_timeout: Duration::from_secs(90),
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        cluster.boot()?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        let began = Moment::now();
        let host = cluster.node(1)?.host();
        let arbiter = QNETD.to_string();
        host.succeed("ip", &["route", "add", "unreachable", &arbiter])?;
        interrupt::pause(Duration::from_secs(22))?;
        host.succeed("ip", &["route", "del", "unreachable", &arbiter])?;
        // The lease would end within this time.
        interrupt::pause(Duration::from_secs(13))?;
        ensure_served(cluster, 1, began)?;
        // With our arbiter, the vote would also outlast the connection.
        let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
        ensure!(
            !log.contains("Unhandled error when"),
            "the kernel has given up the connection"
        );
        Ok(())
    })
}

fn new_address(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        wait_for_agreement(cluster, &QNETD.to_string())?;
        let second = format!("{NEW_ADDRESS}/24");
        let arbiter = cluster.qnetd_host();
        arbiter.succeed("ip", &["address", "add", &second, "dev", "eth0"])?;
        let device = Device {
            host: NEW_ADDRESS.to_owned(),
            ..Device::default()
        };
        cluster.configure(Conf::of_nodes(2, device))?;
        let first = cluster.node(1)?.host();
        first.succeed("corosync-cfgtool", &["-R"])?;
        filter_new_address(cluster, "-A")?;
        for node in [1, 2] {
            cluster.restart_qdevice(node, Duration::ZERO)?;
        }
        interrupt::until("connections to the old address", EVENT_TIMEOUT, || {
            let socket = socket_of(QNETD_NAME);
            let status = cluster.qnetd_tool(Side::Ours, &["-s", "-p", &socket])?;
            Ok(status.stdout.contains("clients:\t\t2").then_some(()))
        })?;
        filter_new_address(cluster, "-D")?;
        wait_for_agreement(cluster, NEW_ADDRESS)?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;

        let began = Moment::now();
        let old = QNETD.to_string();
        let drop = ["-w", "-A", "INPUT", "-d", &old, "-j", "DROP"];
        cluster.qnetd_host().succeed("iptables", &drop)?;
        outlast_handover(cluster)?;
        ensure_served(cluster, 1, began)
    })
}

fn wait_for_agreement(cluster: &Cluster, address: &str) -> Result<()> {
    for node in [1, 2] {
        wait_for_status(cluster, node, "has agreed on the address", |status| {
            status["agreement"]["servers"] == serde_json::json!([address])
        })?;
    }
    Ok(())
}

fn filter_new_address(cluster: &Cluster, rule: &str) -> Result<()> {
    let drop = ["-w", rule, "INPUT", "-d", NEW_ADDRESS, "-j", "DROP"];
    cluster.qnetd_host().succeed("iptables", &drop)?;
    Ok(())
}

const NEW_ADDRESS: &str = "10.77.0.101";
