//! The rules by which an arbiter excludes a node.

use super::{BackingServer, FailureCause};
use crate::base::TlsMismatch;

/// A failure to connect that lasts until an administrator acts, although the arbiter works.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Exclusion {
    pub rule: ExclusionRule,
    pub host: String,
    pub port: u16,
    pub cluster: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ExclusionRule {
    Tls(TlsMismatch),
    CertificateInUse,
    ClusterRequiresTls,
    OtherAddresses,
}

impl From<TlsMismatch> for FailureCause {
    fn from(mismatch: TlsMismatch) -> Self {
        match mismatch {
            TlsMismatch::NodeHasNone => Self::ArbiterRequiresTls,
            TlsMismatch::ServerHasNone => Self::NodeRequiresTls,
            TlsMismatch::Withdrawn => Self::TlsWithdrawn,
        }
    }
}

impl Exclusion {
    /// Returns `None` if the cause is of another kind.
    pub fn new(cause: FailureCause, host: &str, port: u16, cluster: &str) -> Option<Self> {
        let rule = match cause {
            FailureCause::ArbiterRequiresTls => ExclusionRule::Tls(TlsMismatch::NodeHasNone),
            FailureCause::NodeRequiresTls => ExclusionRule::Tls(TlsMismatch::ServerHasNone),
            FailureCause::TlsWithdrawn => ExclusionRule::Tls(TlsMismatch::Withdrawn),
            FailureCause::CertificateInUse => ExclusionRule::CertificateInUse,
            FailureCause::ClusterRequiresTls => ExclusionRule::ClusterRequiresTls,
            FailureCause::OtherAddresses => ExclusionRule::OtherAddresses,
            FailureCause::TieBreakerDiffers
            | FailureCause::AlgorithmDiffers
            | FailureCause::DuplicateNodeId
            | FailureCause::Tls
            | FailureCause::VoteReleased
            | FailureCause::Unknown => return None,
        };
        Some(Self {
            rule,
            host: host.to_owned(),
            port,
            cluster: cluster.to_owned(),
        })
    }

    /// Returns the exclusion that currently keeps a node of `cluster` from this server.
    pub fn by(server: &BackingServer, cluster: &str) -> Option<Self> {
        if server.is_connected() {
            return None;
        }
        let cause = server.failure_cause()?;
        Self::new(cause, &server.host, server.port, cluster)
    }

    pub fn text(&self) -> String {
        let host = self.host.escape_debug();
        format!("This node cannot use {host}, because {}", self.reason())
    }

    /// Returns a clause that can follow "because".
    pub fn reason(&self) -> String {
        let name = self.cluster.escape_debug();
        match self.rule {
            ExclusionRule::Tls(TlsMismatch::NodeHasNone) => {
                "the node has tls: off, but the arbiter is running with -s req".to_owned()
            }
            ExclusionRule::Tls(TlsMismatch::ServerHasNone) => {
                "the node has tls: required, but the arbiter is running with -s off".to_owned()
            }
            ExclusionRule::Tls(TlsMismatch::Withdrawn) => {
                "the node has tls: on and has used this arbiter with TLS before, but the arbiter \
                 is now running with -s off"
                    .to_owned()
            }
            ExclusionRule::CertificateInUse => format!(
                "the node does not use a certificate, but a node that does is connected under the \
                 name \"{name}\""
            ),
            ExclusionRule::ClusterRequiresTls => format!(
                "the node does not use a certificate, but nodes with the cluster name \"{name}\" \
                 have reported tls: required"
            ),
            ExclusionRule::OtherAddresses => format!(
                "the arbiter does not recognise the node as a member of the cluster that it knows \
                 as \"{name}\""
            ),
        }
    }
}
