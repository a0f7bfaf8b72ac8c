use super::protection::{Tls, check_spelling, check_tls, protection};
use crate::base::{
    ClusterName, Diagnostic, DisconnectReason, Fingerprint, Millis, NodeId, Protection, Time,
    vote_times,
};
use crate::server::cluster::Cluster;
use crate::server::clusters::{ClusterId, Clusters};
use crate::server::refusal::Fault;
use crate::server::{ClientCertificate, ClientInfo, ServerConfig};
use crate::vote::guard::Contact;
use std::sync::Arc;

/// A connection and its progress towards admission.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::server) struct Connection {
    /// `address:port`.
    address: Arc<str>,
    contact: Contact,
    /// Whether the server has probed the connection after the client's last message.
    is_probed: bool,
    /// Whether client and server have agreed on leases.
    has_lease: bool,
    tls: Tls,
    stage: Stage,
    /// Whether the client's last message was a PREINIT without its TLS setting, and some settings
    /// do not work with this server.
    may_mismatch: Diagnostic<bool>,
    /// Start of the connection.
    since: Diagnostic<Time>,
    end: Diagnostic<DisconnectReason>,
}

/// Progress of a client towards admission.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Stage {
    /// No PREINIT received yet.
    New,
    /// The client has named its cluster in PREINIT.
    Named(ClusterName),
    /// The client has been admitted to this cluster with this node id.
    Admitted(ClusterId, NodeId),
}

impl Connection {
    pub(super) fn new(now: Time, address: Arc<str>, heartbeat: Millis) -> Self {
        Self {
            address,
            contact: Contact {
                heartbeat,
                last_heard: now,
            },
            is_probed: false,
            has_lease: false,
            tls: Tls::Plain,
            stage: Stage::New,
            may_mismatch: Diagnostic::default(),
            since: Diagnostic::new(now),
            end: Diagnostic::new(DisconnectReason::Closed),
        }
    }

    pub(in crate::server) const fn address(&self) -> &Arc<str> {
        &self.address
    }

    pub(in crate::server) fn since(&self) -> Time {
        *self.since
    }

    /// Describes a client that has no session.
    pub(in crate::server) fn client_before_admission(&self) -> ClientInfo {
        ClientInfo {
            address: Arc::clone(&self.address),
            cluster: self.requested_cluster().cloned(),
            ..ClientInfo::default()
        }
    }

    /// Whether the client has yet to send PREINIT.
    pub(in crate::server) fn is_new(&self) -> bool {
        self.stage == Stage::New
    }

    /// Returns the cluster name from the client's PREINIT message. Returns `None` before PREINIT,
    /// and once the client has been admitted.
    pub(in crate::server) const fn requested_cluster(&self) -> Option<&ClusterName> {
        match &self.stage {
            Stage::Named(name) => Some(name),
            Stage::New | Stage::Admitted(..) => None,
        }
    }

    /// Returns cluster and node id. `None` before the admission.
    pub(in crate::server) const fn admitted_as(&self) -> Option<(ClusterId, NodeId)> {
        match self.stage {
            Stage::Admitted(cluster, node) => Some((cluster, node)),
            Stage::New | Stage::Named(_) => None,
        }
    }

    pub(in crate::server) fn on_named(&mut self, cluster: ClusterName) {
        debug_assert!(self.is_new());
        self.stage = Stage::Named(cluster);
    }

    pub(in crate::server) fn on_possible_mismatch(&mut self) {
        *self.may_mismatch = true;
    }

    pub(in crate::server) fn may_mismatch(&self) -> bool {
        *self.may_mismatch
    }

    pub(in crate::server) fn on_admitted(&mut self, cluster: ClusterId, node: NodeId) {
        debug_assert!(self.requested_cluster().is_some());
        self.stage = Stage::Admitted(cluster, node);
    }

    pub(in crate::server) fn is_plain(&self) -> bool {
        self.tls == Tls::Plain
    }

    pub(in crate::server) fn on_tls_start(&mut self) {
        self.tls = Tls::Starting;
    }

    pub(in crate::server) fn on_tls_up(&mut self, certificate: Option<ClientCertificate>) {
        self.tls = Tls::Up(certificate);
    }

    /// Returns the fingerprint of the client's certificate, if it has sent one.
    pub(in crate::server) const fn certificate(&self) -> Option<&Fingerprint> {
        match &self.tls {
            Tls::Up(Some(identity)) => Some(&identity.certificate),
            Tls::Plain | Tls::Starting | Tls::Up(None) => None,
        }
    }

    /// Checks the client's TLS state and certificate.
    ///
    /// # Errors
    ///
    /// Fails if TLS is required but not active, or if the certificate is missing or does not match
    /// the cluster.
    pub(in crate::server) fn check_tls(
        &self,
        config: &ServerConfig,
        clusters: &Clusters,
    ) -> Result<(), Fault> {
        match &self.stage {
            Stage::New => check_tls(config, &self.tls, None),
            Stage::Named(name) => {
                check_tls(config, &self.tls, Some(name))?;
                check_spelling(config, &self.tls, name, clusters)
            }
            Stage::Admitted(cluster, _) => {
                check_tls(config, &self.tls, clusters.get(*cluster).map(Cluster::name))
            }
        }
    }

    pub(in crate::server) const fn protection(&self, config: &ServerConfig) -> Protection {
        protection(config, &self.tls)
    }

    pub(in crate::server) const fn contact(&self) -> Contact {
        self.contact
    }

    /// Whether the client's next echo request is overdue. This is only meaningful for nodes with
    /// leases, because C nodes send echo requests less often.
    pub(in crate::server) fn has_missed_echo(&self, now: Time) -> bool {
        now > self.silent_after()
    }

    /// Returns the time after which the client [has missed an echo](Self::has_missed_echo).
    pub(in crate::server) fn silent_after(&self) -> Time {
        let silence = vote_times::missed_echo(self.contact.heartbeat);
        self.contact.last_heard.after(silence)
    }

    /// Postpones the timeout after a message.
    pub(in crate::server) fn on_heard(&mut self, now: Time) {
        self.contact.last_heard = now;
        self.is_probed = false;
        *self.may_mismatch = false;
    }

    pub(super) const fn replace_heartbeat(&mut self, heartbeat: Millis) -> Millis {
        std::mem::replace(&mut self.contact.heartbeat, heartbeat)
    }

    pub(in crate::server) const fn has_lease(&self) -> bool {
        self.has_lease
    }

    pub(super) const fn on_lease(&mut self) {
        self.has_lease = true;
    }

    pub(in crate::server) const fn is_probed(&self) -> bool {
        self.is_probed
    }

    pub(in crate::server) const fn on_probed(&mut self) {
        self.is_probed = true;
    }

    pub(in crate::server) fn disconnect_reason(&self) -> DisconnectReason {
        *self.end
    }

    pub(super) fn set_disconnect_reason(&mut self, reason: DisconnectReason) {
        *self.end = reason;
    }
}
