//! Queue for NACK confirmations and announcements, which must not be sent until the vote has been
//! withdrawn.

use super::permit::Permit;
use crate::client::event::Action;
use crate::wire::Message;

/// Messages that are waiting for a poll or a quorum notification, each paired with the index of its
/// server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outbox {
    held: Vec<(usize, Message)>,
    /// Copies of the messages passed to the daemon after the last event. If the poll fails, the
    /// daemon discards the messages without sending them, and these copies are queued again.
    in_flight: Vec<(usize, Message)>,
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

    /// Queues the messages from the last event again, because the poll failed and they were not
    /// sent.
    pub(super) fn requeue(&mut self) {
        self.held.append(&mut self.in_flight);
    }

    pub(super) fn forget(&mut self, server: usize) {
        self.held.retain(|(to, _)| *to != server);
        self.in_flight.retain(|(to, _)| *to != server);
    }

    pub(super) fn forget_confirmation(&mut self, server: usize) {
        self.held
            .retain(|(to, message)| *to != server || !is_confirmation(message));
    }

    /// Removes and returns the queued messages for which `may_send` returns true.
    pub(super) fn take_ready(
        &mut self,
        mut may_send: impl FnMut(usize, &Message) -> bool,
    ) -> Vec<Permit> {
        (self.in_flight, self.held) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(server, message)| may_send(*server, message));
        self.in_flight
            .iter()
            .map(|(server, message)| Permit::new(*server, Action::Confirm(message.clone())))
            .collect()
    }
}

pub(super) const fn is_confirmation(message: &Message) -> bool {
    matches!(message, Message::VoteInfoReply(_))
}
