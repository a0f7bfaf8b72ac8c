//! Advice while the nodes count other arbiters than those in corosync.conf.

use super::agreement::USE_ONE_SERVER;
use super::case::{Case, TAKE_OVER, Words};
use crate::fix::by_hand;
use libqdevice::base::NodeId;
use libqdevice::base::phrases::set_arbiters;
use libqdevice::report::{AgreementReport, AwaitedFor, BackingServer, Code};

impl Case<'_> {
    /// Without an agreement, a new arbiter waits for all nodes, because the earlier one could still
    /// give them the vote.
    pub(super) fn earlier_server(&self) -> Words {
        let hosts = self.hosts(|one| one.link.replaces_server);
        Words::new(
            Code::EarlierServer,
            format!(
                "{hosts} is replacing another arbiter and has to wait for all nodes, but {}",
                self.down()
            ),
            by_hand(format!(
                "{}. Alternatively, if the previous arbiter is no longer running, {TAKE_OVER}",
                self.start_absent()
            )),
        )
    }

    /// A node that has missed a change of the arbiters must not bring its old arbiter back.
    pub(super) fn missed_change(&self) -> Words {
        let change = self.change.cloned().unwrap_or_default();
        let agreed = change.servers.join(", ");
        let own = change.configured.join(", ");
        Words::new(
            Code::ChangingArbiters,
            format!(
                "The other nodes use {agreed}, but corosync.conf on this node specifies {own}. This node is not connected to \
                 either of them"
            ),
            by_hand(format!(
                "if the arbiter was replaced while this node was down, leave {own} off. Run corosync-qnetd-tool token --add \
                 CLUSTER on {agreed}, then run the printed command on this node. If {own} is the new arbiter, start \
                 corosync-qnetd there or repair the network connection to it"
            )),
        )
    }

    /// Says why the arbiters in corosync.conf do not count yet.
    pub(super) fn unfinished(&self, code: Code) -> Words {
        let change = &self.change.cloned().unwrap_or_default();
        let old = change.servers.join(", ");
        let new = change.configured.join(", ");
        let state = if old == new {
            let uncounted = self.hosts(|one| !one.counts && change.servers.contains(&one.host));
            let other = if uncounted.is_empty() { new } else { uncounted };
            format!(
                "The vote from {other} is being ignored, because it has a new CA or has turned TLS \
                 on or off"
            )
        } else if self.reaches_agreed() {
            format!("The nodes are still using {old}, although corosync.conf specifies {new}")
        } else {
            format!(
                "The vote from {new} is not in use yet, and the previous arbiter {old} is not responding"
            )
        };
        let (obstacle, mut remedy) = self.obstacle(change);
        if let (Some(_), Ok(())) = (&obstacle, libqdevice::report::check_take_over(self.report)) {
            remedy = format!(
                "{remedy}. Alternatively, if the previous arbiter is no longer running, {TAKE_OVER}"
            );
        }
        let obstacle =
            obstacle.map(|text| format!(". All nodes must agree to the change, but {text}"));
        Words::new(code, state + &obstacle.unwrap_or_default(), by_hand(remedy))
    }

    /// Returns what keeps the nodes from changing their arbiters, and the fix.
    fn obstacle(&self, change: &AgreementReport) -> (Option<String>, String) {
        let awaited = |reason| {
            let awaited = change.awaited.iter().filter(|one| one.reason == reason);
            let ids: Vec<NodeId> = awaited.map(|one| one.node).collect();
            (!ids.is_empty()).then(|| self.nodes(&ids))
        };
        let is_lost =
            |one: &BackingServer| change.configured.contains(&one.host) && !one.is_connected();
        // The new name of a connected arbiter has no connection of its own, but the node does not
        // wait for that.
        let is_unready = change
            .awaited
            .iter()
            .any(|one| one.node == self.report.node);
        let (text, remedy) = if is_unready
            && !self.report.reaches_configured()
            && self.servers.iter().any(is_lost)
        {
            let lost = self.lost(Code::NoArbiter, is_lost);
            (
                format!("this node cannot connect to {}", self.hosts(is_lost)),
                format!(
                    "{}. If that arbiter was replaced while this node was down, leave it off, and run \
                     {} on this node instead",
                    lost.remedy,
                    set_arbiters(&change.servers)
                ),
            )
        } else if let Some(who) = self.at_other_server() {
            (
                format!(
                    "the arbiter's name resolves to different machines on {who} and on this node"
                ),
                USE_ONE_SERVER.to_owned(),
            )
        } else if !self.absent.is_empty() {
            (self.down(), self.start_absent().to_string())
        } else if let Some(who) = awaited(AwaitedFor::Configuration) {
            (
                format!("corosync-qdevice on {who} was started with different arbiters"),
                same_arbiters(change, &who),
            )
        } else if let Some(who) = awaited(AwaitedFor::Connection) {
            (
                format!("this node is not receiving messages from corosync-qdevice on {who}"),
                format!("run corosync-qdevice-tool doctor on {who}"),
            )
        } else if let Some(who) = awaited(AwaitedFor::NewServers) {
            (
                format!(
                    "the vote from {} is not reaching {who}",
                    change.configured.join(", ")
                ),
                format!(
                    "run corosync-qnetd-tool doctor on {}",
                    change.configured.join(", ")
                ),
            )
        } else {
            return (
                None,
                "wait a few seconds while the nodes switch arbiters".to_owned(),
            );
        };
        (Some(text), remedy)
    }

    /// Names the members that the name of a new arbiter leads to another server.
    fn at_other_server(&self) -> Option<String> {
        let elsewhere = self.report.at_other_server();
        (!elsewhere.is_empty()).then(|| self.nodes(&elsewhere))
    }
}

/// Returns the fix for nodes that still have the agreed arbiters in their file, while this node has
/// others.
///
/// A node that has joined again may have only the arbiter of its token. The other nodes must not
/// follow it by default.
fn same_arbiters(change: &AgreementReport, others: &str) -> String {
    let old = set_arbiters(&change.servers);
    let new = set_arbiters(&change.configured);
    if change.drops_arbiters() {
        format!(
            "run {old} on this node. If you do want the cluster to have fewer arbiters, run {new} on {others} instead"
        )
    } else {
        format!("on {others}, run {new}")
    }
}
