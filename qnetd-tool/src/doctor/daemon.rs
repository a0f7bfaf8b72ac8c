//! Checks that the daemon runs, and the options with which it runs.

use crate::service::QNETD;
use libqdevice::base::{Handover, TlsSupport};
use libqdevice::report::{Code, ServerReport};
use qdevice_admin::ArbiterSite;
use qdevice_cli::doctor::{is_stopped, without_report};
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_system::address;
use qdevice_system::answer::Failed;
use qdevice_system::daemon_options::options_file;
use qdevice_system::supervisor::Supervisor;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};

pub(crate) const DAEMON: &str = "corosync-qnetd";

/// Checks that the daemon runs and listens on an address that nodes can reach.
pub(super) fn check_daemon(
    status: &Result<ServerReport, Failed>,
    port: u16,
    supervisor: Supervisor,
) -> Finding {
    match status {
        // Connected nodes would show that a forwarder or a tunnel leads there.
        Ok(status) if listens_on_loopback(status) && status.clusters == 0 => Finding::error(
            Code::LoopbackOnly,
            format!(
                "No node is connected, and corosync-qnetd is listening on {}, which other hosts cannot reach without port forwarding",
                address::shown(&status.listen)
            ),
            by_hand(with_options(supervisor, "remove the -l option")),
        ),
        Ok(status) => Finding::ok(format!(
            "corosync-qnetd is running and listening on {}",
            address::shown(&status.listen)
        )),
        Err(fault) if is_stopped(fault) && is_in_use(port) => Finding::error(
            Code::PortInUse,
            format!("corosync-qnetd is not running, and another program is using its port {port}"),
            by_hand(format!(
                "run ss -Hltnp sport = :{port} to find that program, and stop it. Then {}",
                supervisor.advice("start", DAEMON)
            )),
        ),
        Err(fault) => without_report(DAEMON, fault),
    }
}

/// Finds the option that an upgrade needs only while a node is down.
pub(super) fn check_handover(site: &ArbiterSite) -> Option<Finding> {
    (site.options.settings.vote_handover == Handover::AtOnce).then(|| {
        Finding::warning(
            Code::EarlyHandover,
            "The arbiter is running with -S vote_handover=c, so both halves of a split cluster can be quorate for several \
             seconds. This is only safe with fencing",
            by_hand(format!("when all nodes are connected, {}", with_options(site.supervisor, "remove vote_handover=c"))),
        )
    })
}

/// Finds a server that its service cannot start, or runs now but not after a reboot.
pub(super) fn check_boot(supervisor: Supervisor) -> Option<Finding> {
    if QNETD.is_masked() {
        return Some(Finding::error(
            Code::NotEnabled,
            format!("{DAEMON} is masked, so it cannot start"),
            by_hand(format!(
                "run systemctl unmask {DAEMON}. If another arbiter has replaced this one, leave it masked instead"
            )),
        ));
    }
    // A container has no service manager to ask.
    let is_missing = QNETD.is_active().ok()? && !QNETD.is_enabled().ok()?;
    is_missing.then(|| {
        Finding::warning(
            Code::NotEnabled,
            format!("{DAEMON} is not enabled at boot, so its clusters will have no arbiter after this machine reboots"),
            by_hand(supervisor.advice("enable", DAEMON)),
        )
    })
}

/// Checks that the connected clusters are protected by their certificates.
pub(super) fn check_tls(status: &ServerReport, supervisor: Supervisor) -> Finding {
    if status.tls == TlsSupport::Unsupported {
        return Finding::warning(
            Code::TlsOff,
            "The arbiter is running with -s off, so anyone on the network path can tamper with votes",
            by_hand(format!(
                "run corosync-qnetd-certutil -i if there is no certificate database yet. Next, {}. Finally, {ENROL}",
                with_options(supervisor, "set the option -s on")
            )),
        );
    }
    if !status.client_certificate_required {
        let change = with_options(supervisor, "set the option -c on");
        return Finding::warning(
            Code::TlsOptional,
            "The arbiter is running with -c off, so anyone who can reach its port can connect as a node of any cluster",
            by_hand(match status.clients.encrypted {
                0 => change,
                count => format!(
                    "first give every node a certificate, because the change could lock out the {count} that use TLS: {ENROL}. Then {change}"
                ),
            }),
        );
    }
    if status.clients.plain > 0 {
        return Finding::warning(
            Code::TlsOptional,
            format!(
                "Nodes connected without TLS: {}. Anyone who can reach the arbiter's port can take their place",
                status.clients.plain
            ),
            by_hand(format!(
                "run corosync-qnetd-tool security to find their clusters. For each one, {ENROL}"
            )),
        );
    }
    Finding::ok(if status.tls == TlsSupport::Required {
        "The arbiter only accepts nodes that present a certificate for their cluster"
    } else {
        "No node is connected without a certificate"
    })
}

const ENROL: &str =
    "run corosync-qnetd-tool token CLUSTER --add, then run the printed command on every node";

/// Returns the instruction for a change of the daemon's options, such as `remove the option -l`.
pub(super) fn with_options(supervisor: Supervisor, change: &str) -> String {
    match supervisor {
        _ if supervisor.is_unknown(DAEMON) => {
            format!("{change} in the options with which {DAEMON} is started, then restart it")
        }
        Supervisor::Systemd => format!(
            "{change} in COROSYNC_QNETD_OPTIONS in {}, then run systemctl restart {DAEMON}",
            options_file(DAEMON)
        ),
        Supervisor::Container => format!(
            "{change} in the container's arguments (the \"command\" line if you use Compose), then recreate the container"
        ),
    }
}

pub(super) fn listens_on_loopback(status: &ServerReport) -> bool {
    address::ip(&status.listen).is_some_and(|host| host.is_loopback())
}

fn is_in_use(port: u16) -> bool {
    let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
    bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bed::namespaces::{IsolatedTest, empty};
    use bed::script::apply;
    use libqdevice::report::Severity;

    #[test]
    fn proposed_command_finds_program_on_the_port() {
        if bed::skip::without(&["ss"]) {
            return;
        }
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let down = Err(Failed::Connect(ErrorKind::NotFound.into()));
        let finding = check_daemon(&down, port, Supervisor::find());
        assert_eq!(finding.code, Code::PortInUse);
        let program = std::env::current_exe().unwrap();
        let name = program.file_name().unwrap().to_str().unwrap().get(..15);
        let output = apply(finding.remedy.as_deref());
        assert!(output.contains(name.unwrap()), "{output}");
        // Port 0 is always free. The listener's port is not, because a child of another test may
        // have inherited it.
        let remedy = check_daemon(&down, 0, Supervisor::find()).remedy.unwrap();
        assert!(remedy.contains("start corosync-qnetd "), "{remedy}");
    }

    #[test]
    fn advises_systemctl_only_with_systemd() {
        let test = IsolatedTest {
            options: &[],
            programs: &["mount"],
        };
        if !test.is_inside("doctor::daemon::tests::advises_systemctl_only_with_systemd") {
            return;
        }
        let remedies = || {
            let down = Err(Failed::Connect(ErrorKind::NotFound.into()));
            let broken = Err(Failed::Connect(ErrorKind::TimedOut.into()));
            let open = check_tls(
                &ServerReport {
                    client_certificate_required: false,
                    ..crate::fixture::server()
                },
                Supervisor::find(),
            );
            [
                check_daemon(&down, 0, Supervisor::find()),
                check_daemon(&broken, 0, Supervisor::find()),
                open,
            ]
            .map(|finding| finding.remedy.unwrap())
        };
        let needs_systemd = |text: &str| text.contains("systemctl") || text.contains("journalctl");
        empty(&["/run"]);
        for remedy in remedies() {
            assert!(!needs_systemd(&remedy), "{remedy}");
        }
        std::fs::create_dir_all("/run/systemd/system").unwrap();
        for remedy in remedies() {
            assert!(needs_systemd(&remedy), "{remedy}");
        }
    }

    #[test]
    fn loopback_address_is_an_error_without_nodes() {
        let mut status = crate::fixture::server();
        for (listen, severity) in [
            ("*:5403", Severity::Ok),
            ("10.0.0.1:5403", Severity::Ok),
            ("127.0.0.1:5403", Severity::Error),
            ("::1:5403", Severity::Error),
        ] {
            listen.clone_into(&mut status.listen);
            for (clusters, severity) in [(0, severity), (1, Severity::Ok)] {
                status.clusters = clusters;
                let finding = check_daemon(&Ok(status.clone()), 0, Supervisor::Systemd);
                assert_eq!(finding.severity, severity, "{listen} {clusters}");
            }
        }
    }

    #[test]
    fn closed_socket_is_not_a_stopped_daemon() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let closed = Err(Failed::Connect(ErrorKind::PermissionDenied.into()));
        let finding = check_daemon(
            &closed,
            listener.local_addr().unwrap().port(),
            Supervisor::Systemd,
        );
        assert_eq!(finding.code, Code::NoPermission);
    }

    #[test]
    fn default_options_warn_only_of_plain_nodes() {
        let mut status = crate::fixture::server();
        assert_eq!(status.tls, TlsSupport::Supported);
        assert_eq!(
            check_tls(&status, Supervisor::Systemd).code,
            Code::TlsOptional
        );
        status.clients.plain = 0;
        assert_eq!(check_tls(&status, Supervisor::Systemd).remedy, None);
    }

    #[test]
    fn fix_for_c_off_does_not_lock_out_nodes() {
        let mut status = crate::fixture::server();
        status.client_certificate_required = false;
        let remedy = |status: &ServerReport| check_tls(status, Supervisor::Systemd).remedy.unwrap();
        status.clients.encrypted = 2;
        assert!(remedy(&status).starts_with("first give every node a certificate"));
        status.clients.encrypted = 0;
        assert!(remedy(&status).starts_with("set the option -c on"));
    }
}
