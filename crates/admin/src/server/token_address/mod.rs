//! Chooses the address in a token, and finds reasons why a node may not reach it.

mod lifetime;
mod own;
mod remembered;

use crate::server::joined::JoinedDir;
use crate::server::listener::Listener;
use crate::shared::failure::Failure;
use libqdevice::base::host_text;
use qdevice_pki::certs::CertError;
use qdevice_system::address::is_own_address;
use qdevice_system::problem::Problem;
use qdevice_system::supervisor::Supervisor;
use remembered::Remembered;
use std::net::IpAddr;
use std::path::Path;

#[derive(Debug)]
pub(super) struct TokenAddress {
    host: String,
    port: u16,
    origin: Origin,
    /// A damaged file of earlier addresses must not keep nodes from joining, so its error becomes a
    /// warning.
    fault_of_file: Option<CertError>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// `--host` of this command.
    Given,
    /// `--host` of an earlier command, or `-l` of the daemon.
    Configured,
    Detected,
}

impl TokenAddress {
    pub(super) fn choose(
        database: &Path,
        cluster: &str,
        given: Option<(String, u16)>,
        listener: &Listener,
    ) -> Result<Self, Failure> {
        let remembered = Remembered::read(database);
        let earlier = remembered.as_ref().ok();
        let configured = earlier
            .and_then(|it| it.of_cluster(cluster))
            .or_else(|| Some((listener.remote_host()?.to_owned(), listener.port)))
            .or_else(|| earlier?.newest());
        let ((host, port), origin) = match (given, configured) {
            (Some(address), _) => (address, Origin::Given),
            (None, Some(address)) => (address, Origin::Configured),
            (None, None) => ((own::own_host()?, listener.port), Origin::Detected),
        };
        Ok(Self {
            host,
            port,
            origin,
            fault_of_file: remembered.err(),
        })
    }

    pub(super) fn host_and_port(&self) -> (String, u16) {
        (self.host.clone(), self.port)
    }

    /// Stores the value of `--host` for later tokens. A file that cannot be read stays as it is.
    pub(super) fn remember(
        &self,
        database: &Path,
        joined: &JoinedDir,
        cluster: &str,
    ) -> Result<(), CertError> {
        // Another command may have changed the file before this one got the lock.
        if let (Origin::Given, Ok(mut remembered)) = (self.origin, Remembered::read(database)) {
            remembered.set(cluster, &self.host, self.port);
            remembered.write(joined)?;
        }
        Ok(())
    }

    pub(super) fn warnings(&self, listener: &Listener, supervisor: Supervisor) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(error) = &self.fault_of_file {
            let reason = format!("The addresses used in earlier tokens are unknown. {error}");
            problems.push(Problem::by_hand(reason, "delete that file"));
        }
        match supervisor {
            Supervisor::Container => {
                problems.extend(self.inner_address());
                problems.extend(self.missing_ipv6());
            }
            Supervisor::Systemd => {
                problems.extend(self.changing_address());
                problems.extend(self.closed_port(listener));
            }
        }
        problems.iter().map(|it| format!("Warning: {it}")).collect()
    }

    fn inner_address(&self) -> Option<Problem> {
        let reason = format!(
            "{} is the address inside this container. The nodes cannot reach it, unless the container is directly on their network",
            self.host
        );
        let fix = "run this command again with --host and the address of the container's host";
        (self.origin == Origin::Detected).then(|| Problem::by_hand(reason, fix))
    }

    fn missing_ipv6(&self) -> Option<Problem> {
        let addresses = own::remote_addresses(&self.host);
        if addresses.is_empty() || addresses.iter().any(IpAddr::is_ipv4) || own::has_ipv6() {
            return None;
        }
        Some(Problem::by_hand(
            format!(
                "This container has no IPv6 address, so connections to {} may not be forwarded to it",
                self.host
            ),
            "if the nodes cannot connect, recreate the container with host networking, or use an IPv4 address",
        ))
    }

    fn changing_address(&self) -> Option<Problem> {
        let address: IpAddr = self.host.parse().ok()?;
        let kind = if lifetime::is_temporary(address) {
            "is a temporary address"
        } else if self.origin == Origin::Detected && lifetime::is_dynamic(address) {
            "was assigned by DHCP or by a router"
        } else {
            return None;
        };
        Some(Problem::by_hand(
            format!(
                "{address} {kind}, so the nodes will lose contact with this arbiter when it changes"
            ),
            "run this command again with --host and a name, or an address that is static or reserved",
        ))
    }

    /// Returns no problem if the nodes can connect to one of the host's addresses, because they try
    /// all of them.
    fn closed_port(&self, listener: &Listener) -> Option<Problem> {
        let addresses = own::remote_addresses(&self.host);
        let is_closed =
            |address: &IpAddr| is_own_address(*address) && !listener.accepts(*address, self.port);
        if !addresses.iter().all(is_closed) {
            return None;
        }
        let shown = host_text(&addresses.first()?.to_string(), self.port);
        Some(Problem::by_hand(
            format!(
                "corosync-qnetd is not listening on {shown}, because of its -l, -p or -4 option"
            ),
            "unless this host forwards the connections, change that option, or specify a different --host HOST:PORT",
        ))
    }
}
