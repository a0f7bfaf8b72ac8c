//! Runs `join` beside the real sbd, with the steps of docs/guide/cluster-tools.md. No healthy node
//! may be reset.

use crate::cluster::Cluster;
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::sbd::{self, Sbd};
use crate::scenario::steps::administrator::{run_tool, section, steps};
use crate::scenario::steps::commands::{
    STOP, expect_partitions, expect_refusal, expect_state, heal, on_node, quick_token,
    start_without_device,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play| {
        Scenario::new(name, about, only_ours(play))
            .with_pacemaker()
            .release_only()
    };
    vec![
        scenario(
            "sbd-old-timeout",
            "the timeout is raised in the file of a running sbd without a disk; join refuses until the cluster has restarted",
            old_timeout as fn(&Stage<'_>) -> Result<Outcome>,
        ),
        scenario(
            "sbd-equal-timeout",
            "the timeout of sbd equals sync_timeout; both nodes join, and none is reset",
            equal_timeout,
        ),
        scenario(
            "sbd-two-node",
            "two nodes with two_node and sbd without a disk join; node 2 stops, and node 1 is not reset",
            two_node,
        ),
        scenario(
            "sbd-deleted-two-node",
            "two_node was deleted under a running sbd; a further join saves the last node",
            deleted_two_node,
        ),
        scenario(
            "sbd-disk",
            "the disk of sbd hangs, before and after its header has a timeout that fits the device",
            disk,
        ),
        scenario(
            "sbd-new-header",
            "the header of the disk gets a longer timeout under a running sbd; join asks until the cluster has restarted",
            new_header,
        ),
    ]
}

/// A timeout below the default `sync_timeout`, and the time after which an sbd with it would have
/// reset its node.
const SHORT: (u32, Duration) = (10, Duration::from_secs(16));
/// The timeout of the guide, and that time for it.
const LONG: (u32, Duration) = (35, Duration::from_secs(41));

/// Runs a scenario with two nodes that have `two_node`. `play` gets the arguments of `join`.
fn with_two_nodes(
    stage: &Stage<'_>,
    play: impl FnOnce(&Cluster, &str) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        sbd::install(cluster)?;
        start_without_device(cluster, " two_node: 1\n")?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        play(cluster, &format!("join {token}"))
    })
}

fn on_both(cluster: &Cluster, command: &str) -> Result<()> {
    for id in [1, 2] {
        run_tool(cluster, cluster.node(id)?.host(), command)?;
    }
    Ok(())
}

/// Writes the file of sbd, and starts it on node 1.
fn start<'a>(cluster: &'a Cluster, line: &str) -> Result<Sbd<'a>> {
    on_both(cluster, &format!("echo {line} >/etc/default/sbd"))?;
    Sbd::start(cluster.node(1)?.host())
}

/// Restarts the cluster, and runs a command on node 1 while it is stopped.
fn restart<'a>(cluster: &'a Cluster, sbd: Sbd<'a>, command: &str) -> Result<Sbd<'a>> {
    sbd.stop()?;
    on_both(cluster, STOP)?;
    run_tool(cluster, cluster.node(1)?.host(), command)?;
    on_both(cluster, "systemctl start corosync")?;
    heal(cluster)?;
    Sbd::start(cluster.node(1)?.host())
}

/// Returns the command of the guide that contains this text.
fn of_guide(heading: &str, text: &str) -> Result<String> {
    let mut guide = steps(&section("guide/cluster-tools.md", heading)?)?.into_iter();
    let step = guide.find(|step| step.command.contains(text));
    Ok(step
        .with_context(|| format!("the guide has no {text}"))?
        .command)
}

fn join_both(cluster: &Cluster, join: &str) -> Result<()> {
    on_node(cluster, 1, join)?;
    expect_state(&on_node(cluster, 2, join)?, "voting")
}

/// sbd requires both nodes only after it has seen the sbd of the other one.
fn lose_node_two(cluster: &Cluster, sbd: &Sbd<'_>) -> Result<()> {
    let second = Sbd::start(cluster.node(2)?.host())?;
    second.wait_for_log("(2 members)")?;
    second.stop()?;
    run_tool(cluster, cluster.node(2)?.host(), STOP)?;
    expect_partitions(cluster, &[1], &[], &[1])?;
    sbd.expect_no_reset(LONG.1)
}

fn doctor(cluster: &Cluster) -> Result<String> {
    let command = "corosync-qdevice-tool doctor --json || true";
    let report = run_tool(cluster, cluster.node(1)?.host(), command)?;
    ensure!(report.contains("\"findings\""), "{report}");
    Ok(report)
}

fn old_timeout(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let sbd = start(cluster, &format!("SBD_WATCHDOG_TIMEOUT={}", SHORT.0))?;
        let confirmed = format!("{join} --yes");
        let too_short = expect_refusal(
            cluster,
            1,
            &format!("{confirmed} --dry-run"),
            "set SBD_WATCHDOG_TIMEOUT=35",
        );
        on_both(
            cluster,
            &of_guide("SBD without a disk", "SBD_WATCHDOG_TIMEOUT")?,
        )?;
        let not_restarted = expect_refusal(cluster, 1, &confirmed, "sbd reads its settings");
        sbd.expect_no_reset(SHORT.1)?;
        too_short.and(not_restarted)?;

        let sbd = restart(cluster, sbd, "true")?;
        join_both(cluster, join)?;
        sbd.expect_no_reset(LONG.1)
    })
}

fn equal_timeout(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let sbd = start(cluster, "SBD_WATCHDOG_TIMEOUT=30")?;
        join_both(cluster, join)?;
        sbd.expect_no_reset(LONG.1)
    })
}

fn two_node(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let sbd = start(cluster, &format!("SBD_WATCHDOG_TIMEOUT={}", LONG.0))?;
        join_both(cluster, join)?;
        let findings = doctor(cluster)?;
        ensure!(
            !findings.contains(&format!("\"{}\"", Code::Watchdog.word())),
            "{findings}"
        );
        lose_node_two(cluster, &sbd)
    })
}

fn deleted_two_node(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let sbd = start(cluster, &format!("SBD_WATCHDOG_TIMEOUT={}s", LONG.0))?;
        // A command that does not see sbd deletes the key, as earlier releases did.
        let host = cluster.node(1)?.host();
        run_tool(
            cluster,
            host,
            "cp /run/sbd.pid /run/hidden; rm /run/sbd.pid",
        )?;
        join_both(cluster, join)?;
        run_tool(cluster, host, "mv /run/hidden /run/sbd.pid")?;
        join_both(cluster, "join")?;
        let findings = doctor(cluster)?;
        ensure!(
            !findings.contains(&format!("\"{}\"", Code::Watchdog.word())),
            "{findings}"
        );
        lose_node_two(cluster, &sbd)
    })
}

fn disk(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let (_open, disk) = sbd::disk(cluster)?;
        let create = format!("sbd -d {disk} -1 {} -4 {} create", SHORT.0, SHORT.0 * 2);
        run_tool(cluster, cluster.node(1)?.host(), &create)?;
        let sbd = start(cluster, &format!("SBD_DEVICE={disk}"))?;
        let create = of_guide("SBD with a disk", " create")?.replace("DISK", &disk);
        let asked = expect_refusal(cluster, 1, join, &create);
        sbd.hang_disk()?;
        sbd.expect_no_reset(SHORT.1 + Duration::from_secs(4))?;
        asked?;

        let sbd = restart(cluster, sbd, &create)?;
        join_both(cluster, join)?;
        sbd.hang_disk()?;
        sbd.expect_no_reset(LONG.1 + Duration::from_secs(4))
    })
}

fn new_header(stage: &Stage<'_>) -> Result<Outcome> {
    with_two_nodes(stage, |cluster, join| {
        let (_open, disk) = sbd::disk(cluster)?;
        let host = cluster.node(1)?.host();
        let create = format!("sbd -d {disk} -1 {} -4 {} create", SHORT.0, SHORT.0 * 2);
        run_tool(cluster, host, &create)?;
        let sbd = start(cluster, &format!("SBD_DEVICE={disk}"))?;
        let create = of_guide("SBD with a disk", " create")?.replace("DISK", &disk);
        run_tool(cluster, host, &create)?;
        // By then, the watcher of the disk is replaced by one that shows the new header.
        sbd.expect_no_reset(SHORT.1)?;
        expect_refusal(cluster, 1, join, "sbd is still using the old value")?;

        let _sbd = restart(cluster, sbd, "true")?;
        join_both(cluster, join)
    })
}
