//! The command `take-over`: this server replaces the earlier server of a cluster.

use crate::reports;
use anyhow::bail;
use libqdevice::base::ClusterName;
use libqdevice::ipc::Command;
use tool_common::answer::TextRequest;
use tool_common::change::{self, ChangeOptions};
use tool_common::cli::Context;
use tool_common::problem::Problem;
use tool_common::tool::Exit;
use tool_common::words;

pub(crate) fn run(context: &Context, name: &ClusterName, options: ChangeOptions) -> Exit {
    change::run(context, "take-over", options, |change| {
        let daemon = context.daemon();
        let Some(cluster) = reports::connected(daemon, name)? else {
            bail!(Problem::by_hand(
                "No node of this cluster is connected",
                "run corosync-qnetd-tool status for the names of the clusters, or corosync-qdevice-tool doctor on a node"
            ));
        };
        if !cluster.awaits_nodes {
            change.note(
                "This server already decides about the cluster, so there is nothing to take over here. If a node has no \
                 quorum, run corosync-qdevice-tool doctor on that node.",
            );
            return Ok(());
        }
        change.confirm(&format!(
            "This server will give the vote without {}. That causes split brain if the earlier server still runs and \
             a missing node reaches it.",
            words::nodes(&cluster.names(), &cluster.missing())
        ))?;
        let request = TextRequest {
            cluster: Some(name.as_bytes().to_vec()),
            ..TextRequest::brief(Command::TakeOver)
        };
        let action = format!("Take over cluster \"{}\"", cluster.name.escape_debug());
        if let Some(reply) = change.step(&action, || Ok(daemon.text(&request)?))? {
            change.note(reply.trim_end());
        }
        Ok(())
    })
}
