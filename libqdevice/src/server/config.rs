use super::QnetdSettings;
use crate::base::{Handover, ServerIdentity, TlsSupport};

/// Server configuration, fixed at start.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServerConfig {
    /// Id by which nodes recognise this server, even after a restart. `None` disables the check for
    /// another server.
    pub id: Option<u64>,
    /// Identity by which the nodes recognise this server: a number derived from its certificates,
    /// even if TLS is off. `None` without certificates. Then only the name counts.
    pub identity: Option<u64>,
    /// Random number of this process. A node notices by it that two names lead to the same server.
    pub run: Option<u64>,
    /// Listen address for the status text: `host:port`, with `*` for any host.
    pub address: String,
    /// Whether TLS is unsupported, supported or required.
    pub tls: TlsSupport,
    /// Whether clients that use TLS must present their cluster's certificate.
    pub client_cert_required: bool,
    /// Limit of connections; `None` for no limit.
    pub max_clients: Option<u64>,
    /// Number of decisions kept per cluster for `explain`. 0 also disables the counters.
    pub history: usize,
    /// Advanced settings.
    pub settings: QnetdSettings,
}

impl ServerConfig {
    /// Usual [`id`](Self::id) of a server without certificates.
    pub const ID_WITHOUT_CERTIFICATES: u64 = ServerIdentity::ID_WITHOUT_CERTIFICATES;

    /// Returns the identity as messages and the state file have it.
    pub(super) fn identity_number(&self) -> u64 {
        self.identity.unwrap_or(WITHOUT_CERTIFICATES)
    }

    /// Returns the identity that a cluster gets. `is_anonymous` says whether its nodes know this
    /// server as one without certificates.
    pub(super) fn identity_for(&self, is_anonymous: bool) -> u64 {
        if is_anonymous {
            WITHOUT_CERTIFICATES
        } else {
            self.identity_number()
        }
    }

    /// Like [`identity_for`](Self::identity_for), but returns the id.
    pub(super) fn id_for(&self, is_anonymous: bool) -> Option<u64> {
        if is_anonymous && self.id.is_some() && self.id == self.identity {
            Some(Self::ID_WITHOUT_CERTIFICATES)
        } else {
            self.id
        }
    }

    /// Whether a client can prove that it has the certificate of its cluster.
    pub(super) fn verifies(&self) -> bool {
        self.tls != TlsSupport::Unsupported && self.client_cert_required
    }

    /// Whether the vote of a lost node must expire before another partition gets the vote.
    pub(super) fn waits_for_lost_nodes(&self) -> bool {
        self.settings.vote_handover == Handover::Safe
    }
}

/// Identity of a server without certificates.
pub(super) const WITHOUT_CERTIFICATES: u64 = 0;
