//! Votes that nodes may still cast although their cluster has no connection to this server.
//!
//! While a node of a cluster is connected, the [`Judge`](crate::vote::Judge) of the cluster has them.

mod disconnected_clusters;

use crate::base::{Algorithm, ClusterName, Millis, Time};
use crate::vote::{Known, VoteState};
use disconnected_clusters::DisconnectedClusters;
use std::collections::BTreeMap;

/// Votes that this server has given, and votes that another process may have given.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct OutstandingVotes {
    known: DisconnectedClusters,
    /// Votes sent before this time may be unknown to this server, for example after a crash. `None`
    /// if the server knows all votes.
    unknown_votes: Option<Time>,
    /// Clusters whose earlier server no longer runs, with the time at which an administrator said so.
    taken_over: BTreeMap<ClusterName, Time>,
}

/// How long the votes of a cluster last without a server.
#[derive(Debug, Clone, Copy)]
pub(super) struct VoteTimes {
    pub(super) algorithm: Algorithm,
    /// Longest time for the nodes of this cluster.
    pub(super) of_cluster: Millis,
    /// Longest time for any client that this server admits, except for C clients with 2nodelms.
    pub(super) of_any_client: Millis,
}

impl OutstandingVotes {
    /// Stores the vote state of a cluster without connected nodes.
    pub(super) fn keep(&mut self, now: Time, name: ClusterName, vote_state: VoteState) {
        if self.known.keep(now, name, vote_state).is_err() {
            self.expect_unknown_votes(now);
        }
    }

    /// Removes and returns the vote state of a cluster whose first node connects.
    pub(super) fn take(&mut self, now: Time, name: &ClusterName, times: VoteTimes) -> VoteState {
        let mut vote_state = self.known.take(now, name);
        // Only C clients with 2nodelms keep a vote longer. Anybody can claim to be one.
        if times.algorithm != Algorithm::TwoNodeLms {
            vote_state.limit(now.after(times.of_any_client));
        }
        // Nodes may still cast a vote from an earlier server.
        let taken_over = self.taken_over.get(name).copied();
        if taken_over.is_some() {
            vote_state.known = Known::default();
        }
        vote_state.unknown_until = self
            .unknown_votes
            .max(taken_over)
            .map(|last_vote| last_vote.after(times.of_cluster))
            .filter(|end| *end > now);
        vote_state
    }

    /// Returns the stored clusters.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&ClusterName, &VoteState)> {
        self.known.iter()
    }

    /// Returns the time until which nodes may have received votes that this server does not know.
    ///
    /// `None` if the server knows all votes.
    pub(super) const fn unknown_votes(&self) -> Option<Time> {
        self.unknown_votes
    }

    /// Records that this server may not know all votes that were sent before `at`.
    pub(super) const fn expect_unknown_votes(&mut self, at: Time) {
        self.unknown_votes = Some(at);
    }

    /// Records an administrator's word that the earlier server of a cluster no longer runs.
    pub(super) fn on_take_over(&mut self, now: Time, name: ClusterName) {
        self.taken_over.insert(name, now);
    }

    pub(super) fn is_taken_over(&self, name: &ClusterName) -> bool {
        self.taken_over.contains_key(name)
    }

    /// Forgets a take-over, because a node of the cluster has had its last vote from this server.
    pub(super) fn end_take_over(&mut self, name: &ClusterName) {
        self.taken_over.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{NodeId, RingId};
    use crate::vote::{Grant, OutstandingGrant};

    const NOW: Time = Time::from_millis(0);

    /// Anybody can claim to be a C client with 2nodelms, and leave a vote that never ends.
    #[test]
    fn vote_of_other_algorithm_ends() {
        let grant = Grant {
            ring: RingId::new(1, u64::MAX),
            nodes: [NodeId(9)].into(),
        };
        let until = NOW.after(Millis(u32::MAX)).into();
        let left = VoteState {
            outstanding_grants: [(NodeId(9), OutstandingGrant { grant, until })].into(),
            ..VoteState::default()
        };
        for (algorithm, end) in [
            (Algorithm::FfSplit, 276_000),
            (Algorithm::TwoNodeLms, u64::from(u32::MAX)),
        ] {
            let mut votes = OutstandingVotes::default();
            votes.keep(NOW, "a".into(), left.clone());
            let times = VoteTimes {
                algorithm,
                of_cluster: Millis(18_400),
                of_any_client: Millis(276_000),
            };
            let state = votes.take(NOW, &"a".into(), times);
            assert_eq!(state.ends(), Some(Time::from_millis(end)));
        }
    }

    #[test]
    fn take_over_makes_votes_unknown_until_it_ends() {
        let (mut votes, name) = (OutstandingVotes::default(), ClusterName::from("a"));
        let unknown_until = |votes: &mut OutstandingVotes, millis| {
            let times = VoteTimes {
                algorithm: Algorithm::FfSplit,
                of_cluster: Millis(100),
                of_any_client: Millis(200),
            };
            let state = votes.take(Time::from_millis(millis), &name, times);
            state.unknown_until.map(Time::as_millis)
        };
        votes.on_take_over(NOW, name.clone());
        assert_eq!(unknown_until(&mut votes, 99), Some(100));
        assert_eq!(unknown_until(&mut votes, 100), None);
        votes.end_take_over(&name);
        assert_eq!(unknown_until(&mut votes, 99), None);
    }
}
