//! New connections that wait while the threads for TLS handshakes are overloaded.
//!
//! Nodes give up after a few seconds and connect again. If the server answered the first messages
//! of all these attempts, it would have no time left for handshakes. If it left them in the
//! kernel's queue, it would always get the oldest one, whose node is about to give up. So it only
//! peeks at the first message, and serves the nodes that need no handshake.

use crate::connection_limit::Slot;
use crate::handshakes::MAX_WAIT;
use libqdevice::wire::{Deframer, Message, PreInit};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// A connection that the server has accepted, but has not read from.
#[derive(Debug)]
pub(crate) struct NewClient {
    pub(crate) stream: TcpStream,
    pub(crate) from: SocketAddr,
    /// `None` if the connection does not count against the limits yet.
    pub(crate) slot: Option<Slot>,
}

/// Waiting connections, each list in the order of their arrival.
#[derive(Debug, Default)]
pub(crate) struct Parking {
    /// Connections whose first message has not been seen yet.
    unsorted: Vec<(Instant, NewClient)>,
    /// Connections that may need a handshake.
    parked: VecDeque<(Instant, NewClient)>,
}

impl Parking {
    pub(crate) fn len(&self) -> usize {
        self.unsorted.len() + self.parked.len()
    }

    pub(crate) fn add(&mut self, client: NewClient) {
        self.unsorted.push((Instant::now(), client));
    }

    /// Removes the connections whose PREINIT shows that they need no handshake.
    pub(crate) fn take_plain(&mut self, is_plain: impl Fn(&PreInit) -> bool) -> Vec<NewClient> {
        let now = Instant::now();
        let mut plain = Vec::new();
        for (since, client) in std::mem::take(&mut self.unsorted) {
            match peek_preinit(&client.stream) {
                Poll::Ready(Some(request)) if is_plain(&request) => plain.push(client),
                Poll::Pending if now - since < FIRST_MESSAGE => self.unsorted.push((since, client)),
                Poll::Ready(_) | Poll::Pending => self.parked.push_back((now, client)),
            }
        }
        plain
    }

    /// Closes the connections that have waited too long, and as many more of the oldest as are
    /// needed to keep at most `room`. Returns their number.
    pub(crate) fn close_oldest(&mut self, room: usize) -> usize {
        let now = Instant::now();
        let expired = self
            .parked
            .partition_point(|(since, _)| now - *since >= MAX_WAIT);
        let surplus = self.len().saturating_sub(room).min(self.parked.len());
        self.parked.drain(..expired.max(surplus)).count()
    }

    /// Removes the `count` newest connections.
    pub(crate) fn take_newest(&mut self, count: usize) -> impl Iterator<Item = NewClient> {
        self.parked.extend(self.unsorted.drain(..));
        let first = self.parked.len().saturating_sub(count);
        self.parked.drain(first..).map(|(_, client)| client)
    }
}

/// Returns the first message of a client, and leaves it unread. `None` if it is not a PREINIT.
fn peek_preinit(stream: &TcpStream) -> Poll<Option<PreInit>> {
    let mut bytes = [0; PREINIT_SIZE];
    let mut arrived = ReadBuf::new(&mut bytes);
    // The caller looks again after a pause, so nothing has to wake it.
    let peeked = stream.poll_peek(&mut Context::from_waker(Waker::noop()), &mut arrived);
    peeked.map(|_| {
        let first = Deframer::new(PREINIT_SIZE).next_frame(&mut arrived.filled());
        if let Some(Ok(Message::PreInit(request))) = first {
            Some(request)
        } else {
            None
        }
    })
}

/// Enough for a PREINIT with the longest cluster name.
const PREINIT_SIZE: usize = 512;

/// Time after which a silent connection is parked without another look.
const FIRST_MESSAGE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Parks `count` connections that the clients have closed, and returns their ports.
    async fn park(parking: &mut Parking, count: usize) -> Vec<u16> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut ports = Vec::new();
        for _ in 0..count {
            drop(std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap());
            let (stream, from) = listener.accept().await.unwrap();
            stream.readable().await.unwrap();
            ports.push(from.port());
            let slot = None;
            parking.add(NewClient { stream, from, slot });
        }
        assert!(parking.take_plain(|_| true).is_empty());
        ports
    }

    fn newest(parking: &mut Parking, count: usize) -> Vec<u16> {
        let clients = parking.take_newest(count);
        clients.map(|client| client.from.port()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn newest_goes_first_and_oldest_expires() {
        let mut parking = Parking::default();
        park(&mut parking, 2).await;
        tokio::time::advance(MAX_WAIT / 2).await;
        let later = park(&mut parking, 3).await;
        assert_eq!(newest(&mut parking, 2), later[1..]);
        tokio::time::advance(MAX_WAIT / 2).await;
        assert_eq!(parking.close_oldest(100), 2);
        assert_eq!(newest(&mut parking, 9), later[..1]);
    }

    #[tokio::test]
    async fn oldest_makes_room() {
        let mut parking = Parking::default();
        let ports = park(&mut parking, 3).await;
        assert_eq!(parking.close_oldest(2), 1);
        assert_eq!(newest(&mut parking, 9), ports[1..]);
    }
}
