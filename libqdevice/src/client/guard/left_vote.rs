//! Passes the vote on to the next daemon during a restart.
//!
//! votequorum keeps a vote for `quorum.device.timeout` after the last poll, even if no daemon is
//! running. A restarting daemon therefore exits without withdrawing its vote, and its successor
//! reports the vote to the servers as it would after a reconnect.

use super::{Guard, Lease, Local, Permit, Quorum};
use crate::base::{ServerIdentity, Time, Vote, vote_times};
use crate::client::event::Action;
use crate::client::left_vote::LeftVote;
use crate::wire::is_same_host;
use std::collections::BTreeMap;

/// Methods that preserve the vote across a restart of the daemon. `hosts` contains the host name of
/// each server, indexed by link.
impl Guard {
    /// Returns the action that saves the vote for the next daemon and exits this process.
    ///
    /// Returns `None` unless a majority of the leases will last until the vote times out in
    /// votequorum. A lease with the shortened heartbeat never lasts that long. This is harmless,
    /// because the heartbeat is only shortened while the cluster is quorate without the vote.
    pub fn leave_vote(&self, hosts: &[&str], local: &Local, quorum: &Quorum) -> Option<Permit> {
        let cast_at = self.polls.cast_at()?;
        let mut kept = BTreeMap::new();
        // Save only the grants of active arbiters, because the next daemon cannot tell at first
        // whether a name leads to the agreed server.
        for (server, grant) in self.grants.iter().enumerate() {
            if !quorum.counts(&[server]) || !grant.is_active(local) {
                continue;
            }
            let lease = grant.lasting_lease().filter(|lease| {
                let limit = lease.limit(local.config.timeout);
                limit.is_some_and(|limit| cast_at <= limit)
            });
            if let Some(lease) = lease {
                kept.insert(hosts[server], (lease.terms(), grant.identity()));
            }
        }
        // Save each grant under the server's aliases too, because the next daemon may know only one
        // of the names.
        for &(other, connected) in quorum.aliases() {
            if let Some(&grant) = kept.get(hosts[connected]) {
                kept.insert(hosts[other], grant);
            }
        }
        if !quorum.suffice(|server| kept.contains_key(hosts[server])) {
            return None;
        }
        let (leases, identities) = kept
            .into_iter()
            .map(|(host, (terms, identity))| {
                ((host.to_owned(), terms), (host.to_owned(), identity))
            })
            .unzip();
        let left = LeftVote {
            ring: local.membership.ring?,
            cast_at,
            leases,
            identities,
        };
        Some(Permit::new(0, Action::LeaveVote(left)))
    }

    /// Restores the grants that the previous daemon saved. If the grants form a majority, this
    /// daemon also inherits the vote.
    ///
    /// Restoring a grant that the node has released in the meantime would be unsafe. This method
    /// therefore does nothing after the first poll, and the caller must use each saved record only
    /// once.
    pub fn resume(
        &mut self,
        left: &LeftVote,
        hosts: &[&str],
        now: Time,
        local: &Local,
        quorum: &Quorum,
    ) {
        if self.polls.last().is_some() {
            return;
        }
        for (grant, host) in self.grants.iter_mut().zip(hosts) {
            if let Some((lease, identity)) = left.lease(host, now, local) {
                grant.resume(left.ring, lease, identity);
            }
        }
        if !local.withholds_vote() && quorum.suffice(|server| self.backs(server, local)) {
            self.polls.record(left.cast_at, Vote::Ack);
            self.proof.note_formed_at_start();
        }
    }
}

impl LeftVote {
    /// Returns the saved lease and identity of the server at `host`, or `None` if there is no
    /// unexpired lease for the current ring.
    fn lease(&self, host: &str, now: Time, local: &Local) -> Option<(Lease, ServerIdentity)> {
        // If the name was saved in two spellings, prefer the exact match.
        let (name, &(heartbeat, renewed_at)) = self
            .leases
            .iter()
            .filter(|(name, _)| is_same_host(name, host))
            .min_by_key(|(name, _)| *name != host)?;
        let lease = Lease::new(heartbeat, renewed_at);
        // If the timeout has been changed, the server may time this node out before the saved lease
        // expires.
        let usual = local.config.heartbeat;
        let has_same_timeout = [usual, vote_times::slow_heartbeat(usual)].contains(&heartbeat);
        let is_same_ring = local.membership.ring == Some(self.ring);
        let identity = self.identities.get(name).copied().unwrap_or_default();
        (has_same_timeout && is_same_ring && lease.end() > now).then_some((lease, identity))
    }
}
