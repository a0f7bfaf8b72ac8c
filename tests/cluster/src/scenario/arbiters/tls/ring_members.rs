//! Real nodes whose corosync.conf changes on one node at a time.

use super::neighbour::{reboot, set_host_names, with_host_names};
use super::wait_for;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, PLACE, QNETD, Tls, address_of};
use crate::interrupt;
use crate::keys::enrol;
use crate::program::{Programs, Side};
use crate::scenario::steps::administrator::shell;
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
            |stage| with_tls_on(stage, tls_off),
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
            "ring-pending-lms",
            "a C node that boots in a split with TLS and ffsplit does not displace one with lms",
            only_ours(|stage| with_our_arbiter(stage, keeping_vote(), pending_change_of_c)),
        )
        .against_c(),
        Scenario::new(
            "ring-pending-ours",
            "like ring-pending-lms, but with our nodes",
            only_ours(|stage| with_our_arbiter(stage, keeping_vote(), pending_change)),
        ),
        Scenario::new(
            "ring-pending-2nodelms",
            "like ring-pending-lms, but with 2nodelms",
            only_ours(|stage| with_our_arbiter(stage, two_node_lms(), pending_change_of_c)),
        )
        .against_c(),
        Scenario::new(
            "ring-new-address",
            "a node that reboots with tls: off and another address outlives its peer",
            only_ours(|stage| with_tls_on(stage, moves_without_tls)),
        ),
        Scenario::new(
            "ring-new-address-nat",
            "like ring-new-address, but with TLS and a NAT between the nodes",
            only_ours(|stage| with_tls_on(stage, moves_behind_nat)),
        ),
        Scenario::new(
            "ring-full-names",
            "the nodes keep the vote when they restart in turn with full instead of short names",
            only_ours(|stage| with_tls_on(stage, full_names)),
        ),
        // The stage `compare` runs it, because it needs the programs of the latest release.
        Scenario::new(
            "ring-update",
            "a cluster and its arbiter are updated from RELEASE_PROGRAMS, in each order",
            only_ours(update),
        )
        .manual(),
    ]
}

pub(super) fn with_our_arbiter(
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

fn with_tls_on(stage: &Stage<'_>, play: fn(&mut Cluster) -> Result<()>) -> Result<Outcome> {
    with_our_arbiter(stage, with_arbiter(OLD, Tls::On), play)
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

fn two_node_lms() -> Conf {
    let mut conf = with_arbiter(OLD, Tls::Off);
    conf.device.algorithm = Algorithm::TwoNodeLms;
    conf.device.tie_breaker = TieBreaker::Node(NodeId(2));
    conf
}

fn pending_change_of_c(cluster: &mut Cluster) -> Result<()> {
    for id in cluster.ids() {
        cluster.node_mut(id)?.set_side(Side::C);
    }
    pending_change(cluster)
}

/// Node 1 loses a split and is fenced. It boots with a corosync.conf that was edited earlier.
fn pending_change(cluster: &mut Cluster) -> Result<()> {
    cluster.start_cluster()?;
    cluster.wait_for_all_votes()?;
    split(cluster, &[1], &[2])?;
    let began = wait_for_survivor(cluster, 2)?;
    outlast_old_quorum(cluster)?;
    cluster.kill_node(1)?;
    cluster.node(1)?.configure(&Conf {
        device: Device {
            tls: Tls::On,
            algorithm: Algorithm::FfSplit,
            ..cluster.conf().device.clone()
        },
        ..with_arbiter(OLD, Tls::On)
    })?;
    cluster.start_node(1)?;
    wait_for(cluster.qnetd()?.output(), "algorithm which differs")?;
    outlast_handover(cluster)?;
    wait_for_no_quorum(cluster, &[1])?;
    ensure_served(cluster, 2, began)?;
    // The final checks expect our daemons, and that of node 1 may have exited after the refusal.
    for id in cluster.ids() {
        drop(cluster.node_mut(id)?.take_qdevice()?);
    }
    ensure_never_displaced(cluster)
}

/// Reboots node 1 with another address towards the arbiter, and then lets node 2 fail.
fn move_and_fail(cluster: &mut Cluster, edit: fn(&Cluster) -> Result<()>) -> Result<()> {
    boot(cluster)?;
    reboot(cluster, 1, |cluster| {
        let script = format!(
            "ip address add 10.77.0.31/32 dev eth0 && ip route add {QNETD} dev eth0 src 10.77.0.31"
        );
        shell(cluster, cluster.node(1)?.host(), &script)?;
        edit(cluster)
    })?;
    wait_for(cluster.qnetd()?.output(), "and now from 10.77.0.31")?;
    let began = cluster.kill_node(2)?;
    wait_for_survivor(cluster, 1)?;
    let lost = time_inquorate(cluster, 1, began);
    ensure!(lost.is_zero(), "node 1 had no quorum for {lost:?}");
    Ok(())
}

fn moves_without_tls(cluster: &mut Cluster) -> Result<()> {
    move_and_fail(cluster, |cluster| set_tls(cluster, 1, Tls::Off))
}

/// Each node knows its peer by an address that the peer's own corosync.conf does not have.
fn moves_behind_nat(cluster: &mut Cluster) -> Result<()> {
    for id in [1, 2] {
        let (real, seen) = (address_of(NodeId(3 - id)), address_of(NodeId(23 - id)));
        let host = cluster.node(id)?.host();
        let conf = cluster.conf().to_string();
        host.write(
            PLACE,
            &conf.replace(&format!("{real}\n"), &format!("{seen}\n")),
        )?;
        let script = format!(
            "iptables -w -t nat -A OUTPUT -d {seen} -j DNAT --to-destination {real} && \
             iptables -w -t nat -A INPUT -s {real} -j SNAT --to-source {seen}"
        );
        shell(cluster, host, &script)?;
    }
    move_and_fail(cluster, |_| Ok(()))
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

/// Updates the arbiter first, last and between the two nodes. One node is down during each step,
/// so that the other one depends on the vote.
fn update(stage: &Stage<'_>) -> Result<Outcome> {
    let Some(release) = std::env::var_os("RELEASE_PROGRAMS") else {
        return Ok(Outcome::LEFT_OUT);
    };
    let released = Programs {
        ours: release.into(),
        ..stage.programs.clone()
    };
    for order in [[ARBITER, 1, 2], [1, 2, ARBITER], [1, ARBITER, 2]] {
        stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, _| {
            cluster.set_programs(&released);
            enrol(cluster, CERTIFICATES)?;
            cluster.start_qnetd(&[])?;
            boot_with_short_names(cluster)?;
            for (step, host) in order.into_iter().enumerate() {
                // The node that is down meanwhile boots with the programs that it had.
                let down = if host == 1 { 2 } else { 1 };
                reboot(cluster, down, |cluster| {
                    cluster.set_programs(stage.programs);
                    match host {
                        ARBITER => restart_arbiter(cluster, &[])?,
                        id => cluster.restart_qdevice(id, Duration::ZERO)?,
                    }
                    if !order[..step].contains(&down) {
                        cluster.set_programs(&released);
                    }
                    Ok(())
                })?;
            }
            cluster.set_programs(stage.programs);
            wait_until_healthy(cluster)
        })?;
    }
    Ok(Outcome::default())
}

/// Stands for the arbiter in a list of node ids.
const ARBITER: u32 = 0;
