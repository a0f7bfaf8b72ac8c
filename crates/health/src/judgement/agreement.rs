//! Advice before the nodes have agreed on their arbiters for the first time.

use super::case::{Case, Words};
use crate::fix::by_hand;
use libqdevice::base::NodeId;
use libqdevice::base::phrases::{sentence, set_arbiters, verb};
use libqdevice::report::{AwaitedFor, Code};

/// Fix for a name that leads two nodes to different servers.
pub(super) const USE_ONE_SERVER: &str = "make sure that each arbiter's name resolves to the same machine on all nodes (check \
    /etc/hosts and DNS). Then run systemctl restart corosync-qdevice on the nodes where the address has changed";

impl Case<'_> {
    pub(super) fn joining(&self) -> Words {
        if self.waits_for_join() {
            return self.not_joined(&self.report.awaited_after_join(&[AwaitedFor::Connection]));
        }
        let differing = self.report.awaited_after_join(&[AwaitedFor::Configuration]);
        let elsewhere = self.report.awaited_after_join(&[AwaitedFor::OtherServer]);
        let all: Vec<NodeId> = self
            .report
            .joining
            .iter()
            .flatten()
            .map(|one| one.node)
            .collect();
        let who = self.nodes(&all);
        let remedy = if !elsewhere.is_empty() {
            USE_ONE_SERVER.to_owned()
        } else if differing.is_empty() {
            format!(
                "wait a few seconds. If the problem persists, run corosync-qdevice-tool doctor on {who}"
            )
        } else {
            format!(
                "wait a few seconds. If the problem persists, {}",
                self.use_own_names(&differing)
            )
        };
        let text = format!(
            "The device will not vote until all nodes use the same arbiters. It is waiting for {who}"
        );
        Words::new(Code::Joining, text, by_hand(remedy))
    }

    fn not_joined(&self, nodes: &[NodeId]) -> Words {
        let who = self.nodes(nodes);
        let mut remedy = format!(
            "run corosync-qdevice-tool join TOKEN on {who}, using the same token as on this node. If you configured this node \
             with the arbiters set command, use that command instead"
        );
        if nodes.iter().all(|node| self.absent.contains(node)) {
            remedy.push_str(
                ". If corosync is already running there, repair the network between the nodes. To continue while a node is \
                 powered off, shut down any previous arbiter and run corosync-qdevice-tool join --take-over here",
            );
        }
        let text = format!(
            "The device will not vote until all nodes have joined. It is waiting for {who}"
        );
        Words::new(Code::Joining, text, by_hand(remedy))
    }

    /// The nodes agree only on equal lists. Without an agreement, each of them counts whatever
    /// answers under its names.
    pub(super) fn other_host_names(&self) -> Words {
        let others = &self.report.other_host_names;
        let text = format!(
            "{} {} the arbiter by a different name than this node does, so the nodes have not agreed on an arbiter",
            sentence(&self.nodes(others)),
            verb(others, "calls", "call"),
        );
        Words::new(
            Code::ChangingArbiters,
            text,
            by_hand(self.use_own_names(others)),
        )
    }

    fn use_own_names(&self, nodes: &[NodeId]) -> String {
        let hosts = match &self.report.agreement {
            Some(agreement) => agreement.servers.clone(),
            None => self.servers.iter().map(|one| one.host.clone()).collect(),
        };
        let who = self.nodes(nodes);
        format!("on {who}, run {}", set_arbiters(&hosts))
    }
}
