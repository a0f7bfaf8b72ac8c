use crate::clock;
use bed::wire::{Arrival, Client};
use std::io::{self, Write as _};
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

/// Connection to the server under test, with the start of its dead peer detection timer.
#[derive(Debug)]
pub(crate) struct Connection {
    client: Client,
    last_activity: Instant,
}

impl Connection {
    pub(crate) fn open(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        Ok(Self {
            client: Client::open(address, timeout)?,
            last_activity: clock::now(),
        })
    }

    /// Returns the time at which [`send`](Self::send) was last called.
    pub(crate) const fn last_activity(&self) -> Instant {
        self.last_activity
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        // Taken before the write: the server cannot receive the bytes earlier.
        self.last_activity = clock::now();
        self.send_uncounted(bytes)
    }

    /// Sends bytes that do not restart the server's dead peer detection timer.
    pub(crate) fn send_uncounted(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.client.stream.write_all(bytes)
    }

    pub(crate) fn half_close(&self) -> io::Result<()> {
        self.client.stream.shutdown(Shutdown::Write)
    }

    pub(crate) fn receive(&mut self, timeout: Duration) -> io::Result<Arrival> {
        self.client.arrival_within(timeout)
    }
}
