//! Resolves host names, with a time limit.

use super::{Known, Unknown};
use libqdevice::base::Millis;
use libqdevice::io::clock;
use libqdevice::io::os_error::Plain;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs as _};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Results of the look-ups. Names without a reply in time are missing.
pub(crate) type Addresses = BTreeMap<String, Known<Vec<IpAddr>>>;

/// Resolves all names at the same time.
pub(crate) fn resolve(names: BTreeSet<String>) -> Addresses {
    let (sender, replies) = mpsc::channel();
    let mut missing = names.len();
    for name in names {
        let sender = sender.clone();
        // Not a scoped thread: a look-up cannot be cancelled.
        thread::spawn(move || {
            let found = (name.as_str(), 0)
                .to_socket_addrs()
                .map(|found| found.map(|address| address.ip()).collect())
                .map_err(|error| Unknown(Plain(&error).to_string()));
            // After a timeout nobody receives it.
            let _ = sender.send((name, found));
        });
    }
    let end = clock::now().after(RESOLVE_TIMEOUT);
    let mut addresses = Addresses::new();
    while missing > 0 {
        let left = Duration::from_millis(end.since(clock::now()));
        let Ok((name, found)) = replies.recv_timeout(left) else {
            break;
        };
        addresses.insert(name, found);
        missing -= 1;
    }
    addresses
}

/// Time limit for all look-ups. Each may ask several name servers several times.
pub(crate) const RESOLVE_TIMEOUT: Millis = Millis(10_000);
