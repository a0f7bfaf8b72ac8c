//! Connection to the server.
//!
//! The client decides when to connect and what to send. Queued messages are sent only while the hub
//! waits for events. A disconnect discards them.

use crate::probe::{Probe, Way};
use crate::resolve::ServerName;
use libqdevice::base::{Facts, Level, Millis, Time};
use libqdevice::client::{Link as Event, LinkFault};
use libqdevice::wire::{Message, SendFault};
use qdevice_pki::tls::{Connector, Misdated, TlsFault, Transport};
use qdevice_system::framed::{Framed, LinkError, Reading};
use qdevice_system::log::{tell, tell_of};
use qdevice_system::os_error::Numbered;
use qdevice_system::{Backoff, clock, fit_backoff, tune};
use rustix::io::Errno;
use std::fmt::Display;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Address of the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) name: ServerName,
    /// Timeout of one attempt, for all addresses together.
    pub(crate) timeout: Millis,
}

/// Limits for messages. Sizes are in bytes, including the header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limits {
    /// Maximum size of a received message.
    pub(crate) receive: usize,
    /// Maximum size of a sent message.
    pub(crate) send: usize,
    /// Maximum number of queued messages.
    pub(crate) queue: usize,
}

/// Connection to the server, or an attempt to connect.
pub(crate) struct Link {
    target: Target,
    /// Limits of a new connection.
    initial: Limits,
    /// TLS configuration; `None` if TLS is disabled.
    connector: Option<Connector>,
    /// Running name lookup. It may take longer than an attempt to connect, so the next attempt uses
    /// it too.
    lookup: Option<JoinHandle<io::Result<Vec<SocketAddr>>>>,
    /// Address to try first in the next attempt. Only once, because that server may refuse this
    /// node.
    preferred: Option<SocketAddr>,
    /// `None` without a connection.
    probe: Option<Probe>,
    /// Whether the last event has reported another way to the server.
    has_other_way: bool,
    /// Connection that the node has left for another way. It stays open until the server has
    /// replaced it, because the server takes a node that closes its connection for dead, and may
    /// give its vote to others.
    abandoned: Option<Framed<Transport>>,
    /// Event that follows the last one at once.
    pending: Option<Event>,
    state: State,
}

enum State {
    Idle,
    /// Resolving the host name. The attempt to connect times out at this time.
    Resolving(Time),
    Connecting(Attempt),
    Up {
        framed: Framed<Transport>,
        limits: Limits,
    },
    Encrypting {
        handshake: Handshake,
        has_certificate: bool,
        limits: Limits,
    },
}

type Attempt = Pin<Box<dyn Future<Output = io::Result<(TcpStream, SocketAddr)>>>>;
type Handshake = Pin<Box<dyn Future<Output = Result<(Transport, Option<Misdated>), TlsFault>>>>;

impl Link {
    /// Creates a link without a connection.
    pub(crate) fn new(target: Target, initial: Limits, connector: Option<Connector>) -> Self {
        Self {
            target,
            initial,
            connector,
            lookup: None,
            preferred: None,
            probe: None,
            has_other_way: false,
            abandoned: None,
            pending: None,
            state: State::Idle,
        }
    }

    /// Creates a link to another server, without a connection.
    pub(crate) fn to_other(&self, host: &str) -> Self {
        let mut target = self.target.clone();
        host.clone_into(&mut target.name.host);
        Self::new(target, self.initial, self.connector.clone())
    }

    /// Starts a new attempt. Drops the old connection.
    pub(crate) fn connect(&mut self) {
        self.disconnect();
        let name = self.target.name.clone();
        self.lookup
            .get_or_insert_with(|| tokio::spawn(async move { name.addresses().await }));
        self.state = State::Resolving(clock::now().after(self.target.timeout));
    }

    /// Returns the probe of the connection. `None` without a connection.
    pub(crate) const fn probe(&mut self) -> Option<&mut Probe> {
        self.probe.as_mut()
    }

    /// Replaces the TLS configuration for later connections.
    pub(crate) fn set_connector(&mut self, connector: Connector) {
        self.connector = Some(connector);
    }

    /// Sends all queued messages, then starts the TLS handshake.
    ///
    /// Messages that are sent before the end of the handshake are lost.
    pub(crate) fn start_tls(&mut self) {
        let state = std::mem::replace(&mut self.state, State::Idle);
        let State::Up { framed, limits } = state else {
            return;
        };
        let connector = self.connector.clone();
        let has_certificate = connector.as_ref().is_some_and(Connector::has_certificate);
        self.state = State::Encrypting {
            handshake: Box::pin(encrypt(framed, connector)),
            has_certificate,
            limits,
        };
    }

    /// Closes the connection or stops the attempt to connect. The link reports no events until
    /// the next [`connect`](Self::connect).
    pub(crate) fn disconnect(&mut self) {
        self.probe = None;
        self.pending = None;
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Up { framed, .. } if self.has_other_way => self.abandoned = Some(framed),
            State::Up { .. }
            | State::Idle
            | State::Resolving(_)
            | State::Connecting(_)
            | State::Encrypting { .. } => {}
        }
    }

    /// Sends the queued messages, then `message`. Does not wait if the connection is blocked.
    pub(crate) async fn send_last(&mut self, message: &Message) {
        if self.send(message).is_err() {
            return;
        }
        let State::Up { framed, .. } = &mut self.state else {
            return;
        };
        if let Err(error) = framed.send_some().await {
            tracing::debug!("Can't send the last message to the arbiter: {error}");
        }
    }

    /// Changes the message size limits of the current connection.
    pub(crate) fn limit(&mut self, receive: u32, send: u32) {
        if let State::Up { framed, limits } = &mut self.state {
            limits.receive = to_usize(receive);
            limits.send = to_usize(send);
            framed.set_receive_limit(limits.receive);
        }
    }

    /// Queues a message, or discards it if there is no connection.
    pub(crate) fn send(&mut self, message: &Message) -> Result<(), SendFault> {
        let State::Up { framed, limits } = &mut self.state else {
            return Ok(());
        };
        if framed.queued() >= limits.queue {
            return Err(SendFault::QueueFull);
        }
        let bytes = message
            .encode(limits.send)
            .map_err(|_| SendFault::TooLong)?;
        if let Some(probe) = &mut self.probe {
            probe.on_sent(message, &bytes);
        }
        fit_backoff(framed.stream(), message);
        framed.queue(bytes);
        Ok(())
    }

    /// Returns the next event. Waits for ever if there is neither a connection nor an attempt.
    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> Event {
        self.has_other_way = false;
        if let Some(event) = self.pending.take() {
            return event;
        }
        if let State::Resolving(end) = self.state {
            match self.resolved().await {
                Ok(mut resolved) => {
                    let preferred = self.preferred.take();
                    resolved.sort_by_key(|address| Some(*address) != preferred);
                    let attempt = async move { try_in_order(&resolved, end).await };
                    self.state = State::Connecting(Box::pin(attempt));
                }
                Err(error) => {
                    let reason = format!("{}: {error}", self.target.name.host);
                    return self.fail(LinkFault::ConnectFailed(reason));
                }
            }
        }
        match &mut self.state {
            State::Idle | State::Resolving(_) => std::future::pending().await,
            State::Connecting(attempt) => match attempt.await {
                Ok((stream, address)) => self.on_connected(stream, address),
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    self.fail(LinkFault::ConnectRefused(Numbered(&error).to_string()))
                }
                Err(error) => self.fail(LinkFault::ConnectFailed(Numbered(&error).to_string())),
            },
            State::Up { framed, .. } => tokio::select! {
                // After a stall of the server or of all networks, both may be ready.
                biased;
                received = framed.next(Reading::FailFast) => match received {
                    Ok(message) => Event::Received(message.inspect(|one| self.on_received(one))),
                    Err(error) => self.fail(fault_of(&error)),
                },
                way = other_way(self.probe.as_mut()) => self.on_other_way(way),
            },
            State::Encrypting {
                handshake,
                has_certificate,
                limits,
            } => match handshake.await {
                Ok((transport, misdated)) => {
                    if let Some(misdated) = misdated {
                        tell(Level::Warning, &misdated);
                    }
                    let has_certificate = *has_certificate;
                    let limits = *limits;
                    self.pending = transport.peer_identity().map(Event::Certified);
                    let framed = Framed::new(transport, limits.receive);
                    self.state = State::Up { framed, limits };
                    Event::TlsUp { has_certificate }
                }
                Err(fault) => self.fail(LinkFault::TlsFailed(fault.to_string())),
            },
        }
    }

    /// Waits for the name lookup.
    async fn resolved(&mut self) -> io::Result<Vec<SocketAddr>> {
        let Some(lookup) = &mut self.lookup else {
            return std::future::pending().await;
        };
        let resolved = lookup.await;
        self.lookup = None;
        resolved?
    }

    fn on_connected(&mut self, stream: TcpStream, address: SocketAddr) -> Event {
        let backoff = tune(&stream).unwrap_or_else(|error| {
            let text = format!("Can't set TCP options for {address}: {error}");
            tell_debug(&address, &text);
            Backoff::Exponential
        });
        let local = stream.local_addr().ok();
        self.pending = local.map(|it| Event::LocalAddress(it.ip().to_canonical()));
        let Target { name, timeout } = self.target.clone();
        self.probe = Some(Probe::new(name, address, backoff, timeout));
        self.state = State::Up {
            framed: Framed::new(Transport::Plain(stream), self.initial.receive),
            limits: self.initial,
        };
        Event::Up
    }

    fn on_received(&mut self, message: &Message) {
        if let Some(probe) = &mut self.probe {
            probe.on_received(message);
        }
        if matches!(message, Message::InitReply(_)) {
            self.abandoned = None;
        }
    }

    fn on_other_way(&mut self, way: Way) -> Event {
        let (address, event) = match way {
            Way::SameAddress(address) => (address, Event::Stalled),
            Way::OtherAddress(address) => (address, Event::OtherAddress(address.ip().to_string())),
        };
        self.preferred = Some(address);
        self.has_other_way = true;
        event
    }

    fn fail(&mut self, fault: LinkFault) -> Event {
        self.disconnect();
        Event::Down(fault)
    }
}

async fn other_way(probe: Option<&mut Probe>) -> Way {
    match probe {
        Some(probe) => probe.found().await,
        None => std::future::pending().await,
    }
}

fn fault_of(error: &LinkError) -> LinkFault {
    match error {
        LinkError::Closed => LinkFault::Closed,
        // Linux reports a reset in this way if the server has closed the connection before it.
        LinkError::Write(error) if error.kind() == io::ErrorKind::BrokenPipe => LinkFault::Closed,
        LinkError::Read(error) | LinkError::Write(error) if TlsFault::is_alert(error) => {
            LinkFault::TlsAlert(Numbered(error).to_string())
        }
        LinkError::Read(error) => LinkFault::ReadFailed(Numbered(error).to_string()),
        LinkError::Write(error) => LinkFault::WriteFailed(Numbered(error).to_string()),
    }
}

async fn encrypt(
    mut framed: Framed<Transport>,
    connector: Option<Connector>,
) -> Result<(Transport, Option<Misdated>), TlsFault> {
    let connector = connector.ok_or_else(|| TlsFault::internal("no certificates are loaded"))?;
    framed.send_all().await.map_err(TlsFault::internal)?;
    let (transport, start) = framed.into_parts();
    connector.connect(transport, start).await
}

/// Connects to the first address that responds. Returns it with the connection.
///
/// The remaining time is divided among the addresses, so that a silent address does not use all of
/// it.
async fn try_in_order(addresses: &[SocketAddr], end: Time) -> io::Result<(TcpStream, SocketAddr)> {
    let mut last_error = Errno::ADDRNOTAVAIL.into();
    for (tried, address) in addresses.iter().enumerate() {
        let attempt = TcpStream::connect(*address);
        let result = match addresses.len() - tried {
            1 => attempt.await,
            left => timeout(time_share(end, left), attempt)
                .await
                .unwrap_or_else(|_| Err(Errno::TIMEDOUT.into())),
        };
        match result {
            Ok(stream) => return Ok((stream, *address)),
            Err(error) => last_error = error,
        }
        let text = format!("Can't connect to {address}. {}", Numbered(&last_error));
        tell_debug(address, &text);
    }
    Err(last_error)
}

/// Returns the timeout for the next address if `left` addresses have not been tried.
fn time_share(end: Time, left: usize) -> Duration {
    let left = u64::try_from(left).unwrap_or(u64::MAX);
    Duration::from_millis(end.since(clock::now()) / left)
}

/// Logs a debug line about one address of the server.
fn tell_debug(address: &SocketAddr, text: &impl Display) {
    let address = address.to_string();
    let facts = Facts {
        peer: Some(&address),
        ..Facts::default()
    };
    tell_of(Level::Debug, &facts, text);
}

fn to_usize(bytes: u32) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bed::refusing::RefusingPort;
    use libqdevice::client::AddressFamily;
    use libqdevice::wire::{Echo, InitReply, Malformed, PreInit, PreInitReply};
    use qdevice_pki::certs::{Authority, Credential, DenyList, KeyKind, SERVER_NAME, generate_key};
    use qdevice_pki::tls::{Acceptor, ClientCertificate};
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    const LIMITS: Limits = Limits {
        receive: 100,
        send: 100,
        queue: 2,
    };

    fn link(port: u16) -> Link {
        let name = ServerName {
            host: "127.0.0.1".into(),
            port,
            family: AddressFamily::Any,
        };
        let timeout = Millis(10_000);
        Link::new(Target { name, timeout }, LIMITS, None)
    }

    async fn server() -> (TcpListener, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    fn echo(seq: u32) -> Message {
        Message::EchoRequest(Echo::new(seq))
    }

    #[tokio::test]
    async fn link_connects_receives_and_closes() {
        let (listener, port) = server().await;
        let mut link = link(port);
        link.connect();
        come_up(&mut link).await;
        let (mut peer, _) = listener.accept().await.unwrap();
        peer.write_all(&echo(7).encode(100).unwrap()).await.unwrap();
        assert_eq!(link.next().await, Event::Received(Ok(echo(7))));
        drop(peer);
        assert_eq!(link.next().await, Event::Down(LinkFault::Closed));
    }

    #[tokio::test]
    async fn next_attempt_reuses_pending_lookup() {
        let (_listener, port) = server().await;
        let mut link = link(port);
        let (answer, answered) = tokio::sync::oneshot::channel();
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        link.target.name.host = "unknown.invalid".into();
        link.lookup = Some(tokio::spawn(async move {
            answered.await.unwrap();
            Ok(vec![address])
        }));
        link.connect();
        link.disconnect();
        link.connect();
        answer.send(()).unwrap();
        come_up(&mut link).await;
    }

    #[tokio::test]
    async fn refused_connection_reports_reason() {
        let refusing = RefusingPort::reserve();
        let mut link = link(refusing.address().port());
        link.connect();
        let reason = "(111): Connection refused".to_owned();
        assert_eq!(
            link.next().await,
            Event::Down(LinkFault::ConnectRefused(reason))
        );
    }

    #[tokio::test]
    async fn tries_addresses_until_one_answers() {
        let refusing = RefusingPort::reserve();
        // Linux ignores connection requests when the backlog is full.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let silent = socket.local_addr().unwrap();
        let _silent = socket.listen(0).unwrap();
        let _filling = TcpStream::connect(silent).await.unwrap();
        let (_listener, port) = server().await;
        let answering = SocketAddr::from(([127, 0, 0, 1], port));

        let end = clock::now().after(Millis(300));
        let (stream, _) = try_in_order(&[refusing.address(), silent, answering], end)
            .await
            .unwrap();
        assert_eq!(stream.peer_addr().unwrap(), answering);
        assert!(
            clock::now().since(end) < 10_000,
            "the silent one had its share only"
        );
    }

    /// Returns listeners on one port of two addresses.
    async fn two_addresses() -> [TcpListener; 2] {
        let (first, port) = server().await;
        [first, TcpListener::bind(("127.0.0.2", port)).await.unwrap()]
    }

    fn set_addresses(link: &Link, listeners: &[TcpListener]) {
        let address = |listener: &TcpListener| listener.local_addr().unwrap();
        let addresses: Vec<_> = listeners.iter().map(address).collect();
        link.target.name.pin(&addresses);
    }

    /// Connects a link to the first address, and sends PREINIT and an echo request. Returns the
    /// server's side.
    async fn late_echo(listeners: &[TcpListener]) -> (Link, Framed<TcpStream>) {
        let port = listeners[0].local_addr().unwrap().port();
        let mut link = link(port);
        link.target.name.host = format!("server{port}.invalid");
        link.target.timeout = Millis(400);
        set_addresses(&link, listeners);
        let peer = reconnect(&mut link, &listeners[0]).await;
        let preinit = Message::PreInit(PreInit::new(1, "alpha"));
        assert_eq!(link.send(&preinit), Ok(()));
        assert_eq!(link.send(&echo(1)), Ok(()));
        (link, peer)
    }

    /// Waits for a connection on the loopback interface.
    async fn come_up(link: &mut Link) {
        assert_eq!(link.next().await, Event::Up);
        let local = link.next().await;
        let is_loopback = matches!(local, Event::LocalAddress(address) if address.is_loopback());
        assert!(is_loopback, "{local:?}");
    }

    async fn reconnect(link: &mut Link, expected: &TcpListener) -> Framed<TcpStream> {
        link.connect();
        come_up(link).await;
        let accepted = timeout(Duration::from_secs(10), expected.accept()).await;
        Framed::new(accepted.unwrap().unwrap().0, 100)
    }

    async fn receive_preinit(listener: &TcpListener) -> Framed<TcpStream> {
        let mut peer = Framed::new(listener.accept().await.unwrap().0, 100);
        let message = peer.next(Reading::On).await.unwrap();
        assert!(matches!(message, Ok(Message::PreInit(_))), "{message:?}");
        peer
    }

    async fn reply(peer: &mut Framed<TcpStream>, message: &Message) {
        peer.queue(message.encode(100).unwrap());
        peer.send_all().await.unwrap();
    }

    const PREINIT_REPLY: Message = Message::PreInitReply(PreInitReply {
        seq: Some(1),
        tls: None,
        client_cert_required: None,
    });

    /// Lets the server accept the node. Only our server has a `run`.
    async fn accept(link: &mut Link, peer: &mut Framed<TcpStream>, run: Option<u64>) {
        let message = Message::InitReply(InitReply {
            seq: Some(2),
            error: Some(0),
            run,
            ..InitReply::default()
        });
        reply(peer, &message).await;
        assert_eq!(link.next().await, Event::Received(Ok(message)));
    }

    /// Whether the node has closed the connection. Discards its messages.
    async fn is_closed(peer: &mut Framed<TcpStream>) -> bool {
        let end = async { while peer.next(Reading::On).await.is_ok() {} };
        timeout(Duration::from_millis(300), end).await.is_ok()
    }

    #[tokio::test]
    async fn prefers_replying_address_once() {
        let listeners = two_addresses().await;
        let (mut link, _silent) = late_echo(&listeners).await;
        reply(&mut receive_preinit(&listeners[1]).await, &PREINIT_REPLY).await;
        assert_eq!(link.next().await, Event::OtherAddress("127.0.0.2".into()));
        reconnect(&mut link, &listeners[1]).await;
        reconnect(&mut link, &listeners[0]).await;
    }

    #[tokio::test]
    async fn finds_address_added_after_connecting() {
        let listeners = two_addresses().await;
        let (mut link, _silent) = late_echo(&listeners[..1]).await;
        set_addresses(&link, &listeners);
        reply(&mut receive_preinit(&listeners[1]).await, &PREINIT_REPLY).await;
        assert_eq!(link.next().await, Event::OtherAddress("127.0.0.2".into()));
    }

    #[tokio::test]
    async fn stalled_connection_stays_open_until_replaced() {
        let listeners = [server().await.0];
        let (mut link, mut old) = late_echo(&listeners).await;
        accept(&mut link, &mut old, Some(1)).await;
        // The search has started before the server accepted the node.
        link.on_received(&Message::EchoReply(Echo::new(1)));
        assert_eq!(link.send(&echo(2)), Ok(()));
        reply(&mut receive_preinit(&listeners[0]).await, &PREINIT_REPLY).await;
        assert_eq!(link.next().await, Event::Stalled);
        let mut new = reconnect(&mut link, &listeners[0]).await;
        assert!(!is_closed(&mut old).await);
        accept(&mut link, &mut new, Some(1)).await;
        assert!(is_closed(&mut old).await);
    }

    #[tokio::test]
    async fn c_server_is_not_dialled_again() {
        let listeners = [server().await.0];
        let (mut link, mut peer) = late_echo(&listeners).await;
        accept(&mut link, &mut peer, None).await;
        assert_eq!(link.send(&echo(2)), Ok(()));
        let second = timeout(Duration::from_millis(700), listeners[0].accept());
        assert!(second.await.is_err());
    }

    #[tokio::test]
    async fn stalled_server_keeps_connection() {
        let listeners = two_addresses().await;
        let (mut link, mut peer) = late_echo(&listeners).await;
        let mut probe = receive_preinit(&listeners[1]).await;
        let short = Duration::from_millis(100);
        assert!(timeout(short, link.next()).await.is_err());
        let answer = Message::EchoReply(Echo::new(1));
        reply(&mut peer, &answer).await;
        reply(&mut probe, &PREINIT_REPLY).await;
        assert_eq!(link.next().await, Event::Received(Ok(answer)));
        assert!(timeout(short, link.next()).await.is_err());
    }

    /// Returns the TLS configurations of a server and a client. The server requires no client
    /// certificate.
    fn tls_pair() -> (Acceptor, Connector) {
        let key = || generate_key(KeyKind::P256).unwrap();
        let now = jiff::Timestamp::now();
        let authority = Authority::new(key(), now).unwrap();
        let key = key();
        let certificate = authority.certify_server(&key, now).unwrap();
        let anchors = qdevice_pki::certs::Anchors::of(authority.certificate());
        let list = DenyList::default();
        let own = Credential { certificate, key };
        (
            Acceptor::new(&own, &anchors, list, ClientCertificate::NotAsked).unwrap(),
            Connector::new(None, &anchors, SERVER_NAME).unwrap(),
        )
    }

    #[tokio::test]
    async fn starttls_flushes_plain_text_first() {
        let (listener, port) = server().await;
        let (acceptor, connector) = tls_pair();
        let mut link = link(port);
        link.set_connector(connector);
        link.connect();
        come_up(&mut link).await;
        assert_eq!(link.send(&echo(1)), Ok(()));
        link.start_tls();
        let peer = async {
            let (peer, _) = listener.accept().await.unwrap();
            let mut framed = Framed::new(Transport::Plain(peer), 100);
            assert_eq!(framed.next(Reading::On).await.unwrap(), Ok(echo(1)));
            let (peer, start) = framed.into_parts();
            let (peer, _) = acceptor.accept(peer, start).await.unwrap();
            let mut framed = Framed::new(peer, 100);
            framed.queue(echo(2).encode(100).unwrap());
            framed.send_all().await.unwrap();
            framed.next(Reading::On).await
        };
        let client = async {
            let has_certificate = false;
            assert_eq!(link.next().await, Event::TlsUp { has_certificate });
            assert!(matches!(link.next().await, Event::Certified(_)));
            assert_eq!(link.next().await, Event::Received(Ok(echo(2))));
            link.disconnect();
        };
        let (error, ()) = tokio::join!(peer, client);
        assert!(matches!(error, Err(LinkError::Closed)), "{error:?}");
    }

    #[tokio::test]
    async fn plain_text_after_starttls_fails() {
        let (listener, port) = server().await;
        let mut link = link(port);
        link.set_connector(tls_pair().1);
        link.connect();
        come_up(&mut link).await;
        link.start_tls();
        let (mut peer, _) = listener.accept().await.unwrap();
        peer.write_all(&echo(1).encode(100).unwrap()).await.unwrap();
        let ended = link.next().await;
        let Event::Down(LinkFault::TlsFailed(text)) = ended else {
            panic!("{ended:?}");
        };
        assert!(text.starts_with("the server does not speak TLS"), "{text}");
    }

    #[tokio::test]
    async fn rejects_messages_over_limits() {
        let (_listener, port) = server().await;
        let mut link = link(port);
        link.connect();
        come_up(&mut link).await;
        link.limit(100, 13);
        assert_eq!(link.send(&echo(1)), Err(SendFault::TooLong));
        link.limit(100, 14);
        assert_eq!(link.send(&echo(1)), Ok(()));
        assert_eq!(link.send(&echo(2)), Ok(()));
        assert_eq!(link.send(&echo(3)), Err(SendFault::QueueFull));
    }

    #[tokio::test]
    async fn limits_reset_with_each_connection() {
        let (listener, port) = server().await;
        let mut link = link(port);
        for limit in [10, 100] {
            link.connect();
            come_up(&mut link).await;
            link.limit(limit, 100);
            let (mut peer, _) = listener.accept().await.unwrap();
            peer.write_all(&echo(1).encode(100).unwrap()).await.unwrap();
            let received = if limit == 10 {
                Err(Malformed::TooLong(8))
            } else {
                Ok(echo(1))
            };
            assert_eq!(link.next().await, Event::Received(received));
        }
    }

    #[tokio::test]
    async fn goodbye_is_sent_before_disconnect() {
        let (listener, port) = server().await;
        let mut link = link(port);
        link.connect();
        come_up(&mut link).await;
        let (mut peer, _) = listener.accept().await.unwrap();
        assert_eq!(link.send(&echo(1)), Ok(()));
        link.send_last(&echo(2)).await;
        link.disconnect();
        let mut received = Vec::new();
        tokio::io::AsyncReadExt::read_to_end(&mut peer, &mut received)
            .await
            .unwrap();
        let bytes = |seq| echo(seq).encode(100).unwrap();
        assert_eq!(received, [bytes(1), bytes(2)].concat());
    }

    #[tokio::test]
    async fn disconnect_discards_queued_messages() {
        let (listener, port) = server().await;
        let mut link = link(port);
        link.connect();
        come_up(&mut link).await;
        let (mut peer, _) = listener.accept().await.unwrap();
        assert_eq!(link.send(&echo(1)), Ok(()));
        link.disconnect();
        let mut received = Vec::new();
        tokio::io::AsyncReadExt::read_to_end(&mut peer, &mut received)
            .await
            .unwrap();
        assert_eq!(received, [0; 0]);
    }
}
