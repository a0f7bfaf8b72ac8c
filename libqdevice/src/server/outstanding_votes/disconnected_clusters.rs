use crate::base::{ClusterName, Time};
use crate::vote::VoteState;
use std::collections::{BTreeMap, BTreeSet};

/// Votes that nodes may still cast in clusters with no connected nodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct DisconnectedClusters {
    by_name: BTreeMap<ClusterName, (Time, VoteState)>,
    by_expiry: BTreeSet<(Time, ClusterName)>,
}

/// Maximum number of clusters. Anyone can invent cluster names, so the number must be limited.
const MAX: usize = 10_000;

/// Error: the votes of a cluster were not stored, because there are too many clusters.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Dropped;

impl DisconnectedClusters {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&ClusterName, &VoteState)> {
        self.by_name
            .iter()
            .map(|(name, (_, vote_state))| (name, vote_state))
    }

    /// Stores the votes of a cluster whose last node disconnected. Does nothing if all of them have
    /// expired.
    pub(super) fn keep(
        &mut self,
        now: Time,
        name: ClusterName,
        vote_state: VoteState,
    ) -> Result<(), Dropped> {
        self.take(now, &name);
        while self.by_expiry.first().is_some_and(|(end, _)| *end <= now) {
            if let Some((_, ended)) = self.by_expiry.pop_first() {
                self.by_name.remove(&ended);
            }
        }
        let Some(end) = vote_state.ends().filter(|end| *end > now) else {
            return Ok(());
        };
        if self.by_expiry.len() >= MAX {
            return Err(Dropped);
        }
        self.by_expiry.insert((end, name.clone()));
        self.by_name.insert(name, (end, vote_state));
        Ok(())
    }

    /// Removes and returns the vote state of a cluster.
    ///
    /// Returns an empty state if the cluster is unknown or all its votes have expired.
    pub(super) fn take(&mut self, now: Time, name: &ClusterName) -> VoteState {
        let Some((end, vote_state)) = self.by_name.remove(name) else {
            return VoteState::default();
        };
        self.by_expiry.remove(&(end, name.clone()));
        if end > now {
            vote_state
        } else {
            VoteState::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{NodeId, RingId};
    use crate::vote::{Grant, OutstandingGrant, Until};

    fn vote_state(end: u64) -> VoteState {
        let end = Time::from_millis(end);
        let grant = Grant {
            ring: RingId::new(1, 8),
            nodes: [NodeId(1)].into(),
        };
        let until = Until {
            moved: end,
            apart: end,
        };
        VoteState {
            active: [NodeId(1)].into(),
            outstanding_grants: [(NodeId(1), OutstandingGrant { grant, until })].into(),
            ..VoteState::default()
        }
    }

    #[test]
    fn returns_vote_state_once_and_until_it_expires() {
        let (mut disconnected_clusters, now) = (DisconnectedClusters::default(), Time::default());
        disconnected_clusters
            .keep(now, "a".into(), vote_state(10))
            .unwrap();
        assert_eq!(
            disconnected_clusters.take(Time::from_millis(9), &"a".into()),
            vote_state(10)
        );
        assert_eq!(
            disconnected_clusters.take(now, &"a".into()),
            VoteState::default()
        );
        disconnected_clusters
            .keep(now, "a".into(), vote_state(10))
            .unwrap();
        assert_eq!(
            disconnected_clusters.take(Time::from_millis(10), &"a".into()),
            VoteState::default()
        );
    }

    #[test]
    fn drops_empty_and_expired_vote_state() {
        let (mut disconnected_clusters, now) =
            (DisconnectedClusters::default(), Time::from_millis(5));
        disconnected_clusters
            .keep(now, "a".into(), VoteState::default())
            .unwrap();
        disconnected_clusters
            .keep(now, "b".into(), vote_state(5))
            .unwrap();
        assert_eq!(disconnected_clusters, DisconnectedClusters::default());
        disconnected_clusters
            .keep(now, "c".into(), vote_state(6))
            .unwrap();
        disconnected_clusters
            .keep(Time::from_millis(6), "d".into(), VoteState::default())
            .unwrap();
        assert_eq!(disconnected_clusters, DisconnectedClusters::default());
    }

    #[test]
    fn number_of_stored_clusters_is_limited() {
        let mut disconnected_clusters = DisconnectedClusters::default();
        let mut keep = |number: usize| {
            let name = format!("{number:05}");
            disconnected_clusters.keep(Time::default(), name.as_str().into(), vote_state(10))
        };
        assert!((0..MAX).all(|number| keep(number).is_ok()));
        assert_eq!(keep(MAX), Err(Dropped));
        assert_eq!(disconnected_clusters.by_name.len(), MAX);
        assert_eq!(disconnected_clusters.by_expiry.len(), MAX);
    }
}
