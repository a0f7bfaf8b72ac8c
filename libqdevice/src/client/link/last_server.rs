//! Which server has last arbitrated the cluster under the name of a link.
//!
//! Nodes without an agreement tell a new server of it. That server then gives no vote until all
//! nodes have left the last one.

use crate::base::{ServerIdentity, Vote};
use crate::client::call::context::Turn;
use crate::client::event::Action;
use crate::client::local::Local;
use crate::wire::LeaseUpdate;

/// Id of the server that has sent the last vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct LastServer(ServerIdentity);

impl LastServer {
    pub(super) const fn new(id: ServerIdentity) -> Self {
        Self(id)
    }

    /// Returns whether the connected server, which has this id, is the last one. `None` if one of
    /// them has no id, or if that does not matter, because the nodes have agreed on their servers.
    pub(super) fn compare(&self, connected: ServerIdentity, local: &Local) -> Option<LeaseUpdate> {
        let (ServerIdentity::Known(_), ServerIdentity::Known(_)) = (self.0, connected) else {
            return None;
        };
        if local.has_agreed_servers() {
            None
        } else if self.0.may_be(connected) {
            Some(LeaseUpdate::SameServer)
        } else {
            Some(LeaseUpdate::OtherServer)
        }
    }

    /// Remembers the server that has sent a vote. It puts its id into the vote once it arbitrates
    /// the cluster.
    ///
    /// A node that waits after `join` has not used the server. Its word would end that server's
    /// wait for the other nodes.
    pub(super) fn on_vote(
        &mut self,
        vote: Vote,
        in_vote: Option<u64>,
        connected: ServerIdentity,
        turn: &mut Turn<'_>,
    ) {
        let is_anonymous = connected == ServerIdentity::Anonymous
            && vote == Vote::Ack
            && turn.local.agreed.is_some();
        let id = match in_vote {
            Some(id) => ServerIdentity::Known(id),
            None if is_anonymous => ServerIdentity::Anonymous,
            None => return,
        };
        if self.0 != id && !turn.local.is_joining {
            self.remember(id, turn);
        }
    }

    /// Takes over what another name of the same server has remembered. It is stored too, so that
    /// the next daemon knows it.
    pub(super) fn succeed(&mut self, old: &Self, turn: &mut Turn<'_>) {
        if self != old {
            self.remember(old.0, turn);
        }
    }

    pub(super) fn remember(&mut self, id: ServerIdentity, turn: &mut Turn<'_>) {
        self.0 = id;
        match id {
            ServerIdentity::Known(id) => turn.act(Action::RememberServer(id)),
            ServerIdentity::Anonymous => turn.act(Action::RememberServer(STORED_ANONYMOUS)),
            ServerIdentity::Unknown => {}
        }
    }
}

/// Converts [`StartFacts::last_server`](crate::client::StartFacts::last_server).
pub(in crate::client) const fn last_server_identity(stored: Option<u64>) -> ServerIdentity {
    match stored {
        None => ServerIdentity::Unknown,
        Some(STORED_ANONYMOUS) => ServerIdentity::Anonymous,
        Some(id) => ServerIdentity::Known(id),
    }
}

/// Number that the daemon stores for a server without an id, such as a C server.
const STORED_ANONYMOUS: u64 = u64::MAX;
