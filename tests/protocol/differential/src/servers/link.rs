use super::daemon::TIMEOUT;
use crate::trace::Frame;
use crate::trace::numbers::{msg, opt};
use bed::wire::{Arrival, Client, HEADER};
use rustix::net::sockopt;
use std::collections::VecDeque;
use std::fmt;
use std::io::Write as _;
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

/// Event on a connection to a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Message from the server.
    Message {
        /// Message type.
        kind: u16,
        /// Bytes after the header.
        body: Vec<u8>,
    },
    /// Reply to the echo request at the end of a step. The value is 0 or an error code.
    EchoReply(u16),
    /// The server closed the connection.
    Disconnected,
}

impl Event {
    /// Returns the decoded message. `None` for other events.
    #[must_use]
    pub fn frame(&self) -> Option<Frame> {
        match self {
            Self::Message { kind, body } => Some(Frame::decode(*kind, body)),
            Self::EchoReply(_) | Self::Disconnected => None,
        }
    }

    /// Returns the message type. `None` for other events.
    #[must_use]
    pub const fn kind(&self) -> Option<u16> {
        match self {
            Self::Message { kind, .. } => Some(*kind),
            Self::EchoReply(_) | Self::Disconnected => None,
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message { kind, body } => Frame::decode(*kind, body).fmt(f),
            Self::EchoReply(0) => f.write_str("(echo reply)"),
            Self::EchoReply(code) => write!(f, "(echo error {code})"),
            Self::Disconnected => f.write_str("(connection closed)"),
        }
    }
}

/// Connection to a server.
#[derive(Debug)]
pub(super) struct Connection {
    client: Client,
    /// Local port. The server's status output identifies the connection by it.
    pub(super) port: u16,
    /// Whether the connection is closed.
    pub(super) ended: bool,
    /// Sequence numbers of unconfirmed votes, oldest first.
    pub(super) unconfirmed: VecDeque<u32>,
}

/// Timeout of a reply.
#[derive(Debug)]
pub(super) struct Timeout;

impl Connection {
    pub(super) fn connect(address: SocketAddr) -> std::io::Result<Self> {
        let client = Client::open(address, TIMEOUT)?;
        Ok(Self {
            port: client.stream.local_addr()?.port(),
            client,
            ended: false,
            unconfirmed: VecDeque::new(),
        })
    }

    /// Sends bytes. Ignores errors: the next read reports a closed connection.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        let _ = self.client.stream.write_all(bytes);
    }

    /// Sends the echo request that ends a step.
    pub(super) fn write_echo(&mut self, token: u32) {
        let mut echo = [0, 8, 0, 0, 0, 8, 0, 0, 0, 4, 0, 0, 0, 0];
        echo[10..].copy_from_slice(&token.to_be_bytes());
        self.write(&echo);
    }

    /// Closes the sending side.
    pub(super) fn finish(&mut self) {
        let _ = self.client.stream.shutdown(Shutdown::Write);
    }

    /// Resets the connection.
    pub(super) fn reset(&mut self) {
        let _ = sockopt::set_socket_linger(&self.client.stream, Some(Duration::ZERO));
        self.ended = true;
    }

    /// Reads until the reply to this echo arrives or the connection closes.
    pub(super) fn read_until(&mut self, token: u32) -> Result<Vec<Event>, Timeout> {
        let mut events = Vec::new();
        loop {
            // A connection that has ended only has the messages that were read before.
            let timeout = if self.ended { Duration::ZERO } else { TIMEOUT };
            match self.client.arrival_within(timeout) {
                Ok(Arrival::Frame(bytes)) => events.push(self.decode(&bytes, token)),
                Ok(Arrival::Nothing) if !self.ended => return Err(Timeout),
                // An error means that the server reset the connection, or has sent garbage.
                Ok(Arrival::Nothing | Arrival::End) | Err(_) => {
                    self.ended = true;
                    events.push(Event::Disconnected);
                    return Ok(events);
                }
            }
            if matches!(events.last(), Some(Event::EchoReply(_))) {
                return Ok(events);
            }
            // The C server uses Nagle's algorithm: it delays a small message until the last one is
            // acknowledged. The kernel resets quickack, so it is set after every message.
            let _ = sockopt::set_tcp_quickack(&self.client.stream, true);
        }
    }

    fn decode(&mut self, bytes: &[u8], token: u32) -> Event {
        let kind = u16::from_be_bytes([bytes[0], bytes[1]]);
        let body = bytes[HEADER..].to_vec();
        if kind == msg::VOTE_INFO {
            self.unconfirmed
                .extend(Frame::decode(kind, &body).number(opt::SEQ));
        }
        let mut own = [0, 0, 0, 4, 0, 0, 0, 0];
        own[4..].copy_from_slice(&token.to_be_bytes());
        if kind == msg::ECHO_REPLY && body == own {
            return Event::EchoReply(0);
        }
        match body.strip_prefix(&own) {
            Some([0, 6, 0, 2, high, low]) if kind == msg::SERVER_ERROR => {
                Event::EchoReply(u16::from_be_bytes([*high, *low]))
            }
            _ => Event::Message { kind, body },
        }
    }
}
