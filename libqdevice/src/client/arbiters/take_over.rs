//! The take-over: the arbiters in corosync.conf begin to count without the consent of the absent nodes.
//!
//! An administrator has confirmed that those nodes do not serve. The old arbiters may have served them until just before the
//! command, however long this node has lost them. So the take-over first waits for the longest lease.

use super::agreeing::Agreeing;
use super::servers::Servers;
use crate::base::{Millis, ServerIdentity, vote_times};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;

/// The take-over that waits, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct TakeOver(Option<Subject>);

/// The place that still names the old arbiters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Subject {
    Agreement,
    /// The nodes have no agreement. These links have had their last vote from other servers, and now lead to these.
    Links(Vec<(usize, ServerIdentity)>),
}

impl TakeOver {
    /// Plans to replace the agreement, if too few of its arbiters answer.
    pub(in crate::client) fn order_for_agreement(
        &mut self,
        agreeing: &mut Agreeing,
        turn: &mut Turn<'_>,
    ) {
        if agreeing.has_lost_arbiters() {
            // No C node takes part in an agreement.
            let wait = vote_times::after_restart(agreeing.consensus().longest_heartbeat());
            self.order(Subject::Agreement, wait, turn);
        }
        agreeing.stop_yielding();
    }

    /// Plans to accept the connected servers that wait for all nodes, because this node had its last vote from other ones.
    pub(in crate::client) fn order_for_links(&mut self, servers: &Servers, turn: &mut Turn<'_>) {
        let links: Vec<_> = servers
            .iter()
            .enumerate()
            .filter_map(|(server, link)| Some((server, link.new_server(turn.local)?)))
            .collect();
        if !links.is_empty() {
            self.order(Subject::Links(links), turn.local.longest_vote(), turn);
        }
    }

    /// A repeated order does not restart the wait.
    fn order(&mut self, subject: Subject, wait: Millis, turn: &mut Turn<'_>) {
        if self.0.as_ref() != Some(&subject) {
            self.0 = Some(subject);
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

    /// Completes the take-over when it is due. Drops it if the agreed arbiters have returned.
    pub(in crate::client) fn update(
        &mut self,
        servers: &mut Servers,
        agreeing: Option<&mut Agreeing>,
        turn: &mut Turn<'_>,
    ) {
        let have_returned = agreeing
            .as_deref()
            .is_none_or(|agreeing| !agreeing.has_lost_arbiters());
        if self.0 == Some(Subject::Agreement) && have_returned {
            return self.abandon(agreeing, turn);
        }
        if !turn.timers.take_expired(Timer::TakeOver, turn.now) {
            return;
        }
        match (self.0.take(), agreeing) {
            (Some(Subject::Agreement), Some(agreeing)) => agreeing.set_replacing(true),
            (Some(Subject::Links(links)), _) => {
                for (server, id) in links {
                    servers[server].accept_server(id, &mut turn.of(server));
                }
            }
            (Some(Subject::Agreement), None) | (None, _) => {}
        }
    }
}
