//! Runs the command lines in `tests/released/commands` as a script would: without a terminal, and
//! each must succeed.

use crate::cluster::Cluster;
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::interrupt;
use crate::scenario::steps::administrator::{run_tool, steps};
use crate::scenario::steps::commands::{STOP, heal, start_without_device};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, bail};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play))
    };
    vec![
        scenario(
            "released-commands-configure2",
            "two running nodes with two_node run --join TOKEN --configure",
            |stage| play(stage, 2, Corosync::Running, JOIN_AND_CONFIGURE),
        ),
        scenario(
            "released-commands-configure3",
            "the same with three nodes",
            |stage| play(stage, 3, Corosync::Running, JOIN_AND_CONFIGURE),
        ),
        scenario(
            "released-commands-address3",
            "three running nodes run --join TOKEN, and then --configure ADDRESS",
            |stage| play(stage, 3, Corosync::Running, CONFIGURE),
        ),
        scenario(
            "released-commands-tool2",
            "two running nodes with two_node join, the arbiter is moved and restored, and the nodes remove the device",
            |stage| play(stage, 2, Corosync::Running, TOOL),
        ),
        scenario(
            "released-commands-tool3",
            "the same with three stopped nodes and lms",
            |stage| play(stage, 3, Corosync::Stopped, TOOL),
        ),
        scenario(
            "released-commands-maintenance2",
            "two running nodes with two_node join, wait until it is safe to reboot, and renew their certificates",
            |stage| play(stage, 2, Corosync::Running, MAINTENANCE),
        ),
        scenario(
            "released-commands-checks2",
            "two running nodes with two_node join, and check their state before and after a stop of the arbiter",
            |stage| play(stage, 2, Corosync::Running, CHECKS),
        ),
        scenario(
            "released-commands-forget2",
            "two running nodes with two_node join and remove the device, and the arbiter forgets their cluster",
            |stage| play(stage, 2, Corosync::Running, FORGET),
        ),
    ]
}

const JOIN_AND_CONFIGURE: &str =
    include_str!("../../../../released/commands/join-and-configure.txt");
const CONFIGURE: &str = include_str!("../../../../released/commands/configure.txt");
const TOOL: &str = include_str!("../../../../released/commands/tool.txt");
const MAINTENANCE: &str = include_str!("../../../../released/commands/maintenance.txt");
const CHECKS: &str = include_str!("../../../../released/commands/checks.txt");
const FORGET: &str = include_str!("../../../../released/commands/forget.txt");

/// State of corosync on all nodes before the first line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Corosync {
    Running,
    Stopped,
}

fn play(stage: &Stage<'_>, nodes: u32, corosync: Corosync, lines: &str) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(nodes, Device::default()), |cluster, _| {
        start_without_device(cluster, if nodes == 2 { " two_node: 1\n" } else { "" })?;
        if corosync == Corosync::Stopped {
            on_each_node(cluster, STOP)?;
        }
        // The package does this.
        let install = "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256 && systemctl enable corosync-qnetd \
                       && systemctl start corosync-qnetd";
        run_tool(cluster, cluster.qnetd_host(), install)?;
        run_lines(cluster, lines)?;
        heal(cluster)
    })
}

fn run_lines(cluster: &Cluster, lines: &str) -> Result<()> {
    let algorithm = if cluster.ids().len() == 3 {
        "--algorithm lms"
    } else {
        ""
    };
    let mut token = String::new();
    for step in steps(lines)? {
        if lines == FORGET && step.command.starts_with("corosync-qdevice-tool remove") {
            wait_until_monitored(cluster)?;
        }
        let command = step
            .command
            .replace("CLUSTER", CLUSTER)
            .replace("ADDRESS", &QNETD.to_string())
            .replace("ALGORITHM", algorithm)
            .replace("TOKEN", &token);
        match &*step.place {
            "on each node" => on_each_node(cluster, &command)?,
            "on one node" => drop(run_tool(cluster, cluster.node(1)?.host(), &command)?),
            "on the server" => {
                let output = run_tool(cluster, cluster.qnetd_host(), &command)?;
                if let Some((_, printed)) = output.rsplit_once("join ") {
                    token = printed.split_whitespace().take(1).collect();
                }
            }
            other => bail!("unknown place: {other}"),
        }
    }
    Ok(())
}

/// The arbiter needs a second to judge a new cluster. If the nodes leave sooner, there is nothing
/// to forget.
fn wait_until_monitored(cluster: &Cluster) -> Result<()> {
    let (host, file) = (cluster.qnetd_host(), "/var/lib/corosync/state.health");
    let (goal, name) = ("the cluster in the health file", format!("\"{CLUSTER}\""));
    interrupt::until(goal, Duration::from_secs(10), || {
        let is_stored = host.outside(file)?.exists() && host.read(file)?.contains(&name);
        Ok(is_stored.then_some(()))
    })
}

fn on_each_node(cluster: &Cluster, command: &str) -> Result<()> {
    for id in cluster.ids() {
        run_tool(cluster, cluster.node(id)?.host(), command)?;
    }
    Ok(())
}
