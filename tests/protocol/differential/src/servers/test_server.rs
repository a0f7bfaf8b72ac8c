use super::daemon::{Daemon, Program};
use super::link::{Connection, Event};
use crate::trace::{Ending, ServerConfig, Slot, Which};
use std::collections::BTreeMap;
use std::fmt;

/// Running server and the tester's connections to it.
#[derive(Debug)]
pub struct TestServer {
    /// Name in reports.
    pub name: &'static str,
    daemon: Daemon,
    connections: BTreeMap<Slot, Connection>,
    /// Additional connection that only tests whether the server still replies.
    probe: Connection,
    token: u32,
    injected_error: Option<InjectedError>,
}

/// Events of all connections during a step.
pub type ReceivedEvents = BTreeMap<Slot, Vec<Event>>;

/// Failure of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The process exited.
    Crashed(String),
    /// The server does not reply.
    Hung(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crashed(how) => write!(f, "the server exited: {how}"),
            Self::Hung(at) => write!(f, "the server does not reply: {at}"),
        }
    }
}

/// Error injected into the messages of a server, to check that the tester detects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedError {
    /// Inverts the n-th ACK or NACK.
    FlipVote(u32),
    /// Drops the n-th message.
    DropMessage(u32),
}

impl TestServer {
    /// Starts a server.
    ///
    /// # Errors
    ///
    /// The server does not start or does not accept a connection.
    pub fn start(program: &Program, server_config: ServerConfig) -> anyhow::Result<Self> {
        let daemon = Daemon::start(program, server_config)?;
        let mut server = Self {
            name: program.name,
            probe: Connection::connect(daemon.address())?,
            daemon,
            connections: BTreeMap::new(),
            token: TOKENS,
            injected_error: None,
        };
        // The reply shows that the server has accepted and counted the connection.
        server
            .check_probe()
            .map_err(|fault| anyhow::anyhow!("{fault}"))?;
        Ok(server)
    }

    /// Sets the error to inject.
    pub const fn inject_error(&mut self, injected_error: Option<InjectedError>) {
        self.injected_error = injected_error;
    }

    /// Opens a connection.
    ///
    /// # Errors
    ///
    /// The server does not accept connections.
    pub fn connect(&mut self, slot: &Slot) -> Result<(), Fault> {
        match Connection::connect(self.daemon.address()) {
            Ok(connection) => {
                self.connections.insert(slot.clone(), connection);
                Ok(())
            }
            Err(error) => Err(self.diagnose(&format!("cannot connect: {error}"))),
        }
    }

    /// Sends segments so that the server reads each one separately.
    ///
    /// # Errors
    ///
    /// The server does not reply.
    pub fn send(&mut self, slot: &Slot, segments: &[&[u8]]) -> Result<(), Fault> {
        for (index, segment) in segments.iter().enumerate() {
            if index > 0 {
                self.check_probe()?;
            }
            if let Some(connection) = self.connections.get_mut(slot) {
                connection.write(segment);
            }
        }
        Ok(())
    }

    /// Returns the sequence number of an unconfirmed vote and removes the vote from the list.
    ///
    /// With [`Which::Newest`], also removes all earlier votes.
    pub fn take_unconfirmed(&mut self, slot: &Slot, which: Which) -> Option<u32> {
        let unconfirmed = &mut self.connections.get_mut(slot)?.unconfirmed;
        match which {
            Which::Oldest => unconfirmed.pop_front(),
            Which::Newest => {
                let newest = unconfirmed.pop_back();
                unconfirmed.clear();
                newest
            }
        }
    }

    /// Whether a pushed vote is still unconfirmed.
    #[must_use]
    pub fn has_unconfirmed(&self, slot: &Slot) -> bool {
        self.connections
            .get(slot)
            .is_some_and(|connection| !connection.unconfirmed.is_empty())
    }

    /// Closes a connection and waits until the server has closed it too.
    ///
    /// # Errors
    ///
    /// The server does not reply or does not close the connection.
    pub fn end(&mut self, slot: &Slot, how: Ending) -> Result<Vec<Event>, Fault> {
        let Some(mut connection) = self.connections.remove(slot) else {
            return Ok(Vec::new());
        };
        match how {
            Ending::Closed => connection.finish(),
            Ending::Cut => {
                connection.write(&[0, 8, 0, 0, 0, 8, 0, 0, 0]);
                connection.finish();
            }
            Ending::Reset => {
                connection.reset();
                drop(connection);
                self.wait_for_count()?;
                return Ok(vec![Event::Disconnected]);
            }
        }
        let Ok(events) = connection.read_until(u32::MAX) else {
            return Err(self.diagnose(&format!("connection {slot} is not closed")));
        };
        self.wait_for_count()?;
        Ok(events)
    }

    /// Sends an echo request on each connection. [`finish_barrier`](Self::finish_barrier) waits for
    /// the replies.
    pub fn start_barrier<'a>(&mut self, slots: impl IntoIterator<Item = &'a Slot>) {
        self.token = TOKENS | self.token.wrapping_add(1);
        for slot in slots {
            if let Some(connection) = self.connections.get_mut(slot) {
                connection.write_echo(self.token);
            }
        }
    }

    /// Receives on these connections until each echo reply has arrived.
    ///
    /// # Errors
    ///
    /// The server does not reply.
    pub fn finish_barrier<'a>(
        &mut self,
        slots: impl IntoIterator<Item = &'a Slot>,
        received: &mut ReceivedEvents,
    ) -> Result<(), Fault> {
        let mut ended = false;
        for slot in slots {
            let Some(connection) = self.connections.get_mut(slot) else {
                continue;
            };
            let Ok(mut events) = connection.read_until(self.token) else {
                return Err(self.diagnose(&format!("no echo reply on {slot}")));
            };
            if let Some(injected_error) = &mut self.injected_error {
                injected_error.apply(&mut events);
            }
            if connection.ended {
                ended = true;
                self.connections.remove(slot);
            }
            received.entry(slot.clone()).or_default().extend(events);
        }
        if ended { self.wait_for_count() } else { Ok(()) }
    }

    /// Returns the open connections.
    #[must_use]
    pub fn open(&self) -> Vec<Slot> {
        self.connections.keys().cloned().collect()
    }

    /// Sends a command to the local socket. Replaces addresses in the reply by connection names.
    ///
    /// # Errors
    ///
    /// The socket does not reply.
    pub fn ask(&mut self, line: &str) -> Result<String, Fault> {
        let answer = match self.daemon.ask(line) {
            Ok(answer) => answer,
            Err(error) => return Err(self.diagnose(&format!("local socket: {error}"))),
        };
        let mut text = answer.replace(&self.daemon.address().to_string(), "<server>");
        for (slot, connection) in &self.connections {
            text = text.replace(
                &format!("127.0.0.1:{}\n", connection.port),
                &format!("<{slot}>\n"),
            );
        }
        Ok(text)
    }

    /// Resets all connections and waits until the server has closed them.
    ///
    /// # Errors
    ///
    /// The server does not reply.
    pub fn clear(&mut self) -> Result<(), Fault> {
        for (_, mut connection) in std::mem::take(&mut self.connections) {
            connection.reset();
        }
        self.wait_for_count()
    }

    /// Waits until the server's client count matches the open connections.
    fn wait_for_count(&mut self) -> Result<(), Fault> {
        let expected = format!("Connected clients:\t\t{}\n", self.connections.len() + 1);
        for _ in 0..10_000 {
            self.check_probe()?;
            if self.ask("status")?.contains(&expected) {
                return Ok(());
            }
        }
        Err(self.diagnose("a closed connection is still counted"))
    }

    fn check_probe(&mut self) -> Result<(), Fault> {
        self.token = TOKENS | self.token.wrapping_add(1);
        self.probe.write_echo(self.token);
        match self.probe.read_until(self.token) {
            Ok(_) if !self.probe.ended => Ok(()),
            _ => Err(self.diagnose("no echo reply on the first connection")),
        }
    }

    fn diagnose(&mut self, at: &str) -> Fault {
        // An exiting process closes its connections before its exit status is available.
        for _ in 0..1000 {
            if let Some(end) = self.daemon.end() {
                return Fault::Crashed(end);
            }
            std::thread::yield_now();
        }
        Fault::Hung(at.to_owned())
    }
}

/// First sequence number of the tester's echo requests. Scenarios use lower numbers.
const TOKENS: u32 = 0xf000_0000;

impl InjectedError {
    fn apply(&mut self, events: &mut Vec<Event>) {
        events.retain_mut(|one| {
            let Event::Message { body, .. } = one else {
                return true;
            };
            match self {
                Self::FlipVote(left) => {
                    if let Some(at) = vote_at(body) {
                        *left = left.wrapping_sub(1);
                        if *left == 0 {
                            body[at] = 3 - body[at];
                        }
                    }
                    true
                }
                Self::DropMessage(left) => {
                    *left = left.wrapping_sub(1);
                    *left != 0
                }
            }
        });
    }
}

/// Returns the offset of an ACK or NACK in a message body.
fn vote_at(body: &[u8]) -> Option<usize> {
    let ack_or_nack = |window: &[u8]| matches!(window, [0, 19, 0, 1, 1 | 2]);
    body.windows(5).position(ack_or_nack).map(|at| at + 4)
}
