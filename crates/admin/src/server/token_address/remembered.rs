//! The addresses that the administrator has given with `--host`.
//!
//! A backup leaves them out, because another arbiter that starts from it has another address.

use crate::server::joined::JoinedDir;
use crate::server::listener::is_loopback;
use libqdevice::base::parse_stored;
use qdevice_pki::certs::CertError;
use qdevice_system::address::is_own_address;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

const FILE: &str = "addresses.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Remembered {
    /// One entry for each cluster, the newest first.
    addresses: Vec<Entry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    cluster: String,
    host: String,
    port: u16,
    /// Whether `host` was an IP address of this machine, and not a name or the address of a router.
    was_own: bool,
}

impl Remembered {
    pub(super) fn read(database: &Path) -> Result<Self, CertError> {
        let path = database.join(JoinedDir::NAME).join(FILE);
        match fs::read(&path) {
            Ok(text) => parse_stored(&text, &[1]).map_err(|fault| CertError::File {
                path,
                reason: fault.to_string(),
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(CertError::file(path, error)),
        }
    }

    pub(super) fn of_cluster(&self, cluster: &str) -> Option<(String, u16)> {
        self.find(|entry| entry.cluster == cluster)
    }

    /// Returns the newest address of any cluster. A loopback address is a tunnel that only the
    /// nodes of that cluster have.
    pub(super) fn newest(&self) -> Option<(String, u16)> {
        self.find(|entry| !is_loopback(&entry.host))
    }

    /// Skips the addresses that this machine no longer has.
    fn find(&self, is_wanted: impl Fn(&Entry) -> bool) -> Option<(String, u16)> {
        self.addresses
            .iter()
            .find(|entry| is_wanted(entry) && (!entry.was_own || is_own(&entry.host)))
            .map(|entry| (entry.host.clone(), entry.port))
    }

    pub(super) fn set(&mut self, cluster: &str, host: &str, port: u16) {
        self.addresses.retain(|entry| entry.cluster != cluster);
        let entry = Entry {
            cluster: cluster.to_owned(),
            host: host.to_owned(),
            port,
            was_own: is_own(host),
        };
        self.addresses.insert(0, entry);
    }

    pub(super) fn write(&self, joined: &JoinedDir) -> Result<(), CertError> {
        let text = serde_json::to_vec_pretty(self).expect("entries consist of texts and numbers");
        joined.write(FILE, &text)
    }
}

fn is_own(host: &str) -> bool {
    host.parse().is_ok_and(is_own_address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_address_of_a67c8df8() {
        let files =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/programs/released/files");
        let remembered = Remembered::read(&files.join("a67c8df8/server")).unwrap();
        let address = ("127.0.0.1".to_owned(), 5403);
        assert_eq!(remembered.of_cluster("new"), Some(address));
    }
}
