//! Steps of the scenarios that run `join`, `arbiters set` and `remove`.

use super::administrator::{run_token, run_tool, script};
use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{CLUSTER, Conf, Device, PLACE, QNETD};
use crate::host::Host;
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::scenario::{Outcome, Stage, TOLERANCE, check_overlaps};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::time::Duration;

/// Reboots nodes 1 and 2 while node 3 is cut off, and waits until exactly these nodes are quorate.
pub(in crate::scenario) fn reboot_majority(cluster: &Cluster, quorate: &[u32]) -> Result<()> {
    // Otherwise node 1 could learn the votes of the device from node 2.
    run_tool(cluster, cluster.node(2)?.host(), STOP)?;
    reboot(cluster, 1)?;
    reboot(cluster, 2)?;
    expect_partitions(cluster, &[1, 2], &[3], quorate)
}

/// Starts corosync with these lines in place of the device. Returns the file.
pub(in crate::scenario) fn start_without_device(
    cluster: &Cluster,
    instead: &str,
) -> Result<String> {
    let conf = cluster.conf();
    let text = conf.to_string().replace(&conf.device.to_string(), instead);
    for id in cluster.ids() {
        let host = cluster.node(id)?.host();
        host.write(PLACE, &text)?;
        run_tool(
            cluster,
            host,
            &format!("hostname n{id} && systemctl start corosync"),
        )?;
    }
    heal(cluster)?;
    Ok(text)
}

/// Starts two nodes, and lets them join the arbiter.
pub(in crate::scenario) fn start_joined(cluster: &Cluster) -> Result<()> {
    start_without_device(cluster, "")?;
    let token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
    on_node(cluster, 1, &format!("join {token}"))?;
    expect_state(&on_node(cluster, 2, &format!("join {token}"))?, "voting")
}

/// Makes a backup of the arbiter. Returns the command that restores it on another server.
pub(in crate::scenario) fn back_up_arbiter(cluster: &Cluster) -> Result<String> {
    let server = cluster.qnetd_host();
    run_tool(cluster, server, "corosync-qnetd-tool backup qnetd.tar")?;
    let backup = server.outside("/etc/corosync/qnetd.tar")?;
    Ok(format!(
        "corosync-qnetd-tool restore --yes '{}'",
        backup.display()
    ))
}

/// Returns a token. On a new server, the command also creates the CA and starts the daemon.
pub(in crate::scenario) fn token(
    cluster: &Cluster,
    server: &Host,
    name: &str,
    address: &str,
) -> Result<String> {
    let command =
        format!("mkdir -p qnetd && corosync-qnetd-tool token {name} --host {address} --json");
    let report: Value = serde_json::from_str(&run_token(cluster, server, &command)?)?;
    let token = report["details"]["token"].as_str();
    Ok(token
        .with_context(|| format!("no token in {report}"))?
        .to_owned())
}

/// Returns the first token of a server, whose CA gets a key that takes no time to create.
pub(in crate::scenario) fn quick_token(
    cluster: &Cluster,
    server: &Host,
    name: &str,
    address: &str,
) -> Result<String> {
    run_tool(
        cluster,
        server,
        "mkdir -p qnetd && corosync-qnetd-certutil -i --key-type p256",
    )?;
    token(cluster, server, name, address)
}

/// Runs a command of `corosync-qdevice-tool` that must succeed, and returns its report.
pub(in crate::scenario) fn on_node(cluster: &Cluster, id: u32, arguments: &str) -> Result<Value> {
    let command = format!("corosync-qdevice-tool {arguments} --json");
    let output = run_tool(cluster, cluster.node(id)?.host(), &command)?;
    Ok(serde_json::from_str(&output)?)
}

/// Expects that a dry run has this warning, or this question.
pub(in crate::scenario) fn expect_warning(
    cluster: &Cluster,
    id: u32,
    arguments: &str,
    text: &str,
) -> Result<()> {
    let report = on_node(cluster, id, &format!("{arguments} --dry-run"))?;
    ensure!(
        report["notes"].to_string().contains(text),
        "{arguments} does not warn with {text:?}: {report}"
    );
    Ok(())
}

pub(in crate::scenario) fn expect_refusal(
    cluster: &Cluster,
    id: u32,
    arguments: &str,
    reason: &str,
) -> Result<()> {
    expect_any_refusal(cluster, id, arguments, &[reason]).map(drop)
}

/// Like [`expect_refusal`], but one of several reasons is enough. Returns the error.
pub(in crate::scenario) fn expect_any_refusal(
    cluster: &Cluster,
    id: u32,
    arguments: &str,
    reasons: &[&str],
) -> Result<String> {
    let command = script(cluster, &format!("corosync-qdevice-tool {arguments}"));
    let ended = cluster.node(id)?.host().run("sh", &["-c", &command])?;
    ensure!(
        ended.code != Some(0) && reasons.iter().any(|reason| ended.stderr.contains(reason)),
        "{arguments} does not fail with {reasons:?}: {ended:?}"
    );
    Ok(ended.stderr)
}

pub(in crate::scenario) fn expect_state(report: &Value, state: &str) -> Result<()> {
    ensure!(report["details"]["state"] == state, "not {state}: {report}");
    Ok(())
}

pub(in crate::scenario) fn expect_waiting(report: &Value, nodes: &[u32]) -> Result<()> {
    expect_state(report, "waiting")?;
    ensure!(
        report["details"]["awaited"] == json!(nodes),
        "not for {nodes:?}: {report}"
    );
    Ok(())
}

pub(in crate::scenario) const STOP: &str =
    "systemctl stop corosync-qdevice && systemctl stop corosync";

/// Stops the programs of a node, and starts those that are enabled.
pub(in crate::scenario) fn reboot(cluster: &Cluster, id: u32) -> Result<()> {
    let start = "systemctl start corosync && if systemctl is-enabled corosync-qdevice; then systemctl start corosync-qdevice; fi";
    run_tool(
        cluster,
        cluster.node(id)?.host(),
        &format!("{STOP} && {start}"),
    )
    .map(drop)
}

pub(in crate::scenario) fn places(nodes: &[u32]) -> Vec<Place> {
    nodes.iter().copied().map(Place::Node).collect()
}

/// Splits the cluster, and waits until exactly these nodes are quorate.
pub(in crate::scenario) fn split(
    cluster: &Cluster,
    left: &[u32],
    right: &[u32],
    quorate: &[u32],
) -> Result<()> {
    cluster.cut(&places(left), &places(right))?;
    expect_partitions(cluster, left, right, quorate)
}

pub(in crate::scenario) fn expect_partitions(
    cluster: &Cluster,
    left: &[u32],
    right: &[u32],
    quorate: &[u32],
) -> Result<()> {
    let goal = format!("partitions {left:?} and {right:?}, with quorum on {quorate:?}");
    let wait = || {
        cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
            [left, right].iter().all(|side| {
                side.iter().all(|id| {
                    let node = now.node(*id);
                    node.members.len() == side.len()
                        && !node.syncing
                        && node.in_service() == quorate.contains(id)
                })
            })
        })
    };
    wait()?;
    // A wrong vote may come a moment after the ring.
    interrupt::pause(Duration::from_secs(2))?;
    wait()?;
    check_overlaps(cluster, TOLERANCE)
}

/// Ends all splits, and waits until all nodes are one quorate partition.
pub(in crate::scenario) fn heal(cluster: &Cluster) -> Result<()> {
    let ids = cluster.ids();
    for id in &ids {
        cluster
            .node(*id)?
            .host()
            .succeed("iptables", &["-w", "-F", "OUTPUT"])?;
    }
    cluster.heal()?;
    cluster
        .votes()
        .settle("one quorate partition", EVENT_TIMEOUT, |now| {
            now.all(&ids, |node| {
                node.in_service() && node.members.len() == ids.len()
            })
        })?;
    Ok(())
}

/// Starts a cluster with these lines in section `quorum`. `play` gets the arguments of `join`.
pub(in crate::scenario) fn with_nodes(
    stage: &Stage<'_>,
    count: u32,
    quorum: &str,
    play: impl FnOnce(&mut Cluster, &str) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(count, Device::default()), |cluster, _| {
        start_without_device(cluster, quorum)?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        play(cluster, &format!("join {token}"))
    })
}

pub(in crate::scenario) fn both_join(cluster: &Cluster, join: &str) -> Result<()> {
    expect_waiting(&on_node(cluster, 1, join)?, &[2])?;
    expect_state(&on_node(cluster, 2, join)?, "voting")
}

pub(in crate::scenario) fn type_on(cluster: &Cluster, id: u32, command: &str) -> Result<String> {
    run_tool(cluster, cluster.node(id)?.host(), command)
}

pub(in crate::scenario) fn conf_of(cluster: &Cluster, id: u32) -> Result<String> {
    cluster.node(id)?.host().read(PLACE)
}

/// Returns a server with another CA, and the arguments of `join` for it.
pub(in crate::scenario) fn second_server(cluster: &Cluster) -> Result<(Host, String)> {
    let address = addresses(2)[1];
    let host = cluster.add_host("second", address)?;
    let token = quick_token(cluster, &host, CLUSTER, &address.to_string())?;
    Ok((host, format!("join {token}")))
}

/// Expects a refusal that leaves the file and the certificates of a node as they are.
pub(in crate::scenario) fn expect_no_change(
    cluster: &Cluster,
    id: u32,
    arguments: &str,
    reason: &str,
) -> Result<()> {
    let state = || -> Result<_> {
        let database = cluster.node(id)?.host().outside(NODE_DB)?;
        Ok((conf_of(cluster, id)?, database.exists()))
    };
    let before = state()?;
    expect_refusal(cluster, id, arguments, reason)?;
    ensure!(state()? == before, "{arguments} has changed node {id}");
    Ok(())
}
