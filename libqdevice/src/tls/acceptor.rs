use super::context::{context, store_of};
use super::fault::TlsFault;
use super::lifetime::Lifetime;
use super::peer_check::{Dates, PeerCheck, is_misdated};
use super::transport::{Encrypted, PrefixedStream, Transport};
use crate::base::Fingerprint;
use crate::certs::{
    Anchors, CertError, Credential, DenyList, Role, Side, certified_names, fingerprint,
    twin_fingerprint_below,
};
use openssl::ssl::{Ssl, SslContext, SslMethod, SslVerifyMode};
use openssl::x509::X509Ref;
use std::pin::Pin;
use std::sync::Arc;
use tokio_openssl::SslStream;

/// Server side of TLS handshakes.
#[derive(Debug, Clone)]
pub struct Acceptor {
    context: SslContext,
    anchors: Arc<Anchors>,
    ask: ClientCertificate,
    denied: Arc<DenyList>,
}

/// Whether clients need a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientCertificate {
    /// No certificate is requested.
    NotAsked,
    /// Clients need a certificate signed by a trusted CA.
    Required,
}

/// Certificate that a client has proved to own.
#[derive(Debug, Clone)]
pub struct Shown {
    /// Names in the certificate.
    pub names: Vec<Vec<u8>>,
    pub certificate: Fingerprint,
    pub lifetime: Lifetime,
}

impl Acceptor {
    /// Creates an acceptor that shows clients the certificate `own`.
    ///
    /// It accepts certificates signed by `anchors`, except those in `denied`.
    pub fn new(
        own: &Credential,
        anchors: &Anchors,
        denied: DenyList,
        ask: ClientCertificate,
    ) -> Result<Self, CertError> {
        let mut context = context(SslMethod::tls_server(), Some(own), anchors)?;
        let doing = CertError::openssl("configuring TLS");
        context.set_num_tickets(0).map_err(&doing)?;
        // Without a context id, OpenSSL would reject clients that offer an old session instead of
        // starting a new one.
        context.set_session_id_context(b"qnetd").map_err(&doing)?;
        Ok(Self {
            context: context.build(),
            anchors: Arc::new(anchors.clone()),
            ask,
            denied: Arc::new(denied),
        })
    }

    /// Replaces the list of rejected certificates.
    pub fn deny(&mut self, denied: DenyList) {
        self.denied = Arc::new(denied);
    }

    /// Performs the handshake. `start` contains the bytes already read from the connection.
    ///
    /// Has no timeout.
    ///
    /// # Errors
    ///
    /// The handshake failed, or the connection already uses TLS. The connection is closed.
    pub async fn accept(
        &self,
        transport: Transport,
        start: Vec<u8>,
    ) -> Result<(Transport, Option<Shown>), TlsFault> {
        let internal = |error| TlsFault::internal(error);
        let stream = PrefixedStream::new(transport.plain()?, start);
        let mut ssl = Ssl::new(&self.context).map_err(internal)?;
        let check = PeerCheck::new(Arc::clone(&self.anchors));
        match self.ask {
            ClientCertificate::NotAsked => ssl.set_verify(SslVerifyMode::NONE),
            ClientCertificate::Required => {
                // OpenSSL would prefer our outdated copy of a CA to the renewed one of the client.
                if let Some(current) = self.anchors.without_intermediates(is_misdated) {
                    let store = store_of(&current).map_err(internal)?;
                    ssl.set_verify_cert_store(store).map_err(internal)?;
                }
                let check = check.clone();
                let denied = Arc::clone(&self.denied);
                let mode = SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT;
                ssl.set_verify_callback(mode, move |passed, store| {
                    check.on_check(passed, store, Dates::Required, |leaf, issuer| {
                        is_denied(leaf, issuer, &denied)
                    })
                });
            }
        }
        let mut stream = SslStream::new(ssl, stream).map_err(internal)?;
        Pin::new(&mut stream).accept().await.map_err(|error| {
            TlsFault::of(&error, stream.get_ref().failure(), &check, Side::Server)
        })?;
        let shown = match (self.ask, stream.ssl().peer_certificate()) {
            (ClientCertificate::Required, Some(leaf)) => Some(Shown {
                names: certified_names(&leaf),
                certificate: fingerprint(&leaf).map_err(TlsFault::internal)?,
                lifetime: Lifetime::of(&leaf, Role::Cluster, Side::Server),
            }),
            (ClientCertificate::Required, None) | (ClientCertificate::NotAsked, _) => None,
        };
        let encrypted = Encrypted::new(stream, Side::Server);
        Ok((Transport::Tls(Box::new(encrypted)), shown))
    }
}

/// Whether a certificate is on the deny list, in either form of its signature.
///
/// A certificate whose fingerprints cannot be computed counts as denied.
fn is_denied(leaf: &X509Ref, issuer: Option<&X509Ref>, denied: &DenyList) -> bool {
    let is_listed = || -> Result<bool, CertError> {
        // Without an issuer, the database trusts exactly this form.
        let twin = issuer.map_or(Ok(None), |issuer| twin_fingerprint_below(leaf, issuer))?;
        Ok(denied.contains(&fingerprint(leaf)?)
            || twin.is_some_and(|twin| denied.contains_with_twin(&twin)))
    };
    is_listed().unwrap_or(true)
}
