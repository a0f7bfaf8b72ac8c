//! The second form of a certificate with an ECDSA signature.
//!
//! Such a signature has two valid forms, and nobody needs a key to change one into the other. The
//! certificate stays the same, but its fingerprint changes. So both must be revoked.

use super::certificate::certificate_der;
use super::error::CertError;
use libqdevice::base::Fingerprint;
use openssl::bn::{BigNum, BigNumContext};
use openssl::ec::{EcGroup, EcGroupRef};
use openssl::ecdsa::EcdsaSig;
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::Id;
use openssl::x509::X509Ref;

/// Returns the fingerprint of the other form of a certificate that `issuer` has signed.
///
/// `None` unless the issuer has an ECDSA key.
pub fn twin_fingerprint_below(
    certificate: &X509Ref,
    issuer: &X509Ref,
) -> Result<Option<Fingerprint>, CertError> {
    let order = || {
        let key = issuer.public_key()?;
        if key.id() != Id::EC {
            return Ok(None);
        }
        order_of(key.ec_key()?.group()).map(Some)
    };
    fingerprint_on_curve(certificate, order())
}

/// Like [`twin_fingerprint_below`], for a certificate whose issuer is not at hand.
///
/// It assumes P-256, P-384 or P-521, which the size of a signature tells apart.
pub fn twin_fingerprint(certificate: &X509Ref) -> Result<Option<Fingerprint>, CertError> {
    let order = || {
        let algorithm = certificate.signature_algorithm().object().nid();
        let key_type = algorithm.signature_algorithms().map(|both| both.pkey);
        if key_type != Some(Nid::X9_62_ID_ECPUBLICKEY) {
            return Ok(None);
        }
        let signature = EcdsaSig::from_der(certificate.signature().as_slice())?;
        for curve in [Nid::X9_62_PRIME256V1, Nid::SECP384R1, Nid::SECP521R1] {
            let order = order_of(&*EcGroup::from_curve_name(curve)?)?;
            if *signature.r() < order && *signature.s() < order {
                return Ok(Some(order));
            }
        }
        Ok(None)
    };
    fingerprint_on_curve(certificate, order())
}

/// Whether a certificate has an RSA signature that is not as long as the key of its issuer.
///
/// RFC 8017 forbids that, but OpenSSL does not check it for RSA-PSS. Such a certificate would
/// also have more than one fingerprint.
pub(crate) fn has_irregular_signature(certificate: &X509Ref, issuer: &X509Ref) -> bool {
    issuer.public_key().is_ok_and(|key| {
        [Id::RSA, Id::RSA_PSS].contains(&key.id()) && certificate.signature().len() != key.size()
    })
}

fn order_of(curve: &EcGroupRef) -> Result<BigNum, ErrorStack> {
    let mut order = BigNum::new()?;
    curve.order(&mut order, &mut *BigNumContext::new()?)?;
    Ok(order)
}

/// `order` is that of the issuer's curve, if it has one.
fn fingerprint_on_curve(
    certificate: &X509Ref,
    order: Result<Option<BigNum>, ErrorStack>,
) -> Result<Option<Fingerprint>, CertError> {
    let Some(order) = order.map_err(CertError::openssl("finding the curve of a signature"))? else {
        return Ok(None);
    };
    let der = certificate_der(certificate)?;
    let twin =
        twin(certificate, &der, &order).map_err(CertError::openssl("reading a signature"))?;
    Ok(Some(Fingerprint(openssl::sha::sha256(&twin))))
}

fn twin(certificate: &X509Ref, der: &[u8], order: &BigNum) -> Result<Vec<u8>, ErrorStack> {
    let old = certificate.signature().as_slice();
    let signature = EcdsaSig::from_der(old)?;
    let mut other = BigNum::new()?;
    other.checked_sub(order, signature.s())?;
    let new = EcdsaSig::from_private_components(signature.r().to_owned()?, other)?.to_der()?;
    // A certificate is a sequence that ends with the signature.
    let head = if der[1] < 0x80 {
        2
    } else {
        2 + usize::from(der[1] & 0x7f)
    };
    let content = &der[head..der.len() - bits(old).len()];
    Ok(element(0x30, &[content, &bits(&new)].concat()))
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
    use jiff::Timestamp;
    use openssl::ec::EcKey;
    use openssl::pkey::PKey;

    #[test]
    fn twin_is_valid_and_has_other_fingerprint() {
        let curves = [Nid::X9_62_PRIME256V1, Nid::SECP384R1, Nid::SECP521R1];
        for curve in curves.repeat(20) {
            let curve = EcGroup::from_curve_name(curve).unwrap();
            let key = || PKey::from_ec_key(EcKey::generate(&curve).unwrap()).unwrap();
            let authority = Authority::new(key(), Timestamp::UNIX_EPOCH).unwrap();
            let one = authority
                .certify_server(&key(), Timestamp::UNIX_EPOCH)
                .unwrap();
            let der = twin(&one, &one.to_der().unwrap(), &order_of(&curve).unwrap()).unwrap();
            let other = parse_certificate(&der).unwrap();
            assert_eq!(other.to_der().unwrap(), der);
            assert!(other.verify(authority.key()).unwrap());
            let of_other = fingerprint(&other).unwrap();
            assert_ne!(of_other, fingerprint(&one).unwrap());
            assert_eq!(twin_fingerprint(&one).unwrap(), Some(of_other));
            let exact = twin_fingerprint_below(&one, authority.certificate());
            assert_eq!(exact.unwrap(), Some(of_other));
        }
    }

    #[test]
    fn rsa_signature_has_one_form() {
        let key = generate_key(KeyKind::Rsa(2048)).unwrap();
        let authority = Authority::new(key, Timestamp::UNIX_EPOCH).unwrap();
        let own = authority.certificate();
        assert_eq!(twin_fingerprint(own).unwrap(), None);
        assert_eq!(twin_fingerprint_below(own, own).unwrap(), None);
    }
}
