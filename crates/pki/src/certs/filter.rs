//! Tells which files cannot hold a wanted certificate, without parsing them.
//!
//! OpenSSL 3 takes ten times as long to parse a certificate as the system takes to read its file.

use super::saved_file::contents;
use libqdevice::base::Fingerprint;
use openssl::bn::{BigNum, BigNumContext};
use openssl::error::ErrorStack;
use openssl::pkey::{HasPublic, Id, PKeyRef};
use openssl::sha::sha256;

/// The certificates that a caller needs. Others may pass too, so it must still compare them.
#[derive(Debug, Clone)]
pub enum Filter<'a> {
    All,
    /// Certificates with this name, in upper or lower case.
    Name(&'a str),
    /// Certificates whose public key contains this number: see [`Filter::key`].
    Key(Vec<u8>),
    /// The one with this fingerprint.
    Fingerprint(Fingerprint),
}

impl Filter<'_> {
    /// Returns the filter for the certificates with this public key.
    pub fn key<T: HasPublic>(key: &PKeyRef<T>) -> Self {
        let number = match key.id() {
            Id::RSA => key.rsa().map(|key| key.n().to_vec()),
            Id::EC => x_coordinate(key),
            _ => return Self::All,
        };
        number.map_or(Self::All, Self::Key)
    }

    /// Whether a file with this content may hold a wanted certificate.
    #[must_use]
    pub fn passes(&self, file: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Name(name) => contents(file).iter().any(|der| may_have_name(der, name)),
            Self::Key(number) => contents(file).iter().any(|der| contains(der, number)),
            Self::Fingerprint(wanted) => contents(file)
                .iter()
                .any(|der| !is_bare(der) || sha256(der) == wanted.0),
        }
    }
}

/// Returns the fingerprints of the certificates in a DER or PEM file, without checking them.
#[must_use]
pub fn fingerprints_in(file: &[u8]) -> Vec<Fingerprint> {
    let all = contents(file);
    all.iter().map(|der| Fingerprint(sha256(der))).collect()
}

/// Whether `der` has the shape of one certificate, rather than PKCS#7 or a file with further bytes.
fn is_bare(der: &[u8]) -> bool {
    matches!(der, [0x30, 0x82, high, low, content @ ..]
        if content.len() == usize::from(u16::from_be_bytes([*high, *low]))
            && content.starts_with(&[0x30]))
}

/// Returns the part of a curve point that both its compressed and its uncompressed form contain.
fn x_coordinate<T: HasPublic>(key: &PKeyRef<T>) -> Result<Vec<u8>, ErrorStack> {
    let key = key.ec_key()?;
    let (mut x, mut y) = (BigNum::new()?, BigNum::new()?);
    let mut context = BigNumContext::new()?;
    key.public_key()
        .affine_coordinates(key.group(), &mut x, &mut y, &mut context)?;
    Ok(x.to_vec())
}

fn may_have_name(der: &[u8], name: &str) -> bool {
    // Other characters have several encodings, and listings show some of them as a question mark.
    if !name.is_ascii() || name.contains('?') {
        return true;
    }
    // The node chooses the encoding of its name, and must not escape a revocation with a rare one.
    let has_rare_encoding = der
        .windows(4)
        .any(|bytes| bytes[..3] == COMMON_NAME && !PLAIN_STRINGS.contains(&bytes[3]));
    // A string follows the lowest byte of its length.
    let length = name.len().to_le_bytes()[0];
    has_rare_encoding || contains(der, &[&[length], name.as_bytes()].concat())
}

/// Whether `der` contains `wanted`, ignoring the case of all bytes but the first.
fn contains(der: &[u8], wanted: &[u8]) -> bool {
    wanted.is_empty()
        || der
            .windows(wanted.len())
            .any(|bytes| bytes[0] == wanted[0] && bytes.eq_ignore_ascii_case(wanted))
}

/// The object identifier 2.5.4.3. The tag of the name follows it. [RFC 5280, A.1]
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];

/// Tags of the strings that store ASCII as it is: UTF-8, printable, teletex and IA5.
const PLAIN_STRINGS: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{
        Authority, CertifiedName, Key, KeyKind, Request, certified_names, fingerprint, generate_key,
    };
    use jiff::Timestamp;
    use openssl::x509::X509;

    fn certificate(name: &str, key: &Key) -> X509 {
        let authority =
            Authority::new(generate_key(KeyKind::P256).unwrap(), Timestamp::now()).unwrap();
        let name = CertifiedName::parse(name.as_bytes()).unwrap();
        let request = Request::new(&name, key).unwrap();
        authority
            .certify_cluster(&request, Timestamp::now())
            .unwrap()
    }

    #[test]
    fn passes_only_the_wanted_certificate() {
        let long = "n".repeat(200);
        for (name, kind) in [("alpha", KeyKind::P256), (&long, KeyKind::Rsa(2048))] {
            let key = generate_key(kind).unwrap();
            let wanted = certificate(name, &key);
            let other = certificate("alphabet", &generate_key(KeyKind::P256).unwrap());
            let upper = name.to_uppercase();
            for filter in [
                Filter::Name(name),
                Filter::Name(&upper),
                Filter::key(&key),
                Filter::Fingerprint(fingerprint(&wanted).unwrap()),
            ] {
                assert!(filter.passes(&wanted.to_der().unwrap()), "{filter:?}");
                assert!(filter.passes(&wanted.to_pem().unwrap()), "{filter:?}");
                assert!(filter.passes(&[wanted.to_der().unwrap(), vec![b'\n']].concat()));
                assert!(!filter.passes(&other.to_pem().unwrap()), "{filter:?}");
            }
        }
    }

    #[test]
    fn passes_names_in_every_encoding() {
        let key = generate_key(KeyKind::P256).unwrap();
        let der = certificate("zzzzzzzz", &key).to_der().unwrap();
        let at = der.windows(8).position(|bytes| bytes == b"zzzzzzzz");
        let at = at.unwrap() - 2;
        for (name, encoded) in [
            ("abcd", b"\x1e\x08\0a\0b\0c\0d"),
            ("ab", b"\x1c\x08\0\0\0a\0\0\0b"),
            ("abcd", b"\x2c\x08\x04\x02ab\x04\x02cd"),
            ("abcdefg", b"\x0c\x81\x07abcdefg"),
            ("abcdefgé", b"\x14\x08abcdefg\xe9"),
        ] {
            let mut der = der.clone();
            der[at..at + 10].copy_from_slice(encoded);
            let names = certified_names(&X509::from_der(&der).unwrap());
            assert_eq!(names, [name.as_bytes()]);
            assert!(Filter::Name(name).passes(&der), "{encoded:?}");
        }
    }
}
