//! TLS and certificates of clients.

use crate::base::{ClusterName, Protection, TlsSupport};
use crate::server::clusters::Clusters;
use crate::server::refusal::Fault;
use crate::server::{Cause, ClientCertificate, Refusal, ServerConfig};

/// TLS state of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Tls {
    Plain,
    /// Handshake in progress. No message can arrive.
    Starting,
    /// TLS is active. Contains the identity from the client's certificate, if it sent one.
    Up(Option<ClientCertificate>),
}

/// Checks a client's TLS state and certificate. Almost every message must pass this check before it
/// is processed.
///
/// If a certificate is required, one of its names must match the client's cluster name, ignoring
/// case.
///
/// [C: qnetd-client-msg-received.c, `..._check_tls`]
///
/// # Errors
///
/// Fails if TLS is required but not active, or if the certificate is missing or does not match the
/// cluster.
pub(super) fn check_tls(
    config: &ServerConfig,
    tls: &Tls,
    name: Option<&ClusterName>,
) -> Result<(), Fault> {
    match (config.tls, tls) {
        (TlsSupport::Required, Tls::Plain | Tls::Starting) => Err(Refusal::TlsRequired.into()),
        (TlsSupport::Unsupported | TlsSupport::Supported, Tls::Plain | Tls::Starting) => Ok(()),
        (_, Tls::Up(_)) if !config.client_cert_required => Ok(()),
        (_, Tls::Up(None)) => Err(Cause::NoCertificate.into()),
        (_, Tls::Up(Some(identity))) => {
            let mut certified = identity.names.iter();
            if name.is_some_and(|name| certified.any(|own| name.matches_certified(own))) {
                Ok(())
            } else {
                Err(Cause::WrongCertificate.into())
            }
        }
    }
}

/// Prevents a client from using another cluster's certificate when the two cluster names differ
/// only in case.
///
/// Clients are only checked before admission, so that a newly connected cluster cannot cause a
/// working cluster to be disconnected.
///
/// # Errors
///
/// Fails if the certificate exactly matches the name of another connected cluster, but not the name
/// of the client's cluster.
pub(super) fn check_spelling(
    config: &ServerConfig,
    tls: &Tls,
    name: &ClusterName,
    clusters: &Clusters,
) -> Result<(), Fault> {
    let Tls::Up(Some(identity)) = tls else {
        return Ok(());
    };
    let is_exact = identity.names.iter().any(|own| own == name.as_bytes());
    if is_exact || !config.client_cert_required {
        return Ok(());
    }
    let mut names = identity.names.iter().cloned().map(ClusterName::new);
    if names.any(|name| clusters.named(&name).is_some()) {
        return Err(Cause::WrongCertificate.into());
    }
    Ok(())
}

/// Returns the protection of a connection that has passed [`check_tls`].
pub(super) const fn protection(config: &ServerConfig, tls: &Tls) -> Protection {
    match tls {
        Tls::Plain | Tls::Starting => Protection::Plain,
        Tls::Up(_) if config.client_cert_required => Protection::Verified,
        Tls::Up(_) => Protection::Encrypted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::fixture::identity_of;

    fn config(tls: TlsSupport, client_cert_required: bool) -> ServerConfig {
        ServerConfig {
            tls,
            client_cert_required,
            ..ServerConfig::default()
        }
    }

    fn up(identity: &[u8]) -> Tls {
        Tls::Up(Some(identity_of(&[identity])))
    }

    #[test]
    fn accepts_plain_text_unless_tls_is_required() {
        let name = ClusterName::from("K");
        for (tls, expected) in [
            (TlsSupport::Unsupported, Ok(())),
            (TlsSupport::Supported, Ok(())),
            (TlsSupport::Required, Err(Refusal::TlsRequired.into())),
        ] {
            assert_eq!(
                check_tls(&config(tls, true), &Tls::Plain, Some(&name)),
                expected,
                "{tls:?}"
            );
        }
    }

    #[test]
    fn certificate_name_may_differ_only_in_case() {
        let config = config(TlsSupport::Required, true);
        let check = |name: &[u8], identity: &[u8]| {
            check_tls(&config, &up(identity), Some(&ClusterName::new(name)))
        };
        assert_eq!(check(b"K", b"K"), Ok(()));
        assert_eq!(check(b"HomeLab", b"homelab"), Ok(()));
        for (name, identity) in [
            ("Ä".as_bytes(), "ä".as_bytes()),
            (b"a.b.c", b"*.b.c"),
            (b"K\0evil", b"K"),
            (b"", b""),
        ] {
            assert_eq!(
                check(name, identity),
                Err(Cause::WrongCertificate.into()),
                "{name:?} {identity:?}"
            );
        }
    }

    #[test]
    fn accepts_certificate_with_several_names() {
        let config = config(TlsSupport::Required, true);
        let several = Tls::Up(Some(identity_of(&[b"other", b"K"])));
        let check = |name: &str| check_tls(&config, &several, Some(&ClusterName::from(name)));
        assert_eq!(check("K"), Ok(()));
        assert_eq!(check("otherK"), Err(Cause::WrongCertificate.into()));
        let nameless = Tls::Up(Some(identity_of(&[])));
        assert_eq!(
            check_tls(&config, &nameless, Some(&ClusterName::from("K"))),
            Err(Cause::WrongCertificate.into())
        );
    }

    #[test]
    fn accepts_no_certificate_unless_required() {
        let name = ClusterName::from("K");
        let check = |required| {
            check_tls(
                &config(TlsSupport::Supported, required),
                &Tls::Up(None),
                Some(&name),
            )
        };
        assert_eq!(check(true), Err(Cause::NoCertificate.into()));
        assert_eq!(check(false), Ok(()));
    }
}
