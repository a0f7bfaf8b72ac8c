//! The second form of a certificate with an ECDSA signature.
//!
//! Such a signature has two valid forms, and nobody needs a key to change one into the other. The
//! certificate stays the same, but its fingerprint changes. So both must be revoked.

use super::certificate::certificate_der;
use super::error::CertError;
use crate::base::Fingerprint;
use openssl::bn::{BigNum, BigNumContext};
use openssl::ec::EcGroup;
use openssl::ecdsa::EcdsaSig;
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::x509::X509Ref;

/// Returns the fingerprint of the other form of a certificate.
///
/// `None` if the certificate was not signed with a P-256 key. Our CAs have no other ECDSA keys.
pub fn twin_fingerprint(certificate: &X509Ref) -> Result<Option<Fingerprint>, CertError> {
    let der = certificate_der(certificate)?;
    let twin = twin(certificate, &der).map_err(CertError::openssl("reading a signature"))?;
    Ok(twin.map(|der| Fingerprint(openssl::sha::sha256(&der))))
}

fn twin(certificate: &X509Ref, der: &[u8]) -> Result<Option<Vec<u8>>, ErrorStack> {
    let old = certificate.signature().as_slice();
    if certificate.signature_algorithm().object().nid() != Nid::ECDSA_WITH_SHA256 {
        return Ok(None);
    }
    let signature = EcdsaSig::from_der(old)?;
    let group = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)?;
    let (mut order, mut other) = (BigNum::new()?, BigNum::new()?);
    group.order(&mut order, &mut *BigNumContext::new()?)?;
    other.checked_sub(&order, signature.s())?;
    if other.is_negative() {
        // The signature was made on another curve.
        return Ok(None);
    }
    let new = EcdsaSig::from_private_components(signature.r().to_owned()?, other)?.to_der()?;
    // A certificate is a sequence that ends with the signature.
    let head = if der[1] < 0x80 {
        2
    } else {
        2 + usize::from(der[1] & 0x7f)
    };
    let content = &der[head..der.len() - bits(old).len()];
    Ok(Some(element(0x30, &[content, &bits(&new)].concat())))
}

/// Encodes a bit string.
fn bits(bytes: &[u8]) -> Vec<u8> {
    element(0x03, &[&[0], bytes].concat())
}

/// Encodes a DER element.
fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let padded = content.len().to_be_bytes();
    let length = &padded[padded.iter().take_while(|byte| **byte == 0).count()..];
    let mut der = vec![tag];
    if content.len() >= 0x80 {
        der.push(0x80 | u8::try_from(length.len()).expect("a usize has at most 8 bytes"));
    }
    der.extend(length);
    der.extend(content);
    der
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{Authority, KeyKind, fingerprint, generate_key, parse_certificate};
    use chrono::DateTime;

    #[test]
    fn twin_is_valid_and_has_other_fingerprint() {
        for _ in 0..20 {
            let key = || generate_key(KeyKind::P256).unwrap();
            let authority = Authority::new(key(), DateTime::UNIX_EPOCH).unwrap();
            let one = authority
                .certify_server(&key(), DateTime::UNIX_EPOCH)
                .unwrap();
            let der = twin(&one, &one.to_der().unwrap()).unwrap().unwrap();
            let other = parse_certificate(&der).unwrap();
            assert_eq!(other.to_der().unwrap(), der);
            assert!(other.verify(authority.key()).unwrap());
            let of_other = fingerprint(&other).unwrap();
            assert_ne!(of_other, fingerprint(&one).unwrap());
            assert_eq!(twin_fingerprint(&one).unwrap(), Some(of_other));
        }
    }

    #[test]
    fn rsa_signature_has_one_form() {
        let key = generate_key(KeyKind::Rsa(2048)).unwrap();
        let authority = Authority::new(key, DateTime::UNIX_EPOCH).unwrap();
        let twin = twin_fingerprint(authority.certificate()).unwrap();
        assert_eq!(twin, None);
    }
}
