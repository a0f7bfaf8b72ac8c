use super::database::Database;
use super::objects::{CLASS, map_openssl, number, raw};
use crate::certs::CertError;
use cryptoki::object::{Attribute, AttributeType};
use openssl::asn1::Asn1Time;
use openssl::stack::StackRef;
use openssl::x509::{CrlStatus, X509Crl, X509Ref, X509RevokedRef};
use std::cmp::Ordering;
use std::ffi::c_ulong;
use std::fmt;
use std::sync::Arc;

/// The certificate revocation lists (CRLs) that `crlutil` has stored in a database.
///
/// Their signatures are not checked, because anyone who can store a list can also store a CA. As in
/// NSS, a list does not expire.
#[derive(Clone, Default)]
pub struct Crls(Vec<Arc<X509Crl>>);

impl Crls {
    #[cfg(test)]
    pub(crate) fn of(list: X509Crl) -> Self {
        Self(vec![Arc::new(list)])
    }

    /// Whether a list has the issuer and the serial number of the certificate, with a date that is
    /// not in the future.
    #[must_use]
    pub fn contains(&self, certificate: &X509Ref) -> bool {
        self.0.iter().any(|list| {
            match list.get_by_cert(&certificate.to_owned()) {
                CrlStatus::NotRevoked => false,
                // NSS ignores the reason of an entry.
                CrlStatus::Revoked(entry) | CrlStatus::RemoveFromCrl(entry) => {
                    !Asn1Time::days_from_now(0).is_ok_and(|now| entry.revocation_date() > now)
                }
            }
        })
    }

    /// Returns the number of entries in all lists.
    #[must_use]
    pub fn entries(&self) -> usize {
        let entries = self.0.iter().filter_map(|list| list.get_revoked());
        entries.map(StackRef::len).sum()
    }

    /// The serial number that `crlutil` silently stores in place of any larger one.
    pub const CUT_SERIAL: i64 = i64::MAX;

    /// Returns the number of entries with [`Self::CUT_SERIAL`], which revoke nothing.
    #[must_use]
    pub fn cut_entries(&self) -> usize {
        let entries = self.0.iter().filter_map(|list| list.get_revoked());
        entries.flatten().filter(|entry| is_cut(entry)).count()
    }

    /// Returns the number of revocations that `other` does not have.
    #[must_use]
    pub fn missing_from(&self, other: &Self) -> usize {
        self.0.iter().map(|list| other.lacks(list)).sum()
    }

    /// Returns the number of revocations in `list` that these lists do not have. An entry with
    /// [`Self::CUT_SERIAL`] is not a revocation, and `doctor` tells the administrator to delete it.
    fn lacks(&self, list: &X509Crl) -> usize {
        let missing = self.missing_entries(list);
        missing.iter().filter(|entry| !is_cut(entry)).count()
    }

    fn missing_entries<'a>(&self, list: &'a X509Crl) -> Vec<&'a X509RevokedRef> {
        let has = |serial| {
            self.of_same_issuer(list)
                .any(|own| !matches!(own.get_by_serial(serial), CrlStatus::NotRevoked))
        };
        // A search sorts the entries of a list, so they are collected first.
        let mut entries: Vec<_> = list.get_revoked().into_iter().flatten().collect();
        entries.retain(|&entry| !has(entry.serial_number()));
        entries
    }

    fn of_same_issuer(&self, list: &X509Crl) -> impl Iterator<Item = &Arc<X509Crl>> {
        self.0.iter().filter(|own| {
            let order = own.issuer_name().try_cmp(list.issuer_name());
            order.is_ok_and(Ordering::is_eq)
        })
    }

    /// Returns the lists of `other` that can replace those of the same issuer here, because they
    /// only add entries.
    #[must_use]
    pub fn extensions_in(&self, other: &Self) -> Self {
        // A cut entry must stay, because it is the only sign of a revocation that has failed.
        let is_kept = |own: &Arc<X509Crl>| other.missing_entries(own).is_empty();
        let extends =
            |list: &&Arc<X509Crl>| self.lacks(list) > 0 && self.of_same_issuer(list).all(is_kept);
        Self(other.0.iter().filter(extends).cloned().collect())
    }
}

fn is_cut(entry: &X509RevokedRef) -> bool {
    let serial = entry.serial_number().to_bn();
    serial.is_ok_and(|serial| serial.to_vec() == Crls::CUT_SERIAL.to_be_bytes())
}

impl fmt::Debug for Crls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Crls with {} entries", self.entries())
    }
}

impl Database {
    /// Returns the revocation lists in the database.
    pub fn crls(&self) -> Result<Crls, CertError> {
        let mut lists = Vec::new();
        for object in self.find(&[number(CLASS, NSS_CRL), Attribute::Token(true)])? {
            for attribute in self.read(object, &[AttributeType::Value])? {
                let Attribute::Value(der) = attribute else {
                    continue;
                };
                let list = X509Crl::from_der(&der).map_err(|_| CertError::File {
                    path: self.dir().to_owned(),
                    reason: "a revocation list in the database is invalid. Replace it with crlutil"
                        .to_owned(),
                })?;
                lists.push(Arc::new(list));
            }
        }
        Ok(Crls(lists))
    }

    /// Stores revocation lists. Each replaces the list of the same issuer, as with `crlutil`.
    pub fn import_crls(&self, lists: &Crls) -> Result<(), CertError> {
        for list in &lists.0 {
            let issuer = Attribute::Subject(map_openssl(list.issuer_name().to_der())?);
            for old in self.find(&[number(CLASS, NSS_CRL), issuer.clone()])? {
                self.session()
                    .destroy_object(old)
                    .map_err(self.failed("replacing a revocation list"))?;
            }
            let template = [
                number(CLASS, NSS_CRL),
                Attribute::Token(true),
                issuer,
                Attribute::Value(map_openssl(list.to_der())?),
                // NSS does not find a list that lacks this attribute.
                raw(URL, Vec::new()),
                raw(IS_KEY_REVOCATION_LIST, vec![0]),
            ];
            self.create_object(&template, "storing a revocation list")?;
        }
        Ok(())
    }
}

// [NSS lib/util/pkcs11n.h]
const NSS_CRL: c_ulong = 0xCE53_4351;
const URL: c_ulong = 0xCE53_4351;
const IS_KEY_REVOCATION_LIST: c_ulong = 0xCE53_4358;
