//! Connection to the server.
//!
//! The client decides when to connect and what to send. Queued messages are sent only while the hub
//! waits for events. A disconnect discards them.

use crate::probe::Probe;
use crate::resolve::addresses;
use libqdevice::base::{Facts, Level, Millis, Time};
use libqdevice::client::{AddressFamily, Link as Event, LinkFault};
use libqdevice::io::clock;
use libqdevice::io::framed::{Framed, LinkError, Reading};
use libqdevice::io::log::{tell, tell_of};
use libqdevice::io::os_error::Numbered;
use libqdevice::io::tune;
use libqdevice::tls::{Connector, Misdated, TlsFault, Transport};
use libqdevice::wire::{Message, SendFault};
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
    /// Name or address.
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) family: AddressFamily,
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
    /// Address to try first in the next attempt. Only once, because that server may refuse this node.
    preferred: Option<SocketAddr>,
    probe: Probe,
    /// Identity from the TLS handshake, until it is reported.
    certified: Option<u64>,
    state: State,
}

enum State {
    Idle,
    /// Resolving the host name. The attempt to connect times out at this time.
    Resolving(Time),
    Connecting(Attempt, Vec<SocketAddr>),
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

type Attempt = Pin<Box<dyn Future<Output = Result<(TcpStream, SocketAddr), String>>>>;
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
            probe: Probe::default(),
            certified: None,
            state: State::Idle,
        }
    }

    /// Creates a link to another server, without a connection.
    pub(crate) fn to_other(&self, host: &str) -> Self {
        let target = Target {
            host: host.to_owned(),
            ..self.target.clone()
        };
        Self::new(target, self.initial, self.connector.clone())
    }

    /// Starts a new attempt. Drops the old connection.
    pub(crate) fn connect(&mut self) {
        self.disconnect();
        let Target { host, port, .. } = self.target.clone();
        let family = self.target.family;
        self.lookup.get_or_insert_with(|| {
            tokio::spawn(async move { addresses(&host, port, family).await })
        });
        self.state = State::Resolving(clock::now().after(self.target.timeout));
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
        self.probe = Probe::default();
        self.certified = None;
        self.state = State::Idle;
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
            tracing::debug!("Can't send the last message to the server: {error}");
        }
    }

    /// Changes the message size limits of the current connection.
    pub(crate) fn limit(&mut self, receive: u32, send: u32) {
        if let State::Up { framed, limits } = &mut self.state {
            (limits.receive, limits.send) = (to_usize(receive), to_usize(send));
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
        let bytes = message.encode(limits.send);
        let bytes = bytes.map_err(|_| SendFault::TooLong)?;
        self.probe.on_sent(message, &bytes);
        framed.queue(bytes);
        Ok(())
    }

    /// Returns the next event. Waits for ever if there is neither a connection nor an attempt.
    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> Event {
        if let Some(identity) = self.certified.take() {
            return Event::Certified(identity);
        }
        if let State::Resolving(end) = self.state {
            match self.resolved().await {
                Ok(mut resolved) => {
                    let preferred = self.preferred.take();
                    resolved.sort_by_key(|address| Some(*address) != preferred);
                    let all = resolved.clone();
                    let attempt = async move { try_in_order(&resolved, end).await };
                    self.state = State::Connecting(Box::pin(attempt), all);
                }
                Err(reason) => return self.fail(LinkFault::ConnectFailed(reason)),
            }
        }
        match &mut self.state {
            State::Idle | State::Resolving(_) => std::future::pending().await,
            State::Connecting(attempt, addresses) => match attempt.await {
                Ok((stream, address)) => {
                    addresses.retain(|other| *other != address);
                    self.probe = Probe::new(std::mem::take(addresses), self.target.timeout);
                    let framed = Framed::new(Transport::Plain(stream), self.initial.receive);
                    self.state = State::Up {
                        framed,
                        limits: self.initial,
                    };
                    Event::Up
                }
                Err(reason) => self.fail(LinkFault::ConnectFailed(reason)),
            },
            State::Up { framed, .. } => tokio::select! {
                // After a stall of the server or of all networks, both may be ready.
                biased;
                received = framed.next(Reading::FailFast) => match received {
                    Ok(message) => Event::Received(message.inspect(|one| self.probe.on_received(one))),
                    Err(error) => self.fail(fault_of(&error)),
                },
                address = self.probe.found() => {
                    self.preferred = Some(address);
                    Event::OtherAddress(address.ip().to_string())
                }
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
                    let (has_certificate, limits) = (*has_certificate, *limits);
                    self.certified = transport.peer_identity();
                    let framed = Framed::new(transport, limits.receive);
                    self.state = State::Up { framed, limits };
                    Event::TlsUp { has_certificate }
                }
                Err(fault) => self.fail(LinkFault::TlsFailed(fault.to_string())),
            },
        }
    }

    /// Waits for the name lookup.
    async fn resolved(&mut self) -> Result<Vec<SocketAddr>, String> {
        let Some(lookup) = &mut self.lookup else {
            return std::future::pending().await;
        };
        let resolved = lookup.await;
        self.lookup = None;
        let resolved = resolved.unwrap_or_else(|error| Err(io::Error::other(error)));
        resolved.map_err(|error| format!("{}: {error}", self.target.host))
    }

    fn fail(&mut self, fault: LinkFault) -> Event {
        self.disconnect();
        Event::Down(fault)
    }
}

fn fault_of(error: &LinkError) -> LinkFault {
    match error {
        LinkError::Closed => LinkFault::Closed,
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
async fn try_in_order(
    addresses: &[SocketAddr],
    end: Time,
) -> Result<(TcpStream, SocketAddr), String> {
    let mut reason = String::new();
    for (tried, address) in addresses.iter().enumerate() {
        let attempt = connect_to(*address);
        let result = match addresses.len() - tried {
            1 => attempt.await,
            left => timeout(time_share(end, left), attempt)
                .await
                .unwrap_or_else(|_| Err(Errno::TIMEDOUT.into())),
        };
        match result {
            Ok(stream) => return Ok((stream, *address)),
            Err(error) => reason = Numbered(&error).to_string(),
        }
        tell_debug(
            address,
            &format_args!("Can't connect to {address}. {reason}"),
        );
    }
    Err(reason)
}

/// Returns the timeout for the next address if `left` addresses have not been tried.
fn time_share(end: Time, left: usize) -> Duration {
    let left = u64::try_from(left).unwrap_or(u64::MAX);
    Duration::from_millis(end.since(clock::now()) / left)
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    if let Err(error) = tune(&stream) {
        let text = format!("Can't set TCP options for {address}: {error}");
        tell_debug(&address, &text);
    }
    Ok(stream)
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
    use libqdevice::certs::{Authority, Credential, DenyList, KeyKind, SERVER_NAME, generate_key};
    use libqdevice::tls::{Acceptor, ClientCertificate};
    use libqdevice::wire::{Echo, Malformed, PreInit, PreInitReply};
    use test_support::refusing::RefusingPort;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    const LIMITS: Limits = Limits {
        receive: 100,
        send: 100,
        queue: 2,
    };

    fn link(port: u16) -> Link {
        let family = AddressFamily::Any;
        Link::new(
            Target {
                host: "127.0.0.1".into(),
                port,
                family,
                timeout: Millis(10_000),
            },
            LIMITS,
            None,
        )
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
        assert_eq!(link.next().await, Event::Up);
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
        link.target.host = "unknown.invalid".into();
        link.lookup = Some(tokio::spawn(async move {
            answered.await.unwrap();
            Ok(vec![address])
        }));
        link.connect();
        link.disconnect();
        link.connect();
        answer.send(()).unwrap();
        assert_eq!(link.next().await, Event::Up);
    }

    #[tokio::test]
    async fn refused_connection_reports_reason() {
        let refusing = RefusingPort::reserve();
        let mut link = link(refusing.address().port());
        link.connect();
        let reason = "(111): Connection refused".to_owned();
        assert_eq!(
            link.next().await,
            Event::Down(LinkFault::ConnectFailed(reason))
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
        let _filling = connect_to(silent).await.unwrap();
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

    /// Connects a link to the first of two addresses, and sends PREINIT and an echo request. Returns the server's side.
    async fn late_echo(addresses: [&TcpListener; 2]) -> (Link, Framed<TcpStream>) {
        let mut link = link(0);
        link.target.timeout = Millis(400);
        let peer = reconnect(&mut link, addresses, 0).await;
        let preinit = Message::PreInit(PreInit::new(1, "alpha"));
        assert_eq!(link.send(&preinit), Ok(()));
        assert_eq!(link.send(&echo(1)), Ok(()));
        (link, peer)
    }

    async fn reconnect(
        link: &mut Link,
        listeners: [&TcpListener; 2],
        expected: usize,
    ) -> Framed<TcpStream> {
        let addresses = listeners.map(|listener| listener.local_addr().unwrap());
        link.lookup = Some(tokio::spawn(async move { Ok(addresses.to_vec()) }));
        link.connect();
        assert_eq!(link.next().await, Event::Up);
        let accepted = timeout(Duration::from_secs(10), listeners[expected].accept()).await;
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

    #[tokio::test]
    async fn prefers_replying_address_once() {
        let ((first, _), (second, _)) = (server().await, server().await);
        let (mut link, _silent) = late_echo([&first, &second]).await;
        reply(&mut receive_preinit(&second).await, &PREINIT_REPLY).await;
        assert_eq!(link.next().await, Event::OtherAddress("127.0.0.1".into()));
        reconnect(&mut link, [&first, &second], 1).await;
        reconnect(&mut link, [&first, &second], 0).await;
    }

    #[tokio::test]
    async fn stalled_server_keeps_connection() {
        let ((first, _), (second, _)) = (server().await, server().await);
        let (mut link, mut peer) = late_echo([&first, &second]).await;
        let mut probe = receive_preinit(&second).await;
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
        let now = chrono::Utc::now();
        let authority = Authority::new(key(), now).unwrap();
        let key = key();
        let certificate = authority.certify_server(&key, now).unwrap();
        let anchors = [authority.certificate().to_owned()];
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
        assert_eq!(link.next().await, Event::Up);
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
        assert_eq!(link.next().await, Event::Up);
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
        assert_eq!(link.next().await, Event::Up);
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
            assert_eq!(link.next().await, Event::Up);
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
        assert_eq!(link.next().await, Event::Up);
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
        assert_eq!(link.next().await, Event::Up);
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
