//! Guards a change of the port of the arbiters.
//!
//! The nodes agree on hosts, but not on the port. So a node uses a new port at once, also for the earlier arbiters, while the
//! other nodes still use the old one. Two servers on one host could then give the vote to both halves of a split.

use super::node::{Node, arbiters_of};
use anyhow::{Result, bail};
use corosync_net_certutil::ServerFault;
use libqdevice::certs::host_text;
use tool_common::change::Change;

/// Fails while an arbiter answers on the port that this node would leave. Otherwise asks whether that port stays closed.
pub(super) fn confirm_change(node: &Node<'_>, change: &mut Change, new_port: u16) -> Result<()> {
    let old = node.config(&node.conf)?;
    if old.port == new_port {
        return Ok(());
    }
    for host in arbiters_of(&node.conf) {
        if let Err(ServerFault::Unreachable(_)) = node.check_arbiter(&host, &old) {
            continue;
        }
        bail!(
            "{} still answers. The nodes cannot change the port together, so a split could give two quorate halves. Fix: \
             start all nodes, because the cluster will have no arbiter for a while. Then stop the server on that port, and \
             run this command on every node",
            host_text(&host, old.port)
        );
    }
    change.confirm(&format!(
        "The nodes cannot change the port together. No earlier arbiter may run on port {} until every node has run this \
         command. Otherwise a split can give two quorate halves.",
        old.port
    ))
}
