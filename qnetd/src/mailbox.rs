use crate::handshakes::Handshake;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

/// Content of a mailbox.
#[derive(Debug, Default)]
pub(crate) struct Mail {
    /// Encoded messages to send.
    pub(crate) frames: VecDeque<Vec<u8>>,
    /// Handshake to start after sending them.
    pub(crate) start_tls: Option<Box<Handshake>>,
}

/// The hub's end of the mailbox of one connection. Dropping it closes the connection.
#[derive(Debug)]
pub(crate) struct Sender(Arc<Mailbox>);

/// The connection's end of its mailbox.
#[derive(Debug)]
pub(crate) struct Receiver(Arc<Mailbox>);

/// Error: the mailbox is full.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Full;

/// Bounded queue of messages to one client.
///
/// Each client has one, which is usually empty. A tokio channel would use a kilobyte for it.
#[derive(Debug)]
struct Mailbox {
    max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    mail: Mail,
    /// Whether the hub or the connection has dropped its end.
    closed: bool,
    waker: Option<Waker>,
}

/// Creates a mailbox for up to `max` messages.
pub(crate) fn mailbox(max: usize) -> (Sender, Receiver) {
    let mailbox = Arc::new(Mailbox {
        max,
        state: Mutex::default(),
    });
    (Sender(Arc::clone(&mailbox)), Receiver(mailbox))
}

impl Sender {
    /// Queues a message. Discards it if the connection has ended.
    ///
    /// Fails if the mailbox is full, because the connection has not run for a long time.
    pub(crate) fn send(&self, frame: Vec<u8>) -> Result<(), Full> {
        let mut state = self.0.lock();
        if state.mail.frames.len() >= self.0.max {
            return Err(Full);
        }
        if !state.closed {
            state.mail.frames.push_back(frame);
        }
        wake(state);
        Ok(())
    }

    /// Lets the connection start TLS.
    pub(crate) fn start_tls(&self, handshake: Handshake) {
        let mut state = self.0.lock();
        state.mail.start_tls = Some(Box::new(handshake));
        wake(state);
    }
}

impl Receiver {
    /// Waits for mail and returns all of it, or `None` once the mailbox is closed and empty. Cancel
    /// safe.
    pub(crate) async fn recv(&mut self) -> Option<Mail> {
        poll_fn(|cx| {
            let mut state = self.0.lock();
            if !state.mail.frames.is_empty() || state.mail.start_tls.is_some() {
                return Poll::Ready(Some(take(&mut state.mail)));
            }
            if state.closed {
                return Poll::Ready(None);
            }
            state.waker = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Saves a wake-up: the connection runs and will look into the mailbox itself.
    pub(crate) fn look_later(&self) {
        self.0.lock().waker = None;
    }

    /// Waits until the hub or the connection has dropped its end. The mailbox can still contain
    /// messages. Cancel safe.
    pub(crate) async fn closed(&mut self) {
        poll_fn(|cx| {
            let mut state = self.0.lock();
            if state.closed {
                return Poll::Ready(());
            }
            state.waker = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Returns all mail without waiting.
    pub(crate) fn take(&mut self) -> Mail {
        take(&mut self.0.lock().mail)
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.closed = true;
        wake(state);
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.closed = true;
        state.mail = Mail::default();
    }
}

impl Mailbox {
    /// Locks the mailbox. It stays usable after a panic, which cannot leave it inconsistent.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the connection, if it waits.
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn message_wakes_receiver() {
        let (sender, mut receiver) = mailbox(1);
        let mail = tokio::spawn(async move { receiver.recv().await });
        tokio::task::yield_now().await;
        assert_eq!(sender.send(vec![1]), Ok(()));
        assert_eq!(mail.await.unwrap().unwrap().frames, [[1]]);
    }

    #[tokio::test]
    async fn queued_messages_arrive_before_close() {
        let (sender, mut receiver) = mailbox(2);
        assert_eq!(sender.send(vec![1]), Ok(()));
        assert_eq!(sender.send(vec![2]), Ok(()));
        drop(sender);
        assert_eq!(receiver.recv().await.unwrap().frames, [[1], [2]]);
        assert!(receiver.recv().await.is_none());
    }

    #[test]
    fn full_mailbox_rejects_closed_mailbox_discards() {
        let (sender, receiver) = mailbox(1);
        assert_eq!(sender.send(vec![1]), Ok(()));
        assert_eq!(sender.send(vec![2]), Err(Full));
        drop(receiver);
        assert_eq!(sender.send(vec![3]), Ok(()));
        assert_eq!(sender.send(vec![4]), Ok(()));
    }
}
