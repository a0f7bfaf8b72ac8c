//! How long a disconnected client may still cast its vote.

use super::candidate::{Candidate, lists_option};
use crate::base::{Algorithm, Change, Millis, Quorate, Time, vote_times};
use crate::vote::{Departure, Until};
use crate::wire::{LeaseUpdate, OptType};

/// Data that determines when a client's vote expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct VoteExpiry {
    client: Client,
    /// Heartbeat interval from the client's INIT message: 0.8 times `quorum.device.timeout`.
    first_heartbeat: Millis,
    /// Whether the client keeps its vote without a server, as long as its partition is quorate.
    keeps_vote: bool,
    /// Statement of the client about the end of its connection.
    farewell: Farewell,
    /// Expiry of a vote that was cast under a longer heartbeat. votequorum keeps it for the timeout of that time.
    earlier: Option<Time>,
    /// Time that the client's corosync needs for a new ring. `None` for C nodes, and for releases that announce no end.
    ring_time: Option<Millis>,
    /// Whether the client's ring has other nodes. A single node always has the token.
    shares_token: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Farewell {
    None,
    /// [`LeaseUpdate::Ending`]
    Ending,
    /// [`LeaseUpdate::Goodbye`]
    Goodbye,
}

/// Behaviour of a client that has the vote and loses the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Client {
    /// It withdraws the vote when its lease ends. See [`LeaseUpdate`].
    Leased,
    /// It withdraws the vote when it notices the loss.
    C,
    /// It keeps the vote until its ring changes. [C: qdevice-net-algo-2nodelms.c]
    CWithTwoNodeLms,
}

/// How a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server) enum ConnectionEnd {
    /// The client closed the connection, or its process ended.
    Closed,
    /// The connection failed. The client possibly still considers it open.
    Broken,
}

/// When a client was last heard, and how often it promises to speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::server) struct Contact {
    /// The client sends at least one message in this time.
    pub(in crate::server) heartbeat: Millis,
    pub(in crate::server) last_heard: Time,
}

impl Contact {
    /// Whether a node with a lease would have spoken by now. A C node is silent for longer.
    pub(in crate::server) fn has_missed_echo(self, now: Time) -> bool {
        now > self
            .last_heard
            .after(vote_times::missed_echo(self.heartbeat))
    }

    /// Returns the time that is `length` of the heartbeat after the last message.
    fn after(self, length: fn(Millis) -> Millis) -> Time {
        self.last_heard.after(length(self.heartbeat))
    }
}

impl VoteExpiry {
    pub(super) fn new(candidate: &Candidate<'_>) -> Self {
        let client = if lists_option(candidate.init, OptType::Lease) {
            Client::Leased
        } else if candidate.algorithm == Algorithm::TwoNodeLms {
            Client::CWithTwoNodeLms
        } else {
            Client::C
        };
        Self {
            client,
            first_heartbeat: candidate.heartbeat,
            keeps_vote: false,
            farewell: Farewell::None,
            earlier: None,
            ring_time: None,
            shares_token: false,
        }
    }

    pub(super) fn is_leased(self) -> bool {
        self.client == Client::Leased
    }

    /// Records whether the client keeps its vote without a server. It says so with every report of its quorum.
    pub(super) fn on_quorum_report(&mut self, lease: Option<LeaseUpdate>) {
        self.keeps_vote = lease == Some(LeaseUpdate::Kept);
    }

    /// Records the number of nodes in the client's ring, and its time for a new one.
    pub(super) fn on_ring(&mut self, size: usize, ring_time: Option<Millis>) {
        self.shares_token = size > 1;
        self.ring_time = ring_time.or(self.ring_time);
    }

    /// Returns how long the client may stay quorate after its vote has ended, because its corosync has lost the token.
    fn without_token(self) -> Millis {
        match self.ring_time {
            Some(ring_time) if self.shares_token => vote_times::without_token(ring_time),
            Some(_) | None => Millis(0),
        }
    }

    /// Records what the client says in a set option message.
    pub(super) fn on_statement(&mut self, statement: Option<LeaseUpdate>) {
        if statement == Some(LeaseUpdate::Goodbye) {
            self.farewell = Farewell::Goodbye;
        } else if statement == Some(LeaseUpdate::Ending) {
            self.farewell = self.farewell.max(Farewell::Ending);
        }
    }

    /// Records a new heartbeat. A shorter one does not shorten a vote that is already cast.
    pub(super) fn on_heartbeat_change(&mut self, now: Time, heartbeat: Change<Millis>) {
        self.keep_until(
            now.after(vote_times::killed(heartbeat.old)),
            now,
            heartbeat.new,
        );
    }

    /// Records that the client may cast a vote until `end`, although it announces this heartbeat at `now`.
    pub(super) fn keep_until(&mut self, end: Time, now: Time, heartbeat: Millis) {
        if end > now.after(vote_times::silent(heartbeat)) {
            self.earlier = self.earlier.max(Some(end));
        }
    }

    /// Returns the state of the vote of a client that disconnects at `now`, and has last reported `quorate`.
    pub(super) fn departure(
        self,
        now: Time,
        end: ConnectionEnd,
        contact: Contact,
        quorate: Option<Quorate>,
    ) -> Departure {
        if self.farewell == Farewell::Goodbye {
            // The client does not wait until votequorum has counted its withdrawal.
            if quorate != Some(Quorate::Yes) || self.without_token() == Millis(0) {
                return Departure::Withdrawn;
            }
            return Departure::Until(Until {
                moved: now,
                apart: now.after(self.without_token()),
            });
        }
        Departure::Until(match self.client {
            Client::Leased | Client::C => self.until(now, end, contact),
            Client::CWithTwoNodeLms => Until {
                moved: now,
                apart: now.after(Millis(u32::MAX)),
            },
        })
    }

    /// Returns when the vote of a connected client has expired if its connection ends in any way at `now`.
    ///
    /// `None` if the client has withdrawn it.
    pub(super) fn latest(self, now: Time, contact: Contact) -> Option<Until> {
        if self.farewell == Farewell::Goodbye {
            return None;
        }
        let heartbeat = contact.heartbeat.max(self.first_heartbeat);
        let silent = if self.is_leased() {
            vote_times::silent(heartbeat)
        } else {
            vote_times::silent_c(heartbeat)
        };
        let broken = self.until(now, ConnectionEnd::Broken, contact);
        Some(Until {
            moved: broken.moved,
            apart: broken
                .apart
                .max(now.after(silent).after(self.without_token())),
        })
    }

    /// Returns when the vote of a client that disconnects at `now` has expired.
    fn until(self, now: Time, end: ConnectionEnd, contact: Contact) -> Until {
        let leased = contact.after(vote_times::silent);
        let killed = now.after(vote_times::killed(self.first_heartbeat));
        // A firewall may close a connection, too. So a client that would announce its end is not believed without it.
        let end = match self.farewell {
            Farewell::Ending | Farewell::Goodbye => ConnectionEnd::Closed,
            Farewell::None if self.ring_time.is_some() => ConnectionEnd::Broken,
            Farewell::None => end,
        };
        let mut until = match (end, self.is_leased()) {
            // The process has ended. If its corosync has left the ring, the other members must not wait.
            (ConnectionEnd::Closed, true) => Until {
                moved: now,
                apart: killed.max(leased).after(self.without_token()),
            },
            // The node is dead, or someone has stopped the client, which sends no goodbye.
            (ConnectionEnd::Closed, false) => Until {
                moved: now,
                apart: killed,
            },
            // After a timeout, the lease has just ended: dead peer detection waits as long.
            (ConnectionEnd::Broken, true) => Until {
                moved: leased,
                apart: leased.after(self.without_token()),
            },
            // votequorum ignores a vote from before the last membership, even if the daemon was killed.
            (ConnectionEnd::Broken, false) => Until {
                moved: contact.after(vote_times::running_c),
                apart: contact.after(vote_times::silent_c),
            },
        };
        if self.keeps_vote {
            let others_inquorate = now.after(vote_times::membership(self.first_heartbeat));
            until.apart = until.apart.max(others_inquorate);
        }
        if let Some(earlier) = self.earlier {
            until.apart = until.apart.max(earlier);
        }
        self.assert_outlasts_vote(now, contact, until);
        until
    }

    /// Asserts steps 2 and 4 of the argument in ARCHITECTURE.md.
    fn assert_outlasts_vote(self, now: Time, contact: Contact, until: Until) {
        // The last answered message was sent before it arrived. Very short heartbeats leave no margin.
        let lease_end = contact.after(vote_times::lease);
        debug_assert!(
            !self.is_leased() || until.apart.after(Millis(1)) >= lease_end,
            "the server waits longer than a lease lasts"
        );
        // The other nodes lose their quorum after `sync_timeout`, by default 3 timeouts or 3.75 heartbeats.
        let sync_timeout = u64::from(self.first_heartbeat.0) * 15 / 4;
        debug_assert!(
            !self.keeps_vote || until.apart.since(now) >= sync_timeout.min(u32::MAX.into()),
            "a vote without a lease is held back until the other nodes have lost their quorum"
        );
    }
}
