//! Lets the identity of a running server follow its certificates.
//!
//! After a restart, a server with a new CA is another arbiter to the nodes. They can agree on it
//! only while all of them are present. So each cluster hears of the new identity as soon as it is
//! complete, and not earlier: it would lose its vote.

use libqdevice::base::{ClusterName, Time};
use libqdevice::report::{ClusterReport, Moment};
use libqdevice::server::{Action, Server};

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
            let is_complete = |name| report(server, name).as_ref().is_some_and(is_complete);
            if !names.is_empty() && !names.iter().any(is_complete) {
                return;
            }
            server.set_identity(self.wanted);
            self.untold = names;
        }
        self.untold.retain(|name| match report(server, name) {
            Some(report) if is_complete(&report) => {
                server.send_identity(name, out);
                false
            }
            report => report.is_some(),
        });
        self.is_pending = !self.untold.is_empty();
    }
}

fn report(server: &Server, name: &ClusterName) -> Option<ClusterReport> {
    server.cluster_report(name, &|_| Moment::default())
}

/// Whether all configured nodes are connected and in one partition. Then they do not need the vote.
fn is_complete(cluster: &ClusterReport) -> bool {
    cluster.nodes.iter().all(|node| {
        let is_present =
            |id| node.membership.contains(&id) && cluster.nodes.iter().any(|other| other.id == id);
        !node.configured.is_empty() && node.configured.iter().all(|one| is_present(one.id))
    })
}
