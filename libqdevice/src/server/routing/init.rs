//! The way of INIT through the parts: the admission of a client to its cluster.

use super::Parts;
use crate::base::{ClusterName, TlsSupport};
use crate::server::admission::{Situation, decide};
use crate::server::cluster::{Candidate, Cluster, lists_option, lists_relay, server_id_for};
use crate::server::clusters::ClusterId;
use crate::server::connections::Connection;
use crate::server::context::Turn;
use crate::server::{Cause, Notice, PeerId, Refusal, admission};
use crate::vote::guard::ConnectionEnd;
use crate::wire::{Init, Message, OptType, Relay, ReplyErrorCode};

impl Parts {
    /// Handles INIT: the client requests admission.
    ///
    /// Sends an INIT reply with the server's capabilities, and a rejected client stays connected.
    /// Only a client that would not understand the error code is disconnected instead.
    pub(super) fn on_init(&mut self, id: PeerId, request: &Init, turn: &mut Turn<'_>) {
        let is_anonymous = self
            .connections
            .get(id)
            .and_then(Connection::requested_cluster)
            .is_some_and(|name| self.registry.is_anonymous(name, turn.config));
        let server_id = server_id_for(request, turn.config, is_anonymous);
        let mut result = self.admit(id, request, server_id, turn);
        // This refusal comes last: the request is valid otherwise.
        if result == Err(Refusal::DuplicateNodeId) {
            match self.holder_of_node_id(id, request, turn) {
                Some(Holder::SameProcess(old)) => {
                    self.expect_merge_after_silence(turn.now, old);
                    turn.close(old);
                    self.on_connection_end(old, ConnectionEnd::Broken, turn);
                    result = self.admit(id, request, server_id, turn);
                }
                Some(Holder::OtherProcess(old)) => self.probe(old, turn),
                None => {}
            }
        }
        if let (Err(refusal), Some(client)) = (result, self.client(id)) {
            if !refusal.code().is_upstream() && request.profile.is_none() {
                return self.disconnect(id, Cause::Excluded(refusal), turn);
            }
            // A tool asks in this way for the number of this process.
            let is_test = request.node.is_none() && lists_relay(request);
            // A node finds out in this way that two names lead to this server.
            let cluster = client
                .cluster
                .as_ref()
                .and_then(|name| self.clusters.named(name));
            let is_second_name = refusal == Refusal::DuplicateNodeId
                && cluster.is_some_and(|cluster| cluster.relay().is_second_name(request));
            turn.tell(if is_test || is_second_name {
                Notice::Tested(client)
            } else {
                Notice::Refused(client, refusal)
            });
        }
        let reply = admission::init_reply(request, result, server_id, turn.config);
        turn.send(id, Message::InitReply(reply));
        if let (Ok(()), Some((cluster, node))) = (result, self.cluster_of(id)) {
            let identity = turn.config.identity_for(is_anonymous);
            cluster.relay().introduce(node, identity, turn);
        }
    }

    fn admit(
        &mut self,
        id: PeerId,
        request: &Init,
        server_id: Option<u64>,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refusal> {
        let (name, candidate) =
            admission::check_init(id, request, server_id, &mut self.connections, turn)?;
        let cluster = self
            .add_to_cluster(&name, &candidate, turn)
            .inspect_err(|refusal| self.note_copy(&name, &candidate, *refusal, turn))?;
        if let Some(connection) = self.connections.get_mut(id) {
            connection.on_admitted(cluster, candidate.node);
        }
        if turn.config.waits_for_lost_nodes() && lists_option(request, OptType::Lease) {
            self.connections.on_lease(id);
        }
        if let Some(client) = self.client(id) {
            self.admission
                .warn_if_unprotected(&name, client, candidate.protection, turn);
        }
        Ok(())
    }

    fn add_to_cluster(
        &mut self,
        name: &ClusterName,
        candidate: &Candidate<'_>,
        turn: &mut Turn<'_>,
    ) -> Result<ClusterId, Refusal> {
        let connected = self.clusters.named(name);
        let situation = Situation {
            now: turn.now,
            config: turn.config,
            entry: self.registry.entry(name),
            cluster: connected,
            guard: connected.map(Cluster::guard).or(self.guards.closed(name)),
            unknown_votes: self.guards.unknown_votes(),
        };
        let standing = match decide(situation.evidence(candidate)) {
            Ok(standing) => standing,
            Err(refusal) => {
                if refusal.code() == ReplyErrorCode::OtherAddresses {
                    // If the C server would refuse the client too, its reason is more precise.
                    connected.map_or(Ok(()), |cluster| cluster.check(candidate))?;
                    self.registry.on_challenged(name, turn.now);
                }
                return Err(refusal);
            }
        };
        let displaced = situation.displaced_by(candidate, standing);
        let foreign_grants = situation.foreign_grants(candidate, standing, &displaced);
        let is_other_process = situation.is_other_process(candidate);
        for (node, reason) in displaced {
            self.registry.on_displaced(name, node);
            if let Some(peer) = self.clusters.named(name).and_then(|it| it.peer_of(node)) {
                self.disconnect(peer, Cause::Excluded(reason), turn);
            }
        }
        self.close_disconnected(turn);

        let id = self
            .clusters
            .admit(name, candidate, &mut self.guards, turn)?;
        self.clusters.change(id, |cluster| {
            for node in foreign_grants {
                cluster.disown_grant(node);
            }
            if is_other_process {
                cluster.on_other_process(candidate.node);
            }
            let change = self.registry.on_admitted(cluster, candidate, turn.config);
            if let Some((client, addresses)) = cluster.client(candidate.node).zip(change) {
                turn.tell(Notice::AddressesChanged(client, addresses));
            }
        });
        Ok(id)
    }

    /// Records a client for the reports if its refusal suggests that a copy of the cluster exists.
    fn note_copy(
        &mut self,
        name: &ClusterName,
        client: &Candidate<'_>,
        refusal: Refusal,
        turn: &Turn<'_>,
    ) {
        let Some(id) = self.clusters.id_of(name) else {
            return;
        };
        self.clusters.change(id, |cluster| {
            let is_duplicate = refusal == Refusal::DuplicateNodeId
                && !cluster.relay().has_process(client.node, client.init);
            let has_other_addresses = refusal.code() == ReplyErrorCode::OtherAddresses;
            let rivals = cluster
                .sessions()
                .filter(|(node, _)| has_other_addresses || is_duplicate && *node == client.node)
                .filter_map(|(_, session)| self.connections.get(session.peer()));
            if let Some(heard_at) = rivals.map(|it| it.contact().last_heard).max() {
                cluster.copies_mut().on_refused(turn.now, client, heard_at);
            }
        });
    }

    /// Sends the server's identity to a cluster that met it with `-s off`, once TLS is on and all
    /// nodes are present to agree on that identity. A restored backup then has the same one.
    pub(super) fn reveal_identity(&mut self, cluster: ClusterId, turn: &mut Turn<'_>) {
        let (Some(cluster), Some(identity)) = (self.clusters.get(cluster), turn.config.identity)
        else {
            return;
        };
        if turn.config.tls != TlsSupport::Unsupported
            && self.registry.is_anonymous(cluster.name(), turn.config)
            && cluster.relay().reaches_all()
            && cluster.is_complete()
        {
            self.registry.on_identity_sent(cluster.name());
            for (peer, message) in cluster.relay().identity_messages(identity) {
                turn.send(peer, message);
            }
        }
    }

    /// Returns the other connection that has the node id which the client `id` asks for.
    fn holder_of_node_id(&self, id: PeerId, request: &Init, turn: &Turn<'_>) -> Option<Holder> {
        let connection = self.connections.get(id)?;
        let cluster = self.clusters.named(connection.requested_cluster()?)?;
        let node = request.node?;
        let old = cluster.peer_of(node)?;
        let protection = connection.protection(turn.config);
        Some(if cluster.is_return_of_node(node, request, protection) {
            Holder::SameProcess(old)
        } else {
            Holder::OtherProcess(old)
        })
    }

    /// Writes to the connection of a silent node, once.
    ///
    /// If the node has rebooted, its kernel answers with a reset. A running node ignores the
    /// message. The protocol has no such message for a C node.
    fn probe(&mut self, id: PeerId, turn: &mut Turn<'_>) {
        if !self.supports_relay(id) {
            return;
        }
        if let Some(connection) = self.connections.get_mut(id) {
            if connection.has_missed_echo(turn.now) && !connection.is_probed() {
                connection.on_probed();
                turn.send(id, Message::Relay(Relay::default()));
            }
        }
    }
}

/// Connection that already has the node id of a new client.
enum Holder {
    /// The client has left that connection, and the new one replaces it.
    SameProcess(PeerId),
    /// The client is a duplicate, unless its node has rebooted.
    OtherProcess(PeerId),
}
