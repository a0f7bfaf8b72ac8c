//! Fills the arbiter's database as if many nodes had joined, which would take too long.

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Authority, CLUSTER_NICKNAME, CertifiedName, Credential, Database,
    KeyKind, Request, Side, fingerprint, generate_key,
};
use real_cluster::cluster::Cluster;
use real_cluster::conf::CLUSTER;
use real_cluster::keys::{NODE_DB, SERVER_DB};
use std::fs;
use std::path::Path;

/// Gives each node of the cluster a certificate, and signs `count` more for clusters of two nodes.
pub(super) fn issue(cluster: &Cluster, count: u32) -> Result<()> {
    let dir = cluster.qnetd_host().outside(SERVER_DB)?;
    let authority = authority(&dir)?;
    let joined = dir.join("joined");
    fs::create_dir(&joined)?;
    for number in 0..count {
        let name = format!("other-{}", number / 2);
        sign(&authority, &name, number % 2, &joined)?;
    }
    for id in cluster.ids() {
        let own = sign(&authority, CLUSTER, id, &joined)?;
        let dir = cluster.node(id)?.host().outside(NODE_DB)?;
        fs::create_dir_all(&dir)?;
        let database = Database::create(&dir)?;
        database.import_certificate(authority.certificate(), AUTHORITY_NICKNAME)?;
        database.trust_authority(authority.certificate(), Side::Node)?;
        database.import_key(&own.key)?;
        database.import_certificate(&own.certificate, CLUSTER_NICKNAME)?;
        fs::write(
            dir.join("pkcs11.txt"),
            Database::module_list(NODE_DB.as_ref()),
        )?;
    }
    Ok(())
}

fn authority(dir: &Path) -> Result<Authority> {
    let database = Database::open(dir, Access::Read)?;
    let certificate = database.named(AUTHORITY_NICKNAME)?.remove(0);
    let key = database.private_key_of(&certificate)?;
    Ok(Authority::of(
        certificate,
        key.context("the CA has no key")?,
    )?)
}

fn sign(authority: &Authority, cluster: &str, node: u32, joined: &Path) -> Result<Credential> {
    let key = generate_key(KeyKind::P256)?;
    let request = Request::new(&CertifiedName::parse(cluster.as_bytes())?, &key)?;
    let certificate = authority.certify_cluster(&request, Timestamp::now())?;
    fs::write(
        joined.join(format!("node-{}.crt", fingerprint(&certificate)?)),
        [
            format!("Node: n{node}\n").into_bytes(),
            certificate.to_pem()?,
        ]
        .concat(),
    )?;
    Ok(Credential { certificate, key })
}
