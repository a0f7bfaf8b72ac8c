use super::accepted_state::{AcceptedState, ClusterEvent, Member, Trigger};
use super::c_lms::{CorrectedRule, LmsModel, ModelEvent};
use super::ffsplit::Outcome;
use super::last_man::{LmsRules, omits_itself};
use super::votes::Vote;
use crate::trace::Slot;
use std::collections::{BTreeMap, BTreeSet};

/// Correct votes and votes of the C server, for all lms and 2nodelms clusters.
#[derive(Debug, Default)]
pub struct LmsExpectedVotes {
    cases: BTreeMap<Vec<u8>, Case>,
}

/// Decisions of one cluster.
#[derive(Debug)]
struct Case {
    two_nodes: bool,
    rules: LmsRules,
    /// Nodes that should have ACK once all votes are confirmed. `None` while the nodes do not
    /// agree.
    winners: Option<BTreeSet<u32>>,
    /// Nodes connected at the last decision. Nodes that connected later have no vote yet.
    notified: BTreeSet<u32>,
    /// Whether a node of a 2nodelms cluster has disconnected during a partition.
    ///
    /// If the node had the vote, our server withholds the vote from the other node. The expected
    /// votes are then unknown, and `winners` is `None`.
    is_withheld: bool,
    /// An exact model of the C server, followed by models that each correct one of its rules.
    models: Vec<LmsModel>,
}

impl LmsExpectedVotes {
    /// Updates the decisions after an event. `state` already includes the event.
    pub fn handle_event(&mut self, state: &AcceptedState, event: &ClusterEvent) {
        let cluster = &event.cluster;
        let after: Vec<Member> = state
            .members(cluster)
            .into_iter()
            .map(|(_, member)| member.clone())
            .collect();
        let Some(algorithm) = after.first().map(|member| member.algorithm) else {
            self.cases.remove(cluster);
            return;
        };
        if !matches!(algorithm, 2 | 3) {
            return;
        }
        let case = self
            .cases
            .entry(cluster.clone())
            .or_insert_with(|| Case::new(algorithm == 2));
        case.handle_event(event, &after);
    }

    /// Returns the nodes that should have ACK once all votes are confirmed. `None` if there is no
    /// decision.
    #[must_use]
    pub fn expects(&self, cluster: &[u8]) -> Option<&BTreeSet<u32>> {
        self.cases.get(cluster)?.winners.as_ref()
    }

    /// Returns the nodes with a wrong vote.
    #[must_use]
    pub fn wrong_votes(
        &self,
        state: &AcceptedState,
        votes: &BTreeMap<Slot, Vote>,
        cluster: &[u8],
    ) -> Vec<u32> {
        let Some(case) = self.cases.get(cluster) else {
            return Vec::new();
        };
        let Some(winners) = &case.winners else {
            return Vec::new();
        };
        let wrong = |slot: &Slot, member: &Member| {
            let holds = votes.get(slot).copied().unwrap_or(Vote::Nothing);
            let right = if winners.contains(&member.node) {
                Vote::Ack
            } else {
                Vote::Nack
            };
            // A node without a membership has not received a vote.
            let silent = holds == Vote::Nothing && member.membership.is_empty();
            case.notified.contains(&member.node) && holds != right && !silent
        };
        nodes_that(state, cluster, wrong)
    }

    /// Returns the nodes whose vote differs from the exact model of the C server.
    #[must_use]
    pub fn model_mismatches(
        &self,
        state: &AcceptedState,
        votes: &BTreeMap<Slot, Vote>,
        cluster: &[u8],
    ) -> Vec<u32> {
        let Some(model) = self.cases.get(cluster).and_then(|case| case.models.first()) else {
            return Vec::new();
        };
        nodes_that(state, cluster, |slot, member| {
            votes.get(slot).copied().unwrap_or(Vote::Nothing) != model.vote(member.node)
        })
    }

    /// Returns the known difference that explains why the votes of the C server differ from ours.
    #[must_use]
    pub fn explain(&self, state: &AcceptedState, cluster: &[u8]) -> &'static str {
        let Some(case) = self.cases.get(cluster) else {
            return "nothing";
        };
        if state
            .members(cluster)
            .iter()
            .any(|(_, member)| omits_itself(member))
        {
            return "Q34";
        }
        let Some(winners) = &case.winners else {
            return "Q62";
        };
        let right = |model: &&LmsModel| {
            case.notified.iter().all(|&node| {
                let holds = model.vote(node);
                (holds == Vote::Ack) == winners.contains(&node)
            })
        };
        let corrected = case
            .models
            .iter()
            .skip(1)
            .find(right)
            .and_then(LmsModel::corrected)
            .unwrap_or(CorrectedRule::Everybody);
        let nobody = case
            .notified
            .iter()
            .all(|&node| case.models[0].vote(node) != Vote::Ack);
        if corrected == CorrectedRule::Everybody && case.two_nodes && nobody {
            return "Q32";
        }
        corrected.name(case.two_nodes)
    }
}

impl Case {
    fn new(two_nodes: bool) -> Self {
        let corrected = CorrectedRule::ALL.into_iter().map(Some);
        let models = [None].into_iter().chain(corrected);
        Self {
            two_nodes,
            rules: LmsRules::default(),
            winners: None,
            notified: BTreeSet::new(),
            is_withheld: false,
            models: models
                .map(|corrected| LmsModel::new(two_nodes, corrected))
                .collect(),
        }
    }

    fn handle_event(&mut self, event: &ClusterEvent, after: &[Member]) {
        let mut before: Vec<Member> = after
            .iter()
            .filter(|member| member.node != event.node)
            .cloned()
            .collect();
        before.push(event.before.as_ref().clone());
        before.sort_by_key(|member| member.node);
        let model_event = match event.trigger {
            Trigger::Config { .. } => return,
            Trigger::Membership => ModelEvent::Membership,
            Trigger::Quorum => ModelEvent::Quorum,
            Trigger::Heuristics => ModelEvent::Heuristics,
            Trigger::Question => ModelEvent::Question,
            Trigger::Left => ModelEvent::Departure,
        };
        for model in &mut self.models {
            model.handle_event(model_event, event.node, &before, after);
        }
        if matches!(model_event, ModelEvent::Quorum | ModelEvent::Question) {
            return;
        }
        if model_event == ModelEvent::Departure {
            self.rules.leave(event.node);
        }
        let gone = event.before.as_ref();
        let apart = after
            .iter()
            .all(|member| !gone.membership.contains(&member.node));
        self.is_withheld |= model_event == ModelEvent::Departure && self.two_nodes && apart;
        self.winners = match self.rules.decide(after) {
            Outcome::Winners(winners) if !self.is_withheld => Some(winners),
            Outcome::Winners(_) | Outcome::Unsettled => None,
        };
        self.notified = after.iter().map(|member| member.node).collect();
    }
}

/// Returns the nodes for which `wrong` returns true.
///
/// Skips a node whose last ring id was rejected, because it ignores votes for its old ring.
fn nodes_that(
    state: &AcceptedState,
    cluster: &[u8],
    wrong: impl Fn(&Slot, &Member) -> bool,
) -> Vec<u32> {
    state
        .members(cluster)
        .into_iter()
        .filter(|(slot, member)| state.is_up_to_date(slot, member) && wrong(slot, member))
        .map(|(_, member)| member.node)
        .collect()
}
