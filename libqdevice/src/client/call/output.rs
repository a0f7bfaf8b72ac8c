//! The result of one call of the node.

use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::client::guard::{Permit, Settlement};

/// Actions for the driver, each with the index of its server.
pub(in crate::client) type Actions = Vec<(usize, Action)>;

/// The actions of one call. The driver gets them in the order of the fields.
#[derive(Debug, Default)]
pub(in crate::client) struct Output {
    /// First, because the vote must be withdrawn before any server can notice that.
    poll: Option<Permit>,
    steps: Actions,
    /// Number of steps that the guard knew when it decided on the poll.
    settled_steps: usize,
    confirmations: Vec<Permit>,
    /// Whether the daemon exits without a failure. `None` if it keeps running.
    exit: Option<bool>,
}

impl Output {
    /// Adds an action of the policy. Drops one that only the guard may create.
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

    /// Returns the vote of the poll. `None` if this call does not poll.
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
