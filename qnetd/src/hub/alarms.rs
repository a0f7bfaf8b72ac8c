//! Tracks the health of the clusters, sends alarm mail and writes the health file. None of this
//! affects any vote.

use super::Hub;
use crate::event_publisher;
use libqdevice::base::{ClusterName, Millis, Time};
use libqdevice::report::Moment;
use libqdevice::server::QnetdSettings;
use qdevice_health::events::{ClusterHealth, KnownClusters, Receipt, StoredAlarms, UnknownCluster};
use qdevice_system::background_file::{BackgroundFile, HEALTH};
use qdevice_system::ipc::Reply;
use qdevice_system::log::tell;
use qdevice_system::notify::hooks::HookControl;
use qdevice_system::{clock, disk_work};

impl Hub {
    /// Opens the health file, and restores the known clusters and the mail state that the previous
    /// process saved. Later changes are saved to the same file.
    pub(crate) fn with_health_file(mut self, settings: &QnetdSettings) -> Self {
        let (file, stored) =
            BackgroundFile::open(&settings.state_file, HEALTH, StoredAlarms::from_text);
        if let Some(stored) = stored {
            let now = clock::now();
            let known = self.event_publisher.restore(stored);
            self.health = ClusterHealth::restored(now, clock::wall_moment(now), known);
            self.is_health_unsaved = true;
        }
        if let Some(event) = self.event_publisher.unplanned_restart() {
            tell!(Notice, "{event}");
            self.event_publisher.publish_one(event);
        }
        self.health_file = Some(file);
        self
    }

    fn stored_alarms(&self) -> StoredAlarms<KnownClusters> {
        let now = clock::now();
        let known = self.health.known(now, clock::wall_moment(now));
        self.event_publisher.stored(known)
    }

    /// Returns when to write the health file, so that a burst of changes costs one write.
    fn save_due_at(&self) -> Option<Time> {
        let next = self.health_saved_at.map(|at| at.after(SAVE_INTERVAL));
        self.is_health_unsaved.then(|| next.unwrap_or_default())
    }

    /// Starts the final write of the health file, which records that the server stopped cleanly,
    /// and that of the history.
    ///
    /// The file is removed from the hub and returned to the caller. This keeps the hub from
    /// starting another write, which could block the process from exiting.
    pub(crate) fn take_health_file(
        &mut self,
    ) -> Option<BackgroundFile<StoredAlarms<KnownClusters>>> {
        disk_work::begin_stop();
        self.event_publisher.history_mut().stop();
        let file = self.health_file.take()?;
        if self.health_saved_at.is_some() || self.is_health_unsaved || self.health.take_changed() {
            file.save(self.stored_alarms().stopped());
        }
        Some(file)
    }

    /// Returns when to call [`check_health`](Self::check_health).
    pub(super) fn next_health_check(&self) -> Option<Time> {
        let deadlines = [
            self.health.next_deadline(),
            self.save_due_at(),
            self.event_publisher.outbox().next_deadline(),
        ];
        let earliest = deadlines.into_iter().flatten().min()?;
        Some(earliest.max(self.health_checked_at.after(HEALTH_PAUSE)))
    }

    /// Checks the health of up to [`HEALTH_CHECKS`] clusters, sends pending mail, and saves the
    /// health file if a save is due.
    pub(crate) fn check_health(&mut self, hooks: &HookControl) {
        let now = clock::now();
        let publisher = &mut self.event_publisher;
        let report_of = |name: &_| self.server.cluster_report(name, &|_| Moment::default());
        for _ in 0..HEALTH_CHECKS {
            if let Some(event) = self.health.check_next(now, report_of) {
                event_publisher::publish_health(publisher, event);
            }
        }
        publisher.history_mut().watch_clock();
        let history = publisher.history().file().cloned();
        hooks.send_mail(publisher.outbox_mut(), history, || {
            self.health.troubles(now, report_of)
        });
        self.is_health_unsaved |= publisher.outbox_mut().take_changed();
        self.is_health_unsaved |= self.health.take_changed();
        if self.save_due_at().is_some_and(|at| at <= now) {
            self.is_health_unsaved = false;
            self.health_saved_at = Some(now);
            if let Some(file) = &self.health_file {
                file.save(self.stored_alarms());
            }
        }
        self.health_checked_at = clock::now();
    }

    pub(crate) fn on_delivery(&mut self, receipt: Receipt) {
        self.event_publisher
            .outbox_mut()
            .on_receipt(clock::now(), receipt);
    }

    pub(super) fn forget(&mut self, cluster: &ClusterName) -> Reply {
        let was_registered = self.forget_registration(cluster);
        match self.health.forget(cluster) {
            Ok(Some(event)) => event_publisher::publish_health(&mut self.event_publisher, event),
            Ok(None) => {}
            Err(UnknownCluster) if was_registered => {}
            Err(UnknownCluster) => {
                return Reply::error(&format!(
                    "Cluster {cluster} is unknown. Run corosync-qnetd-tool clusters to list the names"
                ));
            }
        }
        self.is_health_unsaved = true;
        Reply::done()
    }
}

/// Maximum number of clusters whose health is checked in one batch. The hub cannot answer clients
/// while a batch is running.
const HEALTH_CHECKS: usize = 16;

const SAVE_INTERVAL: Millis = Millis(2_000);

/// Shortest pause between two batches. The timer has priority in the main loop, so without this
/// pause, a deadline that stays in the past would keep the server from answering its clients.
const HEALTH_PAUSE: Millis = Millis(2);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event_publisher::EventPublisher;
    use libqdevice::server::{Server, ServerConfig};
    use qdevice_health::events::{Event, EventKind, RejectionLimit, Source};
    use qdevice_system::notify::hooks::{self, HookOptions};
    use std::time::Duration;

    #[test]
    fn overdue_alarms_leave_time_for_clients() {
        let settings = QnetdSettings::default();
        let publisher = EventPublisher::new(Source::Qnetd, RejectionLimit::default());
        let options = HookOptions {
            path: "".into(),
            user: String::new(),
            patience: Duration::ZERO,
        };
        let hooks = hooks::start(options, publisher.feed().subscribe_hooks());
        let server = Server::new(ServerConfig::default());
        let mut hub = Hub::new(server, &settings, None, None, publisher, 1_000);
        for number in 0..2 * HEALTH_CHECKS {
            let event = Event {
                cluster: Some(ClusterName::new(number.to_string())),
                ..EventKind::ClusterGone.into()
            };
            hub.health.note(Time::default(), &event);
        }
        let before = clock::now();
        hub.check_health(&hooks);
        assert_eq!(hub.health.next_deadline(), Some(Time::default()));
        assert!(hub.set_alarm().is_some_and(|alarm| alarm > before));
    }
}
