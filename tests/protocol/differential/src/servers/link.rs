use super::daemon::TIMEOUT;
use crate::trace::Frame;
use crate::trace::numbers::{msg, opt};
use rustix::net::sockopt;
use std::collections::VecDeque;
use std::fmt;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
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
    stream: TcpStream,
    /// Local port. The server's status output identifies the connection by it.
    pub(super) port: u16,
    /// Received bytes that are not decoded yet.
    buffer: Vec<u8>,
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
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(Self {
            port: stream.local_addr()?.port(),
            stream,
            buffer: Vec::new(),
            ended: false,
            unconfirmed: VecDeque::new(),
        })
    }

    /// Sends bytes. Ignores errors: the next read reports a closed connection.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Sends the echo request that ends a step.
    pub(super) fn write_echo(&mut self, token: u32) {
        let mut echo = [0, 8, 0, 0, 0, 8, 0, 0, 0, 4, 0, 0, 0, 0];
        echo[10..].copy_from_slice(&token.to_be_bytes());
        self.write(&echo);
    }

    /// Closes the sending side.
    pub(super) fn finish(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Write);
    }

    /// Resets the connection.
    pub(super) fn reset(&mut self) {
        let _ = sockopt::set_socket_linger(&self.stream, Some(Duration::ZERO));
        self.ended = true;
    }

    /// Reads until the reply to this echo arrives or the connection closes.
    pub(super) fn read_until(&mut self, token: u32) -> Result<Vec<Event>, Timeout> {
        let mut events = Vec::new();
        loop {
            while let Some(one) = self.next_message(token) {
                let last = matches!(one, Event::EchoReply(_));
                events.push(one);
                if last {
                    return Ok(events);
                }
            }
            if self.ended {
                events.push(Event::Disconnected);
                return Ok(events);
            }
            if !events.is_empty() {
                // The C server uses Nagle's algorithm: it delays a small message until the last one
                // is acknowledged. The kernel resets quickack, so it is set after every message.
                let _ = sockopt::set_tcp_quickack(&self.stream, true);
            }
            self.fill()?;
        }
    }

    fn fill(&mut self) -> Result<(), Timeout> {
        let mut chunk = [0; 4096];
        match self.stream.read(&mut chunk) {
            Ok(0) => self.ended = true,
            Ok(len) => self.buffer.extend(&chunk[..len]),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) => {
                return Err(Timeout);
            }
            // Other errors mean that the server reset the connection.
            Err(_) => self.ended = true,
        }
        Ok(())
    }

    /// Removes the first complete message from the buffer.
    fn next_message(&mut self, token: u32) -> Option<Event> {
        let (head, rest) = self.buffer.split_at_checked(6)?;
        let kind = u16::from_be_bytes([head[0], head[1]]);
        let len = u32::from_be_bytes([head[2], head[3], head[4], head[5]]) as usize;
        let body = rest.get(..len)?.to_vec();
        self.buffer.drain(..6 + len);
        if kind == msg::VOTE_INFO {
            self.unconfirmed
                .extend(Frame::decode(kind, &body).number(opt::SEQ));
        }
        let mut own = [0, 0, 0, 4, 0, 0, 0, 0];
        own[4..].copy_from_slice(&token.to_be_bytes());
        if kind == msg::ECHO_REPLY && body == own {
            return Some(Event::EchoReply(0));
        }
        match body.strip_prefix(&own) {
            Some([0, 6, 0, 2, high, low]) if kind == msg::SERVER_ERROR => {
                Some(Event::EchoReply(u16::from_be_bytes([*high, *low])))
            }
            _ => Some(Event::Message { kind, body }),
        }
    }
}
