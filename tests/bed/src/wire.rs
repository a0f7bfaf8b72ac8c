//! A client that can send anything to an arbiter, ours or the C version.
//!
//! The methods for bytes return errors, for tests that report them. Those for messages panic.

#![expect(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a test fails by panicking"
)]

use crate::clock::Moment;
use libqdevice::base::{Millis, NodeId, NodeList, RingId};
use libqdevice::wire::{Deframer, Echo, Init, Message, NodeListKind, NodeListReport, PreInit};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Size of a message's type and length.
pub const HEADER: usize = 6;

/// Size of the longest message that the client accepts.
const LIMIT: usize = 70_000;

/// Time for which [`Client::connect`] lets the client wait for each message.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Result of waiting for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Arrival {
    /// Complete message, header included.
    Frame(Vec<u8>),
    /// The server closed the connection.
    End,
    /// Timed out without a complete message.
    Nothing,
}

/// Connection to the server under test.
#[derive(Debug)]
pub struct Client<S = TcpStream> {
    /// The connection, for bytes that are not a message.
    pub stream: S,
    unread: Vec<u8>,
}

impl Client {
    /// Connects to a server that must accept the connection.
    #[must_use]
    pub fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self::over(stream)
    }

    /// Connects with a time limit for this and for each write. Writes are not merged.
    pub fn open(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self::over(stream))
    }

    /// Waits for a message or the end of the connection, for at most `timeout` in total.
    pub fn arrival_within(&mut self, timeout: Duration) -> io::Result<Arrival> {
        let end = Moment::now() + timeout;
        self.arrival(|stream| match end.left() {
            Duration::ZERO => Err(ErrorKind::TimedOut.into()),
            left => stream.set_read_timeout(Some(left)),
        })
    }
}

impl<S: Read + Write> Client<S> {
    /// Creates a client on a connection that exists, such as one with TLS.
    pub fn over(stream: S) -> Self {
        let unread = Vec::new();
        Self { stream, unread }
    }

    fn arrival(&mut self, before_read: impl Fn(&S) -> io::Result<()>) -> io::Result<Arrival> {
        const TIMED_OUT: [ErrorKind; 2] = [ErrorKind::WouldBlock, ErrorKind::TimedOut];
        let mut piece = [0; 4096];
        loop {
            if let Some(frame) = self.whole_frame()? {
                return Ok(Arrival::Frame(frame));
            }
            match before_read(&self.stream).and_then(|()| self.stream.read(&mut piece)) {
                Ok(0) => return Ok(Arrival::End),
                Ok(count) => self.unread.extend_from_slice(&piece[..count]),
                // Closing a socket with unread bytes resets the connection.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {
                    return Ok(Arrival::End);
                }
                Err(error) if TIMED_OUT.contains(&error.kind()) => return Ok(Arrival::Nothing),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Finds the end of a message without our `Deframer`, which the servers under test use.
    fn whole_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(&[_, _, length @ ..]) = self.unread.first_chunk::<HEADER>() else {
            return Ok(None);
        };
        let length = HEADER + usize::try_from(u32::from_be_bytes(length)).unwrap_or(LIMIT);
        if length > LIMIT {
            let text = format!("message of {length} bytes is too long");
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
        if self.unread.len() < length {
            return Ok(None);
        }
        Ok(Some(self.unread.drain(..length).collect()))
    }

    /// Sends a message.
    pub fn send(&mut self, message: &Message) {
        let bytes = message.encode(1 << 20).unwrap();
        self.stream.write_all(&bytes).unwrap();
    }

    /// Returns the next message, or `None` if the server has closed the connection.
    pub fn receive(&mut self) -> Option<Message> {
        match self.arrival(|_| Ok(())).unwrap() {
            Arrival::Frame(bytes) => {
                let message = Deframer::new(LIMIT).next_frame(&mut &bytes[..]);
                Some(message.unwrap().unwrap())
            }
            Arrival::End => None,
            Arrival::Nothing => panic!("no message from the server"),
        }
    }

    /// Sends a message and returns the next one, as [`receive`](Self::receive) does.
    pub fn ask(&mut self, message: &Message) -> Option<Message> {
        self.send(message);
        self.receive()
    }

    /// Whether the server replies, even with an error.
    pub fn is_served(&mut self) -> bool {
        self.ask(&Message::EchoRequest(Echo::new(4711))).is_some()
    }

    /// Sends PREINIT and INIT, and expects to be admitted.
    #[must_use]
    pub fn admitted(mut self, cluster: &str, node: u32, heartbeat: u32) -> Self {
        self.ask(&Message::PreInit(PreInit::new(1, cluster)))
            .unwrap();
        let init = Init {
            heartbeat: Some(Millis(heartbeat)),
            ..Init::ffsplit(2, NodeId(node), RingId::new(1, 4))
        };
        match self.ask(&Message::Init(init)) {
            Some(Message::InitReply(reply)) => assert_eq!(reply.error, Some(0)),
            other => panic!("{other:?}"),
        }
        self
    }

    /// Reports a node list. Returns all messages up to the reply.
    pub fn report(&mut self, kind: NodeListKind, nodes: &[u32]) -> Vec<Message> {
        let ring = (kind == NodeListKind::Membership).then(|| RingId::new(1, 8));
        let nodes = NodeList::of_ids(nodes.iter().copied());
        let report = NodeListReport {
            ring,
            ..NodeListReport::new(3, kind, nodes)
        };
        self.send(&Message::NodeList(report));
        let mut messages = Vec::new();
        while !matches!(messages.last(), Some(Message::NodeListReply(_))) {
            messages.push(self.receive().expect("a reply to the node list"));
        }
        messages
    }
}
