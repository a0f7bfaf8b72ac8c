//! Runs a script against a server.

use crate::clock;
use crate::connection::Connection;
use crate::script::{Action, Peer, Script, Step, TIMEOUT, bytes_of, echo, echo_reply};
use bed::wire::Arrival;
use libqdevice::wire::{Deframer, Message, ServerError};
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

/// Failed step of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Number of the step, from 1.
    pub step: usize,
    /// Expected result.
    pub expected: String,
    /// Actual result.
    pub actual: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "step {}: {}, but {}",
            self.step, self.expected, self.actual
        )
    }
}

/// Runs a script, then closes its connections. Passes each message sent or received to `trace`.
///
/// The server must send nothing after the last step.
///
/// # Errors
/// The first step that fails.
pub fn run(
    script: &Script,
    address: SocketAddr,
    trace: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let mut session = Session {
        address,
        connections: BTreeMap::new(),
        order: Vec::new(),
        trace,
    };
    let result = session.run_steps(&script.steps);
    let closed = session.close_all();
    result?;
    closed.map_err(|actual| {
        let expected = "all connections close".to_owned();
        Failure {
            step: script.steps.len() + 1,
            expected,
            actual,
        }
    })
}

struct Session<'a> {
    address: SocketAddr,
    connections: BTreeMap<Peer, Connection>,
    /// Open connections, oldest first.
    order: Vec<Peer>,
    trace: &'a mut dyn FnMut(&str),
}

impl Session<'_> {
    fn run_steps(&mut self, steps: &[Step]) -> Result<(), Failure> {
        for (index, step) in steps.iter().enumerate() {
            self.perform(step).map_err(|actual| Failure {
                step: index + 1,
                expected: expected(step),
                actual,
            })?;
        }
        for peer in self.order.clone() {
            let step = Step {
                peer,
                action: Action::Quiet(0x00ed_0000),
            };
            self.perform(&step).map_err(|actual| Failure {
                step: steps.len() + 1,
                expected: expected(&step),
                actual,
            })?;
        }
        Ok(())
    }

    fn perform(&mut self, step: &Step) -> Result<(), String> {
        let peer = step.peer;
        match &step.action {
            Action::Connect => self.connect(peer),
            Action::Send(bytes) => self.send(peer, bytes),
            Action::SendUncounted(bytes) => self.send_uncounted(peer, bytes),
            Action::Receive(expected) => self.receive(peer, expected),
            Action::Ends { after, until } => self.ends(peer, *after, *until),
            Action::Quiet(number) => self.quiet(peer, *number),
            Action::Silence(time) => {
                let arrival = self.arrival(peer, *time)?;
                check(arrival == Arrival::Nothing, &arrival)
            }
            Action::HalfClose => text(self.connection(peer)?.half_close()),
            Action::Close => self.close(peer),
        }
    }

    fn connect(&mut self, peer: Peer) -> Result<(), String> {
        let connection = text(Connection::open(self.address, TIMEOUT))?;
        self.connections.insert(peer, connection);
        self.order.push(peer);
        Ok(())
    }

    fn connection(&mut self, peer: Peer) -> Result<&mut Connection, String> {
        self.connections
            .get_mut(&peer)
            .ok_or_else(|| format!("{} is not connected", peer.0))
    }

    fn send(&mut self, peer: Peer, bytes: &[u8]) -> Result<(), String> {
        (self.trace)(&format!("# {}\n> {}", peer.0, hex(bytes)));
        text(self.connection(peer)?.send(bytes))
    }

    fn send_uncounted(&mut self, peer: Peer, bytes: &[u8]) -> Result<(), String> {
        (self.trace)(&format!("# {}\n> {}", peer.0, hex(bytes)));
        text(self.connection(peer)?.send_uncounted(bytes))
    }

    fn arrival(&mut self, peer: Peer, timeout: Duration) -> Result<Arrival, String> {
        let arrival = text(self.connection(peer)?.receive(timeout))?;
        if let Arrival::Frame(bytes) = &arrival {
            (self.trace)(&format!("# {}\n< {}", peer.0, hex(bytes)));
        }
        Ok(arrival)
    }

    fn receive(&mut self, peer: Peer, expected: &[u8]) -> Result<(), String> {
        let arrival = self.arrival(peer, TIMEOUT)?;
        check(
            matches!(&arrival, Arrival::Frame(bytes) if bytes == expected),
            &arrival,
        )
    }

    fn ends(&mut self, peer: Peer, after: Duration, until: Duration) -> Result<(), String> {
        let start = self.connection(peer)?.last_activity();
        let Some(timeout) = clock::remaining(start, until) else {
            return Err("the time limit had passed before the step began".to_owned());
        };
        let arrival = self.arrival(peer, timeout)?;
        check(arrival == Arrival::End, &arrival)?;
        let took = clock::now().saturating_duration_since(start);
        self.forget(peer);
        if took < after {
            return Err(format!(
                "the server closed it after {} ms",
                took.as_millis()
            ));
        }
        Ok(())
    }

    /// Checks that the server sends nothing before the reply to an echo request.
    ///
    /// Before INIT, that reply is an error.
    fn quiet(&mut self, peer: Peer, number: u32) -> Result<(), String> {
        self.send(peer, &bytes_of(&echo(number)))?;
        let refusal = ServerError {
            seq: Some(number),
            error: Some(11),
        };
        let answers = [echo_reply(number), Message::ServerError(refusal)].map(|m| bytes_of(&m));
        let arrival = self.arrival(peer, TIMEOUT)?;
        check(
            matches!(&arrival, Arrival::Frame(bytes) if answers.contains(bytes)),
            &arrival,
        )
    }

    /// Closes a connection and ignores messages that still arrive.
    fn close(&mut self, peer: Peer) -> Result<(), String> {
        text(self.connection(peer)?.half_close())?;
        let mut arrival = self.arrival(peer, TIMEOUT)?;
        while matches!(arrival, Arrival::Frame(_)) {
            arrival = self.arrival(peer, TIMEOUT)?;
        }
        self.forget(peer);
        check(arrival == Arrival::End, &arrival)
    }

    fn forget(&mut self, peer: Peer) {
        self.connections.remove(&peer);
        self.order.retain(|&other| other != peer);
    }

    /// Closes all connections, the newest first.
    fn close_all(&mut self) -> Result<(), String> {
        let mut left = Ok(());
        while let Some(&peer) = self.order.last() {
            left = left.and(self.close(peer));
            self.forget(peer);
        }
        left
    }
}

fn check(good: bool, arrival: &Arrival) -> Result<(), String> {
    if good { Ok(()) } else { Err(shown(arrival)) }
}

fn text<T>(result: std::io::Result<T>) -> Result<T, String> {
    result.map_err(|error| error.to_string())
}

fn expected(step: &Step) -> String {
    let peer = step.peer.0;
    match &step.action {
        Action::Connect => format!("{peer} connects"),
        Action::Send(bytes) | Action::SendUncounted(bytes) => {
            format!("{peer} sends {}", described(bytes))
        }
        Action::Receive(bytes) => format!("{peer} receives {}", described(bytes)),
        Action::Ends { after, until } => format!(
            "the server closes the connection of {peer} after {} to {} ms",
            after.as_millis(),
            until.as_millis()
        ),
        Action::Quiet(_) => format!("{peer} receives nothing before the reply to its echo"),
        Action::Silence(time) => format!("{peer} receives nothing for {} ms", time.as_millis()),
        Action::HalfClose => format!("{peer} closes its sending side"),
        Action::Close => format!("{peer} disconnects"),
    }
}

fn shown(arrival: &Arrival) -> String {
    match arrival {
        Arrival::Frame(bytes) => format!("it received {}", described(bytes)),
        Arrival::End => "the server closed the connection".to_owned(),
        Arrival::Nothing => "it received nothing".to_owned(),
    }
}

/// Formats a message as text, followed by its first 60 bytes in hexadecimal.
fn described(bytes: &[u8]) -> String {
    let hex = hex(&bytes[..bytes.len().min(60)]);
    match Deframer::new(usize::MAX).next_frame(&mut &bytes[..]) {
        Some(Ok(message)) => format!("{message:?} ({hex})"),
        Some(Err(_)) | None => format!("{hex} ({} bytes)", bytes.len()),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Dialect;
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    const A: Peer = Peer('A');

    /// Starts a server that sends `bytes` to one client.
    ///
    /// If `closes` is true, the server then closes the connection. Otherwise it waits for the
    /// client to disconnect.
    fn server(bytes: Vec<u8>, closes: bool) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            client.write_all(&bytes).unwrap();
            if !closes {
                let _ = client.read_to_end(&mut Vec::new());
            }
        });
        address
    }

    fn failure(address: SocketAddr, write: fn(&mut Script)) -> Failure {
        let mut script = Script::new("test", Dialect::Ours);
        write(&mut script);
        run(&script, address, &mut |_| {}).unwrap_err()
    }

    #[test]
    fn wrong_reply_fails_its_step() {
        let address = server(bytes_of(&echo_reply(2)), false);
        let failure = failure(address, |s| {
            s.connect(A);
            s.expect_message(A, echo_reply(1));
        });
        assert_eq!(failure.step, 2);
        assert!(
            failure.actual.contains("00090000000800000004000000"),
            "{failure}"
        );
    }

    #[test]
    fn message_after_last_step_fails() {
        let twice = bytes_of(&echo_reply(1)).repeat(2);
        let failure = failure(server(twice, false), |s| {
            s.connect(A);
            s.expect_message(A, echo_reply(1));
        });
        assert_eq!(failure.step, 3);
    }

    #[test]
    fn early_disconnect_fails() {
        let failure = failure(server(Vec::new(), true), |s| {
            s.connect(A);
            s.expect_disconnect_between(A, 60_000, 120_000);
        });
        assert_eq!(
            (
                failure.step,
                failure.actual.starts_with("the server closed it after")
            ),
            (2, true)
        );
    }

    #[test]
    fn disconnect_is_not_silence() {
        let failure = failure(server(Vec::new(), true), |s| {
            s.connect(A);
            s.expect_nothing_for(A, 60_000);
        });
        assert_eq!(
            (failure.step, failure.actual.as_str()),
            (2, "the server closed the connection")
        );
    }
}
