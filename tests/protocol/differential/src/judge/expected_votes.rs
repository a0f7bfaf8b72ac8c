use super::accepted_state::{AcceptedState, ClusterEvent, Trigger};
use super::ffsplit::{ClusterState, Outcome, Quirk};
use super::node_lists::NodeLists;
use super::votes::Vote;
use crate::trace::Slot;
use crate::trace::numbers::algo;
use std::collections::{BTreeMap, BTreeSet};

/// Rules that determine the expected votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rules {
    /// Correct rules, as in our server.
    Correct,
    /// Rules of the C server, including its errors.
    Theirs,
}

/// Expected decisions of one server for all ffsplit clusters.
#[derive(Debug)]
pub struct ExpectedVotes {
    rules: Rules,
    cases: BTreeMap<Vec<u8>, Case>,
}

/// Decisions of one cluster.
#[derive(Debug, Clone, Default)]
struct Case {
    /// Nodes that won the last decision.
    active: BTreeSet<u32>,
    lists: NodeLists,
    /// Known differences of the C server that changed the last decision.
    active_differences: BTreeSet<&'static str>,
    /// Known differences of the C server that have changed a decision since the last check.
    differences: BTreeSet<&'static str>,
    /// Last decision. `None` while the nodes do not agree.
    decision: Option<Outcome>,
    /// Nodes connected at the last decision. Nodes that connected later have no vote yet.
    notified: BTreeSet<u32>,
    /// Number of decisions.
    count: u64,
    /// Whether the C server postpones a decision that it could already make. [Q21 in
    /// tests/differences.md]
    delayed: bool,
}

impl ExpectedVotes {
    /// Creates an empty record of expected votes.
    #[must_use]
    pub const fn new(rules: Rules) -> Self {
        Self {
            rules,
            cases: BTreeMap::new(),
        }
    }

    /// Returns the rules that determine the expected votes.
    #[must_use]
    pub const fn rules(&self) -> Rules {
        self.rules
    }

    /// Returns the number of decisions in a cluster.
    #[must_use]
    pub fn count(&self, cluster: &[u8]) -> u64 {
        self.cases.get(cluster).map_or(0, |case| case.count)
    }

    /// Whether the C server postpones a decision that it could already make. [Q21 in
    /// tests/differences.md]
    #[must_use]
    pub fn has_delayed(&self, cluster: &[u8]) -> bool {
        self.cases.get(cluster).is_some_and(|case| case.delayed)
    }

    /// Returns the known differences that may explain the current votes of a cluster.
    #[must_use]
    pub fn differences(&self, cluster: &[u8]) -> BTreeSet<&'static str> {
        match self.cases.get(cluster) {
            Some(case) => &case.active_differences | &case.differences,
            None => BTreeSet::new(),
        }
    }

    /// Returns the nodes that won the last decision.
    #[must_use]
    pub fn active(&self, cluster: &[u8]) -> Option<&BTreeSet<u32>> {
        Some(&self.cases.get(cluster)?.active)
    }

    /// Marks all clusters as checked.
    pub fn checked(&mut self) {
        for case in self.cases.values_mut() {
            case.differences.clear();
        }
    }

    /// Updates the decisions after an event. `state` already includes the event.
    pub fn handle_event(&mut self, state: &AcceptedState, event: &ClusterEvent) {
        let members: Vec<_> = state
            .members(&event.cluster)
            .into_iter()
            .map(|(_, member)| member.clone())
            .collect();
        if members.is_empty() {
            self.cases.remove(&event.cluster);
            return;
        }
        if members
            .iter()
            .any(|member| member.algorithm != algo::FFSPLIT)
        {
            return;
        }
        let case = self.cases.entry(event.cluster.clone()).or_default();
        let reporter = members.iter().find(|member| member.node == event.node);
        let complete = reporter.is_some_and(|m| !m.config.is_empty() && !m.membership.is_empty());
        let leaving = match event.trigger {
            Trigger::Left => Some(event.before.as_ref().clone()),
            Trigger::Config { initial: true } if self.rules == Rules::Theirs => {
                case.delayed |= complete;
                case.lists.record(&members, None);
                return;
            }
            Trigger::Config { .. } | Trigger::Membership | Trigger::Heuristics if complete => None,
            Trigger::Config { .. }
            | Trigger::Membership
            | Trigger::Heuristics
            | Trigger::Quorum
            | Trigger::Question => return,
        };
        let reporter = match leaving {
            Some(_) => None,
            None => Some((event.node, event.before.heuristics)),
        };
        case.decide(
            ClusterState {
                barred: case.lists.barred(&members),
                members,
                reporter,
                leaving,
                active: case.active.clone(),
            },
            self.rules,
        );
    }

    /// Returns the nodes that should have ACK once all votes are confirmed. `None` if there is no
    /// decision.
    #[must_use]
    pub fn expects(&self, cluster: &[u8]) -> Option<&BTreeSet<u32>> {
        match self.cases.get(cluster)?.decision.as_ref()? {
            Outcome::Unsettled => None,
            Outcome::Winners(winners) => Some(winners),
        }
    }

    /// Returns the nodes with a wrong vote.
    #[must_use]
    pub fn wrong_votes(
        &self,
        state: &AcceptedState,
        votes: &BTreeMap<Slot, Vote>,
        cluster: &[u8],
    ) -> Vec<u32> {
        let Some(winners) = self.expects(cluster) else {
            return Vec::new();
        };
        let notified = self.cases.get(cluster).map(|case| &case.notified);
        state
            .members(cluster)
            .into_iter()
            .filter(|(_, member)| notified.is_some_and(|notified| notified.contains(&member.node)))
            // A node ignores votes for its old ring after the server rejected the report of a new
            // one.
            .filter(|(slot, member)| state.is_up_to_date(slot, member))
            .filter(|(slot, member)| {
                let holds = votes.get(slot).copied().unwrap_or(Vote::Nothing);
                match (winners.contains(&member.node), holds) {
                    (true, Vote::Ack) | (false, Vote::Nack) => false,
                    // A node that has sent only one of its lists gets "ask later".
                    (_, Vote::Nothing) => {
                        !member.config.is_empty() && !member.membership.is_empty()
                    }
                    (true, Vote::Nack) | (false, Vote::Ack) => true,
                }
            })
            .map(|(_, member)| member.node)
            .collect()
    }
}

impl Case {
    fn decide(&mut self, cluster_state: ClusterState, rules: Rules) {
        let quirks: &[Quirk] = match rules {
            Rules::Correct => &[],
            Rules::Theirs => &Quirk::ALL,
        };
        let outcome = cluster_state.decide(quirks);
        let Outcome::Winners(winners) = &outcome else {
            self.lists.record(&cluster_state.members, None);
            self.decision = None;
            if rules == Rules::Theirs {
                self.active_differences = find_differences(&cluster_state, &outcome);
                self.differences.extend(&self.active_differences);
            }
            return;
        };
        self.lists.record(&cluster_state.members, Some(winners));
        self.delayed = false;
        self.count += 1;
        self.active.clone_from(winners);
        if rules == Rules::Theirs {
            self.active_differences = find_differences(&cluster_state, &outcome);
            self.differences.extend(&self.active_differences);
        }
        self.notified = cluster_state
            .members
            .iter()
            .map(|member| member.node)
            .collect();
        self.decision = Some(outcome);
    }
}

/// Returns the known differences that explain this outcome. Empty if the outcome is correct.
fn find_differences(cluster_state: &ClusterState, outcome: &Outcome) -> BTreeSet<&'static str> {
    if cluster_state.decide(&[]) == *outcome {
        return BTreeSet::new();
    }
    let single = Quirk::ALL
        .into_iter()
        .find(|&quirk| cluster_state.decide(&[quirk]) == *outcome);
    match single {
        Some(quirk) => [quirk.name()].into(),
        None => Quirk::ALL
            .into_iter()
            .filter(|&quirk| {
                let others: Vec<Quirk> = Quirk::ALL.into_iter().filter(|&q| q != quirk).collect();
                cluster_state.decide(&others) != *outcome
            })
            .map(Quirk::name)
            .collect(),
    }
}
