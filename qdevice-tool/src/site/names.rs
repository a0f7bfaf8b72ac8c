//! Resolves host names, with a time limit.

use super::{Known, Unknown};
use libqdevice::base::Millis;
use libqdevice::client::AddressFamily;
use qdevice_system::deadline::{ask, within};
use qdevice_system::os_error::Plain;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs as _};

/// Results of the look-ups. Names without a reply in time are missing.
pub(crate) type Addresses = BTreeMap<String, Known<Vec<IpAddr>>>;

/// Whether `force_ip_version` lets the daemon use an address.
pub(crate) const fn is_of_family(address: IpAddr, family: AddressFamily) -> bool {
    match family {
        AddressFamily::Any => true,
        AddressFamily::V4 => address.is_ipv4(),
        AddressFamily::V6 => address.is_ipv6(),
    }
}

/// Resolves all names at the same time.
pub(crate) fn resolve(names: BTreeSet<String>) -> Addresses {
    within(RESOLVE_TIMEOUT, || {
        let mut addresses = Addresses::new();
        let mut questions = Vec::new();
        for name in names {
            if let Ok(address) = name.parse() {
                addresses.insert(name, Ok(vec![address]));
            } else {
                let source = format!("the name server, for {}", name.escape_debug());
                questions.push((name.clone(), ask(&source, move || look_up(&name))));
            }
        }
        for (name, question) in questions {
            if let Ok(found) = question.answer() {
                addresses.insert(name, found);
            }
        }
        addresses
    })
}

fn look_up(name: &str) -> Known<Vec<IpAddr>> {
    (name, 0)
        .to_socket_addrs()
        .map(|found| found.map(|address| address.ip()).collect())
        .map_err(|error| Unknown(Plain(&error).to_string()))
}

/// Time limit for all look-ups. Each may ask several name servers several times.
const RESOLVE_TIMEOUT: Millis = Millis(10_000);
