use crate::vote::WaitForAll;

/// Votes and flags of the running votequorum, from one call of `votequorum_getinfo`.
///
/// They can differ from corosync.conf. votequorum reads `wait_for_all` only when corosync starts,
/// and a node adopts the expected votes of a quorate partition without a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct RunningVotes {
    pub expected_votes: u32,
    /// Votes that a partition needs. May be more than a majority of `expected_votes`, because it
    /// rarely decreases.
    pub quorum: u32,
    /// Votes that a cast vote adds.
    pub device_votes: u32,
    pub wait_for_all: WaitForAll,
}
