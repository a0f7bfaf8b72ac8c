//! A broken link in a Pacemaker cluster that fences only with the real sbd, without a disk.
//!
//! sbd does not reset a node that still claims quorum, but a running majority assumes that it has.

use super::partitions::split;
use super::{Outcome, Scenario, Stage, only_ours};
use crate::clock::Moment;
use crate::conf::{Conf, Device, Transport};
use crate::pacemaker::service::{Resource, Service};
use crate::sbd::{self, Sbd};
use anyhow::Result;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, visibility| {
        let play = only_ours(move |stage| break_link(stage, visibility));
        Scenario::new(name, about, play)
            .with_pacemaker()
            .by_name_only()
    };
    vec![
        scenario(
            "sbd-broken-link",
            "the active node of four loses one peer; with diskless sbd, its service never runs twice",
            Visibility::Found,
        ),
        scenario(
            "benchmark-sbd-hidden",
            "the same, but the daemons cannot find sbd and so limit their wait; fails if the service runs twice",
            Visibility::Hidden,
        ),
    ]
}

/// Whether our daemon can find sbd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visibility {
    Found,
    Hidden,
}

/// The watchdog timeout equals the `sync_timeout` of [`Device::default`].
const SETTINGS: &str = "printf 'SBD_WATCHDOG_TIMEOUT=15\\nSBD_PACEMAKER=yes\\n' >/etc/default/sbd";

/// Replaces the fence device with the assumption that a lost node has reset itself after twice that time.
const WATCHDOG_FENCING: &str = "crm_attribute --name stonith-watchdog-timeout --update 30
    cibadmin --delete --xml-text '<primitive id=\"fence\"/>'";

/// Time in which a majority that does not wait would resume, fence the node and start the service.
const WATCHED: Duration = Duration::from_secs(100);

fn break_link(stage: &Stage<'_>, visibility: Visibility) -> Result<Outcome> {
    let conf = Conf {
        device: Device::default(),
        transport: Transport::Knet,
        ..Conf::with_default_times(4)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.watch_rarely()?;
        sbd::install(cluster)?;
        let mut service = Service::prepare(cluster, Resource::on(2))?;
        service.cluster().boot()?;
        service.start()?;
        let cluster = service.cluster();
        let mut holders = Vec::new();
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.succeed("sh", &["-c", SETTINGS])?;
            let sbd = Sbd::start(host)?;
            sbd.wait_for_log("Node state: online")?;
            holders.push(sbd.into_holder());
            if visibility == Visibility::Hidden {
                host.succeed("rm", &["/run/sbd.pid"])?;
            }
        }
        cluster
            .node(1)?
            .host()
            .succeed("sh", &["-ec", WATCHDOG_FENCING])?;
        service.settle(Duration::from_secs(5))?;

        let cut = split(service.cluster(), &[2], &[3])?;
        while Moment::now().since(cut) < WATCHED {
            service.pause_until(Moment::now() + Duration::from_millis(500))?;
            for id in service.running() {
                if sbd::would_have_reset(service.cluster().node(id)?.host())? {
                    outcome.add(format!("node {id} is reset"), Moment::now().since(cut));
                    service.switch_off(id)?;
                }
            }
        }
        // This fails if the service has run on two nodes at once.
        outcome.add("no service", service.writes()?.gaps(cut).iter().sum());
        Ok(())
    })
}
