use anyhow::Result;
use chrono::Utc;
use libqdevice::certs::{
    AUTHORITY_NICKNAME, Authority, CertifiedName, Credential, Database, KeyKind, Request,
    SERVER_NICKNAME, Side, generate_key,
};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// Cluster name of all TLS clients.
pub(crate) const CLUSTER: &str = "fleet";

/// Certificate database of the server, and the clients' certificate. Dropping it removes the files.
pub(crate) struct Keys {
    dir: TempDir,
    pub(crate) cluster: Credential,
}

impl Keys {
    /// Creates the certificates. `kind` is the key type of the CA and the server.
    ///
    /// The clients use P-256, which costs them little CPU.
    pub(crate) fn make(kind: KeyKind) -> Result<Self> {
        let dir = TempDir::new()?;
        let authority = Authority::new(generate_key(kind)?, Utc::now())?;
        let key = generate_key(kind)?;
        let server = authority.certify_server(&key, Utc::now())?;
        let database = Database::create(dir.path())?;
        database.import_certificate(authority.certificate(), AUTHORITY_NICKNAME)?;
        database.trust_authority(authority.certificate(), Side::Server)?;
        database.import_key(&key)?;
        database.import_certificate(&server, SERVER_NICKNAME)?;
        drop(database);
        fs::write(
            dir.path().join("pkcs11.txt"),
            Database::module_list(dir.path()),
        )?;
        let key = generate_key(KeyKind::P256)?;
        let name = CertifiedName::parse(CLUSTER.as_bytes())?;
        let certificate = authority.certify_cluster(&Request::new(&name, &key)?, Utc::now())?;
        Ok(Self {
            dir,
            cluster: Credential { certificate, key },
        })
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }
}
