//! `--answer-join DATABASE NICKNAME...`: issues a certificate to one node that joins with a token.
//!
//! corosync-qnetd starts this program for each such node, with the connection as standard input. A
//! failure of this program cannot stop corosync-qnetd. The result is one line of JSON on standard
//! output.

use crate::server::authorities::authority_for;
use crate::server::joined::JoinedDir;
use crate::server::terms;
use crate::shared::failure::Failure;
use crate::shared::files::Owner;
use crate::shared::inventory::{certificates, must_not_be_revoked_in};
use crate::shared::join_link::{Link, SignMe, Signed, Welcome};
use jiff::Timestamp;
use libqdevice::wire::Hello;
use openssl::ssl::{Ssl, SslContext, SslMethod, SslOptions, SslVersion};
use openssl::x509::X509;
use qdevice_pki::certs::{
    CertError, Filter, JoinResult, LockedDir, Offer, Offered, OpenToken, OpenTokens, Request,
    SERVER_NICKNAME, Side, TokenFault, TokenKey, random,
};
use qdevice_system::runtime::run_to_end;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_openssl::SslStream;

/// Issues a certificate to the node that is connected to standard input. Returns the exit status.
///
/// `nicknames` are those of the server's certificates. A daemon of 4.0.0-rc.12 passes none.
pub fn run(database: &OsString, nicknames: &[OsString]) -> u8 {
    let texts = nicknames
        .iter()
        .map(|one| one.to_string_lossy().into_owned());
    let mut nicknames: Vec<String> = texts.collect();
    if nicknames.is_empty() {
        nicknames.push(SERVER_NICKNAME.to_owned());
    }
    let result = serve(Path::new(database), &nicknames).unwrap_or_else(JoinResult::Refused);
    let is_joined = matches!(result, JoinResult::Joined { .. });
    // Nobody reads it if corosync-qnetd has stopped in the meantime.
    if let Ok(text) = serde_json::to_string(&result) {
        let _ = writeln!(io::stdout(), "{text}");
    }
    u8::from(!is_joined)
}

fn serve(database: &Path, nicknames: &[String]) -> Result<JoinResult, String> {
    let offer = Offer::load(database, nicknames).map_err(|error| error.to_string())?;
    let offered = offer.for_new_nodes();
    let context = context(offered).map_err(|error| error.to_string())?;
    let text = |error: io::Error| error.to_string();
    let socket = io::stdin()
        .as_fd()
        .try_clone_to_owned()
        .map(std::net::TcpStream::from)
        .map_err(text)?;
    run_to_end(async {
        socket.set_nonblocking(true).map_err(text)?;
        let socket = TcpStream::from_std(socket).map_err(text)?;
        // Strangers get much less time than nodes with a token.
        let proven = timeout(PROOF_TIMEOUT, prove(socket, &context, database)).await;
        let (mut link, id, token) =
            proven.map_err(|_| "did not send a token in time".to_owned())??;
        let request: SignMe = match link.receive().await {
            Ok(request) => request,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return match token.fault(Timestamp::now().as_second()) {
                    None => Ok(JoinResult::Checked),
                    Some(fault) => Err(fault_text(fault)),
                };
            }
            Err(error) => return Err(text(error)),
        };
        let cluster = token.cluster;
        let node = plain_name(&request.node);
        let (reply, result) = match sign(database, offered, id, &node, &request) {
            Ok(certificate) => {
                let pem = certificate.to_pem().map_err(|error| error.to_string())?;
                (
                    Signed::Certificate(String::from_utf8_lossy(&pem).into_owned()),
                    Ok(JoinResult::Joined { cluster, node }),
                )
            }
            Err(Refusal::Token(fault)) => (Signed::Refused(fault), Err(fault_text(fault))),
            Err(Refusal::Other(text)) => (Signed::Failed(text.clone()), Err(text)),
        };
        // The certificate exists, also if the node does not receive it. The node can repeat its
        // request.
        let _ = link.send(&reply).await;
        link.close().await;
        result
    })
    .map_err(text)?
}

/// Performs the TLS handshake, and checks that the node has a token.
async fn prove(
    socket: TcpStream,
    context: &SslContext,
    database: &Path,
) -> Result<(Link, [u8; 8], OpenToken), String> {
    let ssl = Ssl::new(context).map_err(|error| error.to_string())?;
    let mut stream = SslStream::new(ssl, socket).map_err(|error| error.to_string())?;
    let accepted = Pin::new(&mut stream).accept().await;
    accepted.map_err(|error| format!("the TLS handshake failed: {error}"))?;
    let mut tokens = OpenTokens::read(database).map_err(|error| error.to_string())?;
    // An unknown token is compared with a random key, so it takes the same time as a wrong proof.
    let unknown = TokenKey {
        id: [0; 8],
        key: random().map_err(|error| error.to_string())?,
    };
    let mut link = Link::new(stream);
    let received = link
        .receive_line()
        .await
        .map_err(|error| error.to_string())?;
    let hello = Hello::parse(&received).ok_or("sent an invalid token")?;
    let known = tokens.key(hello.id);
    let key = known.as_ref().unwrap_or(&unknown);
    let is_proven = key
        .accepts_node(&hello.proof, link.ssl())
        .map_err(|error| error.to_string())?;
    let own = key.proof(link.ssl()).map_err(|error| error.to_string())?;
    let fault = match tokens.token(hello.id) {
        Some(token) if is_proven => match token.fault(Timestamp::now().as_second()) {
            // A node may repeat its request after the last use. `sign` checks that.
            fault @ (None | Some(TokenFault::UsedUp)) => {
                let welcome = Welcome::Proven {
                    proof: hex::encode(own),
                    cluster: token.cluster.clone(),
                    is_used_up: fault.is_some(),
                    terms: terms::of(&token.cluster),
                };
                link.send(&welcome)
                    .await
                    .map_err(|error| error.to_string())?;
                return Ok((link, hello.id, token.clone()));
            }
            Some(fault) => fault,
        },
        Some(_) | None => TokenFault::Unknown,
    };
    let _ = link.send(&Welcome::Refused(fault)).await;
    link.close().await;
    Err(fault_text(fault))
}

/// Why a request is not signed.
enum Refusal {
    Token(TokenFault),
    Other(String),
}

impl<E: Into<Failure>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::Other(error.into().lines(Side::Server).join(" "))
    }
}

/// Signs a node's request and counts the use of the token.
fn sign(
    database: &Path,
    offered: &Offered,
    id: [u8; 8],
    node: &str,
    asked: &SignMe,
) -> Result<X509, Refusal> {
    let request = Request::parse(asked.request.as_bytes())?;
    let key = request.key()?;
    let locked = LockedDir::lock(database, LOCK_TIMEOUT)?;
    let joined = JoinedDir::open(&locked, Owner::caller())?;
    let now = Timestamp::now();
    // Read again: other nodes may have used the token, or it was revoked.
    let mut tokens = OpenTokens::read(database)?;
    let token = tokens
        .token(id)
        .ok_or(Refusal::Token(TokenFault::Unknown))?;
    if request.name().as_str() != token.cluster {
        let text = format!("the token is for cluster \"{}\"", token.cluster);
        return Err(Refusal::Other(text));
    }
    let issued = certificates(database, Side::Server, &Filter::key(&key), now)?;
    must_not_be_revoked_in(&issued, &key)?;
    // A node that has not received the reply repeats its request.
    let mut same_key = issued.into_iter().filter(|entry| {
        let public = entry.certificate.public_key();
        entry.node.is_some() && public.is_ok_and(|public| public.public_eq(&key))
    });
    if let Some(issued) = same_key.next() {
        return Ok(issued.certificate);
    }
    if let Some(fault) = token.fault(now.as_second()) {
        return Err(Refusal::Token(fault));
    }
    // Count first: a killed run may lose a use, but never adds one.
    token.nodes.push(node.to_owned());
    joined.write_tokens(&tokens)?;
    let authority = authority_for(database, &offered.own.certificate)?;
    Ok(joined.issue(authority, &request, node)?)
}

/// Creates the TLS context. Unlike in other connections, the server also sends the CA's
/// certificate.
fn context(offered: &Offered) -> Result<SslContext, CertError> {
    let own = &offered.own;
    let authority = offered.anchors.own_issuers().first();
    let build = || {
        let mut context = SslContext::builder(SslMethod::tls_server())?;
        context.set_min_proto_version(Some(SslVersion::TLS1_3))?;
        context.set_options(SslOptions::NO_TICKET);
        context.set_certificate(&own.certificate)?;
        context.set_private_key(&own.key)?;
        if let Some(authority) = authority {
            context.add_extra_chain_cert(authority.certificate.clone())?;
        }
        Ok(context.build())
    };
    build().map_err(CertError::openssl("configuring TLS"))
}

/// Replaces unusual characters in the host name of a node, because the name is written to files and
/// log lines.
fn plain_name(name: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    let name: String = name.chars().take(64).collect();
    if name.is_empty() {
        return "unnamed".to_owned();
    }
    name.replace(|c| !plain(c), "_")
}

fn fault_text(fault: TokenFault) -> String {
    match fault {
        TokenFault::Unknown => "sent an unknown token or an invalid proof",
        TokenFault::Expired => "the token has expired",
        TokenFault::UsedUp => "the token is used up",
    }
    .to_owned()
}

/// Maximum time from the start until the node has proven its token.
const PROOF_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time to wait for the database.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_name_cannot_break_a_line() {
        assert_eq!(plain_name("n1.example.org"), "n1.example.org");
        assert_eq!(plain_name("a\n-----BEGIN x"), "a_-----BEGIN_x");
        assert_eq!(plain_name(""), "unnamed");
        assert_eq!(plain_name(&"ü".repeat(100)), "_".repeat(64));
    }
}
