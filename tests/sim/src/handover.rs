//! Checks the two messages with which a partition loses the vote: the server's NACK, and the node's
//! confirmation.

use crate::invariants::{Checked, Rule, broken};
use crate::link::Link;
use crate::world::World;
use libqdevice::base::{Algorithm, NodeId, RingId};

impl World {
    /// Checks [`Rule::ServingKeepsVote`] when the server sends a NACK for `ring` on a connection.
    pub(crate) fn check_refusal(&self, link: &Link, ring: RingId) -> Checked {
        let node = &self.nodes[link.node];
        let members: Vec<usize> = node.members().collect();
        let is_outside = |index: usize| !members.contains(&index);
        // A node that has died is quorate for the server until it times out. A majority that has
        // just formed will be quorate.
        let seems_quorate = |other: &Link| {
            let configured = node.votequorum.conf().nodes.len();
            other.has_reported_quorum
                || is_majority_without(&other.reported_members, NodeId(node.id), configured)
        };
        let has_rival =
            (0..self.nodes.len()).any(|other| is_outside(other) && self.nodes[other].claims_quorum)
                || self.links.values().any(|other| {
                    is_outside(other.node) && other.server_open && seems_quorate(other)
                });
        let serves = node.runs()
            && node.claims_quorum
            && link.has_reported_quorum
            && node.votequorum.ring() == ring
            && self.has_token(link.node)
            && self.may_have_vote(&members);
        if !serves || has_rival || self.may_move_vote() {
            return Ok(());
        }
        let how = format!(
            "NACK for node {}, although only its partition is quorate",
            node.id
        );
        broken(Rule::ServingKeepsVote, how)
    }

    /// Returns whether a rule of the administrator, or a doubt about the configuration, lets the
    /// server move the vote.
    fn may_move_vote(&self) -> bool {
        self.plan.heuristics
            || self.follows_tie_breaker()
            || !self.has_one_own_server()
            || self.have_read_different_lists()
            || self.have_read_different_votes()
            || self.has_unreported_list()
    }

    /// Returns whether the administrator wants the tie-breaker to decide every tie.
    pub(crate) fn follows_tie_breaker(&self) -> bool {
        self.plan.algorithm == Algorithm::FfSplit && !self.plan.keep_active_partition
    }

    /// Checks [`Rule::CountedWithdrawal`] when our qdevice confirms a NACK.
    pub(crate) fn check_confirmation(&self, index: usize) -> Checked {
        let node = &self.nodes[index];
        let has_nack = node
            .device
            .watches
            .values()
            .any(|watch| watch.has_nack(node.votequorum.ring()));
        // The qdevice cannot know of a notification that is still under way, or that came before
        // its start.
        let is_informed = node.notified_at < self.now && !node.device.has_missed_claim;
        let claims_by_vote =
            node.claims_quorum && (node.votequorum.is_syncing() || node.needs_vote());
        let must_wait = self.has_one_own_server() && !self.is_stuck(index);
        if !must_wait || !has_nack || !is_informed || !claims_by_vote {
            return Ok(());
        }
        let how = format!("node {} confirms a NACK while it claims quorum", node.id);
        broken(Rule::CountedWithdrawal, how)
    }

    /// Returns whether a node's ring has failed to form for two thirds of `sync_timeout`. Clocks
    /// may be 1 % fast.
    pub(crate) fn is_stuck(&self, index: usize) -> bool {
        let since = self.nodes[index].device.forming_since;
        since.is_some_and(|since| self.now >= since + self.plan.sync_timeout * 65 / 100)
    }

    pub(crate) fn has_one_own_server(&self) -> bool {
        self.plan.all_servers() == 1 && !self.plan.has_c_handover()
    }
}

fn is_majority_without(members: &[NodeId], node: NodeId, configured: usize) -> bool {
    members.len() * 2 > configured && !members.contains(&node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_majority_of_other_nodes_is_rival() {
        let members = [1, 2, 3].map(NodeId);
        assert!(is_majority_without(&members, NodeId(4), 4));
        assert!(!is_majority_without(&members, NodeId(3), 4));
        assert!(!is_majority_without(&members[..2], NodeId(4), 4));
    }
}
