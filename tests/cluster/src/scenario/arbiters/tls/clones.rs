//! Copies of a cluster that have its certificate.

use super::neighbour::{
    MAY_BE_COPY, Neighbour, OFFSET, arbiter_tool, clone_host, reboot_beside, set_host_names,
    start_all, stop_all, wait_for_output, with_host_names,
};
use super::wait_for;
use crate::clock::Moment;
use crate::cluster::EVENT_TIMEOUT;
use crate::conf::{Conf, Device, PLACE, Tls};
use crate::host::Host;
use crate::interrupt;
use crate::keys::enrol;
use crate::program::Side;
use crate::scenario::steps::arbiters::{CERTIFICATES, OLD, boot, restart_arbiter, with_arbiter};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "tls-clone",
            "a clone gets the vote only after the original has left, whose return raises an alarm",
            only_ours(other_addresses),
        )
        .release_only(),
        Scenario::new(
            "clone-same-names",
            "a clone with the same host names stays out while the real nodes reboot in turn",
            only_ours(same_names),
        ),
    ]
}

fn other_addresses(stage: &Stage<'_>) -> Result<Outcome> {
    // The head start of the real nodes must be long enough to boot them.
    let device = Device {
        tls: Tls::Required,
        ..Device::with_default_times()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, outcome| {
        enrol(cluster, CERTIFICATES)?;
        cluster.start_qnetd(&[])?;
        boot(cluster)?;
        let mut clone = Neighbour::start(cluster, cluster.conf(), OFFSET, Side::Ours)?;
        reboot_beside(cluster, 2, &clone, &MAY_BE_COPY)?;

        stop_all(cluster)?;
        restart_arbiter(cluster, &[])?;
        wait_for(cluster.qnetd()?.output(), "in case the known nodes return")?;
        start_all(cluster)?;
        clone.ensure_never_quorate()?;

        // To the arbiter, this is a cluster that has changed all its addresses.
        stop_all(cluster)?;
        let left = Moment::now();
        outcome.add("vote at new addresses", clone.wait_for_vote()?.since(left));
        let change = "changed from 10.77.0.2 to 10.77.0.52";
        wait_for_output(cluster, "history --json", &[change], EVENT_TIMEOUT)?;

        cluster.start_cluster()?;
        let sides = "10.77.0.52 are connected and those at 10.77.0.2 are refused";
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

/// Both clusters also have an IPv6 link in one network.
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
            reboot_beside(cluster, id, &clone, &MAY_BE_COPY)?;
            clone.ensure_never_quorate()?;
        }
        Ok(())
    })
}
