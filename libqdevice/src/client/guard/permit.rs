//! Actions that only the guard may create.

use crate::client::event::Action;
use crate::wire::{Message, NodeListKind};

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

    /// Whether an action affects safety, and may therefore only be performed with a permit.
    pub fn is_needed_for(action: &Action) -> bool {
        if let Action::Send(message) | Action::SendLast(message) = action {
            return is_relied_on(message);
        }
        matches!(
            action,
            Action::Cast { .. }
                | Action::Confirm(_)
                | Action::SendGoodbye(_)
                | Action::LeaveVote(_)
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

/// Whether the server's guard relies on `message`. This is true of membership reports, node lists,
/// and messages that change, renew or release a lease.
fn is_relied_on(message: &Message) -> bool {
    if let Message::SetOption(options) = message {
        options.lease.is_some() || options.heartbeat.is_some()
    } else if let Message::NodeList(list) = message {
        list.kind != Some(NodeListKind::Quorum)
    } else {
        matches!(message, Message::VoteInfoReply(_) | Message::EchoRequest(_))
    }
}
