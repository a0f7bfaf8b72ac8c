//! Server that does hardly any work: it answers every message at once and gives every node the
//! vote.
//!
//! No server that speaks the protocol can cost much less.

use anyhow::{Result, bail};
use clap::Parser;
use libqdevice::base::{TlsSupport, Vote};
use libqdevice::wire::{Deframer, InitReply, Message, NodeListKind, NodeListReply, PreInitReply};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixDatagram;

/// The options with which the benchmark starts `corosync-qnetd`
#[derive(Debug, Parser)]
struct Arguments {
    /// Address to listen on
    #[arg(short = 'l')]
    address: Ipv4Addr,
    /// Port to listen on
    #[arg(short)]
    port: u16,
    /// Ignored
    #[arg(short = 'f')]
    _foreground: bool,
    /// Ignored
    #[arg(short = 's')]
    _tls: Option<String>,
    /// Ignored
    #[arg(short = 'S')]
    _settings: Option<String>,
}

fn main() -> Result<()> {
    let Arguments { address, port, .. } = Arguments::parse();
    let address = SocketAddr::from((address, port));
    let mut listener = TcpListener::bind(address)?;
    // Lengthens the queue of waiting connections.
    rustix::net::listen(&listener, 4096)?;
    let mut poll = Poll::new()?;
    let registry = poll.registry().try_clone()?;
    registry.register(&mut listener, LISTENER, Interest::READABLE)?;
    if let Some(manager) = std::env::var_os("NOTIFY_SOCKET") {
        UnixDatagram::unbound()?.send_to(b"READY=1", manager)?;
    }
    let mut events = Events::with_capacity(1024);
    let mut clients: Vec<Option<Client>> = Vec::new();
    let mut buffer = vec![0; LIMIT];
    loop {
        poll.poll(&mut events, None)?;
        for event in &events {
            if event.token() == LISTENER {
                while let Ok((mut stream, _)) = listener.accept() {
                    registry.register(&mut stream, Token(clients.len()), Interest::READABLE)?;
                    let deframer = Deframer::new(LIMIT);
                    clients.push(Some(Client { stream, deframer }));
                }
            } else if let Some(client) = clients.get_mut(event.token().0) {
                client.take_if(|client| client.serve(&mut buffer).is_err());
            }
        }
    }
}

struct Client {
    stream: TcpStream,
    deframer: Deframer,
}

impl Client {
    /// Answers all messages that have arrived. Fails when the connection ends.
    fn serve(&mut self, buffer: &mut [u8]) -> Result<()> {
        let length = match self.stream.read(buffer) {
            Ok(0) => bail!("closed"),
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let mut unread = &buffer[..length];
        let mut replies = Vec::new();
        while let Some(frame) = self.deframer.next_frame(&mut unread) {
            let message = frame.map_err(|fault| anyhow::anyhow!("invalid message: {fault:?}"))?;
            if let Some(reply) = reply(message) {
                replies.extend(reply.encode(LIMIT)?);
            }
        }
        self.stream.write_all(&replies)?;
        Ok(())
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a floor needs no more")]
fn reply(message: Message) -> Option<Message> {
    Some(match message {
        Message::PreInit(request) => Message::PreInitReply(PreInitReply {
            seq: request.seq,
            tls: Some(TlsSupport::Unsupported),
            client_cert_required: Some(0),
        }),
        Message::Init(request) => Message::InitReply(InitReply {
            seq: request.seq,
            error: Some(0),
            ..InitReply::default()
        }),
        Message::SetOption(options) => Message::SetOptionReply(options),
        Message::NodeList(report) => Message::NodeListReply(NodeListReply {
            seq: report.seq,
            kind: report.kind,
            ring: report.ring,
            vote: Some(match report.kind {
                Some(NodeListKind::Membership) => Vote::Ack,
                _ => Vote::NoChange,
            }),
            delay: None,
        }),
        Message::EchoRequest(echo) => Message::EchoReply(echo),
        _ => return None,
    })
}

const LISTENER: Token = Token(usize::MAX);

/// Maximum length of a message.
const LIMIT: usize = 32_768;
