//! Creates the certificate databases of a cluster, with our programs, the C programs or our
//! library.

use crate::cluster::Cluster;
use crate::conf::CLUSTER;
use crate::host::Host;
use crate::program::Side;
use anyhow::{Context as _, Result};
use jiff::Timestamp;
use qdevice_pki::certs::{
    self, AUTHORITY_NICKNAME, Authority, CLUSTER_NICKNAME, CertError, CertifiedName, Credential,
    Database, KeyKind, Request, SERVER_NICKNAME, generate_key,
};
use std::path::Path;
use std::{fmt, fs};

/// Path of the server's certificate database on its host.
pub const SERVER_DB: &str = "/etc/corosync/qnetd/nssdb";
/// Path of a node's certificate database.
pub const NODE_DB: &str = "/etc/corosync/qdevice/net/nssdb";

/// Way to create the certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateSource {
    /// Our certificate programs or the C ones, with their default type of key.
    Programs(Side),
    /// Our library, with keys of this kind.
    Library(KeyKind),
}

impl fmt::Display for CertificateSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Programs(Side::Ours) => f.write_str("certificates of our programs"),
            Self::Programs(Side::C) => f.write_str("certificates of the C scripts"),
            Self::Library(KeyKind::Rsa(bits)) => write!(f, "RSA-{bits} certificates of ours"),
            Self::Library(kind) => write!(f, "{kind} certificates of ours"),
        }
    }
}

/// Replaces the certificate databases of the server and the nodes with new ones. Programs enrol
/// only node 1.
pub fn enrol(cluster: &Cluster, source: CertificateSource) -> Result<()> {
    match source {
        CertificateSource::Programs(side) => enrol_by_programs(cluster, side),
        CertificateSource::Library(kind) => {
            let certificates = TestCertificates::new(kind)?;
            certificates.install_server(cluster, &certificates.server)?;
            certificates.install_nodes(cluster, Some(&certificates.cluster))
        }
    }
}

/// A CA and the certificates it signed for a cluster.
#[derive(Debug)]
pub struct TestCertificates {
    authority: Authority,
    kind: KeyKind,
    /// The server's certificate.
    pub server: Credential,
    /// The cluster's certificate.
    pub cluster: Credential,
}

impl TestCertificates {
    /// Creates a CA and its first certificates.
    ///
    /// The CA is valid from 1990. So it can also sign certificates that have already
    /// expired.
    pub fn new(kind: KeyKind) -> Result<Self> {
        let authority = Authority::new(generate_key(kind)?, "1990-01-01T00:00:00Z".parse()?)?;
        let server = server(&authority, kind, Timestamp::now())?;
        let cluster = cluster(&authority, kind, CLUSTER, Timestamp::now())?;
        Ok(Self {
            authority,
            kind,
            server,
            cluster,
        })
    }

    /// Creates an expired certificate of the server.
    pub fn expired_server(&self) -> Result<Credential> {
        server(&self.authority, self.kind, PAST.parse()?)
    }

    /// Creates an expired certificate of the cluster.
    pub fn expired_cluster(&self) -> Result<Credential> {
        cluster(&self.authority, self.kind, CLUSTER, PAST.parse()?)
    }

    /// Creates a certificate of another cluster.
    pub fn other_cluster(&self) -> Result<Credential> {
        cluster(&self.authority, self.kind, "other", Timestamp::now())
    }

    /// Replaces the server's certificate database.
    pub fn install_server(&self, cluster: &Cluster, credential: &Credential) -> Result<()> {
        let side = certs::Side::Server;
        self.install(
            cluster.qnetd_host(),
            side,
            Some((SERVER_NICKNAME, credential)),
        )
    }

    /// Replaces the certificate databases of the nodes. With `None`, the new databases have no
    /// certificate for a node.
    pub fn install_nodes(&self, cluster: &Cluster, credential: Option<&Credential>) -> Result<()> {
        let credential = credential.map(|credential| (CLUSTER_NICKNAME, credential));
        let install = |id| self.install(cluster.node(id)?.host(), certs::Side::Node, credential);
        cluster.ids().into_iter().try_for_each(install)
    }

    fn install(
        &self,
        host: &Host,
        side: certs::Side,
        credential: Option<(&str, &Credential)>,
    ) -> Result<()> {
        let place = match side {
            certs::Side::Server => SERVER_DB,
            certs::Side::Node => NODE_DB,
        };
        let dir = host.outside(place)?;
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
        let database = Database::create(&dir)?;
        let authority = self.authority.certificate();
        database.import_certificate(authority, AUTHORITY_NICKNAME)?;
        database.trust_authority(authority, side)?;
        if let Some((nickname, credential)) = credential {
            database.import_key(&credential.key)?;
            database.import_certificate(&credential.certificate, nickname)?;
        }
        drop(database);
        fs::write(
            dir.join("pkcs11.txt"),
            Database::module_list(Path::new(place)),
        )?;
        Ok(())
    }
}

fn server(authority: &Authority, kind: KeyKind, at: Timestamp) -> Result<Credential> {
    let key = generate_key(kind)?;
    let certificate = authority.certify_server(&key, at)?;
    Ok(Credential { certificate, key })
}

fn cluster(authority: &Authority, kind: KeyKind, name: &str, at: Timestamp) -> Result<Credential> {
    let key = generate_key(kind)?;
    let name = CertifiedName::parse(name.as_bytes()).map_err(|fault| CertError::Name {
        name: CLUSTER.to_owned(),
        fault,
    })?;
    let request = Request::new(&name, &key)?;
    let certificate = authority.certify_cluster(&request, at)?;
    Ok(Credential { certificate, key })
}

/// Start date of expired certificates. They are valid for 100 years, so they expired in 2020.
const PAST: &str = "1920-01-01T00:00:00Z";

/// Enrols node 1 as an administrator does by hand: runs the programs and copies the files between
/// the hosts.
fn enrol_by_programs(cluster: &Cluster, side: Side) -> Result<()> {
    let program = |name: &str| match side {
        Side::Ours => cluster.programs().ours.join(name).display().to_string(),
        Side::C => name.to_owned(),
    };
    let (server, node) = (cluster.qnetd_host(), cluster.node(1)?.host());
    for (host, place) in [(server, SERVER_DB), (node, NODE_DB)] {
        let dir = host.outside(place)?;
        let _ = fs::remove_dir_all(&dir);
        let parent = dir.parent().context("a database has a folder")?;
        fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
    }
    let copy = |from: &Host, what: &str, to: &Host| -> Result<String> {
        let name = Path::new(what).file_name().context("a file has a name")?;
        let place = format!("/etc/corosync/{}", name.to_string_lossy());
        fs::copy(from.outside(what)?, to.outside(&place)?).with_context(|| what.to_owned())?;
        Ok(place)
    };
    let (for_server, for_node) = (
        program("corosync-qnetd-certutil"),
        program("corosync-qdevice-net-certutil"),
    );
    server.succeed(&for_server, &["-i"])?;
    let authority = copy(server, &format!("{SERVER_DB}/qnetd-cacert.crt"), node)?;
    node.succeed(&for_node, &["-i", "-c", &authority])?;
    node.succeed(&for_node, &["-r", "-n", CLUSTER])?;
    let request = copy(node, &format!("{NODE_DB}/qdevice-net-node.crq"), server)?;
    server.succeed(&for_server, &["-s", "-c", &request, "-n", CLUSTER])?;
    let signed = copy(server, &format!("{SERVER_DB}/cluster-{CLUSTER}.crt"), node)?;
    node.succeed(&for_node, &["-M", "-c", &signed])?;
    Ok(())
}
