//! Tokens with which nodes join a cluster.

use crate::server::authorities::enrolling_authority;
use crate::server::database_dir::{owner_of, server_dir};
use crate::server::joined::JoinedDir;
use crate::server::listener::Listener;
use crate::server::site::ArbiterSite;
use crate::server::token_address::TokenAddress;
use crate::shared::failure::Failure;
use crate::shared::files::lock;
use crate::shared::inventory::{Entry, Status, date, mark_revoked, of_cluster};
use crate::shared::option_values::cluster_name;
use jiff::Timestamp;
use libqdevice::base::{host_text, shell_word};
use qdevice_health::events::EventKind;
use qdevice_pki::certs::{
    CertError, CertifiedName, Database, JoinToken, LockedDir, OpenTokens, utc,
};
use qdevice_system::problem::Problem;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

/// Properties of a new token.
#[derive(Debug, Clone)]
pub struct TokenRequest {
    pub cluster: String,
    pub uniqueness: Uniqueness,
    /// Host and port at which the nodes reach this server, if the administrator has given them.
    pub address: Option<(String, u16)>,
    pub lifetime: Duration,
    /// Maximum number of nodes that can use the token.
    pub uses: u32,
}

/// Whether the cluster of a token may already have certificates.
#[derive(Debug, Clone, Copy)]
pub enum Uniqueness {
    MustBeNew,
    MayBeEnrolled,
}

/// A new token.
#[derive(Debug, Clone)]
pub struct Issued {
    pub token: String,
    /// Address in the token.
    pub address: String,
    pub expires: String,
    /// Reasons why the token may not work from a node.
    pub warnings: Vec<String>,
}

impl TokenRequest {
    fn address(&self, dir: &Path, listener: &Listener) -> Result<TokenAddress, Failure> {
        TokenAddress::choose(dir, &self.cluster, self.address.clone(), listener)
    }

    fn check_uniqueness(&self, dir: &Path, name: &CertifiedName) -> Result<(), Failure> {
        let Uniqueness::MustBeNew = self.uniqueness else {
            return Ok(());
        };
        let valid = valid_certificates(dir, name.as_str())?;
        if valid.is_empty() {
            return Ok(());
        }
        let nodes: Vec<String> = valid.into_iter().filter_map(|entry| entry.node).collect();
        Err(already_known(name, &nodes))
    }
}

/// Fails if [`issue`] would, once the database exists.
pub(super) fn check(site: &ArbiterSite, request: &TokenRequest) -> Result<(), Failure> {
    let dir = &site.database;
    let name = cluster_name(request.cluster.as_ref())?;
    request.address(dir, &site.options.listener()?)?;
    if Database::files(dir).is_some() {
        request.check_uniqueness(dir, &name)?;
        enrolling_authority(dir, &site.nicknames())?;
        OpenTokens::read(dir)?;
    }
    Ok(())
}

/// Creates a token.
pub(super) fn issue(site: &ArbiterSite, request: &TokenRequest) -> Result<Issued, Failure> {
    let dir = &site.database;
    let name = cluster_name(request.cluster.as_ref())?;
    Database::existing_files(dir)?;
    let listener = &site.options.listener()?;
    let address = request.address(dir, listener)?;
    let warnings = address.warnings(listener, site.supervisor);
    let (host, port) = address.host_and_port();
    let locked = lock(dir)?;
    request.check_uniqueness(dir, &name)?;
    let joined = JoinedDir::create(&locked, owner_of(dir))?;
    let authority = enrolling_authority(dir, &site.nicknames())?;
    let token = JoinToken::new(host, port, authority.certificate())?;
    let now = Timestamp::now();
    let expires = now + request.lifetime;
    let old_tokens = OpenTokens::read(dir)?;
    let mut tokens = old_tokens.clone();
    tokens.add(
        &token.key()?,
        &name,
        expires.as_second(),
        request.uses,
        now.as_second(),
    );
    address.remember(dir, &joined, &request.cluster)?;
    joined.write_tokens(&tokens)?;
    let issued = Issued {
        token: token.to_string(),
        address: host_text(&token.host, token.port),
        expires: date(utc(expires)),
        warnings,
    };
    if let Err(failure) = check_readable(site) {
        // If this fails too, the token expires unused.
        let _ = joined.write_tokens(&old_tokens);
        return Err(failure);
    }
    let limits = format!(
        "valid until {} for up to {} nodes",
        issued.expires, request.uses
    );
    site.record(
        EventKind::TokenCreated,
        Some(name.as_str().into()),
        Some(limits),
    );
    Ok(issued)
}

/// Fails if the running daemon cannot read the tokens. Only the owner of their file can, because
/// they are secret.
fn check_readable(site: &ArbiterSite) -> Result<(), Failure> {
    let dir = &site.database;
    let Some((user, _)) = site.daemon().user().filter(|(user, _)| *user != 0) else {
        return Ok(());
    };
    let joined = dir.join(JoinedDir::NAME);
    let metadata = |path: &Path| {
        path.metadata()
            .map_err(|error| CertError::file(path, error))
    };
    let of_file = metadata(&dir.join(OpenTokens::FILE))?;
    let of_dir = metadata(&joined)?;
    if of_file.uid() == user && (of_dir.uid() == user || of_dir.mode() & 0o020 != 0) {
        return Ok(());
    }
    // New tokens get the owner of the database. The slash lets chown follow the link.
    let database = shell_word(&dir.to_string_lossy());
    let joined = shell_word(&format!("{}/", joined.display()));
    let mut command = format!("chown -R {user} {database} {joined}");
    // A user who owns the directory above takes precedence.
    let above = server_dir(dir);
    if above
        .metadata()
        .is_ok_and(|found| ![0, user].contains(&found.uid()))
    {
        command = format!(
            "{command} && chown {user} {}",
            shell_word(&above.to_string_lossy())
        );
    }
    let reason = format!(
        "corosync-qnetd runs as user {user}, which cannot use the tokens in {joined}. No token was created"
    );
    Err(Problem::by_hand(reason, format!("run {}", site.supervisor.as_root(&command))).into())
}

pub(super) fn is_enrolled(dir: &Path, cluster: &str) -> Result<bool, Failure> {
    Database::existing_files(dir)?;
    let name = cluster_name(cluster.as_ref())?;
    Ok(!of_cluster(dir, name.as_str())?.is_empty())
}

/// Returns the certificates of a cluster that have not been revoked.
pub(super) fn valid_certificates(dir: &Path, cluster: &str) -> Result<Vec<Entry>, CertError> {
    let mut entries = of_cluster(dir, cluster)?;
    mark_revoked(dir, &mut entries)?;
    entries.retain(|entry| entry.status != Status::Revoked);
    Ok(entries)
}

/// Revokes all tokens of a cluster. Returns the number of tokens that were still valid.
pub(super) fn revoke(dir: &Path, name: &CertifiedName) -> Result<usize, CertError> {
    Database::existing_files(dir)?;
    end_tokens(&lock(dir)?, name)
}

/// Like [`revoke`], for a caller that has locked the database.
pub(super) fn end_tokens(database: &LockedDir, name: &CertifiedName) -> Result<usize, CertError> {
    let mut tokens = OpenTokens::read(database.dir())?;
    if tokens == OpenTokens::default() {
        return Ok(0);
    }
    let ended = tokens.revoke(name, Timestamp::now().as_second());
    JoinedDir::open(database, owner_of(database.dir()))?.write_tokens(&tokens)?;
    Ok(ended)
}

/// Reports the number of revoked tokens.
pub fn ended_text(cluster: &str, ended: usize) -> String {
    format!("Tokens revoked for cluster \"{cluster}\": {ended}")
}

/// Returns the error for a cluster name that already has certificates.
fn already_known(name: &CertifiedName, nodes: &[String]) -> Failure {
    let nodes = match nodes.len() {
        0 => String::new(),
        _ => format!(", with {}", nodes.join(", ")),
    };
    Failure::failed(format!(
        "Cluster \"{name}\" is already enrolled{nodes}. Two clusters must not share a name. If it is the same \
         cluster, run: corosync-qnetd-tool token --add {}",
        shell_word(name.as_str())
    ))
}
