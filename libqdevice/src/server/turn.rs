//! Context that the parts of the server share during one call.

use super::diagnostics::ServerHistory;
use super::{Action, Notice, PeerId, ServerConfig};
use crate::base::Time;
use crate::wire::Message;
use std::collections::BTreeSet;

/// One call of the server: its time, and the resulting actions.
pub(super) struct Turn<'a> {
    pub(super) now: Time,
    pub(super) config: &'a ServerConfig,
    pub(super) history: &'a mut ServerHistory,
    actions: &'a mut Vec<Action>,
    /// Connections that this call has closed.
    closed: BTreeSet<PeerId>,
}

impl<'a> Turn<'a> {
    pub(super) const fn new(
        now: Time,
        config: &'a ServerConfig,
        history: &'a mut ServerHistory,
        actions: &'a mut Vec<Action>,
    ) -> Self {
        history.now = now;
        Self {
            now,
            config,
            history,
            actions,
            closed: BTreeSet::new(),
        }
    }

    /// Sends a message, unless this call has closed the connection.
    pub(super) fn send(&mut self, peer: PeerId, message: Message) {
        if !self.closed.contains(&peer) {
            self.actions.push(Action::Send { peer, message });
        }
    }

    pub(super) fn start_tls(&mut self, peer: PeerId) {
        self.actions.push(Action::StartTls { peer });
    }

    pub(super) fn close(&mut self, peer: PeerId) {
        self.closed.insert(peer);
        self.actions.push(Action::Close { peer });
    }

    pub(super) fn tell(&mut self, notice: Notice) {
        self.actions.push(Action::Tell(notice));
    }
}
