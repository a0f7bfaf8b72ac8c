//! Real nodes whose corosync.conf changes on one node at a time. The ring shows that they are real.

use super::neighbour::{reboot, set_host_names, with_host_names};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, PLACE, Tls};
use crate::interrupt;
use crate::keys::enrol;
use crate::program::{Programs, Side};
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, restart_arbiter, with_arbiter};
use crate::scenario::steps::partitions::{
    conf_with_wait_for_all, ensure_served, outlast_handover, outlast_old_quorum, split,
    wait_for_no_quorum, wait_for_survivor,
};
use crate::scenario::steps::timing::time_inquorate;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::{Algorithm, NodeId, TieBreaker};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "ring-tls-off",
            "a node that reboots with tls: off gets the vote beside one that uses TLS",
            |stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), tls_off),
        ),
        Scenario::new(
            "ring-tls-on",
            "a node that reboots with TLS does not take the vote from one that has none",
            |stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::Off), tls_on),
        ),
        Scenario::new(
            "ring-tls-on-in-split",
            "like ring-tls-on, but in a split with lms, wait_for_all and votes: 1",
            |stage| with_our_arbiter(stage, keeping_vote(), tls_on_in_split),
        ),
        Scenario::new(
            "ring-full-names",
            "the nodes keep the vote when they restart in turn with full instead of short names",
            only_ours(|stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), full_names)),
        ),
        Scenario::new(
            "ring-update",
            "a cluster with host names is updated from the release in RELEASE_PROGRAMS",
            only_ours(update),
        )
        .by_name_only(),
    ]
}

fn with_our_arbiter(
    stage: &Stage<'_>,
    conf: Conf,
    play: fn(&mut Cluster) -> Result<()>,
) -> Result<Outcome> {
    if stage.pairing.qnetd == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(conf, |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&["-s", "on"])?;
        play(cluster)
    })
}

/// Changes corosync.conf on one node, without a reload.
fn set_tls(cluster: &Cluster, id: u32, tls: Tls) -> Result<()> {
    let mut conf = cluster.conf().clone();
    conf.device.tls = tls;
    cluster.node(id)?.configure(&conf)
}

fn tls_off(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    reboot(cluster, 1, |cluster| set_tls(cluster, 1, Tls::Off))?;
    if cluster.pairing().qdevice == Side::Ours {
        wait_until_healthy(cluster)?;
    }
    reboot(cluster, 2, |_| Ok(()))
}

fn tls_on(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    reboot(cluster, 1, |cluster| set_tls(cluster, 1, Tls::On))?;
    ensure_never_displaced(cluster)?;
    restart_arbiter(cluster, &["-s", "on"])?;
    interrupt::until("both nodes", EVENT_TIMEOUT, || {
        let list = cluster.qnetd_tool(Side::Ours, &["-l"])?.stdout;
        Ok((list.matches("Node ID").count() == 2).then_some(()))
    })
}

fn ensure_never_displaced(cluster: &Cluster) -> Result<()> {
    let log = std::fs::read_to_string(cluster.qnetd()?.output())?;
    let has_excluded = log.contains("The client has no certificate");
    ensure!(!has_excluded, "the arbiter has turned a node away");
    Ok(())
}

/// Waits until the status of the arbiter and of each node has nothing to report.
fn wait_until_healthy(cluster: &Cluster) -> Result<()> {
    for id in cluster.ids() {
        interrupt::until("a healthy status", EVENT_TIMEOUT, || {
            let status = cluster.qdevice_tool(id, Side::Ours, &["status"])?.stdout;
            ensure!(!status.to_lowercase().contains("split brain"), "{status}");
            Ok(status.contains("keeps its quorum after any").then_some(()))
        })?;
    }
    let status = cluster.qnetd_tool(Side::Ours, &["status"])?.stdout;
    ensure!(status.contains("will keep this arbiter's vote"), "{status}");
    Ok(())
}

/// Returns a configuration in which node 2 wins a split, and keeps the vote without the arbiter.
fn keeping_vote() -> Conf {
    let mut conf = conf_with_wait_for_all(2, Algorithm::Lms);
    conf.device.votes = Some(1);
    conf.device.tie_breaker = TieBreaker::Node(NodeId(2));
    conf
}

fn tls_on_in_split(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    split(cluster, &[1], &[2])?;
    let began = wait_for_survivor(cluster, 2)?;
    outlast_old_quorum(cluster)?;
    cluster.stop_node(1)?;
    set_tls(cluster, 1, Tls::On)?;
    cluster.start_node(1)?;
    outlast_handover(cluster)?;
    wait_for_no_quorum(cluster, &[1])?;
    ensure_served(cluster, 2, began)?;
    ensure_never_displaced(cluster)?;
    cluster.heal()?;
    cluster.wait_for_all_votes().map(drop)
}

fn use_host_names(cluster: &Cluster, id: u32, domain: &str) -> Result<()> {
    let host = cluster.node(id)?.host();
    set_host_names(host, 0)?;
    host.write(PLACE, &with_host_names(cluster.conf(), domain))
}

fn boot_with_short_names(cluster: &mut Cluster) -> Result<()> {
    for id in cluster.ids() {
        use_host_names(cluster, id, "")?;
    }
    boot(cluster)
}

fn full_names(cluster: &mut Cluster) -> Result<()> {
    boot_with_short_names(cluster)?;
    for id in cluster.ids() {
        reboot(cluster, id, |cluster| {
            use_host_names(cluster, id, ".example")
        })?;
    }
    Ok(())
}

/// The arbiter is updated between the two nodes, so that each release meets the other on both
/// sides. Node 2 gets full names while it still runs the release.
fn update(stage: &Stage<'_>) -> Result<Outcome> {
    let Some(release) = std::env::var_os("RELEASE_PROGRAMS") else {
        return Ok(Outcome::LEFT_OUT);
    };
    let released = Programs {
        ours: release.into(),
        ..stage.programs.clone()
    };
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, _| {
        cluster.set_programs(&released);
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot_with_short_names(cluster)?;
        let began = Moment::now();
        cluster.set_programs(stage.programs);
        cluster.restart_qdevice(1, Duration::ZERO)?;
        wait_until_healthy(cluster)?;
        restart_arbiter(cluster, &[])?;
        reboot(cluster, 2, |cluster| {
            cluster.set_programs(&released);
            use_host_names(cluster, 2, ".example")
        })?;
        let lost = time_inquorate(cluster, 1, began);
        ensure!(lost.is_zero(), "node 1 had no quorum for {lost:?}");
        cluster.set_programs(stage.programs);
        reboot(cluster, 1, |_| Ok(()))?;
        cluster.restart_qdevice(2, Duration::ZERO)?;
        wait_until_healthy(cluster)
    })
}
