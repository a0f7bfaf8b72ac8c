//! The parts of the server, and the way of each event through them. [C: qnetd-instance.c]

mod init;
mod messages;

use super::admission::Admission;
use super::cluster::Cluster;
use super::clusters::Clusters;
use super::connections::{Connection, Connections};
use super::context::Turn;
use super::registry::Registry;
use super::{Cause, ClientCertificate, ClientInfo, Event, Notice, PeerId, QnetdSettings};
use crate::base::{ClusterName, Fingerprint, NodeId, RingId, Trigger};
use crate::vote::guard::{ConnectionEnd, GuardStore};
use std::collections::{BTreeMap, BTreeSet};

/// All state of the server that decisions depend on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Parts {
    pub(super) admission: Admission,
    pub(super) connections: Connections,
    pub(super) clusters: Clusters,
    pub(super) guards: GuardStore,
    pub(super) registry: Registry,
}

impl Parts {
    pub(super) fn new(settings: &QnetdSettings) -> Self {
        Self {
            admission: Admission::default(),
            connections: Connections::new(settings),
            clusters: Clusters::default(),
            guards: GuardStore::new(settings.vote_handover, settings.heartbeat_interval_max),
            registry: Registry::default(),
        }
    }

    pub(super) fn handle(&mut self, event: Event, turn: &mut Turn<'_>) {
        // First, because an event can recalculate these deadlines.
        self.clusters.handle_timeout(turn);
        match event {
            Event::Accepted { peer, address } => self.on_accepted(peer, &address, turn),
            Event::Received { peer, message } => self.on_received(peer, message, turn),
            Event::TlsUp { peer, identity } => self.on_tls_up(peer, identity, turn),
            Event::TlsFailed { peer, reason } => self.on_tls_failed(peer, reason, turn),
            Event::Revoked(certificates) => self.on_revoked(certificates, turn),
            Event::SendFailed { peer, fault } => {
                self.disconnect(peer, Cause::SendFailed(fault), turn);
            }
            Event::DisconnectRequested { cluster, node } => {
                let cluster = self.clusters.named(&cluster);
                if let Some(peer) = cluster.and_then(|cluster| cluster.peer_of(node)) {
                    self.disconnect(peer, Cause::Asked, turn);
                }
            }
            Event::TakeOver(cluster) => self.on_take_over(cluster, turn),
            Event::Gone { peer } => self.on_closed_by_client(peer, turn),
            Event::Lost { peer } => self.on_connection_end(peer, ConnectionEnd::Broken, turn),
            Event::Shutdown => self.shut_down(turn),
        }
        self.close_disconnected(turn);
    }

    pub(super) fn handle_timeout(&mut self, turn: &mut Turn<'_>) {
        while let Some((id, timeout)) = self.connections.pop_silent(turn.now) {
            self.disconnect(id, Cause::Silent(timeout), turn);
        }
        self.close_disconnected(turn);
        self.clusters.handle_timeout(turn);
    }

    /// Returns the client's description for log and events. `None` if its connection has ended.
    pub(super) fn client(&self, id: PeerId) -> Option<ClientInfo> {
        let connection = self.connections.get(id)?;
        match connection.admitted_as() {
            Some((cluster, node)) => self.clusters.get(cluster)?.client(node),
            None => Some(connection.client_before_admission()),
        }
    }

    /// Returns the cluster of an admitted client, and its node id.
    fn cluster_of(&self, id: PeerId) -> Option<(&Cluster, NodeId)> {
        let (cluster, node) = self.connections.get(id)?.admitted_as()?;
        Some((self.clusters.get(cluster)?, node))
    }

    fn on_accepted(&mut self, id: PeerId, address: &str, turn: &mut Turn<'_>) {
        if self
            .admission
            .check_connection(address, self.connections.len(), turn)
        {
            self.connections.open(id, address, turn);
        } else {
            turn.close(id);
        }
    }

    /// Checks the client's certificate again, because it may have been revoked during the
    /// handshake.
    fn on_tls_up(
        &mut self,
        id: PeerId,
        certificate: Option<ClientCertificate>,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.connections.get_mut(id) else {
            return;
        };
        connection.on_tls_up(certificate);
        if self.admission.is_revoked(connection) {
            self.disconnect(id, Cause::Revoked, turn);
        }
    }

    fn on_tls_failed(&mut self, id: PeerId, reason: String, turn: &mut Turn<'_>) {
        if let Some(client) = self.client(id) {
            turn.history.count_auth_failure("tls-failed");
            self.count_disconnect(id, "tls-failed");
            turn.tell(Notice::TlsFailed(client, reason));
            self.remove([id], ConnectionEnd::Closed, turn);
        }
    }

    /// Replaces the list of revoked certificates, and disconnects the clients that use one.
    fn on_revoked(&mut self, certificates: BTreeSet<Fingerprint>, turn: &mut Turn<'_>) {
        self.admission.set_revoked(certificates);
        let affected: Vec<PeerId> = self
            .connections
            .iter()
            .filter(|(_, connection)| self.admission.is_revoked(connection))
            .map(|(id, _)| id)
            .collect();
        for id in affected {
            self.disconnect(id, Cause::Revoked, turn);
        }
    }

    /// Handles an administrator's word that the earlier server of a cluster no longer runs.
    ///
    /// If the nodes have agreed on other arbiters, they decide. Otherwise the server disconnects
    /// them, because they report everything again when they reconnect.
    fn on_take_over(&mut self, name: ClusterName, turn: &mut Turn<'_>) {
        if let Some(cluster) = self.clusters.named(&name) {
            if cluster.relay().ask_for_take_over(turn) {
                return;
            }
        }
        self.disconnect_cluster(&name, Cause::Asked, turn);
        self.guards.on_take_over(turn.now, name);
    }

    fn disconnect_cluster(&mut self, name: &ClusterName, cause: Cause, turn: &mut Turn<'_>) {
        let sessions = self
            .clusters
            .named(name)
            .into_iter()
            .flat_map(Cluster::sessions);
        let peers: Vec<PeerId> = sessions.map(|(_, session)| session.peer()).collect();
        for peer in peers {
            self.disconnect(peer, cause, turn);
        }
    }

    /// Marks a client for disconnection. [`close_disconnected`](Self::close_disconnected) closes
    /// the connection after the current event.
    fn disconnect(&mut self, id: PeerId, cause: Cause, turn: &mut Turn<'_>) {
        let Some(client) = self.client(id) else {
            return;
        };
        self.count_disconnect(id, cause.key());
        if cause.is_auth_failure() {
            turn.history.count_auth_failure(cause.key());
        }
        turn.tell(Notice::Dropped(client, cause));
        self.connections
            .mark_for_closing(id, cause.disconnect_reason());
    }

    fn close_disconnected(&mut self, turn: &mut Turn<'_>) {
        let marked = self.connections.take_marked();
        for &id in &marked {
            turn.close(id);
        }
        self.remove(marked, ConnectionEnd::Broken, turn);
    }

    fn on_closed_by_client(&mut self, id: PeerId, turn: &mut Turn<'_>) {
        if let Some(connection) = self.connections.get(id).filter(|one| one.may_mismatch()) {
            let client = connection.client_before_admission();
            turn.tell(Notice::LeftAfterGreeting(client, turn.config.tls));
        }
        // The reset that answers a probe does not show that the node is dead: it has just returned.
        let end = if self.connections.get(id).is_some_and(Connection::is_probed) {
            ConnectionEnd::Broken
        } else {
            ConnectionEnd::Closed
        };
        self.on_connection_end(id, end, turn);
    }

    fn on_connection_end(&mut self, id: PeerId, end: ConnectionEnd, turn: &mut Turn<'_>) {
        self.count_disconnect(id, "closed");
        self.remove([id], end, turn);
    }

    fn count_disconnect(&mut self, id: PeerId, reason: &'static str) {
        if let Some((cluster, _)) = self.connections.get(id).and_then(Connection::admitted_as) {
            self.clusters
                .change(cluster, |cluster| cluster.count_disconnect(reason));
        }
    }

    /// Removes clients, then decides on the votes of the remaining nodes.
    ///
    /// All clients are removed before the first decision. Otherwise the vote could move to another
    /// partition and back.
    fn remove(
        &mut self,
        ids: impl IntoIterator<Item = PeerId>,
        end: ConnectionEnd,
        turn: &mut Turn<'_>,
    ) {
        let mut last_removed = BTreeMap::new();
        for id in ids {
            let Some(connection) = self.connections.remove(id) else {
                continue;
            };
            let reason = connection.disconnect_reason();
            let Some((cluster, node)) = connection.admitted_as() else {
                turn.tell(Notice::Left {
                    client: connection.client_before_admission(),
                    ring: RingId::default(),
                    change: None,
                    reason,
                    is_clean_stop: false,
                    has_announced_end: false,
                    is_last: false,
                });
                continue;
            };
            self.clusters.change(cluster, |cluster| {
                cluster.remove(node, end, connection.contact(), reason, turn);
                self.registry.on_left(cluster.name(), node);
            });
            last_removed.insert(cluster, node);
        }
        for (cluster, node) in last_removed {
            self.clusters.change(cluster, |cluster| {
                cluster.decide((Trigger::Left, node), turn);
            });
            self.clusters
                .remove_if_empty(cluster, &mut self.guards, turn);
        }
    }

    /// Disconnects all clients. Makes no decision and sends no votes.
    fn shut_down(&mut self, turn: &mut Turn<'_>) {
        self.admission.shut_down();
        turn.tell(Notice::GoingDown);
        for (id, _) in self.connections.iter() {
            turn.close(id);
        }
        *self = Self {
            admission: std::mem::take(&mut self.admission),
            registry: std::mem::take(&mut self.registry),
            ..Self::new(&turn.config.settings)
        };
    }
}
