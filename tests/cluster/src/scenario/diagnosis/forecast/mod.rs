//! Compares `corosync-qdevice-tool forecast` with what happens, in usual set-ups and in those that
//! mislead a forecast.

mod trial;

use crate::arbiters::Arbiters;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device, Heuristics, QNETD, address_of};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::program::{Program, Side};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::slow_link::SlowLink;
use anyhow::{Result, anyhow};
use libqdevice::base::{Algorithm, NodeId};
use std::time::Duration;
use trial::Trial;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for nodes in [2, 3, 4] {
            for arbiters in [1, 3] {
                let scenario = Scenario::new(
                    format!("forecast-{nodes}-{}-{arbiters}", algorithm.word()),
                    "every single failure has the effect and the duration that the forecast says",
                    move |stage| healthy(stage, nodes, algorithm, arbiters),
                );
                // These two have everything that the others have.
                let is_usual = [(2, Algorithm::FfSplit, 1), (3, Algorithm::Lms, 3)]
                    .contains(&(nodes, algorithm, arbiters));
                scenarios.push(if is_usual {
                    scenario
                } else {
                    scenario.release_only()
                });
            }
        }
        for (nodes, running) in [(2, 1), (4, 3), (4, 2)] {
            let scenario = Scenario::new(
                format!("forecast-{running}-of-{nodes}-{}", algorithm.word()),
                "the forecast is true while nodes are down",
                move |stage| nodes_down(stage, nodes, running, algorithm),
            );
            scenarios.push(scenario.release_only());
        }
    }
    let misleading = [
        Scenario::new(
            "forecast-uneven-heuristics",
            "the forecast is true if the heuristics fail on the node that wins ties",
            only_ours(uneven_heuristics),
        ),
        Scenario::new(
            "forecast-slow-heuristics",
            "the forecast is true if the heuristics of one node take 8 s",
            only_ours(slow_heuristics),
        ),
        Scenario::new(
            "forecast-slow-link",
            "the forecast is true on a node whose way to the arbiter has a round trip of 1.4 s",
            only_ours(slow_link),
        ),
        Scenario::new(
            "forecast-without-arbiter",
            "the forecast is true if the node that wins ties does not reach the arbiter",
            only_ours(node_without_arbiter),
        ),
        Scenario::new(
            "forecast-hosted-2",
            "the forecast is true if the arbiter runs on one node of two",
            only_ours(|stage| arbiter_on_last_node(stage, 2)),
        ),
        Scenario::new(
            "forecast-hosted-4",
            "the forecast is true if the arbiter runs on one node of four",
            only_ours(|stage| arbiter_on_last_node(stage, 4)),
        ),
    ];
    scenarios.extend(misleading.map(Scenario::release_only));
    scenarios
}

fn healthy(stage: &Stage<'_>, nodes: u32, algorithm: Algorithm, count: usize) -> Result<Outcome> {
    if stage.pairing.qdevice == Side::C {
        // The C qdevice has no forecast.
        return Ok(Outcome::LEFT_OUT);
    }
    let device = Device {
        host: Arbiters::host_names(count),
        algorithm,
        ..Device::with_default_times()
    };
    let conf = Conf {
        // Once with the default of corosync.
        token: Duration::from_secs(count.try_into()?),
        ..Conf::of_nodes(nodes, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        let _arbiters = Arbiters::start(cluster, count)?;
        cluster.start_cluster()?;
        Trial::on(cluster.ids()).run(cluster, outcome)
    })
}

/// Stops all nodes after the node `running`.
fn nodes_down(
    stage: &Stage<'_>,
    nodes: u32,
    running: u32,
    algorithm: Algorithm,
) -> Result<Outcome> {
    if stage.pairing.qdevice == Side::C {
        return Ok(Outcome::LEFT_OUT);
    }
    let mut conf = with_default_times(nodes);
    conf.device.algorithm = algorithm;
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.boot()?;
        for node in running + 1..=nodes {
            cluster.stop_node(node)?;
        }
        Trial::on((1..=running).collect()).run(cluster, outcome)
    })
}

fn uneven_heuristics(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_heuristics(), |cluster, outcome| {
        cluster.node(1)?.host().write(CHECK, "exit 1")?;
        cluster.node(2)?.host().write(CHECK, "exit 0")?;
        cluster.boot()?;
        let trial = Trial {
            fittest: Some(NodeId(2)),
            ..Trial::on(cluster.ids())
        };
        trial.run(cluster, outcome)
    })
}

fn slow_heuristics(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(with_heuristics(), |cluster, outcome| {
        cluster.node(1)?.host().write(CHECK, "exit 0")?;
        cluster.node(2)?.host().write(CHECK, "sleep 8")?;
        cluster.boot()?;
        Trial::on(cluster.ids()).run(cluster, outcome)
    })
}

/// Asks only the slow node. The forecast of the other node says that it assumes fast links.
fn slow_link(stage: &Stage<'_>) -> Result<Outcome> {
    let mut conf = with_default_times(2);
    "arbiter".clone_into(&mut conf.device.host);
    stage.with_cluster(conf, |cluster, outcome| {
        let link = SlowLink::start(cluster)?;
        for (node, address) in [(1, QNETD), (2, SlowLink::ADDRESS)] {
            let host = cluster.node(node)?.host();
            host.set_names(&format!("{address} arbiter\n"))?;
        }
        link.set_round_trip(1_400)?;
        cluster.boot()?;
        let trial = Trial {
            asked: vec![2],
            // The node notices the slow link after two replies.
            prepare: |_| interrupt::pause(Duration::from_secs(6)),
            ..Trial::on(cluster.ids())
        };
        trial.run(cluster, outcome)
    })
}

fn node_without_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    let cut_off = |cluster: &Cluster| {
        cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        let goal = "node 1 has lost its vote";
        cluster
            .votes()
            .settle(goal, EVENT_TIMEOUT, |now| now.node(1).total == 2)?;
        Ok(())
    };
    stage.with_cluster(with_default_times(2), |cluster, outcome| {
        cluster.boot()?;
        let trial = Trial {
            prepare: cut_off,
            ..Trial::on(cluster.ids())
        };
        trial.run(cluster, outcome)
    })
}

/// Runs the arbiter on a node of the half that loses ties.
fn arbiter_on_last_node(stage: &Stage<'_>, nodes: u32) -> Result<Outcome> {
    let mut conf = with_default_times(nodes);
    conf.device.host = address_of(NodeId(nodes)).to_string();
    stage.with_cluster(conf, |cluster, outcome| {
        let program = cluster
            .programs()
            .path(Side::Ours, Program::Qnetd)
            .map_err(|why| anyhow!(why))?;
        let setting = "state_file=/var/lib/corosync/qnetd.json";
        let args = ["-f", "-d", "-s", "off", "-S", setting];
        let _arbiter = Daemon::start(cluster.node(nodes)?.host(), &program, &args)?;
        cluster.start_cluster()?;
        Trial::on(cluster.ids()).run(cluster, outcome)
    })
}

fn with_default_times(nodes: u32) -> Conf {
    Conf {
        token: Duration::from_secs(3),
        ..Conf::of_nodes(nodes, Device::with_default_times())
    }
}

/// Returns two nodes whose heuristics run the script [`CHECK`].
fn with_heuristics() -> Conf {
    let mut conf = with_default_times(2);
    conf.device.heuristics = Some(Heuristics {
        mode: "sync",
        timeout: Duration::from_secs(10),
        interval: Duration::from_secs(30),
        commands: vec![format!("/bin/sh {CHECK}")],
    });
    conf
}

const CHECK: &str = "/etc/corosync/check";
