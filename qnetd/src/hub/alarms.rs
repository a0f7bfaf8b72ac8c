//! Tracks the health of the clusters, sends alarm mail and writes the health file. None of this affects any vote.

use super::Hub;
use crate::event_publisher;
use libqdevice::base::ClusterName;
use libqdevice::events::{
    ClusterHealth, Delivery, Event, EventKind, KnownClusters, Source, StoredAlarms, UnknownCluster,
};
use libqdevice::io::health_file::HealthFile;
use libqdevice::io::log::tell;
use libqdevice::io::{clock, disk_work};
use libqdevice::ipc::Reply;
use libqdevice::notify::hooks::HookControl;
use libqdevice::server::QnetdSettings;

impl Hub {
    /// Opens the health file, and restores the known clusters and the mail state that the previous process saved. Later changes are saved to
    /// the same file.
    pub(crate) fn with_health_file(mut self, settings: &QnetdSettings) -> Self {
        let (file, stored) = HealthFile::open(&settings.state_file, StoredAlarms::from_text);
        if let Some(stored) = stored {
            let now = clock::now();
            let known = self.event_publisher.restore(stored);
            self.health = ClusterHealth::restored(now, clock::wall_moment(now), known);
            self.health.mark_unsaved();
        }
        if self.event_publisher.is_unplanned_restart() {
            let event = Event::from(EventKind::UnplannedRestart);
            tell!(Notice, "{event}");
            self.event_publisher.publish_one(event);
        }
        self.health_file = Some(file);
        self
    }

    /// Returns the contents of the health file, if they have changed.
    fn take_unsaved(&mut self) -> Option<StoredAlarms<KnownClusters>> {
        let now = clock::now();
        let known = self.health.take_unsaved(now, clock::wall_moment(now))?;
        Some(self.event_publisher.outbox().stored(now, known))
    }

    /// Starts the final write of the health file, which records that the server stopped cleanly.
    ///
    /// The file is removed from the hub and returned to the caller. This keeps the hub from starting another write, which could block the
    /// process from exiting.
    pub(crate) fn take_health_file(&mut self) -> Option<HealthFile<StoredAlarms<KnownClusters>>> {
        disk_work::begin_stop();
        let file = self.health_file.take()?;
        if self.health.has_been_saved() {
            self.health.mark_unsaved();
        }
        if let Some(stored) = self.take_unsaved() {
            file.save(stored.stopped());
        }
        Some(file)
    }

    /// Checks the health of up to [`HEALTH_CHECKS`] clusters, sends pending mail, and saves the health file if a save is due. Returns whether
    /// more clusters are waiting to be checked.
    pub(crate) fn check_health(&mut self, hooks: &mut HookControl) -> bool {
        let (now, publisher) = (clock::now(), &mut self.event_publisher);
        for _ in 0..HEALTH_CHECKS {
            event_publisher::check_health(publisher, &mut self.health, now, &self.server);
        }
        hooks.send_mail(Source::Qnetd, publisher.outbox_mut());
        if publisher.outbox_mut().take_changed() {
            self.health.mark_unsaved();
        }
        if self.health.save_due_at().is_some_and(|at| at <= now) {
            if let (Some(stored), Some(file)) = (self.take_unsaved(), &self.health_file) {
                file.save(stored);
            }
        }
        self.health.next_deadline().is_some_and(|at| at <= now)
    }

    pub(crate) fn on_delivery(&mut self, delivery: Delivery) {
        self.event_publisher
            .outbox_mut()
            .on_delivery(clock::now(), delivery);
    }

    pub(super) fn forget(&mut self, cluster: &ClusterName) -> Reply {
        match self.health.forget(cluster) {
            Ok(Some(event)) => event_publisher::publish_health(&mut self.event_publisher, event),
            Ok(None) => {}
            Err(UnknownCluster) => {
                return Reply::error(&format!(
                    "Cluster {cluster} is unknown. Run corosync-qnetd-tool status to list the lost clusters"
                ));
            }
        }
        Reply::done()
    }
}

/// Maximum number of clusters whose health is checked in one batch. The hub cannot answer clients while a batch is running.
const HEALTH_CHECKS: usize = 16;
