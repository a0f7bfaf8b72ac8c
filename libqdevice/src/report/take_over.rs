//! The permission to let the arbiters in corosync.conf count without the other nodes.

use super::forced::STILL_JOINING;
use super::{AgreementReport, AwaitedFor, DeviceReport};
use crate::base::phrases::{nodes, sentence};
use crate::base::{NodeId, escape_controls};

/// Checks whether an administrator may order a takeover.
pub fn check_take_over(report: &DeviceReport) -> Result<(), NoTakeOver> {
    let (names, absent, servers) = (report.names(), report.absent(), report.all_servers());
    if report.joining.is_some() {
        return Err(NoTakeOver::Joining);
    }
    if !report.yields_to.is_empty() {
        return match report.yields_to.iter().find(|node| !absent.contains(node)) {
            Some(present) => Err(NoTakeOver::OtherName(names.phrase(*present))),
            None => Ok(()),
        };
    }
    if servers.iter().any(|one| one.link.replaces_server) {
        return Ok(());
    }
    let Some(change) = report.pending_change() else {
        let counting = servers.iter().filter(|one| one.counts);
        let hosts: Vec<&str> = counting.map(|one| one.host.as_str()).collect();
        return Err(NoTakeOver::Unnecessary(
            escape_controls(hosts.join(", ").into()).into_owned(),
        ));
    };
    if !report.reaching.is_empty() {
        return Err(NoTakeOver::OldArbiter {
            nodes: sentence(&nodes(&names, &report.reaching)),
            arbiters: change.servers.join(", "),
        });
    }
    if !report.reaches_configured() {
        return Err(NoTakeOver::NotConnected(change.configured.join(", ")));
    }
    match &report.at_other_server()[..] {
        [] => Ok(()),
        elsewhere => Err(NoTakeOver::OtherServer(nodes(&names, elsewhere))),
    }
}

impl DeviceReport {
    /// Returns the agreement, if it differs from corosync.conf.
    pub fn pending_change(&self) -> Option<&AgreementReport> {
        self.agreement.as_ref().filter(|one| !one.is_configured)
    }

    /// Whether more than half of the servers in corosync.conf are connected, during a change.
    pub fn reaches_configured(&self) -> bool {
        let configured = self
            .pending_change()
            .map_or(&[][..], |change| &change.configured);
        let mut connected = self.all_servers();
        connected.retain(|one| one.is_connected() && configured.contains(&one.host));
        connected.len() * 2 > configured.len()
    }

    /// Returns the members that the name of a new arbiter leads to another server. News of other
    /// nodes may be outdated.
    pub fn at_other_server(&self) -> Vec<NodeId> {
        let absent = self.absent();
        let awaited = self
            .pending_change()
            .into_iter()
            .flat_map(|change| &change.awaited);
        awaited
            .filter(|one| one.reason == AwaitedFor::OtherServer && !absent.contains(&one.node))
            .map(|one| one.node)
            .collect()
    }
}

/// Reason why a node does not take over. `Display` is the reply to the administrator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoTakeOver {
    #[error(
        "Nothing to take over: this node is already using {0}. If you have changed corosync.conf, run corosync-cfgtool -R and \
         restart corosync-qdevice first"
    )]
    Unnecessary(String),
    #[error(
        "{nodes} can still reach {arbiters}. Stop corosync-qnetd there first, or wait until all nodes are up, at which point \
         they will switch arbiters automatically"
    )]
    OldArbiter { nodes: String, arbiters: String },
    #[error("This node is not connected to {0}. Run corosync-qdevice-tool doctor to find out why")]
    NotConnected(String),
    #[error(
        "This node can still see {0}, which has a different cluster_name. Set the same cluster_name in corosync.conf on all nodes"
    )]
    OtherName(String),
    #[error(
        "The name of a new arbiter resolves to different machines on {0} and on this node, so a split could leave both halves \
         quorate. Run corosync-qdevice-tool doctor for advice"
    )]
    OtherServer(String),
    #[error("{STILL_JOINING}")]
    Joining,
}
