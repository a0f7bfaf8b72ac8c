//! Requests of administrators, from the local socket and from D-Bus.

use super::{Ended, Hub};
use crate::event_publisher::HubRequest;
use crate::ipc::{self, Answer, State};
use crate::service_manager::feed_watchdog;
use libqdevice::client::{Event, vote_text};
use libqdevice::report::HeuristicsMode;
use qdevice_corosync::Corosync;
use qdevice_health::events::{EventKind, NodeHealth, Source};
use qdevice_health::judgement::Health;
use qdevice_system::clock;
use qdevice_system::ipc::Reply;
use qdevice_system::ipc_server::{Question, Then};
use qdevice_system::log::tell;
use qdevice_system::notify::lines;
use tokio::sync::mpsc;

/// Connection to the tool that last requested a takeover or a forced vote. The connection is only
/// kept open to detect when the tool exits.
#[derive(Debug, Default)]
pub(crate) struct Order(Option<mpsc::Sender<String>>);

impl Order {
    /// Waits until the tool has exited. Completes only once per request.
    pub(super) async fn ended(&mut self) {
        match &self.0 {
            Some(connection) => connection.closed().await,
            None => std::future::pending().await,
        }
        self.0 = None;
    }
}

impl<C: Corosync> Hub<'_, C> {
    pub(super) fn state(&self) -> State<'_> {
        State {
            node: &self.node,
            last_run: self.heuristics.last(),
            certificates: &self.keys.certificates,
            server_file: &self.settings.server_file,
            store_error: self.last_servers.error(),
            stalled_ms: self.stalls.longest(),
            is_ring_stalled: self.is_ring_stalled,
            health: self.event_publisher.builder().node_health(),
            is_unplanned_restart: self.event_publisher.is_unplanned_restart(),
            history: self.event_publisher.history(),
            outbox: self.event_publisher.outbox(),
        }
    }

    pub(crate) const fn node_health(&mut self) -> &mut NodeHealth {
        self.event_publisher.builder_mut().node_health_mut()
    }

    /// Updates the log, the published health state and the service manager's status line. While the
    /// node is joining, the status line shows what the node is waiting for.
    pub(super) fn show_state(&mut self) {
        if self.idle.lasts(clock::now()) {
            return feed_watchdog(&mut self.watchdog, &self.node);
        }
        self.corosync.set_text(vote_text(&self.node));
        let report = ipc::report(self.state());
        self.vote_log.update(&report);
        self.update_health(&report);
        let is_healthy = report
            .health
            .clone()
            .is_some_and(|health| Health::from(health).is_ok());
        if is_healthy {
            let deadline = self.event_publisher.builder().next_deadline();
            self.idle.begin(clock::now(), deadline);
        }
        match (report.joining, report.health.map(Health::from)) {
            (Some(_), Some(health)) => self.watchdog.beat(health.to_string()),
            (None, _) | (_, None) => feed_watchdog(&mut self.watchdog, &self.node),
        }
    }

    /// Handles a request from D-Bus. The caller may no longer be waiting, so errors from sending
    /// the reply are ignored.
    pub(super) async fn on_request(&mut self, request: HubRequest) -> Option<Ended> {
        match request {
            HubRequest::Report(answer) => {
                let level = self.event_publisher.builder().health_level();
                let last_run = self.heuristics.last().map(|last| last.run);
                let _ = answer.send((ipc::report(self.state()), level, last_run));
                None
            }
            HubRequest::RunHeuristics(answer) => {
                let is_on = self.node.config().heuristics.mode != HeuristicsMode::Off;
                let _ = answer.send(is_on);
                self.handle(Event::HeuristicsRequested).await
            }
            HubRequest::CheckForceQuorum(answer) => {
                let report = ipc::report(self.state());
                let overruled = if report.absent().is_empty() {
                    Vec::new()
                } else {
                    self.last_servers.earlier_arbiters(&report)
                };
                let _ = answer.send(self.node.view().check_force().map(|()| overruled));
                None
            }
            HubRequest::ForceQuorum(answer) => {
                let _ = answer.send(self.node.view().check_force());
                self.handle(Event::ForceQuorum).await
            }
        }
    }

    pub(super) async fn answer(&mut self, question: Question) -> Option<Ended> {
        match ipc::answer(self.state(), question.line()) {
            Answer::Reply(reply, then) => question.answer(reply, then),
            Answer::Events => {
                let records = self.event_publisher.feed().subscribe();
                question.answer_lines(lines(Source::Qdevice, records));
            }
            Answer::Hooks => self.hooks.report(question),
            Answer::TestHooks => self.hooks.test(Source::Qdevice, question),
            Answer::Forget => {
                self.is_removed = true;
                question.answer(Reply::done(), Then::Close);
            }
            Answer::Mute(length) => {
                let cluster = self.node.config().cluster_name.clone();
                self.event_publisher.mute(cluster, length);
                question.answer(Reply::done(), Then::Close);
            }
            Answer::Unmute => {
                let cluster = self.node.config().cluster_name.clone();
                self.event_publisher.unmute(cluster);
                question.answer(Reply::done(), Then::Close);
            }
            Answer::TakeOver => {
                self.report_take_over();
                question.answer(Reply::done(), Then::Close);
                return self.handle(Event::TakeOver).await;
            }
            Answer::ForceQuorum => {
                question.answer(Reply::done(), Then::Close);
                return self.handle(Event::ForceQuorum).await;
            }
            Answer::TakeOverAttached => {
                self.report_take_over();
                self.take_over_order = attach(question);
                return self.handle(Event::TakeOver).await;
            }
            Answer::ForceQuorumAttached => {
                self.force_order = attach(question);
                return self.handle(Event::ForceQuorum).await;
            }
        }
        None
    }

    fn report_take_over(&mut self) {
        tell!(Notice, "An administrator requested a takeover");
        let builder = self.event_publisher.builder();
        let event = builder.of_node(EventKind::TakeOverRequested);
        self.event_publisher.history_mut().record(&event);
    }
}

/// Accepts a request and keeps its connection open.
fn attach(question: Question) -> Order {
    let (connection, lines) = mpsc::channel(1);
    question.answer_lines(lines);
    Order(Some(connection))
}
