//! A running server that nodes can join.

use crate::host::{Host, OURS, RunResult};
use bed::daemon::Daemon;
use bed::servers::{free_address, ours};
use qdevice_system::corosync_conf::CorosyncConf;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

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
        Self::try_start(host, program, &["-s", tls]).unwrap()
    }

    /// Starts a server with these options. The error contains its log.
    pub(crate) fn try_start(host: Host, program: &Path, options: &[&str]) -> io::Result<Self> {
        let address = free_address().unwrap();
        let (ip, port) = (address.ip().to_string(), address.port().to_string());
        let args = [options, &["-l", &ip, "-p", &port]].concat();
        let command = host.command(program.to_str().unwrap(), &args);
        Ok(Self {
            daemon: Daemon::start(command, host.etc())?,
            host,
            address,
        })
    }

    /// Creates a token and returns it.
    pub(crate) fn token(&self, args: &[&str]) -> String {
        let address = self.address.to_string();
        let args = [&["token", "c", "--host", &address][..], args].concat();
        let output = self.host.tool_ok(&args);
        output.split_whitespace().last().unwrap().to_owned()
    }
}

pub(crate) const WITHOUT_DEVICE: &str =
    "totem {\n cluster_name: c\n}\nquorum {\n provider: corosync_votequorum\n}\n";

/// Writes a `corosync.conf` with these arbiters, and checks that all of them accept the node.
#[track_caller]
pub(crate) fn assert_accepted(node: &Host, arbiters: &[&Arbiter]) {
    let hosts: Vec<String> = arbiters
        .iter()
        .map(|one| one.address.ip().to_string())
        .collect();
    let mut conf = CorosyncConf::parse(WITHOUT_DEVICE.as_bytes());
    conf.add_device(&hosts.join(","), arbiters[0].address.port())
        .unwrap();
    std::fs::write(node.path("corosync.conf"), conf.bytes()).unwrap();
    let checked = node.run_ok(OURS.node, &["--check"]);
    let accepting = checked.matches("accepts this node's certificate").count();
    assert_eq!(accepting, arbiters.len(), "{checked}");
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
