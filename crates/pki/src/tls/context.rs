use crate::certs::{Anchors, CertError, Credential, Side, issued_by};
use openssl::error::ErrorStack;
use openssl::ssl::{
    SslContextBuilder, SslMethod, SslMode, SslOptions, SslSessionCacheMode, SslVersion,
};
use openssl::x509::X509;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::X509VerifyFlags;

/// Creates the OpenSSL context for either side.
///
/// The system selects versions and ciphers (`openssl.cnf`, crypto policies). Versions before TLS
/// 1.2 are always disabled, as in the C programs.
pub(super) fn context(
    side: Side,
    own: Option<&Credential>,
    anchors: &Anchors,
) -> Result<SslContextBuilder, CertError> {
    let method = match side {
        Side::Server => SslMethod::tls_server(),
        Side::Node => SslMethod::tls_client(),
    };
    let mut context =
        SslContextBuilder::new(method).map_err(CertError::openssl("starting OpenSSL"))?;
    set_behaviour(&mut context).map_err(CertError::openssl("configuring TLS"))?;
    let store = store_of(anchors).map_err(CertError::openssl("loading the CA for TLS"))?;
    context.set_cert_store(store);
    if let Some(own) = own {
        context
            .set_certificate(&own.certificate)
            .and_then(|()| context.set_private_key(&own.key))
            .map_err(CertError::openssl(UNUSABLE))?;
        for issuer in issuers_to_send(anchors, side) {
            context
                .add_extra_chain_cert(issuer)
                .map_err(CertError::openssl(UNUSABLE))?;
        }
    }
    Ok(context)
}

fn set_behaviour(context: &mut SslContextBuilder) -> Result<(), ErrorStack> {
    let later = [SslVersion::TLS1_2, SslVersion::TLS1_3].map(Some);
    if !later.contains(&context.min_proto_version()) {
        context.set_min_proto_version(Some(SslVersion::TLS1_2))?;
    }
    context.set_mode(
        SslMode::AUTO_RETRY
            | SslMode::ACCEPT_MOVING_WRITE_BUFFER
            | SslMode::ENABLE_PARTIAL_WRITE
            | SslMode::RELEASE_BUFFERS
            // OpenSSL would build and verify our own chain again in every handshake.
            | SslMode::NO_AUTO_CHAIN,
    );
    // Reads a whole record with one system call instead of two.
    context.set_read_ahead(true);
    // Accept connections that end without a close notification: a killed daemon cannot send one. A
    // truncated message is detected by its length.
    context.set_options(
        SslOptions::NO_COMPRESSION | SslOptions::NO_TICKET | SslOptions::IGNORE_UNEXPECTED_EOF,
    );
    // Every connection must show its certificate: a resumed session would bypass a revocation.
    context.set_session_cache_mode(SslSessionCacheMode::OFF);
    Ok(())
}

/// Returns a store that trusts the CAs in the database, whether they are self-signed or not.
pub(super) fn store_of(anchors: &Anchors) -> Result<X509Store, ErrorStack> {
    let mut store = X509StoreBuilder::new()?;
    // The flag ends a chain at the first CA of the database, and so skips the constraints of those
    // above it.
    if anchors.has_intermediate_anchor() {
        store.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
    }
    for anchor in anchors.iter() {
        store.add_cert(anchor.clone())?;
    }
    Ok(store.build())
}

/// Returns the intermediate CAs to send with our certificate, as the peer may only have the root.
///
/// A server always sends its direct issuer, because a node identifies the server by that CA even if
/// it only trusts the server's own certificate. A node sends no root, because decoding one takes a
/// fifth of the server's time for the handshake.
pub(super) fn issuers_to_send(anchors: &Anchors, side: Side) -> Vec<X509> {
    let mut issuers = Vec::new();
    for (index, issuer) in anchors.own_issuers().iter().enumerate() {
        let certificate = &issuer.certificate;
        let identifies_server = side == Side::Server
            && index == 0
            && anchors.iter().any(|trusted| trusted == certificate);
        if identifies_server || !issued_by(certificate, certificate) {
            issuers.push(certificate.clone());
        }
    }
    issuers
}

const UNUSABLE: &str = "loading the certificate for TLS (the system's crypto policy must accept it, so enrolling again with a \
    longer key may help)";
