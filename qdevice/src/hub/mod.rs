//! Main loop: passes events to the node and performs its actions.
//!
//! It makes no decisions, and never waits for anything that could delay a vote.

mod alarms;
mod notifications;
mod requests;

pub(crate) use requests::Order;

use crate::debug::DebugSwitch;
use crate::event_publisher::{EventPublisher, HubRequest};
use crate::health_log::HealthLog;
use crate::heuristics::{Heuristics, RunRequest};
use crate::idle::Idle;
use crate::joining::end_joining;
use crate::keys::Keys;
use crate::last_servers::LastServers;
use crate::last_vote::LastVote;
use crate::links::Links;
use crate::service_manager::report_ready;
use crate::signals::Signals;
use crate::stalls::Stalls;
use crate::vote_log::VoteLog;
use libqdevice::base::{self, Millis, Time};
use libqdevice::client::{
    Action, CastFault, CmapSnapshot, Corosync as FromCorosync, Event, LeftVote, Link as FromLink,
    Node, PROCESS_GROUP, QdeviceSettings, RunReport,
};
use libqdevice::wire::Message;
use qdevice_corosync::{Corosync, CsError, Event as CorosyncEvent, Poll};
use qdevice_health::events::{NodeProblems, Receipt, StoredAlarms};
use qdevice_pki::tls::Connector;
use qdevice_system::background_file::BackgroundFile;
use qdevice_system::clock::{self, Alarm};
use qdevice_system::detach::Readiness;
use qdevice_system::ipc_server::{Ipc, IpcEvent};
use qdevice_system::log::tell;
use qdevice_system::notify::hooks::HookControl;
use qdevice_system::notify::{Incoming, Requests};
use qdevice_system::os_error::Numbered;
use qdevice_system::systemd::Watchdog;
use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;

/// The node and everything it depends on.
pub(crate) struct Hub<'a, C> {
    pub(crate) corosync: &'a mut C,
    pub(crate) node: Node,
    pub(crate) last_vote: LastVote,
    pub(crate) last_servers: LastServers,
    pub(crate) health_log: HealthLog,
    pub(crate) health_file: BackgroundFile<StoredAlarms<NodeProblems>>,
    /// Whether the clean stop has been recorded.
    pub(crate) is_stopping: bool,
    /// Whether the device is being removed from this node.
    pub(crate) is_removed: bool,
    pub(crate) vote_log: VoteLog,
    pub(crate) idle: Idle,
    pub(crate) stalls: Stalls,
    /// Whether corosync has stopped completing its rings.
    pub(crate) is_ring_stalled: bool,
    pub(crate) links: Links,
    pub(crate) heuristics: Heuristics,
    pub(crate) keys: Keys,
    pub(crate) event_publisher: EventPublisher,
    pub(crate) hooks: HookControl,
    pub(crate) requests: Requests<HubRequest>,
    pub(crate) ipc: Ipc,
    pub(crate) signals: Signals,
    /// Time of the node's last decision.
    pub(crate) decided_at: Time,
    pub(crate) alarm: Alarm,
    pub(crate) watchdog: Watchdog,
    pub(crate) debug: DebugSwitch<'a>,
    pub(crate) settings: &'a QdeviceSettings,
    /// Handle for notifying the parent process that the daemon is ready. `None` once the
    /// notification has been sent.
    pub(crate) readiness: &'a mut Option<Readiness>,
    /// New configuration while its host names are being resolved.
    pub(crate) resolving: Option<Pin<Box<dyn Future<Output = CmapSnapshot>>>>,
    pub(crate) force_order: Order,
    pub(crate) take_over_order: Order,
}

/// How the daemon ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ended {
    /// A shutdown was requested.
    Requested,
    /// The device was removed from this node, and has already been unregistered.
    Unregistered,
    /// A restart was requested. The next process takes over this vote.
    Restarting(LeftVote),
    /// A restart was requested during startup. Any vote of the previous process stays in
    /// votequorum.
    RestartingEarly,
    /// A fatal error, which was logged.
    Failed,
}

/// An event that wakes the main loop.
enum Wakeup {
    /// A signal has arrived, and the clean stop has yet to be recorded.
    Stopping,
    Signal,
    Timer(io::Result<()>),
    Corosync(CorosyncEvent),
    Resolved(CmapSnapshot),
    Ipc(IpcEvent),
    /// The tool that requested a takeover or a forced vote has disconnected. The contained event
    /// tells the node to cancel the request.
    OrderEnded(Event),
    Link(usize, FromLink),
    Keys(Connector),
    Request(Incoming<HubRequest>),
    /// A heuristics run has finished. The value is `None` if the heuristics thread has exited.
    HeuristicsDone(Option<RunReport>),
    /// An attempt to store the agreement has finished. The value is true if it succeeded.
    AgreementStored(bool),
    Mail(Receipt),
}

impl<C: Corosync> Hub<'_, C> {
    /// Handles only corosync and signals until the first membership is reported.
    pub(crate) async fn wait_for_membership(&mut self) -> Option<Ended> {
        loop {
            let event = tokio::select! {
                biased;
                () = self.signals.received() => {
                    if self.signals.is_restart {
                        return Some(Ended::RestartingEarly);
                    }
                    return self.handle(Event::Shutdown).await;
                }
                event = self.corosync.next_event() => event,
            };
            let is_membership = matches!(event, CorosyncEvent::Membership { .. });
            let ended = self.on_corosync(event).await;
            if ended.is_some() || is_membership {
                return ended;
            }
        }
    }

    /// Handles events until the daemon ends.
    pub(crate) async fn run(&mut self) -> Ended {
        self.report_unplanned_restart();
        loop {
            self.stalls.on_wait(clock::now(), self.node.next_deadline());
            let wakeup = self.next().await;
            self.stalls.on_step(clock::now());
            let ended = match wakeup {
                Wakeup::Stopping => self.begin_stop().await,
                Wakeup::Mail(delivery) => {
                    self.on_delivery(delivery);
                    None
                }

                Wakeup::Signal if self.signals.is_restart => self.handle(Event::Restart).await,
                Wakeup::Signal => self.handle(Event::Shutdown).await,
                Wakeup::Ipc(IpcEvent::ShutdownAnswered) => {
                    self.signals.request_shutdown();
                    None
                }
                Wakeup::Timer(Ok(())) => self.on_timer().await,
                Wakeup::Timer(Err(error)) => {
                    tell!(Crit, "Can't wait for timers {}", Numbered(&error));
                    Some(Ended::Failed)
                }
                Wakeup::Corosync(event) => self.on_corosync(event).await,
                Wakeup::Resolved(snapshot) => self.on_config(&snapshot).await,
                Wakeup::Ipc(IpcEvent::Asked(question)) => self.answer(question).await,
                Wakeup::OrderEnded(event) => self.handle(event).await,
                Wakeup::HeuristicsDone(Some(RunReport { run, result, .. })) => {
                    self.publish_heuristics();
                    self.handle(Event::Heuristics { run, result }).await
                }
                Wakeup::HeuristicsDone(None) => {
                    tell!(Crit, "Lost connection with heuristics worker");
                    // Withdraws the vote, but exits with a failure.
                    self.handle(Event::Shutdown).await.map(|_| Ended::Failed)
                }
                Wakeup::AgreementStored(is_stored) => {
                    self.handle(Event::AgreementStored(is_stored)).await
                }
                Wakeup::Link(server, event) => self.handle_for(server, Event::Link(event)).await,
                Wakeup::Request(Incoming::Request(request)) => self.on_request(request).await,
                Wakeup::Request(Incoming::Event(event)) => {
                    self.event_publisher.publish_one(*event);
                    None
                }
                // Used by the next connection.
                Wakeup::Keys(connector) => {
                    self.links.set_connector(&connector);
                    None
                }
            };
            if let Some(ended) = ended {
                return ended;
            }
            self.links.avoid_foreign_servers(&self.node);
            self.show_state();
            self.send_and_store_alarms();
        }
    }

    /// Waits for the next event. Messages from the servers have the lowest priority, so that they
    /// cannot delay other events.
    async fn next(&mut self) -> Wakeup {
        // We use our own timer, because those of the runtime would wake the process more often than
        // needed.
        let deadlines = [
            self.node.next_deadline(),
            self.watchdog.next(),
            self.next_alarm_check(),
        ];
        let deadline = deadlines.into_iter().flatten().min();
        let resolved = async {
            match &mut self.resolving {
                Some(resolving) => resolving.await,
                None => std::future::pending().await,
            }
        };
        let signal = async {
            if self.is_stopping {
                self.signals.ready_to_exit().await;
                Wakeup::Signal
            } else {
                self.signals.received().await;
                Wakeup::Stopping
            }
        };
        tokio::select! {
            biased;
            wakeup = signal => wakeup,
            () = self.force_order.ended() => Wakeup::OrderEnded(Event::ForceAbandoned),
            () = self.take_over_order.ended() => Wakeup::OrderEnded(Event::TakeOverAbandoned),
            result = self.alarm.reached(deadline) => Wakeup::Timer(result),
            event = self.corosync.next_event() => Wakeup::Corosync(event),
            snapshot = resolved => Wakeup::Resolved(snapshot),
            report = self.heuristics.next() => Wakeup::HeuristicsDone(report),
            event = self.ipc.next() => Wakeup::Ipc(event),
            is_stored = self.last_servers.agreement_stored() => Wakeup::AgreementStored(is_stored),
            connector = self.keys.renewed() => Wakeup::Keys(connector),
            incoming = self.requests.next() => Wakeup::Request(incoming),
            delivery = self.hooks.delivery() => Wakeup::Mail(delivery),
            (server, event) = self.links.next() => Wakeup::Link(server, event),
        }
    }

    async fn on_timer(&mut self) -> Option<Ended> {
        let mut actions = self.settle().await;
        self.decided_at = clock::now();
        self.node.handle_timeout(self.decided_at, &mut actions);
        self.perform(actions).await
    }

    async fn handle(&mut self, event: Event) -> Option<Ended> {
        self.handle_for(0, event).await
    }

    /// Handles an event. For a connection event, `server` is the index of the server. For all other
    /// events, `server` is ignored.
    async fn handle_for(&mut self, server: usize, event: Event) -> Option<Ended> {
        let mut actions = self.settle().await;
        self.decide(server, event, &mut actions);
        self.perform(actions).await
    }

    /// Passes an event to the node. Appends the resulting actions to `out`.
    fn decide(&mut self, server: usize, event: Event, out: &mut Vec<(usize, Action)>) {
        let now = clock::now();
        self.decided_at = now;
        self.idle.on_event(&event);
        if let Event::Link(link) = event {
            self.node.handle_link(now, server, link, out);
        } else {
            self.node.handle(now, event, out);
        }
    }

    /// Collects the result of the last poll that was sent in the background. If the poll failed,
    /// notifies the node and returns the resulting actions.
    async fn settle(&mut self) -> Vec<(usize, Action)> {
        let mut actions = Vec::new();
        let settled = wait_for(&mut self.signals, self.corosync.settle()).await;
        if let Some(failure) = self.last_vote.settle(settled) {
            self.decide(0, failure, &mut actions);
        }
        actions
    }

    /// Performs the actions in order. If an action fails or produces a result, the node is
    /// notified, and its follow-up actions are performed too.
    ///
    /// A poll can fail because corosync is busy, because the ring has changed, or with a fatal
    /// error. The vote may then still be in effect, so the node must not release its grants. Any
    /// confirmations and goodbye messages that follow a failed poll are therefore discarded.
    async fn perform(&mut self, actions: Vec<(usize, Action)>) -> Option<Ended> {
        let mut failures = VecDeque::new();
        let mut actions = actions;
        self.links.add_missing(&self.node);
        if let Some(poll) = self.last_vote.take_repeated(&mut actions) {
            if self.is_outdated(poll) {
                let failure = self.last_vote.record(poll, Err(CsError::TRY_AGAIN));
                failures.extend(failure.map(|event| (0, event)));
            } else {
                self.corosync.cast_again(poll);
            }
        }
        loop {
            for (server, action) in actions.drain(..) {
                if let Some(ended) = self.perform_one(server, action, &mut failures).await {
                    return Some(ended);
                }
            }
            let (server, failure) = failures.pop_front()?;
            self.decide(server, failure, &mut actions);
            self.links.add_missing(&self.node);
        }
    }

    /// Whether the decision to cast this vote is too old.
    ///
    /// If the process was suspended after the decision, the server may have given the vote to
    /// another partition in the meantime. The node must then check its leases again before it
    /// polls.
    fn is_outdated(&self, poll: Poll) -> bool {
        poll.vote && clock::now().since(self.decided_at) > MAX_CAST_DELAY
    }

    async fn perform_one(
        &mut self,
        server: usize,
        action: Action,
        failures: &mut VecDeque<(usize, Event)>,
    ) -> Option<Ended> {
        self.idle.on_action(&action);
        match action {
            Action::Connect => {
                discard_link_events(failures, server);
                self.links.to(server).connect();
            }
            Action::StartTls => self.links.to(server).start_tls(),
            Action::Confirm(_) if !failures.iter().all(is_not_failed_cast) => {}
            Action::Confirm(Message::Relay(relay)) if server == PROCESS_GROUP => {
                self.corosync.announce(relay.text.unwrap_or_default());
            }
            Action::Send(message) | Action::Confirm(message) => {
                if let Err(fault) = self.links.to(server).send(&message) {
                    failures.push_back((server, Event::Link(FromLink::SendFailed(fault))));
                }
            }
            Action::SendGoodbye(message) => {
                if failures.iter().all(is_not_failed_cast) {
                    self.links.to(server).send_last(&message).await;
                }
            }
            Action::SendLast(message) => self.links.to(server).send_last(&message).await,
            Action::Limit { receive, send } => self.links.to(server).limit(receive, send),
            Action::Disconnect => {
                discard_link_events(failures, server);
                self.links.to(server).disconnect();
            }
            Action::Cast { ring, vote } => {
                let poll = Poll { ring, vote };
                let result = if self.is_outdated(poll) {
                    Err(CsError::TRY_AGAIN)
                } else {
                    wait_for(&mut self.signals, self.corosync.cast(poll)).await
                };
                let failure = self.last_vote.record(poll, result);
                failures.extend(failure.map(|event| (server, event)));
            }
            Action::CancelWaitForAll => self.corosync.cancel_wait_for_all(),
            Action::ReadDevices => {
                failures.extend(self.read_devices().await.map(|event| (0, event)));
            }
            Action::RunHeuristics { run, timeout } => self.run_heuristics(run, timeout, failures),
            Action::Ready => report_ready(self.readiness),
            Action::RememberServer(id) => {
                let hosts: Vec<&str> = self.node.hosts().collect();
                self.last_servers.store(hosts[server], id, &hosts);
            }
            Action::RememberTls => {
                let hosts: Vec<&str> = self.node.hosts().collect();
                self.last_servers.store_verified(hosts[server]);
            }
            Action::StoreAgreement(state) => self.last_servers.store_agreement(state),
            Action::ForgetServers => {
                self.is_removed = true;
                self.last_servers.forget().await;
            }
            Action::EndJoining => end_joining(),
            Action::Tell(notice) => {
                self.tell_notice(server, &notice);
            }
            Action::LeaveVote(vote) => return Some(Ended::Restarting(vote)),
            Action::Exit { ok: true } if failures.iter().all(is_not_fatal_cast) => {
                return Some(Ended::Requested);
            }
            Action::Exit { .. } => return Some(Ended::Failed),
        }
        None
    }

    async fn read_devices(&mut self) -> [Event; 2] {
        let nodes = self.node.config().nodes.ids().collect();
        let devices = wait_for(&mut self.signals, self.corosync.devices(nodes)).await;
        // The node draws conclusions only from devices that are alive.
        let devices = devices
            .inspect_err(|error| tracing::debug!("votequorum_getinfo: {error}"))
            .unwrap_or_default();
        [
            FromCorosync::DevicesCasting(devices.casting),
            FromCorosync::DevicesAlive(devices.alive),
        ]
        .map(Event::Corosync)
    }

    /// Runs the heuristics. If they cannot be started, their result is "fail".
    fn run_heuristics(
        &mut self,
        run: u32,
        timeout: Millis,
        failures: &mut VecDeque<(usize, Event)>,
    ) {
        let request = RunRequest {
            run,
            timeout,
            commands: self.node.config().heuristics.commands.clone(),
        };
        if let Err(error) = self.heuristics.run(request) {
            tell!(Error, "Can't run heuristics {}", Numbered(&error));
            let result = base::Heuristics::Fail;
            failures.push_back((0, Event::Heuristics { run, result }));
        }
    }
}

const fn is_not_failed_cast((_, failure): &(usize, Event)) -> bool {
    !matches!(failure, Event::Corosync(FromCorosync::CastFailed(_)))
}

/// Returns `true` unless the event reports that a poll failed with a fatal error.
///
/// During a shutdown, the exit status is the daemon's only way to report such an error.
const fn is_not_fatal_cast((_, failure): &(usize, Event)) -> bool {
    !matches!(
        failure,
        Event::Corosync(FromCorosync::CastFailed(CastFault::Refused(_)))
    )
}

/// Removes events of a connection that has ended.
fn discard_link_events(failures: &mut VecDeque<(usize, Event)>, server: usize) {
    failures.retain(|(other, event)| *other != server || !matches!(event, Event::Link(_)));
}

/// Maximum time between deciding to cast the vote and polling votequorum, in milliseconds.
///
/// This delay and the delay inside corosync must together stay within 6 % of `timeout`, or 600 ms
/// by default. See the lease inequality in docs/design/safety.md.
const MAX_CAST_DELAY: u64 = 250;

/// Waits for a reply from corosync. The wait only times out if a shutdown has been requested.
async fn wait_for<T>(
    signals: &mut Signals,
    answer: impl Future<Output = Result<T, CsError>>,
) -> Result<T, CsError> {
    tokio::select! {
        biased;
        result = answer => result,
        () = signals.shutdown_timeout() => Err(CsError::TIMEOUT),
    }
}
