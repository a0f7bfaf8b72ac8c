//! `--token` and `--revoke-tokens`: tokens with which nodes join a cluster.

use crate::server::ca::existing_authority;
use crate::server::joined::JoinedDir;
use crate::shared::command_line::{Format, ServerCall, ServerOperation, cluster_name};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock};
use crate::shared::inventory::{date, from_files};
use crate::shared::listing::SCHEMA;
use chrono::{DateTime, Utc};
use libqdevice::certs::{
    CertError, CertifiedName, JoinToken, LockedDir, OpenTokens, Side, host_text, shell_word,
};
use libqdevice::io::host_name;
use serde::Serialize;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

#[derive(Serialize)]
struct Created<'a> {
    schema: u32,
    cluster: &'a str,
    token: String,
    expires: String,
    uses: u32,
}

/// Creates a token and prints the command for the nodes: to join, or with `--renew`, to get new
/// certificates.
pub(crate) fn create(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let name = cluster_name(&call.name)?;
    let dir = env.existing_database(Side::Server)?;
    let (host, port) = match &call.host {
        Some(host) => host.clone(),
        None => (own_host()?, 5403),
    };
    let locked = lock(&dir)?;
    let renews = call.operation == ServerOperation::Renew;
    match nodes_of(&dir, &name)? {
        Some(nodes) if !call.adds && !renews => return Err(already_known(&name, &nodes)),
        Some(_) | None => {}
    }
    let old_tokens = OpenTokens::read(&dir)?;
    let (expires, uses) = (Utc::now() + call.ttl, call.uses);
    let joined = JoinedDir::create(&locked, Owner::of(&env.server_dir()))?;
    let token = add_token(&dir, &joined, &name, (host.clone(), port), expires, uses)?;
    let expires = date(expires);
    if call.format == Format::Json {
        env.print_json(&Created {
            schema: SCHEMA,
            cluster: name.as_str(),
            token: token.to_string(),
            expires,
            uses,
        });
    } else {
        let (purpose, option) = if renews {
            (", to get a new certificate and key", " --renew")
        } else {
            ("", "")
        };
        env.print_error(format_args!(
            "Run this on each node of cluster \"{name}\", as root{purpose}. It works until {expires}, for up to \
             {uses} nodes.\nNodes connect to {}. If that is not how they reach this server, add --host HOST[:PORT].",
            host_text(&host, port)
        ));
        env.print(format_args!(
            "corosync-qdevice-net-certutil --join {token}{option}"
        ));
    }
    env.written().map_err(|error| {
        // If this fails too, the token expires unused.
        let _ = joined.write_tokens(&old_tokens);
        Failure::failed(format!(
            "Cannot write the output: {error}. No token was created"
        ))
    })
}

/// Properties of a new token.
#[derive(Debug, Clone)]
pub struct TokenRequest {
    pub cluster: String,
    /// Host and port at which the nodes reach this server. `None` stands for its own name or address, with `own_port`.
    pub address: Option<(String, u16)>,
    pub own_port: u16,
    pub lifetime: Duration,
    /// Maximum number of nodes that can use the token.
    pub uses: u32,
}

/// A new token.
#[derive(Debug, Clone)]
pub struct Issued {
    pub token: String,
    /// Address in the token.
    pub address: String,
    pub expires: String,
}

/// Creates a token without printing it.
pub(crate) fn issue(env: &Env<'_>, request: &TokenRequest) -> Result<Issued, Failure> {
    let name = cluster_name(request.cluster.as_ref())?;
    let dir = env.existing_database(Side::Server)?;
    let address = match &request.address {
        Some(address) => address.clone(),
        None => (own_host()?, request.own_port),
    };
    let locked = lock(&dir)?;
    let expires = Utc::now() + request.lifetime;
    let joined = JoinedDir::create(&locked, Owner::of(&env.server_dir()))?;
    let token = add_token(&dir, &joined, &name, address, expires, request.uses)?;
    Ok(Issued {
        token: token.to_string(),
        address: host_text(&token.host, token.port),
        expires: date(expires),
    })
}

/// Creates a token, and stores it among the open ones.
fn add_token(
    dir: &Path,
    joined: &JoinedDir,
    name: &CertifiedName,
    (host, port): (String, u16),
    expires: DateTime<Utc>,
    uses: u32,
) -> Result<JoinToken, Failure> {
    let token = JoinToken::new(host, port, existing_authority(dir)?.certificate())?;
    let mut tokens = OpenTokens::read(dir)?;
    let now = Utc::now().timestamp();
    tokens.add(&token.key()?, name, expires.timestamp(), uses, now);
    joined.write_tokens(&tokens)?;
    Ok(token)
}

/// Returns the nodes that have joined a cluster. `None` if the server has signed no certificate for it.
pub(crate) fn enrolled_nodes(env: &Env<'_>, cluster: &str) -> Result<Option<Vec<String>>, Failure> {
    let dir = env.existing_database(Side::Server)?;
    Ok(nodes_of(&dir, &cluster_name(cluster.as_ref())?)?)
}

fn nodes_of(dir: &Path, name: &CertifiedName) -> Result<Option<Vec<String>>, CertError> {
    let mut known = from_files(dir, Utc::now())?;
    known.retain(|entry| entry.clusters == [name.as_str()]);
    if known.is_empty() {
        return Ok(None);
    }
    Ok(Some(
        known.into_iter().filter_map(|entry| entry.node).collect(),
    ))
}

/// Revokes all tokens of a cluster.
pub(crate) fn revoke(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let name = cluster_name(&call.name)?;
    let dir = env.existing_database(Side::Server)?;
    let ended = end_tokens(&lock(&dir)?, &name, Owner::of(&env.server_dir()))?;
    env.print(format_args!(
        "Tokens of cluster \"{name}\" that can no longer be used: {ended}"
    ));
    Ok(())
}

/// Removes all tokens of a cluster. Returns the number of tokens that were still valid.
pub(crate) fn end_tokens(
    database: &LockedDir,
    name: &CertifiedName,
    owner: Owner,
) -> Result<usize, CertError> {
    let mut tokens = OpenTokens::read(database.dir())?;
    if tokens == OpenTokens::default() {
        return Ok(0);
    }
    let ended = tokens.revoke(name, Utc::now().timestamp());
    JoinedDir::open(database, owner)?.write_tokens(&tokens)?;
    Ok(ended)
}

/// Returns the error for a cluster name that already has certificates.
fn already_known(name: &CertifiedName, nodes: &[String]) -> Failure {
    let nodes = match nodes.len() {
        0 => String::new(),
        _ => format!(", with {}", nodes.join(", ")),
    };
    Failure::failed(format!(
        "Cluster \"{name}\" is already enrolled{nodes}. Two clusters must not share a name. If it is the same \
         cluster, run: corosync-qnetd-certutil --token --add -n {}",
        shell_word(name.as_str())
    ))
}

/// Returns the name or address under which other hosts probably reach this one.
///
/// A short host name is not used, because the nodes may be in another domain.
fn own_host() -> Result<String, Failure> {
    let name = host_name();
    if name.contains('.') && name.parse::<IpAddr>().is_err() && is_remote(&name) {
        return Ok(name);
    }
    source_address().ok_or_else(|| {
        Failure::usage("Cannot find out the address of this server. Add --host HOST[:PORT]")
    })
}

/// Returns whether a name has an address that other hosts can reach. False if the name servers do not reply soon.
fn is_remote(name: &str) -> bool {
    let (sender, reply) = mpsc::channel();
    let name = name.to_owned();
    thread::spawn(move || {
        let mut addresses = (name.as_str(), 0).to_socket_addrs().into_iter().flatten();
        let _ = sender.send(addresses.any(|address: SocketAddr| !address.ip().is_loopback()));
    });
    reply.recv_timeout(LOOKUP_TIMEOUT).unwrap_or(false)
}

/// Maximum time to resolve the name of this host.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the source address of the default route. Connects a UDP socket, which sends no packet.
fn source_address() -> Option<String> {
    let routes = [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")];
    routes.into_iter().find_map(|(any, remote)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(remote).ok()?;
        let address = socket.local_addr().ok()?.ip();
        (!address.is_loopback() && !address.is_unspecified()).then(|| address.to_string())
    })
}
