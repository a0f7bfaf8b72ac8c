//! Advice on a vote that an administrator has forced, or could force.

use super::case::{Case, Words};
use crate::fix::by_hand;
use libqdevice::base::Algorithm;
use libqdevice::base::phrases::verb;
use libqdevice::report::{BackingServer, Code};

impl Case<'_> {
    pub(super) fn forced(&self) -> Words {
        let text = if self.report.forced.is_some_and(|forced| forced.is_cast) {
            "An administrator has forced the vote on this node, so no arbiter is protecting the cluster from split brain"
        } else {
            "An administrator has forced the vote on this node. It will be cast once the leases of the absent nodes are certain \
             to have expired"
        };
        let remedy = "bring an arbiter back online. Do not start a missing node until it can reach this node";
        Words::new(Code::Forced, text, by_hand(remedy))
    }

    /// Proposes a command that ends the lack of quorum without the absent nodes. `cause` says why
    /// no arbiter is connected.
    pub(super) fn force_as_last_resort(&self, cause: Code) -> Option<String> {
        let answers = |one: &BackingServer| one.counts && one.is_connected();
        let may_help = cause == Code::NoArbiter
            && !self.report.quorate
            && !self.absent.is_empty()
            && !self.servers.iter().any(answers)
            && self.has_enough_votes_with_device();
        if !may_help {
            return None;
        }
        let absent_are_off = format!(
            "{} {} definitely powered off",
            self.nodes(&self.absent),
            verb(&self.absent, "is", "are")
        );
        let counting = self.servers.iter().filter(|one| one.counts);
        let rejecting = counting.clone().filter(|one| one.rejects_node());
        // `force-quorum` refuses while most arbiters answer.
        Some(if rejecting.count() * 2 > counting.count() {
            format!(
                "If the arbiter was reinstalled and {absent_are_off}, run corosync-qnetd-tool token CLUSTER on the arbiter \
                 host, then run the printed command on this node, adding --take-over"
            )
        } else {
            format!(
                "If no arbiter is left and {absent_are_off}, run corosync-qdevice-tool force-quorum"
            )
        })
    }

    /// Without votequorum, assumes the usual votes. The daemon checks the real ones when it gets
    /// the command.
    fn has_enough_votes_with_device(&self) -> bool {
        if let Some(view) = self.votequorum {
            let votes: u64 = view.members().map(|node| u64::from(node.votes)).sum();
            return votes + u64::from(view.device_votes) >= view.quorum.into();
        }
        // After a start, votequorum expects fewer votes than all nodes and the device have.
        let report = self.report;
        report.server.algorithm != Algorithm::FfSplit
            || report.membership.len() >= self.absent.len()
    }
}
