//! Tests with Pacemaker and fencing. They judge by the service, which must never run on two nodes.

use crate::arbiters::Arbiters;
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Heuristics};
use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::pacemaker::service::{Resource, Service};
use crate::pacemaker::systemd::Manager;
use crate::program::Side;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenarios = [
        Scenario::new(
            "pacemaker-split",
            "with prefer-active, node 2 keeps its service in a split and fences node 1",
            split,
        ),
        Scenario::new(
            "pacemaker-failover",
            "with prefer-active, the passive node takes over when the active one dies",
            failover,
        ),
        Scenario::new(
            "pacemaker-shutdown",
            "systemd shuts down the last node: it has quorum until its service has stopped",
            shutdown,
        ),
    ];
    let stalled = Scenario::new(
        "pacemaker-stalled-arbiters",
        "with prefer-active and three arbiters, node 2 keeps its service in a split although its paths to them stall",
        only_ours(split_with_stall),
    );
    let all = scenarios.into_iter().chain([stalled.release_only()]);
    all.map(Scenario::with_pacemaker).collect()
}

/// Time for which the service must run at the end of a scenario.
const STABLE: Duration = Duration::from_secs(3);

/// Place of the command in a test host.
const PREFER_ACTIVE: &str = "/etc/corosync/prefer-active";

fn conf() -> Conf {
    Conf::of_nodes(2, Device::with_default_times())
}

fn install_prefer_active(host: &Host) -> Result<()> {
    host.write(
        PREFER_ACTIVE,
        include_str!("../../../../../dist/prefer-active"),
    )?;
    host.succeed("chmod", &["+x", PREFER_ACTIVE]).map(|_| ())
}

/// Starts the nodes with the service on node 2, which would lose a tie. Then turns on the
/// heuristics by a reload.
fn start_with_heuristics(cluster: &mut Cluster) -> Result<Service<'_>> {
    let mut service = Service::prepare(cluster, Resource::on(2))?;
    service.cluster().start_cluster()?;
    service.cluster().wait_for_all_votes()?;
    service.start()?;
    let cluster = service.cluster();
    for id in cluster.ids() {
        install_prefer_active(cluster.node(id)?.host())?;
    }
    let mut conf = cluster.conf().clone();
    conf.device.heuristics = Some(Heuristics {
        mode: "sync",
        timeout: Duration::from_secs(9),
        interval: Duration::from_secs(30),
        commands: vec![PREFER_ACTIVE.to_owned()],
    });
    cluster.configure(conf)?;
    let host = cluster.node(1)?.host();
    host.succeed("corosync-cfgtool", &["-R"])?;
    service.settle(STABLE)?;
    Ok(service)
}

fn split(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf(), |cluster, outcome| {
        cluster.start_qnetd(&[])?;
        let mut service = start_with_heuristics(cluster)?;
        if stage.pairing.qdevice == Side::Ours {
            let forecast = service
                .cluster()
                .qdevice_tool(1, Side::Ours, &["forecast"])?;
            ensure!(
                forecast.stdout.contains("depends on the heuristics"),
                "{forecast:?}"
            );
        }
        let began = service
            .cluster()
            .cut(&[Place::Node(1)], &[Place::Node(2)])?;
        expect_node_two_wins(&mut service, began, outcome)
    })
}

fn split_with_stall(stage: &Stage<'_>) -> Result<Outcome> {
    let mut conf = Conf::with_default_times(2);
    conf.device.host = Arbiters::host_names(3);
    stage.with_cluster(conf, |cluster, outcome| {
        let arbiters = Arbiters::start(cluster, 3)?;
        let mut service = start_with_heuristics(cluster)?;
        let began = service
            .cluster()
            .cut(&[Place::Node(1)], &[Place::Node(2)])?;
        service.pause_until(began + Duration::from_secs(3))?;
        for index in 0..arbiters.count() {
            arbiters.cut(service.cluster(), 2, index)?;
        }
        service.pause_until(began + Duration::from_millis(7_500))?;
        // Node 1 still drops the packets of node 2, so the split remains.
        service.cluster().reconnect(Place::Qnetd)?;
        service.cluster().reconnect(Place::Node(2))?;
        expect_node_two_wins(&mut service, began, outcome)
    })
}

fn expect_node_two_wins(
    service: &mut Service<'_>,
    split_at: Moment,
    outcome: &mut Outcome,
) -> Result<()> {
    service.until("fencing", |service| Ok(!service.fenced().is_empty()))?;
    outcome.add("fenced", Moment::now().since(split_at));
    service.settle(STABLE)?;
    let gaps = service.writes()?.gaps(split_at);
    ensure!(service.running() == [2], "the active node was fenced");
    ensure!(gaps.is_empty(), "the service stopped for {gaps:?}");
    Ok(())
}

fn failover(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf(), |cluster, outcome| {
        cluster.start_qnetd(&[])?;
        let mut service = start_with_heuristics(cluster)?;
        let began = Moment::now();
        service.switch_off(2)?;
        service.settle(STABLE)?;
        outcome.add("no service", service.writes()?.gaps(began).iter().sum());
        if stage.pairing.qdevice == Side::Ours {
            check_passive_is_healthy(service.cluster(), 1)?;
        }
        check_guests(service.cluster().qnetd_host())?;
        Ok(())
    })
}

/// Checks that a node whose last heuristics run found it passive raises no alert and logs no
/// failure.
fn check_passive_is_healthy(cluster: &Cluster, id: u32) -> Result<()> {
    let tool = |args: &[&str]| cluster.qdevice_tool(id, Side::Ours, args)?.success("tool");
    let run = tool(&["heuristics"])?;
    ensure!(run.contains("passive node"), "{run}");
    // The examples for Nagios and Prometheus raise their alerts from these two.
    let status: Value = serde_json::from_str(&tool(&["-s", "--json"])?)?;
    ensure!(status["heuristics"]["latest"] == "undefined", "{status}");
    let metrics = tool(&["--metrics"])?;
    let is_failure = |line: &str| line.contains("heuristics_pass") && line.ends_with(" 0");
    ensure!(!metrics.lines().any(is_failure), "{metrics}");
    let log = std::fs::read_to_string(cluster.node(id)?.qdevice()?.output())?;
    ensure!(!log.contains("finished with status"), "{log}");
    Ok(())
}

/// Checks `prefer-active` with a virtual machine as Proxmox VE starts it, on a host without
/// Pacemaker.
fn check_guests(host: &Host) -> Result<()> {
    install_prefer_active(host)?;
    let is_active = || Ok::<_, anyhow::Error>(host.run(PREFER_ACTIVE, &[])?.code == Some(0));
    host.succeed("mkdir", &["/run/qemu-server"])?;
    ensure!(!is_active()?, "active without a guest");
    let script = [
        r#"echo $$ >"$1"; kill -STOP $$"#,
        "-pidfile",
        "/var/run/qemu-server/100.pid",
    ];
    let guest = Daemon::start(host, Path::new("sh"), &[&["-c"], &script[..]].concat())?;
    interrupt::until("active with a guest", EVENT_TIMEOUT, || {
        Ok(is_active()?.then_some(()))
    })?;
    guest.kill()?;
    ensure!(!is_active()?, "active with the file of a killed guest");
    Ok(())
}

fn shutdown(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(conf(), |cluster, outcome| {
        let resource = Resource {
            stop_takes: Duration::from_secs(5),
            ..Resource::on(1)
        };
        let mut service = Service::prepare(cluster, resource)?;
        service.cluster().start_qnetd(&[])?;
        let mut manager = Manager::start(service.cluster(), 1)?;
        service.cluster().start_node(2)?;
        service.start_pacemaker(2)?;
        service.wait_for_start()?;
        service.switch_off(2)?;
        service.settle(STABLE)?;

        let began = Moment::now();
        manager.shut_down()?;
        service.until("end of the shutdown", |_| Ok(manager.has_ended()))?;
        let stopped = service.writes()?.last().context("the service has run")?;
        outcome.add("service stopped", stopped.since(began));
        let is_slow = stopped.since(began) > resource.stop_takes / 2;
        ensure!(is_slow, "the service was not stopped in order");
        let entries = service.cluster().votes().entries();
        let mut changes = entries.iter().filter(|e| e.node.0 == 1 && e.at > began);
        let lost = changes.find(|e| {
            !e.quorum_status
                .as_ref()
                .is_some_and(|s| s.has(Flag::Quorate))
        });
        let early = lost.map_or(Duration::ZERO, |lost| stopped.since(lost.at));
        match service.cluster().node(1)?.side() {
            Side::Ours => ensure!(early.is_zero(), "quorum ended {early:?} before the service"),
            // The difference D71: the C unit stops beside Pacemaker.
            Side::C => ensure!(!early.is_zero(), "the C unit has kept the quorum"),
        }
        Ok(())
    })
}
