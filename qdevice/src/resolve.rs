//! Resolves host names. While that fails, a name keeps its last addresses.

use dns_lookup::{AddrFamily, AddrInfoHints, SockType, getaddrinfo};
use libqdevice::base::{Millis, Time};
use libqdevice::client::{AddressFamily, CmapSnapshot, unresolved_names};
use qdevice_system::clock;
use qdevice_system::log::tell;
use std::collections::BTreeMap;
use std::io;
use std::mem::replace;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

/// Name or address of a server, with its port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerName {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) family: AddressFamily,
}

impl ServerName {
    /// Returns the addresses in the order to try them. Fails if there is none.
    ///
    /// The lookup runs on its own thread, so a slow name server blocks nothing else.
    pub(crate) async fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        self.query().update().await?;
        Ok(self.known_addresses())
    }

    /// Returns the result of the last successful lookup.
    pub(crate) fn known_addresses(&self) -> Vec<SocketAddr> {
        let mut addresses = self.query().with_known(|known| known.addresses.clone());
        for address in &mut addresses {
            address.set_port(self.port);
        }
        addresses
    }

    /// Looks up the name in the background.
    pub(crate) fn refresh(&self) {
        if self.host.parse::<IpAddr>().is_err() {
            self.query().start_lookup();
        }
    }

    /// Looks up the name in the background, unless that was done recently.
    pub(crate) fn refresh_if_old(&self) {
        let asked_at = self.query().with_known(|known| known.asked_at);
        if asked_at.after(REFRESH_INTERVAL) <= clock::now() {
            self.refresh();
        }
    }

    /// Lets the name keep these addresses.
    #[cfg(test)]
    pub(crate) fn pin(&self, addresses: &[SocketAddr]) {
        self.query().with_known(|known| {
            known.addresses = addresses.to_vec();
            known.is_asked = true;
        });
    }

    fn query(&self) -> Query {
        Query {
            host: self.host.clone(),
            family: self.family,
        }
    }
}

/// Question to the resolver. It asks only for the wanted family, because some name servers do not
/// answer for the other one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Query {
    host: String,
    family: AddressFamily,
}

/// State of the lookups of a host.
#[derive(Default)]
struct Known {
    /// Result of the last successful lookup, with port 0.
    addresses: Vec<SocketAddr>,
    /// Start of the last lookup.
    asked_at: Time,
    /// Whether a lookup runs in the background.
    is_asked: bool,
    /// Whether the last lookup has failed.
    has_failed: bool,
}

impl Query {
    /// Looks up the host. If it has known addresses, a lookup that fails or is slow leaves them.
    async fn update(&self) -> io::Result<()> {
        if self.with_known(|known| known.addresses.is_empty()) {
            return self.clone().look_up().await;
        }
        if let Some(lookup) = self.start_lookup() {
            // The task continues after the timeout, and later attempts use its result.
            let _ = timeout(PATIENCE, lookup).await;
        }
        Ok(())
    }

    /// Starts a lookup in the background. Returns `None` if one is running already.
    fn start_lookup(&self) -> Option<JoinHandle<io::Result<()>>> {
        if self.with_known(|known| replace(&mut known.is_asked, true)) {
            return None;
        }
        Some(tokio::spawn(self.clone().look_up()))
    }

    /// Looks up the host and stores the result.
    ///
    /// No failure discards the addresses: with some sources in `nsswitch.conf`, a dead name server
    /// looks like an unknown name.
    async fn look_up(self) -> io::Result<()> {
        self.with_known(|known| known.asked_at = clock::now());
        let found = if let Ok(address) = self.host.parse() {
            self.check_family(address)
        } else {
            let query = self.clone();
            let lookup = spawn_blocking(move || query.ask_resolver());
            lookup.await.unwrap_or_else(|error| Err(error.into()))
        };
        self.with_known(|known| {
            known.is_asked = false;
            let had_failed = replace(&mut known.has_failed, found.is_err());
            match (&found, known.addresses.first()) {
                (Err(error), Some(last)) if !had_failed => tell!(
                    Warning,
                    "Can't resolve {}: {error}. Using its last known address {}",
                    self.host,
                    last.ip()
                ),
                _ => {}
            }
            known.addresses = found?;
            Ok(())
        })
    }

    fn check_family(&self, address: IpAddr) -> io::Result<Vec<SocketAddr>> {
        match (self.family, address) {
            (AddressFamily::V4, IpAddr::V6(_)) | (AddressFamily::V6, IpAddr::V4(_)) => {
                Err(io::Error::other(format!(
                    "{address} has no address allowed by force_ip_version"
                )))
            }
            _ => Ok(vec![SocketAddr::new(address, 0)]),
        }
    }

    /// Asks the C library. Blocks until the name server has answered.
    fn ask_resolver(&self) -> io::Result<Vec<SocketAddr>> {
        let mut hints = AddrInfoHints {
            socktype: SockType::Stream.into(),
            ..AddrInfoHints::default()
        };
        let limit = match self.family {
            AddressFamily::Any => "",
            AddressFamily::V4 => {
                hints.address = AddrFamily::Inet.into();
                " (only IPv4 is allowed)"
            }
            AddressFamily::V6 => {
                hints.address = AddrFamily::Inet6.into();
                " (only IPv6 is allowed)"
            }
        };
        match getaddrinfo(Some(&self.host), None, Some(hints)) {
            Ok(found) => found.map(|info| Ok(info?.sockaddr)).collect(),
            Err(error) => {
                let error = io::Error::from(error);
                Err(io::Error::new(error.kind(), format!("{error}{limit}")))
            }
        }
    }

    fn with_known<T>(&self, access: impl FnOnce(&mut Known) -> T) -> T {
        static KNOWN: Mutex<BTreeMap<Query, Known>> = Mutex::new(BTreeMap::new());
        let mut all = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        access(all.entry(self.clone()).or_default())
    }
}

/// Time to wait for a lookup if addresses are known. A dead name server takes 10 s or more, longer
/// than the lease of a vote.
const PATIENCE: Duration = Duration::from_millis(500);

/// Interval between lookups of the name of a connected server.
const REFRESH_INTERVAL: Millis = Millis(60_000);

/// Adds the IPv4 addresses of nodes that are configured by host name.
///
/// Unknown hosts are left out. The parser of the configuration reports them.
pub(crate) async fn resolve_nodes(mut snapshot: CmapSnapshot) -> CmapSnapshot {
    for host in unresolved_names(&snapshot) {
        let query = Query {
            host,
            family: AddressFamily::V4,
        };
        if query.update().await.is_err() {
            continue;
        }
        let first = query.with_known(|known| known.addresses.first().copied());
        if let Some(SocketAddr::V4(address)) = first {
            snapshot.resolve(query.host, *address.ip());
        }
    }
    snapshot
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn find(host: &str, family: AddressFamily) -> io::Result<Vec<SocketAddr>> {
        let (host, port) = (host.to_owned(), 5403);
        ServerName { host, port, family }.addresses().await
    }

    #[tokio::test]
    async fn resolves_addresses_of_wanted_family() {
        let v4 = "127.0.0.1:5403".parse::<SocketAddr>().unwrap();
        let v6 = "[::1]:5403".parse::<SocketAddr>().unwrap();
        assert_eq!(find("127.0.0.1", AddressFamily::Any).await.unwrap(), [v4]);
        assert_eq!(find("127.0.0.1", AddressFamily::V4).await.unwrap(), [v4]);
        assert_eq!(find("::1", AddressFamily::V6).await.unwrap(), [v6]);
        assert_eq!(
            find("::1", AddressFamily::V4)
                .await
                .unwrap_err()
                .to_string(),
            "::1 has no address allowed by force_ip_version"
        );
    }

    #[tokio::test]
    async fn resolver_returns_only_wanted_family() {
        let found = find("localhost", AddressFamily::V4).await.unwrap();
        assert!(found.iter().all(SocketAddr::is_ipv4), "{found:?}");
        assert_eq!(found[0].port(), 5403);
    }
}
