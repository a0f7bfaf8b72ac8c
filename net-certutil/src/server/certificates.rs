//! The certificates of a server, as `corosync-qnetd-tool` manages them.

use crate::server::tokens::{Issued, TokenRequest};
use crate::server::{backup, ca, renewal, revocation, tokens};
use crate::shared::command_line::{Format, ServerCall, ServerOperation};
use crate::shared::env::Env;
use crate::shared::failure::{CommandError, Failure};
use crate::shared::listing;
use libqdevice::base::Fingerprint;
use libqdevice::certs::{Database, Side};
use std::path::{Path, PathBuf};

/// The certificate database of a server. It need not exist.
///
/// Methods that return lines return what `corosync-qnetd-certutil` prints for the same operation.
#[derive(Debug, Clone)]
pub struct ServerCertificates {
    dir: PathBuf,
}

/// Certificates to revoke.
#[derive(Debug, Clone)]
pub enum Revocation {
    Cluster(String),
    Node { cluster: String, node: String },
    Fingerprint(Fingerprint),
}

impl Revocation {
    fn call(&self) -> ServerCall {
        let mut call = ServerCall::new(ServerOperation::Revoke);
        match self {
            Self::Cluster(cluster) => call.name = cluster.into(),
            Self::Node { cluster, node } => {
                call.name = cluster.into();
                call.node.clone_from(node);
            }
            Self::Fingerprint(fingerprint) => call.fingerprint = Some(*fingerprint),
        }
        call
    }
}

type Lines = Result<Vec<String>, CommandError>;

impl ServerCertificates {
    pub const fn at(dir: PathBuf) -> Self {
        Self { dir }
    }

    pub fn exist(&self) -> bool {
        Database::files(&self.dir).is_some()
    }

    /// Creates the CA and the certificate of the server.
    pub fn create(&self) -> Lines {
        self.lines(|env| ca::init(env, &ServerCall::new(ServerOperation::Init)))
    }

    /// Returns the nodes that have joined a cluster. `None` if the server has signed no certificate for it.
    pub fn enrolled_nodes(&self, cluster: &str) -> Result<Option<Vec<String>>, CommandError> {
        self.value(|env| tokens::enrolled_nodes(env, cluster))
    }

    /// Creates a token, also for a cluster that has certificates.
    pub fn create_token(&self, request: &TokenRequest) -> Result<Issued, CommandError> {
        self.value(|env| tokens::issue(env, request))
    }

    pub fn revoke_tokens(&self, cluster: &str) -> Lines {
        let mut call = ServerCall::new(ServerOperation::RevokeTokens);
        call.name = cluster.into();
        self.lines(|env| tokens::revoke(env, &call))
    }

    pub fn list(&self) -> Lines {
        self.lines(|env| listing::list(env, Side::Server, Format::Text))
    }

    pub fn list_as_json(&self) -> Lines {
        self.lines(|env| listing::list(env, Side::Server, Format::Json))
    }

    /// Renews the certificate of the server itself.
    pub fn renew(&self) -> Lines {
        self.lines(|env| renewal::run(env, &ServerCall::new(ServerOperation::Renew)))
    }

    /// Describes each certificate that [`revoke`](Self::revoke) would revoke.
    pub fn select(&self, revocation: &Revocation) -> Lines {
        self.value(|env| revocation::describe_selected(env, &revocation.call()))
    }

    /// Revokes certificates, and all tokens of their cluster.
    pub fn revoke(&self, revocation: &Revocation) -> Lines {
        self.lines(|env| revocation::add_to_list(env, &revocation.call()))
    }

    pub fn backup(&self, file: &Path) -> Lines {
        self.lines(|env| backup::backup(env, &with_file(ServerOperation::Backup, file)))
    }

    /// Stops the server for good, and writes the backup.
    pub fn relocate(&self, file: &Path) -> Lines {
        self.lines(|env| backup::relocate(env, &with_file(ServerOperation::Move, file)))
    }

    /// Restores a backup. The server must be stopped. Returns only warnings.
    pub fn restore(&self, file: &Path) -> Lines {
        self.value(|env| backup::restore(env, &with_file(ServerOperation::Restore, file)))?;
        self.lines(|env| {
            revocation::warn_of_invalid_list(env, &self.dir);
            Ok(())
        })
    }

    fn lines(&self, operation: impl FnOnce(&mut Env<'_>) -> Result<(), Failure>) -> Lines {
        match Env::capture(Side::Server, &self.dir, operation) {
            (Ok(()), lines) => Ok(lines),
            (Err(failure), lines) => Err(CommandError::new(&failure, Side::Server).with(&lines)),
        }
    }

    fn value<T>(
        &self,
        operation: impl FnOnce(&mut Env<'_>) -> Result<T, Failure>,
    ) -> Result<T, CommandError> {
        let (result, _) = Env::capture(Side::Server, &self.dir, operation);
        result.map_err(|failure| CommandError::new(&failure, Side::Server))
    }
}

fn with_file(operation: ServerOperation, file: &Path) -> ServerCall {
    let mut call = ServerCall::new(operation);
    file.clone_into(&mut call.file);
    call
}
