//! Context that the parts of a node share during one call.

use super::event::Action;
use super::guard::{Grant, Guard};
use super::local::Local;
use super::notice::Notice;
use super::output::Output;
use super::timers::Timers;
use crate::base::Time;
use crate::wire::Message;

/// State that all parts of a node use.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Shared {
    pub(super) local: Local,
    pub(super) guard: Guard,
    pub(super) timers: Timers,
}

impl Shared {
    pub(super) const fn turn<'a>(&'a mut self, now: Time, output: &'a mut Output) -> Turn<'a> {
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
pub(super) struct Turn<'a> {
    pub(super) now: Time,
    pub(super) local: &'a Local,
    pub(super) guard: &'a mut Guard,
    pub(super) timers: &'a mut Timers,
    /// Server that the next actions concern.
    pub(super) server: usize,
    pub(super) output: &'a mut Output,
}

impl Turn<'_> {
    /// Returns the context for the link to this server.
    pub(super) const fn of(&mut self, server: usize) -> Turn<'_> {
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
    pub(super) fn grant(&self) -> &Grant {
        self.guard.grant(self.server)
    }

    /// Whether a server has granted the vote for the current ring.
    pub(super) fn is_backed_by(&self, server: usize) -> bool {
        self.guard.backs(server, self.local)
    }

    pub(super) fn act(&mut self, action: Action) {
        self.output.add(self.server, action);
    }

    pub(super) fn send(&mut self, message: Message) {
        self.act(Action::Send(message));
    }

    pub(super) fn tell(&mut self, notice: Notice) {
        self.act(Action::Tell(notice));
    }
}
