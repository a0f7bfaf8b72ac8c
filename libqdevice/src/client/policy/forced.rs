//! The forced vote: an administrator has confirmed that the absent nodes are off, and no arbiter
//! can say so.
//!
//! It is not stored, and holds for one ring. So there is nothing to undo. The guard decides when it
//! backs the vote.

use crate::base::{Quorate, RingId};
use crate::client::arbiters::Servers;
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::diagnostics::notice::Notice;
use crate::client::guard::Quorum;
use crate::client::local::Local;
use crate::report::{ForcedEnd, NoForce};

/// The administrator's order to cast the vote, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Forced(Option<Order>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Order {
    ring: RingId,
    phase: Phase,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    /// The leases of the absent nodes may still run.
    Pending,
    Cast,
}

/// Checks whether an administrator may force the vote. Returns the ring for which the order would
/// hold.
pub(in crate::client) fn check(
    local: &Local,
    servers: &Servers,
    quorum: &Quorum,
) -> Result<RingId, NoForce> {
    let membership = &local.membership;
    let ring = membership.ring.ok_or(NoForce::NoMembership)?;
    if membership.quorate == Quorate::Yes && !local.needs_device() {
        return Err(NoForce::Unnecessary);
    }
    if local.is_joining {
        return Err(NoForce::Joining);
    }
    let (votes, quorum_votes) = membership.votes_and_quorum(&local.votes);
    if votes < quorum_votes {
        return Err(NoForce::TooFewVotes {
            votes,
            quorum: quorum_votes,
        });
    }
    match answering_arbiter(servers, quorum) {
        Some(host) => Err(NoForce::ArbiterAnswers(host.to_owned())),
        None => Ok(ring),
    }
}

fn answering_arbiter<'a>(servers: &'a Servers, quorum: &Quorum) -> Option<&'a str> {
    let mut links = servers.iter().enumerate();
    let (_, link) =
        links.find(|(server, link)| link.session().is_some() && quorum.counts(&[*server]))?;
    Some(link.host())
}

impl Forced {
    /// Accepts an order for `ring`. A repeated order does not restart the wait.
    pub(in crate::client) fn order(&mut self, ring: RingId, turn: &mut Turn<'_>) {
        if self.0.is_some() {
            return;
        }
        let starts_at = turn.guard.force(turn.now, turn.local);
        turn.timers.set(Timer::Force, starts_at);
        self.0 = Some(Order {
            ring,
            phase: Phase::Pending,
        });
        turn.tell(Notice::ForcePending(turn.local.longest_vote()));
    }

    /// Ends an order that still waits, because the administrator has interrupted the command.
    pub(in crate::client) fn abandon(&mut self, turn: &mut Turn<'_>) {
        if !self.is_cast() {
            self.end(ForcedEnd::Abandoned, turn);
        }
    }

    /// Whether the order backs the vote.
    pub(in crate::client) const fn is_cast(&self) -> bool {
        matches!(
            self.0,
            Some(Order {
                phase: Phase::Cast,
                ..
            })
        )
    }

    /// Ends the order or takes its next step. Call this after the links have handled an event, and
    /// before the voter decides.
    pub(in crate::client) fn update(
        &mut self,
        servers: &Servers,
        quorum: &Quorum,
        turn: &mut Turn<'_>,
    ) {
        let Some(order) = &mut self.0 else {
            return;
        };
        if let Some(why) = order.reason_to_end(servers, quorum, turn) {
            return self.end(why, turn);
        }
        if order.phase == Phase::Pending && turn.timers.take_expired(Timer::Force, turn.now) {
            order.phase = Phase::Cast;
            turn.tell(Notice::ForceCast(order.ring));
        }
    }

    fn end(&mut self, why: ForcedEnd, turn: &mut Turn<'_>) {
        if let Some(Order { ring, .. }) = self.0.take() {
            turn.guard.end_force();
            turn.timers.stop(Timer::Force);
            turn.tell(Notice::ForceEnded { ring, why });
        }
    }
}

impl Order {
    /// Returns why the order ends. `None` if it lasts.
    fn reason_to_end(
        &self,
        servers: &Servers,
        quorum: &Quorum,
        turn: &Turn<'_>,
    ) -> Option<ForcedEnd> {
        if servers.end().is_some() {
            Some(ForcedEnd::Shutdown)
        } else if turn.local.membership.ring != Some(self.ring) {
            Some(ForcedEnd::RingChanged)
        } else if turn.guard.forced_from().is_none() {
            Some(ForcedEnd::Refused)
        } else if quorum.suffice(|server| {
            servers[server].is_running() && turn.guard.allows_poll(server, turn.now, turn.local)
        }) {
            Some(ForcedEnd::Granted)
        } else if self.phase == Phase::Pending && answering_arbiter(servers, quorum).is_some() {
            Some(ForcedEnd::ServerAnswers)
        } else {
            None
        }
    }
}
