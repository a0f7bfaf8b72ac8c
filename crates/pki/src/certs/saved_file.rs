//! Reads certificates, requests and bundles from files as people and programs save them.

use super::error::CertError;
use openssl::base64::decode_block;
use openssl::pkcs7::Pkcs7;
use openssl::pkcs12::Pkcs12;
use openssl::pkey::PKey;
use openssl::x509::{X509, X509Req};

/// Returns the DER content of a file: each PEM block, or the whole file.
///
/// Like NSS, accepts any line ends, empty lines and text around a block.
pub(super) fn contents(bytes: &[u8]) -> Vec<Vec<u8>> {
    let (text, _, _) = encoding_rs::UTF_8.decode(bytes);
    let blocks: Vec<_> = text
        .split("-----BEGIN ")
        .skip(1)
        .filter_map(|block| {
            let (_, block) = block.split_once("-----")?;
            decode(block.split_once("-----END ")?.0)
        })
        .collect();
    if !blocks.is_empty() {
        return blocks;
    }
    vec![decode(&text).unwrap_or_else(|| bytes.to_vec())]
}

/// Decodes base64. Ignores white space and the marks of quoted mail. `None` if the text is not
/// base64.
fn decode(text: &str) -> Option<Vec<u8>> {
    let text = text.replace(|c: char| c.is_whitespace() || c == '>', "");
    let decoded = decode_block(&text).ok()?;
    (!decoded.is_empty()).then_some(decoded)
}

/// Parses the certificates in a file. The list is empty if there is none.
pub(super) fn certificates(bytes: &[u8]) -> Vec<X509> {
    let mut certificates = Vec::new();
    for content in contents(bytes) {
        if let Ok(certificate) = X509::from_der(&content) {
            certificates.push(certificate);
        } else if let Ok(chain) = Pkcs7::from_der(&content) {
            let chain = chain.signed().and_then(|signed| signed.certificates());
            certificates.extend(chain.into_iter().flatten().map(ToOwned::to_owned));
        }
    }
    certificates
}

/// Returns the error for a file that does not contain what is `wanted`, with what it contains.
pub(super) fn unreadable(bytes: &[u8], wanted: &'static str) -> CertError {
    let is_key = String::from_utf8_lossy(bytes).contains("PRIVATE KEY-----");
    let contents = contents(bytes);
    let has = |is: fn(&[u8]) -> bool| contents.iter().any(|content| is(content));
    let found = if bytes.is_empty() {
        Some("an empty file")
    } else if !certificates(bytes).is_empty() {
        Some("a certificate")
    } else if has(|der| X509Req::from_der(der).is_ok()) {
        Some("a certificate request")
    } else if has(|der| Pkcs12::from_der(der).is_ok()) {
        Some("a PKCS#12 file")
    } else if is_key || has(|der| PKey::private_key_from_der(der).is_ok()) {
        Some("a private key")
    } else {
        None
    };
    CertError::Unreadable { found, wanted }
}

#[cfg(test)]
mod tests {
    use crate::certs::{Authority, KeyKind, generate_key, parse_certificate};
    use jiff::Timestamp;
    use openssl::base64::encode_block;

    #[test]
    fn reads_certificate_in_every_form() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, Timestamp::UNIX_EPOCH).unwrap();
        let der = authority.certificate().to_der().unwrap();
        let pem = String::from_utf8(authority.certificate().to_pem().unwrap()).unwrap();
        let units = format!("\u{feff}{pem}").encode_utf16().collect::<Vec<_>>();
        for saved in [
            der.clone(),
            pem.clone().into_bytes(),
            pem.replace('\n', "\r\n").into_bytes(),
            pem.replace('\n', "\r").into_bytes(),
            pem.replace('\n', "\n\n").into_bytes(),
            pem.replace('\n', "  \n> ").into_bytes(),
            format!("\u{feff}some text\n{pem}more text").into_bytes(),
            format!("{pem}{pem}").into_bytes(),
            encode_block(&der).into_bytes(),
            units.iter().flat_map(|unit| unit.to_le_bytes()).collect(),
        ] {
            let text = String::from_utf8_lossy(&saved).into_owned();
            let read = parse_certificate(&saved).expect(&text);
            assert_eq!(read.to_der().unwrap(), der, "{text}");
        }
    }

    #[test]
    fn says_what_a_file_contains() {
        let key = generate_key(KeyKind::P256)
            .unwrap()
            .private_key_to_pem_pkcs8()
            .unwrap();
        for (bytes, expected) in [
            (&b""[..], "this is an empty file, not a certificate"),
            (&key, "this is a private key, not a certificate"),
            (b"root:x:0:0", "this is not a certificate"),
            (
                b"-----BEGIN CERTIFICATE-----\nAA",
                "this is not a certificate",
            ),
        ] {
            let error = parse_certificate(bytes).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }
}
