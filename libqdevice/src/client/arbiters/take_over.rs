//! The takeover, which activates the arbiters in corosync.conf without the consent of the absent
//! nodes.
//!
//! An administrator has confirmed that those nodes are not serving. However, they may have renewed
//! their leases just before the command, even if this node lost the old arbiters long ago, so the
//! takeover first waits for the longest possible lease.

use super::agreeing::Agreeing;
use super::servers::Servers;
use crate::base::{Millis, ServerIdentity, vote_times};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;

/// The pending takeover, if any.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct TakeOver(Option<Target>);

/// The record of the old arbiters that the takeover replaces.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Target {
    Agreement,
    /// A takeover in a cluster without an agreement, which replaces the stored server ids. Each
    /// entry contains the index of a link and the identity of its new server.
    Links(Vec<(usize, ServerIdentity)>),
}

impl TakeOver {
    /// Schedules a takeover that replaces the agreement, unless a majority of the agreed arbiters
    /// is still reachable.
    pub(in crate::client) fn schedule_for_agreement(
        &mut self,
        agreeing: &mut Agreeing,
        turn: &mut Turn<'_>,
    ) {
        if agreeing.has_lost_arbiters() {
            // Waiting for a lease is enough, because a cluster with an agreement has no C nodes.
            let wait = vote_times::after_restart(agreeing.consensus().longest_heartbeat());
            self.schedule(Target::Agreement, wait, turn);
        }
        agreeing.stop_yielding();
    }

    /// Schedules a takeover for the connected servers that have replaced this node's previous
    /// server, and are withholding the vote for that reason.
    pub(in crate::client) fn schedule_for_links(&mut self, servers: &Servers, turn: &mut Turn<'_>) {
        let links: Vec<_> = servers
            .iter()
            .enumerate()
            .filter_map(|(server, link)| Some((server, link.new_server(turn.local)?)))
            .collect();
        if !links.is_empty() {
            self.schedule(Target::Links(links), turn.local.longest_vote(), turn);
        }
    }

    /// Starts the wait. Repeating the same request does not restart it.
    fn schedule(&mut self, target: Target, wait: Millis, turn: &mut Turn<'_>) {
        if self.0.as_ref() != Some(&target) {
            self.0 = Some(target);
            turn.timers.set(Timer::TakeOver, turn.now.after(wait));
        }
    }

    pub(in crate::client) fn abandon(
        &mut self,
        agreeing: Option<&mut Agreeing>,
        turn: &mut Turn<'_>,
    ) {
        self.0 = None;
        turn.timers.stop(Timer::TakeOver);
        if let Some(agreeing) = agreeing {
            agreeing.set_replacing(false);
        }
    }

    /// Completes the takeover when its wait is over, or cancels it if the agreed arbiters are
    /// reachable again.
    pub(in crate::client) fn update(
        &mut self,
        servers: &mut Servers,
        agreeing: Option<&mut Agreeing>,
        turn: &mut Turn<'_>,
    ) {
        let have_returned = agreeing
            .as_deref()
            .is_none_or(|agreeing| !agreeing.has_lost_arbiters());
        if self.0 == Some(Target::Agreement) && have_returned {
            return self.abandon(agreeing, turn);
        }
        if !turn.timers.take_expired(Timer::TakeOver, turn.now) {
            return;
        }
        match (self.0.take(), agreeing) {
            (Some(Target::Agreement), Some(agreeing)) => agreeing.set_replacing(true),
            (Some(Target::Links(links)), _) => {
                for (server, id) in links {
                    servers[server].accept_server(id, &mut turn.of(server));
                }
            }
            (Some(Target::Agreement), None) | (None, _) => {}
        }
    }
}
