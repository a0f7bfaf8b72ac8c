use super::decision_log::{DecisionLog, Entry};
use crate::base::{ClusterName, Time, Vote};
use crate::report::{Counts, VotesSent};
use std::collections::{BTreeMap, VecDeque};

/// Histories of clusters without connected nodes, and counters, for diagnostics only. Memory use is
/// bounded.
#[derive(Debug, Clone, Default)]
pub(in crate::server) struct ServerHistory {
    /// Number of decisions kept per cluster.
    depth: usize,
    /// Time of the event being handled.
    pub(in crate::server) now: Time,
    /// Sequence number of the latest decision.
    sequence: u64,
    /// Longest disconnected first.
    disconnected: VecDeque<(ClusterName, ClusterHistory)>,
    /// Clients rejected because of TLS or their certificate, by reason.
    pub(super) auth_failures: BTreeMap<&'static str, u64>,
    pub(in crate::server) too_many_clients: u64,
}

/// Decisions and counters of one cluster.
#[derive(Debug, Clone, Default)]
pub(in crate::server) struct ClusterHistory {
    pub(super) decisions: DecisionLog,
    votes_sent: VotesSent,
    /// Number of ended connections by reason, in order of first occurrence.
    disconnects: Vec<(&'static str, u64)>,
}

impl ClusterHistory {
    pub(in crate::server) fn counts(&self) -> Counts {
        let disconnects = self.disconnects.iter();
        Counts {
            votes_sent: self.votes_sent,
            disconnects: disconnects.map(|&(why, n)| (why.to_owned(), n)).collect(),
        }
    }

    /// Counts an ACK or NACK sent to a node.
    pub(in crate::server) const fn count_vote(&mut self, vote: Vote) {
        match vote {
            Vote::Ack => self.votes_sent.ack += 1,
            Vote::Nack => self.votes_sent.nack += 1,
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => {}
        }
    }

    /// Counts a disconnect of an admitted client.
    pub(in crate::server) fn count_disconnect(&mut self, reason: &'static str) {
        if let Some((_, count)) = self.disconnects.iter_mut().find(|end| end.0 == reason) {
            *count += 1;
        } else {
            self.disconnects.reserve_exact(1);
            self.disconnects.push((reason, 1));
        }
    }
}

impl ServerHistory {
    pub(in crate::server) fn new(depth: usize) -> Self {
        Self {
            depth,
            ..Self::default()
        }
    }

    /// Returns the history of a cluster without connected nodes.
    pub(in crate::server) fn disconnected(&self, cluster: &ClusterName) -> Option<&ClusterHistory> {
        let kept = self.disconnected.iter().find(|(name, _)| name == cluster);
        kept.map(|(_, history)| history)
    }

    /// Returns the history of a cluster whose first node connects.
    pub(in crate::server) fn take(&mut self, cluster: &ClusterName) -> ClusterHistory {
        let position = self
            .disconnected
            .iter()
            .position(|(name, _)| name == cluster);
        let kept = position.and_then(|position| self.disconnected.remove(position));
        kept.map(|(_, history)| history).unwrap_or_default()
    }

    /// Keeps the history of a cluster whose last node has disconnected. Removes the oldest one
    /// beyond [`DISCONNECTED_MAX`].
    pub(in crate::server) fn keep(&mut self, cluster: ClusterName, history: ClusterHistory) {
        if self.disconnected.len() == DISCONNECTED_MAX {
            self.disconnected.pop_front();
        }
        self.disconnected.push_back((cluster, history));
    }

    /// Stores a decision. Removes the oldest one of the cluster if necessary.
    pub(in crate::server) fn record_decision(
        &mut self,
        history: &mut ClusterHistory,
        entry: &Entry<'_>,
    ) {
        if self.depth > 0 {
            self.sequence += 1;
            history
                .decisions
                .add(self.depth, self.sequence, self.now, entry);
        }
    }

    /// Counts a client rejected because of TLS or its certificate.
    pub(in crate::server) fn count_auth_failure(&mut self, reason: &'static str) {
        *self.auth_failures.entry(reason).or_default() += 1;
    }
}

/// Limit of histories kept for clusters with no connected nodes.
const DISCONNECTED_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{NodeId, Trigger};
    use crate::report::Moment;
    use crate::vote::{Finding, Members};

    fn decide(server: &mut ServerHistory, history: &mut ClusterHistory) {
        let entry = Entry {
            trigger: (Trigger::Membership, NodeId(1)),
            members: &Members::new(),
            finding: &Finding::Nobody,
            reply: None,
            told: &[],
        };
        server.record_decision(history, &entry);
    }

    fn numbers(history: &ClusterHistory) -> Vec<u64> {
        let decisions = history.decisions.decisions(&|_| Moment(0));
        decisions.map(|kept| kept.sequence).collect()
    }

    #[test]
    fn drops_oldest_decisions() {
        for (depth, kept) in [(3, vec![3, 4, 5]), (0, vec![])] {
            let mut server = ServerHistory::new(depth);
            let mut history = ClusterHistory::default();
            for _ in 0..5 {
                decide(&mut server, &mut history);
            }
            assert_eq!(numbers(&history), kept);
        }
    }

    #[test]
    fn drops_longest_disconnected_cluster() {
        let mut server = ServerHistory::new(3);
        let name = |number: usize| ClusterName::new(number.to_string());
        for number in 0..DISCONNECTED_MAX {
            server.keep(name(number), ClusterHistory::default());
        }
        assert!(server.disconnected(&name(0)).is_some());
        server.keep("last".into(), ClusterHistory::default());
        assert!(server.disconnected(&name(0)).is_none());
        assert!(server.disconnected(&name(1)).is_some());
    }

    #[test]
    fn reconnected_cluster_keeps_its_history() {
        let mut server = ServerHistory::new(3);
        let mut history = server.take(&"a".into());
        decide(&mut server, &mut history);
        server.keep("a".into(), history);
        assert!(numbers(&server.take(&"b".into())).is_empty());
        assert_eq!(numbers(&server.take(&"a".into())), [1]);
        assert!(server.disconnected(&"a".into()).is_none());
    }

    #[test]
    fn counts_disconnects_by_reason() {
        let mut history = ClusterHistory::default();
        for reason in ["silent", "closed", "silent"] {
            history.count_disconnect(reason);
        }
        assert_eq!(
            history.counts().disconnects,
            [("closed".to_owned(), 1), ("silent".to_owned(), 2)].into()
        );
    }
}
