//! The messages between a node and a server. They keep their order, and wait until a step delivers them.

use libqdevice::base::{Millis, NodeList, Quorate, RingId, Vote};
use libqdevice::vote::guard::Farewell;
use std::collections::VecDeque;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum ToServer {
    Ring {
        ring: RingId,
        nodes: NodeList,
        ring_time: Millis,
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
