//! The winners of the vote, and the reasons why it had to wait.

use super::entry::between;
use super::incident::{Fact, Ground, Step, Wait};
use libqdevice::base::{NodeId, Vote, VoteReason};
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};

/// The votes of one process.
#[derive(Debug, Default)]
pub(super) struct Votes {
    holders: BTreeSet<NodeId>,
    /// The nodes that wait for a decision, and since when.
    waiting: BTreeMap<NodeId, Moment>,
    /// The partition that the arbiter has chosen, until it has the vote.
    choice: Option<Choice>,
    /// The partition that has got the vote last.
    winners: Vec<NodeId>,
}

#[derive(Debug)]
struct Choice {
    at: Moment,
    nodes: Vec<NodeId>,
    ground: Ground,
    /// The waits before the choice.
    waits: Vec<(Wait, u64)>,
    /// The reason for the wait after it.
    wait: Wait,
    /// When the last node of the partition got the vote, if that was after the choice.
    granted_at: Option<Moment>,
}

impl Votes {
    /// Handles a vote that the arbiter has sent.
    pub(super) fn on_sent(&mut self, node: NodeId, at: Moment, vote: Option<Vote>) {
        self.record(node, at, vote);
        if let Some(choice) = &mut self.choice {
            if choice.nodes.contains(&node) && self.holders.contains(&node) {
                choice.granted_at.get_or_insert(at);
            }
        }
    }

    /// Handles a change of the vote that this node casts. `members` is its partition.
    pub(super) fn on_cast(
        &mut self,
        node: NodeId,
        members: Vec<NodeId>,
        at: Moment,
        vote: Option<Vote>,
        reason: VoteReason,
    ) -> Option<Step> {
        let since = self.waiting.get(&node).copied();
        self.record(node, at, vote);
        if vote == Some(Vote::Ack) {
            let waits = Vec::from_iter(since.and_then(|since| waited(Wait::Decision, since, at)));
            self.grant(at, members, Ground::Rule(reason), waits)
        } else if vote == Some(Vote::Nack) {
            let is_news = !self.winners.is_empty() || reason == VoteReason::ServerDecision;
            self.winners.clear();
            let (nodes, fact) = (vec![node], Fact::Denied(reason));
            is_news.then_some(Step::new(at, nodes, fact))
        } else {
            None
        }
    }

    fn record(&mut self, node: NodeId, at: Moment, vote: Option<Vote>) {
        self.on_disconnect(node);
        if vote == Some(Vote::Ack) {
            self.holders.insert(node);
        } else if vote != Some(Vote::Nack) {
            self.waiting.insert(node, at);
        }
    }

    pub(super) fn on_disconnect(&mut self, node: NodeId) {
        self.holders.remove(&node);
        self.waiting.remove(&node);
    }

    /// Handles a new choice of the arbiter. Returns the steps that end with it.
    pub(super) fn on_choice(
        &mut self,
        at: Moment,
        nodes: Vec<NodeId>,
        ground: Ground,
    ) -> Vec<Step> {
        let mut steps = Vec::from_iter(self.abandon(at));
        if let (Ground::Rule(reason), true) = (&ground, nodes.is_empty()) {
            self.winners.clear();
            steps.push(Step::new(at, nodes, Fact::Denied(*reason)));
            return steps;
        }
        let since = nodes.iter().filter_map(|node| self.waiting.get(node)).min();
        self.choice = Some(Choice {
            at,
            waits: Vec::from_iter(since.and_then(|since| waited(Wait::Reports, *since, at))),
            nodes,
            ground,
            wait: Wait::Withdrawal,
            granted_at: None,
        });
        steps
    }

    pub(super) const fn on_withheld(&mut self, holder: NodeId) {
        if let Some(choice) = &mut self.choice {
            choice.wait = Wait::Expiry(holder);
        }
    }

    /// Returns the step of a choice whose nodes have got the vote before this time.
    pub(super) fn settle(&mut self, now: Moment) -> Option<Step> {
        let choice = self.choice.take_if(|choice| {
            // The arbiter sends no new vote to a node that keeps it. Right after the choice, the
            // event that takes the old vote away may still follow.
            let has_kept = between(choice.at, now) >= SHORTEST_WAIT_MS
                && choice.nodes.iter().any(|node| self.holders.contains(node));
            choice.granted_at.is_some() || has_kept
        })?;
        let (at, mut waits) = (choice.granted_at.unwrap_or(choice.at), choice.waits);
        waits.extend(waited(choice.wait, choice.at, at));
        self.grant(at, choice.nodes, choice.ground, waits)
    }

    /// Ends the wait of the chosen partition without the vote.
    fn abandon(&mut self, at: Moment) -> Option<Step> {
        let choice = self.choice.take()?;
        let wait = waited(choice.wait, choice.at, at)?;
        // The account has this wait now, so the next choice must not count it again.
        for since in self.waiting.values_mut() {
            *since = at;
        }
        let fact = Fact::NotGranted(vec![wait]);
        Some(Step::new(choice.at, choice.nodes, fact))
    }

    /// Returns the step for a vote, unless the same nodes have merely kept it.
    fn grant(
        &mut self,
        at: Moment,
        nodes: Vec<NodeId>,
        ground: Ground,
        waits: Vec<(Wait, u64)>,
    ) -> Option<Step> {
        let is_news = self.winners != nodes || !waits.is_empty();
        self.winners.clone_from(&nodes);
        let fact = Fact::Granted(ground, waits);
        is_news.then_some(Step::new(at, nodes, fact))
    }
}

/// Returns a wait with its duration. `None` if it is too short to be worth mentioning.
fn waited(wait: Wait, since: Moment, until: Moment) -> Option<(Wait, u64)> {
    let millis = between(since, until);
    (millis >= SHORTEST_WAIT_MS).then_some((wait, millis))
}

const SHORTEST_WAIT_MS: u64 = 1_000;
