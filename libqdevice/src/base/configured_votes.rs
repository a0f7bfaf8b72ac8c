//! Arithmetic of votequorum: which partitions can be quorate with the votes in corosync.conf.
//!
//! A node's expected votes depend on what it has seen. They are lowest right after its corosync has
//! started or reloaded the file, so every function here assumes that moment. [C:
//! `votequorum_readconfig` and `recalculate_quorum` in exec/votequorum.c]

use super::{Algorithm, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Votes of a cluster with a quorum device, as corosync.conf sets them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ConfiguredVotes {
    nodes: BTreeMap<NodeId, u32>,
    device: u64,
    expected_at_start: u64,
}

impl ConfiguredVotes {
    /// Creates the votes from `quorum_votes` of every configured node, `quorum.device.votes` and
    /// `quorum.expected_votes`.
    pub fn new(
        node_votes: BTreeMap<NodeId, u32>,
        device_votes: Option<u32>,
        expected_votes: Option<u32>,
    ) -> Self {
        let of_nodes: u64 = node_votes.values().copied().map(u64::from).sum();
        let default_of_device = of_nodes.saturating_sub(1);
        let expected_at_start = match (expected_votes, device_votes) {
            (Some(expected @ 1..), _) => u64::from(expected),
            // corosync only adds the device's votes to the expected votes if they are not
            // configured explicitly.
            (None | Some(0), Some(_)) => of_nodes,
            (None | Some(0), None) => of_nodes + default_of_device,
        };
        Self {
            nodes: node_votes,
            device: device_votes.map_or(default_of_device, u64::from),
            expected_at_start,
        }
    }

    /// Returns the device's number of votes. The default is the total votes of all nodes minus one.
    pub const fn device_votes(&self) -> u64 {
        self.device
    }

    /// Returns the number of configured nodes.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the votes of all nodes together.
    pub fn node_votes(&self) -> u64 {
        self.nodes.values().copied().map(u64::from).sum()
    }

    /// Returns the total votes of `nodes`. A node that is not configured is assumed to have one
    /// vote.
    pub fn votes_of(&self, nodes: impl IntoIterator<Item = NodeId>) -> u64 {
        let votes = |node| u64::from(self.nodes.get(&node).copied().unwrap_or(1));
        nodes.into_iter().map(votes).sum()
    }

    /// Returns the expected votes just after corosync has read corosync.conf, before it has seen
    /// any other node.
    pub const fn expected_at_start(&self) -> u64 {
        self.expected_at_start
    }

    /// Whether a partition can be quorate without the device's vote. `votes` is the total of its
    /// members' votes.
    pub fn is_quorate_without_device(&self, votes: u64) -> bool {
        votes >= self.lowest_quorum(votes)
    }

    /// Whether the configured nodes outside a partition can be quorate while the device casts no
    /// vote.
    pub fn are_absent_quorate(&self, is_member: impl Fn(NodeId) -> bool) -> bool {
        let absent = self.nodes.keys().copied().filter(|node| !is_member(*node));
        self.is_quorate_without_device(self.votes_of(absent))
    }

    /// Whether `wait_for_all` prevents every incomplete partition from becoming quorate, even with
    /// the device's vote.
    ///
    /// Despite its name, `wait_for_all` waits for the expected number of votes rather than for all
    /// nodes. In some configurations, the device's votes can therefore make up for a missing node.
    pub fn waits_for_every_node(&self) -> bool {
        let lightest = self.nodes.values().copied().min().unwrap_or(0);
        self.node_votes() - u64::from(lightest) + self.device < self.expected_at_start
    }

    /// Whether the expected votes can exceed the maximum that votequorum supports.
    pub fn are_too_many(&self) -> bool {
        self.expected_at_start.max(self.node_votes() + self.device) > MAX_EXPECTED_VOTES
    }

    /// Whether the configuration allows two quorate partitions: one that gets the vote from
    /// `algorithm`, and one that does not need the vote.
    ///
    /// Also returns true if the cluster has more votes than votequorum supports.
    pub fn allows_split_brain(&self, algorithm: Algorithm) -> bool {
        let all = self.node_votes();
        if self.are_too_many() {
            return true;
        }
        self.votes_of_parts().into_iter().any(|votes| {
            let others = all - votes;
            let device = match algorithm {
                Algorithm::FfSplit if votes < others => 0,
                Algorithm::FfSplit | Algorithm::Lms | Algorithm::TwoNodeLms | Algorithm::Test => {
                    self.device
                }
            };
            votes + device >= self.lowest_quorum(votes) && self.is_quorate_without_device(others)
        })
    }

    /// Returns the number of votes that a freshly started partition needs for quorum. `votes` is
    /// the total of its members' votes.
    ///
    /// votequorum raises the expected votes to the sum of the members' and the device's votes, even
    /// if the device is not voting.
    fn lowest_quorum(&self, votes: u64) -> u64 {
        self.expected_at_start.max(votes + self.device) / 2 + 1
    }

    /// Returns every vote total that a non-empty partition can have.
    fn votes_of_parts(&self) -> BTreeSet<u64> {
        let mut sums = BTreeSet::new();
        for votes in self.nodes.values().copied().map(u64::from) {
            let with_node: Vec<u64> = sums.iter().map(|sum| sum + votes).collect();
            sums.extend(with_node);
            sums.insert(votes);
        }
        sums
    }
}

/// Highest number of expected votes that votequorum supports. With more votes, the quorum would not
/// fit in the eight bits that votequorum uses for it.
const MAX_EXPECTED_VOTES: u64 = 509;

#[cfg(test)]
mod tests {
    use super::*;

    fn votes(nodes: &[u32], device: Option<u32>, expected: Option<u32>) -> ConfiguredVotes {
        let ids = (1..).map(NodeId);
        ConfiguredVotes::new(ids.zip(nodes.iter().copied()).collect(), device, expected)
    }

    #[test]
    fn explicit_device_is_not_expected_at_start() {
        assert_eq!(votes(&[1; 3], None, None).expected_at_start(), 5);
        assert_eq!(votes(&[1; 3], Some(1), None).expected_at_start(), 3);
        assert_eq!(votes(&[1; 3], Some(1), Some(4)).expected_at_start(), 4);
        assert_eq!(votes(&[1; 3], Some(1), Some(0)).expected_at_start(), 3);
    }

    #[test]
    fn usual_settings_allow_no_split_brain() {
        for count in 2..=32 {
            let nodes = vec![1; count];
            assert!(!votes(&nodes, Some(1), None).allows_split_brain(Algorithm::FfSplit));
            assert!(!votes(&nodes, None, None).allows_split_brain(Algorithm::Lms));
        }
    }

    #[test]
    fn too_few_expected_votes_allow_split_brain() {
        let is_unsafe = |nodes: &[u32], device, expected| {
            votes(nodes, Some(device), expected).allows_split_brain(Algorithm::Lms)
        };
        assert!(is_unsafe(&[1; 3], 1, None));
        assert!(!is_unsafe(&[1; 3], 1, Some(4)));
        assert!(is_unsafe(&[2, 3], 2, None));
        assert!(!is_unsafe(&[2, 3], 3, None));
        assert!(is_unsafe(&[255, 255], 1, Some(511)));
        assert!(votes(&[1; 4], Some(1), Some(3)).allows_split_brain(Algorithm::FfSplit));
    }

    #[test]
    fn absent_nodes_count_with_their_votes() {
        let weighted = votes(&[2, 3], Some(2), None);
        assert!(weighted.are_absent_quorate(|node| node == NodeId(1)));
        assert!(!weighted.are_absent_quorate(|node| node == NodeId(2)));
        assert!(!weighted.are_absent_quorate(|_| true));
    }

    #[test]
    fn wait_for_all_needs_expected_device() {
        assert!(votes(&[1; 2], None, None).waits_for_every_node());
        assert!(votes(&[1; 2], Some(1), Some(3)).waits_for_every_node());
        assert!(!votes(&[1; 2], Some(1), None).waits_for_every_node());
        assert!(!votes(&[1, 1, 0], Some(1), Some(3)).waits_for_every_node());
    }
}
