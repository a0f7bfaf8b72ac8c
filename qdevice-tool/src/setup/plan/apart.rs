//! Dangers of a command on a node that cannot see the other nodes, because it is stopped or cut off.

use super::addresses;
use crate::setup::wish::Join;
use crate::site::Node;
use libqdevice::base::KeepActivePartition;
use libqdevice::client::{ClientConfig, HeuristicsMode};
use libqdevice::corosync_conf::{CorosyncConf, EXCLUDED_UNTIL_RESTART};

/// Whether corosync does not run here, or only as the cluster of a new machine.
fn is_outside_cluster(node: Node<'_>) -> bool {
    node.corosync.is_none() || node.is_new_machine()
}

/// Warns that a corosync which starts with a new device of several votes may not fit the nodes that it cannot see.
///
/// It raises their expected votes. The vote of this node makes up for a device with a single vote. Nodes that are connected to the
/// arbiter expect its votes already, but the arbiter does not know how many their device has.
pub(super) fn danger_of_unseen_nodes(
    node: Node<'_>,
    new: &CorosyncConf,
    wish: &Join,
) -> Option<String> {
    let votes = new.votes().device_votes();
    let is_first = !node.has_used_device() && wish.terms.connected.is_empty();
    let is_at_risk =
        is_outside_cluster(node) && votes > 1 && (is_first || !node.conf.text.has_device());
    is_at_risk.then(|| {
        format!(
            "This node is not in its cluster now, so this command cannot see the other nodes. It gives the device {votes} votes. \
             If only some of the other nodes are up, they can lose their quorum. If they have a device with other votes, split \
             brain is possible: copy their corosync.conf to this node first."
        )
    })
}

/// Warns that the other nodes may still run with a key that this one gives up. Only a running corosync could show that.
pub(super) fn danger_of_mixed_keys(node: Node<'_>) -> Option<String> {
    let mut keys = EXCLUDED_UNTIL_RESTART.into_iter();
    let key = keys.find(|key| node.conf.text.is_set(key))?;
    is_outside_cluster(node).then(|| {
        format!(
            "This node starts without {key}. No other node may still run with it: the nodes would count votes differently, \
             and a failure could stop all of them or cause split brain. So stop the whole cluster before the first join. \
             Without {key}, the cluster may also survive fewer failures than before. Only lms lets a single node of many go on."
        )
    })
}

/// Warns that a node without quorum can take the vote from a partition that serves, once it reaches the arbiter.
pub(super) fn danger_of_moved_vote(
    node: Node<'_>,
    config: &ClientConfig,
    takes_over: bool,
) -> Option<String> {
    let may_win = config.heuristics.mode != HeuristicsMode::Off
        || config.keep_active_partition == KeepActivePartition::Disabled;
    let may_be_apart = match node.view() {
        Some(view) => !view.quorate && !node.absent().is_empty(),
        None => node.conf.nodes.len() > 1,
    };
    // With a take-over, the administrator has said that the others have no vote.
    (may_win && may_be_apart && node.has_used_device() && !takes_over).then(|| {
        "This command connects this node to the arbiter. If other nodes serve, and this one cannot reach them, heuristics or the \
         tie-breaker can give it their vote. Their services then stop. So repair the network between the nodes first."
            .to_owned()
    })
}

/// Warns that a node which has lost its arbiter can reach it under a new name, and waste the vote that others need.
///
/// The arbiter cannot know that the node does not count that name yet.
pub(super) fn danger_of_wasted_vote(
    node: Node<'_>,
    config: &ClientConfig,
    takes_over: bool,
) -> Option<String> {
    let is_connected = match node.site.daemon.report() {
        Some(report) => report.reaches_arbiters(),
        // The C program sends no report.
        None => {
            node.site.daemon.process.answers()
                && node.view().is_some_and(|view| view.has_vote(view.node))
        }
    };
    let others_may_serve = node.view().is_none_or(|view| {
        !node.absent().is_empty() || node.peers().iter().any(|peer| view.has_vote(*peer))
    });
    let is_at_risk = node.has_used_device()
        && node.conf.nodes.len() > 1
        && addresses(&node.present_device().ok()?) != addresses(config)
        && !is_connected
        && others_may_serve;
    (is_at_risk && !takes_over).then(|| {
        "This node does not reach its present arbiter, but other nodes may. If a new name leads to the same server, that can choose \
         this node in a split, although the name does not count yet. No half is then quorate, until every node has run this \
         command. It is safer to repair the network first."
            .to_owned()
    })
}
