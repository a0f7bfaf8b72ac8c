//! The messages between a node and a server. They keep their order, and wait until a step delivers
//! them.

use libqdevice::base::{Millis, NodeList, Quorate, RingId, Vote};
use libqdevice::client::Action;
use libqdevice::vote::guard::Farewell;
use libqdevice::wire::{LeaseUpdate, Message};
use std::collections::VecDeque;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum ToServer {
    Ring {
        ring: RingId,
        nodes: NodeList,
        ring_time: Option<Millis>,
        has_kept_vote: bool,
    },
    Quorum {
        quorate: Quorate,
        keeps_vote: bool,
    },
    Echo(u32),
    Heartbeat(u32, Millis),
    Confirmation(u32),
    Farewell(Farewell),
}

impl ToServer {
    /// Returns what a server reads in the message of a permit.
    pub(super) fn of(action: Action) -> Self {
        let (Action::Send(message)
        | Action::SendLast(message)
        | Action::SendGoodbye(message)
        | Action::Confirm(message)) = action
        else {
            panic!("{action:?} is no message");
        };
        let seq = message.seq().expect("every message has a number");
        if let Message::NodeList(list) = message {
            Self::Ring {
                ring: list.ring.expect("the guard reports only rings"),
                nodes: list.nodes,
                ring_time: list.ring_time,
                has_kept_vote: list.lease == Some(LeaseUpdate::Kept),
            }
        } else if let Message::SetOption(options) = message {
            match (options.heartbeat, options.lease) {
                (Some(heartbeat), _) => Self::Heartbeat(seq, heartbeat),
                (None, Some(LeaseUpdate::Goodbye)) => Self::Farewell(Farewell::Goodbye),
                (None, _) => Self::Farewell(Farewell::Ending),
            }
        } else if let Message::EchoRequest(_) = message {
            Self::Echo(seq)
        } else {
            Self::Confirmation(seq)
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum ToNode {
    Push(Vote, RingId, u32),
    Reply(Vote, RingId),
    Echo(u32),
    Heartbeat(u32),
}

/// The last connection between a node and a server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Link {
    /// Whether the node considers the connection open.
    pub(super) is_open: bool,
    pub(super) to_server: VecDeque<ToServer>,
    pub(super) to_node: VecDeque<ToNode>,
    /// Sequence number of the last change of the heartbeat.
    pub(super) seq: u32,
}

impl Link {
    pub(super) fn send_to_server(&mut self, message: ToServer) {
        if self.is_open {
            self.to_server.push_back(message);
        }
    }

    pub(super) fn send_to_node(&mut self, message: ToNode) {
        if self.is_open {
            self.to_node.push_back(message);
        }
    }

    pub(super) fn close(&mut self) {
        self.is_open = false;
        self.to_node.clear();
    }
}
