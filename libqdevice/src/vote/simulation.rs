//! Simulation of a split on a copy of a cluster's vote state, so no real vote changes.

use super::{Announcement, Departure, Finding, Judge, Member, Members, View};
use crate::base::{Heuristics, NodeId, NodeList, RingId, Time, Trigger, Vote};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Time of the simulated decision. All votes of disconnected nodes have expired by then.
const LATER: Time = Time::from_millis(u64::MAX);

/// Simulated copy of a cluster. Its nodes confirm every vote.
#[derive(Debug, Clone)]
pub struct Simulation {
    judge: Judge,
    members: Members,
    finding: Finding,
    /// Latest vote of each node.
    votes: BTreeMap<NodeId, Vote>,
}

impl Simulation {
    /// Creates a copy with this state. `finding` is the latest decision.
    pub const fn new(judge: Judge, members: Members, finding: Finding) -> Self {
        Self {
            judge,
            members,
            finding,
            votes: BTreeMap::new(),
        }
    }

    /// Returns the latest decision.
    pub const fn finding(&self) -> &Finding {
        &self.finding
    }

    /// Returns the connected nodes and the latest vote of each.
    pub fn votes(&self) -> impl Iterator<Item = (NodeId, Option<Vote>)> {
        self.members
            .keys()
            .map(|node| (*node, self.votes.get(node).copied()))
    }

    /// Removes all nodes that are not `present`. The remaining nodes then report their new
    /// memberships.
    pub fn split(&mut self, parts: &[BTreeSet<NodeId>], present: &BTreeSet<NodeId>) {
        let newest_ring = self
            .members
            .values()
            .map(|member| member.ring.seq)
            .max()
            .unwrap_or(0);
        let seq = newest_ring.saturating_add(4);
        // A node that is not connected is assumed to be configured like a connected one.
        let model = self.members.values().next().cloned().unwrap_or_default();
        let known: Vec<NodeId> = self.members.keys().copied().collect();
        for node in known.into_iter().filter(|node| !present.contains(node)) {
            self.leave(node);
        }
        for part in parts {
            let Some(first) = part.first() else { continue };
            let ring = RingId::new(first.0, seq);
            for &node in part.intersection(present) {
                let mut member = match self.members.get(&node) {
                    Some(member) => Member::clone(member),
                    None => Member {
                        heuristics: Heuristics::Undefined,
                        ..Member::clone(&model)
                    },
                };
                member.ring = ring;
                member.membership = part.iter().copied().collect::<NodeList>().into();
                self.report(node, member);
            }
        }
    }

    fn leave(&mut self, node: NodeId) {
        let verdict = self.judge.leave(
            LATER,
            View::without(&self.members, node),
            Departure::Withdrawn,
        );
        self.members.remove(&node);
        self.votes.remove(&node);
        self.record_finding(verdict.finding);
        self.confirm(verdict.announce);
    }

    fn report(&mut self, node: NodeId, member: Member) {
        let view = View::with(&self.members, node, &member);
        // A node that is in its own membership is not rejected.
        let Ok(verdict) = self.judge.judge(LATER, Trigger::Membership, view) else {
            return;
        };
        self.members.insert(node, Box::new(member));
        self.votes.insert(node, verdict.reply);
        self.record_finding(verdict.finding);
        self.confirm(verdict.announce);
    }

    fn record_finding(&mut self, finding: Finding) {
        if finding != Finding::NotJudged {
            self.finding = finding;
        }
    }

    /// Confirms the `announced` votes, and all further votes that result from the confirmations.
    fn confirm(&mut self, announced: Vec<Announcement>) {
        let mut due: VecDeque<_> = announced.into();
        while let Some(next) = due.pop_front() {
            self.votes.insert(next.to, next.vote);
            due.extend(self.judge.confirm(LATER, next.to, next.seq, &self.members));
        }
    }
}
