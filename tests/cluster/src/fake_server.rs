//! Fake servers on the port of qnetd.

use crate::clock::Moment;
use crate::conf::QNETD;
use crate::interrupt;
use anyhow::{Result, bail};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::str::FromStr;
use std::sync::mpsc;
use std::time::Duration;
use std::{fmt, fs, thread};

/// Behaviour of a fake server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FakeServer {
    /// Replies with an invalid message.
    Garbage,
    /// Accepts connections but never replies.
    Mute,
    /// Closes every connection immediately.
    Closed,
    /// Passes everything on to the real arbiter, and delays its replies by the milliseconds in
    /// [`DELAY_FILE`].
    Slow,
}

/// File on the host of a [`FakeServer::Slow`].
pub const DELAY_FILE: &str = "/etc/corosync/delay";

/// File on the host of a fake server that changes its behaviour for new connections.
pub const BEHAVIOUR_FILE: &str = "/etc/corosync/behaviour";

/// Serves until the process is killed.
pub fn serve(mut fake_server: FakeServer) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))?;
    for stream in listener.incoming() {
        let stream = stream?;
        let requested = fs::read_to_string(BEHAVIOUR_FILE).unwrap_or_default();
        fake_server = requested.parse().unwrap_or(fake_server);
        // One thread per connection: clients must not wait for each other.
        thread::spawn(move || serve_client(stream, fake_server));
    }
    Ok(())
}

const PORT: u16 = 5403;

/// Reply to PREINIT with an option that is longer than the whole message.
///
/// The message type is valid, because an unknown type makes the C qdevice exit.
const GARBAGE: [u8; 10] = [0, 1, 0, 0, 0, 4, 0, 0, 0xff, 0xff];

fn serve_client(mut stream: TcpStream, fake_server: FakeServer) {
    match fake_server {
        // Dropping the stream would send a reset instead whenever the client's message has already
        // arrived.
        FakeServer::Closed => drop(stream.shutdown(Shutdown::Write)),
        // The client notices a failure, because its connection ends.
        FakeServer::Slow => return drop(pass_on(stream)),
        FakeServer::Mute => {}
        // Writing fails if the client has already disconnected.
        FakeServer::Garbage => drop(stream.write_all(&GARBAGE)),
    }
    while stream.read(&mut [0; 512]).is_ok_and(|read| read > 0) {}
}

/// Connects a client to the real arbiter, until one of them disconnects.
fn pass_on(mut client: TcpStream) -> Result<()> {
    let mut server = TcpStream::connect((QNETD, PORT))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || {
        let copied = io::copy(&mut from_client, &mut to_server);
        copied.and(to_server.shutdown(Shutdown::Both))
    });
    let (sender, delayed) = mpsc::channel::<(Moment, Vec<u8>)>();
    thread::spawn(move || {
        for (due, bytes) in delayed {
            interrupt::pause(due.left())?;
            client.write_all(&bytes)?;
        }
        anyhow::Ok(client.shutdown(Shutdown::Both)?)
    });
    loop {
        let mut bytes = [0; 4096];
        let length = server.read(&mut bytes)?;
        if length == 0 {
            return Ok(());
        }
        let delay = Duration::from_millis(fs::read_to_string(DELAY_FILE)?.parse()?);
        sender.send((Moment::now() + delay, bytes[..length].to_vec()))?;
    }
}

impl fmt::Display for FakeServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Garbage => "garbage",
            Self::Mute => "mute",
            Self::Closed => "closed",
            Self::Slow => "slow",
        })
    }
}

impl FromStr for FakeServer {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        for one in [Self::Garbage, Self::Mute, Self::Closed, Self::Slow] {
            if one.to_string() == text {
                return Ok(one);
            }
        }
        bail!("unknown fake server: {text}")
    }
}
