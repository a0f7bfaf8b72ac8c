use crate::crash_reset::ResetOnCrash;
use crate::handshakes::Handshake;
use crate::hub::{Admitted, SharedHub, address_text};
use crate::joins::Joins;
use crate::mailbox::Mail;
use crate::parking::NewClient;
use libqdevice::base::{Facts, Level};
use libqdevice::server::{ClientCertificate, Event, PeerId};
use libqdevice::wire::{JoinMessage, Malformed, SendFault};
use qdevice_pki::tls::{Shown, Transport};
use qdevice_system::framed::{Framed, LinkError, Reading};
use qdevice_system::log::{counted, tell_of};
use qdevice_system::os_error::Numbered;
use qdevice_system::{fit_backoff, is_closed_by_peer};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::{Sleep, sleep};

/// Reason to stop serving a connection, other than an error.
enum End {
    /// The hub dropped the client.
    Closed,
    /// The connection switches to TLS.
    StartTls(Box<Handshake>),
    /// The client asks to join with a token.
    Join(Arc<Joins>),
}

/// Next event to handle on a connection.
enum Step {
    /// Mail from the hub, or `None` when it dropped the client.
    Mail(Option<Mail>),
    /// The pause before the next message is over.
    Resumed,
    /// The hub has handled a message. The next one is read after this pause, if there is one.
    Handled(Option<Duration>),
    /// The first message asks to join with a token.
    Join(Arc<Joins>),
    /// A message is arriving, but the memory budget has no room for it.
    NoMemory,
}

/// Task of one client: passes its messages to the hub, and sends the replies.
///
/// Replies to messages that have arrived together are sent together.
///
/// Everything kept across an `await` uses memory as long as the client is connected. Large and rare
/// values are therefore boxed.
struct Connection {
    client: Admitted,
    from: SocketAddr,
    hub: SharedHub,
}

/// Serves a new client, unless there are too many. Must be called within a Tokio runtime.
pub(crate) fn accept(hub: &SharedHub, client: NewClient) {
    let NewClient { stream, from, slot } = client;
    let admitted = hub.lock().admit(from, slot);
    if let Some(client) = admitted {
        let hub = hub.clone();
        tokio::spawn(Connection { client, from, hub }.run(stream));
    }
}

impl Connection {
    /// Serves the client until it disconnects or the hub drops it.
    fn run(mut self, stream: TcpStream) -> impl Future<Output = ()> + Send {
        // Not an `async fn`: that would store each argument twice.
        let mut framed = Framed::new(Transport::Plain(stream), self.client.limits.receive);
        async move {
            loop {
                match self.serve(&mut framed).await {
                    Ok(End::Closed) => return,
                    Ok(End::StartTls(handshake)) => {
                        let encrypted = Box::pin(self.tls_handshake(framed, *handshake));
                        let Some(encrypted) = encrypted.await else {
                            return;
                        };
                        framed = Framed::new(encrypted, self.client.limits.receive);
                    }
                    Ok(End::Join(joins)) => {
                        self.end(Event::Gone {
                            peer: self.client.peer,
                        });
                        return joins.serve(framed, address_text(self.from));
                    }
                    Err(error) => {
                        if matches!(error, LinkError::Write(_)) {
                            self.receive_last_messages(&mut framed);
                        }
                        self.log_end(&error);
                        return self.end(end_event(self.client.peer, &error));
                    }
                }
            }
        }
    }

    /// Handles the messages that a client has sent before it closed the connection.
    ///
    /// A stopping node does not wait for replies, so a write can fail while its goodbye is still
    /// unread. Its clean stop would then look like a failure.
    fn receive_last_messages(&self, framed: &mut Framed<Transport>) {
        const LIMIT: usize = 8;
        for _ in 0..LIMIT {
            let Some(message) = framed.take_arrived() else {
                return;
            };
            let bytes = framed.take_bytes_read();
            self.hub.lock().receive(self.client.peer, message, bytes);
        }
    }

    async fn serve(&mut self, framed: &mut Framed<Transport>) -> Result<End, LinkError> {
        let mut connection = ResetOnCrash::new(framed);
        let framed = connection.framed();
        let mut reading = Reading::On;
        let mut queue_overflowed = false;
        let mut pause: Option<Pin<Box<Sleep>>> = None;
        loop {
            let mail = match self.step(framed, &mut pause, reading).await? {
                Step::Mail(None) => return Ok(End::Closed),
                Step::Mail(Some(mail)) => mail,
                Step::Handled(wait) => {
                    pause = wait.map(|wait| Box::pin(sleep(wait)));
                    self.client.mailbox.take()
                }
                Step::Resumed => {
                    pause = None;
                    Mail::default()
                }
                Step::Join(joins) => {
                    connection.keep_open();
                    return Ok(End::Join(joins));
                }
                Step::NoMemory => {
                    self.log_no_memory();
                    pause = Some(Box::pin(sleep(MEMORY_RETRY)));
                    Mail::default()
                }
            };
            framed.queue_all(mail.frames);
            if let Some(handshake) = mail.start_tls {
                connection.keep_open();
                return Ok(End::StartTls(handshake));
            }
            let has_room = framed.queued() < REPLY_BATCH.min(self.client.limits.queued);
            reading = match pause {
                Some(_) => Reading::Off,
                None if framed.has_unread() && has_room => Reading::Gathering,
                None => Reading::On,
            };
            if reading != Reading::Gathering {
                framed.send_some().await?;
                if framed.has_unread() {
                    // A client that sends many requests at once must not delay the others.
                    yield_now().await;
                }
            }
            self.client.memory.set(framed.held());
            if framed.queued() > self.client.limits.queued && !queue_overflowed {
                queue_overflowed = true;
                let peer = self.client.peer;
                let fault = SendFault::QueueFull;
                self.hub.lock().handle(Event::SendFailed { peer, fault });
            }
        }
    }

    /// Waits for the next event on the connection.
    async fn step(
        &mut self,
        framed: &mut Framed<Transport>,
        pause: &mut Option<Pin<Box<Sleep>>>,
        reading: Reading,
    ) -> Result<Step, LinkError> {
        Ok(tokio::select! {
            biased;
            mail = self.client.mailbox.recv() => Step::Mail(mail),
            () = finished(pause), if pause.is_some() => Step::Resumed,
            message = framed.next_with_room(reading, |demand| self.client.memory.try_reserve(demand)) => {
                let Some(message) = message? else {
                    return Ok(Step::NoMemory);
                };
                let joins = self.client.joins.take();
                if message == Err(Malformed::UnknownType(JoinMessage::Request.number())) {
                    if let Some(joins) = joins {
                        return Ok(Step::Join(joins));
                    }
                }
                if let Ok(message) = &message {
                    fit_backoff(framed.stream(), message);
                }
                let bytes = framed.take_bytes_read();
                self.client.mailbox.look_later();
                Step::Handled(self.hub.lock().receive(self.client.peer, message, bytes))
            }
        })
    }

    /// Performs the handshake. Returns `None` if the connection has ended.
    async fn tls_handshake(
        &mut self,
        framed: Framed<Transport>,
        handshake: Handshake,
    ) -> Option<Transport> {
        let peer = self.client.peer;
        let result = tokio::select! {
            biased;
            () = self.client.mailbox.closed() => return None,
            result = handshake.run(framed) => result,
        };
        match result {
            Ok((encrypted, certificate)) => {
                let identity = certificate.map(|certificate| self.identity(certificate));
                self.hub.lock().handle(Event::TlsUp { peer, identity });
                Some(encrypted)
            }
            // A node stops or changes its arbiters at any moment.
            Err(fault) if fault.is_closed_by_peer() => {
                self.log_end(&LinkError::Closed);
                self.end(Event::Gone { peer });
                None
            }
            Err(fault) => {
                let reason = fault.to_string();
                self.end(Event::TlsFailed { peer, reason });
                None
            }
        }
    }

    fn identity(&self, certificate: Shown) -> ClientCertificate {
        let Shown {
            names,
            certificate,
            lifetime,
        } = certificate;
        if let Some(remark) = lifetime.remark() {
            let address = address_text(self.from);
            tell_of(
                Level::Warning,
                &facts(&address, "certificate-expiring"),
                &format_args!("{remark} (client {address})"),
            );
        }
        ClientCertificate { names, certificate }
    }

    fn end(&self, event: Event) {
        self.hub.lock().end(self.client.peer, event);
    }

    fn log_no_memory(&self) {
        let address = address_text(self.from);
        tell_of(
            Level::Warning,
            &facts(&address, "no-memory"),
            &format_args!(
                "Out of buffer memory (max_buffered_size). A long message from client {address} \
                 has to wait"
            ),
        );
    }

    fn log_end(&self, error: &LinkError) {
        let address = address_text(self.from);
        let (reason, action, error) = match error {
            LinkError::Read(error) if !is_closed_by_peer(error) => {
                ("read-failed", "reading from", error)
            }
            LinkError::Write(error) if !is_closed_by_peer(error) => {
                ("write-failed", "sending to", error)
            }
            // A node that stops does not wait for the replies to its last messages.
            LinkError::Closed | LinkError::Read(_) | LinkError::Write(_) => {
                let facts = Facts {
                    peer: Some(&address),
                    ..Facts::default()
                };
                let text = format!("Client {address} closed connection");
                return tell_of(Level::Debug, &facts, &text);
            }
        };
        let error = Numbered(error);
        tell_of(
            Level::Error,
            &facts(&address, reason),
            &format_args!(
                "Unhandled error when {action} client {address}. Disconnecting client {error}"
            ),
        );
    }
}

/// Returns the fields of a log line about a failure of a client.
///
/// The line is rate-limited, because a client can cause the failure again and again.
fn facts<'a>(address: &'a str, reason: &'static str) -> Facts<'a> {
    Facts {
        peer: Some(address),
        ..counted(reason)
    }
}

/// Maximum number of replies sent together.
const REPLY_BATCH: usize = 8;

/// Maps a link error to a server event.
fn end_event(peer: PeerId, error: &LinkError) -> Event {
    let client_knows = match error {
        LinkError::Closed => true,
        LinkError::Read(error) | LinkError::Write(error) => is_closed_by_peer(error),
    };
    if client_knows {
        Event::Gone { peer }
    } else {
        Event::Lost { peer }
    }
}

/// Waits for the end of the pause, if there is one.
async fn finished(pause: &mut Option<Pin<Box<Sleep>>>) {
    if let Some(pause) = pause {
        pause.as_mut().await;
    }
}

/// Delay before the next attempt to read a message that did not fit into the memory budget.
const MEMORY_RETRY: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use crate::event_publisher::EventPublisher;
    use crate::hub::Hub;
    use libqdevice::server::{QnetdSettings, Server, ServerConfig};
    use libqdevice::wire::{Echo, Message};
    use qdevice_health::events::{RejectionLimit, Source};
    use qdevice_system::framed::Demand;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn long_message_waits_for_buffer_memory() {
        let settings = QnetdSettings {
            max_buffered_size: 100_000,
            ..QnetdSettings::default()
        };
        let server = Server::new(ServerConfig::default());
        let publisher = EventPublisher::new(Source::Qnetd, RejectionLimit::default());
        let hub = Hub::new(server, &settings, None, None, publisher, 1_000).shared();
        let mut others = hub.lock().memory_share();
        assert!(others.try_reserve(Demand {
            queued: 0,
            total: 50_000
        }));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap());
        let (client, accepted) = tokio::join!(client, listener.accept());
        let ((stream, from), slot) = (accepted.unwrap(), None);
        super::accept(&hub, super::NewClient { stream, from, slot });
        // An unknown option of 30,000 bytes.
        let option = [&[0x7f, 0xff, 0x75, 0x30][..], &vec![0; 30_000]];
        let long = Message::EchoRequest(Echo::received(None, option.concat()));
        let bytes = long.encode(40_000).unwrap();
        let mut client = client.unwrap();
        client.write_all(&bytes).await.unwrap();
        let mut answer = [0; 6];
        let waited = timeout(Duration::from_secs(5), client.read_exact(&mut answer)).await;
        assert!(waited.is_err(), "{answer:?}");
        drop(others);
        client.read_exact(&mut answer).await.unwrap();
    }
}
