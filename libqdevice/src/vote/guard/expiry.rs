//! Calculates how long a disconnected client may still be casting the vote.

use super::grant::Until;
use crate::base::{Change, Millis, Quorate, Time, vote_times};

/// Information about a connected client, used to calculate when its grant expires if it
/// disconnects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct VoteExpiry {
    kind: ClientKind,
    /// Heartbeat interval from the client's INIT message: 0.8 times `quorum.device.timeout`.
    first_heartbeat: Millis,
    /// Whether the client keeps its vote after losing the server, for as long as its partition
    /// stays quorate.
    keeps_vote: bool,
    farewell: Option<Farewell>,
    /// Lower bound for the grant's expiry. The client may have cast a vote under an earlier, longer
    /// lease, and that vote may be in effect until this time.
    earlier: Option<Time>,
    /// Time that the client's corosync needs to start a new ring.
    ///
    /// This is `None` for C nodes. They do not announce their exit either, so the field also tells
    /// the server whether to expect an exit notice.
    ring_time: Option<Millis>,
    /// Whether the client's ring has other members, in which case the ring can lose its token.
    ///
    /// A node that is alone always has the token, except while it merges with another ring. See
    /// `late-notification` in docs/design/split-brain.md for that exception.
    shares_token: bool,
}

/// A client's notice that it is about to disconnect. If a client sends both kinds of notice,
/// `Goodbye` overrides `Ending`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Farewell {
    /// The client is exiting without withdrawing its vote, so the vote stays in effect until it
    /// times out in votequorum.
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

    /// Whether the client has reported that it will keep its vote if it loses the server.
    pub const fn keeps_vote(self) -> bool {
        self.keeps_vote
    }

    /// Records whether the client will keep its vote if it loses the server. The client includes
    /// this flag in every quorum report.
    pub const fn set_keeps_vote(&mut self, keeps_vote: bool) {
        self.keeps_vote = keeps_vote;
    }

    /// Records the size of the client's ring, and how long the client's corosync needs to start a
    /// new ring.
    pub fn on_ring(&mut self, size: usize, ring_time: Option<Millis>) {
        self.shares_token = size > 1;
        self.ring_time = ring_time.or(self.ring_time);
    }

    pub(crate) const fn ring_time(self) -> Option<Millis> {
        self.ring_time
    }

    /// Returns how long the client may stay quorate after its vote has ended. The delay arises if
    /// its ring has lost the token, because votequorum then only recalculates quorum in the next
    /// ring.
    fn without_token(self) -> Millis {
        match self.ring_time {
            Some(ring_time) if self.shares_token => vote_times::without_token(ring_time),
            Some(_) | None => Millis(0),
        }
    }

    pub fn on_farewell(&mut self, farewell: Farewell) {
        self.farewell = self.farewell.max(Some(farewell));
    }

    /// Records a change of the heartbeat. The lease that the node already holds keeps its original
    /// length.
    pub fn on_heartbeat_change(&mut self, now: Time, heartbeat: Change<Millis>) {
        self.keep_until(now.after(vote_times::silent(heartbeat.old)));
    }

    /// Records that the client may be casting the vote until `end`. Later heartbeat changes do not
    /// shorten this time.
    pub(super) fn keep_until(&mut self, end: Time) {
        self.earlier = self.earlier.max(Some(end));
    }

    /// Returns when the grant expires if the client disconnects at `now`. `quorate` is the quorum
    /// state that the client last reported.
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
            // A client says goodbye without waiting for the quorum notification, so it may still be
            // quorate if it has lost the token.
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

    /// Returns when a connected client's grant expires if the server stops at `now`. The result
    /// allows for a reply that is still in transit and will renew the client's lease.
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

    /// Returns the time by which a client that disconnects at `now` is certain to have lost the
    /// vote.
    fn until(self, now: Time, end: ConnectionEnd, contact: Contact) -> Until {
        let leased = contact.after(vote_times::silent);
        let killed = now.after(vote_times::killed(self.first_heartbeat));
        // A firewall can close a connection too. If a client normally announces its exit and has
        // not done so, assume that it is still running.
        let end = match self.farewell {
            Some(_) => ConnectionEnd::Closed,
            None if self.ring_time.is_some() => ConnectionEnd::Broken,
            None => end,
        };
        let mut until = match (end, self.is_leased()) {
            // The process has exited and cannot vote in a new ring, so members that have left its
            // ring need not wait.
            (ConnectionEnd::Closed, true) => Until {
                moved: now,
                apart: killed.max(leased).after(self.without_token()),
            },
            // A C client sends no goodbye, so assume that it has been stopped or that its node is
            // dead.
            (ConnectionEnd::Closed, false) => Until {
                moved: now,
                apart: killed,
            },
            // If dead peer detection closed the connection, `leased` has just passed, because both
            // use the same timeout by default.
            (ConnectionEnd::Broken, true) => Until {
                moved: leased,
                apart: leased.after(self.without_token()),
            },
            // `moved` need not allow for a killed daemon, because votequorum does not carry a vote
            // over into a new ring.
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
