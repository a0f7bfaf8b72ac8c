//! Asks a daemon on its local socket.

use crate::deadline::{time_left, within};
use crate::ipc::{Command, NotSendable, QnetdJson, RequestError, Status, command_line};
use crate::ipc_client::{AskError, ask, connect};
use crate::problem::Problem;
use libqdevice::base::{Millis, Verbosity, shell_word};
use rustix::net::sockopt::socket_peercred;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, UCred, socket_with};
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Socket of a daemon that answers in JSON.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    socket: &'a Path,
}

/// Request that the daemon answers in text, like those of the C tools.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextRequest {
    pub command: Command,
    pub verbosity: Verbosity,
    pub cluster: Option<Vec<u8>>,
}

impl TextRequest {
    pub const fn brief(command: Command) -> Self {
        Self {
            command,
            verbosity: Verbosity::Brief,
            cluster: None,
        }
    }

    pub fn line(&self) -> Result<Vec<u8>, NotSendable> {
        command_line(
            self.command,
            self.verbosity,
            self.cluster.as_deref(),
            LINE_MAX,
        )
    }
}

/// Reason why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    #[error("{0}")]
    Connect(io::Error),
    #[error("The daemon did not respond in time")]
    Late,
    #[error("{0}")]
    Refused(String),
    #[error("This daemon does not support JSON, because it is the C version")]
    NoJson,
    /// The request needs a cluster name, because not exactly one of these clusters is connected.
    #[error("{}", no_cluster(&choice(.0)))]
    NoCluster(Vec<String>),
    /// The operand of `what-if` or `--without` is invalid, or names an unknown node.
    #[error("{0}")]
    Split(RequestError),
    #[error("{0}")]
    Quorum(String),
    #[error("{0}")]
    Ask(AskError),
    /// The request does not fit the protocol.
    #[error("Can't store command: {0}")]
    NotSendable(NotSendable),
    #[error("Can't read the daemon's answer: {0}")]
    NotRead(serde_json::Error),
}

pub fn no_cluster(choice: &str) -> Problem {
    Problem::by_hand("Cluster name missing", format!("add -c NAME{choice}"))
}

/// Lists the connected clusters as the end of a sentence.
fn choice(names: &[String]) -> String {
    let shown: Vec<String> = names.iter().take(5).map(|name| shell_word(name)).collect();
    let more = if names.len() > shown.len() {
        ", ..."
    } else {
        ""
    };
    match &shown[..] {
        [] => " (no cluster is connected now)".to_owned(),
        shown => format!(" with one of these: {}{more}", shown.join(", ")),
    }
}

impl<'a> Source<'a> {
    pub const fn at(socket: &'a Path) -> Self {
        Self { socket }
    }

    pub const fn socket(self) -> &'a Path {
        self.socket
    }

    /// Returns the user and group of the daemon. `None` if it does not run.
    pub fn user(self) -> Option<(u32, u32)> {
        let user = self.credentials()?;
        Some((user.uid.as_raw(), user.gid.as_raw()))
    }

    /// Returns the process id of the daemon. `None` if it does not run.
    pub fn process(self) -> Option<i32> {
        let user = self.credentials()?;
        Some(user.pid.as_raw_nonzero().get())
    }

    fn credentials(self) -> Option<UCred> {
        // This needs no reply. It waits only if earlier clients have filled the queue of a daemon
        // that hangs.
        let daemon = match time_left() {
            Some(_) => within(Millis(10), || self.connect()),
            None => self.connect(),
        };
        socket_peercred(daemon.ok()?).ok()
    }

    /// Connects within the current time limit. The limit applies to each silence, so a long reply
    /// arrives in full.
    fn connect(self) -> io::Result<UnixStream> {
        let Some(left) = time_left() else {
            return connect(self.socket);
        };
        let socket = socket_with(
            AddressFamily::UNIX,
            SocketType::STREAM,
            SocketFlags::CLOEXEC,
            None,
        )?;
        let stream = UnixStream::from(socket);
        // A timeout must not be zero. That for writing also applies to connecting.
        let timeout = Some(left.max(Duration::from_millis(1)));
        stream.set_read_timeout(timeout)?;
        stream.set_write_timeout(timeout)?;
        rustix::net::connect(&stream, &SocketAddrUnix::new(self.socket)?)?;
        Ok(stream)
    }

    /// Sends a request and copies the reply to `out` as it arrives.
    pub fn pass_on(self, line: &[u8], out: &mut dyn Write) -> Result<(), Failed> {
        let daemon = match self.connect() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(Failed::Late),
            result => result.map_err(Failed::Connect)?,
        };
        let mut refused = Vec::new();
        match ask(daemon, line, out, &mut refused) {
            Ok(Status::Ok) => Ok(()),
            Ok(Status::Error) => Err(refusal(&refused)),
            Err(AskError::Read(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(Failed::Late)
            }
            Err(error) => Err(Failed::Ask(error)),
        }
    }

    /// Sends a request and returns the text of the reply.
    pub fn text(self, request: &TextRequest) -> Result<String, Failed> {
        let mut text = Vec::new();
        self.pass_on(&request.line().map_err(Failed::NotSendable)?, &mut text)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Sends a request and parses the reply.
    pub fn read<T: DeserializeOwned>(self, line: &[u8]) -> Result<T, Failed> {
        let mut text = Vec::new();
        self.pass_on(line, &mut text)?;
        serde_json::from_slice(&text).map_err(Failed::NotRead)
    }

    /// Reads the answer of the server.
    pub fn ask<T: DeserializeOwned>(self, request: &QnetdJson) -> Result<T, Failed> {
        self.read(&request.line(LINE_MAX).map_err(Failed::NotSendable)?)
    }
}

fn refusal(text: &[u8]) -> Failed {
    let whole = String::from_utf8_lossy(text);
    let text = whole.strip_prefix("Error: ").unwrap_or(&whole);
    if text.starts_with("Unknown command 'json'") {
        Failed::NoJson
    } else {
        Failed::Refused(text.to_owned())
    }
}

/// Maximum length of a request in bytes, as in the C tools.
pub const LINE_MAX: usize = 4095;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_daemon_without_json() {
        let refused = |text: &str| refusal(text.as_bytes());
        assert!(matches!(
            refused("Error: Unknown command 'json'\n"),
            Failed::NoJson
        ));
        assert!(matches!(
            refused("Error: No JSON for 'x'\n"),
            Failed::Refused(text) if text == "No JSON for 'x'\n"
        ));
    }
}
