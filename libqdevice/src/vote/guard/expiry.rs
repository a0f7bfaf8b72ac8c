//! Calculates how long a disconnected client may still be casting the vote.

use super::grant::Until;
use crate::base::{Change, Millis, Quorate, Time, vote_times};

/// Information from a connected client that determines when its grant will expire after a disconnect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct VoteExpiry {
    kind: ClientKind,
    /// Heartbeat interval from the client's INIT message: 0.8 times `quorum.device.timeout`.
    first_heartbeat: Millis,
    /// Whether the client keeps its vote without a server, as long as its partition is quorate.
    keeps_vote: bool,
    farewell: Option<Farewell>,
    /// Earliest allowed expiry. It covers a vote cast under an earlier, longer lease, which votequorum may still be counting.
    earlier: Option<Time>,
    /// Time that the client's corosync needs to start a new ring. `None` for C nodes and older releases, which do not announce their exit.
    ring_time: Option<Millis>,
    /// Whether the client's ring has other members and can therefore lose its token. A single node only lacks the token during a merge,
    /// which docs/design/split-brain.md lists under `late-notification`.
    shares_token: bool,
}

/// A client's notice that it is about to disconnect. If it sends both, `Goodbye` overrides `Ending`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Farewell {
    /// The process is exiting without withdrawing its vote, so votequorum keeps the vote until it times out.
    Ending,
    /// The client has withdrawn its vote, and ignores further ACKs.
    Goodbye,
}

/// Behaviour of a client that has the vote and loses the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ClientKind {
    /// The client withdraws the vote when its lease expires.
    Leased,
    /// The client withdraws the vote when it notices that the connection is lost.
    C,
    /// The client keeps the vote until its ring changes. [C: qdevice-net-algo-2nodelms.c]
    CWithTwoNodeLms,
}

/// How a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionEnd {
    /// The client closed the connection, or its process ended.
    Closed,
    /// The connection failed. The client possibly still considers it open.
    Broken,
}

/// A client's heartbeat interval and the time of its last message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Contact {
    /// Longest interval between two messages from the client.
    pub heartbeat: Millis,
    pub last_heard: Time,
}

impl Contact {
    /// Returns the time of the last message plus `length(heartbeat)`.
    fn after(self, length: fn(Millis) -> Millis) -> Time {
        self.last_heard.after(length(self.heartbeat))
    }
}

impl VoteExpiry {
    pub(super) const fn new(kind: ClientKind, heartbeat: Millis) -> Self {
        Self {
            kind,
            first_heartbeat: heartbeat,
            keeps_vote: false,
            farewell: None,
            earlier: None,
            ring_time: None,
            shares_token: false,
        }
    }

    pub fn is_leased(self) -> bool {
        self.kind == ClientKind::Leased
    }

    /// Records whether the client keeps its vote without a server. It says so with every report of its quorum.
    pub const fn set_keeps_vote(&mut self, keeps_vote: bool) {
        self.keeps_vote = keeps_vote;
    }

    /// Records the size of the client's ring, and how long its corosync needs to start a new one.
    pub fn on_ring(&mut self, size: usize, ring_time: Option<Millis>) {
        self.shares_token = size > 1;
        self.ring_time = ring_time.or(self.ring_time);
    }

    pub(crate) const fn ring_time(self) -> Option<Millis> {
        self.ring_time
    }

    /// Returns how long the client may stay quorate after its vote has ended, if its corosync has lost the token.
    fn without_token(self) -> Millis {
        match self.ring_time {
            Some(ring_time) if self.shares_token => vote_times::without_token(ring_time),
            Some(_) | None => Millis(0),
        }
    }

    pub fn on_farewell(&mut self, farewell: Farewell) {
        self.farewell = self.farewell.max(Some(farewell));
    }

    /// Records a change of the heartbeat. The lease that the node already holds keeps its original length.
    pub fn on_heartbeat_change(&mut self, now: Time, heartbeat: Change<Millis>) {
        self.keep_until(now.after(vote_times::silent(heartbeat.old)));
    }

    /// Records that the client may cast a vote until `end`, whatever it announces later.
    pub(super) fn keep_until(&mut self, end: Time) {
        self.earlier = self.earlier.max(Some(end));
    }

    /// Returns when the grant expires if the client disconnects at `now`. `quorate` is the state that it last reported.
    ///
    /// Returns `None` if the grant ends immediately.
    pub(super) fn after_disconnect(
        self,
        now: Time,
        end: ConnectionEnd,
        contact: Contact,
        quorate: Option<Quorate>,
    ) -> Option<Until> {
        if self.farewell == Some(Farewell::Goodbye) {
            // A client says goodbye without waiting for the quorum notification, so it may still be quorate if it has lost the token.
            if quorate != Some(Quorate::Yes) || self.without_token() == Millis(0) {
                return None;
            }
            return Some(Until {
                moved: now,
                apart: now.after(self.without_token()),
            });
        }
        Some(match self.kind {
            ClientKind::Leased | ClientKind::C => self.until(now, end, contact),
            ClientKind::CWithTwoNodeLms => Until {
                moved: now,
                apart: now.after(Millis(u32::MAX)),
            },
        })
    }

    /// Returns when a connected client's grant expires if the server stops at `now`, allowing for a last reply that is still in transit.
    ///
    /// Returns `None` if the client has withdrawn its vote.
    pub(super) fn after_stop(self, now: Time, contact: Contact) -> Option<Until> {
        if self.farewell == Some(Farewell::Goodbye) {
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

    /// Returns the time by which a client that disconnects at `now` is certain to have lost the vote.
    fn until(self, now: Time, end: ConnectionEnd, contact: Contact) -> Until {
        let leased = contact.after(vote_times::silent);
        let killed = now.after(vote_times::killed(self.first_heartbeat));
        // A firewall can close a connection too. If a client normally announces its exit and has not done so, assume
        // that it is still running.
        let end = match self.farewell {
            Some(_) => ConnectionEnd::Closed,
            None if self.ring_time.is_some() => ConnectionEnd::Broken,
            None => end,
        };
        let mut until = match (end, self.is_leased()) {
            // The process has exited and cannot vote in a new ring, so members that have left its ring need not wait.
            (ConnectionEnd::Closed, true) => Until {
                moved: now,
                apart: killed.max(leased).after(self.without_token()),
            },
            // A C client sends no goodbye, so assume that it has been stopped or that its node is dead.
            (ConnectionEnd::Closed, false) => Until {
                moved: now,
                apart: killed,
            },
            // If dead peer detection closed the connection, `leased` has just passed, because both use the same timeout by default.
            (ConnectionEnd::Broken, true) => Until {
                moved: leased,
                apart: leased.after(self.without_token()),
            },
            // `moved` need not allow for a killed daemon, because votequorum does not carry a vote over into a new ring.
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
        until
    }
}
