//! Tests the way back from our arbiter to the C one, on the same machine. The C arbiter tells no
//! identity.

use crate::cluster::{Cluster, EVENT_TIMEOUT, QNETD_NAME};
use crate::conf::Tls;
use crate::daemon::Daemon;
use crate::interrupt;
use crate::keys::enrol;
use crate::program::Side;
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, with_arbiter};
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenarios = [
        Scenario::new(
            "back-to-c-tls",
            "the C qnetd replaces ours, with the same certificates: its vote counts, and the survivor serves",
            only_ours(|stage| all_nodes_up(stage, Tls::On)),
        ),
        Scenario::new(
            "back-to-c-plain",
            "the same without TLS",
            only_ours(|stage| all_nodes_up(stage, Tls::Off)),
        ),
        Scenario::new(
            "back-to-c-node-down",
            "the C qnetd replaces ours, with the same certificates, while node 2 is down: node 1 serves",
            only_ours(node_down),
        ),
    ];
    scenarios.map(Scenario::against_c).into()
}

fn all_nodes_up(stage: &Stage<'_>, tls: Tls) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, tls), |cluster, _| {
        boot_with_ours(cluster)?;
        let _qnetd = go_back(cluster)?;
        cluster.wait_for_all_votes()?;
        cluster.kill_node(2)?;
        wait_for_service(cluster, &[1]).map(drop)
    })
}

fn node_down(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::On), |cluster, _| {
        boot_with_ours(cluster)?;
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        let _qnetd = go_back(cluster)?;
        wait_for_service(cluster, &[1])?;
        cluster.start_node(2)?;
        cluster.wait_for_all_votes().map(drop)
    })
}

fn boot_with_ours(cluster: &mut Cluster) -> Result<()> {
    if cluster.conf().device.tls != Tls::Off {
        enrol(cluster, CERTIFICATES)?;
    }
    cluster.start_qnetd(&[])?;
    boot(cluster)
}

/// Replaces our qnetd with the C one, and waits until the leases of ours have ended.
fn go_back(cluster: &mut Cluster) -> Result<Daemon> {
    let ours = cluster.take_qnetd()?;
    ours.terminate()?;
    ours.wait(EVENT_TIMEOUT)?;
    let qnetd = cluster.run_qnetd(Side::C, QNETD_NAME, &[])?;
    interrupt::pause(cluster.conf().device.timeout * 3 / 2)?;
    Ok(qnetd)
}
