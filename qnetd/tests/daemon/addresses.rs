//! Tests on which addresses clients reach our daemon and the C daemon, with `-4`, `-6` and `-l`.

use crate::support::{Client, PROGRAM, TestEnv, is_installed, output, stderr};
use bed::namespaces::IsolatedTest;
use rustix::net::sockopt::{set_ipv6_v6only, set_socket_reuseaddr};
use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket};
use std::fs;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::Command;
use std::thread;

const C_PROGRAM: &str = "/usr/bin/corosync-qnetd";

/// Loopback addresses on which clients reach the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reached {
    /// `127.0.0.1` only.
    V4,
    /// `::1` only.
    V6,
    /// Both, through one IPv6 socket.
    Both,
    /// `127.0.0.1` only, through an IPv6 socket.
    Mapped,
}

/// Arguments, reachable addresses, and the host shown in the status.
const ADDRESSES: &[(&[&str], Reached, &str)] = &[
    (&[], Reached::Both, "*"),
    (&["-6"], Reached::Both, "*"),
    (&["-4"], Reached::V4, "*"),
    (&["-4", "-6"], Reached::Both, "*"),
    (&["-6", "-4"], Reached::V4, "*"),
    (&["-l", "::"], Reached::Both, "::"),
    (&["-l", "0.0.0.0"], Reached::V4, "0.0.0.0"),
    (&["-l", "127.0.0.1"], Reached::V4, "127.0.0.1"),
    (&["-4", "-l", "127.0.0.1"], Reached::V4, "127.0.0.1"),
    (&["-l", "::1"], Reached::V6, "::1"),
    (&["-l", "0:0::0:1"], Reached::V6, "0:0::0:1"),
    (
        &["-l", "::ffff:127.0.0.1"],
        Reached::Mapped,
        "::ffff:127.0.0.1",
    ),
    (&["-4", "-l", "localhost"], Reached::V4, "localhost"),
];

/// Like [`ADDRESSES`], but only for our daemon. The C program does not start with `-6` and a host.
/// [Q43 in tests/differences.md]
const ADDRESSES_UNLIKE_C: &[(&[&str], Reached, &str)] = &[
    (&["-6", "-l", "::1"], Reached::V6, "::1"),
    (&["-6", "-l", "::"], Reached::Both, "::"),
    (
        &["-6", "-l", "::ffff:127.0.0.1"],
        Reached::Mapped,
        "::ffff:127.0.0.1",
    ),
];

#[test]
fn listens_on_same_addresses_as_c() {
    if !has_ipv6() {
        return;
    }
    for &(args, reached, host) in ADDRESSES {
        check_reached(PROGRAM, args, reached, host);
        if is_installed(C_PROGRAM) {
            check_reached(C_PROGRAM, args, reached, host);
        }
    }
}

#[test]
fn option_6_accepts_host() {
    if !has_ipv6() {
        return;
    }
    for &(args, reached, host) in ADDRESSES_UNLIKE_C {
        check_reached(PROGRAM, args, reached, host);
    }
}

/// A VPN adds its address after the server has started. The C program exits in this case.
#[test]
fn waits_for_missing_address() {
    let isolated = IsolatedTest {
        options: &["--net"],
        programs: &["ip"],
    };
    if !isolated.is_inside("addresses::waits_for_missing_address") {
        return;
    }
    let ip = |words: &str| {
        let status = Command::new("ip").args(words.split(' ')).status().unwrap();
        assert!(status.success(), "ip {words}");
    };
    ip("link set lo up");
    for address in ["192.0.2.1", "2001:db8::1"] {
        let env = TestEnv::new();
        let server = SocketAddr::from((address.parse::<IpAddr>().unwrap(), 5403));
        let mut command = env.command_without_address(PROGRAM);
        command.args(["-l", address, "-p", "5403"]);
        let log = env.path("log");
        let daemon = thread::scope(|scope| {
            let daemon = scope.spawn(|| env.start_with(command));
            let is_waiting =
                || fs::read_to_string(&log).is_ok_and(|log| log.contains("Waiting up to"));
            while !is_waiting() {
                thread::yield_now();
            }
            ip(&format!("address add {address} dev lo"));
            daemon.join().unwrap()
        });
        assert!(Client::connect(server).is_served());
        daemon.signal("TERM");
        assert_eq!(daemon.wait().0, Some(0));
    }
}

#[test]
fn wrong_address_is_an_error() {
    let env = TestEnv::new();
    let mut command = env.command_without_address(PROGRAM);
    // An address reserved for documentation.
    command.args(["-f", "-l", "192.0.2.1", "-p", "5403"]);
    let result = output(command);
    assert_eq!(result.status.code(), Some(1));
    let text = stderr(&result);
    let expected = "crit    Can't listen on 192.0.2.1:5403 (99): Cannot assign requested address\n";
    assert!(text.ends_with(expected), "{text}");
}

fn has_ipv6() -> bool {
    let has = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    if !has {
        bed::skip::because("IPv6 is not available");
    }
    has
}

fn check_reached(program: &str, args: &[&str], reached: Reached, host: &str) {
    let env = TestEnv::new();
    let reserved = ReservedPort::new();
    let daemon = env.start_with(reserved.command(&env, program, args));
    let case = format!("{program} {args:?}");
    let status = env.ask("status\n");
    let address = format!("QNetd address:\t\t\t{host}:{}\n", reserved.port);
    assert!(status.starts_with(&address), "{case}: {status}");

    let [v4, v6] = ["127.0.0.1", "::1"].map(|ip| ip.parse::<IpAddr>().unwrap());
    let listed_address = |ip: IpAddr| match (ip, reached) {
        (IpAddr::V4(_), Reached::V4) | (IpAddr::V6(_), Reached::V6 | Reached::Both) => {
            Some(ip.to_string())
        }
        (IpAddr::V4(_), Reached::Mapped | Reached::Both) => Some(format!("::ffff:{ip}")),
        (IpAddr::V4(_), Reached::V6) | (IpAddr::V6(_), Reached::V4 | Reached::Mapped) => None,
    };
    for ip in [v4, v6] {
        let server = SocketAddr::from((ip, reserved.port));
        let Some(name) = listed_address(ip) else {
            assert!(TcpStream::connect(server).is_err(), "{case}: {server}");
            continue;
        };
        let node = Client::connect(server).admitted("alpha", 1, 10_000);
        let port = node.stream.local_addr().unwrap().port();
        let list = env.ask("list\n");
        let line = format!("Client address:\t\t{name}:{port}\n");
        assert!(list.contains(&line), "{case}: no {line:?} in {list}");
        drop(node);
        let disconnected = || env.ask("status\n").contains("Connected clients:\t\t0\n");
        while !disconnected() {
            thread::yield_now();
        }
    }
    daemon.signal("TERM");
    assert_eq!(daemon.wait().0, Some(0));
}

/// Reserves a port on all addresses. A daemon can still listen on it with `SO_REUSEADDR`.
struct ReservedPort {
    port: u16,
    _socket: OwnedFd,
}

impl ReservedPort {
    fn new() -> Self {
        // Both sockets set SO_REUSEADDR, and this one does not listen.
        let socket = socket(AddressFamily::INET6, SocketType::STREAM, None).unwrap();
        set_socket_reuseaddr(&socket, true).unwrap();
        set_ipv6_v6only(&socket, false).unwrap();
        bind(&socket, &SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0))).unwrap();
        let address = SocketAddr::try_from(getsockname(&socket).unwrap()).unwrap();
        Self {
            port: address.port(),
            _socket: socket,
        }
    }

    fn command(&self, env: &TestEnv, program: &str, args: &[&str]) -> Command {
        let mut command = env.command_without_address(program);
        command.args(["-p", &self.port.to_string()]).args(args);
        command
    }
}
