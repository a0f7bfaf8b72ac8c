//! Tests rejected, renewed and revoked certificates. All tests use `-s on` and `tls: on`.

use super::{Mode, POLICY, Version, stop, wait_for, wait_for_verification};
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::keys::{NODE_DB, SERVER_DB, TestCertificates};
use crate::program::{Pairing, Side};
use anyhow::{Context as _, Result, ensure};
use qdevice_pki::certs::{KeyKind, fingerprint};
use std::fs;

/// Runs all cases that the tested programs support.
pub(super) fn play(cluster: &mut Cluster, certificates: &TestCertificates) -> Result<()> {
    for rejection in Rejection::ALL {
        reject(cluster, certificates, rejection).with_context(|| format!("{rejection:?}"))?;
    }
    accept_expired_server(cluster, certificates).context("expired server certificate")?;
    if cluster.pairing().qdevice == Side::Ours {
        renew(cluster, certificates).context("new certificates without a restart of qdevice")?;
    }
    fail_without_database(cluster).context("no database")?;
    if cluster.pairing().qnetd == Side::Ours {
        revoke(cluster, certificates).context("revoked certificate")?;
    }
    if cluster.pairing() == OURS {
        reject_without_common_version(cluster).context("policies without a common TLS version")?;
    }
    Ok(())
}

const OURS: Pairing = Pairing {
    qdevice: Side::Ours,
    qnetd: Side::Ours,
};

/// Reason for which a connection is rejected.
#[derive(Debug, Clone, Copy)]
enum Rejection {
    WrongCluster,
    UnknownAuthority,
    Expired,
    NoCertificate,
    UnknownServer,
}

impl Rejection {
    const ALL: [Self; 5] = [
        Self::WrongCluster,
        Self::UnknownAuthority,
        Self::Expired,
        Self::NoCertificate,
        Self::UnknownServer,
    ];

    /// Returns the text that the server must log. With `UnknownServer`, the node must log it.
    const fn reason(self, side: Side) -> &'static str {
        match (self, side) {
            (Self::WrongCluster, _) => "certificate with valid CN",
            (Self::UnknownAuthority, Side::Ours) => {
                "is not signed by a CA that this arbiter trusts"
            }
            (Self::UnknownAuthority, Side::C) => "Peer's Certificate issuer is not recognized",
            (Self::Expired, Side::Ours) => "expired on",
            (Self::Expired, Side::C) => "Peer's Certificate has expired",
            (Self::NoCertificate, Side::Ours) => "the client has no certificate",
            (Self::NoCertificate, Side::C) => "(-12285): Unable to find the certificate or key",
            (Self::UnknownServer, _) => "Server certificate verification failure.",
        }
    }
}

fn reject(
    cluster: &mut Cluster,
    certificates: &TestCertificates,
    rejection: Rejection,
) -> Result<()> {
    stop(cluster)?;
    let other_authority = TestCertificates::new(KeyKind::P256)?;
    certificates.install_server(cluster, &certificates.server)?;
    match rejection {
        Rejection::WrongCluster => {
            certificates.install_nodes(cluster, Some(&certificates.other_cluster()?))?;
        }
        Rejection::UnknownAuthority => {
            certificates.install_nodes(cluster, Some(&other_authority.cluster))?;
        }
        Rejection::Expired => {
            certificates.install_nodes(cluster, Some(&certificates.expired_cluster()?))?;
        }
        Rejection::NoCertificate => certificates.install_nodes(cluster, None)?,
        Rejection::UnknownServer => {
            other_authority.install_nodes(cluster, Some(&certificates.cluster))?;
        }
    }
    cluster.start_qnetd(&Mode::On.of_server())?;
    cluster.start_qdevice(1)?;
    let (log, side) = match rejection {
        Rejection::UnknownServer => (
            cluster.node(1)?.qdevice()?.output().to_owned(),
            cluster.pairing().qdevice,
        ),
        Rejection::WrongCluster
        | Rejection::UnknownAuthority
        | Rejection::Expired
        | Rejection::NoCertificate => (
            cluster.qnetd()?.output().to_owned(),
            cluster.pairing().qnetd,
        ),
    };
    wait_for(&log, rejection.reason(side))?;
    let listed = cluster.qnetd_tool(cluster.pairing().qnetd, &["-l"])?;
    ensure!(
        listed.stdout.is_empty(),
        "a client was accepted: {listed:?}"
    );
    Ok(())
}

/// Checks that qdevice accepts an expired server certificate and logs a warning.
fn accept_expired_server(cluster: &mut Cluster, certificates: &TestCertificates) -> Result<()> {
    stop(cluster)?;
    certificates.install_server(cluster, &certificates.expired_server()?)?;
    certificates.install_nodes(cluster, Some(&certificates.cluster))?;
    cluster.start_qnetd(&Mode::On.of_server())?;
    cluster.start_qdevice(1)?;
    let log = cluster.node(1)?.qdevice()?.output().to_owned();
    wait_for(&log, "Server certificate is expired.")?;
    wait_for_verification(cluster)
}

/// Checks that new certificates do not close the open connection, and that the next connection uses
/// them.
fn renew(cluster: &mut Cluster, certificates: &TestCertificates) -> Result<()> {
    stop(cluster)?;
    certificates.install_server(cluster, &certificates.server)?;
    certificates.install_nodes(cluster, Some(&certificates.cluster))?;
    cluster.start_qnetd(&Mode::On.of_server())?;
    cluster.start_qdevice(1)?;
    wait_for_verification(cluster)?;
    let since = || -> Result<String> {
        let status = cluster.qdevice_tool(1, cluster.pairing().qdevice, &["-s", "-v"])?;
        let line = status
            .stdout
            .lines()
            .find(|line| line.starts_with("Connected since:"));
        Ok(line.context("not connected")?.to_owned())
    };
    let before = since()?;
    let new = TestCertificates::new(KeyKind::P256)?;
    new.install_server(cluster, &new.server)?;
    new.install_nodes(cluster, Some(&new.cluster))?;
    let log = cluster.node(1)?.qdevice()?.output().to_owned();
    wait_for(&log, "Certificates reloaded from")?;
    ensure!(since()? == before, "the connection was closed");
    cluster.take_qnetd()?.kill()?;
    cluster.start_qnetd(&Mode::On.of_server())?;
    wait_for_verification(cluster)
}

/// Checks that qdevice logs an error and exits if it has no certificate database.
fn fail_without_database(cluster: &mut Cluster) -> Result<()> {
    stop(cluster)?;
    fs::remove_dir_all(cluster.node(1)?.host().outside(NODE_DB)?)?;
    cluster.start_qdevice(1)?;
    let log = cluster.node(1)?.qdevice()?.output().to_owned();
    wait_for(&log, "Can't init nss")?;
    let ended = cluster.node_mut(1)?.take_qdevice()?.wait(EVENT_TIMEOUT)?;
    ensure!(ended.code() == Some(1), "qdevice: {ended}");
    Ok(())
}

/// Checks that the server closes the connection of a node and withdraws its vote when the node's
/// certificate is revoked.
fn revoke(cluster: &mut Cluster, certificates: &TestCertificates) -> Result<()> {
    stop(cluster)?;
    certificates.install_server(cluster, &certificates.server)?;
    certificates.install_nodes(cluster, Some(&certificates.cluster))?;
    cluster.start_qnetd(&Mode::On.of_server())?;
    cluster.start_qdevice(1)?;
    wait_for_verification(cluster)?;
    let list = cluster.qnetd_host().outside(SERVER_DB)?.join("revoked.txt");
    let print = fingerprint(&certificates.cluster.certificate)?;
    fs::write(list, format!("{print} the key was seen elsewhere\n"))?;
    let log = cluster.qnetd()?.output().to_owned();
    wait_for(&log, "The client's certificate is revoked")?;
    wait_for(&log, "is revoked. Disconnecting client")?;
    cluster
        .votes()
        .settle("no vote of the device", EVENT_TIMEOUT, |now| {
            now.all(&[1], |quorum_status| quorum_status.total == 1)
        })?;
    Ok(())
}

/// Checks that the handshake fails without a common TLS version, and that both logs name the
/// reason.
fn reject_without_common_version(cluster: &mut Cluster) -> Result<()> {
    stop(cluster)?;
    fs::remove_file(cluster.qnetd_host().outside(SERVER_DB)?.join("revoked.txt"))?;
    cluster
        .qnetd_host()
        .write(POLICY, &Version::Tls12.policy())?;
    cluster
        .node(1)?
        .host()
        .write(POLICY, &Version::Tls13.policy())?;
    cluster.start_qnetd(&Mode::On.of_server())?;
    cluster.start_qdevice(1)?;
    let qnetd = cluster.qnetd()?.output().to_owned();
    wait_for(
        &qnetd,
        "TLS handshake failed: server and client have no TLS version",
    )?;
    let qdevice = cluster.node(1)?.qdevice()?.output().to_owned();
    wait_for(&qdevice, "check the crypto policy on both hosts")
}
