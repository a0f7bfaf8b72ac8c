//! Context that the parts of a node share during one call.

use crate::base::Time;
use crate::client::call::output::Output;
use crate::client::call::timers::Timers;
use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::client::guard::{Grant, Guard};
use crate::client::local::Local;
use crate::wire::Message;

/// State that all parts of a node use.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::client) struct Shared {
    pub(in crate::client) local: Local,
    pub(in crate::client) guard: Guard,
    pub(in crate::client) timers: Timers,
}

impl Shared {
    pub(in crate::client) const fn turn<'a>(
        &'a mut self,
        now: Time,
        output: &'a mut Output,
    ) -> Turn<'a> {
        Turn {
            now,
            local: &self.local,
            guard: &mut self.guard,
            timers: &mut self.timers,
            server: 0,
            output,
        }
    }
}

/// One call of the node.
pub(in crate::client) struct Turn<'a> {
    pub(in crate::client) now: Time,
    pub(in crate::client) local: &'a Local,
    pub(in crate::client) guard: &'a mut Guard,
    pub(in crate::client) timers: &'a mut Timers,
    /// Server that the next actions concern.
    pub(in crate::client) server: usize,
    pub(in crate::client) output: &'a mut Output,
}

impl Turn<'_> {
    /// Returns the context for the link to this server.
    pub(in crate::client) const fn of(&mut self, server: usize) -> Turn<'_> {
        Turn {
            now: self.now,
            local: self.local,
            guard: self.guard,
            timers: self.timers,
            server,
            output: self.output,
        }
    }

    /// Returns the grant of this turn's server.
    pub(in crate::client) fn grant(&self) -> &Grant {
        self.guard.grant(self.server)
    }

    /// Whether a server has granted the vote for the current ring.
    pub(in crate::client) fn is_backed_by(&self, server: usize) -> bool {
        self.guard.backs(server, self.local)
    }

    pub(in crate::client) fn act(&mut self, action: Action) {
        self.output.add(self.server, action);
    }

    pub(in crate::client) fn send(&mut self, message: Message) {
        self.act(Action::Send(message));
    }

    pub(in crate::client) fn tell(&mut self, notice: Notice) {
        self.act(Action::Tell(notice));
    }
}
