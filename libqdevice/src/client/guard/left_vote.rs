//! Keeps the vote while the daemon restarts.
//!
//! votequorum keeps a vote for `quorum.device.timeout` after the last poll, even without a daemon. A daemon that is about to be
//! replaced leaves its vote there. The next one reports it to the servers, as after a lost connection.

use super::{Guard, Lease, Local, Permit, Quorum};
use crate::base::{ServerIdentity, Time, Vote, vote_times};
use crate::client::event::Action;
use crate::client::left_vote::LeftVote;
use crate::wire::is_same_host;
use std::collections::BTreeMap;

/// In these calls, `hosts` has the name of each server.
impl Guard {
    /// Returns the action that leaves the vote to the next daemon. The driver ends this process with it.
    ///
    /// `None` if too few leases outlast the vote. That is so with the short heartbeat: the cluster is then quorate without it.
    pub fn leave_vote(&self, hosts: &[&str], local: &Local, quorum: &Quorum) -> Option<Permit> {
        let cast_at = self.polls.cast_at()?;
        let mut kept = BTreeMap::new();
        // The next daemon does not know yet which name leads to another server than the agreed one.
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
        // The next daemon may know a server only by its other name.
        for &(other, connected) in quorum.other_names() {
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

    /// Continues the grants that the last daemon has left, and its vote if they are enough.
    ///
    /// It is too late after the first poll, because a server may have been released since. So the driver uses each record only once.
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
    /// Returns the lease from the server at `host`, and its identity. `None` if there is none for the current ring, or it has ended.
    fn lease(&self, host: &str, now: Time, local: &Local) -> Option<(Lease, ServerIdentity)> {
        // Of two spellings of one name, the exact one counts.
        let (name, &(heartbeat, renewed_at)) = self
            .leases
            .iter()
            .filter(|(name, _)| is_same_host(name, host))
            .min_by_key(|(name, _)| *name != host)?;
        let lease = Lease::new(heartbeat, renewed_at);
        // If the timeout was changed meanwhile, the server may give this node up before the old lease ends.
        let usual = local.config.heartbeat;
        let has_same_timeout = [usual, vote_times::slow_heartbeat(usual)].contains(&heartbeat);
        let is_same_ring = local.membership.ring == Some(self.ring);
        let identity = self.identities.get(name).copied().unwrap_or_default();
        (has_same_timeout && is_same_ring && lease.end() > now).then_some((lease, identity))
    }
}
