//! The forced vote: an administrator has confirmed that the absent nodes are off, and no arbiter can say so.
//!
//! It is not stored, and holds for one ring. So there is nothing to undo.

use super::arbiters::{Quorum, Servers};
use super::event::Action;
use super::notice::Notice;
use super::turn::{Local, Turn};
use crate::base::{Millis, Quorate, RingId, Time};
use crate::report::{ForcedEnd, NoForce};
use crate::vote::WaitForAll;

/// The administrator's order to cast the vote, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Forced(Option<Order>);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Order {
    ring: RingId,
    /// When the leases of the absent nodes must have ended.
    starts_at: Time,
    phase: Phase,
    /// Whether an arbiter that counts has refused this partition.
    is_overruled: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    Pending,
    Cast {
        /// When to end the wait of votequorum for all nodes. `None` unless it waits.
        cancel_at: Option<Time>,
    },
}

/// Checks whether an administrator may force the vote. Returns the ring for which the order would hold.
pub(super) fn check(local: &Local, servers: &Servers, quorum: &Quorum) -> Result<RingId, NoForce> {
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
    pub(super) fn order(&mut self, ring: RingId, turn: &mut Turn<'_>) {
        if self.0.is_some() {
            return;
        }
        // The arbiter may have served an absent node until just before the command, however long this node has lost it.
        let wait = turn.local.longest_vote();
        self.0 = Some(Order {
            ring,
            starts_at: turn.now.after(wait),
            phase: Phase::Pending,
            is_overruled: false,
        });
        turn.tell(Notice::ForcePending(wait));
    }

    /// Ends an order that still waits, because the administrator has interrupted the command.
    pub(super) fn abandon(&mut self, turn: &mut Turn<'_>) {
        if let Some(Order { ring, .. }) = self.0.take_if(|order| order.phase == Phase::Pending) {
            let why = ForcedEnd::Abandoned;
            turn.tell(Notice::ForceEnded { ring, why });
        }
    }

    /// Handles the NACK of an arbiter that counts.
    pub(super) const fn overrule(&mut self) {
        if let Some(order) = &mut self.0 {
            order.is_overruled = true;
        }
    }

    /// Whether the order backs the vote.
    pub(super) const fn is_cast(&self) -> bool {
        matches!(
            self.0,
            Some(Order {
                phase: Phase::Cast { .. },
                ..
            })
        )
    }

    /// Returns when the order backs the vote, or since when. `None` without an order.
    pub(super) fn starts_at(&self) -> Option<Time> {
        self.0.as_ref().map(|order| order.starts_at)
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let order = self.0.as_ref()?;
        match order.phase {
            Phase::Pending => Some(order.starts_at),
            Phase::Cast { cancel_at } => cancel_at,
        }
    }

    /// Ends the order or takes its next step. Call this after the links have handled an event, and before the voter decides.
    pub(super) fn update(&mut self, servers: &Servers, quorum: &Quorum, turn: &mut Turn<'_>) {
        let Some(order) = &mut self.0 else {
            return;
        };
        let ring = order.ring;
        if let Some(why) = order.end(servers, quorum, turn) {
            self.0 = None;
            return turn.tell(Notice::ForceEnded { ring, why });
        }
        debug_assert!(
            Some(ring) == turn.local.membership.ring,
            "step 9: a forced vote holds for one ring"
        );
        if order.phase == Phase::Pending && order.starts_at <= turn.now {
            order.phase = Phase::Cast { cancel_at: None };
            turn.tell(Notice::ForceCast(ring));
        }
        if let Phase::Cast { cancel_at } = &mut order.phase {
            *cancel_at = cancel_wait_for_all(*cancel_at, turn);
        }
    }
}

impl Order {
    /// Returns why the order ends. `None` if it lasts.
    fn end(&self, servers: &Servers, quorum: &Quorum, turn: &Turn<'_>) -> Option<ForcedEnd> {
        let gives_vote = |server: usize| {
            let link = &servers[server];
            link.is_running() && link.backing(turn.local).allows_poll(turn.now)
        };
        if servers.end().is_some() {
            Some(ForcedEnd::Shutdown)
        } else if turn.local.membership.ring != Some(self.ring) {
            Some(ForcedEnd::RingChanged)
        } else if self.is_overruled {
            Some(ForcedEnd::Refused)
        } else if quorum.suffice(gives_vote) {
            Some(ForcedEnd::Granted)
        } else if self.phase == Phase::Pending && answering_arbiter(servers, quorum).is_some() {
            Some(ForcedEnd::ServerAnswers)
        } else {
            None
        }
    }
}

/// Ends the wait of votequorum for all nodes if that is `due`. Returns when to do so next.
///
/// votequorum waits again at once unless it already counts the vote, so the request follows the poll. It also waits again when it
/// loses this quorum. [C: `are_we_quorate` in exec/votequorum.c]
fn cancel_wait_for_all(due: Option<Time>, turn: &mut Turn<'_>) -> Option<Time> {
    let membership = &turn.local.membership;
    let (votes, quorum) = membership.votes_and_quorum(&turn.local.votes);
    let waits =
        membership.running.wait_for_all == WaitForAll::Yes && membership.quorate == Quorate::No;
    if !waits || votes < quorum {
        return None;
    }
    match due {
        Some(due) if turn.now < due => return Some(due),
        Some(_) => turn.act(Action::CancelWaitForAll),
        None => {}
    }
    Some(turn.now.after(CANCEL_INTERVAL))
}

const CANCEL_INTERVAL: Millis = Millis(500);
