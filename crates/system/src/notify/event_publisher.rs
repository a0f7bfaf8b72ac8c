use super::Feed;
use crate::clock;
use crate::history::Recorder;
use crate::log::tell;
use libqdevice::base::{ClusterName, Millis};
use libqdevice::report::Moment;
use qdevice_health::events::{Event, EventKind, Outbox, Restart, Source, StoredAlarms};
use tokio::sync::mpsc::{self, Receiver, Sender};

/// Publishes the events of a daemon. Never blocks its main loop.
#[derive(Debug)]
pub struct EventPublisher<B> {
    builder: B,
    feed: Feed,
    outbox: Outbox,
    history: Recorder,
    /// The event about an unclean stop of the previous process.
    unplanned_restart: Option<Event>,
}

impl<B> EventPublisher<B> {
    /// Creates a publisher.
    #[must_use]
    pub fn new(source: Source, builder: B) -> Self {
        let feed = Feed::new(source);
        let now = clock::now();
        Self {
            builder,
            feed,
            outbox: Outbox::new(source, now, clock::wall_moment(now), clock::time_text),
            history: Recorder::default(),
            unplanned_restart: None,
        }
    }

    /// Also stores the events in the daemon's history.
    #[must_use]
    pub fn with_history(self, history: Recorder) -> Self {
        Self { history, ..self }
    }

    pub const fn history(&self) -> &Recorder {
        &self.history
    }

    /// Returns the history, for the events that no other reader gets.
    pub const fn history_mut(&mut self) -> &mut Recorder {
        &mut self.history
    }

    /// Continues with the mail of the previous process, and returns its problems.
    pub fn restore<T>(&mut self, stored: StoredAlarms<T>) -> T {
        let restart = match stored.boot.as_deref().zip(clock::boot_id()) {
            Some((before, now)) if before == now => Some(Restart::Daemon),
            Some(_) => Some(Restart::Host),
            None => None,
        };
        self.unplanned_restart = stored.running.then(|| Event {
            reason: restart.map(Restart::word),
            ..EventKind::UnplannedRestart.into()
        });
        self.outbox.restore(clock::now(), stored)
    }

    /// Returns the contents of the health file of a running daemon.
    pub fn stored<T>(&self, problems: T) -> StoredAlarms<T> {
        let mut stored = self.outbox.stored(clock::now(), problems);
        stored.boot = clock::boot_id().map(str::to_owned);
        stored
    }

    /// Returns the event to publish if the previous process has ended without a clean stop.
    pub fn unplanned_restart(&self) -> Option<Event> {
        self.unplanned_restart.clone()
    }

    pub const fn is_unplanned_restart(&self) -> bool {
        self.unplanned_restart.is_some()
    }

    /// Returns the mail about the published events. Unlike a reader of the feed, it misses none of
    /// them.
    pub const fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    pub const fn outbox_mut(&mut self) -> &mut Outbox {
        &mut self.outbox
    }

    /// Mutes the mail about a cluster, and records that in the log and the history.
    pub fn mute(&mut self, cluster: ClusterName, length: Millis) {
        let wall = Moment(clock::wall_millis());
        self.outbox.mute(wall, &cluster, length);
        let length_ms = length.0;
        self.record_order(cluster, EventKind::MailMuted { length_ms });
    }

    /// Ends the mute of a cluster, if it has one.
    pub fn unmute(&mut self, cluster: ClusterName) {
        let wall = Moment(clock::wall_millis());
        if self.outbox.muted_until(wall, &cluster).is_some() {
            self.outbox.unmute(&cluster);
            self.record_order(cluster, EventKind::MailUnmuted);
        }
    }

    fn record_order(&mut self, cluster: ClusterName, kind: EventKind) {
        let event = Event {
            cluster: Some(cluster),
            ..kind.into()
        };
        tell!(Notice, "{event}");
        self.history.record(&event);
    }

    /// Returns the outbox together with the builder, whose problems it mails.
    pub const fn outbox_and_builder(&mut self) -> (&mut Outbox, &B) {
        (&mut self.outbox, &self.builder)
    }

    /// Returns the published events, for their readers.
    pub const fn feed(&self) -> &Feed {
        &self.feed
    }

    /// Publishes the events that `build` appends to the list.
    pub fn publish(&mut self, build: impl FnOnce(&mut B, &mut Vec<Event>)) {
        let mut events = Vec::new();
        build(&mut self.builder, &mut events);
        for event in events {
            self.publish_one(event);
        }
    }

    /// Publishes an event that needs no builder.
    pub fn publish_one(&mut self, event: Event) {
        if Outbox::wants(&event.kind) {
            self.outbox
                .note(clock::now(), &self.feed.next_record(event.clone()));
        }
        self.history.record(&event);
        if !event.kind.is_only_stored() {
            self.feed.publish(event);
        }
    }

    /// Returns the event builder.
    pub const fn builder(&self) -> &B {
        &self.builder
    }

    /// Returns the event builder, for input that causes no event.
    pub const fn builder_mut(&mut self) -> &mut B {
        &mut self.builder
    }
}

/// Queues from other threads to the main loop of a daemon.
#[derive(Debug)]
pub struct Requests<R> {
    requests: Receiver<R>,
    certificate_events: Receiver<Event>,
}

/// Message of another thread to the main loop.
#[derive(Debug)]
pub enum Incoming<R> {
    /// A request from D-Bus.
    Request(R),
    /// An event about certificates, to be published.
    Event(Box<Event>),
}

impl<R> Requests<R> {
    /// Creates the queues, with the senders for requests and for events about certificates.
    #[must_use]
    pub fn new() -> (Self, Sender<R>, Sender<Event>) {
        let (request_sender, requests) = mpsc::channel(REQUESTS_MAX);
        let (certificate_sender, certificate_events) = mpsc::channel(CERTIFICATE_EVENTS_MAX);
        let queues = Self {
            requests,
            certificate_events,
        };
        (queues, request_sender, certificate_sender)
    }

    /// Returns the next message. Cancel safe.
    pub async fn next(&mut self) -> Incoming<R> {
        tokio::select! {
            Some(request) = self.requests.recv() => Incoming::Request(request),
            Some(event) = self.certificate_events.recv() => Incoming::Event(Box::new(event)),
            else => std::future::pending().await,
        }
    }
}

/// Maximum number of queued requests. Senders wait when the queue is full.
const REQUESTS_MAX: usize = 16;

/// Maximum number of queued events about certificates. Further ones are discarded.
const CERTIFICATE_EVENTS_MAX: usize = 64;
