//! Advice before the nodes have agreed on their arbiters for the first time.

use super::{Case, Problem};
use crate::base::NodeId;
use crate::report::checks::Finding;
use crate::report::code::Code;
use crate::report::device::AwaitedFor;
use crate::report::fix::by_hand;
use crate::report::health::HealthState;
use crate::report::phrases::{sentence, set_arbiters, verb};

/// Fix for a name that leads two nodes to different servers.
pub(super) const USE_ONE_SERVER: &str = "make sure that each arbiter's name resolves to the same machine on all nodes (check \
    /etc/hosts and DNS). Then run systemctl restart corosync-qdevice on the nodes where the address has changed";

impl Case<'_> {
    /// Finds a device that waits after `join`. A full disk or a lost arbiter has its own rule.
    pub(super) fn joining(&self) -> Problem {
        let awaited = self.report.joining.as_ref()?;
        let waits_for = |reason| -> Vec<NodeId> {
            let matching = awaited.iter().filter(|one| one.reason == reason);
            matching.map(|one| one.node).collect()
        };
        let (missing, differing) = (
            waits_for(AwaitedFor::Connection),
            waits_for(AwaitedFor::Configuration),
        );
        let elsewhere = waits_for(AwaitedFor::OtherServer);
        // The nodes that are up must agree before they can go on without the others.
        let do_members_differ = missing.iter().all(|node| self.absent.contains(node))
            && !(differing.is_empty() && elsewhere.is_empty());
        let finding = if !missing.is_empty() && !do_members_differ {
            self.not_joined(&missing)
        } else if self.report.storage.is_some() || !self.reaches_agreed() {
            return None;
        } else {
            let all: Vec<NodeId> = awaited.iter().map(|one| one.node).collect();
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
            Finding::warning(Code::Joining, text, by_hand(remedy))
        };
        Some((HealthState::Waiting, finding))
    }

    fn not_joined(&self, nodes: &[NodeId]) -> Finding {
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
        Finding::warning(Code::Joining, text, by_hand(remedy))
    }

    /// The nodes agree only on equal lists. Without an agreement, each of them counts whatever answers under its names.
    pub(super) fn other_host_names(&self) -> Problem {
        let others = &self.report.other_host_names;
        if others.is_empty() {
            return None;
        }
        let text = format!(
            "{} {} the arbiter by a different name than this node does, so the nodes have not agreed on an arbiter",
            sentence(&self.nodes(others)),
            verb(others, "calls", "call"),
        );
        let finding = Finding::warning(
            Code::ChangingArbiters,
            text,
            by_hand(self.use_own_names(others)),
        );
        Some((HealthState::ChangingArbiters, finding))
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
