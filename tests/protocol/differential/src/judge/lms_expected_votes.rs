use super::accepted_state::{AcceptedState, ClusterEvent, Member, Trigger};
use super::c_votes::CVotes;
use super::ffsplit::Outcome;
use super::last_man::{LmsRules, omits_itself};
use super::votes::Vote;
use crate::trace::Slot;
use crate::trace::numbers::algo;
use std::collections::{BTreeMap, BTreeSet};

/// Rows of `tests/differences.md` with the rules of lms and 2nodelms. The model of the C server has
/// them all.
pub(super) const OTHER_RULES: &str = "Q24, Q25, Q26, Q27, Q28, Q29, Q30, Q31, Q32, Q33, V4";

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
    theirs: CVotes,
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
        if !matches!(algorithm, algo::TWO_NODE_LMS | algo::LMS) {
            return;
        }
        let case = self
            .cases
            .entry(cluster.clone())
            .or_insert_with(|| Case::new(algorithm == algo::TWO_NODE_LMS));
        case.handle_event(event, &after);
        case.rules.record_lists(&after);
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

    /// Returns the nodes whose vote differs from the model of the C server.
    #[must_use]
    pub fn model_mismatches(
        &self,
        state: &AcceptedState,
        votes: &BTreeMap<Slot, Vote>,
        cluster: &[u8],
    ) -> Vec<u32> {
        let Some(case) = self.cases.get(cluster) else {
            return Vec::new();
        };
        nodes_that(state, cluster, |slot, member| {
            votes.get(slot).copied().unwrap_or(Vote::Nothing) != case.theirs.vote(member.node)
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
        match case.winners {
            Some(_) => OTHER_RULES,
            None => "Q62",
        }
    }
}

impl Case {
    fn new(two_nodes: bool) -> Self {
        Self {
            two_nodes,
            rules: LmsRules::default(),
            winners: None,
            notified: BTreeSet::new(),
            is_withheld: false,
            theirs: CVotes::new(),
        }
    }

    fn handle_event(&mut self, event: &ClusterEvent, after: &[Member]) {
        self.theirs.handle_event(event, after);
        match event.trigger {
            Trigger::Config { .. } | Trigger::Quorum | Trigger::Question => return,
            Trigger::Membership | Trigger::Heuristics => {}
            Trigger::Left => self.rules.leave(event.node),
        }
        let gone = event.before.as_ref();
        let apart = after
            .iter()
            .all(|member| !gone.membership.contains(&member.node));
        self.is_withheld |= event.trigger == Trigger::Left && self.two_nodes && apart;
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
