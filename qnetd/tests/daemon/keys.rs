use chrono::{DateTime, Utc};
use libqdevice::base::Fingerprint;
use libqdevice::certs::{
    AUTHORITY_NICKNAME, Access, Authority, CertError, CertifiedName, Credential, Database, KeyKind,
    Request, SERVER_NICKNAME, Side, fingerprint, generate_key,
};
use openssl::x509::X509Ref;
use std::path::Path;

/// A CA that issues certificates for the tests.
pub(crate) struct Keys {
    authority: Authority,
}

impl Keys {
    pub(crate) fn new() -> Self {
        let long_ago = "1990-01-01T00:00:00Z".parse().unwrap();
        let key = generate_key(KeyKind::P256).unwrap();
        Self {
            authority: Authority::new(key, long_ago).unwrap(),
        }
    }

    pub(crate) fn authority(&self) -> &X509Ref {
        self.authority.certificate()
    }

    /// Issues a certificate for a cluster.
    pub(crate) fn cluster(&self, name: &str) -> Credential {
        let key = generate_key(KeyKind::P256).unwrap();
        let name = CertifiedName::parse(name.as_bytes()).unwrap();
        let request = Request::new(&name, &key).unwrap();
        let certificate = self.authority.certify_cluster(&request, Utc::now());
        Credential {
            certificate: certificate.unwrap(),
            key,
        }
    }

    /// Creates the server's database. Skips the test and returns false if NSS is not installed.
    pub(crate) fn install(&self, dir: &Path) -> bool {
        self.install_from(dir, Utc::now())
    }

    /// Like [`install`](Self::install), with a server certificate valid from `begin`.
    pub(crate) fn install_from(&self, dir: &Path, begin: DateTime<Utc>) -> bool {
        std::fs::create_dir_all(dir).unwrap();
        let database = match Database::create(dir) {
            Ok(database) => database,
            Err(CertError::Exists { .. }) => Database::open(dir, Access::Write).unwrap(),
            Err(missing @ CertError::NoLibrary { .. }) => {
                test_support::skip::because(missing);
                return false;
            }
            Err(error) => panic!("{error}"),
        };
        let authority = self.authority.certificate();
        let key = generate_key(KeyKind::P256).unwrap();
        let certificate = self.authority.certify_server(&key, begin).unwrap();
        database
            .import_certificate(authority, AUTHORITY_NICKNAME)
            .unwrap();
        database.trust_authority(authority, Side::Server).unwrap();
        database.import_key(&key).unwrap();
        database
            .import_certificate(&certificate, SERVER_NICKNAME)
            .unwrap();
        true
    }
}

/// Returns the fingerprint as listed in revoked.txt.
pub(crate) fn fingerprint_of(credential: &Credential) -> Fingerprint {
    fingerprint(&credential.certificate).unwrap()
}
