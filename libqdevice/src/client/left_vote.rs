//! Keeps the vote while the daemon restarts.
//!
//! votequorum keeps a vote for `quorum.device.timeout` after the last poll, even without a daemon. A daemon that is about to be
//! replaced leaves its vote there. The next one reports it to the servers, as after a lost connection.

use super::arbiters::Servers;
use super::guard::{Lease, Quorum};
use super::turn::Turn;
use crate::base::{Millis, RingId, StoredFault, Time, parse_stored, vote_times};
use crate::wire::is_same_host;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Vote that a daemon has left in votequorum for the next one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeftVote {
    ring: RingId,
    /// Time of the last poll.
    cast_at: Time,
    /// Arguments of [`Lease::new`], by the host name of the server.
    leases: BTreeMap<String, (Millis, Time)>,
}

impl LeftVote {
    /// Returns the vote to leave in votequorum.
    ///
    /// `None` if too few leases outlast it. That is so with the short heartbeat: the cluster is then quorate without the vote.
    pub(super) fn of(servers: &Servers, quorum: &Quorum, turn: &Turn<'_>) -> Option<Self> {
        let cast_at = turn.guard.polls().cast_at()?;
        let mut leases = BTreeMap::new();
        // The next daemon does not know yet which name leads to another server than the agreed one.
        for (server, link) in servers.iter().enumerate() {
            if !quorum.counts(&[server]) || !turn.is_backed_by(server) {
                continue;
            }
            let lease = turn.guard.grant(server).lasting_lease().filter(|lease| {
                lease
                    .limit(turn.local.config.timeout)
                    .is_some_and(|limit| cast_at <= limit)
            });
            leases.extend(lease.map(|lease| (link.host().to_owned(), lease.terms())));
        }
        // The next daemon may know a server only by its other name.
        for (other, connected) in servers.other_names() {
            leases.extend(
                leases
                    .get(connected)
                    .map(|terms| (other.to_owned(), *terms)),
            );
        }
        let is_backed = quorum.suffice(|server| leases.contains_key(servers[server].host()));
        if !is_backed {
            return None;
        }
        Some(Self {
            ring: turn.local.membership.ring?,
            cast_at,
            leases,
        })
    }

    pub(super) const fn cast_at(&self) -> Time {
        self.cast_at
    }

    /// Returns the lease from the server at `host`. `None` if there is none for the current ring, or it has ended.
    pub(super) fn lease(&self, host: &str, turn: &Turn<'_>) -> Option<Lease> {
        // Of two spellings of one name, the exact one counts.
        let (_, &(heartbeat, renewed_at)) = self
            .leases
            .iter()
            .filter(|(name, _)| is_same_host(name, host))
            .min_by_key(|(name, _)| *name != host)?;
        let lease = Lease::new(heartbeat, renewed_at);
        // If the timeout was changed meanwhile, the server may give this node up before the old lease ends.
        let usual = turn.local.config.heartbeat;
        let has_same_timeout = [usual, vote_times::slow_heartbeat(usual)].contains(&heartbeat);
        let is_same_ring = turn.local.membership.ring == Some(self.ring);
        (has_same_timeout && is_same_ring && lease.end() > turn.now).then_some(lease)
    }

    /// Parses the text that the last daemon has stored.
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[1])
    }

    /// Returns the text to store.
    #[expect(
        clippy::missing_panics_doc,
        reason = "JSON can represent every value of this type"
    )]
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("all keys are texts, and all values are numbers")
    }
}
