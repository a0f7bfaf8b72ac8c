//! The count of the votes.

use super::{DeviceFlags, Lowering, Notification, Report, Votequorum};
use crate::conf::TieBreaker;

impl Votequorum {
    pub(super) fn count(&mut self, lowering: Lowering) {
        // The device raises the expected votes even if it is not registered.
        let possible = self.member_votes() + self.device_votes;
        if possible > self.own().expected_votes {
            self.own_mut().expected_votes = possible;
            self.notify_expected_votes();
        }
        let least = match lowering {
            Lowering::Allowed => 0,
            Lowering::Forbidden => self.quorum,
        };
        // corosync keeps the quorum in one byte.
        self.quorum = self.majority(self.highest_expected(), least) % 256;
        let total = self.total_votes(self.flags());
        if self.options.wait_for_all && self.waits_for_all && total != self.own().expected_votes {
            return;
        }
        if total >= self.quorum {
            let ids = || self.present().map(|(id, _)| id);
            self.tie_breakers = ids().min().zip(ids().max());
        }
        let quorate = total >= self.quorum || self.wins_tie(total) || self.has_master();
        let has_changed = quorate != self.quorate;
        self.quorate = quorate;
        self.own_mut().quorate = quorate;
        if self.options.wait_for_all {
            self.set_waits_for_all(!quorate);
        }
        if has_changed && !self.syncing {
            self.notifications.push(self.quorum_state());
        }
    }

    /// Returns the votes that a partition needs. They are `least` or more, except with `two_node`.
    pub(super) fn majority(&self, expected: u32, least: u32) -> u32 {
        let voters = self.present().count() + usize::from(self.flags().cast);
        if self.options.two_node && voters <= 2 {
            return 1;
        }
        least.max(expected.max(self.total_votes(self.flags())) / 2 + 1)
    }

    fn wins_tie(&self, total: u32) -> bool {
        let winner = match (self.options.auto_tie_breaker, self.tie_breakers) {
            (Some(TieBreaker::Lowest), Some((lowest, _))) => lowest,
            (Some(TieBreaker::Highest), Some((_, highest))) => highest,
            (None, _) | (_, None) => return false,
        };
        // votequorum compares a number of nodes with a number of votes.
        let lost_nodes = self.previous_ring_size.saturating_sub(self.members.len());
        total == self.own().expected_votes / 2
            && u32::try_from(lost_nodes).is_ok_and(|lost| lost < self.quorum)
            && self.present().any(|(id, _)| id == winner)
    }

    fn has_master(&self) -> bool {
        let is_master = |(_, node): (u32, Report)| node.device.master_wins && node.device.cast;
        self.allows_master && self.present().any(is_master)
    }

    pub(super) fn set_waits_for_all(&mut self, waits: bool) {
        self.waits_for_all = waits;
        self.own_mut().waits_for_all = waits;
    }

    pub(super) fn notify_expected_votes(&mut self) {
        let notification = Notification::ExpectedVotes(self.own().expected_votes);
        self.notifications.push(notification);
    }

    /// Returns the members that have reported.
    pub(super) fn present(&self) -> impl Iterator<Item = (u32, Report)> {
        self.nodes
            .iter()
            .filter(|(_, peer)| peer.is_member)
            .map(|(id, peer)| (*id, peer.report))
    }

    fn member_votes(&self) -> u32 {
        self.present().map(|(_, node)| node.votes).sum()
    }

    pub(super) fn total_votes(&self, device: DeviceFlags) -> u32 {
        self.member_votes() + if device.cast { self.device_votes } else { 0 }
    }

    pub(super) fn highest_expected(&self) -> u32 {
        self.present()
            .map(|(_, node)| node.expected_votes)
            .max()
            .unwrap_or(0)
    }

    pub(super) fn own(&self) -> Report {
        self.nodes[&self.id].report
    }

    pub(super) fn own_mut(&mut self) -> &mut Report {
        let own = self.nodes.get_mut(&self.id);
        &mut own.expect("a node knows itself").report
    }
}
