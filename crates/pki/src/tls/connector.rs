use super::context::context;
use super::fault::TlsFault;
use super::peer_check::{Dates, PeerCheck, Why};
use super::schemes;
use super::transport::{Encrypted, PrefixedStream, Transport};
use crate::certs::{Anchors, CertError, Credential, Side, certified_names};
use openssl::ssl::{Ssl, SslContext, SslVerifyMode};
use std::pin::Pin;
use std::sync::Arc;
use tokio_openssl::SslStream;

/// Client side of TLS handshakes.
#[derive(Debug, Clone)]
pub struct Connector {
    context: SslContext,
    anchors: Arc<Anchors>,
    server_name: String,
    has_certificate: bool,
}

/// Server certificate or CA that was accepted although it has expired or is not valid yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Misdated {
    #[error("Server certificate is expired. {name} expired on {end}")]
    Expired { name: String, end: String },
    /// The certificate is not valid yet. The clock of this node is probably wrong.
    #[error(
        "Server certificate is not valid yet. {name} is valid from {begin}. Check this node's clock"
    )]
    Early { name: String, begin: String },
}

impl Connector {
    /// Creates a connector. It accepts servers whose certificate has the name `server_name` and is
    /// signed by `anchors`.
    ///
    /// `own` is the certificate of the node, if it has one.
    pub fn new(
        own: Option<&Credential>,
        anchors: &Anchors,
        server_name: &str,
    ) -> Result<Self, CertError> {
        let mut context = context(Side::Node, own, anchors)?;
        if let Some(list) = schemes::of_node(own, anchors) {
            context
                .set_sigalgs_list(&list)
                .map_err(CertError::openssl("configuring TLS"))?;
        }
        Ok(Self {
            context: context.build(),
            anchors: Arc::new(anchors.clone()),
            server_name: server_name.to_owned(),
            has_certificate: own.is_some(),
        })
    }

    /// Whether the node has a certificate for servers that request one.
    pub const fn has_certificate(&self) -> bool {
        self.has_certificate
    }

    /// Performs the handshake. `start` contains the bytes already read from the connection.
    ///
    /// Accepts certificates that have expired or are not valid yet, so that a wrong clock does not
    /// cut off the node. Returns such a certificate, so that the caller can log a warning. All
    /// other checks must pass.
    ///
    /// Has no timeout. Dropping the future closes the connection.
    ///
    /// # Errors
    ///
    /// The handshake failed, or the connection already uses TLS. The connection is closed.
    pub async fn connect(
        &self,
        transport: Transport,
        start: Vec<u8>,
    ) -> Result<(Transport, Option<Misdated>), TlsFault> {
        let internal = |error| TlsFault::internal(error);
        let stream = PrefixedStream::new(transport.plain()?, start);
        let mut ssl = Ssl::new(&self.context).map_err(internal)?;
        // Tells the server which name we expect, as in the C program. If that fails, the name is
        // still checked below.
        let _ = ssl.set_hostname(&self.server_name);
        let check = PeerCheck::new(Arc::clone(&self.anchors));
        let judge = check.clone();
        let anchors = Arc::clone(&self.anchors);
        ssl.set_verify_callback(SslVerifyMode::PEER, move |passed, store| {
            judge.on_check(passed, store, Dates::Ignored, |chain| {
                anchors.is_in_crl(chain)
            })
        });
        let mut stream = SslStream::new(ssl, stream).map_err(internal)?;
        Pin::new(&mut stream).connect().await.map_err(|error| {
            TlsFault::of(&error, stream.get_ref().failure(), &check, Side::Node)
        })?;
        self.check_name(&stream)?;
        let misdated = check.misdated().map(|found| {
            let (name, [begin, end]) = (found.name, found.lifetime);
            if found.why == Why::Early {
                Misdated::Early { name, begin }
            } else {
                Misdated::Expired { name, end }
            }
        });
        let encrypted = Encrypted::new(stream, Side::Node);
        Ok((Transport::Tls(Box::new(encrypted)), misdated))
    }

    fn check_name(&self, stream: &SslStream<PrefixedStream>) -> Result<(), TlsFault> {
        let certificate = stream.ssl().peer_certificate();
        let names = certificate.map_or_else(Vec::new, |leaf| certified_names(&leaf));
        let wanted = self.server_name.as_bytes();
        if names.iter().any(|name| name.eq_ignore_ascii_case(wanted)) {
            Ok(())
        } else {
            Err(TlsFault::wrong_name(&names, &self.server_name))
        }
    }
}
