use super::ClientConfig;
use crate::base::{NodeList, Quorate, RingId};

/// Last state reported by votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Membership {
    /// Ring id that this node votes in and reports to the server.
    pub(super) ring: Option<RingId>,
    pub(super) nodes: NodeList,
    /// Whether the membership is still being formed.
    pub(super) forming: bool,
    pub(super) quorate: Quorate,
    /// All nodes known to votequorum, including the device.
    pub(super) quorum_nodes: NodeList,
    pub(super) expected_votes: u32,
}

impl Membership {
    /// Returns the ring as reported to the server.
    pub(super) fn ring(&self) -> RingId {
        self.ring.unwrap_or_default()
    }

    /// Whether the members need the vote of the device to be quorate.
    pub(super) fn needs_device(&self, config: &ClientConfig) -> bool {
        let votes = |node| u64::from(config.node_votes.get(&node).copied().unwrap_or(1));
        self.nodes.ids().map(votes).sum::<u64>() * 2 <= u64::from(self.expected_votes)
    }

    /// Whether all configured nodes are members, and the partition is quorate without the device's
    /// vote.
    pub(super) fn is_quorate_without_device(&self, config: &ClientConfig) -> bool {
        let expected = self.expected_votes;
        // The default of `quorum.device.votes` is one less than the number of nodes.
        let device = config
            .device_votes
            .unwrap_or(expected.saturating_sub(1) / 2);
        !self.forming
            && self.quorate == Quorate::Yes
            && expected.saturating_sub(device) > expected / 2
            && config
                .nodes
                .ids()
                .all(|node| self.nodes.ids().any(|member| member == node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::config::tests::cmap;
    use crate::client::{CmapValue, QdeviceSettings};

    #[test]
    fn members_count_with_their_votes() {
        let heavy = cmap(&[("nodelist.node.0.quorum_votes", Some(CmapValue::U32(3)))]);
        let config = ClientConfig::from_cmap(&heavy, &QdeviceSettings::default()).unwrap();
        let alone = |node| Membership {
            nodes: NodeList::of_ids([node]),
            expected_votes: 5,
            ..Membership::default()
        };
        assert!(!alone(1).needs_device(&config));
        assert!(alone(2).needs_device(&config));
    }
}
