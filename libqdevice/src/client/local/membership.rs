use crate::base::{ConfiguredVotes, NodeList, Quorate, RingId};
use crate::client::RunningVotes;
use crate::vote::WaitForAll;

/// Last state reported by votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Membership {
    /// Ring id that this node votes in and reports to the server.
    pub(in crate::client) ring: Option<RingId>,
    pub(in crate::client) nodes: NodeList,
    /// Whether the membership is still being formed.
    pub(in crate::client) forming: bool,
    pub(in crate::client) quorate: Quorate,
    /// All nodes known to votequorum, including the device.
    pub(in crate::client) quorum_nodes: NodeList,
    pub(in crate::client) running: RunningVotes,
    /// Whether votequorum has reported that it is not waiting for all nodes.
    ///
    /// This can be true even on an inquorate node. When the members withdraw their votes one after
    /// another, the last member still sends a message with the "quorate" flag. Receiving that flag
    /// ends `wait_for_all` on the other members.
    /// [C: `message_handler_req_exec_votequorum_nodeinfo` in exec/votequorum.c]
    pub(in crate::client) has_ended_wait: bool,
}

impl Membership {
    /// Returns the ring as reported to the server.
    pub(in crate::client) fn ring(&self) -> RingId {
        self.ring.unwrap_or_default()
    }

    /// Whether the members need the vote of the device to be quorate.
    pub(in crate::client) fn needs_device(&self, votes: &ConfiguredVotes) -> bool {
        votes.votes_of(self.nodes.ids()) < self.quorum()
    }

    /// Whether the members can be quorate with the vote of the device.
    ///
    /// While `wait_for_all` is blocking quorum, this requires all expected votes rather than a
    /// majority.
    pub(in crate::client) fn can_use_vote(&self, votes: &ConfiguredVotes) -> bool {
        let (with_device, quorum) = self.votes_and_quorum(votes);
        if self.is_waiting_for_all() {
            with_device >= self.running.expected_votes.into()
        } else {
            with_device >= quorum
        }
    }

    /// Whether the members and the device together have enough votes for quorum, ignoring
    /// `wait_for_all`.
    pub(in crate::client) fn has_quorum_with_vote(&self, votes: &ConfiguredVotes) -> bool {
        let (with_device, quorum) = self.votes_and_quorum(votes);
        with_device >= quorum
    }

    /// Whether `wait_for_all` is blocking quorum.
    ///
    /// An inquorate node starts waiting again in every new ring, but cmap is only updated once the
    /// ring has formed. The state from cmap is therefore ignored while a ring is forming.
    fn is_waiting_for_all(&self) -> bool {
        self.running.wait_for_all == WaitForAll::Yes
            && self.quorate == Quorate::No
            && (self.forming || !self.has_ended_wait)
    }

    /// Returns the combined votes of the members and the device, and the number of votes needed for
    /// quorum.
    pub(in crate::client) fn votes_and_quorum(&self, votes: &ConfiguredVotes) -> (u64, u64) {
        let device = votes.device_votes().max(self.running.device_votes.into());
        (votes.votes_of(self.nodes.ids()) + device, self.quorum())
    }

    /// Returns the votes that a partition needs.
    fn quorum(&self) -> u64 {
        let majority = self.running.expected_votes / 2 + 1;
        u64::from(majority.max(self.running.quorum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeId;

    fn alone(node: u32, expected_votes: u32, quorum: u32) -> Membership {
        Membership {
            nodes: NodeList::of_ids([node]),
            running: RunningVotes {
                expected_votes,
                quorum,
                ..RunningVotes::default()
            },
            ..Membership::default()
        }
    }

    fn heavy_first_node() -> ConfiguredVotes {
        ConfiguredVotes::new([(NodeId(1), 3), (NodeId(2), 1)].into(), Some(1), None)
    }

    #[test]
    fn members_count_with_their_votes() {
        assert!(!alone(1, 5, 3).needs_device(&heavy_first_node()));
        assert!(alone(2, 5, 3).needs_device(&heavy_first_node()));
    }

    #[test]
    fn running_quorum_counts_if_it_is_higher() {
        assert!(alone(1, 5, 4).needs_device(&heavy_first_node()));
    }
}
