//! `--check` of a node: the part of the doctor's diagnosis that concerns the certificates and the
//! TLS handshake.

use crate::node::daemon::{connector, server_name};
use crate::node::probe::{self, Outcome, Target, probe};
use crate::shared::check::{
    CLOCK, check_chain, check_dates, check_policy, describe, load_identity,
};
use crate::shared::env::Env;
use crate::shared::findings::{Findings, Severity};
use crate::shared::inventory::names;
use libqdevice::base::phrases::with_port;
use libqdevice::base::{ClusterName, shell_word};
use libqdevice::client::server_names;
use libqdevice::report::Code;
use qdevice_pki::certs::{
    CLUSTER_NICKNAME, CertError, Credential, Identity, Role, Side, certified_names, enrol_command,
};
use qdevice_pki::tls::{Fix, Misdated, TlsFault};
use qdevice_system::corosync_conf::{ConfFault, CorosyncConf, file as conf_file};
use qdevice_system::program::output_of;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::thread::{self, ScopedJoinHandle};

/// Checks the database, the certificates, the cluster name and the connection to the server.
pub fn check(env: &mut Env<'_>, findings: &mut Findings) {
    check_with(env, findings, check_connection);
}

/// Like [`check`], but `ask_servers` takes the place of the test connections.
pub(crate) fn check_with(
    env: &mut Env<'_>,
    findings: &mut Findings,
    ask_servers: impl FnOnce(&Identity, &NodeConf, &mut Findings) -> Demand,
) {
    let dir = env.database(Side::Node);
    let identity = load_identity(&dir, CLUSTER_NICKNAME, Side::Node, findings);
    let file = env.etc.join("corosync.conf");
    let conf = match NodeConf::read(&file) {
        Ok(conf) => conf,
        Err(error) => {
            findings.warning(
                Code::CheckFailed,
                format!(
                    "{}: {error}; cannot check the cluster name and the connection to the arbiter",
                    file.display()
                ),
                "corosync-qdevice-net-certutil --check (again, once corosync is configured)",
            );
            NodeConf::default()
        }
    };
    if let Some(fault) = &conf.fault {
        findings.error(
            Code::ConfSyntax,
            format!("{}, {fault}", file.display()),
            DOCTOR,
        );
    }
    let Some(identity) = identity else { return };
    for anchor in identity.anchors.in_use() {
        check_dates(Role::Authority, anchor, Side::Node, findings);
    }
    let mut of_connections = Findings::of(Side::Node);
    let demand = ask_servers(&identity, &conf, &mut of_connections);
    let mut of_own = Findings::of(Side::Node);
    match (&identity.own, demand) {
        (Ok(own), _) => check_own(own, &identity, &conf, &mut of_own),
        (Err(CertError::NoCertificate { .. }), Demand::NoCertificate) => {
            of_own.ok("This node has no certificate of its own, and no arbiter asks for one");
        }
        (Err(error), _) => of_own.failed(error),
    }
    let worst = match demand {
        Demand::Certificate => Severity::Error,
        Demand::NoCertificate => Severity::Warning,
    };
    findings.append_at_most(of_own, worst);
    findings.append_at_most(of_connections, Severity::Error);
}

/// Fix for all that is not a certificate. Only the doctor knows whether a server may be started, or
/// a file be loaded.
const DOCTOR: &str = "corosync-qdevice-tool doctor";

/// Whether the servers demand a certificate of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    /// A server asks for a certificate, or has not answered.
    Certificate,
    NoCertificate,
}

fn check_own(own: &Credential, identity: &Identity, conf: &NodeConf, findings: &mut Findings) {
    describe("This node", own, findings);
    check_dates(Role::Cluster, &own.certificate, Side::Node, findings);
    let remedy = conf.enrol_command();
    check_chain(own, &identity.anchors, Side::Node, &remedy, findings);
    let on_server = "corosync-qnetd-tool doctor (on the arbiter host: it needs a stronger CA)";
    check_policy(own, &identity.anchors, [&remedy, on_server], findings);
    let Some(cluster) = &conf.cluster else { return };
    let certified = certified_names(&own.certificate);
    let shown = String::from_utf8_lossy(cluster).escape_debug().to_string();
    if certified.contains(cluster) {
        findings.ok(format!(
            "The certificate is for cluster \"{shown}\", as in corosync.conf"
        ));
    } else if certified
        .iter()
        .any(|name| name.eq_ignore_ascii_case(cluster))
    {
        findings.ok(format!(
            "The certificate is for cluster \"{}\", which differs from \"{shown}\" only in case. The arbiter accepts it unless \
             another cluster has that name",
            names(&own.certificate).join("\", \"")
        ));
    } else {
        findings.error(
            Code::WrongCertificate,
            format!(
                "The certificate is for cluster \"{}\", but corosync.conf has cluster_name \"{}\", so the arbiter will reject \
                 this node",
                names(&own.certificate).join("\", \""),
                shown
            ),
            remedy,
        );
    }
}

/// Checks the connection to each server in `corosync.conf`.
fn check_connection(identity: &Identity, conf: &NodeConf, findings: &mut Findings) -> Demand {
    let (Some(cluster), Some(hosts)) = (&conf.cluster, &conf.host) else {
        if conf.cluster.is_some() {
            findings.warning(
                Code::CheckFailed,
                "corosync.conf has no quorum.device.net.host, so the connection to the arbiter cannot be checked",
                "corosync-qdevice-net-certutil --check (again, once the quorum device is configured)",
            );
        }
        return Demand::Certificate;
    };
    match &conf.tls {
        Some(off) if ["off", "no", "0"].contains(&&*off.to_lowercase()) => findings.warning(
            Code::TlsOff,
            "corosync.conf sets tls: off, so the daemon does not use these certificates and anyone on the network path can \
             tamper with votes",
            DOCTOR,
        ),
        Some(_) | None => {}
    }
    let port = conf.port.as_deref().unwrap_or("5403");
    let Ok(port) = port.parse() else {
        findings.error(
            Code::ConfValue,
            format!(
                "corosync.conf specifies the invalid port \"{}\"",
                port.escape_debug()
            ),
            DOCTOR,
        );
        return Demand::Certificate;
    };
    let own = identity.own.as_ref().ok();
    let Some(connector) = findings.or_failed(connector(identity)) else {
        return Demand::Certificate;
    };
    let targets = targets(hosts, port, cluster);
    // At the same time, because each may take seconds if it fails.
    let outcomes: Vec<_> = thread::scope(|scope| {
        let probes: Vec<_> = targets
            .iter()
            .map(|target| scope.spawn(|| probe(target, &connector)))
            .collect();
        probes.into_iter().map(ScopedJoinHandle::join).collect()
    });
    let mut results = targets.iter().zip(&outcomes);
    let accepting =
        results.find(|(_, outcome)| matches!(outcome, Ok(Ok(Outcome::Accepted { .. }))));
    let accepting = accepting.map(|(target, _)| target.host.as_str());
    let mut demand = Demand::NoCertificate;
    for (target, outcome) in targets.iter().zip(outcomes) {
        let accepts_anybody = matches!(
            outcome,
            Ok(Ok(Outcome::NoTls { .. }
                | Outcome::Accepted {
                    needs_certificate: false,
                    ..
                }))
        );
        if !accepts_anybody {
            demand = Demand::Certificate;
        }
        match (outcome, accepting) {
            (Ok(Err(probe::Error::Handshake(fault))), Some(accepting))
                if fault.fix() == Some(Fix::Enrol) =>
            {
                let host = &target.host;
                findings.error(
                    Code::ArbiterMissing,
                    format!("{host} has different keys from {accepting}, but all arbiters of a cluster must share the same keys"),
                    copy_keys(accepting, host),
                );
            }
            (Ok(outcome), _) => report(target, own, conf, outcome, findings),
            (Err(_), _) => {}
        }
    }
    demand
}

fn targets(hosts: &str, port: u16, cluster: &[u8]) -> Vec<Target> {
    let target = |host: &str| Target::new(host, port, ClusterName::new(cluster));
    server_names(hosts).map(target).collect()
}

/// Returns the command that gives an arbiter the keys of another one.
pub(crate) fn copy_keys(from: &str, to: &str) -> String {
    format!(
        "corosync-qnetd-tool backup qnetd.tar (on {from}; then copy the file to {to}, and run there: corosync-qnetd-tool restore qnetd.tar)"
    )
}

fn report(
    target: &Target,
    own: Option<&Credential>,
    conf: &NodeConf,
    outcome: Result<Outcome, probe::Error>,
    findings: &mut Findings,
) {
    let Target { host, port, .. } = target;
    let shown = |address: SocketAddr| {
        let plain = with_port(host, *port);
        if plain == address.to_string() {
            plain
        } else {
            format!("{plain} ({address})")
        }
    };
    match outcome {
        Ok(Outcome::Accepted {
            address,
            needs_certificate,
            misdated,
        }) => {
            if let Some(misdated) = misdated {
                let (code, remedy) = match misdated {
                    Misdated::Expired { .. } => (
                        Code::ServerCertificateExpiry,
                        "corosync-qnetd-tool certs renew (on the arbiter host)",
                    ),
                    Misdated::Early { .. } => (Code::Clock, CLOCK),
                };
                let text = format!(
                    "{misdated}. corosync-qdevice connects anyway, and so does the C version"
                );
                findings.warning(code, text, remedy);
            }
            let client_result = if needs_certificate && own.is_some() {
                "accepts this node's certificate for its cluster"
            } else {
                "does not ask for a certificate"
            };
            findings.ok(format!(
                "The arbiter at {} has a certificate from this CA for \"{}\", and {client_result}",
                shown(address),
                server_name()
            ));
        }
        Ok(Outcome::NoTls { address }) => {
            let text = format!("The arbiter at {} does not use TLS", shown(address));
            let is_required = conf.tls.as_deref().map(str::to_lowercase);
            if is_required.as_deref() == Some("required") {
                findings.error(Code::TlsOff, text, DOCTOR);
            } else {
                findings.warning(Code::TlsOff, text, DOCTOR);
            }
        }
        Err(error) => report_error(target, conf, error, findings),
    }
}

fn report_error(target: &Target, conf: &NodeConf, error: probe::Error, findings: &mut Findings) {
    let Target { host, port, .. } = target;
    let shown = with_port(host, *port);
    let of_tls = |fault: &TlsFault, otherwise| match fault.fix() {
        Some(Fix::Enrol) => (Code::WrongCertificate, conf.enrol_command()),
        Some(Fix::Clock) => (Code::Clock, CLOCK.to_owned()),
        None => otherwise,
    };
    let for_doctor = |code| (code, DOCTOR.to_owned());
    let (text, (code, remedy)) = match error {
        probe::Error::Unresolved(why) => (
            format!("Cannot resolve the arbiter name {shown}: {why}"),
            for_doctor(Code::NameUnresolved),
        ),
        probe::Error::Unreachable(why) => (
            format!("Cannot connect to the arbiter {shown}: {why}"),
            for_doctor(Code::ServerUnreachable),
        ),
        probe::Error::NotQnetd(why) => (
            format!("The program at {shown} is not corosync-qnetd: {why}"),
            for_doctor(Code::NotQnetd),
        ),
        probe::Error::Stalled => (
            format!("Cannot establish TLS with {shown}: {error}"),
            for_doctor(Code::TlsStalls),
        ),
        probe::Error::Handshake(fault) => (
            format!("Cannot establish TLS with {shown}: {}", fault.text()),
            of_tls(&fault, for_doctor(Code::TlsFailed)),
        ),
        // The server gives no reason if the certificate is for another cluster.
        probe::Error::Refused(fault) => (
            format!(
                "The arbiter at {shown} rejected this node: {}",
                fault.text()
            ),
            of_tls(&fault, (Code::WrongCertificate, conf.enrol_command())),
        ),
    };
    findings.error(code, text, remedy);
}

/// Cluster and server settings in `corosync.conf`.
///
/// They usually come from the file, because `--check` must also work before corosync runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct NodeConf {
    /// `totem.cluster_name`
    pub cluster: Option<Vec<u8>>,
    /// `quorum.device.net.host` and `more_hosts`: one server, or several separated with commas
    pub host: Option<String>,
    /// `quorum.device.net.port`
    port: Option<String>,
    /// `quorum.device.net.tls`
    tls: Option<String>,
    /// Whether the file lists one node only, like the one that Debian installs with corosync.
    pub(crate) is_alone: bool,
    /// First line that corosync does not accept.
    pub(crate) fault: Option<ConfFault>,
}

impl NodeConf {
    pub(crate) fn read(file: &Path) -> io::Result<Self> {
        Ok(Self::of(&CorosyncConf::parse(&conf_file::read(file)?)))
    }

    /// Returns the settings with which corosync runs. `None` unless it runs with an arbiter.
    pub(crate) fn loaded() -> Option<Self> {
        let value = |key| {
            let line = output_of("corosync-cmapctl", &["-g", key]).ok()?;
            Some(line.strip_suffix('\n')?.split_once(") = ")?.1.to_owned())
        };
        let mut hosts = vec![value("quorum.device.net.host")?];
        hosts.extend(value("quorum.device.net.more_hosts"));
        Some(Self {
            cluster: value("totem.cluster_name").map(String::into_bytes),
            host: Some(hosts.join(",")),
            port: value("quorum.device.net.port"),
            tls: value("quorum.device.net.tls"),
            ..Self::default()
        })
    }

    fn of(conf: &CorosyncConf) -> Self {
        let lists = |node: &str| conf.keys().any(|key| key.name.starts_with(node));
        Self {
            cluster: conf
                .key("totem.cluster_name")
                .map(|key| key.value.to_owned()),
            host: conf.servers(),
            port: conf.text("quorum.device.net.port"),
            tls: conf.text("quorum.device.net.tls"),
            is_alone: lists("nodelist.node.0.") && !lists("nodelist.node.1."),
            fault: conf.fault().cloned(),
        }
    }

    /// Returns the cluster name as text, with invalid UTF-8 replaced.
    pub(crate) fn cluster_text(&self) -> Option<String> {
        let cluster = self.cluster.as_deref()?;
        Some(String::from_utf8_lossy(cluster).into_owned())
    }

    /// Returns the command that enrols this cluster again.
    ///
    /// Several servers have the same CA, so the command needs only the first.
    fn enrol_command(&self) -> String {
        let cluster = self.cluster_text();
        let server = self
            .host
            .as_deref()
            .map(server_names)
            .and_then(|mut names| names.next());
        let cluster = cluster.as_deref().unwrap_or("CLUSTER");
        format!(
            "{} (over ssh; or corosync-qnetd-tool token --add {} on the arbiter host)",
            enrol_command(cluster, server.unwrap_or("SERVER")),
            shell_word(cluster)
        )
    }

    /// Returns a server in this file that accepts the certificate of the node.
    pub(crate) fn accepting_server(&self, identity: &Identity) -> Option<String> {
        let port = self.port.as_deref().unwrap_or("5403").parse().ok()?;
        let connector = connector(identity).ok()?;
        let accepts =
            |target: &Target| matches!(probe(target, &connector), Ok(Outcome::Accepted { .. }));
        let mut targets = targets(self.host.as_ref()?, port, self.cluster.as_ref()?).into_iter();
        Some(targets.find(accepts)?.host)
    }

    /// Whether the cluster has several servers.
    pub(crate) fn has_several_servers(&self) -> bool {
        self.host.as_deref().is_some_and(|host| host.contains(','))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_cluster_and_server_settings() {
        let text = "
# host: comment
totem {
  cluster_name: my cluster
  interface {
    host: wrong
  }
}
quorum {
  device {
    model: net
    net {
      host: qnetd.example.org
      port: 5404
      tls: required
    }
    heuristics {
      mode: on
    }
  }
}
";
        let expected = NodeConf {
            cluster: Some(b"my cluster".to_vec()),
            host: Some("qnetd.example.org".to_owned()),
            port: Some("5404".to_owned()),
            tls: Some("required".to_owned()),
            is_alone: false,
            fault: None,
        };
        assert_eq!(
            NodeConf::of(&CorosyncConf::parse(text.as_bytes())),
            expected
        );
    }
}
