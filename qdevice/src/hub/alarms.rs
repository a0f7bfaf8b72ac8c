//! Tracks the node's health, sends alarm mail and writes the health file. None of this affects the vote.

use super::Hub;
use crate::corosync::Corosync;
use crate::health_log::log_level;
use libqdevice::events::{Delivery, EventKind, Source};
use libqdevice::io::log::tell;
use libqdevice::io::{clock, disk_work};
use libqdevice::report::{DeviceReport, HealthLevel};
use std::time::Duration;
use tokio::time::{sleep, timeout};

impl<C: Corosync> Hub<'_, C> {
    pub(super) fn report_unplanned_restart(&mut self) {
        if self.event_publisher.is_unplanned_restart() {
            let event = self
                .event_publisher
                .builder()
                .of_node(EventKind::UnplannedRestart);
            tell!(Notice, "{event}");
            self.event_publisher.publish_one(event);
        }
    }

    /// Updates the node's health from `report`, and publishes and logs any health events that are due.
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
        // Brief problems are normal during startup and failover, so wait for the device's timeout before logging them.
        let settled_at = match self.node_health().steady_since() {
            Some(since) if !is_announced => since.after(self.node.config().timeout),
            Some(_) | None => now,
        };
        if let Some(health) = &report.health {
            self.health_log.update(now, health, settled_at);
        }
    }

    pub(super) fn send_and_store_alarms(&mut self) {
        let outbox = self.event_publisher.outbox_mut();
        self.hooks.send_mail(Source::Qdevice, outbox);
        let has_new_mail = outbox.take_changed();
        if self.node_health().take_unsaved().is_some() || has_new_mail {
            self.store_alarms();
        }
    }

    fn store_alarms(&mut self) {
        if let Some(problems) = self.node_health().stored() {
            let stored = self.event_publisher.outbox().stored(clock::now(), problems);
            self.health_file.save(if self.is_stopping {
                stored.stopped()
            } else {
                stored
            });
        }
    }

    pub(super) fn on_delivery(&mut self, delivery: Delivery) {
        self.event_publisher
            .outbox_mut()
            .on_delivery(clock::now(), delivery);
    }

    /// Records in the health file that the daemon is stopping cleanly.
    ///
    /// This waits only briefly for the write. If the disk is slow, the main loop resumes and keeps voting until the write has finished.
    pub(super) async fn record_stop(&mut self) {
        self.is_stopping = true;
        disk_work::begin_stop();
        self.store_alarms();
        let _ = timeout(USUAL_WRITE, disk_work::finish()).await;
    }

    /// Records a clean stop if the main loop has ended before it could do so.
    pub(crate) async fn record_late_stop(&mut self) {
        if !self.is_stopping && (self.is_removed || self.signals.has_received()) {
            self.record_stop().await;
        }
    }

    /// Whether the device is being removed while an alarm is open, so that no later process could send the all-clear.
    pub(crate) fn has_alarms_to_close(&self) -> bool {
        let has_alarm = self.event_publisher.builder().health_level() > HealthLevel::Ok;
        self.is_removed && (has_alarm || self.event_publisher.outbox().is_unfinished())
    }

    /// Closes the open alarms, and gives the hooks time to report that.
    pub(crate) async fn close_alarms(&mut self) {
        let event = self.event_publisher.builder_mut().retire();
        log_level(&event);
        self.event_publisher.publish_one(event);
        let mail = async {
            while self.event_publisher.outbox().is_unfinished() {
                self.hooks
                    .send_mail(Source::Qdevice, self.event_publisher.outbox_mut());
                let delivery = self.hooks.delivery().await;
                self.on_delivery(delivery);
                if delivery != Delivery::Accepted {
                    break;
                }
            }
        };
        let _ = tokio::join!(timeout(LAST_MAIL, mail), sleep(LAST_HOOKS));
        self.store_alarms();
    }
}

/// How long a stopping daemon waits for the health file to be written before it resumes the main loop.
const USUAL_WRITE: Duration = Duration::from_millis(50);

/// Longest wait for the last mail. Without DNS, Exim needs 6 s to accept one.
const LAST_MAIL: Duration = Duration::from_secs(15);

/// Time allowed for D-Bus and for hooks other than mail to deliver the final event.
const LAST_HOOKS: Duration = Duration::from_millis(500);
