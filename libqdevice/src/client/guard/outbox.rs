//! Messages that rely on a withdrawn vote: confirmations of a NACK, and announcements.

use super::permit::Permit;
use crate::client::event::Action;
use crate::wire::Message;

/// The messages that wait for a poll or for its count, each with its server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Outbox {
    held: Vec<(usize, Message)>,
    /// Messages that the last call has let go. The driver skips them if the poll fails.
    let_go: Vec<(usize, Message)>,
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Returns the servers whose confirmations are held.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = usize> {
        self.held
            .iter()
            .filter(|(_, message)| is_confirmation(message))
            .map(|(server, _)| *server)
    }

    /// Holds a message in place of an earlier one of its kind.
    pub(super) fn hold(&mut self, server: usize, message: Message) {
        self.held
            .retain(|(to, held)| *to != server || held.msg_type() != message.msg_type());
        self.held.push((server, message));
    }

    /// Holds the messages of the last call again, because its poll has failed.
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

    /// Lets go of each message for which `may_go` returns true.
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
