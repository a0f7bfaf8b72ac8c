//! Certificates of an arbiter that runs in namespaces of its own.

use libqdevice::certs::{
    AUTHORITY_NICKNAME, Authority, Database, KeyKind, SERVER_NICKNAME, Side, generate_key,
    key_number,
};
use std::fs;
use std::path::Path;

/// Options of an arbiter that uses the database.
pub(crate) const TLS: &str = "-s on -S nss_db_dir=/run/qnetd/nssdb";

/// Makes the database of the arbiter anew. Returns its identity.
pub(crate) fn new_authority() -> u64 {
    let dir = Path::new("/run/qnetd/nssdb");
    let _ = fs::remove_dir_all(dir);
    fs::create_dir_all(dir).unwrap();
    let new_key = || generate_key(KeyKind::P256).unwrap();
    let (key, begin) = (new_key(), "2026-01-01T00:00:00Z".parse().unwrap());
    let authority = Authority::new(new_key(), begin).unwrap();
    let (root, own) = (
        authority.certificate(),
        authority.certify_server(&key, begin).unwrap(),
    );
    let database = Database::create(dir).unwrap();
    database
        .import_certificate(root, AUTHORITY_NICKNAME)
        .unwrap();
    database.trust_authority(root, Side::Server).unwrap();
    database.import_key(&key).unwrap();
    database.import_certificate(&own, SERVER_NICKNAME).unwrap();
    key_number(root).unwrap()
}
