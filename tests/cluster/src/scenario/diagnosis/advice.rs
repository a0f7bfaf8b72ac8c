//! Lets `corosync-qdevice-tool doctor` explain problems, and follows its advice.

use crate::arbiters::Arbiters;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Heuristics};
use crate::interrupt;
use crate::program::{Pairing, Side};
use crate::quorum_status::{Flag, QuorumStatus};
use crate::scenario::steps::doctor::examine;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::TieBreaker;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name: &str, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, move |stage| {
            // The C programs have no reports for the doctor.
            if stage.pairing == OURS {
                play(stage)
            } else {
                Ok(Outcome::LEFT_OUT)
            }
        })
    };
    vec![
        scenario(
            "advice-split",
            "both doctors explain a split, and the forecast a missing node",
            split,
        ),
        scenario(
            "advice-address",
            "the doctor finds that qdevice still uses the old address of qnetd, and how to change it",
            old_address,
        ),
        scenario(
            "advice-heuristics",
            "the doctor names a heuristics command that never ends, and the forecast its cost",
            endless_heuristics,
        ),
    ]
}

const OURS: Pairing = Pairing {
    qdevice: Side::Ours,
    qnetd: Side::Ours,
};

/// Fails unless the output of our tool on node 1 contains a text.
fn says(cluster: &Cluster, option: &str, text: &str) -> Result<()> {
    let shown = examine(cluster, &[option])?.stdout;
    ensure!(shown.contains(text), "{option} lacks {text}: {shown}");
    Ok(())
}

fn split(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        tie_breaker: TieBreaker::Highest,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        cluster.votes().settle("node 2 is quorate alone", EVENT_TIMEOUT, |now| {
            now.node(2).in_service() && now.node(2).total == 2 && !now.node(1).has(Flag::Quorate)
        })?;
        let shown = examine(cluster, &["doctor"])?;
        let first = "ERROR    No quorum. This partition was denied the vote by ";
        ensure!(shown.stdout.starts_with(first) && shown.code == Some(2), "{shown:?}");
        cluster.node(1)?.host().succeed("corosync-cfgtool", &["-s"])?;
        let server = cluster.qnetd_tool(Side::Ours, &["doctor"])?.stdout;
        let found = "ERROR    Cluster \"test\" is split into n1 | n2: n2 has the vote";
        ensure!(server.contains(found), "{server}");
        says(cluster, "history", "the arbiter denied n1 the vote")?;
        says(cluster, "explain", "because the arbiter has not chosen this node's partition")?;
        says(cluster, "forecast", "Now: No quorum. This partition was denied the vote by ")?;
        // The only cluster needs no name.
        cluster.qnetd_tool(Side::Ours, &["explain"])?.success("explain")?;
        let asked = cluster.qnetd_tool(Side::Ours, &["what-if", "1"])?.success("what-if")?;
        ensure!(asked.contains("n2 is down in this simulation."), "{asked}");
        cluster.heal()?;
        cluster.wait_for_all_votes()?;
        says(cluster, "forecast", "If the nodes lose contact  n2 continues after about 2 s, n1 stops")?;

        cluster.isolate(Place::Node(2))?;
        wait_for_service(cluster, &[1])?;
        says(cluster, "doctor", "WARNING  n2 is down or cut off\n")?;
        let now = "Now: n2 is down or cut off. If the arbiter fails, everything stops. Fix: start n2, or repair its network\n";
        says(cluster, "forecast", now)
    })
}

fn old_address(stage: &Stage<'_>) -> Result<Outcome> {
    let names = Arbiters::host_names(2);
    let (old, new) = names.split_once(", ").unwrap_or_default();
    let conf = Conf::of_nodes(2, Device::default());
    stage.with_cluster(conf.clone(), |cluster, _| {
        let _arbiters = Arbiters::start(cluster, 2)?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        let device = Device {
            host: new.to_owned(),
            ..conf.device.clone()
        };
        cluster.configure(Conf { device, ..conf })?;
        let found = format!(
            "ERROR    corosync-qdevice is still using old settings: host {old} instead of {new}\n"
        );
        says(cluster, "doctor", &found)?;
        // The doctor proposes this.
        cluster
            .node(1)?
            .host()
            .succeed("corosync-cfgtool", &["-R"])?;
        for node in cluster.ids() {
            cluster.restart_qdevice(node, Duration::ZERO)?;
        }
        let counted = format!("All nodes are using the vote of {new}");
        interrupt::until("the new address counts", EVENT_TIMEOUT, || {
            let shown = examine(cluster, &["doctor"])?.stdout;
            let is_new = shown.contains(&counted) && !shown.contains("ERROR");
            Ok(is_new.then_some(()))
        })
    })
}

fn endless_heuristics(stage: &Stage<'_>) -> Result<Outcome> {
    let heuristics = Heuristics {
        mode: "on",
        timeout: Duration::from_secs(4),
        interval: Duration::from_secs(1),
        commands: vec!["/bin/true".to_owned(), "/bin/sleep 1000".to_owned()],
    };
    let device = Device {
        heuristics: Some(heuristics.clone()),
        ..Device::default()
    };
    let conf = Conf::of_nodes(2, device);
    stage.with_cluster(conf.clone(), |cluster, _| {
        // With the normal heartbeat, the wait for the server would hide a wait for the command.
        cluster.set_qdevice_options(&["-f", "-d", "-S", "net_adaptive_heartbeat_interval=2000"]);
        cluster.boot()?;
        let finding = "WARNING  Heuristics command c1 timed out: /bin/sleep.";
        interrupt::until("finding about the command", EVENT_TIMEOUT, || {
            let shown = examine(cluster, &["doctor"])?.stdout;
            Ok(shown.contains(finding).then_some(()))
        })?;
        says(cluster, "doctor", finding)?;
        says(
            cluster,
            "forecast",
            "If n2 fails                n1 continues after about 3 s
",
        )?;
        // The vote does not wait for the command again.
        let began = cluster.isolate(Place::Node(2))?;
        let is_alone = |status: &QuorumStatus| status.in_service() && status.members.len() == 1;
        wait_for_service(cluster, &[1])?;
        let back = cluster
            .votes()
            .since(1, is_alone)
            .context("node 1 serves")?;
        let took = back.since(began);
        ensure!(
            took < Duration::from_secs(4),
            "node 1 serves after {took:?}"
        );
        cluster.heal()?;
        cluster.wait_for_all_votes()?;
        // The doctor proposes this.
        let commands = vec![
            "/bin/true".to_owned(),
            "/usr/bin/timeout 2 /bin/sleep 1000".to_owned(),
        ];
        let device = Device {
            heuristics: Some(Heuristics {
                commands,
                ..heuristics
            }),
            ..conf.device.clone()
        };
        cluster.configure(Conf { device, ..conf })?;
        cluster
            .node(1)?
            .host()
            .succeed("corosync-cfgtool", &["-R"])?;
        interrupt::until("no finding about the command", EVENT_TIMEOUT, || {
            let shown = examine(cluster, &["doctor"])?.stdout;
            Ok((!shown.contains("c1 timed out")).then_some(()))
        })
    })
}
