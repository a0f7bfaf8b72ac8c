use super::error::CertError;
use super::key::Key;
use super::{pkcs12, saved_file};
use openssl::error::ErrorStack;
use openssl::pkcs12::{ParsedPkcs12_2, Pkcs12};
use openssl::provider::Provider;
use openssl::x509::X509;
use zeroize::Zeroizing;

/// A cluster's certificate and private key in PKCS#12 format, as copied from one node to the
/// others.
///
/// The password is empty, as in the shell scripts of the C project. So only the file's mode
/// protects the key.
#[derive(Debug)]
pub struct Bundle {
    /// Certificate of the cluster.
    pub certificate: X509,
    /// Private key of the certificate.
    pub key: Key,
    /// Nickname of the certificate in the PKCS#12 file, if any.
    pub nickname: Option<String>,
    /// Certificates of the issuing CAs.
    pub chain: Vec<X509>,
}

impl Bundle {
    /// Parses a bundle and checks that the key belongs to the certificate.
    pub fn parse(bytes: &[u8]) -> Result<Self, CertError> {
        let file = saved_file::contents(bytes)
            .into_iter()
            .find_map(|content| Pkcs12::from_der(&content).ok())
            .ok_or_else(|| saved_file::unreadable(bytes, "a PKCS#12 file"))?;
        let parsed = open(&file).map_err(|_| CertError::Unreadable {
            found: None,
            wanted: "a PKCS#12 file with an empty password",
        })?;
        let (Some(certificate), Some(key)) = (parsed.cert, parsed.pkey) else {
            let wanted = "a PKCS#12 file with a certificate and its private key";
            return Err(CertError::Unreadable {
                found: None,
                wanted,
            });
        };
        let public = certificate.public_key();
        if !public.is_ok_and(|public| public.public_eq(&key)) {
            let wanted = "a PKCS#12 file whose private key matches its certificate";
            return Err(CertError::Unreadable {
                found: None,
                wanted,
            });
        }
        let nickname = certificate
            .alias()
            .map(|alias| String::from_utf8_lossy(alias).into_owned());
        Ok(Self {
            certificate,
            key,
            nickname,
            chain: parsed.ca.into_iter().flatten().collect(),
        })
    }

    /// Encodes the bundle. NSS needs the nickname and stores the certificate under it.
    pub fn to_der(&self, nickname: &str) -> Result<Zeroizing<Vec<u8>>, CertError> {
        pkcs12::encode(nickname, &self.key, &self.certificate, &self.chain)
            .map_err(CertError::openssl("creating the PKCS#12 file"))
    }
}

/// Decrypts the bundle. Old NSS versions used ciphers that need OpenSSL's legacy provider.
fn open(file: &Pkcs12) -> Result<ParsedPkcs12_2, ErrorStack> {
    file.parse2("").or_else(|error| {
        // This happens in FIPS mode. Without the MAC, the certificate's signature and its match
        // with the key still show damage.
        if error.to_string().contains("PKCS12KDF") {
            return pkcs12::without_mac(file).ok_or(error)?.parse2("");
        }
        let _legacy = Provider::try_load(None, "legacy", true)?;
        file.parse2("")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{Authority, KeyKind, generate_key};
    use jiff::Timestamp;

    fn bundle() -> Bundle {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key.clone(), Timestamp::UNIX_EPOCH).unwrap();
        Bundle {
            certificate: authority
                .certify_server(&key, Timestamp::UNIX_EPOCH)
                .unwrap(),
            chain: vec![authority.certificate().to_owned()],
            nickname: None,
            key,
        }
    }

    #[test]
    fn roundtrip_keeps_nickname_and_chain() {
        let made = bundle();
        let file = made.to_der("Cluster Cert").unwrap();
        let read = Bundle::parse(&file).unwrap();
        assert_eq!(read.nickname.as_deref(), Some("Cluster Cert"));
        assert!(read.key.public_eq(&made.key));
        assert_eq!(
            read.certificate.to_der().unwrap(),
            made.certificate.to_der().unwrap()
        );
        assert_eq!(read.chain.len(), 1);
    }

    #[test]
    fn rejects_key_of_another_certificate() {
        let mut made = bundle();
        made.key = generate_key(KeyKind::P256).unwrap();
        assert!(Bundle::parse(&made.to_der("Cluster Cert").unwrap()).is_err());
    }

    #[test]
    fn wrong_mac_is_rejected_and_can_be_removed() {
        let made = bundle();
        let mut file = made.to_der("Cluster Cert").unwrap();
        // A byte of the salt.
        let at = file.len() - 10;
        file[at] ^= 1;
        assert!(Bundle::parse(&file).is_err());
        let plain = pkcs12::without_mac(&Pkcs12::from_der(&file).unwrap()).unwrap();
        assert!(plain.parse2("").unwrap().pkey.unwrap().public_eq(&made.key));
    }

    #[test]
    fn rejects_invalid_bundle() {
        for bytes in [&b""[..], b"root:x:0:0", &[0x30, 0x82, 0xff, 0xff]] {
            let error = Bundle::parse(bytes).unwrap_err();
            assert!(matches!(error, CertError::Unreadable { .. }));
        }
    }
}
