use crate::clock::{self, Micros};
use crate::member::{Member, Received};
use anyhow::{Context as _, Result, bail};
use libqdevice::base::{SplitMix64, Vote};
use mio::event::Event;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Simulated clusters of two nodes. One thread runs all of them, to leave most of the CPU to the
/// server.
pub(crate) struct Fleet {
    pub(crate) members: Vec<Member>,
    /// Response times of heartbeats since the list was last cleared.
    pub(crate) echoes: Vec<Micros>,
    /// Votes received since the list was last cleared.
    pub(crate) votes: Vec<Voted>,
    /// Number of connections that failed or were closed by the server.
    pub(crate) lost: u64,
    /// Number of heartbeats skipped because the reply to the previous one was outstanding.
    pub(crate) late: u64,
    address: SocketAddr,
    poll: Poll,
    events: Events,
    buffer: Vec<u8>,
    received: Vec<Received>,
    /// Start times and timeouts of connection attempts, each with the index of the member.
    retries: BinaryHeap<Reverse<(Micros, usize)>>,
    on_loss: OnLoss,
    rng: SplitMix64,
    acked: usize,
    heartbeats: Option<HeartbeatSchedule>,
}

/// A vote received by a member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Voted {
    pub(crate) member: usize,
    pub(crate) vote: Vote,
    pub(crate) ring: u64,
    pub(crate) at: Micros,
}

/// Timeout of a connection attempt. After a failed attempt, members try again after a random delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnLoss {
    /// Timeout of the kernel. It is long, so that a slow server does not cause additional attempts.
    Wait,
    /// Eight seconds, like qdevice.
    Retry,
}

/// Spreads the heartbeats of all members evenly over each period.
struct HeartbeatSchedule {
    begin: Micros,
    period: Micros,
    sent: u64,
}

impl Fleet {
    /// Creates clusters without connecting them.
    pub(crate) fn new(address: SocketAddr, clusters: usize, on_loss: OnLoss) -> Result<Self> {
        let member = |index: usize| {
            let node = if index.is_multiple_of(2) { 1 } else { 2 };
            Member::new(index / 2, node, source(index))
        };
        Ok(Self {
            members: (0..clusters * 2).map(member).collect(),
            echoes: Vec::new(),
            votes: Vec::new(),
            lost: 0,
            late: 0,
            address,
            poll: Poll::new()?,
            events: Events::with_capacity(1024),
            buffer: vec![0; 65_536],
            received: Vec::new(),
            retries: BinaryHeap::new(),
            on_loss,
            rng: SplitMix64::new(clock::now()),
            acked: 0,
            heartbeats: None,
        })
    }

    /// Connects all members at random times within `spread`.
    pub(crate) fn connect_all(&mut self, spread: Micros) {
        let now = clock::now();
        let spread = u32::try_from(spread).unwrap_or(u32::MAX);
        for index in 0..self.members.len() {
            let at = now + Micros::from(self.rng.below(spread));
            self.retries.push(Reverse((at, index)));
        }
    }

    /// Returns the number of members that have received an ACK.
    pub(crate) const fn acked(&self) -> usize {
        self.acked
    }

    /// Starts heartbeats: one per member and period.
    pub(crate) fn start_heartbeats(&mut self, period: Micros) {
        let begin = clock::now();
        self.heartbeats = Some(HeartbeatSchedule {
            begin,
            period,
            sent: 0,
        });
    }

    /// Runs the members until `done` returns true.
    ///
    /// # Errors
    ///
    /// `time_limit` has passed, or a system call failed.
    pub(crate) fn run_until(
        &mut self,
        time_limit: Micros,
        what: &str,
        mut done: impl FnMut(&mut Self) -> Result<bool>,
    ) -> Result<()> {
        let end = clock::now() + time_limit;
        while !done(self)? {
            if clock::now() > end {
                bail!(
                    "{what}: timed out after {} s; {} of {} members have a vote",
                    clock::seconds(time_limit),
                    self.acked,
                    self.members.len()
                );
            }
            self.run_once(end)?;
        }
        Ok(())
    }

    /// Runs the members for a time.
    pub(crate) fn run_for(&mut self, duration: Micros) -> Result<()> {
        let end = clock::now() + duration;
        while clock::now() < end {
            self.run_once(end)?;
        }
        Ok(())
    }

    /// Handles due connections and heartbeats, then waits for events until `end` at the latest.
    fn run_once(&mut self, end: Micros) -> Result<()> {
        let deadlines = [self.connect_due()?, self.heartbeat_due()?];
        let next = deadlines.into_iter().flatten().fold(end, Micros::min);
        let wait = next.saturating_sub(clock::now());
        // The system rounds up to milliseconds.
        let polled = self
            .poll
            .poll(&mut self.events, Some(Duration::from_micros(wait)));
        if let Err(error) = polled {
            if error.kind() == std::io::ErrorKind::Interrupted {
                return Ok(());
            }
            return Err(error.into());
        }
        let events = std::mem::replace(&mut self.events, Events::with_capacity(0));
        for event in &events {
            let Token(index) = event.token();
            if self.serve(index, event).is_err() {
                self.disconnect(index);
            }
        }
        self.events = events;
        Ok(())
    }

    fn serve(&mut self, index: usize, event: &Event) -> Result<()> {
        let member = &mut self.members[index];
        if event.is_writable() {
            member.flush()?;
        }
        let was_acked = member.acked;
        let outcome = member.receive(&mut self.buffer, &mut self.received);
        self.acked += usize::from(member.acked && !was_acked);
        let at = clock::now();
        for received in self.received.drain(..) {
            match received {
                Received::Echo(heartbeat_sent) => self.echoes.push(at - heartbeat_sent),
                Received::Vote(vote, ring) => self.votes.push(Voted {
                    member: index,
                    vote,
                    ring,
                    at,
                }),
            }
        }
        outcome
    }

    fn disconnect(&mut self, index: usize) {
        self.lost += 1;
        let member = &mut self.members[index];
        self.acked -= usize::from(member.acked);
        member.acked = false;
        member.stream = None;
        let rest = Micros::from(self.rng.below(MAX_RECONNECT_DELAY));
        self.retries.push(Reverse((clock::now() + rest, index)));
    }

    /// Starts due connection attempts. Returns the time of the next one.
    fn connect_due(&mut self) -> Result<Option<Micros>> {
        for _ in 0..AT_ONCE {
            let Some(&Reverse((at, index))) = self.retries.peek() else {
                return Ok(None);
            };
            if at > clock::now() {
                return Ok(Some(at));
            }
            self.retries.pop();
            if self.members[index].stream.is_none() {
                self.connect(index).context("connect")?;
            } else if !self.members[index].connected {
                // The attempt has timed out.
                self.disconnect(index);
            }
        }
        // More attempts are due, but replies are handled first.
        Ok(Some(0))
    }

    fn connect(&mut self, index: usize) -> Result<()> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket =
            rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?;
        rustix::net::bind(&socket, &self.members[index].from)?;
        rustix::net::sockopt::set_tcp_nodelay(&socket, true)?;
        match rustix::net::connect(&socket, &self.address) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(_) => {
                self.disconnect(index);
                return Ok(());
            }
        }
        let mut stream = TcpStream::from_std(socket.into());
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll
            .registry()
            .register(&mut stream, Token(index), interest)?;
        let now = clock::now();
        self.members[index].begin(stream)?;
        if self.on_loss == OnLoss::Retry {
            self.retries.push(Reverse((now + CONNECT_TIMEOUT, index)));
        }
        Ok(())
    }

    /// Sends due heartbeats. Returns the time of the next one.
    fn heartbeat_due(&mut self) -> Result<Option<Micros>> {
        let count = self.members.len() as u64;
        loop {
            let Some(heartbeats) = &mut self.heartbeats else {
                return Ok(None);
            };
            let due = heartbeats.begin + heartbeats.sent * heartbeats.period / count;
            let now = clock::now();
            if due > now {
                return Ok(Some(due));
            }
            let index = usize::try_from(heartbeats.sent % count)?;
            heartbeats.sent += 1;
            let member = &mut self.members[index];
            if member.heartbeat_sent.is_some() {
                self.late += 1;
            } else if member.acked && member.send_heartbeat(now).is_err() {
                self.disconnect(index);
            }
        }
    }
}

/// Returns the source address of a member. Only 200 members share an address, so that ports do not
/// run out.
pub(crate) fn source(index: usize) -> SocketAddr {
    let host = u16::try_from(index / 200 + 1).unwrap_or(u16::MAX);
    let [high, low] = host.to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(127, 1, high, low), 0))
}

/// Maximum number of connection attempts before the members handle replies again.
const AT_ONCE: usize = 64;

/// Default connection timeout of qdevice.
pub(crate) const CONNECT_TIMEOUT: Micros = 8 * clock::SECOND;

/// Longest delay before qdevice reconnects, in microseconds.
pub(crate) const MAX_RECONNECT_DELAY: u32 = 4_500_000;
