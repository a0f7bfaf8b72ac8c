//! Follows the doctor's advice about settings of votequorum, and then provokes split brain.

use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::reports;
use crate::scenario::steps::administrator::{edit, type_on_node, watch_for_split_brain};
use crate::scenario::steps::commands::{on_node, quick_token, start_without_device};
use crate::scenario::steps::doctor::examine;
use crate::scenario::steps::partitions::wait_for_service;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::Algorithm;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

pub(super) fn scenarios() -> Vec<Scenario> {
    let weights = "lms, nodes with 2 and 3 votes, the device with this many: after the doctor's advice the nodes boot apart";
    vec![
        Scenario::new(
            "advice-tie-breaker-new",
            "a cluster with auto_tie_breaker gets a device as the doctor says; node 2 reboots, then a split",
            only_ours(device_beside_tie_breaker),
        ),
        Scenario::new(
            "advice-tie-breaker-reloaded",
            "auto_tie_breaker was replaced with a device by a reload: the doctor demands the restart of corosync",
            only_ours(reloaded_tie_breaker),
        ),
        Scenario::new(
            "advice-votes-1",
            weights,
            only_ours(|stage| weighted(stage, 1)),
        ),
        Scenario::new(
            "advice-votes-2",
            weights,
            only_ours(|stage| weighted(stage, 2)),
        ),
        Scenario::new(
            "advice-votes-3",
            weights,
            only_ours(|stage| weighted(stage, 3)),
        ),
    ]
}

const NODES: [u32; 2] = [1, 2];

fn device_beside_tie_breaker(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, " auto_tie_breaker: 1\n")?;
        let fix = fix_of(cluster, "has no quorum device")?;
        follow(cluster, &fix.context("the doctor misses no device")?)?;
        reboot_and_split(cluster)
    })
}

fn reloaded_tie_breaker(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::default());
    stage.with_cluster(conf.clone(), |cluster, _| {
        start_with_tie_breaker(cluster)?;
        cluster.configure(conf)?;
        type_on_node(cluster, 1, "corosync-cfgtool -R")?;
        let report = examine(cluster, &["doctor"])?.stdout;
        ensure!(!report.contains("is valid"), "{report}");
        let fix = fix_of(cluster, "auto_tie_breaker")?;
        follow(cluster, &fix.context(report)?)?;
        reboot_and_split(cluster)
    })
}

fn start_with_tie_breaker(cluster: &mut Cluster) -> Result<()> {
    let device = cluster.conf().device.to_string();
    edit_all(cluster, |text| {
        text.replace(&device, " auto_tie_breaker: 1\n")
    })?;
    cluster.start_qnetd(&[])?;
    cluster.start_corosync()
}

/// Node 1 would win by `auto_tie_breaker`, and only node 2 reaches the arbiter.
fn reboot_and_split(cluster: &mut Cluster) -> Result<()> {
    type_on_node(cluster, 2, "systemctl restart corosync corosync-qdevice")?;
    wait_for_service(cluster, &NODES)?;
    let report = examine(cluster, &["doctor"])?.stdout;
    cluster.cut(&[Place::Node(1)], &[Place::Node(2), Place::Qnetd])?;
    watch_for_split_brain(cluster)?;
    ensure!(report.contains("is valid"), "{report}");
    wait_until_serving(cluster, 2)
}

fn weighted(stage: &Stage<'_>, device_votes: u32) -> Result<Outcome> {
    let device = Device {
        algorithm: Algorithm::Lms,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        edit_all(cluster, |text| {
            text.replace("nodeid: 1\n", "nodeid: 1\n  quorum_votes: 2\n")
                .replace("nodeid: 2\n", "nodeid: 2\n  quorum_votes: 3\n")
                .replace(
                    "model: net\n",
                    &format!("model: net\n  votes: {device_votes}\n"),
                )
        })?;
        cluster.start_qnetd(&[])?;
        cluster.start_cluster()?;
        if let Some(fix) = fix_of(cluster, "corosync.conf, line")? {
            follow(cluster, &fix)?;
        }
        let report = examine(cluster, &["doctor"])?.stdout;

        type_on_all(cluster, "systemctl stop corosync")?;
        cluster.cut(&[Place::Node(2)], &[Place::Node(1), Place::Qnetd])?;
        type_on_all(cluster, "systemctl start corosync-qdevice")?;
        watch_for_split_brain(cluster)?;
        let is_content = report.contains("is valid") && !report.contains("corosync.conf, line");
        ensure!(is_content, "{report}");
        wait_until_serving(cluster, 1)
    })
}

fn wait_until_serving(cluster: &Cluster, id: u32) -> Result<()> {
    let goal = format!("node {id} is quorate");
    cluster
        .votes()
        .settle(&goal, EVENT_TIMEOUT, |now| now.node(id).in_service())?;
    Ok(())
}

/// Returns the fix of the doctor's first finding that contains a text.
fn fix_of(cluster: &Cluster, problem: &str) -> Result<Option<String>> {
    let report = reports::validated(&examine(cluster, &["doctor", "--json"])?.stdout)?;
    let mut findings = report["findings"].as_array().into_iter().flatten();
    let found = findings.find(|one| {
        one["text"]
            .as_str()
            .is_some_and(|text| text.contains(problem))
    });
    Ok(found
        .and_then(|one| one["remedy"].as_str())
        .map(str::to_owned))
}

/// Does what a fix says, in its order.
fn follow(cluster: &mut Cluster, fix: &str) -> Result<()> {
    cluster.note(format!("Fix: {fix}"));
    let words: Vec<&str> = fix
        .split_whitespace()
        .map(|word| word.trim_end_matches([',', '.', ':']))
        .collect();
    for start in 0..words.len() {
        match words[start..] {
            ["remove", "quorum.auto_tie_breaker", ..] => {
                apply(cluster, &Remedy::Remove("quorum.auto_tie_breaker"))?;
            }
            ["quorum.device.votes", "to", votes, ..] => {
                apply(
                    cluster,
                    &Remedy::Set("quorum.device.votes", votes.to_owned()),
                )?;
            }
            ["quorum.expected_votes", "to", votes, ..] => {
                apply(
                    cluster,
                    &Remedy::Set("quorum.expected_votes", votes.to_owned()),
                )?;
            }
            ["corosync-qnetd-tool", "token", ..] => {
                let token =
                    quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
                for id in NODES {
                    on_node(cluster, id, &format!("join {token}"))?;
                }
            }
            ["corosync-cfgtool", "-R", ..] => type_on_node(cluster, 1, "corosync-cfgtool -R")?,
            ["stop", "the", "cluster", ..] => type_on_all(cluster, "systemctl stop corosync")?,
            ["start", "it", "again", ..] => cluster.start_corosync()?,
            ["systemctl", verb, "corosync-qdevice", ..] => {
                type_on_all(cluster, &format!("systemctl {verb} corosync-qdevice"))?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn apply(cluster: &Cluster, remedy: &Remedy) -> Result<()> {
    edit_all(cluster, |text| {
        let mut conf = CorosyncConf::parse(text.as_bytes());
        conf.apply(remedy);
        String::from_utf8_lossy(&conf.bytes()).into_owned()
    })
}

fn edit_all(cluster: &Cluster, change: impl Fn(String) -> String) -> Result<()> {
    NODES.iter().try_for_each(|&id| edit(cluster, id, &change))
}

fn type_on_all(cluster: &mut Cluster, command: &str) -> Result<()> {
    NODES
        .iter()
        .try_for_each(|&id| type_on_node(cluster, id, command))
}
