//! A broken link in a Pacemaker cluster that fences only with the real sbd, without a disk.
//!
//! sbd does not reset a node whose rings are stalled, but a running majority assumes that it has.

use crate::clock::Moment;
use crate::conf::{Conf, Device, Transport};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::pacemaker::service::{Resource, Service};
use crate::sbd::{self, Sbd};
use crate::scenario::diagnosis::cures::{Machines, first_fix, follow_first_fix};
use crate::scenario::steps::partitions::{first_loss, split};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::report::Code;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, setup| {
        let play = only_ours(move |stage| break_link(stage, setup));
        Scenario::new(name, about, play).with_pacemaker()
    };
    vec![
        scenario(
            "sbd-broken-link",
            "the active node of four loses one peer; with diskless sbd, its service never runs twice",
            Setup::OfGuide,
        ).release_only(),
        scenario(
            "benchmark-sbd-hidden",
            "the same, but the daemons cannot find sbd; measures how long the service runs twice",
            Setup::HiddenSbd,
        ).manual(),
        scenario(
            "benchmark-sbd-policy-stop",
            "the same with the default no-quorum-policy; measures how long the service runs twice",
            Setup::PolicyStop,
        ).manual(),
        Scenario::new(
            "sbd-policy",
            "four nodes with diskless sbd have the wrong no-quorum-policy; the doctor's fix corrects it",
            only_ours(follow_doctor),
        )
        .with_pacemaker()
        .release_only(),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Setup {
    OfGuide,
    HiddenSbd,
    PolicyStop,
}

/// The watchdog timeout, which equals the `sync_timeout` of [`Device::default`].
const WATCHDOG: Duration = Duration::from_secs(15);

/// Time in which a majority can resume, fence the excluded node and start the service.
const WATCHED: Duration = Duration::from_secs(120);

fn break_link(stage: &Stage<'_>, setup: Setup) -> Result<Outcome> {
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
        let _sbd = fence_with_sbd(&mut service, setup, WATCHDOG)?;
        let cut = split(service.cluster(), &[2], &[3])?;
        if setup == Setup::HiddenSbd {
            service.cluster().votes().excuse_claims(WATCHED * 2);
        }
        act_as_watchdogs(&mut service, cut, outcome)?;
        if let Some(loss) = first_loss(service.cluster(), cut) {
            outcome.add("a node loses quorum", loss.since(cut));
        }
        let twice = service.time_with_two_writers()?;
        outcome.add("two writers", twice);
        ensure!(
            setup != Setup::OfGuide || twice.is_zero(),
            "the service ran twice for {twice:?}"
        );
        Ok(())
    })
}

fn follow_doctor(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(4, Device::default()), |cluster, _| {
        cluster.watch_rarely()?;
        sbd::install(cluster)?;
        Machines::set_up(cluster)?;
        let mut service = Service::prepare(cluster, Resource::on(2))?;
        service.start()?;
        // `join` has left `sync_timeout` at its default, so sbd needs the timeout of the guide.
        let _sbd = fence_with_sbd(&mut service, Setup::PolicyStop, Duration::from_secs(35))?;
        let machines = Machines(service.cluster());
        let run = |command: &str| machines.run("n1", command);
        let policy = "crm_attribute --name no-quorum-policy";

        // The warning stops neither of these commands.
        first_fix(machines, "n1", Code::SbdPolicy)?;
        run("corosync-qdevice-tool wait --safe 8")?;
        run("corosync-qdevice-tool join")?;

        for (value, code) in [("stop", Code::SbdPolicy), ("ignore", Code::QuorumIgnored)] {
            run(&format!("{policy} --update {value}"))?;
            if code == Code::QuorumIgnored {
                let joined = run("corosync-qdevice-tool join")?;
                ensure!(joined.contains("--update suicide"), "{joined}");
            }
            follow_first_fix(machines, "n1", code, &[])?;
            let set = run(&format!("{policy} --query --quiet"))?;
            ensure!(set.trim() == "suicide", "the fix has set {set}");
        }

        // The doctor accepts the newer name exactly if this Pacemaker does.
        run(&format!("{policy} --update fence"))?;
        let complaints = run("crm_verify --live-check -VV 2>&1 || true")?;
        let is_unknown = complaints.contains("no-quorum-policy");
        let report = run("corosync-qdevice-tool doctor --json || true")?;
        ensure!(
            report.contains("sbd-policy") == is_unknown,
            "{complaints}{report}"
        );
        Ok(())
    })
}

/// Starts sbd on every node. Replaces the fence device with the assumption that a lost node resets
/// itself.
fn fence_with_sbd(
    service: &mut Service<'_>,
    setup: Setup,
    watchdog: Duration,
) -> Result<Vec<Daemon>> {
    let (cluster, seconds) = (service.cluster(), watchdog.as_secs());
    let mut holders = Vec::new();
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        let settings = format!(
            "printf '%s\\n' SBD_WATCHDOG_TIMEOUT={seconds} SBD_PACEMAKER=yes \
             SBD_DELAY_START=120 >/etc/default/sbd"
        );
        host.succeed("sh", &["-c", &settings])?;
        let sbd = Sbd::start(host)?;
        sbd.wait_for_log("Node state: online")?;
        holders.push(sbd.into_holder());
        if setup == Setup::HiddenSbd {
            // Pacemaker reads only the number in this file, whereas our daemon reads all of it.
            host.succeed("sh", &["-c", "echo hidden >>/run/sbd.pid"])?;
        }
    }
    let policy = match setup {
        Setup::OfGuide | Setup::HiddenSbd => "suicide",
        Setup::PolicyStop => "stop",
    };
    let script = format!(
        "crm_attribute --name stonith-watchdog-timeout --update {}
        crm_attribute --name no-quorum-policy --update {policy}
        cibadmin --delete --xml-text '<primitive id=\"fence\"/>'",
        seconds * 2
    );
    cluster.node(1)?.host().succeed("sh", &["-ec", &script])?;
    service.settle(Duration::from_secs(5))?;
    Ok(holders)
}

/// Switches off each node that has asked for a reset, as late as its watchdog could.
fn act_as_watchdogs(service: &mut Service<'_>, since: Moment, outcome: &mut Outcome) -> Result<()> {
    let mut asked_at = BTreeMap::new();
    while Moment::now().since(since) < WATCHED {
        service.pause_until(Moment::now() + Duration::from_secs(1))?;
        for id in service.running() {
            if !asks_for_reset(service.cluster().node(id)?.host())? {
                continue;
            }
            let asked_at = asked_at.entry(id).or_insert_with(Moment::now);
            if Moment::now().since(*asked_at) >= WATCHDOG {
                outcome.add(format!("node {id} is reset"), Moment::now().since(since));
                service.switch_off(id)?;
            }
        }
    }
    Ok(())
}

fn asks_for_reset(host: &Host) -> Result<bool> {
    let has_panicked = host
        .read("/var/log/corosync/pacemaker.log")?
        .contains("(panic_");
    Ok(has_panicked || sbd::would_have_reset(host)?)
}
