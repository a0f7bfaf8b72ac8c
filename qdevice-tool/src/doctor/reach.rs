//! Test connections to the arbiters, and the check of the certificates.

use super::conf::Edit;
use crate::refusal::{enrol, token_words};
use crate::site::{Addresses, Daemon, is_of_family, resolve};
use libqdevice::base::{Millis, Protection, TlsSupport, shell_word};
use libqdevice::client::ClientConfig;
use libqdevice::report::{Code, Exclusion, Severity};
use qdevice_admin::{Demand, NodeCertificates, ServerFault};
use qdevice_cli::doctor::of_certificate_check;
use qdevice_health::checks::{Finding, worst};
use qdevice_health::fix::{Fix, Place, Step, by_hand};
use qdevice_health::judgement::ExclusionAdvice as _;
use qdevice_system::address::Family;
use qdevice_system::deadline::{ask, unlisted, within};
use qdevice_system::firewall;
use qdevice_system::os_error::Plain;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// Connects to the arbiters, and checks the certificates.
///
/// All connections run at the same time, because each may take seconds if it fails.
pub(super) fn test(
    config: &ClientConfig,
    daemon: &Daemon,
    edit: Edit,
    check: fn(&NodeCertificates) -> Vec<Finding>,
) -> (Addresses, Vec<Finding>) {
    let mut questions = Vec::new();
    for server in config.each_server() {
        let source = format!("the arbiter {}", server.host.escape_debug());
        let daemon = daemon.clone();
        questions.push(ask(&source, move || {
            unlisted(|| test_server(&server, &daemon, edit))
        }));
    }
    let mut certificates = certificates(config, daemon, check);
    let mut addresses = Addresses::new();
    let mut findings = Vec::new();
    for (found, finding) in questions.into_iter().filter_map(|one| one.answer().ok()) {
        addresses.extend(found);
        findings.push(finding);
    }
    if worst(&findings) == Severity::Error {
        // The check of the certificates has found the same.
        let same = [Code::NameUnresolved, Code::ServerUnreachable];
        certificates.retain(|finding| !same.contains(&finding.code));
    }
    if findings.iter().any(is_exclusion) {
        // That finding names both settings, and its fix takes precedence.
        certificates.retain(|finding| finding.code != Code::TlsOff);
    }
    findings.extend(certificates);
    (addresses, findings)
}

/// Makes the checks of [`test()`] that send nothing to an arbiter.
pub(super) fn test_without_connecting(
    config: &ClientConfig,
    daemon: &Daemon,
    edit: Edit,
) -> (Addresses, Vec<Finding>) {
    let servers = config.each_server();
    let names = servers.iter().map(|one| one.host.clone()).collect();
    let question = ask("the lookup of arbiter names", || resolve(names));
    let demand = demand(daemon);
    let certificates = certificates(config, daemon, move |it| it.check_files(demand));
    let addresses = question.answer().unwrap_or_default();
    // A late name has a finding of its own. The daemon would wait longer for it.
    let findings = servers
        .iter()
        .filter(|server| addresses.contains_key(&server.host))
        .filter_map(|server| usable_addresses(server, &addresses, edit).err())
        .chain(certificates)
        .collect();
    (addresses, findings)
}

/// Takes from the connections of the daemon whether the arbiters ask for a certificate.
fn demand(daemon: &Daemon) -> Demand {
    let is_unasked = daemon.report().is_some_and(|report| {
        report.all_servers().iter().all(|server| {
            matches!(
                server.link.protection,
                Some(Protection::Plain | Protection::Encrypted)
            )
        })
    });
    if is_unasked {
        Demand::NoCertificate
    } else {
        Demand::Certificate
    }
}

fn test_server(config: &ClientConfig, daemon: &Daemon, edit: Edit) -> (Addresses, Finding) {
    let addresses = within(NAME_TIMEOUT, || resolve([config.host.clone()].into()));
    let reached = usable_addresses(config, &addresses, edit).and_then(|usable| connect(&usable));
    let finding = match reached {
        Ok(address) => match find_exclusion(config, daemon, address) {
            Some(exclusion) => exclusion.finding(),
            None => Finding::ok(format!(
                "The arbiter {} accepts connections at {address}",
                config.host.escape_debug()
            )),
        },
        Err(finding) => finding,
    };
    (addresses, finding)
}

/// Finds out why an arbiter that answers at `address` excludes this node.
///
/// Only the daemon can learn that other nodes own the cluster's name, because a trial that asked
/// for admission could take the place of a node.
fn find_exclusion(
    config: &ClientConfig,
    daemon: &Daemon,
    address: SocketAddr,
) -> Option<Exclusion> {
    let cluster = config.cluster_name.to_text().0;
    if let Some(report) = daemon.report() {
        let mut servers = report.all_servers().into_iter();
        if let Some(server) = servers.find(|one| one.host == config.host) {
            let exclusion = Exclusion::by(&server, &cluster);
            let works = server.is_connected() && report.server.tls == config.tls;
            if works || exclusion.is_some() {
                return exclusion;
            }
        }
    }
    let trial = daemon.certificates().check_server(
        &address.ip().to_string(),
        config.port,
        &config.cluster_name,
        config.tls,
        daemon.verified_arbiters.contains(&config.host),
    );
    // The check of the certificates explains the other faults.
    let Err(ServerFault::Mismatch(mismatch)) = trial else {
        return None;
    };
    Exclusion::new(mismatch.into(), &config.host, config.port, &cluster)
}

/// Whether the result of a test connection is an [`Exclusion`].
fn is_exclusion(finding: &Finding) -> bool {
    [
        Code::TlsDiffers,
        Code::CertificateRequired,
        Code::NameShared,
    ]
    .contains(&finding.code)
}

/// Returns the addresses of a server, or the reason why this node can reach none.
fn usable_addresses(
    config: &ClientConfig,
    addresses: &Addresses,
    edit: Edit,
) -> Result<Vec<SocketAddr>, Finding> {
    let shown = config.host.escape_debug();
    let addresses: Vec<SocketAddr> = match addresses.get(&config.host) {
        None => {
            return Err(Finding::error(
                Code::NameUnresolved,
                format!(
                    "Cannot resolve the arbiter name {shown}: the name server is not responding"
                ),
                by_hand(
                    "check the name servers in /etc/resolv.conf; an entry in /etc/hosts keeps working even if the network fails",
                ),
            ));
        }
        Some(Ok(found)) => {
            let allowed = found
                .iter()
                .filter(|it| is_of_family(**it, config.addresses));
            allowed
                .map(|address| (*address, config.port).into())
                .collect()
        }
        Some(Err(error)) => {
            return Err(Finding::error(
                Code::NameUnresolved,
                format!("Cannot resolve the arbiter name {shown}: {error}"),
                by_hand(ADD_NAME),
            ));
        }
    };
    if addresses.is_empty() {
        return Err(Finding::error(
            Code::NameUnresolved,
            format!("The arbiter {shown} has no address of the family set by force_ip_version"),
            edit.remedy_for_device("remove quorum.device.net.force_ip_version"),
        ));
    }
    if !addresses.iter().any(has_route) {
        return Err(Finding::error(
            Code::NoRoute,
            format!("This node has no route to the arbiter {shown}"),
            by_hand(
                "repair this node's network (check its links with ip address and its routes with ip route)",
            ),
        ));
    }
    Ok(addresses)
}

/// Connects to all addresses of a server. Returns the first one that accepts the connection.
fn connect(addresses: &[SocketAddr]) -> Result<SocketAddr, Finding> {
    let mut attempts = Vec::new();
    for &address in addresses {
        attempts.push(ask(&address.to_string(), move || {
            TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)
        }));
    }
    let mut reasons = Vec::new();
    for (address, attempt) in addresses.iter().zip(attempts) {
        match attempt
            .answer()
            .unwrap_or(Err(io::ErrorKind::TimedOut.into()))
        {
            Ok(_) => return Ok(*address),
            Err(error) => reasons.push(format!("{address}: {}", Plain(&error))),
        }
    }
    // The caller has found a route to one of the addresses, so there is one.
    let (family, port) = (Family::of(addresses[0].ip()), addresses[0].port());
    Err(Finding::error(
        Code::ServerUnreachable,
        format!("Cannot connect to the arbiter: {}", reasons.join("; ")),
        Fix::new([
            Step::Run(
                "systemctl start corosync-qnetd",
                Place::On("the arbiter host".to_owned()),
            ),
            Step::ByHand(firewall::open_port(family, port)),
        ]),
    ))
}

/// Asks the kernel for a route. Connecting a UDP socket sends no packet.
fn has_route(address: &SocketAddr) -> bool {
    let any: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let connected = UdpSocket::bind((any, 0)).and_then(|socket| socket.connect(address));
    !connected.is_err_and(|error| error.kind() == io::ErrorKind::NetworkUnreachable)
}

/// Checks the certificates of this node. Returns a warning if TLS is off.
fn certificates(
    config: &ClientConfig,
    daemon: &Daemon,
    check: impl FnOnce(&NodeCertificates) -> Vec<Finding> + Send + 'static,
) -> Vec<Finding> {
    if config.tls == TlsSupport::Unsupported {
        return vec![Finding::warning(
            Code::TlsOff,
            "corosync.conf sets tls: off, so anyone on the network path can tamper with votes",
            Fix::from(enrol(config, Place::EveryNode))
                .or("If the arbiter runs the C version, update it first"),
        )];
    }
    let database = &daemon.settings.net_nss_db_dir;
    let files = daemon.certificates();
    // The late sources have a finding of their own.
    let checked = ask(database, move || check(&files)).answer();
    let mut findings = of_certificate_check(checked.unwrap_or_default(), database);
    for finding in &mut findings {
        if let Some(remedy) = remedy_with_tools(finding, config, database) {
            finding.remedy = Some(remedy);
        }
    }
    findings
}

/// Returns the fix for a finding of the certificate program, where the tools have commands for it.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other findings keep their fix"
)]
fn remedy_with_tools(finding: &Finding, config: &ClientConfig, database: &str) -> Option<Fix> {
    let enrol = enrol(config, Place::ThisNode);
    let text = match finding.code {
        // A wrong password has no fix of this kind, because the database may be intact.
        Code::DatabaseUnusable if finding.remedy.is_some() => {
            let away = format!("run mv {0} {0}.damaged", shell_word(database));
            return Some(by_hand(away).then([enrol]));
        }
        Code::NoDatabase | Code::NoCertificate | Code::WrongCertificate => {
            return Some(enrol.into());
        }
        Code::ClusterCertificateExpiry => &format!(
            "run corosync-qnetd-tool certs renew {} on the arbiter host, then run the printed command on every node",
            token_words(config).map(|word| shell_word(&word)).join(" ")
        ),
        Code::ServerCertificateExpiry => "run corosync-qnetd-tool certs renew on the arbiter host",
        Code::TlsFailed | Code::TlsOff | Code::NotQnetd | Code::ServerUnreachable => {
            "run corosync-qnetd-tool doctor on the arbiter host"
        }
        Code::NameUnresolved => ADD_NAME,
        Code::TlsStalls => {
            "lower the MTU on this node and on the arbiter host to match the path MTU, or have the routers between them clamp the TCP MSS"
        }
        _ => return None,
    };
    Some(by_hand(text))
}

const ADD_NAME: &str = "add the name to /etc/hosts on every node, which works even if DNS fails. If the name is wrong, run \
    corosync-qdevice-tool arbiters set HOST on every node";

/// Time limit for the name of a server. The resolver asks its second name server after 5 s.
const NAME_TIMEOUT: Millis = Millis(7_000);

/// Time limit for connecting to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;
    use bed::namespaces::IsolatedTest;
    use std::collections::BTreeSet;
    use std::fs;
    use std::net::UdpSocket;
    use std::process::Command;
    use std::thread;

    /// The name server replies when it has all questions. One look-up after the other would time
    /// out.
    #[test]
    fn resolves_all_names_at_once() {
        let isolated = IsolatedTest {
            options: &["--net"],
            programs: &["ip", "mount"],
        };
        if !isolated.is_inside("doctor::reach::tests::resolves_all_names_at_once") {
            return;
        }
        let file = std::env::temp_dir().join("resolv.conf");
        fs::write(&file, "nameserver 127.0.0.1\noptions timeout:30\n").unwrap();
        let set_up = format!(
            "ip link set lo up && mount --bind {} /etc/resolv.conf",
            file.display()
        );
        let status = Command::new("sh").args(["-c", &set_up]).status();
        assert!(status.unwrap().success());
        let names = ["one.test", "two.test", "three.test"].map(str::to_owned);
        let socket = UdpSocket::bind("127.0.0.1:53").unwrap();
        thread::spawn(move || {
            let mut buffer = [0; 512];
            let (mut replies, mut asked) = (Vec::new(), BTreeSet::new());
            loop {
                let (length, client) = socket.recv_from(&mut buffer).unwrap();
                // The start of the name follows the header.
                asked.insert(buffer[12..16].to_vec());
                // "No such name"
                buffer[2..4].copy_from_slice(&[0x81, 0x83]);
                replies.push((buffer[..length].to_vec(), client));
                if asked.len() == 3 {
                    for (reply, client) in replies.drain(..) {
                        socket.send_to(&reply, client).unwrap();
                    }
                }
            }
        });
        let addresses = resolve(names.into());
        assert!(addresses.values().all(Result::is_err), "{addresses:?}");
        assert_eq!(addresses.len(), 3);
    }
}
