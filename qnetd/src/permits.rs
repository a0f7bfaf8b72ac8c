//! Semaphore that serves the newest waiter first.

use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{Notify, Semaphore};

/// Limited number of permits, of which the next free one goes to the task that has waited least.
///
/// Clients give up after a few seconds. In an overload, a queue in the order of arrival would
/// therefore serve only clients that have given up, or are about to.
#[derive(Debug)]
pub(crate) struct Permits {
    free: Semaphore,
    released: Notify,
}

/// One of the [`Permits`]. Released on drop.
#[derive(Debug)]
pub(crate) struct Permit(Arc<Permits>);

impl Permits {
    pub(crate) fn new(count: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Semaphore::new(count),
            released: Notify::new(),
        })
    }

    /// Waits for a permit.
    pub(crate) async fn acquire(self: &Arc<Self>) -> Permit {
        loop {
            let mut released = pin!(self.released.notified());
            // Registers before the check, so that a release by another thread is not missed.
            released.as_mut().enable();
            if let Ok(permit) = self.free.try_acquire() {
                permit.forget();
                return Permit(Arc::clone(self));
            }
            released.await;
        }
    }

    #[cfg(test)]
    pub(crate) fn available_permits(&self) -> usize {
        self.free.available_permits()
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.free.add_permits(1);
        self.0.released.notify_last();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    fn poll<T>(future: std::pin::Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[tokio::test]
    async fn waiter_that_gives_up_passes_its_turn_on() {
        let permits = Permits::new(1);
        let held = permits.acquire().await;
        let mut older = pin!(permits.acquire());
        let mut newer = Box::pin(permits.acquire());
        assert!(poll(older.as_mut()).is_pending());
        assert!(poll(newer.as_mut()).is_pending());
        drop(held);
        assert!(poll(older.as_mut()).is_pending());
        drop(newer);
        assert!(poll(older).is_ready());
    }
}
