//! Compares this node with the nodes that the arbiter of a token already serves under its cluster
//! name.

use super::on_node;
use crate::setup::wish::Answers;
use crate::site::{Node, Process};
use anyhow::{Result, bail};
use libqdevice::base::Algorithm;
use libqdevice::client::ClientConfig;
use qdevice_admin::Terms;
use qdevice_system::problem::Problem;

/// Fails if a copy of this cluster uses the arbiter. A node would take the place of one of the
/// other cluster at the next reconnect.
pub(super) fn check_own_id(node: Node<'_>, terms: &Terms, answers: &Answers) -> Result<()> {
    let is_new =
        !node.conf.text.has_device() && matches!(node.site.daemon.process, Process::Stopped);
    let mut without_daemon = node.peers_without_device();
    if is_new {
        without_daemon.extend(node.view().map(|view| view.node).or(answers.own_node));
    }
    without_daemon.retain(|id| terms.connected.contains(id));
    if !node.has_used_device() && !without_daemon.is_empty() {
        let reason = format!(
            "Another machine is connected to the arbiter with this cluster_name and the nodeid of {}. Both clusters would \
             lose their vote",
            node.conf.phrase(&without_daemon)
        );
        let fix =
            "give this cluster a unique name. If that node has just crashed, try again in a minute";
        bail!(Problem::by_hand(reason, fix));
    }
    Ok(())
}

/// Fails if connected nodes have another list of nodes. The arbiter could no longer decide for them
/// when one fails.
pub(super) fn check_same_nodes(node: Node<'_>, terms: &Terms) -> Result<()> {
    let own = node.conf.nodes.iter().copied().collect();
    if !node.has_used_device() && terms.node_lists.iter().any(|list| *list != own) {
        bail!(Problem::by_hand(
            "Nodes with this cluster_name are connected to the arbiter, but have a different nodelist from this node. They \
             would lose their vote at the next failure",
            "if they belong to this cluster, give every node the same nodelist, and run corosync-cfgtool -R on one of them. \
             Otherwise give this cluster a unique name"
        ));
    }
    Ok(())
}

/// Fails if the arbiter would reject the daemon, because the connected nodes decide by other rules.
///
/// `chosen` is the value of the option `--algorithm`.
pub(super) fn check_same_rules(
    config: &ClientConfig,
    terms: &Terms,
    chosen: Option<Algorithm>,
) -> Result<()> {
    let Some(rules) = terms.rules else {
        return Ok(());
    };
    let own = config.strategy.algorithm();
    let other = rules.algorithm;
    if own != other {
        let own = own.word();
        let other = other.word();
        let reason =
            format!("The other nodes use the algorithm {other}, but this node would use {own}");
        let fix = chosen.map_or(COPY_DEVICE, |_| "omit --algorithm");
        let fix = format!("{fix}. {OTHER_ALGORITHM}");
        bail!(Problem::by_hand(reason, fix));
    }
    if config.tie_breaker != rules.tie_breaker {
        let reason = "The other nodes use a different tie_breaker from the one this node would use";
        bail!(Problem::by_hand(reason, COPY_DEVICE));
    }
    Ok(())
}

pub(super) const OTHER_ALGORITHM: &str =
    "To change the algorithm, run corosync-qdevice-tool remove on every node first";

const COPY_DEVICE: &str =
    "copy the quorum section of corosync.conf from one of them, then run this command again";

/// Warns of an arbiter that runs on a node. Only the server knows that, if the token has an address
/// that corosync does not use.
pub(super) fn danger_of_hidden_node(
    host: &str,
    terms: &Terms,
    answers: &Answers,
) -> Option<String> {
    let is_hidden = terms.is_node && answers.hosts.get(host).is_none_or(|it| it.node.is_none());
    is_hidden.then(|| on_node(host, "a node of this cluster"))
}
