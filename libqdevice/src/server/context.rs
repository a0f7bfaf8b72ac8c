//! Context that the parts of the server share during one call.

use super::diagnostics::ServerHistory;
use super::{Action, Notice, PeerId, ServerConfig};
use crate::base::{Heuristics, Millis, Time, Vote};
use crate::vote::guard::Ballot;
use crate::wire::{HeuristicsReply, Message, NodeListKind, NodeListReply, VoteReply};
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

/// Message that carries a vote, without the fields that its [`Ballot`] has.
#[derive(Debug, Clone, Copy)]
pub(super) enum VoteMessage {
    NodeListReply {
        kind: NodeListKind,
        delay: Option<Millis>,
    },
    AskForVoteReply,
    HeuristicsChangeReply(Heuristics),
    VoteInfo {
        server_id: Option<u64>,
    },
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

    /// Sends a message without a vote. An ACK is discarded, because it needs
    /// [`send_vote`](Self::send_vote).
    pub(super) fn send(&mut self, peer: PeerId, message: Message) {
        if !has_ack(&message) {
            self.send_if_open(peer, message);
        }
    }

    /// Sends a vote that the guard has approved.
    pub(super) fn send_vote(&mut self, peer: PeerId, ballot: Ballot, kind: VoteMessage) {
        let seq = Some(ballot.seq());
        let vote = Some(ballot.vote());
        let ring = Some(ballot.ring());
        let message = match kind {
            VoteMessage::NodeListReply { kind, delay } => Message::NodeListReply(NodeListReply {
                seq,
                kind: Some(kind),
                ring,
                vote,
                delay,
            }),
            VoteMessage::AskForVoteReply => Message::AskForVoteReply(VoteReply {
                seq,
                vote,
                ring,
                server_id: None,
            }),
            VoteMessage::HeuristicsChangeReply(heuristics) => {
                Message::HeuristicsChangeReply(HeuristicsReply {
                    seq,
                    vote,
                    ring,
                    heuristics,
                })
            }
            VoteMessage::VoteInfo { server_id } => Message::VoteInfo(VoteReply {
                seq,
                vote,
                ring,
                server_id,
            }),
        };
        self.send_if_open(peer, message);
    }

    fn send_if_open(&mut self, peer: PeerId, message: Message) {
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

const fn has_ack(message: &Message) -> bool {
    matches!(
        message,
        Message::NodeListReply(NodeListReply {
            vote: Some(Vote::Ack),
            ..
        }) | Message::AskForVoteReply(VoteReply {
            vote: Some(Vote::Ack),
            ..
        }) | Message::HeuristicsChangeReply(HeuristicsReply {
            vote: Some(Vote::Ack),
            ..
        }) | Message::VoteInfo(VoteReply {
            vote: Some(Vote::Ack),
            ..
        })
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discards_ack_without_ballot() {
        let vote = Some(Vote::Ack);
        let reply = VoteReply {
            vote,
            ..VoteReply::default()
        };
        let config = ServerConfig::default();
        let mut history = ServerHistory::new(0);
        let mut actions = Vec::new();
        let mut turn = Turn::new(Time::default(), &config, &mut history, &mut actions);
        for message in [
            Message::VoteInfo(reply),
            Message::AskForVoteReply(reply),
            Message::NodeListReply(NodeListReply {
                vote,
                ..NodeListReply::default()
            }),
            Message::HeuristicsChangeReply(HeuristicsReply {
                vote,
                ..HeuristicsReply::default()
            }),
        ] {
            turn.send(PeerId(1), message);
        }
        assert_eq!(actions, []);
    }
}
