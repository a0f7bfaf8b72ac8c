//! Lets the identity of a running server follow its certificates.
//!
//! After a restart, a server with a new CA is another arbiter to the nodes. They can agree on it
//! only while all of them are present. So each cluster hears of the new identity as soon as it is
//! complete, and not earlier: it would lose its vote.

use libqdevice::base::{ClusterName, Time};
use libqdevice::server::{Action, Server};
use qdevice_pki::certs::{AUTHORITY_FILE, key_number, parse_authority};
use std::fs;
use std::path::Path;

/// Returns the identity of a server that runs with `-s off`, so that a change of `-s` does not turn
/// it into another arbiter. Reads the exported CA certificate, because that does not need NSS.
///
/// Returns `None` if that certificate is missing.
pub(crate) fn without_tls(database: &Path) -> Option<u64> {
    let text = fs::read(database.join(AUTHORITY_FILE)).ok()?;
    let authority = parse_authority(&text).ok()?;
    key_number(&authority).ok()
}

/// Progress of a change of the identity.
#[derive(Debug, Default)]
pub(crate) struct IdentityChange {
    /// Identity of the loaded certificates.
    wanted: Option<u64>,
    /// Clusters whose nodes may know an earlier identity.
    untold: Vec<ClusterName>,
    is_pending: bool,
}

impl IdentityChange {
    /// Notes the identity of reloaded certificates.
    pub(crate) fn reloaded(&mut self, server: &mut Server, now: Time, identity: Option<u64>) {
        if identity != server.identity() {
            server.expect_votes_of_other_identity(now);
        }
        self.wanted = identity;
        self.is_pending = true;
    }

    /// Whether [`advance`](Self::advance) has steps left.
    pub(crate) const fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// Takes the steps that are possible now.
    pub(crate) fn advance(&mut self, server: &mut Server, out: &mut Vec<Action>) {
        if server.identity() != self.wanted {
            let names = server.cluster_names();
            // Until then, a node that is alone keeps its vote when it reconnects.
            let is_complete = |name| server.is_complete(name) == Some(true);
            if !names.is_empty() && !names.iter().any(is_complete) {
                return;
            }
            server.set_identity(self.wanted);
            self.untold = names;
        }
        self.untold.retain(|name| match server.is_complete(name) {
            Some(true) => {
                server.send_identity(name, out);
                false
            }
            Some(false) => true,
            None => false,
        });
        self.is_pending = !self.untold.is_empty();
    }
}
