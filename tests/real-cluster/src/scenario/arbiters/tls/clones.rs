//! Copies of a cluster that have its certificate.

use super::neighbour::{
    Neighbour, Refusal, copy_certificates, reboot, reboot_beside, set_host_names, start_all,
    stop_all, with_host_names,
};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{PLACE, Tls, address_of};
use crate::host::Host;
use crate::interrupt;
use crate::keys::enrol;
use crate::program::Side;
use crate::scenario::steps::administrator::shell;
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, restart_arbiter, with_arbiter};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "tls-clone",
            "a clone gets the vote only after the original has left, whose return raises an alarm",
            only_ours(other_addresses),
        )
        .by_name_only(),
        Scenario::new(
            "clone-same-names",
            "a clone with the same host names stays out while the real nodes reboot in turn",
            only_ours(same_names),
        ),
        Scenario::new(
            "clone-same-file",
            "real nodes that reboot in turn take their ids back from a clone with their addresses",
            same_file,
        ),
    ]
}

const OTHER_ADDRESSES: Refusal = Refusal {
    code: "name-shared",
    of_node: &["shares no ring address"],
    of_arbiter: "shares no ring address",
};

/// Number that the addresses of a clone exceed those of the original by.
const OFFSET: u32 = 50;

fn other_addresses(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Required), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        let mut clone = Neighbour::start(cluster, cluster.conf(), OFFSET, Side::Ours)?;
        reboot_beside(cluster, 2, &clone, &OTHER_ADDRESSES)?;

        stop_all(cluster)?;
        restart_arbiter(cluster, &[])?;
        clone.expect_refusal(cluster, &OTHER_ADDRESSES)?;
        start_all(cluster)?;
        clone.ensure_never_quorate()?;

        // To the arbiter, this is a cluster that has changed all its addresses.
        stop_all(cluster)?;
        let left = Moment::now();
        outcome.add("vote at new addresses", clone.wait_for_vote()?.since(left));
        let change = "changed from 10.77.0.1, 10.77.0.2 to 10.77.0.51, 10.77.0.52";
        wait_for_output(cluster, "history --json", &[change], EVENT_TIMEOUT)?;

        cluster.start_cluster()?;
        let sides = "at 10.77.0.52 with the ring 10.77.0.51, 10.77.0.52 are connected and those \
                     at 10.77.0.1, 10.77.0.2 are refused";
        wait_for_output(
            cluster,
            "status --json",
            &["name-shared", sides],
            EVENT_TIMEOUT,
        )?;
        wait_for_output(cluster, "clusters", &["COPY REFUSED"], EVENT_TIMEOUT)?;
        wait_for_output(cluster, "history --json", &[sides], ALARM_TIMEOUT)?;

        // This is the fix that the arbiter proposes.
        clone.node.take_qdevice()?.terminate()?;
        interrupt::pause(Duration::from_secs(20))?;
        cluster.wait_for_all_votes()?;
        let status = arbiter_tool(cluster, "status")?;
        ensure!(!status.contains("second cluster"), "{status}");
        Ok(())
    })
}

const ALARM_TIMEOUT: Duration = Duration::from_secs(180);

fn arbiter_tool(cluster: &Cluster, command: &str) -> Result<String> {
    let words: Vec<&str> = command.split(' ').collect();
    Ok(cluster.qnetd_tool(Side::Ours, &words)?.stdout)
}

fn wait_for_output(
    cluster: &Cluster,
    command: &str,
    parts: &[&str],
    limit: Duration,
) -> Result<()> {
    interrupt::until(&format!("{parts:?} in {command}"), limit, || {
        let output = arbiter_tool(cluster, command)?;
        if parts.iter().all(|part| output.contains(part)) {
            return Ok(Some(()));
        }
        interrupt::pause(Duration::from_secs(1)).map(|()| None)
    })
}

/// Both clusters also have an IPv6 link in one network, which corosync reports only in part.
fn same_names(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::On), |cluster, _| {
        let text = with_host_names(cluster.conf(), "");
        let set_up = |host: &Host, id: u32, offset: u32| {
            let address = |id: u32| format!("fd00:77::{}", id + offset);
            let own = format!("{}/64", address(id));
            host.succeed("ip", &["address", "add", &own, "dev", "eth0", "nodad"])?;
            let mut text = text.clone();
            for id in [1, 2] {
                let link = format!("ring1_addr: {}\n  nodeid: {id}", address(id));
                text = text.replace(&format!("nodeid: {id}"), &link);
            }
            host.write(PLACE, &text)?;
            set_host_names(host, offset)
        };
        enrol(cluster, CERTIFICATES)?;
        for id in [1, 2] {
            set_up(cluster.node(id)?.host(), id, 0)?;
        }
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        for id in [2, 1] {
            let host = clone_host(cluster, id)?;
            set_up(&host, id, OFFSET)?;
            let mut clone = Neighbour::on(cluster, host, id, Side::Ours)?;
            reboot_beside(cluster, id, &clone, &OTHER_ADDRESSES)?;
            clone.ensure_never_quorate()?;
        }
        Ok(())
    })
}

/// Each node of the clone has its ring address on an isolated network, as behind a NAT.
fn same_file(stage: &Stage<'_>) -> Result<Outcome> {
    if stage.pairing.qnetd == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(with_arbiter(OLD, Tls::On), |cluster, _| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        let mut clones = Vec::new();
        for id in [1, 2] {
            let host = clone_host(cluster, id)?;
            host.write(PLACE, &cluster.conf().to_string())?;
            let (own, other) = (address_of(NodeId(id)), address_of(NodeId(3 - id)));
            let isolate = format!(
                "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && \
                 ip link add ring type veth peer name ring-end && ip link set ring-end up && \
                 ip link set ring up && ip address add {own}/32 dev ring && \
                 ip route add {other} dev ring"
            );
            shell(cluster, &host, &isolate)?;
            clones.push(Neighbour::on(cluster, host, id, stage.pairing.qdevice)?);
        }
        let sides = "at 10.77.0.1, 10.77.0.2 are connected and those at 10.77.0.51, 10.77.0.52";
        wait_for_output(cluster, "status --json", &[sides], EVENT_TIMEOUT)?;
        for id in [2, 1] {
            let taken = format!("{}:", address_of(NodeId(id + OFFSET)));
            reboot(cluster, id, |cluster| {
                wait_for_output(cluster, "-l", &[&taken], EVENT_TIMEOUT)
            })?;
        }
        clones
            .iter_mut()
            .try_for_each(Neighbour::ensure_never_quorate)
    })
}

/// Creates the host of a clone's node, with a copy of the certificates.
fn clone_host(cluster: &Cluster, id: u32) -> Result<Host> {
    let host = cluster.add_host(&format!("clone{id}"), address_of(NodeId(id + OFFSET)))?;
    copy_certificates(cluster, &host)?;
    Ok(host)
}
