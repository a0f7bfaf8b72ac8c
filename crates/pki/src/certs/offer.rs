//! The certificates that a server offers: one for each `-S cert_nickname`.
//!
//! A client gets the first one whose type of key it supports, whichever CA it trusts. [NSS lib/ssl,
//! `tls13_SelectServerCert`]

use super::anchors::{AnchorSource, Anchors};
use super::certificate::{issued_by, key_name, key_number, public_key};
use super::error::CertError;
use super::identity::{Credential, Identity};
use super::key::{MlDsa, kind_of, ml_dsa_set};
use super::names::{SERVER_NICKNAME, Side};
use super::nss::{Access, Database, Stored};
use jiff::Timestamp;
use openssl::pkey::Id;
use std::path::Path;

/// Certificates of a server.
#[derive(Debug)]
pub struct Offer {
    /// In the order of preference, and never empty.
    offered: Vec<Offered>,
    /// Certificates that no client gets, each with the nickname of the one that it gets instead.
    hidden: Vec<(Offered, String)>,
}

/// One certificate of a server.
#[derive(Debug)]
pub struct Offered {
    pub nickname: String,
    pub own: Credential,
    /// The issuers of this certificate, and all CAs that may issue those of the nodes.
    pub anchors: Anchors,
    pub anchor_source: AnchorSource,
}

impl Offer {
    /// Reads the certificates with these nicknames from the database in `dir`. Fails if one of them
    /// cannot be used.
    pub fn load(dir: &Path, nicknames: &[String]) -> Result<Self, CertError> {
        let mut offer = Self {
            offered: Vec::new(),
            hidden: Vec::new(),
        };
        for nickname in nicknames {
            let identity = Identity::load(dir, nickname, Side::Server, Timestamp::now())?;
            if nicknames.len() > 1 {
                // `Identity` would take the only certificate in place of a misspelt one.
                Database::open(dir, Access::Read)?.named(nickname)?;
            }
            offer.add(Offered {
                nickname: nickname.clone(),
                own: identity.own?,
                anchors: identity.anchors,
                anchor_source: identity.anchor_source,
            });
        }
        if offer.offered.is_empty() {
            return Err(CertError::Unsupported("an arbiter without a certificate"));
        }
        Ok(offer)
    }

    /// Adds a certificate. TLS has room for one RSA key, one EC key and one key of each ML-DSA set.
    ///
    /// The one that remains is the one that clients get from NSS. There, a certificate replaces an
    /// earlier one of the same type and curve, and every client accepts the first of two curves.
    fn add(&mut self, new: Offered) {
        let is_rival = |old: &Offered| old.place() == new.place();
        if let Some(index) = self.offered.iter().position(is_rival) {
            let old = &self.offered[index];
            if new.own.key.id() == Id::EC && kind_of(&old.own.key) != kind_of(&new.own.key) {
                let winner = old.nickname.clone();
                self.hidden.push((new, winner));
                return;
            }
            let old = self.offered.remove(index);
            if old.nickname != new.nickname {
                self.hidden.push((old, new.nickname.clone()));
            }
        }
        self.offered.push(new);
    }

    /// Returns the certificates that clients can get, in the order of preference.
    #[must_use]
    pub fn offered(&self) -> &[Offered] {
        &self.offered
    }

    #[must_use]
    pub fn preferred(&self) -> &Offered {
        &self.offered[0]
    }

    /// Returns the certificate for new nodes: the first that needs no support for ML-DSA, unless
    /// all of them do.
    #[must_use]
    pub fn for_new_nodes(&self) -> &Offered {
        let mut all = self.offered.iter();
        all.find(|one| ml_dsa_set(&one.own.key).is_none())
            .unwrap_or(self.preferred())
    }

    /// Returns the number by which nodes recognise the server. It is derived from the CA of the
    /// certificate with the usual nickname, or else from the oldest CA of the certificates, so it
    /// does not depend on their order.
    #[must_use]
    pub fn identity(&self) -> Option<u64> {
        let hidden = self.hidden.iter().map(|(one, _)| one);
        let all = self.offered.iter().chain(hidden);
        let usual = all.clone().find(|one| one.nickname == SERVER_NICKNAME);
        let oldest = || all.filter_map(Offered::issuer).min_by(Stored::oldest_first);
        key_number(&usual.and_then(Offered::issuer).or_else(oldest)?.certificate).ok()
    }

    /// Returns a warning for each configured certificate that no client gets.
    #[must_use]
    pub fn unused(&self) -> Vec<String> {
        let describe = |(hidden, winner): &(Offered, String)| {
            format!(
                "Nodes never get the certificate \"{0}\" ({1}), because \"{winner}\" has the same \
                 type of key. If they trust only the CA of \"{0}\", remove \"{winner}\" from \
                 -S cert_nickname",
                hidden.nickname,
                key_name(&hidden.own.certificate)
            )
        };
        self.hidden.iter().map(describe).collect()
    }

    /// Returns a sentence for each trusted CA whose key this host cannot use.
    #[must_use]
    pub fn unusable_authorities(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for authority in self.preferred().anchors.iter() {
            if let Err(error) = public_key(authority) {
                let name = super::shown_name(authority.subject_name());
                sentences.push(format!(
                    "Nodes with a certificate from {name} are rejected: {error}"
                ));
            }
        }
        sentences
    }
}

impl Offered {
    /// Returns the CA that has issued the certificate, or the certificate if it is self-signed.
    #[must_use]
    pub fn issuer(&self) -> Option<Stored> {
        let certificate = &self.own.certificate;
        match self.anchors.own_issuers().first() {
            Some(issuer) => Some(issuer.clone()),
            None => issued_by(certificate, certificate).then(|| Stored {
                nickname: self.nickname.clone(),
                certificate: certificate.clone(),
            }),
        }
    }

    /// Returns a value that is equal for two keys if OpenSSL can offer only one of them.
    fn place(&self) -> (Id, Option<MlDsa>) {
        (self.own.key.id(), ml_dsa_set(&self.own.key))
    }
}
