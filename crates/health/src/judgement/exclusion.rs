//! Advice for a node that an arbiter excludes, because of the TLS settings or because other nodes
//! own the name of the cluster. The log, `status`, `doctor` and the alarms share these texts.

use crate::base::host_text;
use crate::base::{TlsMismatch, shell_word};
use crate::report::checks::Finding;
use crate::report::code::Code;
use crate::report::device::{BackingServer, FailureCause};
use crate::report::fix::{Fix, Place, Step, by_hand};

/// A failure to connect that lasts until an administrator acts, although the arbiter works.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Exclusion {
    rule: Rule,
    host: String,
    port: u16,
    cluster: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Rule {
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
            FailureCause::ArbiterRequiresTls => Rule::Tls(TlsMismatch::NodeHasNone),
            FailureCause::NodeRequiresTls => Rule::Tls(TlsMismatch::ServerHasNone),
            FailureCause::TlsWithdrawn => Rule::Tls(TlsMismatch::Withdrawn),
            FailureCause::CertificateInUse => Rule::CertificateInUse,
            FailureCause::ClusterRequiresTls => Rule::ClusterRequiresTls,
            FailureCause::OtherAddresses => Rule::OtherAddresses,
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

    pub fn finding(&self) -> Finding {
        Finding::error(self.code(), self.text(), self.fix())
    }

    pub(crate) const fn code(&self) -> Code {
        match self.rule {
            Rule::Tls(_) => Code::TlsDiffers,
            Rule::CertificateInUse | Rule::ClusterRequiresTls => Code::CertificateRequired,
            Rule::OtherAddresses => Code::NameShared,
        }
    }

    pub(crate) fn text(&self) -> String {
        let host = self.host.escape_debug();
        format!("This node cannot use {host}, because {}", self.reason())
    }

    /// Returns a clause that can follow "because".
    pub(crate) fn reason(&self) -> String {
        let name = self.cluster.escape_debug();
        match self.rule {
            Rule::Tls(TlsMismatch::NodeHasNone) => {
                "the node has tls: off, but the arbiter is running with -s req".to_owned()
            }
            Rule::Tls(TlsMismatch::ServerHasNone) => {
                "the node has tls: required, but the arbiter is running with -s off".to_owned()
            }
            Rule::Tls(TlsMismatch::Withdrawn) => {
                "the node has tls: on and has used this arbiter with TLS before, but the arbiter \
                 is now running with -s off"
                    .to_owned()
            }
            Rule::CertificateInUse => format!(
                "the node does not use a certificate, but a node that does is connected under the \
                 name \"{name}\""
            ),
            Rule::ClusterRequiresTls => format!(
                "the node does not use a certificate, but nodes with the cluster name \"{name}\" \
                 have reported tls: required"
            ),
            Rule::OtherAddresses => format!(
                "the node shares no ring address with the nodes that the arbiter knows as \
                 \"{name}\""
            ),
        }
    }

    pub(crate) fn fix(&self) -> Fix {
        let host = self.host.escape_debug();
        let turn_on = format!("restart corosync-qnetd on {host} with -s on");
        // A cluster that merely has the same name must not get a certificate for it.
        let enrol_own = format!("if that is this cluster, {}", self.enrol());
        let rename = rename_otherwise();
        match self.rule {
            Rule::Tls(TlsMismatch::NodeHasNone) => {
                Fix::from(self.enrol()).or(format!("To work without TLS, {turn_on}"))
            }
            Rule::Tls(TlsMismatch::ServerHasNone) => by_hand(turn_on),
            Rule::Tls(TlsMismatch::Withdrawn) => by_hand(turn_on).or(give_up_tls()),
            Rule::CertificateInUse => by_hand(enrol_own)
                .or("If you are turning TLS off, do so on the other nodes too")
                .or(rename),
            Rule::ClusterRequiresTls => by_hand(enrol_own)
                .or(format!(
                    "If this cluster has given up TLS, run corosync-qnetd-tool forget {} on the \
                     arbiter host",
                    shell_word(&self.cluster)
                ))
                .or(rename),
            Rule::OtherAddresses => by_hand(
                "if all addresses of this cluster have changed, wait: the arbiter admits it about \
                 30 s after the last node with the old addresses has disconnected",
            )
            .or(rename),
        }
    }

    fn enrol(&self) -> Step {
        let address = host_text(&self.host, self.port);
        let words = [self.cluster.as_str(), "--host", &address, "--add"];
        Step::Enrol {
            words: words.map(str::to_owned).to_vec(),
            place: Place::EveryNode,
            algorithm: None,
        }
    }
}

fn give_up_tls() -> String {
    let edit = by_hand("set tls: off in corosync.conf on every node");
    let steps = edit.then([Step::Reload, Step::RestartDaemons]);
    format!("To give up TLS on purpose, {steps}")
}

/// Returns [`RENAME_CLUSTER`] as a sentence that can follow another fix.
pub fn rename_otherwise() -> String {
    RENAME_CLUSTER.replacen("if", "If", 1)
}

/// Fix for two clusters with one name.
pub const RENAME_CLUSTER: &str = "if these are two separate clusters, stop one of them on all its nodes, change cluster_name in \
    its corosync.conf, and start it again. Next, run corosync-qnetd-tool token NEW_NAME on the arbiter host, then run the \
    printed command on every node of that cluster";
