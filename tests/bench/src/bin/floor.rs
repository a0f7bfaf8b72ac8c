//! Server that does hardly any work: it answers every message at once and gives every node the
//! vote.
//!
//! With TLS, it verifies certificates with rustls. No server that speaks the protocol can cost much
//! less.

use anyhow::{Result, bail};
use clap::Parser;
use libqdevice::base::{TlsSupport, Vote};
use libqdevice::wire::{Deframer, InitReply, Message, NodeListKind, NodeListReply, PreInitReply};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use qdevice_pki::certs::{Identity, SERVER_NICKNAME, Side};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::Arc;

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
    /// Advanced settings. `nss_db_dir` turns TLS on, and the others are ignored
    #[arg(short = 'S', value_delimiter = ',')]
    settings: Vec<String>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let address = SocketAddr::from((arguments.address, arguments.port));
    let mut settings = arguments.settings.iter();
    let database = settings.find_map(|setting| setting.strip_prefix("nss_db_dir="));
    let tls = database.map(Path::new).map(tls_config).transpose()?;
    // Handshakes are worth one thread for each processor, as in our server.
    if tls.is_some() {
        for _ in 1..std::thread::available_parallelism()?.get() {
            let (listener, tls) = (listen(address)?, tls.clone());
            std::thread::spawn(move || serve(listener, tls.as_ref()));
        }
    }
    let listener = listen(address)?;
    if let Some(manager) = std::env::var_os("NOTIFY_SOCKET") {
        UnixDatagram::unbound()?.send_to(b"READY=1", manager)?;
    }
    serve(listener, tls.as_ref())
}

/// Returns a configuration that verifies the certificate of every client.
#[expect(deprecated, reason = "the benchmark needs no post-quantum keys")]
fn tls_config(database: &Path) -> Result<Arc<ServerConfig>> {
    let identity = Identity::load(
        database,
        SERVER_NICKNAME,
        Side::Server,
        jiff::Timestamp::now(),
    )?;
    let mut roots = RootCertStore::empty();
    for anchor in identity.anchors.iter() {
        roots.add(anchor.to_der()?.into())?;
    }
    let own = identity.own?;
    let key = PrivateKeyDer::Pkcs8(own.key.private_key_to_pkcs8()?.into());
    let mut config = ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build()?)
        .with_single_cert(vec![own.certificate.to_der()?.into()], key)?;
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Opens a socket that shares the port with those of the other threads.
fn listen(address: SocketAddr) -> Result<TcpListener> {
    let flags = SocketFlags::NONBLOCK;
    let socket = rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    rustix::net::bind(&socket, &address)?;
    rustix::net::listen(&socket, 4096)?;
    Ok(TcpListener::from_std(socket.into()))
}

fn serve(mut listener: TcpListener, tls: Option<&Arc<ServerConfig>>) -> Result<()> {
    let mut poll = Poll::new()?;
    let registry = poll.registry().try_clone()?;
    registry.register(&mut listener, LISTENER, Interest::READABLE)?;
    let mut events = Events::with_capacity(1024);
    let mut clients: Vec<Option<Client>> = Vec::new();
    let mut buffer = vec![0; LIMIT];
    loop {
        poll.poll(&mut events, None)?;
        for event in &events {
            if event.token() == LISTENER {
                while let Ok((mut stream, _)) = listener.accept() {
                    registry.register(&mut stream, Token(clients.len()), Interest::READABLE)?;
                    clients.push(Some(Client {
                        stream,
                        deframer: Deframer::new(LIMIT),
                        session: None,
                    }));
                }
            } else if let Some(client) = clients.get_mut(event.token().0) {
                client.take_if(|client| client.serve(&mut buffer, tls).is_err());
            }
        }
    }
}

struct Client {
    stream: TcpStream,
    deframer: Deframer,
    session: Option<Box<ServerConnection>>,
}

impl Client {
    /// Answers all messages that have arrived. Fails when the connection ends.
    fn serve(&mut self, buffer: &mut [u8], tls: Option<&Arc<ServerConfig>>) -> Result<()> {
        let length = match self.stream.read(buffer) {
            Ok(0) => bail!("closed"),
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        let mut unread = &buffer[..length];
        let mut replies = Vec::new();
        if self.session.is_none() {
            let starts_tls = answer(&mut self.deframer, &mut unread, &mut replies)?;
            if let (true, Some(tls)) = (starts_tls, tls) {
                self.session = Some(Box::new(ServerConnection::new(Arc::clone(tls))?));
            }
        }
        if let Some(session) = &mut self.session {
            while !unread.is_empty() {
                session.read_tls(&mut unread)?;
                let mut plain = vec![0; session.process_new_packets()?.plaintext_bytes_to_read()];
                session.reader().read_exact(&mut plain)?;
                answer(&mut self.deframer, &mut &plain[..], &mut replies)?;
            }
            session.writer().write_all(&std::mem::take(&mut replies))?;
            while session.wants_write() {
                session.write_tls(&mut replies)?;
            }
        }
        self.stream.write_all(&replies)?;
        Ok(())
    }
}

/// Appends the replies to the messages in `unread`. Returns true if it has stopped at STARTTLS.
fn answer(deframer: &mut Deframer, unread: &mut &[u8], replies: &mut Vec<u8>) -> Result<bool> {
    while let Some(frame) = deframer.next_frame(unread) {
        let message = frame.map_err(|fault| anyhow::anyhow!("invalid message: {fault:?}"))?;
        if matches!(message, Message::StartTls(_)) {
            return Ok(true);
        }
        if let Some(reply) = reply(message) {
            replies.extend(reply.encode(LIMIT)?);
        }
    }
    Ok(false)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a floor needs no more")]
fn reply(message: Message) -> Option<Message> {
    Some(match message {
        Message::PreInit(request) => Message::PreInitReply(PreInitReply {
            seq: request.seq,
            tls: Some(TlsSupport::Supported),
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
