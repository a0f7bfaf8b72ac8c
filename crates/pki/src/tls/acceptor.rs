use super::context::{context, issuers_to_send, store_of};
use super::fault::{TlsFault, of_client};
use super::lifetime::Lifetime;
use super::peer_check::{Dates, PeerCheck, Refused, Why, is_misdated, owned};
use super::revocations::{Chain, Revocations};
use super::schemes;
use super::transport::{Encrypted, PrefixedStream, Transport};
use crate::certs::{
    Anchors, CertError, Credential, DenyList, Key, Offer, Role, Side, certified_names, fingerprint,
};
use libqdevice::base::Fingerprint;
use openssl::error::ErrorStack;
use openssl::ssl::{Ssl, SslContext, SslContextBuilder, SslOptions, SslVerifyMode};
use openssl::x509::X509;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use tokio_openssl::SslStream;

/// Server side of TLS handshakes.
#[derive(Debug, Clone)]
pub struct Acceptor {
    context: SslContext,
    /// The certificates of a server that has several. A single one is part of the context.
    choices: Arc<[Choice]>,
    anchors: Arc<Anchors>,
    ask: ClientCertificate,
    revocations: Revocations,
}

/// One of several certificates. Each connection gets them separately, because the `openssl` crate
/// can give a context only one list of issuers for all of its certificates.
#[derive(Debug)]
struct Choice {
    certificate: X509,
    key: Key,
    issuers: Vec<X509>,
}

impl Choice {
    fn add_to(&self, ssl: &mut Ssl) -> Result<(), ErrorStack> {
        ssl.set_certificate(&self.certificate)?;
        ssl.set_private_key(&self.key)?;
        for issuer in &self.issuers {
            ssl.add_chain_cert(issuer.clone())?;
        }
        Ok(())
    }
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
    /// It accepts certificates signed by `anchors`, except those in `denied` or in a revocation
    /// list of the database.
    pub fn new(
        own: &Credential,
        anchors: &Anchors,
        denied: DenyList,
        ask: ClientCertificate,
    ) -> Result<Self, CertError> {
        let context = context(Side::Server, Some(own), anchors)?;
        Self::with_context(context, anchors, denied, ask)
    }

    /// Like [`Self::new`], but shows each client the first certificate that it supports.
    pub fn offering(
        offer: &Offer,
        denied: DenyList,
        ask: ClientCertificate,
    ) -> Result<Self, CertError> {
        let anchors = &offer.preferred().anchors;
        if let [only] = offer.offered() {
            return Self::new(&only.own, anchors, denied, ask)
                .map_err(|error| error.of_certificate(&only.nickname, &only.own.certificate));
        }
        let doing = CertError::openssl("configuring TLS");
        let mut context = context(Side::Server, None, anchors)?;
        context.set_options(SslOptions::CIPHER_SERVER_PREFERENCE);
        let schemes = schemes::of_server(offer.offered());
        context.set_sigalgs_list(&schemes).map_err(&doing)?;
        let acceptor = Self::with_context(context, anchors, denied, ask)?;
        let mut trial = Ssl::new(&acceptor.context).map_err(&doing)?;
        let mut choices = Vec::new();
        for one in offer.offered() {
            let choice = Choice {
                certificate: one.own.certificate.clone(),
                key: one.own.key.clone(),
                issuers: issuers_to_send(&one.anchors, Side::Server),
            };
            choice.add_to(&mut trial).map_err(|error| {
                CertError::openssl("loading it into OpenSSL")(error)
                    .of_certificate(&one.nickname, &choice.certificate)
            })?;
            choices.push(choice);
        }
        Ok(Self {
            choices: choices.into(),
            ..acceptor
        })
    }

    fn with_context(
        mut context: SslContextBuilder,
        anchors: &Anchors,
        denied: DenyList,
        ask: ClientCertificate,
    ) -> Result<Self, CertError> {
        let doing = CertError::openssl("configuring TLS");
        context.set_num_tickets(0).map_err(&doing)?;
        // Without a context id, OpenSSL would reject clients that offer an old session instead of
        // starting a new one.
        context.set_session_id_context(b"qnetd").map_err(&doing)?;
        let anchors = Arc::new(anchors.clone());
        Ok(Self {
            context: context.build(),
            choices: Arc::default(),
            revocations: Revocations::new(denied, Arc::clone(&anchors)),
            anchors,
            ask,
        })
    }

    /// Replaces the list of rejected certificates, also in the clones of this acceptor.
    pub fn deny(&mut self, denied: DenyList) {
        self.revocations.deny(denied);
    }

    /// Takes over the connections of the acceptor that this one replaces. From now on, the
    /// revocations of this acceptor also apply to handshakes that the `earlier` one has begun.
    pub fn succeed(&mut self, earlier: &Self) {
        earlier.revocations.update(&self.revocations);
        self.revocations = earlier.revocations.clone();
    }

    /// Returns the fingerprints of the revoked certificates that open connections use, in the form
    /// that the clients have sent.
    pub fn revoked_in_use(&self) -> Result<BTreeSet<Fingerprint>, CertError> {
        self.revocations.in_use()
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
        for choice in self.choices.iter() {
            choice.add_to(&mut ssl).map_err(internal)?;
        }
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
                let revocations = self.revocations.clone();
                let mode = SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT;
                ssl.set_verify_callback(mode, move |passed, store| {
                    check.on_check(passed, store, Dates::Required, |chain| {
                        revocations.is_revoked(chain)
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
        let chain: Arc<Chain> = owned(stream.ssl().verified_chain()).into();
        // Tracking comes first, so that either this check or the reload sees a new revocation.
        self.revocations.track(&chain);
        if self.revocations.is_revoked(&chain) {
            let own = chain.first().map(AsRef::as_ref);
            return Err(of_client(&Refused::new(Why::Revoked, own)));
        }
        let mut encrypted = Encrypted::new(stream, Side::Server);
        encrypted.keep(chain);
        Ok((Transport::Tls(Box::new(encrypted)), shown))
    }
}
