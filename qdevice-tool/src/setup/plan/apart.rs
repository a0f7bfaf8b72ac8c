//! Dangers of a command on a node that cannot see the other nodes, because it is stopped or cut
//! off.

use crate::setup::wish::Join;
use crate::site::Node;
use qdevice_health::remedy::EXCLUDED_UNTIL_RESTART;
use qdevice_system::corosync_conf::CorosyncConf;

/// Whether corosync does not run here, or only as the cluster of a new machine.
fn is_outside_cluster(node: Node<'_>) -> bool {
    node.corosync.is_none() || node.is_new_machine()
}

/// Warns that a corosync which starts with a new device of several votes may not fit the nodes that
/// it cannot see.
///
/// It raises their expected votes. The vote of this node makes up for a device with a single vote.
/// Nodes that are connected to the arbiter expect its votes already, but the arbiter does not know
/// how many their device has.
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
            "This node is not currently a member of its cluster, so this command cannot see the other nodes. It will give the \
             device {votes} votes, which can cause the other nodes to lose quorum if only some of them are up. If their device \
             has a different number of votes, split brain is possible, so copy their corosync.conf to this node first."
        )
    })
}

/// Warns that the other nodes may still run with a key that this one gives up. Only a running
/// corosync could show that.
pub(super) fn danger_of_mixed_keys(node: Node<'_>) -> Option<String> {
    let mut keys = EXCLUDED_UNTIL_RESTART.into_iter();
    let key = keys.find(|key| node.conf.text.is_set(key))?;
    is_outside_cluster(node).then(|| {
        format!(
            "This node will start without {key}. Stop the whole cluster before the first join, so that no other node is still \
             running with that setting. Otherwise the nodes would count votes differently, and a failure could stop all of them \
             or cause split brain. Without {key}, the cluster may also survive fewer failures than before, because only lms \
             lets a larger cluster continue on a single node."
        )
    })
}
