//! Adds the quorum device to a running cluster and removes it.

use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::conf::{Conf, Device, PLACE};
use crate::interrupt;
use crate::process::SHORT_TIMEOUT;
use crate::program::{Program, Side};
use crate::scenario::steps::doctor::finds;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Result, anyhow, ensure};
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "device-section",
        "qdevice starts before corosync loads its section, as with pvecm; then the section is removed",
        add_and_remove,
    )]
}

fn add_and_remove(stage: &Stage<'_>) -> Result<Outcome> {
    if stage.pairing.qdevice == Side::C {
        // The C program does not wait for its section. It exits with an error in both cases.
        return Ok(Outcome::LEFT_OUT);
    }
    let conf = Conf::of_nodes(2, Device::default());
    let without_device = conf.to_string().replace(&conf.device.to_string(), "");
    stage.with_cluster(conf, |cluster, outcome| {
        cluster.start_qnetd(&[])?;
        configure(cluster, &without_device)?;
        finds(cluster, 2, "ERROR    corosync is not running")?;
        cluster.start_corosync()?;
        finds(
            cluster,
            2,
            &format!("ERROR    {PLACE} has no quorum device"),
        )?;

        let with_device = cluster.conf().to_string();
        add(cluster, &with_device, outcome)?;

        configure(cluster, &without_device)?;
        reload(cluster)?;
        let ended = cluster.node_mut(2)?.take_qdevice()?;
        let log = ended.output().to_owned();
        let status = ended.wait(SHORT_TIMEOUT)?;
        ensure!(status.code() == Some(0), "qdevice of node 2: {status}");
        let text = fs::read_to_string(log)?;
        let problems = [" error  ", " crit  "].map(|level| text.matches(level).count());
        ensure!(problems == [0, 0] && text.contains(REMOVED), "{text}");
        Ok(())
    })
}

/// Adds the section `quorum.device` in the same order as `pvecm qdevice setup`.
///
/// Writes corosync.conf, starts qdevice, then reloads corosync.
fn add(cluster: &mut Cluster, conf: &str, outcome: &mut Outcome) -> Result<()> {
    configure(cluster, conf)?;
    finds(
        cluster,
        2,
        "ERROR    corosync has not loaded the quorum.device section",
    )?;
    // Like `systemctl start`, this returns when the daemon is ready. That must not depend on the
    // reload.
    let path = cluster
        .programs()
        .path(Side::Ours, Program::Qdevice)
        .map_err(|why| anyhow!(why))?;
    let started = cluster.node(1)?.host().run(&path, &[])?;
    ensure!(started.code == Some(0), "{started:?}");
    cluster.start_qdevice(2)?;
    let waited = cluster.qdevice_tool(1, Side::Ours, &["wait", "1"])?;
    let missing = "n1 has no active quorum device\nn2 has no active quorum device\n";
    ensure!(
        waited.code == Some(1) && waited.stdout == missing,
        "{waited:?}"
    );
    reload(cluster)?;
    let reloaded = Moment::now();
    let waited = cluster.qdevice_tool(1, Side::Ours, &["wait", "30"])?;
    ensure!(
        waited.code == Some(0) && waited.stderr.is_empty(),
        "{waited:?}"
    );
    outcome.add("votes after reload", Moment::now().since(reloaded));
    cluster.wait_for_all_votes()?;
    interrupt::pause(Duration::from_secs(1))
}

fn configure(cluster: &Cluster, conf: &str) -> Result<()> {
    let mut ids = cluster.ids().into_iter();
    ids.try_for_each(|id| cluster.node(id)?.host().write(PLACE, conf))
}

fn reload(cluster: &Cluster) -> Result<()> {
    let host = cluster.node(1)?.host();
    host.succeed("corosync-cfgtool", &["-R"]).map(drop)
}

const REMOVED: &str = "notice  The quorum.device section was removed from corosync.conf";
