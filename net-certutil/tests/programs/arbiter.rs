//! A running server that nodes can join.

use crate::host::{Host, OURS, RunResult};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use test_support::daemon::Daemon;
use test_support::servers::{free_address, ours};

/// A running server.
pub(crate) struct Arbiter {
    // Dropped before its host.
    pub(crate) daemon: Daemon,
    pub(crate) host: Host,
    pub(crate) address: SocketAddr,
}

impl Arbiter {
    /// Creates the certificates and starts our server.
    pub(crate) fn start() -> Option<Self> {
        let host = Host::new()?;
        host.run_ok(OURS.server, &["-i"]);
        Some(Self::run_on(host))
    }

    /// Starts our server on a host that has certificates.
    pub(crate) fn run_on(host: Host) -> Self {
        Self::start_on(host, &ours("corosync-qnetd"), "req")
    }

    pub(crate) fn start_on(host: Host, program: &Path, tls: &str) -> Self {
        let address = free_address().unwrap();
        let (ip, port) = (address.ip().to_string(), address.port().to_string());
        let args = ["-s", tls, "-l", &ip, "-p", &port];
        let command = host.command(program.to_str().unwrap(), &args);
        Self {
            daemon: Daemon::start(command, host.etc()).unwrap(),
            host,
            address,
        }
    }

    /// Creates a token and returns it.
    pub(crate) fn token(&self, args: &[&str]) -> String {
        let address = self.address.to_string();
        let args = [&["--token", "-n", "c", "--host", &address][..], args].concat();
        let line = self.host.run_ok(OURS.server, &args);
        let token = line
            .trim()
            .strip_prefix("corosync-qdevice-net-certutil --join ");
        token.unwrap().to_owned()
    }
}

pub(crate) fn pause() {
    pause_for(Duration::from_millis(50));
}

#[expect(
    clippy::disallowed_methods,
    reason = "the tests wait for other processes"
)]
pub(crate) fn pause_for(time: Duration) {
    std::thread::sleep(time);
}

pub(crate) fn join(node: &Host, token: &str) -> RunResult {
    node.run(OURS.node, &["--join", token])
}
