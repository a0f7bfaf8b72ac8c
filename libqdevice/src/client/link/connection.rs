//! Phases of the connection to one server, and the attempts to connect.

use super::address_change::AddressChange;
use super::handshake::Handshake;
use super::session::{LastSeq, News, Session};
use crate::base::{Millis, Protection, Quorate, SplitMix64, Time};
use crate::client::call::context::Turn;
use crate::client::diagnostics::notice::Notice;
use crate::client::event::{Action, Link};
use crate::client::reason::{LinkFault, Next, Reason};
use crate::report::ConnectionState;

/// The connection to one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Connection {
    host: String,
    phase: Phase,
    /// Sequence number at the end of the last connection.
    seq: LastSeq,
    /// `Some` from a change of address until a server has accepted the node.
    address_change: Option<AddressChange>,
    rng: SplitMix64,
}

/// [C: qdevice-net-instance.h, `enum qdevice_net_instance_state`]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Phase {
    /// Waiting for the first membership and for its heuristics result.
    Starting,
    /// Waiting for the next attempt, if one is planned.
    Backoff(Option<Time>),
    /// Connecting, or waiting for the connect timeout after all addresses have failed.
    Connecting {
        until: Time,
        has_failed: bool,
    },
    Handshake(Handshake, Time),
    Accepted(Session),
    /// The daemon exits, or does not need this server.
    Ended {
        ok: bool,
    },
}

/// How soon the node connects again after the end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// No vote waits for this server.
    Low,
    /// The cluster may lose its quorum unless the link connects soon.
    High,
    /// The server has just replied on another connection.
    Immediate,
}

impl Connection {
    /// Creates a connection that waits for the first membership. `seed` determines its random
    /// delays.
    pub(super) fn new(host: &str, seed: u64) -> Self {
        Self {
            host: host.to_owned(),
            phase: Phase::Starting,
            seq: LastSeq(1),
            address_change: None,
            rng: SplitMix64::new(seed),
        }
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// Returns the session with a server that has accepted this node.
    pub(super) const fn session(&self) -> Option<&Session> {
        let Phase::Accepted(session) = &self.phase else {
            return None;
        };
        Some(session)
    }

    pub(super) const fn session_mut(&mut self) -> Option<&mut Session> {
        let Phase::Accepted(session) = &mut self.phase else {
            return None;
        };
        Some(session)
    }

    /// Whether the server is connected and receives all reports.
    pub(super) fn is_running(&self) -> bool {
        self.session().and_then(Session::running_since).is_some()
    }

    pub(super) const fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Handshake(..) | Phase::Accepted(_))
    }

    /// Whether the peer has proved less than the configuration asks for.
    pub(super) const fn is_unverified(&self) -> bool {
        matches!(&self.phase, Phase::Handshake(handshake, _) if !handshake.is_verified())
    }

    pub(super) fn is_starting(&self) -> bool {
        self.phase == Phase::Starting
    }

    /// Returns whether the connection has ended for good without a failure. `None` until then.
    pub(super) const fn end(&self) -> Option<bool> {
        let Phase::Ended { ok } = self.phase else {
            return None;
        };
        Some(ok)
    }

    /// Returns the state as shown to the administrator.
    pub(super) fn state(&self) -> ConnectionState {
        match self.phase {
            _ if self.is_running() => ConnectionState::Connected,
            Phase::Backoff(_) | Phase::Ended { .. } => ConnectionState::Disconnected,
            Phase::Connecting { has_failed, .. } if has_failed => ConnectionState::ConnectFailed,
            Phase::Starting
            | Phase::Connecting { .. }
            | Phase::Handshake(..)
            | Phase::Accepted(_) => ConnectionState::Connecting,
        }
    }

    /// Returns when the current phase times out. A session ends with its lease, which the guard
    /// has.
    pub(super) fn deadline(&self) -> Option<Time> {
        match &self.phase {
            Phase::Starting | Phase::Accepted(_) | Phase::Ended { .. } => None,
            Phase::Backoff(until) => *until,
            Phase::Connecting { until, .. } | Phase::Handshake(_, until) => Some(*until),
        }
    }

    /// Whether the attempt to connect, including the handshake, has taken too long.
    pub(super) fn is_overdue(&self, now: Time) -> bool {
        matches!(self.phase, Phase::Connecting { until, .. } | Phase::Handshake(_, until) if until <= now)
    }

    /// Handles an event of the connection. Ignores events that do not fit the current phase.
    pub(super) fn on_event(
        &mut self,
        event: Link,
        turn: &mut Turn<'_>,
    ) -> Result<Option<News>, Reason> {
        let is_open = self.is_open();
        match (&mut self.phase, event) {
            (Phase::Connecting { until, .. }, Link::Up) => {
                self.phase = Phase::Handshake(Handshake::start(self.seq, &self.host, turn), *until);
            }
            (Phase::Connecting { has_failed, .. }, Link::Down(fault)) => {
                *has_failed = true;
                return Ok(Some(News::ConnectFailed(fault)));
            }
            (Phase::Handshake(handshake, _), Link::TlsUp { has_certificate }) => {
                let best = if has_certificate {
                    Protection::Verified
                } else {
                    Protection::Encrypted
                };
                handshake.on_tls_up(best, &self.host, turn);
            }
            (Phase::Handshake(handshake, _), Link::LocalAddress(address)) => {
                handshake.on_local_address(address);
            }
            (Phase::Handshake(handshake, _), Link::Certified(id)) => handshake.on_certified(id),
            (Phase::Handshake(handshake, until), Link::Received(Ok(message))) => {
                *until = handshake.deadline_after_reply(turn).max(*until);
                if let Some((server, greeting)) =
                    handshake.on_message(&message, &self.host, turn)?
                {
                    if self
                        .address_change
                        .is_some_and(|change| !change.allows(&server, turn.now))
                    {
                        return Err(Reason::OtherServerAtAddress);
                    }
                    self.address_change = None;
                    turn.guard.on_accepted(turn.server, greeting, turn.local);
                    self.phase = Phase::Accepted(handshake.begin_session(server, turn));
                    return Ok(Some(News::Accepted));
                }
            }
            (Phase::Handshake(handshake, _), Link::Down(LinkFault::Closed))
                if handshake.is_unanswered() =>
            {
                return Err(Reason::NoReply);
            }
            (Phase::Accepted(session), Link::Received(Ok(message))) => {
                return session.on_message(message, turn);
            }
            // Without a lease, the vote would end with the connection, although the reply may still
            // come.
            (Phase::Accepted(session), Link::OtherAddress(address)) if session.server().lease => {
                let lease = turn.grant().connection_lease();
                self.address_change =
                    lease.map(|lease| AddressChange::new(session.server(), lease.end()));
                return Err(Reason::OtherAddress(address));
            }
            // Only a server with the relay lets the new connection replace the old one.
            (Phase::Accepted(session), Link::Stalled)
                if session.server().lease && session.server().relay =>
            {
                return Err(Reason::Stalled);
            }
            (_, Link::Received(Err(malformed))) if is_open => {
                return Err(Reason::Malformed(malformed));
            }
            (_, Link::SendFailed(fault)) if is_open => return Err(Reason::CannotSend(fault)),
            (_, Link::Down(fault)) if is_open => return Err(Reason::LinkLost(fault)),
            _ => {}
        }
        Ok(None)
    }

    pub(super) fn connect(&mut self, turn: &mut Turn<'_>) {
        let usual_timeout = turn.local.config.connect_timeout;
        let timeout = match &mut self.address_change {
            Some(change) => change.begin_attempt(usual_timeout),
            None => usual_timeout,
        };
        self.phase = Phase::Connecting {
            until: turn.now.after(timeout),
            has_failed: false,
        };
        turn.tell(Notice::Connecting {
            host: self.host.clone(),
            port: turn.local.config.port,
            timeout,
        });
        turn.act(Action::Connect);
    }

    /// Closes the connection or cancels the attempt, then takes the `next` step.
    pub(super) fn close(&mut self, next: Next, urgency: Urgency, turn: &mut Turn<'_>) {
        let was_connecting = matches!(self.phase, Phase::Connecting { .. });
        if was_connecting || self.is_open() {
            turn.act(Action::Disconnect);
        }
        if let Phase::Handshake(handshake, _) = &self.phase {
            self.seq = handshake.last_seq();
        }
        self.seq = self.session().map_or(self.seq, Session::last_seq);
        match next {
            // Needs no delay: the failed attempt has already taken the connect timeout.
            Next::Retry if was_connecting => self.connect(turn),
            Next::Retry | Next::GiveUp => self.back_off(urgency, turn),
            Next::Exit { ok } => self.phase = Phase::Ended { ok },
        }
    }

    /// Handles a failed attempt. Unless the next one is urgent or the node has no quorum, it waits
    /// for the connect timeout.
    pub(super) fn retry(&mut self, urgency: Urgency, turn: &mut Turn<'_>) {
        if urgency != Urgency::Low {
            self.back_off(urgency, turn);
        } else if turn.local.membership.quorate == Quorate::No {
            self.retry_without_quorum(turn.now);
        }
    }

    pub(super) fn retry_without_quorum(&mut self, now: Time) {
        self.connect_by(now.after(RETRY_WITHOUT_QUORUM));
    }

    /// Schedules the next attempt to connect, after a random delay.
    ///
    /// The delay keeps many nodes from reconnecting at the same moment.
    fn back_off(&mut self, urgency: Urgency, turn: &mut Turn<'_>) {
        let interval = turn.local.config.cast_interval.0;
        let delay = Millis(match urgency {
            Urgency::Low => self.rng.below(interval - interval.div_ceil(10)),
            Urgency::High => MIN_RECONNECT_DELAY + self.rng.below(MIN_RECONNECT_DELAY),
            Urgency::Immediate => return self.connect(turn),
        });
        turn.tell(Notice::Sleeping(delay));
        self.connect_at(turn.now.after(delay));
    }

    /// Schedules the next attempt. The connection must be closed.
    pub(super) fn connect_at(&mut self, at: Time) {
        self.phase = Phase::Backoff(Some(at));
    }

    /// Shortens the delay before the next attempt.
    pub(super) fn connect_soon(&mut self, now: Time) {
        self.connect_by(now.after(SOON));
    }

    /// Makes the next attempt at this time, unless it is due earlier.
    fn connect_by(&mut self, at: Time) {
        if let Phase::Backoff(Some(until))
        | Phase::Connecting {
            until,
            has_failed: true,
        } = &mut self.phase
        {
            *until = at.min(*until);
        }
    }

    /// Suspends the attempts to connect with `None`, or resumes them at this time.
    pub(super) fn rest(&mut self, until: Option<Time>) {
        if let Phase::Backoff(at) = &mut self.phase {
            *at = until.map(|until| at.unwrap_or(until));
        }
    }
}

/// Shortest delay before reconnecting while this node still has the vote, in milliseconds. The
/// longest is twice as long.
const MIN_RECONNECT_DELAY: u32 = 300;

/// Longest delay of the next attempt, after a failed one without quorum or after the loss of
/// quorum.
const RETRY_WITHOUT_QUORUM: Millis = Millis(1_000);

/// Delay before connecting again when the cluster needs a server.
pub(in crate::client) const SOON: Millis = Millis(100);
