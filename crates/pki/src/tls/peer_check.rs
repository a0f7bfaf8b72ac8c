use crate::certs::{Anchors, Standing, has_irregular_signature};
use openssl::asn1::Asn1Time;
use openssl::stack::StackRef;
use openssl::x509::{X509, X509Ref, X509StoreContextRef, X509VerifyResult};
use std::ffi::c_int;
use std::sync::{Arc, Mutex, PoisonError};

/// Faults found in the peer's certificate during one handshake.
#[derive(Debug, Clone)]
pub(super) struct PeerCheck {
    anchors: Arc<Anchors>,
    found: Arc<Mutex<Found>>,
}

#[derive(Debug, Default)]
struct Found {
    refused: Option<Refused>,
    misdated: Option<Refused>,
}

/// Certificate that failed a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refused {
    pub(super) why: Why,
    /// Subject of the certificate, for messages.
    pub(super) name: String,
    /// First and last date on which the certificate is valid, for messages.
    pub(super) lifetime: [String; 2],
}

/// Reason why a certificate failed a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Why {
    /// Not valid yet.
    Early,
    Expired,
    /// On the deny list, or in a revocation list of the database.
    Revoked,
    /// Not signed by a trusted CA.
    Unknown,
    /// Has issued another certificate, but is not a CA.
    NoAuthority,
    /// Another fault, in OpenSSL's words.
    Other(&'static str),
}

/// Whether a certificate is rejected because of its dates.
///
/// Certificates that become valid within a day are always accepted, because clocks differ. NSS does
/// the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dates {
    /// Certificates that have expired or are not valid yet are rejected.
    Required,
    /// Certificates that have expired or are not valid yet are accepted. [`PeerCheck::misdated`]
    /// returns them.
    Ignored,
}

impl PeerCheck {
    pub(super) fn new(anchors: Arc<Anchors>) -> Self {
        let found = Arc::default();
        Self { anchors, found }
    }

    /// Handles the result of one certificate check by OpenSSL. Returns false to end the handshake.
    ///
    /// `passed` is the first argument of OpenSSL's callback. `is_revoked` is called with the
    /// peer's chain, if the peer's own certificate has passed the check.
    pub(super) fn on_check(
        &self,
        passed: bool,
        store: &mut X509StoreContextRef,
        dates: Dates,
        is_revoked: impl FnOnce(&[X509]) -> bool,
    ) -> bool {
        let certificate = store.current_cert();
        let Some(why) = self.fault(passed, store, is_revoked) else {
            store.set_error(X509VerifyResult::OK);
            return true;
        };
        let found = Refused::new(why, certificate);
        match why {
            Why::Early if certificate.is_some_and(begins_within_a_day) => {}
            Why::Early | Why::Expired if dates == Dates::Ignored => {
                self.found().misdated = Some(found);
            }
            Why::Early
            | Why::Expired
            | Why::Revoked
            | Why::Unknown
            | Why::NoAuthority
            | Why::Other(_) => {
                self.found().refused.get_or_insert(found);
                if passed {
                    store.set_error(X509VerifyResult::APPLICATION_VERIFICATION);
                }
                return false;
            }
        }
        store.set_error(X509VerifyResult::OK);
        true
    }

    /// Corrects the result of a check by what the database says about the certificate.
    fn fault(
        &self,
        passed: bool,
        store: &X509StoreContextRef,
        is_revoked: impl FnOnce(&[X509]) -> bool,
    ) -> Option<Why> {
        let standing_of = |one: Option<&X509Ref>| self.anchors.standing(one?);
        let certificate = store.current_cert();
        let standing = standing_of(certificate);
        let is_issuer = store.error_depth() > 0;
        let may_issue = match standing {
            Some(Standing::TrustedAuthority) => true,
            Some(Standing::EndEntity | Standing::Distrusted) => false,
            Some(Standing::Authority) | None => {
                !certificate.is_some_and(|one| self.anchors.is_of_daemon(one))
            }
        };
        let peers_own = store.chain().and_then(|chain| chain.get(0));
        if standing == Some(Standing::Distrusted) {
            Some(Why::Other("the database marks it as distrusted"))
        } else if is_issuer && standing_of(peers_own) == Some(Standing::EndEntity) {
            // The database trusts the peer's own certificate, so its issuers do not matter.
            None
        } else if is_issuer && !may_issue {
            Some(Why::NoAuthority)
        } else if passed && is_issuer {
            None
        } else if passed {
            let own = certificate?;
            let issuer = store.chain().and_then(|chain| chain.get(1));
            if issuer.is_some_and(|issuer| has_irregular_signature(own, issuer)) {
                Some(Why::Other("its signature has the wrong length"))
            } else {
                is_revoked(&owned(store.chain())).then_some(Why::Revoked)
            }
        } else if is_issuer
            && standing == Some(Standing::TrustedAuthority)
            && ABOUT_EXTENSIONS.contains(&store.error().as_raw())
        {
            None
        } else {
            Some(Why::from(store.error()))
        }
    }

    /// Returns the rejected certificate, if any.
    pub(super) fn refused(&self) -> Option<Refused> {
        self.found().refused.clone()
    }

    /// Returns the certificate that was accepted although it has expired or is not valid yet, if
    /// any.
    pub(super) fn misdated(&self) -> Option<Refused> {
        self.found().misdated.clone()
    }

    fn found(&self) -> std::sync::MutexGuard<'_, Found> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Refused {
    pub(super) fn new(why: Why, certificate: Option<&X509Ref>) -> Self {
        let text = |part: fn(&X509Ref) -> String| certificate.map(part).unwrap_or_default();
        Self {
            why,
            name: text(shown_name),
            lifetime: [
                text(|own| own.not_before().to_string()),
                text(|own| own.not_after().to_string()),
            ],
        }
    }
}

impl From<X509VerifyResult> for Why {
    /// Converts OpenSSL's error code. [OpenSSL `x509_vfy.h`]
    fn from(result: X509VerifyResult) -> Self {
        const BAD_SIGNATURE: c_int = 7;
        const NOT_YET_VALID: c_int = 9;
        const HAS_EXPIRED: c_int = 10;
        const SELF_SIGNED: c_int = 18;
        const NO_LEAF_SIGNATURE: c_int = 21;
        match result.as_raw() {
            NOT_YET_VALID => Self::Early,
            HAS_EXPIRED => Self::Expired,
            INVALID_CA => Self::NoAuthority,
            BAD_SIGNATURE | SELF_SIGNED..=NO_LEAF_SIGNATURE => Self::Unknown,
            _ => Self::Other(result.error_string()),
        }
    }
}

// [OpenSSL `x509_vfy.h`]
const INVALID_PURPOSE: c_int = 26;
const MAY_NOT_SIGN: c_int = 32;
const UNKNOWN_CRITICAL_EXTENSION: c_int = 34;
const INVALID_CA: c_int = 79;

/// Errors about extensions that NSS ignores in a trusted CA.
const ABOUT_EXTENSIONS: [c_int; 4] = [
    INVALID_PURPOSE,
    MAY_NOT_SIGN,
    UNKNOWN_CRITICAL_EXTENSION,
    INVALID_CA,
];

/// Returns the certificates of a chain, beginning with the peer's own.
pub(super) fn owned(chain: Option<&StackRef<X509>>) -> Vec<X509> {
    chain.into_iter().flatten().map(ToOwned::to_owned).collect()
}

/// Returns the subject of a certificate, for messages.
pub(super) fn shown_name(certificate: &X509Ref) -> String {
    crate::certs::shown_name(certificate.subject_name())
}

/// Whether [`Dates::Required`] rejects a certificate now.
pub(super) fn is_misdated(certificate: &X509Ref) -> bool {
    let has_expired = Asn1Time::days_from_now(0).is_ok_and(|now| certificate.not_after() <= &*now);
    has_expired || !begins_within_a_day(certificate)
}

fn begins_within_a_day(certificate: &X509Ref) -> bool {
    let tomorrow = Asn1Time::days_from_now(1);
    tomorrow.is_ok_and(|tomorrow| certificate.not_before() <= &*tomorrow)
}
