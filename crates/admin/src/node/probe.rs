//! Connects to the server like a node, but without joining the cluster.
//!
//! It never reports a membership, so it gets no vote. The test of the certificates sends an echo
//! request in place of INIT. If the server accepts our certificate and cluster name, it replies
//! with an error, because INIT is missing.
//! Otherwise it closes the connection.

use libqdevice::base::{ClusterName, NodeId, RingId, TlsMismatch, TlsSupport};
use libqdevice::wire::{Echo, Init, InitReply, Message, MsgType, Plain, PreInit, PreInitReply};
use qdevice_pki::tls::{Connector, Misdated, TlsFault, Transport};
use qdevice_system::framed::{Framed, LinkError, Reading};
use qdevice_system::os_error;
use qdevice_system::runtime::run_to_end;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

type Link = Framed<Transport>;

/// Server to connect to, and the name of our cluster.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) cluster: ClusterName,
}

impl Target {
    pub(crate) fn new(host: &str, port: u16, cluster: ClusterName) -> Self {
        Self {
            host: host.to_owned(),
            port,
            cluster,
        }
    }
}

/// Result of a test connection.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The server accepted this node.
    Accepted {
        address: SocketAddr,
        /// Whether the server requests a client certificate.
        needs_certificate: bool,
        /// Set if the server's certificate has invalid dates. The connection is still accepted.
        misdated: Option<Misdated>,
    },
    /// The server does not use TLS.
    NoTls { address: SocketAddr },
}

/// Result of a test connection with the settings of the daemon.
#[derive(Debug)]
pub(crate) enum Trial {
    Accepted,
    Mismatch(TlsMismatch),
    /// The daemon would use TLS, which this node cannot.
    NeedsCertificates,
}

/// Failed step of a test connection, with the reason.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) enum Error {
    /// The host name cannot be resolved.
    Unresolved(String),
    /// No address accepts a connection.
    Unreachable(String),
    /// The peer does not speak the protocol.
    NotQnetd(String),
    /// The server has replied to the first, short message only. Certificates need large packets.
    #[error(
        "TLS stalled for {} seconds, although corosync-qnetd replied to a short message. Large packets are probably being \
         dropped, so check the MTU of the path (VPN, tunnel) and look for packet loss",
        STEP_TIMEOUT.as_secs()
    )]
    Stalled,
    /// The TLS handshake failed.
    Handshake(TlsFault),
    /// The server rejected this node.
    Refused(TlsFault),
}

/// Checks that the server is reachable and accepts this node. Then disconnects.
pub(crate) fn probe(target: &Target, connector: &Connector) -> Result<Outcome, Error> {
    block_on(connect_with_tls(target, connector))
}

/// Like [`probe`], but uses TLS only if a daemon with this value of `tls` would.
///
/// `connector` is `None` if the node has no usable certificates. The trial then ends before TLS.
pub(crate) fn probe_as_node(
    target: &Target,
    tls: TlsSupport,
    has_verified: bool,
    connector: Option<&Connector>,
) -> Result<Trial, Error> {
    block_on(async {
        let (mut framed, reply) = greet(connect(target).await?, target).await?;
        let Some(of_server) = reply.tls else {
            return Err(Error::NotQnetd("unexpected reply".to_owned()));
        };
        if let Some(mismatch) = TlsMismatch::of(of_server, tls, has_verified) {
            return Ok(Trial::Mismatch(mismatch));
        }
        if [tls, of_server].contains(&TlsSupport::Unsupported) {
            end_plain_trial(&mut framed).await;
            return Ok(Trial::Accepted);
        }
        let Some(connector) = connector else {
            return Ok(Trial::NeedsCertificates);
        };
        let (mut framed, _) = start_tls(framed, connector).await?;
        with_timeout(check_accepted(&mut framed), || Error::Stalled).await?;
        Ok(Trial::Accepted)
    })
}

/// Shows the server that this was a trial. It would take a client that leaves right after the
/// greeting for a C node with other TLS settings.
async fn end_plain_trial(framed: &mut Link) {
    // The greeting has already answered the caller's question.
    let _ = exchange(framed, &Message::EchoRequest(Echo::new(2))).await;
}

/// Returns the random number of the server process. The C program has none.
///
/// The server rejects an INIT without a node id, but its reply has that number.
pub(crate) fn process(
    target: &Target,
    connector: Option<&Connector>,
) -> Result<Option<u64>, Error> {
    let init = Init {
        node: None,
        supported_messages: Some(vec![MsgType::Relay.number()]),
        ..Init::ffsplit(3, NodeId(0), RingId::new(0, 0))
    };
    Ok(reply_to(init, target, connector)?.and_then(|reply| reply.run))
}

/// Sends an INIT, and disconnects after the reply. `None` if the server replies with another
/// message.
pub(crate) fn reply_to(
    init: Init,
    target: &Target,
    connector: Option<&Connector>,
) -> Result<Option<InitReply>, Error> {
    block_on(async {
        let (mut framed, reply) = greet(connect(target).await?, target).await?;
        if let Some(connector) = connector.filter(|_| reply.tls != Some(TlsSupport::Unsupported)) {
            framed = start_tls(framed, connector).await?.0;
        }
        Ok(match exchange(&mut framed, &Message::Init(init)).await? {
            Some(Message::InitReply(reply)) => Some(reply),
            Some(_) | None => None,
        })
    })
}

fn block_on<T>(steps: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    run_to_end(steps).map_err(|error| Error::Unreachable(error.to_string()))?
}

async fn connect_with_tls(target: &Target, connector: &Connector) -> Result<Outcome, Error> {
    let stream = connect(target).await?;
    let address = stream
        .peer_addr()
        .map_err(|error| Error::Unreachable(error.to_string()))?;
    let (mut framed, reply) = greet(stream, target).await?;
    if reply.tls == Some(TlsSupport::Unsupported) {
        end_plain_trial(&mut framed).await;
        return Ok(Outcome::NoTls { address });
    }
    let (mut framed, misdated) = start_tls(framed, connector).await?;
    with_timeout(check_accepted(&mut framed), || Error::Stalled).await?;
    Ok(Outcome::Accepted {
        address,
        needs_certificate: reply.client_cert_required.is_some_and(|flag| flag != 0),
        misdated,
    })
}

async fn start_tls(
    mut framed: Link,
    connector: &Connector,
) -> Result<(Link, Option<Misdated>), Error> {
    let start = Message::StartTls(Plain { seq: Some(2) });
    queue(&mut framed, &start);
    let sent = async { framed.send_all().await.map_err(not_qnetd) };
    with_timeout(sent, || Error::Stalled).await?;
    let (transport, read) = framed.into_parts();
    let handshake = async {
        let done = connector.connect(transport, read).await;
        done.map_err(Error::Handshake)
    };
    let (transport, misdated) = with_timeout(handshake, || Error::Stalled).await?;
    Ok((Framed::new(transport, MAX_MESSAGE_SIZE), misdated))
}

/// Connects to the first address of the server that accepts a connection.
async fn connect(target: &Target) -> Result<TcpStream, Error> {
    let lookup = tokio::net::lookup_host((target.host.as_str(), target.port));
    let addresses = match timeout(STEP_TIMEOUT, lookup).await {
        Ok(Ok(addresses)) => addresses,
        Ok(Err(error)) => return Err(Error::Unresolved(error.to_string())),
        Err(_) => return Err(Error::Unresolved("timed out".to_owned())),
    };
    let mut reasons = Vec::new();
    for address in addresses {
        match timeout(STEP_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Ok(Err(error)) => reasons.push((address, os_error::Plain(&error).to_string())),
            Err(_) => reasons.push((address, "timed out".to_owned())),
        }
    }
    let shown = |(address, why): (SocketAddr, String)| {
        // The caller names the server.
        if address.ip().to_string() == target.host {
            why
        } else {
            format!("{address}: {why}")
        }
    };
    let reasons: Vec<String> = reasons.into_iter().map(shown).collect();
    Err(Error::Unreachable(reasons.join("; ")))
}

async fn greet(stream: TcpStream, target: &Target) -> Result<(Link, PreInitReply), Error> {
    let mut framed = Framed::new(Transport::Plain(stream), MAX_MESSAGE_SIZE);
    let preinit = Message::PreInit(PreInit::new(1, target.cluster.clone()));
    match exchange(&mut framed, &preinit).await? {
        Some(Message::PreInitReply(reply)) => Ok((framed, reply)),
        Some(_) | None => Err(Error::NotQnetd("unexpected reply".to_owned())),
    }
}

/// Sends a request, and returns the reply. `None` if the reply is malformed.
async fn exchange(framed: &mut Link, request: &Message) -> Result<Option<Message>, Error> {
    queue(framed, request);
    let reply = async { framed.next(Reading::On).await.map_err(not_qnetd) };
    Ok(with_timeout(reply, silent).await?.ok())
}

/// Checks that the server accepts this node.
///
/// With TLS 1.3, the server checks our certificate only after our handshake has succeeded. So this
/// function first waits for an alert. Sending data at once could reset the connection, and the
/// alert would be lost.
async fn check_accepted(framed: &mut Link) -> Result<(), Error> {
    if let Ok(Err(error)) = timeout(ALERT_TIMEOUT, framed.next(Reading::On)).await {
        return Err(rejected(&error));
    }
    queue(framed, &Message::EchoRequest(Echo::new(3)));
    match framed.next(Reading::On).await {
        Ok(_) => Ok(()),
        Err(error) => Err(rejected(&error)),
    }
}

fn queue(framed: &mut Link, message: &Message) {
    // Encoding fails only if the cluster name is too long for a node. The missing reply is then
    // reported.
    if let Ok(frame) = message.encode(MAX_MESSAGE_SIZE) {
        framed.queue(frame);
    }
}

async fn with_timeout<T>(
    step: impl Future<Output = Result<T, Error>>,
    late: fn() -> Error,
) -> Result<T, Error> {
    let done = timeout(STEP_TIMEOUT, step).await;
    done.unwrap_or_else(|_| Err(late()))
}

/// Returns the error for a peer that has not replied at all.
fn silent() -> Error {
    Error::NotQnetd(format!(
        "no reply within {} seconds. If this is corosync-qnetd, either it has hung or packets are being lost",
        STEP_TIMEOUT.as_secs()
    ))
}

fn not_qnetd(error: LinkError) -> Error {
    Error::NotQnetd(error.to_string())
}

fn rejected(error: &LinkError) -> Error {
    Error::Refused(match error {
        LinkError::Closed => {
            TlsFault::internal("the arbiter closed the connection without giving a reason")
        }
        LinkError::Read(error) | LinkError::Write(error) => {
            let fault = error.get_ref().and_then(|inner| inner.downcast_ref());
            fault.cloned().unwrap_or_else(|| TlsFault::internal(error))
        }
    })
}

/// Timeout of each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to wait for an alert about our certificate. A later alert is also recognized.
const ALERT_TIMEOUT: Duration = Duration::from_millis(300);

/// Maximum message size, as in the daemon before INIT.
const MAX_MESSAGE_SIZE: usize = 1 << 15;
