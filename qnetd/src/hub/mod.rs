mod alarms;
mod registry;

use crate::connection_limit::{self, ConnectionLimit, source_network};
use crate::event_publisher::{self, EventPublisher, HubRequest};
use crate::failures::Failures;
use crate::grace::Grace;
use crate::handshakes::Handshake;
use crate::ipc::{self, Answer, Query};
use crate::joins::Joins;
use crate::keys::{Keys, Tls};
use crate::mailbox::{self, Full, mailbox};
use crate::memory_budget::{MemoryBudget, MemoryShare};
use crate::permits::Permits;
use crate::quota::{Quota, RateKey, TokenBucket};
use libqdevice::base::Time;
use libqdevice::report::Certificate;
use libqdevice::server::{Action, Event, PeerId, QnetdSettings, Server, StoredRegistry};
use libqdevice::wire::{Malformed, Message, SendFault};
use qdevice_health::events::{self, ClusterHealth, EventKind, KnownClusters, Source, StoredAlarms};
use qdevice_system::background_file::BackgroundFile;
use qdevice_system::clock;
use qdevice_system::ipc::Reply;
use qdevice_system::ipc_server::{Question, Then};
use qdevice_system::log::tell_of;
use qdevice_system::notify::hooks::HookControl;
use qdevice_system::notify::{Incoming, lines};
use std::collections::{BTreeMap, VecDeque};
use std::mem::take;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// Owner of the [`Server`] state machine. The hub passes every event to the server and performs the
/// resulting actions.
///
/// The hub is shared by the main loop and all connection tasks, and its methods never block.
pub(crate) struct Hub {
    server: Server,
    limits: Limits,
    /// Connected clients. Removing one closes its connection.
    clients: BTreeMap<PeerId, Client>,
    connection_limit: ConnectionLimit,
    /// Permits that limit TLS handshakes by clients that have already been admitted. A
    /// well-behaved client only starts TLS before admission.
    late_handshakes: Arc<Permits>,
    quota: Quota,
    memory_budget: MemoryBudget,
    next_peer: u64,
    grace: Grace,
    /// Time for which the main loop has set its alarm.
    alarm: Option<Time>,
    /// Notifier that wakes the main loop when it needs to set an earlier alarm.
    earlier: Arc<Notify>,
    /// Start time of the daemon.
    started: Time,
    /// Certificates and threads for TLS. `None` if TLS is disabled.
    tls: Option<Tls>,
    /// Service for nodes that join with a token. `None` if TLS is disabled.
    joins: Option<Arc<Joins>>,
    event_publisher: EventPublisher,
    health: ClusterHealth,
    health_checked_at: Time,
    /// `None` until the health file is first written.
    health_saved_at: Option<Time>,
    is_health_unsaved: bool,
    health_file: Option<BackgroundFile<StoredAlarms<KnownClusters>>>,
    registry_file: Option<BackgroundFile<StoredRegistry>>,
    /// Time at which to save a changed registry.
    registry_due_at: Option<Time>,
    failures: Failures,
    /// Buffer for the actions of the current event. It is empty between events, and is kept to
    /// reuse its allocation.
    actions: Vec<Action>,
}

/// Shared handle to the hub. The main loop and all connection tasks run on one thread, so the lock
/// is never contended.
#[derive(Clone)]
pub(crate) struct SharedHub(Arc<Mutex<Hub>>);

/// The hub's side of a connection.
struct Client {
    mailbox: mailbox::Sender,
    /// Source address, or the /64 network of an IPv6 address.
    network: IpAddr,
    token_bucket: TokenBucket,
    /// The client's slot in the [`ConnectionLimit`]. The slot is released when the client is
    /// admitted to a cluster.
    slot: Option<connection_limit::Slot>,
}

/// State passed to a connection's task after the hub has accepted the client.
pub(crate) struct Admitted {
    pub(crate) peer: PeerId,
    pub(crate) mailbox: mailbox::Receiver,
    pub(crate) limits: Limits,
    /// Memory used by the client's messages.
    pub(crate) memory: MemoryShare,
    /// Service that takes over the connection if the client asks to join with a token.
    ///
    /// Only the client's first message can be a join request, so this field is set to `None`
    /// afterwards. It is always `None` if TLS is disabled.
    pub(crate) joins: Option<Arc<Joins>>,
}

/// Limits per client, from the settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Maximum size of a received message.
    pub(crate) receive: usize,
    send: usize,
    /// Maximum number of messages in the send queue.
    pub(crate) queued: usize,
}

impl SharedHub {
    /// Locks the hub. Lock poisoning is ignored, because a panic terminates the daemon anyway.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Hub> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hub {
    /// Creates a hub without clients.
    ///
    /// `descriptors` is the maximum number of open files. `joins` is the service for nodes that
    /// join with a token.
    pub(crate) fn new(
        server: Server,
        settings: &QnetdSettings,
        tls: Option<Tls>,
        joins: Option<Arc<Joins>>,
        event_publisher: EventPublisher,
        descriptors: usize,
    ) -> Self {
        let size = |size: u64| usize::try_from(size).unwrap_or(usize::MAX);
        let limits = Limits {
            receive: size(settings.max_client_receive_size),
            send: size(settings.max_client_send_size),
            queued: size(settings.max_client_send_buffers),
        };
        let connection_limit = ConnectionLimit::new(descriptors, server.max_clients());
        Self {
            server,
            limits,
            clients: BTreeMap::new(),
            connection_limit,
            late_handshakes: Permits::new(LATE_HANDSHAKES),
            quota: Quota::new(settings.max_cluster_requests, settings.max_address_requests),
            memory_budget: MemoryBudget::new(size(settings.max_buffered_size)),
            next_peer: 0,
            grace: Grace::default(),
            alarm: None,
            earlier: Arc::default(),
            started: clock::now(),
            tls,
            joins,
            event_publisher,
            health: ClusterHealth::default(),
            health_checked_at: Time::default(),
            health_saved_at: None,
            is_health_unsaved: false,
            health_file: None,
            registry_file: None,
            registry_due_at: None,
            failures: Failures::default(),
            actions: Vec::new(),
        }
    }

    /// Lets connections share the hub.
    pub(crate) fn shared(self) -> SharedHub {
        SharedHub(Arc::new(Mutex::new(self)))
    }

    pub(crate) const fn server(&self) -> &Server {
        &self.server
    }

    /// Returns a new, empty share of the memory budget for messages.
    pub(crate) fn memory_share(&self) -> MemoryShare {
        self.memory_budget.share()
    }

    /// Answers a request from the local socket.
    pub(crate) fn answer(&mut self, question: Question, hooks: &HookControl) {
        let query = Query {
            line: question.line(),
            from: question.from(),
            waited: question.waited(),
            started: self.started,
            certificates: self.certificates(),
            failures: &self.failures,
            health: &self.health,
            is_unplanned_restart: self.event_publisher.is_unplanned_restart(),
            history: self.event_publisher.history(),
            outbox: self.event_publisher.outbox(),
        };
        match ipc::answer(&self.server, query) {
            Answer::Reply(reply, then) => question.answer(reply, then),
            Answer::Piece(piece) => question.answer_piece(piece),
            Answer::Events => {
                let records = self.event_publisher.feed().subscribe();
                question.answer_lines(lines(Source::Qnetd, records));
            }
            Answer::Hooks => hooks.report(question),
            Answer::TestHooks => hooks.test(Source::Qnetd, question),
            Answer::Forget(cluster) => question.answer(self.forget(&cluster), Then::Close),
            Answer::Mute(cluster, length) => {
                self.event_publisher.mute(cluster, length);
                self.is_health_unsaved = true;
                question.answer(Reply::done(), Then::Close);
            }
            Answer::Unmute(cluster) => {
                self.event_publisher.unmute(cluster);
                self.is_health_unsaved = true;
                question.answer(Reply::done(), Then::Close);
            }
            Answer::TakeOver(cluster) => {
                self.event_publisher.history_mut().record(&events::Event {
                    cluster: Some(cluster.clone()),
                    ..EventKind::TakeOverRequested.into()
                });
                self.handle(Event::TakeOver(cluster));
                question.answer(Reply::done(), Then::Close);
            }
        }
    }

    /// Handles a message from another thread.
    pub(crate) fn take(&mut self, incoming: Incoming<HubRequest>) {
        match incoming {
            Incoming::Request(request) => {
                let certificates = self.certificates();
                if let Some(event) =
                    request(&self.server, certificates, &self.failures, &self.health)
                {
                    self.handle(event);
                }
            }
            Incoming::Event(event) => self.event_publisher.publish_one(*event),
        }
    }

    /// Returns the certificates in use.
    fn certificates(&self) -> &[Certificate] {
        self.tls.as_ref().map_or(&[], |tls| &tls.keys.certificates)
    }

    /// Replaces the keys. Existing connections stay, unless their certificate was revoked.
    pub(crate) fn replace_keys(&mut self, keys: Keys) {
        if let Some(tls) = &mut self.tls {
            tls.keys = keys;
        }
        self.reject_revoked();
    }

    /// Rejects revoked certificates from now on.
    pub(crate) fn reject_revoked(&mut self) {
        if let Some(tls) = &self.tls {
            self.handle(Event::Revoked(tls.keys.revoked.clone()));
        }
    }

    /// Handles a message from a client. `bytes` is the size of the message.
    ///
    /// If the client has exceeded its rate limit, returns how long the caller must wait before
    /// reading the next message.
    pub(crate) fn receive(
        &mut self,
        peer: PeerId,
        message: Result<Message, Malformed>,
        bytes: usize,
    ) -> Option<Duration> {
        self.handle(Event::Received { peer, message });
        let client = self.clients.get_mut(&peer)?;
        let cluster = self.server.cluster_number(peer);
        if cluster.is_some() {
            client.slot = None;
        }
        let rate_key = || cluster.map_or(RateKey::Address(client.network), RateKey::Cluster);
        self.quota
            .charge(clock::now(), &mut client.token_bucket, rate_key, bytes)
    }

    /// Handles the end of a connection.
    pub(crate) fn end(&mut self, peer: PeerId, event: Event) {
        self.clients.remove(&peer);
        self.handle(event);
    }

    /// Counts a new connection against the limits. `None` if it has to be closed.
    pub(crate) fn reserve(&self, from: SocketAddr) -> Option<connection_limit::Slot> {
        self.connection_limit.reserve(self.clients.len(), from.ip())
    }

    /// Adds a client unless there are too many. `slot` is the one that it has reserved, if any.
    pub(crate) fn admit(
        &mut self,
        from: SocketAddr,
        slot: Option<connection_limit::Slot>,
    ) -> Option<Admitted> {
        let slot = slot.or_else(|| self.reserve(from))?;
        let peer = PeerId(self.next_peer);
        self.next_peer += 1;
        let (sender, mailbox) = mailbox(self.limits.queued.clamp(MAILBOX_MIN, MAILBOX_MAX));
        let client = Client {
            mailbox: sender,
            network: source_network(from.ip()),
            token_bucket: TokenBucket::default(),
            slot: Some(slot),
        };
        self.clients.insert(peer, client);
        let address = address_text(from);
        self.handle(Event::Accepted { peer, address });
        if !self.clients.contains_key(&peer) {
            return None;
        }
        Some(Admitted {
            peer,
            mailbox,
            limits: self.limits,
            memory: self.memory_share(),
            joins: self.joins.clone(),
        })
    }

    /// Returns the number of further connections for which there are file descriptors.
    pub(crate) fn room(&self) -> usize {
        self.connection_limit.room(self.clients.len())
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout). If an event brings this time
    /// forward, the hub signals [`Self::earlier`].
    pub(crate) fn set_alarm(&mut self) -> Option<Time> {
        self.alarm = self.next_alarm();
        self.alarm
    }

    /// Returns the notifier that wakes the main loop when it needs to set an earlier alarm.
    pub(crate) fn earlier(&self) -> Arc<Notify> {
        Arc::clone(&self.earlier)
    }

    fn next_alarm(&self) -> Option<Time> {
        let of_server = self.server.next_deadline();
        let of_server = of_server.map(|deadline| self.grace.wake_at(deadline));
        let deadlines = [of_server, self.next_health_check(), self.registry_due_at];
        deadlines.into_iter().flatten().min()
    }

    pub(crate) fn handle_timeout(&mut self) {
        let now = clock::now();
        let deadline = self.server.next_deadline();
        if deadline.is_some_and(|deadline| !self.grace.is_over(deadline, now)) {
            return;
        }
        self.perform(|server, _, actions| server.handle_timeout(now, actions));
    }

    pub(crate) fn handle(&mut self, event: Event) {
        self.perform(|server, now, actions| server.handle(now, event, actions));
        let next = self.next_alarm();
        if next.is_some_and(|next| self.alarm.is_none_or(|alarm| next < alarm)) {
            self.earlier.notify_one();
        }
    }

    /// Calls `decide` to collect actions from the server, and performs them in order. If an action
    /// fails, the server is notified, and its follow-up actions are performed too.
    pub(crate) fn perform(&mut self, decide: impl FnOnce(&mut Server, Time, &mut Vec<Action>)) {
        let mut actions = take(&mut self.actions);
        let now = clock::now();
        decide(&mut self.server, now, &mut actions);
        let mut faults = VecDeque::new();
        loop {
            for action in actions.drain(..) {
                faults.extend(self.perform_one(now, action));
            }
            let Some(fault) = faults.pop_front() else {
                break;
            };
            self.server.handle(now, fault, &mut actions);
        }
        actions.shrink_to(ACTIONS_KEPT);
        self.actions = actions;
        self.note_registry_change(now);
    }

    /// Performs one action. Returns the resulting event if it fails.
    fn perform_one(&mut self, now: Time, action: Action) -> Option<Event> {
        match action {
            Action::Send { peer, message } => self.send(peer, &message),
            Action::Close { peer } => {
                self.clients.remove(&peer);
                None
            }
            Action::Tell(notice) => {
                let (level, facts) = notice.facts();
                match facts.node_name {
                    // Append the name, so that scripts that search for the C program's message
                    // still match.
                    Some(name) => tell_of(level, &facts, &format_args!("{notice} (name {name})")),
                    None => tell_of(level, &facts, &notice),
                }
                self.failures.note(now, &notice);
                event_publisher::publish(&mut self.event_publisher, &mut self.health, now, &notice);
                None
            }
            Action::StartTls { peer } => self.start_tls(peer),
        }
    }

    fn start_tls(&mut self, peer: PeerId) -> Option<Event> {
        let Some(tls) = &self.tls else {
            // Cannot happen: the server does not start TLS if it is disabled.
            self.clients.remove(&peer);
            return Some(Event::Gone { peer });
        };
        let client = self.clients.get(&peer)?;
        let slot = client.slot.as_ref();
        client.mailbox.start_tls(Handshake {
            acceptor: tls.keys.acceptor.clone(),
            pool: tls.handshakes.clone(),
            of_address: Arc::clone(slot.map_or(&self.late_handshakes, |slot| &slot.handshakes)),
        });
        None
    }

    /// Queues a message without blocking. Fails if the message is too long or the connection's
    /// queue is full.
    fn send(&mut self, peer: PeerId, message: &Message) -> Option<Event> {
        let client = self.clients.get(&peer)?;
        let sent = match message.encode(self.limits.send) {
            Ok(frame) => client
                .mailbox
                .send(frame)
                .map_err(|Full| SendFault::QueueFull),
            Err(error) => Err(error.into()),
        };
        sent.err().map(|fault| Event::SendFailed { peer, fault })
    }
}

/// Formats an address as `address:port`. As in the C program, IPv6 addresses have no brackets.
pub(crate) fn address_text(from: SocketAddr) -> String {
    format!("{}:{}", from.ip(), from.port())
}

/// Maximum number of TLS handshakes of admitted clients.
const LATE_HANDSHAKES: usize = 16;

/// Capacity that the action buffer keeps between events. Most events produce fewer actions than
/// this.
const ACTIONS_KEPT: usize = 16;

/// Minimum size of a connection's mailbox, in messages.
const MAILBOX_MIN: usize = 128;
const MAILBOX_MAX: usize = 4096;
