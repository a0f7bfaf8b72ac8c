//! Tracks the node's health, sends alarm mail and writes the health file. None of this affects the
//! vote.

use super::Hub;
use crate::health_log::log_level;
use crate::ipc;
use libqdevice::base::{Millis, Time};
use libqdevice::report::{DeviceReport, HealthLevel};
use qdevice_corosync::Corosync;
use qdevice_health::events::{Delivery, EventKind, Receipt};
use qdevice_health::judgement::Health;
use qdevice_system::log::tell;
use qdevice_system::{clock, disk_work};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

impl<C: Corosync> Hub<'_, C> {
    pub(super) fn report_unplanned_restart(&mut self) {
        if let Some(event) = self.event_publisher.unplanned_restart() {
            let event = self.event_publisher.builder().of_node(event);
            tell!(Notice, "{event}");
            self.event_publisher.publish_one(event);
        }
    }

    /// Updates the node's health from `report`, and publishes and logs any health events that are
    /// due.
    pub(super) fn update_health(&mut self, report: &DeviceReport) {
        let now = clock::now();
        let mut is_announced = false;
        self.event_publisher.publish(|builder, events| {
            builder.health(now, report, events);
            events.iter().for_each(log_level);
            is_announced = events
                .iter()
                .any(|event| event.kind == EventKind::HealthChanged);
        });
        let Some(health) = &report.health.clone().map(Health::from) else {
            return;
        };
        // Brief problems are normal during startup and failover, so wait for the device's timeout
        // before logging them.
        let state_since = self.health_log.state_since(now, health.state);
        let settled_at = match self.node_health().steady_since() {
            Some(since) if !is_announced => {
                since.max(state_since).after(self.node.config().timeout)
            }
            Some(_) | None => now,
        };
        self.health_log.update(now, health, settled_at);
    }

    /// Returns when the alarms need attention.
    ///
    /// The timer has priority in the main loop, so the result is never in the past. Otherwise a
    /// fault here could stop the voting.
    pub(super) fn next_alarm_check(&self) -> Option<Time> {
        let deadlines = [
            self.health_log.next_deadline(),
            self.event_publisher.builder().next_deadline(),
            self.event_publisher.outbox().next_deadline(),
        ];
        let earliest = deadlines.into_iter().flatten().min()?;
        Some(earliest.max(clock::now().after(SHORTEST_PAUSE)))
    }

    pub(super) fn send_and_store_alarms(&mut self) {
        self.event_publisher.history_mut().watch_clock();
        self.send_mail();
        let has_new_mail = self.event_publisher.outbox_mut().take_changed();
        if self.node_health().take_changed() || has_new_mail {
            self.store_alarms();
        }
    }

    fn send_mail(&mut self) {
        let now = clock::now();
        let due_at = self.event_publisher.outbox().next_deadline();
        if due_at.is_some_and(|at| at <= now) {
            let report = ipc::report(self.state());
            let history = self.event_publisher.history().file().cloned();
            let (outbox, builder) = self.event_publisher.outbox_and_builder();
            self.hooks
                .send_mail(outbox, history, || builder.troubles(now, report));
        }
    }

    fn store_alarms(&mut self) {
        if let Some(problems) = self.node_health().stored() {
            let stored = self.event_publisher.stored(problems);
            self.health_file.save(if self.is_stopping {
                stored.stopped()
            } else {
                stored
            });
        }
    }

    pub(super) fn on_delivery(&mut self, receipt: Receipt) {
        self.event_publisher
            .outbox_mut()
            .on_receipt(clock::now(), receipt);
    }

    /// Records in the health file that the daemon is stopping cleanly.
    ///
    /// This waits only briefly for the write. If the disk is slow, the main loop resumes and keeps
    /// voting until the write has finished.
    pub(super) async fn record_stop(&mut self) {
        self.is_stopping = true;
        disk_work::begin_stop();
        self.event_publisher.history_mut().stop();
        self.store_alarms();
        let _ = timeout(USUAL_WRITE, disk_work::finish()).await;
    }

    /// Records a clean stop if the main loop has ended before it could do so.
    pub(crate) async fn record_late_stop(&mut self) {
        if !self.is_stopping && (self.is_removed || self.signals.has_received()) {
            self.record_stop().await;
        }
    }

    /// Whether the device is being removed while an alarm is open, so that no later process could
    /// send the all-clear.
    pub(crate) fn has_alarms_to_close(&self) -> bool {
        let has_alarm = self.event_publisher.builder().health_level() > HealthLevel::Ok;
        self.is_removed && (has_alarm || self.event_publisher.outbox().is_unfinished())
    }

    /// Closes the open alarms, and gives the hooks time to report that.
    pub(crate) async fn close_alarms(&mut self) {
        let event = self.event_publisher.builder_mut().retire();
        log_level(&event);
        self.event_publisher.publish_one(event);
        let start = Instant::now();
        while self.event_publisher.outbox().is_unfinished() {
            self.send_mail();
            tokio::select! {
                receipt = self.hooks.delivery() => {
                    let has_failed =
                        matches!(receipt, Receipt::Errand(it) if it != Delivery::Accepted);
                    self.on_delivery(receipt);
                    if has_failed {
                        break;
                    }
                }
                () = self.watchdog.due() => self.watchdog.beat("Sending the last mail".to_owned()),
                () = sleep_until(start + LAST_MAIL) => break,
            }
        }
        sleep_until(start + LAST_HOOKS).await;
        self.store_alarms();
    }
}

const SHORTEST_PAUSE: Millis = Millis(10);

/// How long a stopping daemon waits for the health file to be written before it resumes the main
/// loop.
const USUAL_WRITE: Duration = Duration::from_millis(50);

/// Longest wait for the last mail. Without DNS, Exim needs 6 s to accept one.
const LAST_MAIL: Duration = Duration::from_secs(15);

/// Time allowed for D-Bus and for hooks other than mail to deliver the final event.
const LAST_HOOKS: Duration = Duration::from_millis(500);
