//! The exchange in which a node gets a certificate from the server for a token.

use crate::node::daemon::{identity, server_name};
use crate::node::identity::NewIdentity;
use crate::node::probe::{Outcome, Target, probe};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::join_link::{Link, SignMe, Signed, Terms, Welcome};
use crate::shared::key_choice::KeyChoice;
use hex::FromHex;
use libqdevice::base::{ClusterName, Millis, host_text, shell_word};
use libqdevice::wire::{Hello, JoinMessage};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslVerifyMode, SslVersion};
use openssl::x509::{X509, X509Req};
use qdevice_pki::certs::{
    Anchors, CertError, CertifiedName, Credential, JoinToken, Key, Request, SERVER_NAME, Side,
    TokenFault, TokenKey, certified_names, chain_fault, generate_key, parse_certificate,
};
use qdevice_pki::tls::Connector;
use qdevice_system::address::Family;
use qdevice_system::runtime::run_to_end;
use qdevice_system::{clock, firewall, host_name};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};
use tokio_openssl::SslStream;

pub(super) fn has_other_ca(dir: &Path, token: &JoinToken) -> bool {
    identity(dir).is_ok_and(|own| !own.anchors.iter().any(|anchor| token.is_of(anchor)))
}

/// Returns the cluster name of this node if the server of the token already accepts the node's
/// certificate.
pub(super) fn accepted_cluster(
    dir: &Path,
    token: &JoinToken,
    configured: Option<&str>,
) -> Option<String> {
    let identity = identity(dir).ok()?;
    let own = identity.own.ok()?;
    let authority = identity.anchors.iter().find(|anchor| token.is_of(anchor))?;
    let certified = certified_names(&own.certificate).into_iter().next()?;
    let name = String::from_utf8(certified).ok()?;
    if configured.is_some_and(|configured| !configured.eq_ignore_ascii_case(&name)) {
        return None;
    }
    let connector = Connector::new(Some(&own), &Anchors::of(authority), &server_name()).ok()?;
    let accepted = probe(&target(token, &name), &connector);
    matches!(accepted, Ok(Outcome::Accepted { .. })).then_some(name)
}

fn target(token: &JoinToken, cluster: &str) -> Target {
    Target::new(
        &token.host,
        token.port,
        ClusterName::new(cluster.as_bytes()),
    )
}

/// Command that creates another token, without the name of the cluster at its end.
const ADD_TOKEN: &str = "corosync-qnetd-tool token --add";

/// An enrolment in progress.
pub(crate) struct Joining {
    token: JoinToken,
    token_key: TokenKey,
    /// Key of the node. All attempts use the same key, so that the server returns the same
    /// certificate.
    key: Key,
    /// Cluster name in `corosync.conf`, if the node belongs to a cluster.
    configured: Option<String>,
    /// Address of the server, for messages.
    server: String,
}

/// Statements of the server about a token.
struct Greeting {
    cluster: String,
    is_used_up: bool,
    terms: Terms,
}

/// Reason why an attempt to enrol failed.
enum Attempt {
    /// Another attempt may succeed.
    Retry(String),
    Failed(Failure),
}

impl From<Failure> for Attempt {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<CertError> for Attempt {
    fn from(error: CertError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<io::Error> for Attempt {
    fn from(error: io::Error) -> Self {
        Self::Retry(if error.kind() == io::ErrorKind::UnexpectedEof {
            "the arbiter closed the connection".to_owned()
        } else {
            error.to_string()
        })
    }
}

impl From<Elapsed> for Attempt {
    fn from(late: Elapsed) -> Self {
        io::Error::from(late).into()
    }
}

impl Joining {
    pub(super) const fn token(&self) -> &JoinToken {
        &self.token
    }

    pub(crate) fn new(token: JoinToken, configured: Option<String>) -> Result<Self, Failure> {
        Ok(Self {
            token_key: token.key()?,
            key: generate_key(KeyChoice::of_host(Side::Node).kind()?.unwrap_or_default())?,
            server: host_text(&token.host, token.port),
            token,
            configured,
        })
    }

    /// Gets a certificate, checks that the server accepts it, and stores it. Returns the name of
    /// the cluster.
    pub(crate) fn run(&self, env: &mut Env<'_>) -> Result<String, Failure> {
        let identity = self.retry(async || self.enrol().await)?;
        self.check_accepted(&identity)?;
        let cluster = identity.cluster.clone();
        identity.store(env, self.configured.as_deref())?;
        Ok(cluster)
    }

    /// Checks that the server would enrol this node, without using the token up.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.retry(async || {
            let (link, _, greeting) = self.begin().await?;
            link.close().await;
            if greeting.is_used_up {
                return Err(self.refused(Some(TokenFault::UsedUp)).into());
            }
            Ok(())
        })
    }

    /// Asks the server about the cluster of the token, without using the token up.
    pub(crate) fn terms(&self) -> Result<Terms, Failure> {
        self.retry(async || {
            let (link, _, greeting) = self.begin().await?;
            link.close().await;
            Ok(greeting.terms)
        })
    }

    /// Repeats an attempt while the server is busy.
    fn retry<T>(&self, attempt: impl AsyncFn() -> Result<T, Attempt>) -> Result<T, Failure> {
        let end = clock::now().after(RETRY_TIME);
        let result = run_to_end(async {
            loop {
                match attempt().await {
                    Ok(value) => return Ok(value),
                    Err(Attempt::Failed(failure)) => return Err(failure),
                    Err(Attempt::Retry(reason)) if clock::now() >= end => {
                        return Err(
                            self.unreachable(&reason, "Check that corosync-qnetd is running")
                        );
                    }
                    Err(Attempt::Retry(_)) => {
                        let random = qdevice_pki::certs::random::<1>()?;
                        sleep(Duration::from_millis(200 + 4 * u64::from(random[0]))).await;
                    }
                }
            }
        });
        result.map_err(|error| Failure::failed(format!("Cannot connect: {error}")))?
    }

    fn unreachable(&self, reason: &str, fix: &str) -> Failure {
        let server = &self.server;
        Failure::failed(format!(
            "Cannot join through {server}: {reason}. {fix}. Then try again."
        ))
        .exiting_with(3)
    }

    /// Proves the token to its server. Returns the connection, the server's CA and its statements
    /// about the token.
    async fn begin(&self) -> Result<(Link, X509, Greeting), Attempt> {
        let mut stream = self.connect().await?;
        self.ask(&mut stream).await?;
        let (mut link, authority) = self.handshake(stream).await?;
        let greeting = self.prove(&mut link).await?;
        if let Some(configured) = &self.configured {
            if *configured != greeting.cluster {
                return Err(Failure::failed(format!(
                    "The token is for cluster \"{}\", but this node belongs to \"{}\" (corosync.conf). If this is a new node, \
                     first copy its cluster's corosync.conf to it.",
                    greeting.cluster.escape_debug(),
                    configured.escape_debug()
                ))
                .into());
            }
        }
        Ok((link, authority, greeting))
    }

    /// Gets a certificate.
    async fn enrol(&self) -> Result<NewIdentity, Attempt> {
        let (mut link, authority, Greeting { cluster, .. }) = self.begin().await?;
        let certificate = self.request(&mut link, &cluster).await?;
        link.close().await;
        let identity = NewIdentity {
            authority,
            own: Credential {
                certificate,
                key: self.key.clone(),
            },
            cluster,
        };
        if let Some(fault) = identity.fault()? {
            return Err(self.intercepted(fault).into());
        }
        Ok(identity)
    }

    async fn connect(&self) -> Result<TcpStream, Attempt> {
        let (host, port) = (self.token.host.as_str(), self.token.port);
        let addresses: Vec<SocketAddr> = timeout(CONNECT_TIMEOUT, lookup_host((host, port)))
            .await
            .unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| self.unreachable(&error.to_string(), "Check the name in the token"))?
            .collect();
        let family = addresses
            .first()
            .map_or(Family::V4, |first| Family::of(first.ip()));
        let fix = format!(
            "Check that corosync-qnetd is running, and {}",
            firewall::open_port(family, port)
        );
        timeout(CONNECT_TIMEOUT, TcpStream::connect(&addresses[..]))
            .await
            .unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| self.unreachable(&error.to_string(), &fix).into())
    }

    /// Asks the server to start the enrolment.
    async fn ask(&self, stream: &mut TcpStream) -> Result<(), Attempt> {
        let mut header = [0; 6];
        let exchange = async {
            stream.write_all(&JoinMessage::Request.frame()).await?;
            stream.read_exact(&mut header).await
        };
        timeout(CONNECT_TIMEOUT, exchange).await??;
        match JoinMessage::from_number(u16::from_be_bytes([header[0], header[1]])) {
            Some(JoinMessage::Start) => Ok(()),
            Some(JoinMessage::Busy) => Err(Attempt::Retry("too many nodes are joining".to_owned())),
            Some(JoinMessage::NoToken) => Err(self.refused(None).into()),
            Some(JoinMessage::Request) | None => {
                let host = &self.token.host;
                Err(Failure::failed(format!(
                    "The corosync-qnetd on {host} does not support joining, or runs without TLS. Run there: \
                     corosync-qnetd-certutil --bundle -n {}",
                    self.cluster_word()
                ))
                .into())
            }
        }
    }

    /// Performs the TLS handshake and checks that the server belongs to the CA of the token.
    ///
    /// Ignores the dates of certificates, because the clock of a new node may not be set yet.
    async fn handshake(&self, stream: TcpStream) -> Result<(Link, X509), Attempt> {
        let build = || {
            let mut context = SslContext::builder(SslMethod::tls_client())?;
            context.set_min_proto_version(Some(SslVersion::TLS1_3))?;
            // OpenSSL would check the dates. The chain is checked below.
            context.set_verify(SslVerifyMode::NONE);
            SslStream::new(Ssl::new(&context.build())?, stream)
        };
        let mut stream = build().map_err(CertError::openssl("configuring TLS"))?;
        let connected = timeout(CONNECT_TIMEOUT, Pin::new(&mut stream).connect()).await;
        connected?.map_err(|error| Attempt::Retry(format!("the TLS handshake failed: {error}")))?;
        let ssl = stream.ssl();
        let chain = ssl.peer_cert_chain().into_iter().flatten();
        let authority = chain
            .map(ToOwned::to_owned)
            .find(|one| self.token.is_of(one));
        let is_server = match (&authority, ssl.peer_certificate()) {
            (Some(authority), Some(server)) => {
                let names = certified_names(&server);
                let fault = chain_fault(&server, std::slice::from_ref(authority), Side::Server)?;
                names
                    .iter()
                    .any(|name| name.eq_ignore_ascii_case(SERVER_NAME.as_bytes()))
                    && fault.is_none()
            }
            _ => false,
        };
        match authority {
            Some(authority) if is_server => Ok((Link::new(stream), authority)),
            _ => Err(self
                .intercepted("it uses a different certificate authority")
                .into()),
        }
    }

    /// Proves the token to the server, and checks that the server knows it.
    async fn prove(&self, link: &mut Link) -> Result<Greeting, Attempt> {
        let hello = Hello {
            id: self.token_key.id,
            proof: self.token.proof(link.ssl())?,
        };
        link.send_line(hello.line()).await?;
        match link.receive().await? {
            Welcome::Refused(fault) => Err(self.refused(Some(fault)).into()),
            Welcome::Proven {
                proof,
                cluster,
                is_used_up,
                terms,
            } => {
                let is_proven = match FromHex::from_hex(&proof).ok() {
                    Some(proof) => self.token_key.accepts_server(&proof, link.ssl())?,
                    None => false,
                };
                if is_proven {
                    Ok(Greeting {
                        cluster,
                        is_used_up,
                        terms,
                    })
                } else {
                    Err(self.intercepted("it does not recognise the token").into())
                }
            }
        }
    }

    /// Sends the certificate request and receives the certificate.
    async fn request(&self, link: &mut Link, cluster: &str) -> Result<X509, Attempt> {
        let name = CertifiedName::parse(cluster.as_bytes()).map_err(|fault| CertError::Name {
            name: cluster.to_owned(),
            fault,
        })?;
        let request = Request::new(&name, &self.key)?.to_der()?;
        let pem = X509Req::from_der(&request)
            .and_then(|request| request.to_pem())
            .map_err(CertError::openssl("encoding the request"))?;
        let request = SignMe {
            node: host_name(),
            request: String::from_utf8_lossy(&pem).into_owned(),
        };
        link.send(&request).await?;
        match link.receive().await? {
            Signed::Certificate(pem) => Ok(parse_certificate(pem.as_bytes())?),
            Signed::Refused(fault) => Err(self.refused(Some(fault)).into()),
            Signed::Failed(text) => Err(Failure::failed(format!(
                "{} refused this node: {}",
                self.server,
                text.escape_debug()
            ))
            .into()),
        }
    }

    fn intercepted(&self, why: &str) -> Failure {
        Failure::failed(format!(
            "{} is not the arbiter that issued this token, or the connection is being intercepted: {why}. Nothing was changed \
             on this node.",
            self.server
        ))
    }

    /// Returns the error for a token that the server has rejected. `None` means that the server has
    /// not given a reason.
    fn refused(&self, fault: Option<TokenFault>) -> Failure {
        // A server that cannot read its tokens replies as if it had none.
        let otherwise = match fault {
            None => "\nIf a new token fails too, check the corosync-qnetd log there",
            Some(_) => "",
        };
        let fault = match fault {
            None => "has expired, is used up or was revoked",
            Some(TokenFault::Unknown) => "is unknown or was revoked",
            Some(TokenFault::Expired) => "has expired",
            Some(TokenFault::UsedUp) => "is used up: the maximum number of nodes has joined",
        };
        Failure::failed(format!(
            "The token {fault}. Create a new one on {}: {} {}{otherwise}",
            self.token.host,
            ADD_TOKEN,
            self.cluster_word()
        ))
    }

    fn cluster_word(&self) -> String {
        shell_word(self.configured.as_deref().unwrap_or("CLUSTER"))
    }

    /// Checks that the server accepts the new certificate. Connects like the daemon.
    fn check_accepted(&self, identity: &NewIdentity) -> Result<(), Failure> {
        let anchors = Anchors::of(&identity.authority);
        let connector = Connector::new(Some(&identity.own), &anchors, SERVER_NAME)?;
        let reason = match probe(&target(&self.token, &identity.cluster), &connector) {
            Ok(Outcome::Accepted { .. }) => return Ok(()),
            Ok(Outcome::NoTls { .. }) => "it does not use TLS".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(Failure::failed(format!(
            "{} signed the certificate but does not accept it: {reason}. Nothing was changed on this node.",
            self.server
        )))
    }
}

/// Maximum time to retry while the server is busy.
const RETRY_TIME: Millis = Millis(30_000);

/// Maximum time to connect, to get the first reply, and for the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
