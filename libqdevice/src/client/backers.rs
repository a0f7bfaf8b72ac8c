//! The grants of all servers, and the polls that they allow together.

use super::arbiters::Quorum;
use super::link::Backing;
use crate::base::Time;

/// Everything that can back the vote during one call.
pub(super) struct Backers<'a> {
    pub(super) quorum: &'a Quorum,
    /// Backing of each server.
    pub(super) servers: &'a [Backing],
    /// Whether each server supports leases.
    pub(super) leasing: &'a [bool],
    /// Whether an administrator backs the vote. That needs no lease.
    pub(super) is_forced: bool,
}

impl Backers<'_> {
    /// Whether the vote of a poll at this time is backed for as long as votequorum keeps it.
    pub(super) fn allow_poll(&self, at: Time) -> bool {
        self.quorum
            .suffice(|server| self.servers[server].allows_poll(at))
    }

    /// Returns the latest time for a poll in favour. `None` if too few servers have sent an ACK.
    pub(super) fn limit(&self) -> Option<Time> {
        if self.is_forced {
            return Some(Backing::UNLIMITED);
        }
        self.limits().filter(|at| self.allow_poll(*at)).max()
    }

    pub(super) fn limits(&self) -> impl Iterator<Item = Time> {
        self.servers.iter().filter_map(|backing| backing.limit())
    }

    /// Whether a majority of the servers waits for this node before it gives the vote to others.
    pub(super) fn wait_for_node(&self) -> bool {
        self.quorum
            .suffice(|server| self.servers[server].has_grant())
    }

    /// Whether so many servers are against that the undecided ones cannot give the vote.
    pub(super) fn are_against(&self) -> bool {
        !self
            .quorum
            .suffice(|server| self.servers[server] != Backing::Against)
    }
}
