//! `--token` and `--revoke-tokens`: tokens with which nodes join a cluster.

use crate::server::ca::existing_authority;
use crate::server::joined::JoinedDir;
use crate::shared::command_line::{Format, ServerCall, ServerOperation, cluster_name};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock};
use crate::shared::inventory::{Entry, date, from_files};
use crate::shared::listing::SCHEMA;
use chrono::Utc;
use libqdevice::certs::{
    CertError, CertifiedName, JoinToken, LockedDir, OpenTokens, Side, host_text, shell_word,
};
use libqdevice::io::host_name;
use serde::Serialize;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};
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
    let now = Utc::now();
    let locked = lock(&dir)?;
    let known = from_files(&dir, now)?.into_iter();
    let known: Vec<_> = known
        .filter(|entry| entry.clusters == [name.as_str()])
        .collect();
    let renews = call.operation == ServerOperation::Renew;
    if !known.is_empty() && !call.adds && !renews {
        return Err(already_known(&name, &known));
    }
    let authority = existing_authority(&dir)?;
    let token = JoinToken::new(host.clone(), port, authority.certificate())?;
    let expires = now + call.ttl;
    let joined = JoinedDir::create(&locked, Owner::of(&env.server_dir()))?;
    let old_tokens = OpenTokens::read(&dir)?;
    let mut tokens = old_tokens.clone();
    tokens.add(
        &token.key()?,
        &name,
        expires.timestamp(),
        call.uses,
        now.timestamp(),
    );
    joined.write_tokens(&tokens)?;
    let (expires, uses) = (date(expires), call.uses);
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
fn already_known(name: &CertifiedName, known: &[Entry]) -> Failure {
    let nodes: Vec<&str> = known
        .iter()
        .filter_map(|entry| entry.node.as_deref())
        .collect();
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
