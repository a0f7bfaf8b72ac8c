//! The guard of one server, with the facts that a server gives it.

use super::link::{ToNode, ToServer};
use super::step::{HEARTBEAT, Setup, node_id};
use libqdevice::base::{
    Change, ClusterName, Handover, NodeId, NodeList, RingId, Time, Vote, vote_times,
};
use libqdevice::vote::guard::{
    Access, Ballot, ClientKind, ConnectionEnd, Contact, FirstNode, Grant, Guard, GuardStore, Saved,
    SavedCluster,
};
use libqdevice::vote::{Member, Members, View};
use std::collections::{BTreeMap, BTreeSet};

const IDENTITY: u64 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Server {
    store: GuardStore,
    /// `None` while no node is connected.
    guard: Option<Guard>,
    members: Members,
    contacts: BTreeMap<NodeId, Contact>,
    /// Time of the last crash.
    crashed_at: Option<Time>,
}

fn name() -> ClusterName {
    "cluster".into()
}

impl Server {
    /// Creates a server that has no predecessor.
    pub(super) const fn new() -> Self {
        Self {
            store: GuardStore::new(Handover::Safe, vote_times::LONGEST),
            guard: None,
            members: Members::new(),
            contacts: BTreeMap::new(),
            crashed_at: None,
        }
    }

    /// Starts the next process. After a crash, nothing is saved.
    pub(super) fn replace(&mut self, now: Time, saved: Option<Saved>) {
        *self = Self {
            crashed_at: saved.as_ref().map_or(Some(now), |_| self.crashed_at),
            ..Self::new()
        };
        self.store.restore(now, IDENTITY, saved);
    }

    /// Whether nodes may still have grants from before a crash.
    pub(super) fn is_recovering(&self, now: Time) -> bool {
        let length = vote_times::after_restart(HEARTBEAT);
        self.crashed_at.is_some_and(|at| now < at.after(length))
    }

    pub(super) fn save(&self, now: Time) -> Saved {
        let open = self.guard.iter().filter_map(|guard| {
            SavedCluster::of(now, &name(), guard, &BTreeSet::new(), |node| {
                self.contacts.get(&node).copied()
            })
        });
        self.store.save(now, IDENTITY, open)
    }

    pub(super) fn is_connected(&self, node: NodeId) -> bool {
        self.contacts.contains_key(&node)
    }

    /// Returns the ring that a node has reported last.
    pub(super) fn ring_of(&self, node: NodeId) -> Option<Grant> {
        let member = self.members.get(&node)?;
        let grant = Grant {
            ring: member.ring,
            nodes: member.membership.ids().clone(),
        };
        (!grant.is_unknown()).then_some(grant)
    }

    pub(super) fn connect(&mut self, now: Time, node: NodeId, ring: RingId, setup: Setup) {
        self.disconnect(now, node, ConnectionEnd::Broken);
        let first = FirstNode {
            algorithm: setup.voting.algorithm(),
            heartbeat: HEARTBEAT,
            all_have_leases: true,
        };
        self.guard
            .get_or_insert_with(|| self.store.open(now, &name(), first).0)
            .on_connect(node, ClientKind::Leased, HEARTBEAT);
        let member = Member {
            config: (0..setup.nodes).map(node_id).collect::<NodeList>().into(),
            ring,
            ..Member::default()
        };
        self.members.insert(node, Box::new(member));
        let contact = Contact {
            heartbeat: HEARTBEAT,
            last_heard: now,
        };
        self.contacts.insert(node, contact);
    }

    pub(super) fn disconnect(&mut self, now: Time, node: NodeId, end: ConnectionEnd) {
        let (Some(guard), Some(member), Some(contact)) = (
            &mut self.guard,
            self.members.remove(&node),
            self.contacts.remove(&node),
        ) else {
            return;
        };
        guard.on_disconnect(now, node, end, contact, member.quorate);
        if let Some(guard) = self.guard.take_if(|_| self.members.is_empty()) {
            self.store.close(now, name(), guard, BTreeSet::new());
        }
    }

    /// Tells the guard what a node has sent. Returns the reply, unless it needs a vote.
    pub(super) fn receive(&mut self, now: Time, node: NodeId, message: ToServer) -> Option<ToNode> {
        let guard = self.guard.as_mut()?;
        let member = self.members.get_mut(&node)?;
        let contact = self.contacts.get_mut(&node)?;
        let expiry = guard.expiry_mut(node)?;
        contact.last_heard = now;
        match message {
            ToServer::Ring {
                ring,
                nodes,
                ring_time,
                has_kept_vote,
            } => {
                expiry.on_ring(nodes.ids().count(), ring_time);
                member.ring = ring;
                member.membership = nodes.into();
                if has_kept_vote {
                    guard.on_kept_vote(now, node, member);
                }
            }
            ToServer::Quorum {
                quorate,
                keeps_vote,
            } => {
                member.quorate = Some(quorate);
                expiry.set_keeps_vote(keeps_vote);
            }
            ToServer::Echo(seq) => return Some(ToNode::Echo(seq)),
            ToServer::Heartbeat(seq, new) => {
                let old = std::mem::replace(&mut contact.heartbeat, new);
                expiry.on_heartbeat_change(now, Change { old, new });
                return Some(ToNode::Heartbeat(seq));
            }
            ToServer::Confirmation(seq) => {
                guard.on_confirmation(node, seq);
            }
            ToServer::Farewell(farewell) => expiry.on_farewell(farewell),
        }
        None
    }

    /// Makes a call of the policy. Returns the votes to push.
    pub(super) fn act(&mut self, now: Time, policy: impl FnOnce(&mut Access<'_>)) -> Vec<Ballot> {
        let mut ballots = Vec::new();
        if let Some(guard) = &mut self.guard {
            let view = View::of(&self.members, NodeId(0));
            policy(&mut guard.access(now, view, &mut ballots));
        }
        ballots
    }

    /// Returns the reply to the last report of a node.
    pub(super) fn reply(&self, node: NodeId, wanted: Vote) -> Option<ToNode> {
        let reported = self.ring_of(node)?;
        let ballot = self.guard.as_ref()?.reply(node, 0, reported.ring, wanted);
        Some(ToNode::Reply(ballot.vote(), ballot.ring()))
    }
}
