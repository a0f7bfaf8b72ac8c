use crate::clock;
use libqdevice::base::{Millis, Time};
use qdevice_health::events::{Event, Record, Source};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::broadcast::{self, Receiver, Sender, WeakSender};
use tokio::time::{Instant, sleep_until};

/// Publishes the events of a daemon to any number of readers, with sequence number and time.
#[derive(Debug)]
pub struct Feed {
    source: Source,
    sequence: u64,
    sender: Sender<Arc<Record>>,
    /// Shared with the readers that only run hooks: until when they need no events, in milliseconds
    /// since boot.
    hooks: Arc<AtomicU64>,
}

/// Reader of a [`Feed`]. Buffers the latest [`Feed::CAPACITY`] records.
///
/// After a quiet period, the first record arrives immediately. Later records arrive in batches,
/// which saves CPU time when thousands of nodes reconnect.
#[derive(Debug)]
pub struct Records {
    receiver: Receiver<Arc<Record>>,
    /// End of the current batch. The reader sleeps until then.
    batch_until: Instant,
    /// Set if the reader only runs hooks.
    hooks: Option<Arc<AtomicU64>>,
}

/// Creates readers of a [`Feed`] in other threads.
#[derive(Debug)]
pub struct Subscriber(WeakSender<Arc<Record>>);

/// Number of records that a slow reader missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missed(pub u64);

impl Feed {
    /// Maximum number of records buffered for the slowest reader.
    pub const CAPACITY: usize = 1024;

    /// Creates a feed without readers.
    pub fn new(source: Source) -> Self {
        Self {
            source,
            sequence: 0,
            sender: broadcast::channel(Self::CAPACITY).0,
            hooks: Arc::default(),
        }
    }

    /// Publishes an event. Never blocks and never fails.
    pub fn publish(&mut self, event: Event) {
        if self.is_read(&event) {
            // Sending fails if the last reader has just disconnected.
            let _ = self.sender.send(Arc::new(self.next_record(event)));
        }
        self.sequence += 1;
    }

    /// Returns the record that an event gets if it is published next.
    pub(super) fn next_record(&self, event: Event) -> Record {
        Record::new(self.source, self.sequence + 1, clock::wall_millis(), event)
    }

    #[cfg(test)]
    pub(super) fn has_readers(&self) -> bool {
        self.sender.receiver_count() > 0
    }

    /// Whether somebody reads this event.
    fn is_read(&self, event: &Event) -> bool {
        let readers = self.sender.receiver_count();
        let of_hooks = Arc::strong_count(&self.hooks) - 1;
        let is_for_hooks = || {
            let paused_until = Time::from_millis(self.hooks.load(Ordering::Relaxed));
            event.kind.runs_hooks() && clock::now() >= paused_until
        };
        readers > of_hooks || readers > 0 && is_for_hooks()
    }

    /// Returns a reader of all events published from now on.
    pub fn subscribe(&self) -> Records {
        Records::new(&self.sender)
    }

    /// Returns a reader of the events for which hooks run. It may get others too.
    pub fn subscribe_hooks(&self) -> Records {
        Records {
            hooks: Some(Arc::clone(&self.hooks)),
            ..self.subscribe()
        }
    }

    /// Returns a handle with which other threads create readers.
    pub fn subscriber(&self) -> Subscriber {
        Subscriber(self.sender.downgrade())
    }
}

impl Subscriber {
    /// Returns a reader of all events published from now on. `None` if the feed is closed.
    pub fn subscribe(&self) -> Option<Records> {
        self.0.upgrade().map(|sender| Records::new(&sender))
    }
}

impl Records {
    fn new(sender: &Sender<Arc<Record>>) -> Self {
        Self {
            receiver: sender.subscribe(),
            batch_until: Instant::now(),
            hooks: None,
        }
    }

    /// Returns the next record. If the reader was too slow, first returns the number of missed
    /// records. Cancel safe.
    ///
    /// `None` if the feed is closed.
    pub async fn next(&mut self) -> Option<Result<Arc<Record>, Missed>> {
        let mut received = self.receiver.try_recv();
        if received == Err(TryRecvError::Empty) && Instant::now() < self.batch_until {
            sleep_until(self.batch_until).await;
            received = self.receiver.try_recv();
        }
        match received {
            Ok(record) => Some(Ok(record)),
            Err(TryRecvError::Lagged(count)) => Some(Err(Missed(count))),
            Err(TryRecvError::Closed) => None,
            Err(TryRecvError::Empty) => self.wait().await,
        }
    }

    /// Waits for a record. Returns it with all others that have arrived, and the number of missed
    /// ones. Cancel safe.
    ///
    /// `None` if the feed is closed.
    pub async fn batch(&mut self) -> Option<(Vec<Arc<Record>>, u64)> {
        let mut records = Vec::new();
        let mut missed = 0;
        let mut next = self.next().await?;
        loop {
            match next {
                Ok(record) => records.push(record),
                Err(Missed(count)) => missed += count,
            }
            next = match self.receiver.try_recv() {
                Ok(record) => Ok(record),
                Err(TryRecvError::Lagged(count)) => Err(Missed(count)),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return Some((records, missed)),
            };
        }
    }

    /// Skips the events that follow at once. A reader calls this if no hook is installed.
    pub(super) fn pause_hooks(&self) {
        if let Some(hooks) = &self.hooks {
            let delay = u32::try_from(BATCH_DELAY.as_millis()).unwrap_or(u32::MAX);
            let until = clock::now().after(Millis(delay));
            hooks.store(until.as_millis(), Ordering::Relaxed);
        }
    }

    async fn wait(&mut self) -> Option<Result<Arc<Record>, Missed>> {
        let received = self.receiver.recv().await;
        self.batch_until = Instant::now() + BATCH_DELAY;
        match received {
            Ok(record) => Some(Ok(record)),
            Err(RecvError::Lagged(count)) => Some(Err(Missed(count))),
            Err(RecvError::Closed) => None,
        }
    }
}

/// Time for which records are collected into a batch.
const BATCH_DELAY: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_health::events::EventKind;

    fn reload() -> Event {
        EventKind::CertificatesReloaded {
            directory: "/d".into(),
        }
        .into()
    }

    #[tokio::test]
    async fn slow_reader_learns_number_of_missed_events() {
        let mut feed = Feed::new(Source::Qnetd);
        let mut records = feed.subscribe();
        for _ in 0..10_000 {
            feed.publish(reload());
        }
        let missed = 10_000 - Feed::CAPACITY as u64;
        assert_eq!(records.next().await, Some(Err(Missed(missed))));
        let first = records.next().await.unwrap().unwrap();
        assert_eq!(first.sequence, missed + 1);
        let (rest, missed) = records.batch().await.unwrap();
        assert_eq!((rest.len(), missed), (Feed::CAPACITY - 1, 0));
        let subscriber = feed.subscriber();
        assert!(subscriber.subscribe().is_some());
        drop(feed);
        assert_eq!(records.next().await, None);
        assert!(subscriber.subscribe().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn burst_after_first_event_is_batched() {
        let mut feed = Feed::new(Source::Qnetd);
        let mut records = feed.subscribe();
        let reader = tokio::spawn(async move {
            let mut woken = vec![];
            while let Some(Ok(record)) = records.next().await {
                woken.push((record.sequence, Instant::now()));
            }
            woken
        });
        let begin = Instant::now();
        for _ in 0..3 {
            tokio::task::yield_now().await;
            feed.publish(reload());
        }
        tokio::time::sleep(BATCH_DELAY * 2).await;
        feed.publish(reload());
        tokio::task::yield_now().await;
        drop(feed);
        let late = begin + BATCH_DELAY;
        let later = begin + BATCH_DELAY * 2;
        assert_eq!(
            reader.await.unwrap(),
            [(1, begin), (2, late), (3, late), (4, later)]
        );
    }

    #[tokio::test]
    async fn hooks_read_only_their_events() {
        let report = || Event::from(EventKind::QuorumReported { quorum: "yes" });
        let mut feed = Feed::new(Source::Qnetd);
        let mut hooks = feed.subscribe_hooks();
        feed.publish(report());
        feed.publish(reload());
        assert_eq!(hooks.next().await.unwrap().unwrap().sequence, 2);
        let mut tool = feed.subscribe();
        feed.publish(report());
        assert_eq!(tool.next().await.unwrap().unwrap().sequence, 3);
    }

    #[tokio::test]
    async fn paused_hooks_get_no_events() {
        let mut feed = Feed::new(Source::Qnetd);
        let mut hooks = feed.subscribe_hooks();
        let before = clock::now();
        hooks.pause_hooks();
        assert!(feed.hooks.load(Ordering::Relaxed) > before.as_millis());
        feed.hooks.store(u64::MAX, Ordering::Relaxed);
        feed.publish(reload());
        feed.hooks.store(0, Ordering::Relaxed);
        feed.publish(reload());
        assert_eq!(hooks.next().await.unwrap().unwrap().sequence, 2);
    }

    #[tokio::test]
    async fn events_are_numbered_without_readers() {
        let mut feed = Feed::new(Source::Qdevice);
        feed.publish(reload());
        let mut records = feed.subscribe();
        feed.publish(reload());
        assert_eq!(records.next().await.unwrap().unwrap().sequence, 2);
    }
}
