//! Starts a cluster and stops its daemons, either with their tools or with SIGTERM.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::process::SHORT_TIMEOUT;
use crate::quorum_status::Flag;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new("boot2", "two nodes get three votes", boot).quick(),
        Scenario::new(
            "boot4",
            "four nodes start at once, and each gets the vote",
            |stage| {
                stage.with_cluster(Conf::of_nodes(4, Device::default()), |cluster, _| {
                    cluster.boot()
                })
            },
        )
        .release_only(),
        Scenario::new(
            "shutdown",
            "-H of both tools stops both daemons with exit code 0",
            |stage| stop(stage, StopBy::Tool),
        )
        .quick(),
        Scenario::new(
            "terminate",
            "SIGTERM stops both daemons with exit code 0",
            |stage| stop(stage, StopBy::Signal),
        )
        .quick(),
    ]
}

fn boot(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.start_qnetd(&[])?;
        cluster.start_cluster()?;
        let started = Moment::now();
        let since = cluster.wait_for_all_votes()?;
        outcome.add("all votes", since.since(started));
        for id in cluster.ids() {
            interrupt::until("three votes in corosync-quorumtool", EVENT_TIMEOUT, || {
                shows_three_votes(cluster, id)
            })?;
        }
        Ok(())
    })
}

/// Returns `Some` if `corosync-quorumtool` shows a quorate node with three votes.
fn shows_three_votes(cluster: &Cluster, id: u32) -> Result<Option<()>> {
    let shown = cluster
        .node(id)?
        .host()
        .run("corosync-quorumtool", &["-s"])?;
    let value = |key: &str| {
        let line = shown.stdout.lines().find_map(|line| line.strip_prefix(key));
        line.map(|rest| rest.trim_start_matches(':').trim())
    };
    let good = shown.code == Some(0)
        && value("Total votes") == Some("3")
        && value("Flags") == Some("Quorate Qdevice");
    Ok(good.then_some(()))
}

/// Way to stop a daemon.
#[derive(Debug, Clone, Copy)]
enum StopBy {
    Tool,
    Signal,
}

fn stop(stage: &Stage<'_>, by: StopBy) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, outcome| {
        cluster.boot()?;
        for id in cluster.ids() {
            let began = Moment::now();
            stop_qdevice(cluster, id, by)?;
            outcome.add(format!("qdevice {id}"), Moment::now().since(began));
        }
        cluster
            .votes()
            .settle("no vote of a device", EVENT_TIMEOUT, |now| {
                now.all(&[1, 2], |s| {
                    s.total == 2 && !s.has(Flag::Cast) && s.in_service()
                })
            })?;
        let began = Moment::now();
        stop_qnetd(cluster, by)?;
        outcome.add("qnetd", Moment::now().since(began));
        Ok(())
    })
}

fn stop_qdevice(cluster: &mut Cluster, id: u32, by: StopBy) -> Result<()> {
    match by {
        StopBy::Tool => {
            let tool = cluster.qdevice_tool(id, cluster.pairing().qdevice, &["-H"])?;
            ensure!(tool.code == Some(0), "corosync-qdevice-tool -H: {tool:?}");
        }
        StopBy::Signal => cluster.node(id)?.qdevice()?.terminate()?,
    }
    let status = cluster.node_mut(id)?.take_qdevice()?.wait(SHORT_TIMEOUT)?;
    ensure!(
        status.code() == Some(0),
        "the qdevice of node {id}: {status}"
    );
    Ok(())
}

fn stop_qnetd(cluster: &mut Cluster, by: StopBy) -> Result<()> {
    let daemon = match by {
        StopBy::Tool => {
            let tool = cluster.qnetd_tool(cluster.pairing().qnetd, &["-H"])?;
            ensure!(tool.code == Some(0), "corosync-qnetd-tool -H: {tool:?}");
            cluster.take_qnetd()?
        }
        StopBy::Signal => {
            let daemon = cluster.take_qnetd()?;
            daemon.terminate()?;
            daemon
        }
    };
    let status = daemon.wait(SHORT_TIMEOUT)?;
    ensure!(status.code() == Some(0), "qnetd: {status}");
    Ok(())
}
