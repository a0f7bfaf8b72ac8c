use super::certificate::unreadable_key;
use super::error::CertError;
use super::key::{Key, digest_for, is_strong, kind_of};
use super::names::CertifiedName;
use super::saved_file;
use openssl::asn1::Asn1Type;
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Public};
use openssl::x509::{X509Name, X509NameRef, X509Req, X509ReqBuilder};
use std::fmt;

/// A request for a certificate (PKCS#10).
pub struct Request {
    request: X509Req,
    name: CertifiedName,
}

impl Request {
    /// Creates a request for a cluster's certificate, signed with the cluster's new key.
    pub fn new(name: &CertifiedName, key: &Key) -> Result<Self, CertError> {
        let sign = || {
            let mut builder = X509ReqBuilder::new()?;
            builder.set_version(0)?;
            builder.set_subject_name(&*subject(name.as_str())?)?;
            builder.set_pubkey(key)?;
            builder.sign(key, digest_for(key))?;
            Ok(builder.build())
        };
        Ok(Self {
            request: sign().map_err(CertError::openssl("creating the request"))?,
            name: name.clone(),
        })
    }

    /// Parses a request in DER or PEM format, and checks that a CA may sign it.
    ///
    /// Requested extensions are ignored: the CA decides what a certificate allows.
    pub fn parse(bytes: &[u8]) -> Result<Self, CertError> {
        let request = saved_file::contents(bytes)
            .into_iter()
            .find_map(|content| X509Req::from_der(&content).ok())
            .ok_or_else(|| saved_file::unreadable(bytes, "a certificate request"))?;
        let name = certified_name(request.subject_name())?;
        let key = request
            .public_key()
            .map_err(|_| unreadable_key(request.to_text()))?;
        if !kind_of(&key).is_some_and(is_strong) {
            return Err(CertError::Request(
                "its key must be RSA with at least 2048 bits, P-256, P-384, P-521 or ML-DSA",
            ));
        }
        if !request.verify(&key).unwrap_or(false) {
            return Err(CertError::Request("it is not signed with its own key"));
        }
        Ok(Self { request, name })
    }

    /// Returns the cluster name.
    #[must_use]
    pub fn name(&self) -> &CertifiedName {
        &self.name
    }

    /// Returns the public key.
    pub fn key(&self) -> Result<PKey<Public>, CertError> {
        let key = self.request.public_key();
        key.map_err(CertError::openssl("reading the request's key"))
    }

    /// Encodes the request as DER, the format that the shell scripts of the C project use.
    pub fn to_der(&self) -> Result<Vec<u8>, CertError> {
        self.request
            .to_der()
            .map_err(CertError::openssl("encoding the request"))
    }

    pub(super) fn inner(&self) -> &X509Req {
        &self.request
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({})", self.name)
    }
}

/// Builds the subject `CN=name`. As in NSS, the name has the narrowest ASN.1 string type that fits.
pub(super) fn subject(name: &str) -> Result<X509Name, ErrorStack> {
    let printable = |b: u8| b.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(&b);
    let kind = if name.bytes().all(printable) {
        Asn1Type::PRINTABLESTRING
    } else {
        Asn1Type::UTF8STRING
    };
    // An explicit type also lifts OpenSSL's limit of 64 characters, which NSS does not have.
    let mut builder = X509Name::builder()?;
    builder.append_entry_by_nid_with_type(Nid::COMMONNAME, name, kind)?;
    Ok(builder.build())
}

/// Returns the only common name of a subject.
///
/// A subject with several common names is rejected, because programs differ in which one they
/// compare.
pub(super) fn certified_name(subject: &X509NameRef) -> Result<CertifiedName, CertError> {
    let mut names = subject.entries_by_nid(Nid::COMMONNAME);
    let (Some(name), None) = (names.next(), names.next()) else {
        return Err(CertError::Request("it must have exactly one common name"));
    };
    let text = name
        .data()
        .to_string()
        .map_err(|_| CertError::Request("its common name is not text"))?;
    CertifiedName::parse(text.as_bytes()).map_err(|fault| CertError::Name {
        name: text.clone(),
        fault,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{KeyKind, generate_key};
    use openssl::hash::MessageDigest;
    use openssl::rsa::Rsa;

    fn name(name: &str) -> CertifiedName {
        CertifiedName::parse(name.as_bytes()).unwrap()
    }

    fn request_with(names: &[&str], key: &Key, signer: &Key) -> Vec<u8> {
        let mut subject = X509Name::builder().unwrap();
        for name in names {
            subject.append_entry_by_text("CN", name).unwrap();
        }
        let mut request = X509ReqBuilder::new().unwrap();
        request.set_subject_name(&subject.build()).unwrap();
        request.set_pubkey(key).unwrap();
        request.sign(signer, MessageDigest::sha256()).unwrap();
        request.build().to_der().unwrap()
    }

    #[test]
    fn request_keeps_any_valid_name() {
        let key = generate_key(KeyKind::P256).unwrap();
        for text in ["hacluster", "a,b=c", "über", &"n".repeat(200)] {
            let made = Request::new(&name(text), &key).unwrap().to_der().unwrap();
            assert_eq!(Request::parse(&made).unwrap().name().as_str(), text);
        }
    }

    #[test]
    fn subject_allows_long_and_non_ascii_names() {
        for text in ["n".repeat(200), "über, O=x".to_owned()] {
            let made = subject(&text).unwrap();
            let entry = made.entries().next().unwrap();
            assert_eq!(entry.data().to_string().unwrap(), text);
            assert_eq!(made.entries().count(), 1);
        }
    }

    #[test]
    fn parses_pem_after_other_text() {
        let key = generate_key(KeyKind::P256).unwrap();
        let made = Request::new(&name("c"), &key).unwrap();
        let mut text = b"Certificate request:\n\n".to_vec();
        text.extend(made.inner().to_pem().unwrap());
        assert_eq!(Request::parse(&text).unwrap().name().as_str(), "c");
    }

    #[test]
    fn rejects_unsafe_request_names() {
        let key = generate_key(KeyKind::P256).unwrap();
        for names in [
            &["Qnetd Server"][..],
            &["*.b"],
            &["a", "b"],
            &[],
            &["a/b"],
            &["a\0b"],
        ] {
            let refused = Request::parse(&request_with(names, &key, &key)).is_err();
            assert!(refused, "{names:?}");
        }
    }

    #[test]
    fn rejects_request_signed_by_another_key() {
        let key = generate_key(KeyKind::P256).unwrap();
        let other = generate_key(KeyKind::P256).unwrap();
        assert_eq!(
            Request::parse(&request_with(&["a"], &key, &other)).unwrap_err(),
            CertError::Request("it is not signed with its own key")
        );
    }

    #[test]
    fn rejects_weak_key() {
        let weak = PKey::from_rsa(Rsa::generate(1024).unwrap()).unwrap();
        assert!(matches!(
            Request::parse(&request_with(&["a"], &weak, &weak)).unwrap_err(),
            CertError::Request(_)
        ));
    }

    #[test]
    fn rejects_invalid_request() {
        for (bytes, found) in [
            (&b""[..], Some("an empty file")),
            (b"root:x:0:0", None),
            (b"-----BEGIN CERTIFICATE REQUEST-----\n", None),
        ] {
            let wanted = "a certificate request";
            let error = CertError::Unreadable { found, wanted };
            assert_eq!(Request::parse(bytes).unwrap_err(), error);
        }
    }
}
