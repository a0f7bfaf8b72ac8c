use super::Refusal;
use super::cluster::{Candidate, Cluster};
use super::context::Turn;
use crate::base::{ClusterName, Deadlines, Time};
use crate::vote::guard::GuardStore;
use std::collections::BTreeMap;

/// Number of a cluster, ascending in order of creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ClusterId(u64);

impl ClusterId {
    pub(super) const fn number(self) -> u64 {
        self.0
    }
}

/// Clusters with at least one connected node. [C: qnetd-cluster-list.c]
///
/// Lookups by number or name cost O(log n).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Clusters {
    by_name: BTreeMap<ClusterName, ClusterId>,
    /// Boxed to save memory: a `BTreeMap` reserves space for unused entries.
    by_id: BTreeMap<ClusterId, Box<Cluster>>,
    created: u64,
    /// The [`Cluster::deadline`] of each cluster that has one.
    deadlines: Deadlines<ClusterId>,
}

impl Clusters {
    /// Admits a client. Creates the cluster if this is its first node.
    ///
    /// # Errors
    ///
    /// The tie-breaker, algorithm or node id conflicts with the cluster.
    pub(super) fn admit(
        &mut self,
        name: &ClusterName,
        candidate: &Candidate<'_>,
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) -> Result<ClusterId, Refusal> {
        if let Some(cluster) = self.named(name) {
            cluster.check(candidate)?;
        }
        let id = if let Some(id) = self.id_of(name) {
            id
        } else {
            self.insert(Cluster::new(name.clone(), candidate, guards, turn))
        };
        self.change(id, |cluster| cluster.add(candidate, turn));
        Ok(id)
    }

    fn insert(&mut self, cluster: Cluster) -> ClusterId {
        let id = ClusterId(self.created);
        self.created += 1;
        self.by_name.insert(cluster.name().clone(), id);
        self.by_id.insert(id, Box::new(cluster));
        id
    }

    /// Removes a cluster whose last node has disconnected, but keeps its unexpired votes and its
    /// history.
    pub(super) fn remove_if_empty(
        &mut self,
        id: ClusterId,
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) {
        if self
            .get(id)
            .is_some_and(|cluster| cluster.sessions().next().is_some())
        {
            return;
        }
        if let Some(cluster) = self.by_id.remove(&id) {
            self.by_name.remove(cluster.name());
            self.deadlines.clear(id);
            cluster.close(guards, turn);
        }
    }

    /// Changes a cluster, and updates its deadline. Returns `None` if the cluster does not exist.
    pub(super) fn change<T>(
        &mut self,
        id: ClusterId,
        change: impl FnOnce(&mut Cluster) -> T,
    ) -> Option<T> {
        let cluster = self.by_id.get_mut(&id)?;
        let result = change(cluster);
        match cluster.deadline() {
            Some(deadline) => self.deadlines.set(id, deadline),
            None => self.deadlines.clear(id),
        }
        Some(result)
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.deadlines.next()
    }

    /// Sends the votes that had to wait for a deadline that has passed.
    pub(super) fn handle_timeout(&mut self, turn: &mut Turn<'_>) {
        while let Some(id) = self.deadlines.pop_due(turn.now) {
            self.change(id, |cluster| cluster.handle_timeout(turn));
        }
    }

    pub(super) fn get(&self, id: ClusterId) -> Option<&Cluster> {
        self.by_id.get(&id).map(Box::as_ref)
    }

    pub(super) fn id_of(&self, name: &ClusterName) -> Option<ClusterId> {
        self.by_name.get(name).copied()
    }

    pub(super) fn named(&self, name: &ClusterName) -> Option<&Cluster> {
        self.get(self.id_of(name)?)
    }

    /// Returns the clusters in order of creation.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Cluster> {
        self.by_id.values().map(Box::as_ref)
    }

    /// Returns up to `most` clusters, starting at number `from`, and the number of the next
    /// cluster.
    pub(super) fn page(&self, from: u64, most: usize) -> (Vec<&Cluster>, Option<u64>) {
        let mut rest = self.by_id.range(ClusterId(from)..);
        let page = rest
            .by_ref()
            .take(most)
            .map(|(_, cluster)| cluster.as_ref())
            .collect();
        (page, rest.next().map(|(id, _)| id.0))
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }
}

#[cfg(test)]
mod tests {
    use crate::base::{Algorithm, NodeId, TieBreaker, Time};
    use crate::server::fixture::{Bench, init};
    use crate::server::{Action, Event, Notice, PeerId, Refusal};
    use crate::wire::{Init, Message, algorithm_number};

    /// Connects a client and lets it ask for admission.
    fn admit(bench: &mut Bench, peer: u64, cluster: &str, init: Init) -> Result<(), Refusal> {
        bench.connect_named(peer, cluster);
        let received = Event::Received {
            peer: PeerId(peer),
            message: Ok(Message::Init(init)),
        };
        let mut actions = Vec::new();
        bench.server.handle(Time::default(), received, &mut actions);
        match actions.first() {
            Some(Action::Tell(Notice::Refused(_, refusal))) => Err(*refusal),
            _ => Ok(()),
        }
    }

    #[test]
    fn lists_clusters_in_order_of_creation() {
        let mut bench = Bench::new();
        for (peer, name) in [(1, "b"), (2, "c"), (3, "a")] {
            bench.admit(peer, name, 1);
        }
        assert_eq!(
            bench.server.cluster_names(),
            ["b".into(), "c".into(), "a".into()]
        );
    }

    #[test]
    fn removing_last_node_removes_cluster() {
        let mut bench = Bench::new();
        bench.admit(1, "a", 1);
        bench.admit(2, "a", 2);
        bench.handle(Event::Gone { peer: PeerId(1) });
        assert_eq!(bench.server.parts.clusters.len(), 1);
        bench.handle(Event::Gone { peer: PeerId(2) });
        let clusters = &bench.server.parts.clusters;
        assert_eq!((clusters.len(), clusters.named(&"a".into())), (0, None));
    }

    #[test]
    fn number_of_nodes_is_limited() {
        let mut bench = Bench::new();
        let mut admit = |node: u32| admit(&mut bench, node.into(), "a", init(node));
        assert!((0..128).all(|node| admit(node).is_ok()));
        assert_eq!(admit(128), Err(Refusal::TooManyNodes));
    }

    #[test]
    fn checks_tie_breaker_algorithm_then_node_id() {
        let mut bench = Bench::new();
        bench.admit(1, "a", 1);
        let mut wrong = Init {
            algorithm: Some(algorithm_number(Algorithm::Lms)),
            tie_breaker: Some(TieBreaker::Highest),
            ..init(1)
        };
        assert_eq!(
            admit(&mut bench, 2, "a", wrong.clone()),
            Err(Refusal::TieBreakerDiffers)
        );
        wrong.tie_breaker = Some(TieBreaker::Lowest);
        assert_eq!(
            admit(&mut bench, 3, "a", wrong),
            Err(Refusal::AlgorithmDiffers)
        );
        assert_eq!(
            admit(&mut bench, 4, "a", init(1)),
            Err(Refusal::DuplicateNodeId)
        );
        assert_eq!(admit(&mut bench, 5, "a", init(2)), Ok(()));
    }

    #[test]
    fn rejects_tie_breaker_with_another_node() {
        let mut bench = Bench::new();
        let naming = |node, named| Init {
            tie_breaker: Some(TieBreaker::Node(NodeId(named))),
            ..init(node)
        };
        assert_eq!(admit(&mut bench, 1, "a", naming(1, 1)), Ok(()));
        assert_eq!(
            admit(&mut bench, 2, "a", naming(2, 2)),
            Err(Refusal::TieBreakerDiffers)
        );
        assert_eq!(admit(&mut bench, 3, "a", naming(2, 1)), Ok(()));
    }
}
