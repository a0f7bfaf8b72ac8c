//! Actions that only the guard may create.

use crate::client::event::Action;
use crate::wire::{LeaseUpdate, Message};

/// An action that the guard has allowed, with the index of its server.
#[must_use]
#[derive(Debug, PartialEq, Eq)]
pub struct Permit {
    server: usize,
    action: Action,
}

impl Permit {
    pub(super) const fn new(server: usize, action: Action) -> Self {
        Self { server, action }
    }

    /// Whether an action can give this node a vote or release a server. The node outputs such an action only from a permit.
    pub fn is_needed_for(action: &Action) -> bool {
        if let Action::Send(message) | Action::SendLast(message) = action {
            let is_goodbye = matches!(message, Message::SetOption(options) if options.lease == Some(LeaseUpdate::Goodbye));
            return is_goodbye || matches!(message, Message::VoteInfoReply(_));
        }
        matches!(
            action,
            Action::Cast { .. }
                | Action::Confirm(_)
                | Action::SendGoodbye(_)
                | Action::CancelWaitForAll
        )
    }

    pub const fn action(&self) -> &Action {
        &self.action
    }

    pub fn into_action(self) -> (usize, Action) {
        (self.server, self.action)
    }
}
