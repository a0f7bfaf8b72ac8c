//! A node that connects with TLS. It uses rustls, to leave most of the CPU time to the server.

use crate::fleet::source;
use crate::keys::Keys;
use crate::member;
use anyhow::{Context as _, Result, ensure};
use libqdevice::wire::{Message, Plain, PreInit};
use qdevice_system::framed::{Framed, Reading};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) type Connection = Framed<TlsStream<TcpStream>>;

/// A node of a two-node cluster.
#[derive(Clone)]
pub(crate) struct TlsClient {
    /// Position among the nodes of all clusters.
    index: usize,
    connector: TlsConnector,
}

impl TlsClient {
    /// Returns both nodes of each cluster that has a certificate.
    pub(crate) fn all(keys: &Keys) -> Result<Vec<Self>> {
        // This is the first choice of OpenSSL 3.0 and of NSS.
        let kx_groups = vec![ring::kx_group::X25519];
        let provider = Arc::new(CryptoProvider {
            kx_groups,
            ..provider()
        });
        let key = PrivateKeyDer::Pkcs8(keys.cluster_key.private_key_to_pkcs8()?.into());
        let key = provider.key_provider.load_private_key(key)?;
        let mut clients = Vec::new();
        for certificate in &keys.certificates {
            let own = CertifiedKey::new(vec![certificate.to_der()?.into()], Arc::clone(&key));
            let mut config = ClientConfig::builder_with_provider(Arc::clone(&provider))
                .with_safe_default_protocol_versions()?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(AnyServer))
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
            config.resumption = Resumption::disabled();
            let connector = TlsConnector::from(Arc::new(config));
            for _ in 0..2 {
                clients.push(Self {
                    index: clients.len(),
                    connector: connector.clone(),
                });
            }
        }
        Ok(clients)
    }

    /// Connects, starts TLS, and waits until the server has admitted the node to its cluster.
    pub(crate) async fn connect(&self, server: SocketAddr) -> Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(source(self.index))?;
        let stream = socket.connect(server).await.context("connect")?;
        stream.set_nodelay(true)?;
        let mut plain = Framed::new(stream, LIMIT);
        let preinit = PreInit::new(1, member::name(self.index / 2).as_str());
        ask(&mut plain, &Message::PreInit(preinit)).await?;
        plain.queue(Message::StartTls(Plain { seq: Some(2) }).encode(LIMIT)?);
        plain.send_all().await?;
        let (stream, start) = plain.into_parts();
        ensure!(start.is_empty(), "unexpected data before the TLS handshake");
        let name = ServerName::from(server.ip());
        let stream = self.connector.connect(name, stream).await;
        let mut connection = Framed::new(stream.context("handshake")?, LIMIT);
        let node = if self.index.is_multiple_of(2) { 1 } else { 2 };
        let reply = ask(&mut connection, &member::init(3, node)).await?;
        let is_admitted = matches!(&reply, Message::InitReply(init) if init.error == Some(0));
        ensure!(is_admitted, "rejected by the server: {reply:?}");
        Ok(connection)
    }
}

pub(crate) async fn ask<S>(framed: &mut Framed<S>, message: &Message) -> Result<Message>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    framed.queue(message.encode(LIMIT)?);
    let answer = framed.next(Reading::On).await?;
    answer.map_err(|malformed| anyhow::anyhow!("invalid message: {malformed:?}"))
}

#[expect(deprecated, reason = "the benchmark needs no post-quantum keys")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Accepts any server without a check, because only the work of the server is measured.
#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = provider().signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}

const LIMIT: usize = 32_768;
