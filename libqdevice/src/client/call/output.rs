//! Collects the actions with which the node responds to one event.

use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::client::guard::{Permit, Settlement};

/// Actions for the daemon to perform, each with the index of its server.
pub(in crate::client) type Actions = Vec<(usize, Action)>;

/// The actions that result from one event. The daemon receives the actions in the order in which
/// the fields are declared.
#[derive(Debug, Default)]
pub(in crate::client) struct Output {
    /// The poll of votequorum. It is performed first, because the node must withdraw its vote
    /// before reporting the withdrawal to a server.
    poll: Option<Permit>,
    steps: Actions,
    /// Length of `steps` when the guard decided on the poll.
    settled_steps: usize,
    confirmations: Vec<Permit>,
    /// Set if the daemon should exit, with `true` for success and `false` for failure.
    exit: Option<bool>,
}

impl Output {
    /// Adds an action requested by the policy. Actions that require a permit from the guard are
    /// discarded.
    pub(in crate::client) fn add(&mut self, server: usize, action: Action) {
        if Permit::is_needed_for(&action) {
            debug_assert!(false, "the policy has no permit for {action:?}");
        } else {
            self.steps.push((server, action));
        }
    }

    pub(in crate::client) fn add_permitted(&mut self, permit: Permit) {
        self.steps.push(permit.into_action());
    }

    pub(in crate::client) fn settle(&mut self, settlement: Settlement) {
        self.poll = settlement.poll;
        self.settled_steps = self.steps.len();
        self.confirmations = settlement.confirmations;
    }

    pub(in crate::client) const fn exit(&mut self, ok: bool) {
        self.exit = Some(ok);
    }

    /// Returns whether the poll casts the vote, or `None` if there is no poll.
    pub(in crate::client) fn polled_vote(&self) -> Option<bool> {
        let Action::Cast { vote, .. } = self.poll.as_ref()?.action() else {
            return None;
        };
        Some(*vote)
    }

    pub(in crate::client) fn notices(&self) -> impl Iterator<Item = &Notice> {
        self.steps.iter().filter_map(|(_, action)| {
            let Action::Tell(notice) = action else {
                return None;
            };
            Some(notice)
        })
    }

    pub(in crate::client) fn append_to(self, out: &mut Actions) {
        out.extend(self.poll.map(Permit::into_action));
        for (index, step) in self.steps.into_iter().enumerate() {
            if index >= self.settled_steps && matches!(step, (_, Action::SendGoodbye(_))) {
                debug_assert!(false, "no withdrawal precedes {step:?}");
            } else {
                out.push(step);
            }
        }
        out.extend(self.confirmations.into_iter().map(Permit::into_action));
        out.extend(self.exit.map(|ok| (0, Action::Exit { ok })));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{RingId, ServerIdentity};
    use crate::client::guard::Guard;

    #[test]
    #[should_panic = "the policy has no permit"]
    fn policy_cannot_poll() {
        let ring = RingId::new(1, 4);
        Output::default().add(0, Action::Cast { ring, vote: true });
    }

    #[test]
    #[should_panic = "no withdrawal precedes"]
    fn goodbye_needs_decision_on_poll() {
        let mut guard = Guard::default();
        guard.add_server(ServerIdentity::Unknown);
        let mut output = Output::default();
        output.add_permitted(guard.say_goodbye(0, 1).unwrap());
        output.append_to(&mut Vec::new());
    }
}
