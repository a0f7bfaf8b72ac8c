//! Tests of the guard without the rest of the server.
#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the path of a method of `Access` has one fixed lifetime"
)]

mod expiry;
mod grants;
mod recovery;
mod store;

use super::{
    Access, ClientKind, ConnectionEnd, Contact, Farewell, FirstNode, Grant, Guard, GuardStore,
    Saved, SavedCluster, Until,
};
use crate::base::{
    Algorithm, ClusterName, Handover, Millis, NodeId, NodeList, Quorate, RingId, Time, Vote,
};
use crate::vote::{Member, Members, View};
use std::collections::BTreeSet;

/// The server waits 12 s for a silent node with this heartbeat, and 15 s after a crash.
const HEARTBEAT: Millis = Millis(8_000);
const LONGEST_HEARTBEAT: Millis = Millis(120_000);
const IDENTITY: u64 = 5;

const FIRST_NODE: FirstNode = FirstNode {
    algorithm: Algorithm::FfSplit,
    heartbeat: HEARTBEAT,
    all_have_leases: true,
};

fn name() -> ClusterName {
    "cluster".into()
}

const fn at(millis: u64) -> Time {
    Time::from_millis(millis)
}

fn ids(nodes: &[u32]) -> BTreeSet<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

/// Returns the ring with this sequence number. Its first node is its representative.
pub(in crate::vote) fn ring(seq: u64, nodes: &[u32]) -> Grant {
    Grant {
        ring: RingId::new(nodes[0], seq),
        nodes: ids(nodes),
    }
}

fn new_store() -> GuardStore {
    GuardStore::new(Handover::Safe, LONGEST_HEARTBEAT)
}

/// Returns the store of a server that has started at time 0 without saved state.
fn crashed_store() -> GuardStore {
    let mut store = new_store();
    store.restore(at(0), IDENTITY, None);
    store
}

/// Guard of a cluster with the nodes 1 to 4, and the reports of the connected ones.
#[derive(Debug, Clone)]
pub(in crate::vote) struct Bench {
    pub(in crate::vote) guard: Guard,
    pub(in crate::vote) now: Time,
    members: Members,
}

impl Bench {
    pub(in crate::vote) fn new() -> Self {
        Self::open(&mut new_store(), 0, FIRST_NODE)
    }

    /// Starts after a crash. Unknown grants expire at 15 s.
    pub(in crate::vote) fn crashed() -> Self {
        Self::open(&mut crashed_store(), 0, FIRST_NODE)
    }

    fn open(store: &mut GuardStore, now: u64, first: FirstNode) -> Self {
        Self {
            guard: store.open(at(now), &name(), first).0,
            now: at(now),
            members: Members::new(),
        }
    }

    /// Connects a node that has reported its configuration only.
    pub(in crate::vote) fn connect(&mut self, node: u32) {
        self.guard
            .on_connect(NodeId(node), ClientKind::Leased, HEARTBEAT);
        let member = Member {
            config: NodeList::of_ids(1..=4).into(),
            ..Member::default()
        };
        self.members.insert(NodeId(node), Box::new(member));
    }

    /// Stores the ring of a node. Connects the node if necessary.
    pub(in crate::vote) fn report(&mut self, node: u32, ring: &Grant) {
        if !self.members.contains_key(&NodeId(node)) {
            self.connect(node);
        }
        let member = self.members.get_mut(&NodeId(node)).unwrap();
        member.ring = ring.ring;
        member.membership = ring.nodes.iter().copied().collect::<NodeList>().into();
    }

    /// Lets every node of a ring report it.
    pub(in crate::vote) fn form(&mut self, ring: &Grant) {
        for node in &ring.nodes {
            self.report(node.0, ring);
        }
    }

    /// Lets a node report a ring in which it has kept the vote. Returns whether the guard accepts
    /// that.
    pub(in crate::vote) fn keep(&mut self, node: u32, ring: &Grant) -> bool {
        self.report(node, ring);
        let member = &self.members[&NodeId(node)];
        self.guard.on_kept_vote(self.now, NodeId(node), member)
    }

    /// Breaks the connection of a node that has just spoken. Returns whether it may still cast the
    /// vote.
    pub(in crate::vote) fn lose(&mut self, node: u32) -> bool {
        self.members.remove(&NodeId(node));
        let contact = Contact {
            heartbeat: HEARTBEAT,
            last_heard: self.now,
        };
        self.guard
            .on_disconnect(self.now, NodeId(node), ConnectionEnd::Broken, contact, None)
    }

    fn leave(&mut self, node: u32, farewell: Farewell) -> bool {
        let expiry = self.guard.expiry_mut(NodeId(node)).unwrap();
        expiry.on_farewell(farewell);
        self.lose(node)
    }

    /// Runs a policy. Returns recipient, sequence number and vote of what it has pushed.
    pub(in crate::vote) fn act(
        &mut self,
        policy: impl FnOnce(&mut Access<'_>),
    ) -> Vec<(u32, u32, Vote)> {
        let mut ballots = Vec::new();
        let view = View::of(&self.members, NodeId(0));
        policy(&mut self.guard.access(self.now, view, &mut ballots));
        ballots
            .iter()
            .map(|ballot| (ballot.to().0, ballot.seq(), ballot.vote()))
            .collect()
    }

    /// Proposes a ring and asks for its ACKs. Returns the nodes that get one.
    pub(in crate::vote) fn grant(&mut self, ring: &Grant) -> Vec<u32> {
        let pushed = self.act(|access| {
            access.propose(Some(ring.clone()));
            access.ack();
        });
        pushed.into_iter().map(|(node, ..)| node).collect()
    }

    /// Pushes a NACK. Returns its sequence number.
    fn nack(&mut self, node: u32) -> u32 {
        let pushed = self.act(|access| access.nack(NodeId(node)));
        assert_eq!(pushed, [(node, pushed[0].1, Vote::Nack)]);
        pushed[0].1
    }

    /// Pushes a NACK, and lets the node confirm it.
    fn withdraw(&mut self, node: u32) {
        let seq = self.nack(node);
        assert!(self.guard.on_confirmation(NodeId(node), seq));
    }

    fn holders(&self) -> Vec<u32> {
        self.guard.holders().map(|(node, _)| node.0).collect()
    }

    /// Proposes a ring. Returns the time in milliseconds until which a disconnected node blocks it.
    fn blocked_until(&mut self, ring: &Grant) -> Option<u64> {
        self.act(|access| access.propose(Some(ring.clone())));
        Some(self.guard.blocking_grant(self.now)?.until.as_millis())
    }

    /// Returns the expiries `moved` and `apart` of a disconnected holder, in milliseconds.
    fn until(&self, node: u32) -> (u64, u64) {
        let until = self.guard.holder(NodeId(node)).unwrap().until.unwrap();
        (until.moved.as_millis(), until.apart.as_millis())
    }
}
