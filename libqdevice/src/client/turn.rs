//! Context that the parts of a node share during one call.

use super::config::ClientConfig;
use super::event::Action;
use super::membership::Membership;
use super::notice::Notice;
use crate::base::{ConfiguredVotes, Millis, Quorate, Time, Vote};
use crate::wire::Message;

/// Facts about this node that its links, arbiters and voter read. Only the node changes them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Local {
    pub(super) config: ClientConfig,
    /// Votes in `config`.
    pub(super) votes: ConfiguredVotes,
    pub(super) membership: Membership,
    /// Random number of this process.
    pub(super) run: u64,
    /// `None` if this node takes no part in the agreement.
    pub(super) agreed: Option<Agreed>,
}

/// Part of the agreement that concerns every link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Agreed {
    /// Longest heartbeat interval of all nodes.
    pub(super) longest_heartbeat: Millis,
    /// Whether the nodes have agreed on the servers that count.
    pub(super) on_servers: bool,
    /// Whether all configured nodes take part in that agreement. A C node does not.
    pub(super) with_all_nodes: bool,
}

impl Local {
    /// Whether the algorithm lets this node keep its vote without a server.
    pub(super) fn keeps_vote(&self) -> bool {
        let (strategy, quorate) = (self.config.strategy, self.membership.quorate);
        let wait_for_all = self.membership.running.wait_for_all;
        strategy.vote_when_disconnected(quorate, wait_for_all) == Vote::NoChange
    }

    /// Whether this node must not cast the vote, because the absent nodes could be quorate without it.
    ///
    /// No server can prevent their quorum. They may have restarted, and then expect fewer votes than this node.
    pub(super) fn withholds_vote(&self) -> bool {
        let members = &self.membership.nodes;
        self.membership.ring.is_some()
            && self.votes.are_absent_quorate(|node| members.contains(node))
    }

    /// Whether the members need the vote of the device to be quorate.
    pub(super) fn needs_device(&self) -> bool {
        self.membership.needs_device(&self.votes)
    }

    /// Whether all configured nodes are members, and the partition is quorate without the device's vote.
    pub(super) fn is_quorate_without_device(&self) -> bool {
        let membership = &self.membership;
        let mut configured = self.config.nodes.ids();
        !membership.forming
            && membership.quorate == Quorate::Yes
            && !self.needs_device()
            && configured.all(|node| membership.nodes.contains(node))
    }
}

/// One call of the node: its time, and the resulting actions with the indexes of their servers.
pub(super) struct Turn<'a> {
    pub(super) now: Time,
    pub(super) local: &'a Local,
    /// Server that the next actions concern.
    pub(super) server: usize,
    pub(super) actions: &'a mut Actions,
}

pub(super) type Actions = Vec<(usize, Action)>;

impl<'a> Turn<'a> {
    pub(super) const fn new(now: Time, local: &'a Local, actions: &'a mut Actions) -> Self {
        Self {
            now,
            local,
            server: 0,
            actions,
        }
    }

    /// Returns the context for the link to this server.
    pub(super) const fn of(&mut self, server: usize) -> Turn<'_> {
        Turn {
            actions: self.actions,
            server,
            ..*self
        }
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push((self.server, action));
    }

    pub(super) fn send(&mut self, message: Message) {
        self.act(Action::Send(message));
    }

    pub(super) fn tell(&mut self, notice: Notice) {
        self.act(Action::Tell(notice));
    }
}
