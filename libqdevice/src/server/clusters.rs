use super::disconnected_clusters::DisconnectedClusters;
use super::history::ClusterHistory;
use super::{PeerId, Refusal};
use crate::base::{
    Algorithm, ClusterName, Diagnostic, KeepActivePartition, Millis, NodeId, NodeNames, TieBreaker,
    Time,
};
use crate::vote::{BlockingGrant, Finding, Judge, Member, Members, VoteState};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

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
    /// Vote state of clusters without connected nodes.
    disconnected: DisconnectedClusters,
    /// Votes sent before this time may be unknown to this server, for example after a crash. `None`
    /// if the server knows all votes.
    unknown_votes: Option<Time>,
    /// Clusters whose earlier server no longer runs, with the time at which an administrator said so.
    pub(super) taken_over: BTreeMap<ClusterName, Time>,
}

/// Connected nodes of one cluster. [C: qnetd-cluster.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Cluster {
    pub(super) name: ClusterName,
    pub(super) algorithm: Algorithm,
    pub(super) tie_breaker: TieBreaker,
    pub(super) judge: Judge,
    /// Latest reports, by node id.
    pub(super) members: Members,
    /// Connections, by node id.
    pub(super) peers: BTreeMap<NodeId, PeerId>,
    /// Names of the nodes, connected or not.
    pub(super) names: NodeNames,
    /// Last decision for a stable membership.
    pub(super) finding: Finding,
    /// Whether the nodes have disagreed on their membership since that decision.
    pub(super) is_unsettled: Diagnostic<bool>,
    /// Disconnected node that currently delays the handover of the vote.
    pub(super) blocking_grant: Option<BlockingGrant>,
    pub(super) history: Diagnostic<ClusterHistory>,
}

/// A connected or disconnected cluster.
#[derive(Debug, Clone, Copy)]
pub(super) enum Known<'a> {
    /// At least one node is connected.
    Connected(&'a Cluster),
    /// No node is connected, but one may still cast the vote.
    Disconnected(&'a VoteState),
}

/// Client that requests admission to a cluster.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) peer: PeerId,
    pub(super) node: NodeId,
    pub(super) algorithm: Algorithm,
    pub(super) tie_breaker: TieBreaker,
    pub(super) member: Member,
    /// Longest time for which the client may still cast its vote after a disconnect.
    pub(super) max_vote_time: Millis,
    /// Longest such time of all clients that this server admits, except for C clients with 2nodelms.
    pub(super) longest_vote_time: Millis,
}

impl Clusters {
    /// Admits a client. Creates the cluster if this is its first node.
    ///
    /// # Errors
    ///
    /// The tie-breaker, algorithm or node id conflicts with the cluster.
    pub(super) fn admit(
        &mut self,
        now: Time,
        name: &ClusterName,
        candidate: Candidate,
    ) -> Result<ClusterId, Refusal> {
        let id = self
            .by_name
            .get(name)
            .copied()
            .unwrap_or(ClusterId(self.created));
        let cluster = match self.by_id.entry(id) {
            Entry::Occupied(known) => {
                known.get().check(&candidate)?;
                known.into_mut()
            }
            Entry::Vacant(new) => {
                let mut vote_state = self.disconnected.take(now, name);
                // Only C clients with 2nodelms keep a vote longer. Anybody can claim to be one.
                if candidate.algorithm != Algorithm::TwoNodeLms {
                    vote_state.limit(now.after(candidate.longest_vote_time));
                }
                let expire = |at: Time| at.after(candidate.max_vote_time);
                // Nodes may still cast a vote from an earlier server.
                let taken_over = self.taken_over.get(name).copied();
                if taken_over.is_some() {
                    vote_state.known = crate::vote::Known::default();
                }
                let unknown_votes = self.unknown_votes.max(taken_over);
                vote_state.unknown_until = unknown_votes.map(expire).filter(|end| *end > now);
                let cluster = new.insert(Box::new(Cluster::new(name, &candidate, vote_state)));
                self.by_name.insert(name.clone(), id);
                self.created += 1;
                cluster
            }
        };
        let member = Box::new(candidate.member);
        cluster.members.insert(candidate.node, member);
        cluster.peers.insert(candidate.node, candidate.peer);
        Ok(id)
    }

    /// Removes a node. If it was the last one, also removes and returns the cluster, but keeps its unexpired votes.
    pub(super) fn remove(
        &mut self,
        now: Time,
        id: ClusterId,
        node: NodeId,
    ) -> Option<Box<Cluster>> {
        let cluster = self.by_id.get_mut(&id)?;
        cluster.members.remove(&node);
        cluster.peers.remove(&node);
        if !cluster.members.is_empty() {
            return None;
        }
        let cluster = self.by_id.remove(&id)?;
        self.by_name.remove(&cluster.name);
        self.keep(now, cluster.name.clone(), cluster.judge.vote_state());
        Some(cluster)
    }

    /// Returns all connected clusters, and disconnected clusters in which a node may still cast the vote.
    pub(super) fn iter_all(&self) -> impl Iterator<Item = (&ClusterName, Known<'_>)> {
        let connected = self.iter();
        let connected = connected.map(|cluster| (&cluster.name, Known::Connected(cluster)));
        let disconnected = self.disconnected.iter();
        connected.chain(disconnected.map(|(name, state)| (name, Known::Disconnected(state))))
    }

    /// Returns the time until which nodes may have received votes that this server does not know.
    ///
    /// `None` if the server knows all votes.
    pub(super) const fn unknown_votes(&self) -> Option<Time> {
        self.unknown_votes
    }

    /// Stores the vote state of a cluster without connected nodes.
    pub(super) fn keep(&mut self, now: Time, name: ClusterName, vote_state: VoteState) {
        if self.disconnected.keep(now, name, vote_state).is_err() {
            self.expect_unknown_votes(now);
        }
    }

    /// Records that this server may not know all votes that were sent before `at`.
    pub(super) fn expect_unknown_votes(&mut self, at: Time) {
        self.unknown_votes = Some(at);
    }

    pub(super) fn get(&self, id: ClusterId) -> Option<&Cluster> {
        self.by_id.get(&id).map(Box::as_ref)
    }

    pub(super) fn get_mut(&mut self, id: ClusterId) -> Option<&mut Cluster> {
        self.by_id.get_mut(&id).map(Box::as_mut)
    }

    pub(super) fn named(&self, name: &ClusterName) -> Option<&Cluster> {
        self.get(*self.by_name.get(name)?)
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

impl Cluster {
    /// Creates a cluster with the settings of its first node. The node itself is not added.
    fn new(name: &ClusterName, first: &Candidate, vote_state: VoteState) -> Self {
        Self {
            name: name.clone(),
            algorithm: first.algorithm,
            tie_breaker: first.tie_breaker,
            judge: Judge::new(first.algorithm, first.tie_breaker, vote_state),
            members: Members::new(),
            peers: BTreeMap::new(),
            names: NodeNames::default(),
            finding: Finding::NotJudged,
            is_unsettled: Diagnostic::default(),
            blocking_grant: None,
            history: Diagnostic::default(),
        }
    }

    /// Stores the names that a node has sent. No other node can rename a connected one.
    pub(super) fn learn_names(&mut self, from: NodeId, names: &NodeNames) {
        for (node, name) in names.iter() {
            let is_known = self.names.get(node).is_some();
            if (node == from || !self.members.contains_key(&node))
                && (is_known || self.names.len() < MAX_NODES)
            {
                self.names.set(node, name.clone());
            }
        }
    }

    /// Whether the active partition keeps the vote between equal halves. Only ffsplit has this setting.
    pub(super) fn keeps_active_partition(&self) -> bool {
        let mut members = self.members.values();
        self.algorithm == Algorithm::FfSplit
            && members.all(|member| member.keep_active_partition == KeepActivePartition::Enabled)
    }

    /// Checks a new node, in the same order as the C program.
    /// [C: qnetd-client-msg-received.c, `qnetd_client_msg_received_init_check_new_client`]
    fn check(&self, candidate: &Candidate) -> Result<(), Refusal> {
        if candidate.tie_breaker != self.tie_breaker {
            return Err(Refusal::TieBreakerDiffers);
        }
        if candidate.algorithm != self.algorithm {
            return Err(Refusal::AlgorithmDiffers);
        }
        if self.members.contains_key(&candidate.node) {
            return Err(Refusal::DuplicateNodeId);
        }
        if self.members.len() >= MAX_NODES {
            return Err(Refusal::TooManyNodes);
        }
        Ok(())
    }
}

/// Maximum number of nodes in a cluster, and in a list that a client sends.
///
/// Corosync clusters are much smaller. The cost of a decision grows with the square of this number,
/// and other clusters wait meanwhile.
pub(super) const MAX_NODES: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::RingId;
    use crate::vote::{Grant, OutstandingGrant};

    const NOW: Time = Time::from_millis(0);

    fn candidate(peer: u64, node: u32) -> Candidate {
        Candidate {
            peer: PeerId(peer),
            node: NodeId(node),
            algorithm: Algorithm::FfSplit,
            tie_breaker: TieBreaker::Lowest,
            member: Member::default(),
            max_vote_time: Millis(18_400),
            longest_vote_time: Millis(276_000),
        }
    }

    #[test]
    fn lists_clusters_in_order_of_creation() {
        let mut clusters = Clusters::default();
        for (peer, name) in [(1, "b"), (2, "c"), (3, "a")] {
            clusters
                .admit(NOW, &name.into(), candidate(peer, 1))
                .unwrap();
        }
        let names: Vec<_> = clusters
            .iter()
            .map(|cluster| cluster.name.to_string())
            .collect();
        assert_eq!(names, ["b", "c", "a"]);
    }

    #[test]
    fn removing_last_node_removes_cluster() {
        let mut clusters = Clusters::default();
        let id = clusters.admit(NOW, &"a".into(), candidate(1, 1)).unwrap();
        clusters.admit(NOW, &"a".into(), candidate(2, 2)).unwrap();
        clusters.remove(NOW, id, NodeId(1));
        assert_eq!(clusters.len(), 1);
        clusters.remove(NOW, id, NodeId(2));
        assert_eq!((clusters.len(), clusters.named(&"a".into())), (0, None));
    }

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
            let mut clusters = Clusters::default();
            clusters.keep(NOW, "a".into(), left.clone());
            let node = Candidate {
                algorithm,
                ..candidate(1, 1)
            };
            let id = clusters.admit(NOW, &"a".into(), node).unwrap();
            let state = clusters.get(id).unwrap().judge.vote_state();
            assert_eq!(state.ends(), Some(Time::from_millis(end)));
        }
    }

    #[test]
    fn number_of_nodes_is_limited() {
        let mut clusters = Clusters::default();
        let mut admit = |node: u32| clusters.admit(NOW, &"a".into(), candidate(1, node));
        assert!((0..128).all(|node| admit(node).is_ok()));
        assert_eq!(admit(128), Err(Refusal::TooManyNodes));
    }

    #[test]
    fn checks_tie_breaker_algorithm_then_node_id() {
        let mut clusters = Clusters::default();
        clusters.admit(NOW, &"a".into(), candidate(1, 1)).unwrap();
        let mut wrong = Candidate {
            algorithm: Algorithm::Lms,
            tie_breaker: TieBreaker::Highest,
            ..candidate(2, 1)
        };
        let mut check = |candidate: &Candidate| clusters.admit(NOW, &"a".into(), candidate.clone());
        assert_eq!(check(&wrong), Err(Refusal::TieBreakerDiffers));
        wrong.tie_breaker = TieBreaker::Lowest;
        assert_eq!(check(&wrong), Err(Refusal::AlgorithmDiffers));
        wrong.algorithm = Algorithm::FfSplit;
        assert_eq!(check(&wrong), Err(Refusal::DuplicateNodeId));
        wrong.node = NodeId(2);
        assert!(check(&wrong).is_ok());
    }

    #[test]
    fn rejects_tie_breaker_with_another_node() {
        let mut clusters = Clusters::default();
        let naming = |peer, node| Candidate {
            tie_breaker: TieBreaker::Node(NodeId(node)),
            ..candidate(peer, u32::try_from(peer).unwrap())
        };
        clusters.admit(NOW, &"a".into(), naming(1, 1)).unwrap();
        assert_eq!(
            clusters.admit(NOW, &"a".into(), naming(2, 2)),
            Err(Refusal::TieBreakerDiffers)
        );
        assert!(clusters.admit(NOW, &"a".into(), naming(2, 1)).is_ok());
    }
}
