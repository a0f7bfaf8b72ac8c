//! Which server has last arbitrated the cluster under the name of a link.

use super::session::Session;
use crate::base::{Time, Vote};
use crate::client::event::Action;
use crate::client::turn::{Local, Turn};
use crate::wire::LeaseUpdate;

/// The server that has sent the last vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct LastServer {
    /// See [`StartFacts::last_server`](crate::client::StartFacts::last_server).
    id: Option<u64>,
    /// When to treat the server with this id as the last one, because an administrator has asked for a take-over.
    take_over: Option<(Time, u64)>,
}

impl LastServer {
    pub(super) const fn new(id: Option<u64>) -> Self {
        Self {
            id,
            take_over: None,
        }
    }

    /// Returns the id of the server, if it has one.
    pub(super) fn id(&self) -> Option<u64> {
        self.id.filter(|id| *id != SERVER_WITHOUT_ID)
    }

    /// Returns whether the server of a session is the last one. `None` if that is unknown or does not matter, because the
    /// nodes have agreed on their servers.
    pub(super) fn compare(&self, session: &Session, local: &Local) -> Option<LeaseUpdate> {
        if local.has_agreed_servers() {
            return None;
        }
        Some(if self.id()? == session.server().id? {
            LeaseUpdate::SameServer
        } else {
            LeaseUpdate::OtherServer
        })
    }

    /// Remembers the server of a session that has sent a vote, with or without an `id`.
    pub(super) fn on_vote(
        &mut self,
        vote: Vote,
        id: Option<u64>,
        session: &Session,
        turn: &mut Turn<'_>,
    ) {
        let is_unnamed =
            session.server().id.is_none() && vote == Vote::Ack && turn.local.agreed.is_some();
        let id = match id {
            Some(id) => id,
            None if is_unnamed => SERVER_WITHOUT_ID,
            None => return,
        };
        if self.id != Some(id) {
            self.remember(id, turn);
        }
    }

    /// Plans to treat the server with this id as the last one, once the votes of the other one have ended.
    pub(super) fn start_take_over(&mut self, id: u64, turn: &Turn<'_>) {
        self.take_over
            .get_or_insert((turn.now.after(turn.local.longest_vote()), id));
    }

    pub(super) const fn abandon_take_over(&mut self) {
        self.take_over = None;
    }

    pub(super) fn take_over_at(&self) -> Option<Time> {
        self.take_over.map(|(at, _)| at)
    }

    /// Completes a take-over if it is due. Returns whether it was.
    pub(super) fn finish_take_over(&mut self, turn: &mut Turn<'_>) -> bool {
        let Some((_, id)) = self.take_over.take_if(|(at, _)| *at <= turn.now) else {
            return false;
        };
        self.remember(id, turn);
        true
    }

    fn remember(&mut self, id: u64, turn: &mut Turn<'_>) {
        self.id = Some(id);
        turn.act(Action::RememberServer(id));
    }
}

/// Stands for a server without an id, such as a C server.
const SERVER_WITHOUT_ID: u64 = u64::MAX;
