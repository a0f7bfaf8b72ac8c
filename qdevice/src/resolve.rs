//! Resolves host names. While that fails, a name keeps its last addresses.

use libqdevice::client::{AddressFamily, CmapSnapshot, unresolved_names};
use libqdevice::io::log::tell;
use std::collections::BTreeMap;
use std::io;
use std::mem::replace;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::time::timeout;

/// Returns the addresses of a host in the order to try them. Fails if there is none.
///
/// The lookup runs on its own thread, so a slow name server blocks nothing else.
pub(crate) async fn addresses(
    host: &str,
    port: u16,
    family: AddressFamily,
) -> io::Result<Vec<SocketAddr>> {
    let matches_family = |address: &SocketAddr| match family {
        AddressFamily::Any => true,
        AddressFamily::V4 => address.is_ipv4(),
        AddressFamily::V6 => address.is_ipv6(),
    };
    let mut found = latest(host).await?;
    found.retain(matches_family);
    for address in &mut found {
        address.set_port(port);
    }
    if found.is_empty() {
        return Err(io::Error::other(format!(
            "{host} has no address allowed by force_ip_version"
        )));
    }
    Ok(found)
}

/// Looks up a host. Returns its last known addresses if the lookup fails or is slow.
async fn latest(host: &str) -> io::Result<Vec<SocketAddr>> {
    if with_known(host, |known| known.addresses.is_empty()) {
        look_up(host.to_owned()).await?;
    } else if !with_known(host, |known| replace(&mut known.is_asked, true)) {
        // The task continues after the timeout, and later attempts use its result.
        let _ = timeout(PATIENCE, tokio::spawn(look_up(host.to_owned()))).await;
    }
    Ok(with_known(host, |known| known.addresses.clone()))
}

/// Looks up a host and stores the result.
///
/// No failure discards the addresses: with some sources in `nsswitch.conf`, a dead name server looks like an unknown name.
async fn look_up(host: String) -> io::Result<()> {
    let found = lookup_host((host.as_str(), 0)).await;
    with_known(&host, |known| {
        known.is_asked = false;
        let had_failed = replace(&mut known.has_failed, found.is_err());
        match (&found, known.addresses.first()) {
            (Err(error), Some(last)) if !had_failed => tell!(
                Warning,
                "Can't resolve {host}: {error}. Using its last known address {}",
                last.ip()
            ),
            _ => {}
        }
        known.addresses = found?.collect();
        Ok(())
    })
}

/// State of the lookups of a host.
#[derive(Default)]
struct Known {
    /// Result of the last successful lookup, with port 0.
    addresses: Vec<SocketAddr>,
    /// Whether a lookup runs in the background.
    is_asked: bool,
    /// Whether the last lookup has failed.
    has_failed: bool,
}

fn with_known<T>(host: &str, access: impl FnOnce(&mut Known) -> T) -> T {
    static KNOWN: Mutex<BTreeMap<String, Known>> = Mutex::new(BTreeMap::new());
    let mut all = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    access(all.entry(host.to_owned()).or_default())
}

/// Time to wait for a lookup if addresses are known. A dead name server takes 10 s or more, longer than the lease of a vote.
const PATIENCE: Duration = Duration::from_millis(500);

/// Adds the addresses of nodes that are configured by host name.
///
/// Unknown hosts are left out. The parser of the configuration reports them.
pub(crate) async fn resolve_nodes(mut snapshot: CmapSnapshot) -> CmapSnapshot {
    for name in unresolved_names(&snapshot) {
        let found = latest(&name).await.ok();
        let address = found
            .into_iter()
            .flatten()
            .find_map(|address| match address.ip() {
                IpAddr::V4(address) => Some(address),
                IpAddr::V6(_) => None,
            });
        if let Some(address) = address {
            snapshot.resolve(name, address);
        }
    }
    snapshot
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn resolves_addresses_of_wanted_family() {
        let find = async |host, family| addresses(host, 5403, family).await;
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
}
