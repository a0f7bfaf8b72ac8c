//! The command `take-over`: this server replaces the earlier server of a cluster.

use crate::reports;
use anyhow::bail;
use libqdevice::base::{ClusterName, Vote};
use libqdevice::report::ClusterReport;
use libqdevice::vote::Finding;
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_cli::words;
use qdevice_system::answer::{Source, TextRequest};
use qdevice_system::clock;
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;
use std::thread;
use std::time::Duration;

pub(crate) fn run(context: &Context, name: &ClusterName, options: ChangeOptions) -> Exit {
    change::run(context, "take-over", options, |change| {
        let daemon = context.daemon();
        let Some(cluster) = settled_report(daemon, name)? else {
            bail!(Problem::by_hand(
                "No node of this cluster is connected",
                "run corosync-qnetd-tool status to see the cluster names, or run corosync-qdevice-tool doctor on a node"
            ));
        };
        if !cluster.awaits_nodes {
            change.note(
                "This arbiter is already active for the cluster, so there is nothing to take over here. If a node has no \
                 quorum, run corosync-qdevice-tool doctor on that node.",
            );
            return Ok(());
        }
        if cluster.is_joining() {
            bail!(ClusterReport::TAKE_OVER_ON_NODE);
        }
        change.confirm(&format!(
            "This arbiter will grant the vote without waiting for {}. This causes split brain if the previous arbiter is still \
             running and a missing node can reach it. It is safer to run corosync-qdevice-tool take-over on a node, because \
             that command first checks whether the previous arbiter responds.",
            words::nodes(&cluster.names(), &cluster.missing())
        ))?;
        let request = TextRequest {
            cluster: Some(name.as_bytes().to_vec()),
            ..TextRequest::brief(Command::TakeOver)
        };
        let action = format!("Take over cluster \"{}\"", cluster.name.escape_debug());
        let take_over = || {
            let reply = daemon.text(&request)?;
            wait_for_effect(daemon, &cluster)?;
            Ok(reply)
        };
        if !change.is_dry_run() {
            change.wait_for("Until the nodes use this arbiter");
        }
        if let Some(reply) = change.step(&action, take_over)? {
            change.note(reply.trim_end());
        }
        Ok(())
    })
}

/// Returns the report of a connected cluster. A node that has just connected has not yet said which
/// arbiters it uses, so this asks again before the command concludes that it has nothing to do.
#[expect(clippy::disallowed_methods, reason = "the report has no event")]
fn settled_report(daemon: Source<'_>, name: &ClusterName) -> anyhow::Result<Option<ClusterReport>> {
    let cluster = reports::connected(daemon, name)?;
    if cluster.as_ref().is_none_or(|it| it.awaits_nodes) {
        return Ok(cluster);
    }
    thread::sleep(ANNOUNCEMENT_TIME);
    Ok(reports::connected(daemon, name)?)
}

/// Fails unless the take-over has its effect in time.
#[expect(
    clippy::disallowed_methods,
    reason = "the end of that wait has no event"
)]
fn wait_for_effect(daemon: Source<'_>, before: &ClusterReport) -> anyhow::Result<()> {
    let heartbeats = before.nodes.iter().map(|node| node.heartbeat_ms);
    let limit = heartbeats.fold(MIN_HEARTBEAT_MS, u64::max) * HEARTBEATS;
    let started = clock::now();
    while clock::now().since(started) < limit {
        let cluster = reports::connected(daemon, &before.cluster_name())?;
        if cluster.as_ref().is_some_and(is_decided) {
            return Ok(());
        }
        thread::sleep(PAUSE);
    }
    bail!(Problem::by_hand(
        "The nodes are still not using this arbiter",
        "run corosync-qdevice-tool doctor on a node that is up"
    ))
}

/// Whether the cluster has stopped waiting for its missing nodes, and has the vote unless no
/// partition can get it.
fn is_decided(cluster: &ClusterReport) -> bool {
    // `may_cast` is not enough, because it can be true before this server has sent its ACK.
    let has_vote = cluster
        .nodes
        .iter()
        .any(|node| node.ruling == Some(Vote::Ack));
    !cluster.awaits_nodes && (has_vote || cluster.finding == Finding::Nobody)
}

/// The nodes wait up to 3.3 heartbeats for the vote of a missing node to expire.
const HEARTBEATS: u64 = 6;

/// The default heartbeat. A missing node may have it, even if the connected ones use a shorter one.
const MIN_HEARTBEAT_MS: u64 = 8_000;

const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(1);

const PAUSE: Duration = Duration::from_millis(250);
