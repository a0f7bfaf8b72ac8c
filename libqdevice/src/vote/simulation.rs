//! Simulation of a split on a copy of a cluster's vote state, so no real vote changes.

use super::guard::{Ballot, ClientKind, ConnectionEnd, Contact, Farewell, Guard, Mode};
use super::{Finding, Judge, Member, Members, View};
use crate::base::{Heuristics, Millis, NodeId, NodeList, RingId, Time, Trigger, Vote};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Time of the simulated decision. All votes of disconnected nodes have expired by then.
const LATER: Time = Time::from_millis(u64::MAX);

/// Heartbeat and last message of every node. They have no effect, because simulated nodes leave
/// with a goodbye.
const CONTACT: Contact = Contact {
    heartbeat: Millis(0),
    last_heard: LATER,
};

/// Simulated copy of a cluster. Its nodes confirm every vote.
#[derive(Debug, Clone)]
pub struct Simulation {
    judge: Judge,
    guard: Guard,
    members: Members,
    finding: Finding,
    /// Latest vote of each node.
    votes: BTreeMap<NodeId, Vote>,
}

impl Simulation {
    /// Creates a cluster whose `members` have just connected.
    pub fn new(judge: Judge, members: Members) -> Self {
        let mut guard = Guard::new(Mode::Safe);
        for &node in members.keys() {
            guard.on_connect(node, ClientKind::Leased, CONTACT.heartbeat);
        }
        Self::copy_of(judge, guard, members, Finding::NotJudged)
    }

    /// Creates a copy of a real cluster. `finding` is its latest decision.
    pub const fn copy_of(judge: Judge, guard: Guard, members: Members, finding: Finding) -> Self {
        Self {
            judge,
            guard,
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
                member.silent_after = None;
                member.membership = part.iter().copied().collect::<NodeList>().into();
                self.report(node, member);
            }
        }
    }

    fn leave(&mut self, node: NodeId) {
        if let Some(expiry) = self.guard.expiry_mut(node) {
            expiry.on_farewell(Farewell::Goodbye);
        }
        self.guard
            .on_disconnect(LATER, node, ConnectionEnd::Closed, CONTACT, None);
        self.judge.forget(node);
        self.members.remove(&node);
        self.votes.remove(&node);
        let mut ballots = Vec::new();
        let view = View::of(&self.members, node);
        let verdict = self
            .judge
            .decide(&mut self.guard.access(LATER, view, &mut ballots));
        self.record_finding(verdict.finding);
        self.confirm(ballots);
    }

    fn report(&mut self, node: NodeId, member: Member) {
        if !self.members.contains_key(&node) {
            self.guard
                .on_connect(node, ClientKind::Leased, CONTACT.heartbeat);
        }
        let mut ballots = Vec::new();
        let view = View::with(&self.members, node, &member);
        let mut access = self.guard.access(LATER, view, &mut ballots);
        // A node that is in its own membership is not rejected.
        let Ok(verdict) = self.judge.judge(Trigger::Membership, &mut access) else {
            return;
        };
        self.members.insert(node, Box::new(member));
        self.votes.insert(node, verdict.reply);
        self.record_finding(verdict.finding);
        self.confirm(ballots);
    }

    fn record_finding(&mut self, finding: Finding) {
        if finding != Finding::NotJudged {
            self.finding = finding;
        }
    }

    /// Confirms the `pushed` votes, and all further votes that result from the confirmations.
    fn confirm(&mut self, pushed: Vec<Ballot>) {
        let mut due = VecDeque::from(pushed);
        while let Some(ballot) = due.pop_front() {
            self.votes.insert(ballot.to(), ballot.vote());
            if self.guard.on_confirmation(ballot.to(), ballot.seq()) {
                let mut ballots = Vec::new();
                let view = View::of(&self.members, ballot.to());
                self.judge
                    .on_confirmation(&mut self.guard.access(LATER, view, &mut ballots));
                due.extend(ballots);
            }
        }
    }
}
