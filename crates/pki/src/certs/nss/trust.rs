use super::database::Database;
use super::objects::{CLASS, as_number, issuer_and_serial, map_openssl, number, raw};
use crate::certs::{CertError, Side};
use cryptoki::object::{Attribute, AttributeType};
use md5::{Digest as _, Md5};
use openssl::x509::X509Ref;
use std::ffi::c_ulong;

/// Whether the database trusts a certificate as a CA.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Trusted to sign certificates of peers.
    Anchor,
    /// Trusted as the certificate of a peer, regardless of its issuer.
    Peer,
    /// Explicitly distrusted.
    Distrusted,
    /// The database does not say whether to trust the certificate.
    Unstated,
}

impl Database {
    /// Returns whether a certificate is trusted to sign the certificates of `peers`, the server or
    /// the nodes.
    ///
    /// NSS has two kinds of trust objects. Versions before 3.114 only know the old one. Later
    /// versions read both and write the new one.
    pub fn trust(&self, certificate: &X509Ref, peers: Side) -> Result<Trust, CertError> {
        let [issuer, serial] = issuer_and_serial(certificate)?;
        let (old, new) = match peers {
            Side::Server => (TRUST_SERVER_AUTH, PKCS_TRUST_SERVER_AUTH),
            Side::Node => (TRUST_CLIENT_AUTH, PKCS_TRUST_CLIENT_AUTH),
        };
        let template = [number(CLASS, NSS_TRUST), issuer.clone(), serial.clone()];
        for object in self.find(&template)? {
            for attribute in self.read(object, &[AttributeType::VendorDefined(old)])? {
                let Attribute::VendorDefined((_, value)) = attribute else {
                    continue;
                };
                match as_number(&value) {
                    Some(TRUSTED_DELEGATOR) => return Ok(Trust::Anchor),
                    Some(TRUSTED) => return Ok(Trust::Peer),
                    Some(NOT_TRUSTED) => return Ok(Trust::Distrusted),
                    _ => {}
                }
            }
        }
        let template = [number(CLASS, PKCS_TRUST), issuer, serial];
        // NSS reports an error if we search for the attributes below and no such object exists.
        if self.find(&template)?.is_empty() {
            return Ok(Trust::Unstated);
        }
        for (value, trust) in [
            (3u8, Trust::Distrusted),
            (2, Trust::Anchor),
            (1, Trust::Peer),
        ] {
            // `cryptoki` cannot read these attributes, so search by value. Older NSS versions do
            // not know that the attribute is a number and see its four bytes.
            for wanted in [number(new, value.into()), raw(new, vec![0, 0, 0, value])] {
                let mut template = template.to_vec();
                template.push(wanted);
                if !self.find(&template)?.is_empty() {
                    return Ok(trust);
                }
            }
        }
        Ok(Trust::Unstated)
    }

    /// Marks a certificate as a trusted CA, in the format that every NSS version reads.
    ///
    /// The flags are those of the C project's shell scripts: `CT,,` on the server, `CT,c,c` on a
    /// node.
    pub fn trust_authority(&self, certificate: &X509Ref, side: Side) -> Result<(), CertError> {
        let other = match side {
            Side::Server => MUST_VERIFY,
            Side::Node => VALID_DELEGATOR,
        };
        let flags = Flags {
            server: TRUSTED_DELEGATOR,
            client: TRUSTED_DELEGATOR,
            other,
        };
        self.create_object(
            &trust_object(certificate, flags)?,
            "marking the CA as trusted",
        )
    }
}

/// Trust flags of a CA, for server certificates, client certificates and other uses.
#[derive(Debug, Clone, Copy)]
struct Flags {
    server: c_ulong,
    client: c_ulong,
    other: c_ulong,
}

/// Builds the trust object of a certificate.
fn trust_object(certificate: &X509Ref, flags: Flags) -> Result<[Attribute; 11], CertError> {
    let [issuer, serial] = issuer_and_serial(certificate)?;
    let bytes = map_openssl(certificate.to_der())?;
    Ok([
        number(CLASS, NSS_TRUST),
        Attribute::Token(true),
        issuer,
        serial,
        raw(CERT_SHA1_HASH, openssl::sha::sha1(&bytes).to_vec()),
        raw(CERT_MD5_HASH, Md5::digest(&bytes).to_vec()),
        number(TRUST_SERVER_AUTH, flags.server),
        number(TRUST_CLIENT_AUTH, flags.client),
        number(TRUST_EMAIL, flags.other),
        number(TRUST_CODE_SIGNING, flags.other),
        raw(TRUST_STEP_UP, vec![0]),
    ])
}

// [NSS lib/util/pkcs11n.h]
const NSS_TRUST: c_ulong = 0xCE53_4353;
const TRUST_SERVER_AUTH: c_ulong = 0xCE53_6358;
const TRUST_CLIENT_AUTH: c_ulong = 0xCE53_6359;
const TRUST_CODE_SIGNING: c_ulong = 0xCE53_635A;
const TRUST_EMAIL: c_ulong = 0xCE53_635B;
const TRUST_STEP_UP: c_ulong = 0xCE53_6360;
const CERT_SHA1_HASH: c_ulong = 0xCE53_63B4;
const CERT_MD5_HASH: c_ulong = 0xCE53_63B5;
const TRUSTED: c_ulong = 0xCE53_4351;
const TRUSTED_DELEGATOR: c_ulong = 0xCE53_4352;
const MUST_VERIFY: c_ulong = 0xCE53_4353;
const NOT_TRUSTED: c_ulong = 0xCE53_435A;
const VALID_DELEGATOR: c_ulong = 0xCE53_435B;

// [PKCS#11 3.2; values 1 trusted, 2 anchor, 3 not trusted, 4 must verify]
const PKCS_TRUST: c_ulong = 0x0B;
const PKCS_TRUST_SERVER_AUTH: c_ulong = 0x62C;
const PKCS_TRUST_CLIENT_AUTH: c_ulong = 0x62D;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;
    use crate::certs::{Access, Authority, KeyKind, generate_key};

    fn authority() -> Authority {
        Authority::new(
            generate_key(KeyKind::P256).unwrap(),
            jiff::Timestamp::UNIX_EPOCH,
        )
        .unwrap()
    }

    #[test]
    fn marked_authority_is_trusted_for_both_sides() {
        for side in [Side::Server, Side::Node] {
            let Some(dir) = Scratch::with_database() else {
                return;
            };
            let (ours, other) = (authority(), authority());
            let database = Database::open(&dir, Access::Write).unwrap();
            for (authority, nickname) in [(&ours, "ours"), (&other, "other")] {
                database
                    .import_certificate(authority.certificate(), nickname)
                    .unwrap();
            }
            database.trust_authority(ours.certificate(), side).unwrap();
            for peers in [Side::Server, Side::Node] {
                let trust = |authority: &Authority| database.trust(authority.certificate(), peers);
                assert_eq!(trust(&ours), Ok(Trust::Anchor));
                assert_eq!(trust(&other), Ok(Trust::Unstated));
            }
        }
    }

    #[test]
    fn distrusted_authority_is_rejected() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let authority = authority();
        let database = Database::open(&dir, Access::Write).unwrap();
        let flags = Flags {
            server: NOT_TRUSTED,
            client: TRUSTED_DELEGATOR,
            other: MUST_VERIFY,
        };
        let template = trust_object(authority.certificate(), flags).unwrap();
        database.create_object(&template, "distrusting").unwrap();
        let trust = |peers| database.trust(authority.certificate(), peers);
        assert_eq!(trust(Side::Server), Ok(Trust::Distrusted));
        assert_eq!(trust(Side::Node), Ok(Trust::Anchor));
    }
}
