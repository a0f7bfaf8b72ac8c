//! Queue for NACK confirmations and announcements, which must not be sent until the vote has been withdrawn.

use super::permit::Permit;
use crate::client::event::Action;
use crate::wire::Message;

/// Messages that are waiting for a poll or a quorum notification, each paired with the index of its server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outbox {
    held: Vec<(usize, Message)>,
    /// Messages handed to the daemon after the last event. They are kept because the daemon discards them if the poll fails.
    let_go: Vec<(usize, Message)>,
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Returns the servers for which a NACK confirmation is queued.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = usize> {
        self.held
            .iter()
            .filter(|(_, message)| is_confirmation(message))
            .map(|(server, _)| *server)
    }

    /// Queues a message, replacing any queued message of the same type for the same server.
    pub(super) fn hold(&mut self, server: usize, message: Message) {
        self.held
            .retain(|(to, held)| *to != server || held.msg_type() != message.msg_type());
        self.held.push((server, message));
    }

    /// Puts the last event's messages back in the queue after its poll has failed.
    pub(super) fn hold_again(&mut self) {
        self.held.append(&mut self.let_go);
    }

    pub(super) fn forget(&mut self, server: usize) {
        self.held.retain(|(to, _)| *to != server);
        self.let_go.retain(|(to, _)| *to != server);
    }

    pub(super) fn forget_confirmation(&mut self, server: usize) {
        self.held
            .retain(|(to, message)| *to != server || !is_confirmation(message));
    }

    /// Removes and returns the queued messages for which `may_send` returns true.
    pub(super) fn let_go(
        &mut self,
        mut may_go: impl FnMut(usize, &Message) -> bool,
    ) -> Vec<Permit> {
        (self.let_go, self.held) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(server, message)| may_go(*server, message));
        self.let_go
            .iter()
            .map(|(server, message)| Permit::new(*server, Action::Confirm(message.clone())))
            .collect()
    }
}

pub(super) const fn is_confirmation(message: &Message) -> bool {
    matches!(message, Message::VoteInfoReply(_))
}
