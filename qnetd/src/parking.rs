//! New connections that wait while the threads for TLS handshakes are overloaded.
//!
//! Nodes give up after a few seconds and connect again. If the server answered the first messages
//! of all these attempts, it would have no time left for handshakes. If it left them in the
//! kernel's queue, it would always get the oldest one, whose node is about to give up.

use crate::handshakes::MAX_WAIT;
use std::collections::VecDeque;
use tokio::time::Instant;

/// Connections in the order of their arrival. Nothing is read from them yet.
#[derive(Debug)]
pub(crate) struct Parking<T>(VecDeque<(Instant, T)>);

impl<T> Parking<T> {
    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds connections, and closes those that have waited too long. Returns their number.
    pub(crate) fn add(&mut self, connections: impl IntoIterator<Item = T>) -> usize {
        let now = Instant::now();
        self.0.extend(connections.into_iter().map(|one| (now, one)));
        let expired = self
            .0
            .partition_point(|(since, _)| now - *since >= MAX_WAIT);
        self.0.drain(..expired).count()
    }

    /// Removes the `count` newest connections.
    pub(crate) fn take_newest(&mut self, count: usize) -> impl Iterator<Item = T> {
        let first = self.0.len().saturating_sub(count);
        self.0.drain(first..).map(|(_, connection)| connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn newest_goes_first_and_oldest_expires() {
        let mut parking = Parking::new();
        parking.add([1, 2]);
        tokio::time::advance(MAX_WAIT / 2).await;
        parking.add([3, 4, 5]);
        assert_eq!(parking.take_newest(2).collect::<Vec<_>>(), [4, 5]);
        tokio::time::advance(MAX_WAIT / 2).await;
        assert_eq!(parking.add([]), 2);
        assert_eq!(parking.take_newest(9).collect::<Vec<_>>(), [3]);
    }
}
