//! TCP connection between a node and the server. It may be slow, stall or break, but it keeps
//! messages in order.

use libqdevice::base::NodeId;
use libqdevice::server::PeerId;
use libqdevice::wire::Message;
use std::collections::VecDeque;

/// Direction of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    /// From the node to the server.
    Up,
    /// From the server to the node.
    Down,
}

/// One of the addresses of a server's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Address {
    #[default]
    First,
    Second,
}

impl Address {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }
}

/// A message in transit, or the end of the connection.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "most items are messages")]
pub(crate) enum Item {
    Message(Message),
    /// The sender has completed its part of the TLS handshake.
    Tls,
    /// The sender closed the connection, or its kernel sent a reset.
    End,
}

/// One direction of a connection.
#[derive(Debug, Default)]
pub(crate) struct Pipe {
    /// Items with their times of arrival, in ascending order.
    pub(crate) queue: VecDeque<(u64, Item)>,
    last: u64,
    /// Time at which the last message was sent.
    sent: u64,
    /// Time since which arrived items cannot be delivered. `None` if the path is open.
    pub(crate) stalled: Option<u64>,
}

/// TCP connection between a node and a server.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts about a connection"
)]
pub(crate) struct Link {
    pub(crate) node: usize,
    /// Index of the connection on the node.
    pub(crate) slot: usize,
    /// Number of the server.
    pub(crate) server: usize,
    pub(crate) address: Address,
    pub(crate) peer: PeerId,
    pub(crate) up: Pipe,
    pub(crate) down: Pipe,
    /// Whether the node's end is open.
    pub(crate) client_open: bool,
    /// Whether the server's end is open.
    pub(crate) server_open: bool,
    /// Whether the connection is broken without a notification, because a firewall has forgotten
    /// it.
    pub(crate) vanished: bool,
    /// Whether the node has completed a TLS handshake.
    pub(crate) has_tls: bool,
    /// Whether the server has last heard on this connection that the node is quorate.
    pub(crate) has_reported_quorum: bool,
    /// Members of the last ring that the server has heard of on this connection.
    pub(crate) reported_members: Vec<NodeId>,
    /// Whether the server has sent an ACK, so that the messages of the node renew a lease.
    pub(crate) has_ack: bool,
    /// Time at which the server has read the last message.
    pub(crate) heard_at: u64,
}

impl Pipe {
    /// Sends an item. Returns its time of arrival.
    ///
    /// Messages that are sent together arrive together, because they are in one packet.
    pub(crate) fn push(&mut self, item: Item, now: u64, latency: u64) -> u64 {
        let is_message = matches!(item, Item::Message(_));
        if !is_message || self.sent != now {
            self.last = self.last.max(now + latency);
        }
        if is_message {
            self.sent = now;
        }
        self.queue.push_back((self.last, item));
        self.last
    }

    /// Delays all later items until this moment.
    pub(crate) fn delay_until(&mut self, until: u64) {
        self.last = self.last.max(until);
    }

    /// Returns the next item that has arrived, if any.
    pub(crate) fn arrived(&mut self, now: u64) -> Option<Item> {
        let (at, _) = self.queue.front()?;
        if *at > now {
            return None;
        }
        self.queue.pop_front().map(|(_, item)| item)
    }
}

impl Link {
    pub(crate) fn new(
        node: usize,
        slot: usize,
        server: usize,
        address: Address,
        peer: PeerId,
    ) -> Self {
        Self {
            node,
            slot,
            server,
            address,
            peer,
            up: Pipe::default(),
            down: Pipe::default(),
            client_open: true,
            server_open: true,
            vanished: false,
            has_tls: false,
            has_reported_quorum: false,
            reported_members: Vec::new(),
            has_ack: false,
            heard_at: 0,
        }
    }

    pub(crate) const fn pipe(&mut self, direction: Direction) -> &mut Pipe {
        match direction {
            Direction::Up => &mut self.up,
            Direction::Down => &mut self.down,
        }
    }

    /// Returns whether the node gets no replies.
    pub(crate) const fn is_silent(&self) -> bool {
        self.vanished || self.up.stalled.is_some() || self.down.stalled.is_some()
    }

    /// Returns whether both ends are closed and nothing is in transit.
    pub(crate) fn is_finished(&self) -> bool {
        !self.client_open
            && !self.server_open
            && self.up.queue.is_empty()
            && self.down.queue.is_empty()
    }
}
