//! The arbiter: all decisions of `corosync-qnetd`.
//!
//! [`Server`] is the interface. `routing` passes each event to the parts that it concerns, and each
//! part keeps its state private:
//!
//! | Part | Knows |
//! |---|---|
//! | `connections` | how far each client has come in the handshake, and when it was last heard |
//! | `admission` | who may connect, and what a valid handshake is |
//! | `clusters`, `cluster` | the sessions and reports of the admitted nodes, their votes, and the relay between them |
//! | `registry` | which clients may use the name of a cluster, even while its nodes are away |
//! | `memory` | the format of the file that a clean stop passes on to the next start |
//! | `diagnostics` | log lines, history and reports. No decision depends on them |
//!
//! Only the [`guard`](crate::vote::guard) can give the vote. The voting algorithms are in
//! [`vote`](crate::vote), the wire format is in [`wire`](crate::wire).

mod admission;
mod cluster;
mod clusters;
mod config;
mod connections;
mod context;
mod diagnostics;
mod event;
#[cfg(test)]
mod fixture;
mod memory;
mod refusal;
mod registry;
mod routing;
mod settings;
#[cfg(test)]
mod tests;

pub use cluster::NoTakeOver;
pub use config::ServerConfig;
pub use diagnostics::{
    ClientInfo, Cursor, Notice, VoteChange, Wall, WhatIfFault, list_text, status_text,
};
pub use event::{Action, ClientCertificate, Event, PeerId};
pub use memory::Memory;
pub use refusal::{Cause, Refusal};
pub use registry::StoredRegistry;
pub use settings::QnetdSettings;

use crate::base::{ClusterName, Diagnostic, NodeId, Time, TlsSupport};
use crate::vote::Grant;
use crate::wire::PreInit;
use context::Turn;
use diagnostics::ServerHistory;
use registry::Registry;
use routing::Parts;

/// State machine of `corosync-qnetd`.
///
/// Pass events to [`handle`](Self::handle). Call [`handle_timeout`](Self::handle_timeout) at
/// [`next_deadline`](Self::next_deadline). Perform the returned actions in order.
///
/// A call costs O(log n) in the number of clients and clusters, plus the size of the affected
/// cluster's reports.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Server {
    config: ServerConfig,
    parts: Parts,
    history: Diagnostic<ServerHistory>,
}

impl Server {
    /// Creates a server without clients.
    pub fn new(config: ServerConfig) -> Self {
        Self {
            parts: Parts::new(&config.settings),
            history: Diagnostic::new(ServerHistory::new(config.history)),
            config,
        }
    }

    /// Handles an event and appends the resulting actions to `out`.
    ///
    /// Late events of closed connections are ignored.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Vec<Action>) {
        let mut turn = Turn::new(now, &self.config, &mut self.history, out);
        self.parts.handle(event, &mut turn);
    }

    /// Handles expired deadlines and appends the resulting actions to `out`.
    pub fn handle_timeout(&mut self, now: Time, out: &mut Vec<Action>) {
        let mut turn = Turn::new(now, &self.config, &mut self.history, out);
        self.parts.handle_timeout(&mut turn);
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub fn next_deadline(&self) -> Option<Time> {
        let deadlines = [
            self.parts.connections.next_deadline(),
            self.parts.clusters.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the number of a client's cluster. `None` if the client is not admitted.
    pub fn cluster_number(&self, peer: PeerId) -> Option<u64> {
        let (cluster, _) = self.parts.connections.get(peer)?.admitted_as()?;
        Some(cluster.number())
    }

    /// Returns the nodes of a cluster that may cast the vote, with their grants: connected nodes
    /// first.
    pub fn grants(&self, cluster: &ClusterName) -> Vec<(NodeId, Grant)> {
        let Some(cluster) = self.parts.clusters.named(cluster) else {
            return Vec::new();
        };
        let mut holders: Vec<_> = cluster.guard().holders().collect();
        holders.sort_by_key(|(_, holder)| holder.until.is_some());
        holders
            .into_iter()
            .map(|(node, holder)| (node, holder.grant.clone()))
            .collect()
    }

    /// Whether the client that has sent this PREINIT is likely to continue without TLS. A C node
    /// does not say so, and is judged by the earlier connections of its cluster.
    pub fn expects_plain_text(&self, request: &PreInit) -> bool {
        match (request.tls, &request.cluster) {
            (Some(tls), _) => tls == TlsSupport::Unsupported,
            (None, Some(name)) => self.parts.registry.has_unverified_node(name),
            (None, None) => false,
        }
    }

    /// Returns the maximum number of clients. `None` without a limit.
    pub const fn max_clients(&self) -> Option<u64> {
        self.config.max_clients
    }

    /// Checks whether an administrator may let this server arbitrate the cluster without its absent
    /// nodes.
    pub fn check_take_over(&self, name: &ClusterName) -> Result<(), NoTakeOver> {
        match self.parts.clusters.named(name) {
            Some(cluster) => cluster.check_take_over(),
            None => Err(NoTakeOver::NotConnected),
        }
    }

    /// Returns the state to save at a clean stop. `boot_id` identifies the current boot of the
    /// machine.
    ///
    /// The caller must send nothing afterwards, because the state would lack a later grant.
    pub fn memory(&self, now: Time, boot_id: String) -> Memory {
        let parts = &self.parts;
        let open = parts.clusters.iter().filter_map(|cluster| {
            cluster.save(now, |peer| Some(parts.connections.get(peer)?.contact()))
        });
        let saved = parts.guards.save(now, self.config.identity_number(), open);
        Memory::new(boot_id, saved)
    }

    /// Loads the vote state that the last server process saved, unless it is older than a minute or
    /// belongs to another identity.
    ///
    /// Without saved state, this server does not know which nodes still have a vote. A node that
    /// reports a kept vote keeps it. Other partitions get no vote until the unknown votes have
    /// expired.
    ///
    /// The caller must call this before the first connection, and must load a saved state only
    /// once.
    pub fn restore(&mut self, now: Time, saved: Option<Memory>) {
        let identity = self.config.identity_number();
        self.parts
            .guards
            .restore(now, identity, saved.map(Memory::into_saved));
    }

    /// Returns the identity that new connections get.
    pub const fn identity(&self) -> Option<u64> {
        self.config.identity
    }

    /// Notes that the server has loaded the certificates of another identity.
    ///
    /// Another machine may have given votes under that identity until now. So clusters that connect
    /// later wait for them.
    pub fn expect_votes_of_other_identity(&mut self, now: Time) {
        self.parts.guards.expect_unknown_votes(now);
    }

    /// Gives new connections the identity that a restart would give them. An id that was the old
    /// identity follows.
    pub fn set_identity(&mut self, identity: Option<u64>) {
        if self.config.id == self.config.identity {
            self.config.id = identity;
        }
        self.config.identity = identity;
    }

    /// Sends the identity to the connected nodes of a cluster.
    pub fn send_identity(&self, cluster: &ClusterName, out: &mut Vec<Action>) {
        let is_anonymous = self.parts.registry.is_anonymous(cluster, &self.config);
        if let Some(cluster) = self.parts.clusters.named(cluster) {
            let identity = self.config.identity_for(is_anonymous);
            out.extend(
                cluster
                    .relay()
                    .identity_messages(identity)
                    .map(|(peer, message)| Action::Send { peer, message }),
            );
        }
    }

    /// Whether all configured nodes of a cluster are connected and in one partition. `None` if no
    /// node is connected.
    pub fn is_complete(&self, cluster: &ClusterName) -> Option<bool> {
        Some(self.parts.clusters.named(cluster)?.is_complete())
    }

    /// Returns the facts about clusters that must survive a restart, a crash and a reboot.
    pub fn registry(&self) -> StoredRegistry {
        self.parts.registry.to_stored()
    }

    /// Returns whether the [registry](Self::registry) has changed since the last call.
    pub fn take_registry_changed(&mut self) -> bool {
        self.parts.registry.take_changed()
    }

    /// Loads the [registry](Self::registry) of the last process. Call this before the first
    /// connection.
    pub fn restore_registry(&mut self, stored: StoredRegistry) {
        self.parts.registry = Registry::from_stored(stored);
    }

    /// Frees the name of a cluster that is not connected. Returns whether the cluster was known.
    pub fn forget(&mut self, cluster: &ClusterName) -> bool {
        self.parts.registry.forget(cluster)
    }
}
