//! Runs `corosync-qdevice-tool doctor` on a node.

use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, Tls};
use crate::keys::TestCertificates;
use crate::process::Finished;
use crate::program::Side;
use crate::scenario::steps::doctor::{DOCTOR, examine, finds, wait_for_finding};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::{interrupt, reports};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::{Code, Severity};
use qdevice_health::checks::Finding;
use qdevice_pki::certs::{Credential, KeyKind};
use std::fs;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "doctor",
            "the doctor warns about a cluster without TLS and reports an unreachable server",
            doctor,
        )
        .quick(),
        Scenario::new(
            "doctor-tls",
            "the doctor accepts valid certificates and names the problem of invalid ones",
            doctor_with_tls,
        ),
        Scenario::new(
            "two-names",
            "the nodes have different values of cluster_name: they and the server say so while all is well",
            only_ours(two_names),
        ),
    ]
}

/// Returns the codes of the findings with this severity.
fn codes(report: &Finished, severity: Severity) -> Result<Vec<Code>> {
    let findings: Vec<Finding> =
        serde_json::from_value(reports::validated(&report.stdout)?["findings"].take())?;
    Ok(findings
        .iter()
        .filter(|finding| finding.severity == severity)
        .map(|finding| finding.code)
        .collect())
}

fn doctor(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        cluster.start_qnetd(&[])?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        let report = examine(cluster, &DOCTOR)?;
        ensure!(
            report.code == Some(1) && codes(&report, Severity::Warning)?.contains(&Code::TlsOff),
            "{report:?}"
        );
        cluster.take_qnetd()?.kill()?;
        let report = examine(cluster, &DOCTOR)?;
        ensure!(
            report.code == Some(2) && codes(&report, Severity::Error)? == [Code::ServerUnreachable],
            "one cause has one finding: {report:?}"
        );
        Ok(())
    })
}

fn two_names(stage: &Stage<'_>) -> Result<Outcome> {
    let conf = Conf::of_nodes(2, Device::default());
    stage.with_cluster(conf.clone(), |cluster, _| {
        cluster.start_qnetd(&[])?;
        let name = "Test";
        cluster.node(2)?.configure(&Conf { name, ..conf })?;
        cluster.start_cluster()?;
        let yields =
            "n1 has a different cluster_name from this node. This node is withholding the vote";
        wait_for_finding(cluster, 2, yields)?;
        wait_for_finding(cluster, 1, "ERROR    n2 has a different cluster_name")?;
        let text = cluster.qnetd_tool(Side::Ours, &["doctor"])?.stdout;
        let finding = "appear to be one cluster with two names";
        ensure!(text.contains(finding), "{text}");
        Ok(())
    })
}

fn doctor_with_tls(stage: &Stage<'_>) -> Result<Outcome> {
    let device = Device {
        tls: Tls::Required,
        ..Device::default()
    };
    stage.with_cluster(Conf::of_nodes(2, device), |cluster, _| {
        let certificates = TestCertificates::new(KeyKind::P256)?;
        let other_authority = TestCertificates::new(KeyKind::P256)?;
        certificates.install_nodes(cluster, Some(&certificates.cluster))?;
        serve(cluster, &certificates, &certificates.server)?;
        cluster.start_cluster()?;
        ends_with(cluster, 0)?;
        finds(cluster, 0, "ok       The certificate is for cluster \"test\"")?;
        finds(
            cluster,
            0,
            &at_server("ok       The arbiter at ", " has a certificate from this CA for \"Qnetd Server\""),
        )?;

        certificates.install_nodes(cluster, Some(&certificates.other_cluster()?))?;
        finds(
            cluster,
            2,
            "ERROR    The certificate is for cluster \"other\", but",
        )?;
        certificates.install_nodes(cluster, Some(&certificates.expired_cluster()?))?;
        finds(
            cluster,
            2,
            "ERROR    The certificate of cluster \"test\" expired on 2020-01-01",
        )?;
        other_authority.install_nodes(cluster, Some(&other_authority.cluster))?;
        let unknown = ": Server certificate verification failure. It (CN=QNet CA) is not signed by";
        finds(cluster, 2, &at_server("ERROR    Cannot establish TLS with ", unknown))?;

        certificates.install_nodes(cluster, Some(&certificates.cluster))?;
        if stage.pairing.qdevice == Side::Ours {
            // Our daemon may have loaded the wrong certificates meanwhile, and would connect with
            // them.
            cluster.restart_qdevice(1, Duration::ZERO)?;
            // The vote outlasts a restart, so only the doctor shows the new connection.
            ends_with(cluster, 0)?;
        }
        // The database of the server is created again while the node is connected.
        serve(cluster, &other_authority, &other_authority.server)?;
        if stage.pairing.qdevice == Side::Ours {
            reports_tls_failure_at_once(cluster)?;
        }

        // The right CA signed this certificate, but for a cluster instead of the server.
        serve(cluster, &certificates, &certificates.cluster)?;
        let no_server = ": Server certificate verification failure. It is for \"test\", not for \"Qnetd Server\"";
        finds(cluster, 2, &at_server("ERROR    Cannot establish TLS with ", no_server))?;
        serve(cluster, &certificates, &certificates.expired_server()?)?;
        ends_with(cluster, 1)?;
        finds(
            cluster,
            1,
            "WARNING  Server certificate is expired. CN=Qnetd Server expired on Jan  1 00:00:00 2020 GMT. corosync-qdevice connects anyway",
        )
    })
}

/// Checks that a TLS failure appears in the log and in the output of `explain`.
///
/// The log has a rate limit. It must not suppress the TLS failure, although a lost connection was
/// logged just before.
fn reports_tls_failure_at_once(cluster: &Cluster) -> Result<()> {
    interrupt::until("TLS failure in the log", Duration::from_secs(20), || {
        let log = fs::read_to_string(cluster.node(1)?.qdevice()?.output())?;
        Ok(log.contains(" error   Can't start TLS. ").then_some(()))
    })?;
    let shown = examine(cluster, &["explain"])?.stdout;
    let failure = shown.split_once("Last failure ").context("no failure")?.1;
    ensure!(failure.contains(" ago: Can't start TLS. "), "{shown}");
    Ok(())
}

/// Restarts qnetd with the certificate `credential`.
fn serve(
    cluster: &mut Cluster,
    certificates: &TestCertificates,
    credential: &Credential,
) -> Result<()> {
    if cluster.qnetd().is_ok() {
        cluster.take_qnetd()?.kill()?;
    }
    certificates.install_server(cluster, credential)?;
    cluster.start_qnetd(&["-s", "req"])
}

fn at_server(before: &str, after: &str) -> String {
    format!("{before}{}:5403{after}", Device::default().host)
}

/// Waits until the doctor exits with this code. The daemon may need a moment to connect.
fn ends_with(cluster: &Cluster, exit_code: i32) -> Result<()> {
    interrupt::until("expected exit code of the doctor", EVENT_TIMEOUT, || {
        let output = examine(cluster, &["doctor"])?;
        Ok((output.code == Some(exit_code)).then_some(()))
    })
}
