//! Clones that have the certificate, the corosync.conf and the ring addresses of the original.

use super::neighbour::{
    MAY_BE_COPY, Neighbour, OFFSET, clone_host, reboot_beside, wait_for_output,
};
use super::ring_members::with_our_arbiter;
use super::wait_for;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, PLACE, QNETD, Tls, address_of};
use crate::host::Host;
use crate::interrupt;
use crate::program::Side;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::arbiters::{OLD, boot, with_arbiter};
use crate::scenario::steps::partitions::{
    cut_from_arbiter, ensure_served, outlast_handover, split, wait_for_survivor, wait_for_winner,
};
use crate::scenario::{Scenario, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::NodeId;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "clone-same-file",
            "an unedited clone stays out while the real nodes reboot in turn",
            |stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), reboots),
        ),
        Scenario::new(
            "clone-after-crash",
            "a clone cannot give up the vote of the serving half after a crash of the arbiter",
            only_ours(|stage| with_our_arbiter(stage, with_default_times(), crash_in_split)),
        ),
        Scenario::new(
            "clone-and-reset",
            "the last real node keeps the vote beside a whole clone when its connection is reset",
            only_ours(|stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), reset)),
        ),
        Scenario::new(
            "clone-same-nat",
            "a clone stays out although the arbiter sees it at the address of the original",
            only_ours(|stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), same_nat)),
        ),
        Scenario::new(
            "clone-same-ring",
            "a clone with the ring id of the cluster stays out although it asks first",
            only_ours(|stage| with_our_arbiter(stage, with_arbiter(OLD, Tls::On), same_ring)),
        ),
    ]
}

/// Gives a clone the ring address of node `id` on its interface `ring`.
fn set_ring_address(cluster: &Cluster, host: &Host, id: u32) -> Result<()> {
    host.write(PLACE, &cluster.conf().to_string())?;
    let (own, other) = (address_of(NodeId(id)), address_of(NodeId(3 - id)));
    let script = format!(
        "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && ip link set ring up && \
         ip address add {own}/32 dev ring && ip route add {other} dev ring"
    );
    shell(cluster, host, &script).map(drop)
}

/// Creates the host of a clone whose ring is on an isolated network.
fn lone_host(cluster: &Cluster, id: u32) -> Result<Host> {
    let host = clone_host(cluster, id)?;
    let link = "ip link add ring type veth peer name ring-end && ip link set ring-end up";
    shell(cluster, &host, link)?;
    set_ring_address(cluster, &host, id)?;
    Ok(host)
}

fn start_lone(cluster: &Cluster, id: u32) -> Result<Neighbour> {
    let side = cluster.pairing().qdevice;
    Neighbour::on(cluster, lone_host(cluster, id)?, id, side)
}

/// Fails if the arbiter has admitted a client at other addresses than its predecessor.
fn ensure_never_replaced(cluster: &Cluster) -> Result<()> {
    let log = fs::read_to_string(cluster.qnetd()?.output())?;
    let has_admitted = log.contains(" last connected from ");
    ensure!(!has_admitted, "the arbiter has admitted a clone");
    Ok(())
}

fn reboots(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    let mut clones = [start_lone(cluster, 1)?, start_lone(cluster, 2)?];
    let sides = "at 10.77.0.1, 10.77.0.2 are connected and those at 10.77.0.51, 10.77.0.52";
    wait_for_output(cluster, "status --json", &[sides], EVENT_TIMEOUT)?;
    for (id, clone) in [(2, &clones[1]), (1, &clones[0])] {
        reboot_beside(cluster, id, clone, &MAY_BE_COPY)?;
    }
    ensure_never_replaced(cluster)?;
    clones
        .iter_mut()
        .try_for_each(Neighbour::ensure_never_quorate)
}

/// Returns a configuration whose lease is long enough for the steps of [`crash_in_split`].
fn with_default_times() -> Conf {
    let device = Device {
        tls: Tls::On,
        ..Device::with_default_times()
    };
    Conf::of_nodes(2, device)
}

/// Node 1, the clone and node 2 reconnect in this order. Node 1 is the tie-breaker, so the clone
/// would get a NACK.
fn crash_in_split(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    let mut clone = start_lone(cluster, 2)?;
    cluster.stop_node(1)?;
    wait_for_survivor(cluster, 2)?;
    split(cluster, &[1], &[2])?;
    cluster.start_node(1)?;
    wait_for_output(cluster, "-l", &["10.77.0.1:"], EVENT_TIMEOUT)?;
    wait_for_winner(cluster, 2, 1)?;

    clone.node.take_qdevice()?.kill()?;
    cut_from_arbiter(cluster, &[2])?;
    cluster.take_qnetd()?.kill()?;
    cluster.start_qnetd(&[])?;
    wait_for_output(cluster, "-l", &["10.77.0.1:"], EVENT_TIMEOUT)?;
    clone.start_qdevice(cluster)?;
    wait_for(cluster.qnetd()?.output(), "10.77.0.52:")?;
    interrupt::pause(Duration::from_secs(1))?;
    cluster.join(&[Place::Node(2)], &[Place::Qnetd])?;

    wait_for_output(cluster, "-l", &["10.77.0.2:"], EVENT_TIMEOUT)?;
    outlast_handover(cluster)?;
    cluster.heal()?;
    cluster.wait_for_all_votes()?;
    clone.ensure_never_quorate()
}

fn reset(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    let hosts = [clone_host(cluster, 1)?, clone_host(cluster, 2)?];
    let link = format!(
        "ip link add ring type veth peer name ring netns {}",
        hosts[1].pid()
    );
    shell(cluster, &hosts[0], &link)?;
    let mut clones = Vec::new();
    for (id, host) in (1..).zip(hosts) {
        set_ring_address(cluster, &host, id)?;
        clones.push(Neighbour::on(cluster, host, id, Side::Ours)?);
    }
    let goal = "one ring of both clones";
    let votes = &clones[1].votes;
    votes.settle(goal, EVENT_TIMEOUT, |now| now.node(2).members.len() == 2)?;
    cluster.stop_node(2)?;
    let began = wait_for_survivor(cluster, 1)?;
    outlast_handover(cluster)?;

    let reset = format!("INPUT -p tcp -s {QNETD} -j REJECT --reject-with tcp-reset");
    let script = format!("iptables -w -A {reset} && sleep 1.5 && iptables -w -D {reset}");
    shell(cluster, cluster.node(1)?.host(), &script)?;
    wait_for(cluster.node(1)?.qdevice()?.output(), "Keeping the vote")?;
    outlast_handover(cluster)?;
    ensure_served(cluster, 1, began)?;
    ensure_never_replaced(cluster)
}

fn same_nat(cluster: &mut Cluster) -> Result<()> {
    let rule = "iptables -w -t nat -A INPUT -p tcp --dport 5403 -j SNAT --to-source 10.77.0.99";
    shell(cluster, cluster.qnetd_host(), rule)?;
    boot(cluster)?;
    let mut clone = start_lone(cluster, 2)?;
    let own = address_of(NodeId(2 + OFFSET));
    let side = format!("those at 10.77.0.99 (locally {own}) are refused");
    wait_for_output(cluster, "status --json", &[&side], EVENT_TIMEOUT)?;
    reboot_beside(cluster, 2, &clone, &MAY_BE_COPY)?;
    ensure_never_replaced(cluster)?;
    clone.ensure_never_quorate()
}

/// Returns the sequence number of a host's ring, which must have node 1 as its representative.
fn ring_number(host: &Host) -> Result<u64> {
    let status = host.run("corosync-quorumtool", &["-s"])?.stdout;
    let line = status.lines().find(|line| line.starts_with("Ring ID:"));
    let number = line.and_then(|line| line.split_once(" 1."));
    Ok(u64::from_str_radix(number.context("no ring id")?.1, 16)?)
}

fn same_ring(cluster: &mut Cluster) -> Result<()> {
    boot(cluster)?;
    let number = ring_number(cluster.node(1)?.host())?;
    let host = lone_host(cluster, 1)?;
    // The first ring after a start of corosync exceeds the stored number by five.
    let stored = host.outside("/var/lib/corosync")?.join("ringid_1");
    fs::write(stored, (number - 5).to_ne_bytes())?;

    let began = Moment::now();
    cluster.node_mut(1)?.take_qdevice()?.terminate()?;
    let mut clone = Neighbour::on(cluster, host, 1, Side::Ours)?;
    let of_clone = ring_number(clone.node.host())?;
    ensure!(of_clone == number, "the rings are {of_clone} and {number}");
    clone.expect_refusal(cluster, &MAY_BE_COPY)?;
    cluster.start_qdevice(1)?;
    cluster.wait_for_all_votes()?;
    ensure_served(cluster, 2, began)?;
    ensure_never_replaced(cluster)?;
    clone.ensure_never_quorate()
}
