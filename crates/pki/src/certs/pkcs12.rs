//! The parts of PKCS#12 that OpenSSL lacks in FIPS mode. [RFC 7292]
//!
//! NSS imports only files with a MAC. OpenSSL's FIPS module cannot derive the key of that MAC. The
//! password is empty, so the MAC is only a checksum. It is computed here from SHA-256, on every
//! system alike.

use super::key::Key;
use openssl::error::ErrorStack;
use openssl::hash::{MessageDigest, hash};
use openssl::pkcs12::Pkcs12;
use openssl::pkey::PKey;
use openssl::rand::rand_bytes;
use openssl::sign::Signer;
use openssl::symm::Cipher;
use openssl::x509::X509;
use zeroize::Zeroizing;

type Der = Zeroizing<Vec<u8>>;

/// Encodes a file with an empty password.
pub(super) fn encode(
    nickname: &str,
    key: &Key,
    certificate: &X509,
    chain: &[X509],
) -> Result<Der, ErrorStack> {
    let name: Vec<u8> = nickname.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let id = certificate.digest(MessageDigest::sha256())?;
    let attribute = |kind: u8, value: &[u8]| sequence(&[&pkcs(&[9, kind]), &der(SET, &[value])]);
    // The friendly name, and the id that links the key to its certificate.
    let attributes = der(
        SET,
        &[
            &attribute(20, &der(BMP_STRING, &[&name])),
            &attribute(21, &der(OCTETS, &[&id])),
        ],
    );
    let bag = |kind: u8, value: &[u8], attributes: &[u8]| {
        let kind = pkcs(&[12, 10, 1, kind]);
        sequence(&[&kind, &der(EXPLICIT, &[value]), attributes])
    };
    let certificate_bag = |certificate: &X509, attributes: &[u8]| {
        let value = typed(&[9, 22, 1], &certificate.to_der()?);
        Ok::<_, ErrorStack>(bag(3, &value, attributes))
    };
    let mut certificates = certificate_bag(certificate, &attributes)?;
    for issuer in chain {
        certificates.extend_from_slice(&certificate_bag(issuer, &[])?);
    }
    // In FIPS mode, NSS imports only encrypted keys.
    let key = Zeroizing::new(key.private_key_to_pkcs8_passphrase(Cipher::aes_256_cbc(), b"")?);
    let content = sequence(&[
        &typed(DATA, &sequence(&[&certificates])),
        &typed(DATA, &sequence(&[&bag(2, &key, &attributes)])),
    ]);
    let version = der(INTEGER, &[&[3]]);
    Ok(sequence(&[
        &version,
        &typed(DATA, &content),
        &mac(&content)?,
    ]))
}

/// Returns the `MacData` of `content`. [RFC 7292, appendix B]
fn mac(content: &[u8]) -> Result<Der, ErrorStack> {
    const ITERATIONS: u16 = 2048;
    let sha256 = MessageDigest::sha256();
    let mut salt = [0; 16];
    rand_bytes(&mut salt)?;
    // The key starts as three blocks: the purpose "MAC", the salt, and the empty password with its
    // final zeros.
    let mut key = [vec![3; 64], salt.repeat(4), vec![0; 64]].concat();
    for _ in 0..ITERATIONS {
        key = hash(sha256, &key)?.to_vec();
    }
    let mac = Signer::new(sha256, &*PKey::hmac(&key)?)?.sign_oneshot_to_vec(content)?;
    Ok(sequence(&[
        &sequence(&[&sequence(&[&SHA256]), &der(OCTETS, &[&mac])]),
        &der(OCTETS, &[&salt]),
        &der(INTEGER, &[&ITERATIONS.to_be_bytes()]),
    ]))
}

/// Returns the file without its MAC, the last of its three parts.
pub(super) fn without_mac(file: &Pkcs12) -> Option<Pkcs12> {
    // NSS writes BER. This is DER, in which every value starts with its length.
    let file = Zeroizing::new(file.to_der().ok()?);
    let parts = file.get(extent(&file)?.0..)?;
    let version = extent(parts)?.1;
    let content = extent(parts.get(version..)?)?.1;
    Pkcs12::from_der(&sequence(&[parts.get(..version + content)?])).ok()
}

/// Returns where the content of the first value starts and ends.
fn extent(der: &[u8]) -> Option<(usize, usize)> {
    let first = usize::from(*der.get(1)?);
    let Some(count) = first.checked_sub(0x80) else {
        return Some((2, 2 + first));
    };
    let digits = der.get(2..2 + count).filter(|digits| digits.len() < 4)?;
    let length = digits
        .iter()
        .fold(0, |n, digit| n << 8 | usize::from(*digit));
    Some((2 + count, 2 + count + length))
}

/// Encodes a value that consists of `parts`.
pub(super) fn der(tag: u8, parts: &[&[u8]]) -> Der {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let digits: Vec<u8> = length
        .to_be_bytes()
        .into_iter()
        .skip_while(|digit| *digit == 0)
        .collect();
    let head = match u8::try_from(length) {
        Ok(short @ ..0x80) => vec![tag, short],
        _ => [&[tag, 0x80 | digits.len().to_le_bytes()[0]], &digits[..]].concat(),
    };
    Zeroizing::new([&[&head[..]], parts].concat().concat())
}

fn sequence(parts: &[&[u8]]) -> Der {
    der(0x30, parts)
}

/// Encodes an object identifier below 1.2.840.113549.1.
fn pkcs(rest: &[u8]) -> Der {
    der(6, &[&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01], rest])
}

/// Encodes bytes with their type: a `ContentInfo` or a `CertBag`.
fn typed(kind: &[u8], bytes: &[u8]) -> Der {
    sequence(&[&pkcs(kind), &der(EXPLICIT, &[&der(OCTETS, &[bytes])])])
}

const INTEGER: u8 = 0x02;
const OCTETS: u8 = 0x04;
const BMP_STRING: u8 = 0x1e;
const SET: u8 = 0x31;
const EXPLICIT: u8 = 0xa0;
const DATA: &[u8] = &[7, 1];
/// The identifier of SHA-256, and NULL for its parameters.
const SHA256: [u8; 13] = [6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1, 5, 0];
