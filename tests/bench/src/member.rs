use crate::clock::Micros;
use anyhow::{Context as _, Result, bail};
use libqdevice::base::{AboutNode, Millis, NodeId, NodeList, Quorate, RingId, Vote};
use libqdevice::wire::{
    Deframer, Echo, Init, Message, MsgType, NodeListKind, NodeListReport, OptType, Options, Plain,
    PreInit,
};
use mio::net::TcpStream;
use std::io::{self, Read as _, Write as _};
use std::net::SocketAddr;

/// A node of a two-node cluster. Sends the messages of the C program.
pub(crate) struct Member {
    pub(crate) cluster: usize,
    /// Node id: 1 or 2.
    pub(crate) node: u32,
    /// Source address.
    pub(crate) from: SocketAddr,
    pub(crate) stream: Option<TcpStream>,
    /// Whether the connection is established.
    pub(crate) connected: bool,
    /// Time at which the last heartbeat was sent. `None` once the reply has arrived.
    pub(crate) heartbeat_sent: Option<Micros>,
    /// Whether the node has received an ACK on this connection.
    pub(crate) acked: bool,
    deframer: Deframer,
    unsent: Vec<u8>,
    seq: u32,
}

/// A received message to measure.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Received {
    /// Reply to the heartbeat sent at this time.
    Echo(Micros),
    /// ACK or NACK, and the sequence number of the ring that it is for.
    Vote(Vote, u64),
}

impl Member {
    pub(crate) fn new(cluster: usize, node: u32, from: SocketAddr) -> Self {
        Self {
            cluster,
            node,
            from,
            stream: None,
            connected: false,
            heartbeat_sent: None,
            acked: false,
            deframer: Deframer::new(LIMIT),
            unsent: Vec::new(),
            seq: 0,
        }
    }

    /// Starts a new connection. The first message is sent once it is established.
    pub(crate) fn begin(&mut self, stream: TcpStream) -> Result<()> {
        (self.stream, self.connected) = (Some(stream), false);
        (self.heartbeat_sent, self.acked) = (None, false);
        self.deframer = Deframer::new(LIMIT);
        let seq = self.next_seq();
        let preinit = PreInit::new(seq, name(self.cluster).as_str());
        self.unsent = Message::PreInit(preinit).encode(LIMIT)?;
        Ok(())
    }

    pub(crate) fn send_heartbeat(&mut self, now: Micros) -> Result<()> {
        self.heartbeat_sent = Some(now);
        let seq = self.next_seq();
        self.send(&[Message::EchoRequest(Echo::new(seq))])
    }

    /// Reports a membership.
    pub(crate) fn report(&mut self, ring: RingId, nodes: &[u32]) -> Result<()> {
        let seq = self.next_seq();
        self.send(&[membership(seq, ring, nodes)])
    }

    /// Sends queued data.
    pub(crate) fn flush(&mut self) -> Result<()> {
        self.send(&[])
    }

    fn send(&mut self, messages: &[Message]) -> Result<()> {
        for message in messages {
            self.unsent.extend(message.encode(LIMIT)?);
        }
        let Some(stream) = &mut self.stream else {
            return Ok(());
        };
        while !self.unsent.is_empty() {
            match stream.write(&self.unsent) {
                Ok(len) => {
                    self.connected = true;
                    self.unsent.drain(..len);
                }
                Err(error) if would_block(&error) => return Ok(()),
                Err(error) => return Err(error).context("send"),
            }
        }
        Ok(())
    }

    /// Reads all available data. Fails when the connection is closed.
    pub(crate) fn receive(
        &mut self,
        buffer: &mut [u8],
        received: &mut Vec<Received>,
    ) -> Result<()> {
        loop {
            let Some(stream) = &mut self.stream else {
                return Ok(());
            };
            let len = match stream.read(buffer) {
                Ok(0) => bail!("closed by the server"),
                Ok(len) => len,
                Err(error) if would_block(&error) => return Ok(()),
                Err(error) => return Err(error).context("receive"),
            };
            let mut unread = &buffer[..len];
            while let Some(frame) = self.deframer.next_frame(&mut unread) {
                let message =
                    frame.map_err(|fault| anyhow::anyhow!("invalid message: {fault:?}"))?;
                self.take(message, received)?;
            }
            if len < buffer.len() {
                return Ok(());
            }
        }
    }

    fn take(&mut self, message: Message, received: &mut Vec<Received>) -> Result<()> {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "all other messages are errors"
        )]
        match message {
            Message::PreInitReply(_) => {
                let seq = self.next_seq();
                self.send(&[init(seq, self.node)])
            }
            Message::InitReply(reply) => {
                if reply.error != Some(0) {
                    bail!("rejected by the server: {:?}", reply.error);
                }
                let ring = RingId::new(1, FIRST_RING);
                let seq = self.next_seq();
                let options = Message::SetOption(Options {
                    seq: Some(seq),
                    heartbeat: Some(HEARTBEAT),
                    ..Options::default()
                });
                let lists = [
                    options,
                    config(self.next_seq()),
                    membership(self.next_seq(), ring, &[1, 2]),
                    quorum(self.next_seq()),
                ];
                self.send(&lists)
            }
            Message::VoteInfo(info) => {
                self.note(info.vote, info.ring, received);
                self.send(&[Message::VoteInfoReply(Plain { seq: info.seq })])
            }
            Message::NodeListReply(reply) => {
                self.note(reply.vote, reply.ring, received);
                Ok(())
            }
            Message::EchoReply(_) => {
                received.extend(self.heartbeat_sent.take().map(Received::Echo));
                Ok(())
            }
            Message::SetOptionReply(_) => Ok(()),
            other => bail!("unexpected message: {other:?}"),
        }
    }

    fn note(&mut self, vote: Option<Vote>, ring: Option<RingId>, received: &mut Vec<Received>) {
        if let (Some(vote @ (Vote::Ack | Vote::Nack)), Some(ring)) = (vote, ring) {
            self.acked |= vote == Vote::Ack;
            received.push(Received::Vote(vote, ring.seq));
        }
    }

    const fn next_seq(&mut self) -> u32 {
        self.seq += 1;
        self.seq
    }
}

/// Returns the name of a cluster.
pub(crate) fn name(cluster: usize) -> String {
    format!("cluster-{cluster:05}")
}

/// Returns whether the error only means that the socket is not ready yet.
pub(crate) fn would_block(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::NotConnected
    )
}

pub(crate) fn init(seq: u32, node: u32) -> Message {
    Message::Init(Init {
        supported_messages: Some(MsgType::upstream().map(MsgType::number).collect()),
        supported_options: Some(OptType::upstream().map(OptType::number).collect()),
        heartbeat: Some(HEARTBEAT),
        ..Init::ffsplit(seq, NodeId(node), RingId::new(1, FIRST_RING))
    })
}

fn config(seq: u32) -> Message {
    Message::NodeList(NodeListReport {
        about: AboutNode::of_version(1),
        ..NodeListReport::new(seq, NodeListKind::InitialConfig, NodeList::of_ids([1, 2]))
    })
}

fn membership(seq: u32, ring: RingId, nodes: &[u32]) -> Message {
    let nodes = NodeList::of_ids(nodes.iter().copied());
    Message::NodeList(NodeListReport::membership(seq, ring, nodes))
}

fn quorum(seq: u32) -> Message {
    Message::NodeList(NodeListReport {
        quorate: Some(Quorate::Yes),
        ..NodeListReport::new(seq, NodeListKind::Quorum, NodeList::of_ids([1, 2]))
    })
}

/// Announced heartbeat interval: the C program's default.
const HEARTBEAT: Millis = Millis(8000);

/// Sequence number of the ring that the nodes report when they connect.
pub(crate) const FIRST_RING: u64 = 4;

const LIMIT: usize = 32_768;
