//! Certificates of an arbiter that runs in namespaces of its own.

use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Authority, Database, KeyKind, SERVER_NICKNAME, Side, generate_key,
    key_number,
};
use std::fs;
use std::path::Path;

/// Options of an arbiter that uses the database.
pub const TLS: &str = "-s on -S nss_db_dir=/run/qnetd/nssdb";

/// Makes the database of the arbiter anew. Returns its identity.
pub fn new_authority() -> anyhow::Result<u64> {
    let dir = Path::new("/run/qnetd/nssdb");
    let _ = fs::remove_dir_all(dir);
    Ok(key_number(create_database(dir)?.certificate())?)
}

/// Creates the database of an arbiter in a folder. Returns its new CA.
pub fn create_database(dir: &Path) -> anyhow::Result<Authority> {
    fs::create_dir_all(dir)?;
    let new_key = || generate_key(KeyKind::P256);
    let (key, begin) = (new_key()?, "2026-01-01T00:00:00Z".parse()?);
    let authority = Authority::new(new_key()?, begin)?;
    let (root, own) = (
        authority.certificate(),
        authority.certify_server(&key, begin)?,
    );
    let database = Database::create(dir)?;
    database.import_certificate(root, AUTHORITY_NICKNAME)?;
    database.trust_authority(root, Side::Server)?;
    database.import_key(&key)?;
    database.import_certificate(&own, SERVER_NICKNAME)?;
    Ok(authority)
}
