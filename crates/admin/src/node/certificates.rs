//! The certificates of a node, as `corosync-qdevice-tool` gets and checks them.

use crate::node::check::{Demand, check, check_with};
use crate::node::daemon::{connector, identity};
use crate::node::database::check_replaceable;
use crate::node::enrolment::{Joining, accepted_cluster, has_other_ca};
use crate::node::probe::{self, Target, Trial, probe_as_node};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::findings::Findings;
use crate::shared::join_link::Terms;
use anyhow::Result;
use libqdevice::base::{ClusterName, RingId, TlsMismatch, TlsSupport};
use libqdevice::client::ClientConfig;
use libqdevice::wire::{Init, ReplyErrorCode, algorithm_number};
use qdevice_health::checks::Finding;
use qdevice_pki::certs::{CertError, Database, JoinToken, Side};
use qdevice_pki::tls::Connector;
use std::ffi::OsStr;
use std::path::PathBuf;

/// The certificate database of a node. It need not exist.
#[derive(Debug, Clone)]
pub struct NodeCertificates {
    dir: PathBuf,
}

/// Relation of a node to the server that has made a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enrolment {
    /// The server accepts the certificate of the node.
    Accepted,
    /// The node needs a certificate.
    Missing,
    /// The node trusts only another CA. To enrol, it must give up its certificates.
    OtherAuthority,
}

/// Reason why a node cannot use a server.
#[derive(Debug, thiserror::Error)]
pub enum ServerFault {
    #[error("it cannot be reached: {0}")]
    Unreachable(String),
    #[error("it does not accept this node: {0}")]
    Rejected(String),
    #[error("{}", mismatch_text(*.0))]
    Mismatch(TlsMismatch),
    #[error("this node has no usable certificates: {0}")]
    Certificates(#[from] CertError),
}

const fn mismatch_text(mismatch: TlsMismatch) -> &'static str {
    match mismatch {
        TlsMismatch::NodeHasNone => "it requires TLS (-s req), but corosync.conf sets tls: off",
        TlsMismatch::ServerHasNone => "it does not use TLS, which corosync.conf requires",
        TlsMismatch::Withdrawn => {
            "it does not use TLS any more (-s off), and a node with tls: on does not fall back"
        }
    }
}

impl From<probe::Error> for ServerFault {
    fn from(error: probe::Error) -> Self {
        match error {
            probe::Error::Unresolved(why)
            | probe::Error::Unreachable(why)
            | probe::Error::NotQnetd(why) => Self::Unreachable(why),
            probe::Error::Stalled => Self::Unreachable(error.to_string()),
            probe::Error::Handshake(fault) | probe::Error::Refused(fault) => {
                Self::Rejected(fault.text().to_owned())
            }
        }
    }
}

/// Parses a token. `-` stands for the standard input.
pub fn read_token(argument: &str) -> Result<JoinToken> {
    crate::node::token_input::token_of(OsStr::new(argument)).map_err(node_error)
}

/// Asks the server of a token about its cluster. `None` if the token does not work, which the
/// enrolment reports.
pub fn terms_of(token: &JoinToken, cluster: Option<&str>) -> Option<Terms> {
    joining(token, cluster).ok()?.terms().ok()
}

impl NodeCertificates {
    pub const fn at(dir: PathBuf) -> Self {
        Self { dir }
    }

    pub fn exist(&self) -> bool {
        Database::files(&self.dir).is_some()
    }

    /// Makes the checks of `--check`, with a test connection to each server.
    pub fn check(&self) -> Vec<Finding> {
        Findings::collect(Side::Node, &self.dir, check)
    }

    /// Makes the checks of `--check` that need no connection.
    pub fn check_files(&self, demand: Demand) -> Vec<Finding> {
        Findings::collect(Side::Node, &self.dir, |env, findings| {
            check_with(env, findings, |_, _, _| demand);
        })
    }

    /// Finds out whether the node needs the token. `cluster` is `None` if the node belongs to no
    /// cluster yet.
    pub fn enrolment(&self, token: &JoinToken, cluster: Option<&str>) -> Enrolment {
        if accepted_cluster(&self.dir, token, cluster).is_some() {
            return Enrolment::Accepted;
        }
        // The enrolment reports a database that it cannot use.
        if has_other_ca(&self.dir, token) {
            Enrolment::OtherAuthority
        } else {
            Enrolment::Missing
        }
    }

    /// Fails if [`enrol`](Self::enrol) would, as far as the server, the token and the directory are
    /// concerned. Does not use the token up.
    pub fn check_token(&self, token: &JoinToken, cluster: Option<&str>) -> Result<()> {
        if has_other_ca(&self.dir, token) {
            check_replaceable(&self.dir).map_err(node_error)?;
        }
        joining(token, cluster)
            .and_then(|joining| joining.check())
            .map_err(node_error)
    }

    /// Gets a certificate with the token, and stores it. Returns remarks for the administrator.
    pub fn enrol(&self, token: &JoinToken, cluster: Option<&str>) -> Result<Vec<String>> {
        let (result, remarks) = Env::capture(Side::Node, &self.dir, |env| {
            joining(token, cluster)?.run(env)
        });
        result.map_err(node_error)?;
        Ok(remarks)
    }

    /// Connects to a server as the daemon would with this value of `tls`, but does not join the
    /// cluster. `has_verified` says whether the daemon has used this server with TLS before.
    pub fn check_server(
        &self,
        host: &str,
        port: u16,
        cluster: &ClusterName,
        tls: TlsSupport,
        has_verified: bool,
    ) -> Result<(), ServerFault> {
        let target = Target::new(host, port, cluster.clone());
        let connector = self.connector();
        match probe_as_node(&target, tls, has_verified, connector.as_ref().ok())? {
            Trial::Accepted => Ok(()),
            Trial::Mismatch(mismatch) => Err(ServerFault::Mismatch(mismatch)),
            Trial::NeedsCertificates => Ok(connector.map(drop)?),
        }
    }

    /// Returns the random number of the server process at an address. It shows whether two
    /// addresses lead to one server.
    ///
    /// The C program has no such number.
    pub fn process_of_server(
        &self,
        host: &str,
        port: u16,
        cluster: &ClusterName,
    ) -> Result<Option<u64>, ServerFault> {
        let target = Target::new(host, port, cluster.clone());
        Ok(probe::process(&target, self.connector().ok().as_ref())?)
    }

    /// Returns whether the node of `config` is connected to the C server at an address, which then
    /// rejects it a second time.
    ///
    /// Any other server admits the node for a moment. Ours may end an older connection for that, so
    /// ask only a C server.
    pub fn has_node(&self, host: &str, config: &ClientConfig) -> Result<bool, ServerFault> {
        let target = Target::new(host, config.port, config.cluster_name.clone());
        // The server compares the rules before the node id.
        let init = Init {
            algorithm: Some(algorithm_number(config.strategy.algorithm())),
            heartbeat: Some(config.heartbeat),
            tie_breaker: Some(config.tie_breaker),
            ..Init::ffsplit(3, config.node, RingId::new(0, 0))
        };
        let connector = match config.tls {
            TlsSupport::Unsupported => None,
            TlsSupport::Supported | TlsSupport::Required => self.connector().ok(),
        };
        let reply = probe::reply_to(init, &target, connector.as_ref())?;
        Ok(reply.is_some_and(|it| it.error == Some(ReplyErrorCode::DuplicateNodeId.number())))
    }

    fn connector(&self) -> Result<Connector, CertError> {
        connector(&identity(&self.dir)?)
    }
}

fn joining(token: &JoinToken, cluster: Option<&str>) -> Result<Joining, Failure> {
    Joining::new(token.clone(), cluster.map(str::to_owned))
}

fn node_error(failure: Failure) -> anyhow::Error {
    failure.for_tool(Side::Node)
}
