//! Tests nodes whose stored state is older than their set-up.

use crate::arbiters::{Arbiters, addresses};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Tls};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::program::{Program, Side};
use crate::scenario::steps::administrator::{shell, type_on_node};
use crate::scenario::steps::arbiters::{NEW, OLD, boot, reload, with_arbiter};
use crate::scenario::steps::partitions::{wait_for_no_quorum, wait_for_service, wait_for_status};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, anyhow, ensure};
use libqdevice::base::Algorithm;
use libqdevice::client::QdeviceSettings;
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "returning-node",
            "the device gets a new arbiter while node 3 is off; node 3 returns with its old agreement, and node 1 keeps serving",
            only_ours(beside_last_node),
        ),
        Scenario::new(
            "returning-before-arbiter",
            "the same, but node 3 hears from node 1 before it reaches the new arbiter",
            only_ours(|stage| before_arbiter(stage, |_| Ok(()))),
        ),
        Scenario::new(
            "returning-and-restart",
            "the same, but the daemon of node 3 is restarted before it reaches the new arbiter",
            only_ours(|stage| before_arbiter(stage, |it| it.restart_qdevice(3, Duration::ZERO))),
        ),
        Scenario::new(
            "returning-old-file",
            "the same with the old corosync.conf on node 3: a lower config_version protects node 1, and otherwise a take-over restores its quorum",
            only_ours(with_old_file),
        ),
        Scenario::new(
            "returning-beside-c",
            "a node with an old agreement gets the vote of a new C arbiter beside a C node",
            only_ours(beside_c_programs),
        )
        .against_c(),
        Scenario::new(
            "empty-database",
            "tls: on, an empty certificate database and a server without TLS give the vote",
            empty_database,
        ),
    ]
}

/// Returns the corosync.conf of three nodes with `lms`, with an arbiter and a `config_version`.
fn three_nodes(arbiter: usize, version: u32) -> Conf {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..with_arbiter(arbiter, Tls::Off).device
    };
    Conf {
        version: Some(version),
        ..Conf::of_nodes(3, device)
    }
}

/// Sets the device up with the new arbiter while node 3 is off, and then stops node 2. Returns when
/// node 1 serves alone.
fn set_up_again(cluster: &mut Cluster, arbiters: &mut Arbiters) -> Result<Moment> {
    boot(cluster)?;
    cluster.stop_node(3)?;
    wait_for_service(cluster, &[1, 2])?;
    replace_arbiter(cluster, three_nodes(NEW, 2))?;
    arbiters.kill(OLD)?;
    for node in [1, 2] {
        // The removal of the device deletes the agreement.
        let file = QdeviceSettings::default().server_file;
        type_on_node(cluster, node, &format!("rm {file}"))?;
        cluster.start_qdevice(node)?;
    }
    wait_for_service(cluster, &[1, 2])?;
    cluster.stop_node(2)?;
    wait_for_service(cluster, &[1])
}

/// Fails if node 1 has lost its quorum since `began`. It may pause while a new ring forms.
fn ensure_kept_quorum(cluster: &Cluster, began: Moment) -> Result<()> {
    for entry in cluster.votes().entries() {
        if entry.node.0 == 1 && entry.at >= began {
            let is_quorate = entry.quorum_status.is_some_and(|now| now.claims_quorum());
            ensure!(is_quorate, "node 1 has lost its quorum");
        }
    }
    Ok(())
}

fn beside_last_node(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(three_nodes(OLD, 1), |cluster, _| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        let began = set_up_again(cluster, &mut arbiters)?;
        cluster.start_node(3)?;
        wait_for_service(cluster, &[1, 3])?;
        wait_for_status(cluster, 3, "has dropped its agreement", |status| {
            status["agreement"].is_null() && status["cast"]["vote"] == "ack"
        })?;
        ensure_kept_quorum(cluster, began)
    })
}

fn before_arbiter(stage: &Stage<'_>, meanwhile: fn(&mut Cluster) -> Result<()>) -> Result<Outcome> {
    stage.with_cluster(three_nodes(OLD, 1), |cluster, _| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        let began = set_up_again(cluster, &mut arbiters)?;
        arbiters.cut(cluster, 3, NEW)?;
        cluster.start_node(3)?;
        wait_for_status(cluster, 3, "has dropped its agreement", |status| {
            status["agreement"].is_null() && status["membership"][1] == 3
        })?;
        meanwhile(cluster)?;
        cluster.heal()?;
        wait_for_status(cluster, 3, "has the vote", |status| {
            status["cast"]["vote"] == "ack"
        })?;
        wait_for_service(cluster, &[1, 3])?;
        ensure_kept_quorum(cluster, began)
    })
}

fn with_old_file(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(three_nodes(OLD, 1), |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        let began = set_up_again(cluster, &mut arbiters)?;

        // The daemon runs before the rings merge, so it announces its agreement as early as it can.
        cluster.node(3)?.configure(&three_nodes(OLD, 1))?;
        cluster.isolate(Place::Node(3))?;
        cluster.start_node(3)?;
        wait_for_status(cluster, 3, "runs", |_| true)?;
        let node = cluster.node_mut(3)?;
        let daemons = [node.take_corosync()?, node.take_qdevice()?];
        cluster.heal()?;
        for daemon in daemons {
            daemon.wait(EVENT_TIMEOUT)?;
        }
        wait_for_service(cluster, &[1])?;
        ensure_kept_quorum(cluster, began)?;

        // Without a lower config_version, corosync admits the node. This is the documented limit,
        // and its remedy follows.
        cluster.node(3)?.configure(&three_nodes(OLD, 2))?;
        cluster.start_node(3)?;
        wait_for_no_quorum(cluster, &[1, 3])?;
        wait_for_status(cluster, 1, "proposes a take-over", |status| {
            let remedy = status["health"]["remedy"].as_str();
            remedy.is_some_and(|remedy| remedy.contains("take-over"))
        })?;
        cluster.stop_node(3)?;
        wait_for_no_quorum(cluster, &[1])?;
        let interrupted = "timeout -s INT 3 corosync-qdevice-tool take-over --yes; test $? = 124";
        shell(cluster, cluster.node(1)?.host(), interrupted)?;
        // A take-over waits for at most three timeouts.
        interrupt::pause(cluster.conf().device.timeout * 3)?;
        wait_for_no_quorum(cluster, &[1])?;
        let asked = Moment::now();
        type_on_node(cluster, 1, "corosync-qdevice-tool take-over --yes")?;
        outcome.add("take-over", wait_for_service(cluster, &[1])?.since(asked));
        cluster.node(3)?.configure(&three_nodes(NEW, 2))?;
        cluster.start_node(3)?;
        wait_for_service(cluster, &[1, 3]).map(drop)
    })
}

fn beside_c_programs(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_arbiter(OLD, Tls::Off), |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, 2)?;
        boot(cluster)?;
        replace_arbiter(cluster, with_arbiter(NEW, Tls::Off))?;
        arbiters.kill(OLD)?;
        arbiters.kill(NEW)?;
        let address = addresses(2)[NEW].to_string();
        let _arbiter = cluster.run_qnetd(Side::C, "c-arbiter", &["-l", &address])?;
        let program = cluster
            .programs()
            .path(Side::C, Program::Qdevice)
            .map_err(|why| anyhow!(why))?;
        let c_node = Daemon::start(cluster.node(1)?.host(), &program, &["-f"])?;
        let started = Moment::now();
        cluster.start_qdevice(2)?;
        outcome.add("all votes", cluster.wait_for_all_votes()?.since(started));
        c_node.kill()
    })
}

/// Stops the daemons of nodes 1 and 2, and lets corosync load another configuration.
fn replace_arbiter(cluster: &mut Cluster, conf: Conf) -> Result<()> {
    for node in [1, 2] {
        type_on_node(cluster, node, "systemctl stop corosync-qdevice")?;
    }
    cluster.configure(conf)?;
    reload(cluster, 1)?;
    interrupt::pause(Duration::from_secs(1))
}

fn empty_database(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        tls: Tls::On,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        let create = format!("mkdir -p {NODE_DB} && certutil -N -d sql:{NODE_DB} --empty-password");
        for node in cluster.ids() {
            shell(cluster, cluster.node(node)?.host(), &create)?;
        }
        cluster.start_qnetd(&["-s", "off"])?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        if stage.pairing.qdevice == Side::Ours {
            let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
            ensure!(log.contains("does not trust any arbiter"), "no warning");
        }
        Ok(())
    })
}
