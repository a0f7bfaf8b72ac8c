use jiff::Timestamp;
use libqdevice::base::Fingerprint;
use openssl::bn::BigNum;
use openssl::hash::MessageDigest;
use openssl::x509::{X509, X509Ref};
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Authority, CertError, CertifiedName, Credential, Database, KeyKind,
    Request, SERVER_NICKNAME, Side, fingerprint, generate_key,
};
use std::path::Path;
use std::process::Command;

/// A CA that issues certificates for the tests.
pub(crate) struct Keys {
    pub(crate) authority: Authority,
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
        let certificate = self.authority.certify_cluster(&request, Timestamp::now());
        Credential {
            certificate: certificate.unwrap(),
            key,
        }
    }

    /// Revokes a certificate with `crlutil` in the installed database.
    pub(crate) fn add_to_crl(&self, dir: &Path, credential: &Credential) {
        let database = Database::open(dir, Access::Write).unwrap();
        database.import_key(self.authority.key()).unwrap();
        drop(database);
        let serial = credential.certificate.serial_number().to_bn().unwrap();
        let script = dir.join("script");
        let text = format!("update=20200101000000Z\naddcert {serial} 20200101000000Z\n");
        std::fs::write(&script, text).unwrap();
        let mut command = Command::new("crlutil");
        command.args(["-G", "-n", AUTHORITY_NICKNAME]);
        let output = command.arg("-d").arg(dir).arg("-c").arg(script).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Issues a certificate with a serial number that is short enough for `crlutil`.
    pub(crate) fn cluster_with_serial(&self, name: &str, serial: u32) -> Credential {
        let Credential { certificate, key } = self.cluster(name);
        let serial = BigNum::from_u32(serial).unwrap().to_asn1_integer().unwrap();
        let mut new = X509::builder().unwrap();
        new.set_serial_number(&serial).unwrap();
        new.set_subject_name(certificate.subject_name()).unwrap();
        new.set_issuer_name(certificate.issuer_name()).unwrap();
        new.set_not_before(certificate.not_before()).unwrap();
        new.set_not_after(certificate.not_after()).unwrap();
        new.set_pubkey(&key).unwrap();
        new.sign(self.authority.key(), MessageDigest::sha256())
            .unwrap();
        let certificate = new.build();
        Credential { certificate, key }
    }

    /// Creates the server's database. Skips the test and returns false if NSS is not installed.
    pub(crate) fn install(&self, dir: &Path) -> bool {
        self.install_from(dir, Timestamp::now())
    }

    /// Like [`install`](Self::install), with a server certificate valid from `begin`.
    pub(crate) fn install_from(&self, dir: &Path, begin: Timestamp) -> bool {
        std::fs::create_dir_all(dir).unwrap();
        let database = match Database::create(dir) {
            Ok(database) => database,
            Err(CertError::Exists { .. }) => Database::open(dir, Access::Write).unwrap(),
            Err(missing @ CertError::NoLibrary { .. }) => {
                bed::skip::because(missing);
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
