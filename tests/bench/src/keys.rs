use crate::member;
use anyhow::Result;
use jiff::Timestamp;
use openssl::x509::X509;
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Authority, CertifiedName, Database, Key, KeyKind, Request, SERVER_NICKNAME,
    Side, generate_key,
};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// Certificate database of the server, and the clients' certificates. Dropping it deletes them.
pub(crate) struct Keys {
    dir: TempDir,
    /// One certificate for each cluster.
    pub(crate) certificates: Vec<X509>,
    /// Key of all clusters. The server cannot profit from this, and RSA keys take long to generate.
    pub(crate) cluster_key: Key,
}

impl Keys {
    /// Creates the certificates. `kind` is the key type of the server and of the clusters.
    pub(crate) fn make(of_authority: KeyKind, kind: KeyKind, clusters: usize) -> Result<Self> {
        let dir = TempDir::new()?;
        let authority = Authority::new(generate_key(of_authority)?, Timestamp::now())?;
        let key = generate_key(kind)?;
        let server = authority.certify_server(&key, Timestamp::now())?;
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
        let cluster_key = generate_key(kind)?;
        let mut certificates = Vec::new();
        for cluster in 0..clusters {
            let name = CertifiedName::parse(member::name(cluster).as_bytes())?;
            let request = Request::new(&name, &cluster_key)?;
            certificates.push(authority.certify_cluster(&request, Timestamp::now())?);
        }
        Ok(Self {
            dir,
            certificates,
            cluster_key,
        })
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }
}
