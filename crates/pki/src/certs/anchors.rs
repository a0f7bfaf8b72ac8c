//! Decides which certificates of a database may vouch for a peer.
//!
//! NSS accepts any certificate as a CA that has the trust flag for it, whatever its extensions say.
//! OpenSSL only looks at the extensions. We follow NSS, except for a certificate that may belong to
//! a node or to the server.

use super::certificate::{basic_constraints, certified_names, issued_by, shown_name};
use super::names::{AUTHORITY_NICKNAME, SERVER_NAME, Side};
use super::nss::{Crls, Stored, Trust};
use openssl::x509::{X509, X509Ref};

/// Certificates with which a daemon verifies its peers, and the issuers of its own certificate.
#[derive(Debug, Clone, Default)]
pub struct Anchors {
    known: Vec<(X509, Standing)>,
    /// Issuers of the daemon's own certificate, beginning with the direct one.
    own_issuers: Vec<Stored>,
    /// Subject of the daemon's own certificate.
    own_subject: Option<String>,
    has_intermediate_anchor: bool,
    crls: Crls,
}

/// Role that a certificate of the database may have in the chain of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// A CA that the administrator has marked as trusted. It needs no extensions.
    TrustedAuthority,
    /// A certificate that may issue others if OpenSSL considers it a CA.
    Authority,
    /// A certificate that a peer may show as its own, but that must not issue others.
    EndEntity,
    /// A certificate that must not occur in any chain.
    Distrusted,
}

impl Standing {
    const fn is_authority(self) -> bool {
        match self {
            Self::TrustedAuthority | Self::Authority => true,
            Self::EndEntity | Self::Distrusted => false,
        }
    }
}

/// How the trusted CAs were found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnchorSource {
    /// The database marks the CAs as trusted.
    Trust,
    /// The CAs were found by nickname, because no certificate is marked as trusted.
    ///
    /// The daemon then logs a warning: a newer NSS version may have stored the trust flags in
    /// another format.
    Nickname,
}

impl Anchors {
    /// Trusts a single CA.
    #[must_use]
    pub fn of(authority: &X509Ref) -> Self {
        let mut anchors = Self::default();
        anchors.add_anchor(authority, Standing::TrustedAuthority);
        anchors
    }

    /// Classifies the certificates of a database. `own` is the certificate of the daemon on `side`.
    pub(crate) fn select(
        stored: &[(Stored, Trust)],
        own: Option<&X509Ref>,
        side: Side,
    ) -> (Self, AnchorSource) {
        let mut anchors = Self {
            own_issuers: own.map_or_else(Vec::new, |own| issuers_of(own, stored)),
            own_subject: own.map(|own| shown_name(own.subject_name())),
            ..Self::default()
        };
        let has_marked = stored.iter().any(|(_, trust)| *trust == Trust::Anchor);
        let mut source = AnchorSource::Trust;
        let mut intermediates = Vec::new();
        for (one, trust) in stored {
            let certificate = &one.certificate;
            let is_authority = basic_constraints(certificate) == Some(true);
            match trust {
                Trust::Anchor => {
                    anchors.add_anchor(certificate, anchors.standing_of_marked(one, side));
                }
                Trust::Peer => anchors.add_anchor(certificate, Standing::EndEntity),
                Trust::Unstated if !has_marked && one.nickname == AUTHORITY_NICKNAME => {
                    source = AnchorSource::Nickname;
                    let standing = if is_authority {
                        Standing::Authority
                    } else {
                        Standing::EndEntity
                    };
                    anchors.add_anchor(certificate, standing);
                }
                Trust::Unstated if is_authority && !issued_by(certificate, certificate) => {
                    intermediates.push(certificate.clone());
                }
                Trust::Unstated => {}
                Trust::Distrusted => {
                    let entry = (certificate.clone(), Standing::Distrusted);
                    anchors.known.push(entry);
                }
            }
        }
        anchors.add_intermediates(intermediates);
        (anchors, source)
    }

    /// Adds the revocation lists of the database.
    pub(crate) fn with_crls(self, crls: Crls) -> Self {
        Self { crls, ..self }
    }

    /// Returns the revocation lists of the database.
    #[must_use]
    pub const fn crls(&self) -> &Crls {
        &self.crls
    }

    /// Whether a revocation list has the peer's own certificate, which is the first of the `chain`,
    /// or an intermediate CA. As in NSS, a list cannot revoke a CA that is marked as trusted.
    pub(crate) fn is_in_crl(&self, chain: &[X509]) -> bool {
        let issuers = chain
            .iter()
            .skip(1)
            .take_while(|issuer| self.standing(issuer) != Some(Standing::TrustedAuthority));
        let mut checked = chain.first().into_iter().chain(issuers);
        checked.any(|one| self.crls.contains(one))
    }

    /// Returns the standing of a certificate with the trust flag of a CA.
    ///
    /// The flag alone is not enough, because people also give it to the certificates of nodes and
    /// servers.
    fn standing_of_marked(&self, stored: &Stored, side: Side) -> Standing {
        let certificate = &stored.certificate;
        let is_own_issuer = self.own_issuers.iter().any(|issuer| {
            issuer.certificate == *certificate || issued_by(&issuer.certificate, certificate)
        });
        match basic_constraints(certificate) {
            Some(true) => Standing::TrustedAuthority,
            Some(false) => Standing::EndEntity,
            None if self.is_of_daemon(certificate) => Standing::EndEntity,
            None if stored.nickname == AUTHORITY_NICKNAME || is_own_issuer => {
                Standing::TrustedAuthority
            }
            None if !issued_by(certificate, certificate) => Standing::EndEntity,
            None if side == Side::Node => Standing::TrustedAuthority,
            // On the server, a self-signed certificate may also be that of a cluster.
            None => Standing::Authority,
        }
    }

    /// Whether a certificate has the name of the server, or the subject of this daemon.
    pub(crate) fn is_of_daemon(&self, certificate: &X509Ref) -> bool {
        let is_server = |name: &Vec<u8>| name.eq_ignore_ascii_case(SERVER_NAME.as_bytes());
        self.is_own(certificate) || certified_names(certificate).iter().any(is_server)
    }

    fn is_own(&self, certificate: &X509Ref) -> bool {
        self.own_subject == Some(shown_name(certificate.subject_name()))
    }

    fn add_anchor(&mut self, certificate: &X509Ref, standing: Standing) {
        let is_intermediate = !issued_by(certificate, certificate) && !self.is_own(certificate);
        self.has_intermediate_anchor |= is_intermediate;
        self.known.push((certificate.to_owned(), standing));
    }

    /// Adds those CAs that lead to a trusted one. A peer need not send them.
    fn add_intermediates(&mut self, mut candidates: Vec<X509>) {
        while let Some(index) = candidates.iter().position(|one| self.is_delegated(one)) {
            let intermediate = candidates.swap_remove(index);
            self.known.push((intermediate, Standing::Authority));
        }
    }

    fn is_delegated(&self, intermediate: &X509Ref) -> bool {
        self.known.iter().any(|(issuer, standing)| {
            standing.is_authority()
                && issuer.pathlen() != Some(0)
                && issued_by(intermediate, issuer)
        })
    }

    /// Removes the outdated CAs that another CA has issued, and those that depend on them.
    ///
    /// Returns `None` if nothing is removed. A peer can still send a removed CA, or a renewed copy.
    pub(crate) fn without_intermediates(&self, is_outdated: fn(&X509Ref) -> bool) -> Option<Self> {
        let is_intermediate = |one: &X509Ref| !issued_by(one, one) && self.is_delegated(one);
        let is_removed = |(one, standing): &(X509, Standing)| {
            standing.is_authority() && is_outdated(one) && is_intermediate(one)
        };
        if !self.known.iter().any(is_removed) {
            return None;
        }
        let mut current = self.clone();
        current.known.clear();
        let mut dependent = Vec::new();
        for (one, standing) in self.known.iter().filter(|entry| !is_removed(entry)) {
            if *standing == Standing::Authority && is_intermediate(one) {
                dependent.push(one.clone());
            } else {
                current.known.push((one.clone(), *standing));
            }
        }
        current.add_intermediates(dependent);
        Some(current)
    }

    /// Returns the certificates that are trusted, directly or through another one.
    pub fn iter(&self) -> impl Iterator<Item = &X509> {
        self.known
            .iter()
            .filter(|(_, standing)| *standing != Standing::Distrusted)
            .map(|(certificate, _)| certificate)
    }

    /// Whether no peer can be verified.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Returns the issuers of the daemon's own certificate that the database has, beginning with
    /// the direct one.
    #[must_use]
    pub fn own_issuers(&self) -> &[Stored] {
        &self.own_issuers
    }

    /// Returns the CAs whose expiry and strength matter. A database may also contain old and
    /// unrelated ones.
    #[must_use]
    pub fn in_use(&self) -> Vec<&X509> {
        if self.own_issuers.is_empty() {
            return self.iter().collect();
        }
        let issuers = self.own_issuers.iter();
        issuers.map(|issuer| &issuer.certificate).collect()
    }

    /// Whether a chain may end at a certificate that is not self-signed.
    pub(crate) const fn has_intermediate_anchor(&self) -> bool {
        self.has_intermediate_anchor
    }

    /// Returns `None` for a certificate about which the database says nothing.
    pub(crate) fn standing(&self, certificate: &X509Ref) -> Option<Standing> {
        let mut known = self.known.iter();
        // As in NSS, distrust applies to an issuer and a serial number, whatever the signature is.
        let found = known.find(|(one, standing)| {
            **one == *certificate
                || (*standing == Standing::Distrusted && has_same_serial(one, certificate))
        });
        found.map(|(_, standing)| *standing)
    }
}

fn has_same_serial(one: &X509Ref, other: &X509Ref) -> bool {
    let issuers = one.issuer_name().try_cmp(other.issuer_name());
    one.serial_number() == other.serial_number() && issuers.is_ok_and(std::cmp::Ordering::is_eq)
}

/// Returns the issuers of a certificate, beginning with the direct one. Of a renewed CA, it takes
/// the one that expires last.
fn issuers_of(own: &X509Ref, stored: &[(Stored, Trust)]) -> Vec<Stored> {
    let mut candidates: Vec<&Stored> = stored.iter().map(|(one, _)| one).collect();
    candidates.sort_by(|a, b| a.longest_lasting_first(b));
    let mut issuers = Vec::new();
    let mut last = own;
    while !issued_by(last, last) {
        let mut all = candidates.iter();
        let Some(index) = all.position(|one| issued_by(last, &one.certificate)) else {
            break;
        };
        let issuer = candidates.remove(index);
        issuers.push(issuer.clone());
        last = &issuer.certificate;
    }
    issuers
}
