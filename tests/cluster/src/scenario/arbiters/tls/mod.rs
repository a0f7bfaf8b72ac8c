//! Tests TLS between the daemons, with certificates from our programs and from the C programs.
//!
//! Also tests rejected connections. The cases in this file use one cluster with a single node, and
//! restart only the two daemons.

mod clones;
mod mismatch;
mod namesakes;
mod neighbour;
mod ring_members;
mod turns;
mod unedited_clones;

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device, Tls};
use crate::interrupt;
use crate::keys::{CertificateSource, TestCertificates, enrol};
use crate::program::Side;
use crate::scenario::{Outcome, Scenario, Stage, Tier};
use anyhow::{Context as _, Result, ensure};
use qdevice_pki::certs::KeyKind;
use std::path::Path;
use std::{fmt, fs};

pub(super) fn scenarios() -> Vec<Scenario> {
    let few = [
        CertificateSource::Programs(Side::C),
        CertificateSource::Library(KeyKind::P256),
    ];
    let all = [
        CertificateSource::Programs(Side::C),
        CertificateSource::Programs(Side::Ours),
        CertificateSource::Library(KeyKind::Rsa(2048)),
        CertificateSource::Library(KeyKind::Rsa(3072)),
        CertificateSource::Library(KeyKind::P256),
    ];
    let mut scenarios = vec![
        Scenario::new(
            "tls",
            "both daemons verify each other's certificates and reject invalid ones",
            move |stage| {
                let cases = few.map(|source| Case {
                    source,
                    mode: Mode::Required,
                    version: match source {
                        CertificateSource::Programs(_) => Version::Tls12,
                        CertificateSource::Library(_) => Version::Tls13,
                    },
                });
                play(stage, &cases)
            },
        )
        .with_c_nodes(Tier::Ci)
        .with_c_arbiter(Tier::Ci),
        Scenario::new(
            "tls-full",
            "like tls, with all certificate programs, key types, TLS versions and modes",
            move |stage| {
                let mut cases = Vec::new();
                for source in all {
                    for mode in [Mode::On, Mode::Required] {
                        for version in [Version::Tls12, Version::Tls13] {
                            cases.push(Case {
                                source,
                                mode,
                                version,
                            });
                        }
                    }
                }
                play(stage, &cases)
            },
        )
        .with_c_nodes(Tier::Release)
        .with_c_arbiter(Tier::Release)
        .release_only(),
    ];
    scenarios.extend(mismatch::scenarios());
    scenarios.extend(namesakes::scenarios());
    scenarios.extend(clones::scenarios());
    scenarios.extend(unedited_clones::scenarios());
    scenarios.extend(ring_members::scenarios());
    scenarios
}

/// Certificates and TLS settings with which both daemons must accept each other.
#[derive(Debug, Clone, Copy)]
struct Case {
    source: CertificateSource,
    mode: Mode,
    version: Version,
}

/// TLS mode of qnetd and qdevice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// qnetd runs with `-s on`, and corosync.conf contains `tls: on`.
    On,
    /// qnetd runs with `-s req`, and corosync.conf contains `tls: required`.
    Required,
}

/// The only TLS version that our programs may use. The C programs choose the version themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    Tls12,
    Tls13,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.name();
        write!(f, "{}, tls {}, {version}", self.source, self.mode.name())
    }
}

impl Mode {
    const fn name(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Required => "required",
        }
    }

    const fn of_server(self) -> [&'static str; 2] {
        match self {
            Self::On => ["-s", "on"],
            Self::Required => ["-s", "req"],
        }
    }

    fn conf(self) -> Conf {
        let tls = match self {
            Self::On => Tls::On,
            Self::Required => Tls::Required,
        };
        let device = Device {
            tls,
            ..Device::default()
        };
        Conf::of_nodes(1, device)
    }
}

impl Version {
    const fn name(self) -> &'static str {
        match self {
            Self::Tls12 => "TLSv1.2",
            Self::Tls13 => "TLSv1.3",
        }
    }

    /// Returns an OpenSSL configuration that allows only this version on the whole system.
    fn policy(self) -> String {
        let name = self.name();
        format!(
            "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = tls\n[tls]\n\
             MinProtocol = {name}\nMaxProtocol = {name}\nCipherString = DEFAULT:@SECLEVEL=2\n"
        )
    }
}

fn play(stage: &Stage<'_>, cases: &[Case]) -> Result<Outcome> {
    stage.with_cluster(Mode::Required.conf(), |cluster, outcome| {
        let began = Moment::now();
        mount_policy(cluster)?;
        cluster.start_corosync()?;
        let mut made = None;
        for case in cases {
            if made != Some(case.source) {
                // Our program makes no new CA while a node uses the old one.
                stop(cluster)?;
                enrol(cluster, case.source)?;
                made = Some(case.source);
            }
            verify_each_other(cluster, *case).with_context(|| case.to_string())?;
        }
        let met = Moment::now();
        let certificates = TestCertificates::new(KeyKind::P256)?;
        set_policy(cluster, Version::Tls13)?;
        set_mode(cluster, Mode::On)?;
        turns::play(cluster, &certificates)?;
        outcome.add(format!("{} cases", cases.len()), met.since(began));
        outcome.add("rejections", Moment::now().since(met));
        stop(cluster)
    })
}

/// Restarts both daemons and waits until they have verified each other.
fn verify_each_other(cluster: &mut Cluster, case: Case) -> Result<()> {
    set_policy(cluster, case.version)?;
    set_mode(cluster, case.mode)?;
    stop(cluster)?;
    cluster.start_qnetd(&case.mode.of_server())?;
    cluster.start_qdevice(1)?;
    wait_for_verification(cluster)
}

fn wait_for_verification(cluster: &Cluster) -> Result<()> {
    let (qnetd, qdevice) = (cluster.pairing().qnetd, cluster.pairing().qdevice);
    interrupt::until("mutual verification", EVENT_TIMEOUT, || {
        let client = cluster.qdevice_tool(1, qdevice, &["-s", "-v"])?.stdout;
        let server = cluster.qnetd_tool(qnetd, &["-l", "-v"])?.stdout;
        let good = client.contains("\nState:\t\t\tConnected\n")
            && client.contains("\nTLS active:\t\tYes (client certificate sent)\n")
            && server.contains("TLS active:\t\tYes (client certificate verified)\n");
        Ok(good.then_some(()))
    })
}

/// Waits for a text in a daemon's output since its last start.
fn wait_for(log: &Path, words: &str) -> Result<()> {
    interrupt::until(words, EVENT_TIMEOUT, || {
        let bytes = fs::read(log).with_context(|| log.display().to_string())?;
        let text = String::from_utf8_lossy(&bytes);
        let since = text.rfind("--- started at ").unwrap_or(0);
        Ok(text[since..].contains(words).then_some(()))
    })
}

/// Kills both daemons if they run. The C qdevice must be killed, because it ignores a normal stop
/// while it waits to reconnect.
fn stop(cluster: &mut Cluster) -> Result<()> {
    if cluster.node(1)?.qdevice().is_ok() {
        cluster.node_mut(1)?.take_qdevice()?.kill()?;
    }
    if cluster.qnetd().is_ok() {
        cluster.take_qnetd()?.kill()?;
    }
    Ok(())
}

/// Mounts a private OpenSSL configuration on both hosts.
fn mount_policy(cluster: &Cluster) -> Result<()> {
    let there = Path::new(SYSTEM_POLICY).is_file();
    ensure!(
        there,
        "{SYSTEM_POLICY} does not exist (install Debian package openssl)"
    );
    set_policy(cluster, Version::Tls13)?;
    for host in [cluster.qnetd_host(), cluster.node(1)?.host()] {
        host.succeed("mount", &["--bind", POLICY, SYSTEM_POLICY])?;
    }
    Ok(())
}

fn set_policy(cluster: &Cluster, version: Version) -> Result<()> {
    for host in [cluster.qnetd_host(), cluster.node(1)?.host()] {
        host.write(POLICY, &version.policy())?;
    }
    Ok(())
}

fn set_mode(cluster: &mut Cluster, mode: Mode) -> Result<()> {
    let conf = mode.conf();
    if cluster.conf().device.tls != conf.device.tls {
        cluster.configure(conf)?;
        let host = cluster.node(1)?.host();
        host.succeed("corosync-cfgtool", &["-R"])?;
    }
    Ok(())
}

const POLICY: &str = "/etc/corosync/openssl.cnf";
const SYSTEM_POLICY: &str = "/etc/ssl/openssl.cnf";
