//! One cluster: the sessions and reports of its connected nodes, and the votes that they get. [C:
//! qnetd-cluster.c]

mod announce;
mod candidate;
mod copies;
mod relay;
mod requests;
mod session;

pub(super) use candidate::{Candidate, lists_option, lists_relay, server_id_for};
pub use relay::NoTakeOver;
pub(super) use requests::Request;
pub(super) use session::Session;

use super::context::Turn;
use super::diagnostics::ClusterHistory;
use super::{ClientInfo, Notice, PeerId, Refusal, VoteChange};
use crate::base::{
    Algorithm, ClusterName, Diagnostic, DisconnectReason, Millis, NodeId, NodeNames, Protection,
    TieBreaker, Time, VoteReason, vote_times,
};
use crate::vote::guard::{BlockingGrant, ConnectionEnd, Contact, Guard, GuardStore, SavedCluster};
use crate::vote::{Finding, Judge, Member, Members};
use crate::wire::Init;
use copies::Copies;
use relay::ClusterRelay;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Connected nodes of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Cluster {
    name: ClusterName,
    algorithm: Algorithm,
    tie_breaker: TieBreaker,
    /// Knows who may cast the vote. It gets its facts from here, never from the judge.
    guard: Guard,
    /// Chooses the partition that should have the vote.
    judge: Judge,
    /// Latest reports, by node id.
    members: Members,
    /// Boxed to save memory: a `BTreeMap` reserves space for unused entries.
    sessions: BTreeMap<NodeId, Box<Session>>,
    relay: ClusterRelay,
    /// Disconnected node that currently delays the handover of the vote.
    blocking_grant: Option<BlockingGrant>,
    /// Names of the nodes, connected or not.
    names: NodeNames,
    /// Last decision for a stable membership.
    finding: Finding,
    /// Whether the nodes have disagreed on their membership since that decision.
    is_unsettled: Diagnostic<bool>,
    history: Diagnostic<ClusterHistory>,
    copies: Diagnostic<Copies>,
}

/// The fields of a [`Cluster`] that reports show.
#[derive(Debug, Clone, Copy)]
pub(super) struct Summary<'a> {
    pub(super) algorithm: Algorithm,
    pub(super) tie_breaker: TieBreaker,
    pub(super) members: &'a Members,
    pub(super) names: &'a NodeNames,
    pub(super) finding: &'a Finding,
    pub(super) blocking_grant: Option<BlockingGrant>,
    pub(super) history: &'a ClusterHistory,
}

/// Maximum number of nodes in a cluster, and in a list that a client sends.
///
/// Corosync clusters are much smaller. The cost of a decision grows with the square of this number,
/// and other clusters wait meanwhile.
pub(super) const MAX_NODES: usize = 128;

/// Joining and leaving.
impl Cluster {
    /// Creates a cluster with the settings of its first node. The node itself is not added.
    pub(super) fn new(
        name: ClusterName,
        first: &Candidate<'_>,
        guards: &mut GuardStore,
        turn: &mut Turn<'_>,
    ) -> Self {
        let (guard, active) = guards.open(turn.now, &name, first.as_first_node());
        let history = turn.history.take(&name);
        Self {
            name,
            algorithm: first.algorithm,
            tie_breaker: first.tie_breaker,
            guard,
            judge: Judge::new(first.algorithm, first.tie_breaker, active),
            members: Members::new(),
            sessions: BTreeMap::new(),
            relay: ClusterRelay::default(),
            blocking_grant: None,
            names: NodeNames::default(),
            finding: Finding::NotJudged,
            is_unsettled: Diagnostic::default(),
            history: Diagnostic::new(history),
            copies: Diagnostic::default(),
        }
    }

    /// Checks a new node, in the same order as the C program.
    /// [C: qnetd-client-msg-received.c, `qnetd_client_msg_received_init_check_new_client`]
    pub(super) fn check(&self, candidate: &Candidate<'_>) -> Result<(), Refusal> {
        self.check_rules(candidate)?;
        if self.members.contains_key(&candidate.node) {
            return Err(Refusal::DuplicateNodeId);
        }
        if self.members.len() >= MAX_NODES {
            return Err(Refusal::TooManyNodes);
        }
        Ok(())
    }

    pub(super) fn check_rules(&self, candidate: &Candidate<'_>) -> Result<(), Refusal> {
        if candidate.tie_breaker != self.tie_breaker {
            return Err(Refusal::TieBreakerDiffers);
        }
        if candidate.algorithm != self.algorithm {
            return Err(Refusal::AlgorithmDiffers);
        }
        Ok(())
    }

    /// See [`Guard::disown`].
    pub(super) fn disown_grant(&mut self, node: NodeId) {
        self.guard.disown(node);
    }

    /// See [`Guard::on_other_process`].
    pub(super) fn on_other_process(&mut self, node: NodeId) {
        self.guard.on_other_process(node);
    }

    /// Adds a node that has passed [`check`](Self::check).
    pub(super) fn add(&mut self, candidate: &Candidate<'_>, turn: &mut Turn<'_>) {
        let node = candidate.node;
        let member = Member {
            keep_active_partition: turn.config.settings.keep_active_partition_tie_breaker,
            ring: candidate.ring,
            ..Member::default()
        };
        let session = Session::new(candidate);
        self.guard
            .on_connect(node, candidate.kind(), candidate.heartbeat);
        self.members.insert(node, Box::new(member));
        self.sessions.insert(node, Box::new(session));
        self.relay.add(candidate);
        self.copies.on_admitted(candidate);
        self.learn_names(node, &candidate.init.node_names);

        let Some(client) = self.client(node) else {
            return;
        };
        if self.algorithm == Algorithm::Test {
            turn.tell(Notice::TestAlgorithm(client.clone()));
        }
        turn.tell(Notice::Admitted {
            client,
            algorithm: self.algorithm,
            tie_breaker: self.tie_breaker,
            protection: candidate.protection,
            is_first: self.sessions.len() == 1,
        });
    }

    /// Stores the names that a node has sent. No other node can rename a connected one.
    fn learn_names(&mut self, from: NodeId, names: &NodeNames) {
        for (node, name) in names.iter() {
            let may_name = node == from || !self.members.contains_key(&node);
            let has_room = self.names.get(node).is_some() || self.names.len() < MAX_NODES;
            if may_name && has_room {
                self.names.set(node, name.clone());
            }
        }
    }

    /// Whether an INIT comes from the process of a connected node, on a connection that is
    /// protected at least as well.
    ///
    /// A firewall may have reset the old connection only for the node. The node then needs its vote
    /// back at once. The C server takes it for a duplicate until the timeout. A C node would not
    /// keep its vote anyway.
    pub(super) fn is_return_of_node(
        &self,
        node: NodeId,
        init: &Init,
        protection: Protection,
    ) -> bool {
        // The address does not matter: two clusters of one name may be behind one NAT, and a node
        // may have two networks.
        self.sessions.get(&node).is_some_and(|session| {
            self.relay.is_same_process(node, init) && protection >= session.protection
        })
    }

    /// Records a message of a node with a lease. Without another one by `silent_after`, its
    /// partition loses a tie.
    pub(super) fn on_heard(&mut self, node: NodeId, silent_after: Time) {
        if let Some(member) = self.members.get_mut(&node) {
            member.silent_after = Some(silent_after);
        }
    }

    /// Gives corosync time to merge the ring of a node that has just returned from an outage.
    ///
    /// Only a node with a lease speaks often enough, and keeps its vote long enough, to profit from
    /// that.
    pub(super) fn expect_merge(&mut self, now: Time, node: NodeId, heartbeat: Millis) {
        if let Some(expiry) = self.guard.expiry(node).filter(|expiry| expiry.is_leased()) {
            let ring_time = expiry.ring_time().unwrap_or(Millis(0));
            let until = now.after(vote_times::merge_of_rings(heartbeat, ring_time));
            self.judge.expect_merge(now, &self.guard, node, until);
        }
    }

    /// Removes a disconnected node. Call [`decide`](Self::decide) after the last node that has
    /// disconnected at this time.
    pub(super) fn remove(
        &mut self,
        node: NodeId,
        end: ConnectionEnd,
        contact: Contact,
        reason: DisconnectReason,
        turn: &mut Turn<'_>,
    ) {
        let (Some(client), Some(member), Some(session)) = (
            self.client(node),
            self.members.remove(&node),
            self.sessions.remove(&node),
        ) else {
            return;
        };
        self.relay.remove(node, turn);
        let change = session.shown.votes.current.map(|vote| VoteChange {
            old: Some(vote),
            new: None,
            reason: VoteReason::Disconnected,
            winners: Vec::new(),
        });
        turn.tell(Notice::Left {
            client,
            ring: member.ring,
            change,
            reason,
            is_clean_stop: session.farewells.is_ending && session.farewells.has_withdrawn,
            has_announced_end: session.farewells.is_ending,
            is_last: self.sessions.is_empty(),
        });
        let may_cast = self
            .guard
            .on_disconnect(turn.now, node, end, contact, member.quorate);
        if !may_cast {
            self.judge.forget(node);
        }
    }

    /// Passes on the grants and the history of a cluster whose last node has disconnected.
    pub(super) fn close(mut self, guards: &mut GuardStore, turn: &mut Turn<'_>) {
        let active = self.judge.active().clone();
        guards.close(turn.now, self.name.clone(), self.guard, active);
        turn.history
            .keep(self.name, std::mem::take(&mut *self.history));
    }

    /// Returns the grants to save if the server stops at `now`. `None` if there are none.
    pub(super) fn save(
        &self,
        now: Time,
        contact_of: impl Fn(PeerId) -> Option<Contact>,
    ) -> Option<SavedCluster> {
        SavedCluster::of(now, &self.name, &self.guard, self.judge.active(), |node| {
            contact_of(self.peer_of(node)?)
        })
    }
}

/// Questions of the other parts.
impl Cluster {
    pub(super) const fn name(&self) -> &ClusterName {
        &self.name
    }

    pub(super) const fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub(super) const fn guard(&self) -> &Guard {
        &self.guard
    }

    pub(super) const fn judge(&self) -> &Judge {
        &self.judge
    }

    pub(super) const fn relay(&self) -> &ClusterRelay {
        &self.relay
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = (NodeId, &Session)> {
        self.sessions
            .iter()
            .map(|(&node, session)| (node, session.as_ref()))
    }

    pub(super) fn session(&self, node: NodeId) -> Option<&Session> {
        self.sessions.get(&node).map(Box::as_ref)
    }

    /// Whether a node has shown the cluster's certificate.
    pub(super) fn is_verified(&self) -> bool {
        self.sessions.values().any(|session| session.is_verified())
    }

    /// Whether all configured nodes are connected and in one partition. They then do not need the
    /// vote.
    pub(super) fn is_complete(&self) -> bool {
        self.members.values().all(|member| {
            let configured = member.config.ids();
            !configured.is_empty()
                && configured.is_subset(member.membership.ids())
                && configured
                    .iter()
                    .all(|node| self.members.contains_key(node))
        })
    }

    pub(super) fn peer_of(&self, node: NodeId) -> Option<PeerId> {
        Some(self.sessions.get(&node)?.peer)
    }

    pub(super) fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().map(|(&id, member)| (id, &**member))
    }

    pub(super) fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node).map(Box::as_ref)
    }

    /// Returns the description of a connected node for log and events.
    pub(super) fn client(&self, node: NodeId) -> Option<ClientInfo> {
        Some(ClientInfo {
            address: Arc::clone(&self.sessions.get(&node)?.address),
            cluster: Some(self.name.clone()),
            node: Some(node),
            names: self.names.clone(),
        })
    }

    /// Checks whether an administrator may let this server arbitrate the cluster without its absent
    /// nodes.
    pub(super) fn check_take_over(&self) -> Result<(), NoTakeOver> {
        match self.relay.check_take_over() {
            Err(NoTakeOver::Unnecessary) if self.guard.awaits_nodes() => Ok(()),
            result => result,
        }
    }

    /// Returns what reports show of the cluster.
    pub(super) fn summary(&self) -> Summary<'_> {
        Summary {
            algorithm: self.algorithm,
            tie_breaker: self.tie_breaker,
            members: &self.members,
            names: &self.names,
            finding: &self.finding,
            blocking_grant: self.blocking_grant,
            history: &self.history,
        }
    }

    /// Whether no partition gets the vote, because nodes count another server.
    pub(super) fn awaits_nodes(&self) -> bool {
        self.guard.awaits_nodes() || self.relay.awaits_agreement()
    }

    pub(super) fn copies_mut(&mut self) -> &mut Copies {
        &mut self.copies
    }

    pub(super) fn count_disconnect(&mut self, reason: &'static str) {
        self.history.count_disconnect(reason);
    }
}
