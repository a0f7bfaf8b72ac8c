//! Checks that `history --events` lists a whole night, even after every daemon has been restarted.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Side};
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let about = "history shows a split, the death of a node and the restarts, in order";
    vec![Scenario::new("history", about, night)]
}

const OURS: Pairing = Pairing {
    qdevice: Side::Ours,
    qnetd: Side::Ours,
};

fn night(stage: &Stage<'_>) -> Result<Outcome> {
    if stage.pairing != OURS {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.boot()?;
        cluster.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        wait_for_service(cluster, &[1])?;
        wait_for_sentence(
            cluster,
            2,
            "The partition of n2 of cluster test is inquorate",
        )?;
        cluster.heal()?;
        cluster.wait_for_all_votes()?;

        cluster.kill_node(1)?;
        wait_for_service(cluster, &[2])?;
        cluster.start_node(1)?;
        cluster.wait_for_all_votes()?;

        let arbiter = cluster.take_qnetd()?;
        arbiter.terminate()?;
        arbiter.wait(EVENT_TIMEOUT)?;
        cluster.start_qnetd(&[])?;
        for node in cluster.ids() {
            cluster.wait_for_all_votes()?;
            cluster.restart_qdevice(node, Duration::ZERO)?;
        }
        cluster.wait_for_all_votes()?;

        // A node needs no daemon for its history.
        cluster.stop_node(2)?;
        wait_for_service(cluster, &[1])?;
        let arbiter = cluster.qnetd_tool(Side::Ours, &["history", "test", "--events"])?;
        check_order(&arbiter.success("history")?, &ON_ARBITER)?;
        check_order(&history_of(cluster, 2)?, &ON_NODE_2)?;
        check_order(&history_of(cluster, 1)?, &ON_NODE_1)
    })
}

const ON_ARBITER: [&str; 10] = [
    "This daemon has started",
    "with nodes n1, n2",
    "Partition n1 of cluster test is chosen for the vote (tie-breaker)",
    "n2 of cluster test does not have the vote. The partition with n1 wins",
    "with nodes n1, n2",
    "has disconnected",
    "Partition n2 of cluster test is chosen for the vote",
    "This daemon has been told to stop",
    "This daemon has started",
    "because its daemon has stopped cleanly",
];

const ON_NODE_2: [&str; 8] = [
    "This daemon has started",
    "with nodes n1, n2",
    "n2 of cluster test does not have the vote",
    "The partition of n2 of cluster test is inquorate",
    "with nodes n1, n2",
    "with nodes n2",
    "This daemon has been told to stop",
    "This daemon has started",
];

const ON_NODE_1: [&str; 3] = [
    "This daemon has started",
    "This daemon has started",
    "had not recorded a clean stop",
];

fn history_of(cluster: &Cluster, node: u32) -> Result<String> {
    let history =
        cluster.qdevice_tool(node, Side::Ours, &["history", "--events", "--since", "1h"])?;
    history.success("history")
}

fn wait_for_sentence(cluster: &Cluster, node: u32, sentence: &str) -> Result<()> {
    interrupt::until(sentence, EVENT_TIMEOUT, || {
        Ok(history_of(cluster, node)?.contains(sentence).then_some(()))
    })
}

fn check_order(history: &str, sentences: &[&str]) -> Result<()> {
    println!("{history}");
    let mut lines = history.lines();
    for sentence in sentences {
        let found = lines.find(|line| line.contains(sentence));
        found.with_context(|| format!("the history lacks this in its place: {sentence}"))?;
    }
    Ok(())
}
