//! Keeps the server's registry of clusters in a file, so that it survives a restart or a reboot.

use super::Hub;
use libqdevice::base::{ClusterName, Millis, Time};
use libqdevice::server::{QnetdSettings, StoredRegistry};
use qdevice_system::background_file::{BackgroundFile, Purpose};
use qdevice_system::clock;

impl Hub {
    /// Restores the registry of the previous process. Later changes are saved to the same file.
    pub(crate) fn with_registry_file(mut self, settings: &QnetdSettings) -> Self {
        let (file, stored) =
            BackgroundFile::open(&settings.state_file, REGISTRY, StoredRegistry::from_text);
        if let Some(stored) = stored {
            self.server.restore_registry(stored);
        }
        self.registry_file = Some(file);
        self
    }

    /// Schedules a write if the registry has changed, so that a burst of changes needs one write.
    pub(super) fn note_registry_change(&mut self, now: Time) {
        if self.server.take_registry_changed() {
            self.registry_due_at.get_or_insert(now.after(SAVE_DELAY));
        }
    }

    pub(crate) fn save_registry_if_due(&mut self) {
        if self.registry_due_at.is_some_and(|at| at <= clock::now()) {
            self.save_registry();
        }
    }

    /// Starts the final write, and returns the file so that the hub cannot start another one.
    pub(crate) fn take_registry_file(&mut self) -> Option<BackgroundFile<StoredRegistry>> {
        if self.registry_due_at.is_some() {
            self.save_registry();
        }
        self.registry_file.take()
    }

    /// Removes a cluster from the registry. Returns whether it was there.
    pub(super) fn forget_registration(&mut self, cluster: &ClusterName) -> bool {
        let was_registered = self.server.forget(cluster);
        self.note_registry_change(clock::now());
        was_registered
    }

    fn save_registry(&mut self) {
        self.registry_due_at = None;
        if let Some(file) = &self.registry_file {
            file.save(self.server.registry());
        }
    }
}

const REGISTRY: Purpose = Purpose {
    extension: StoredRegistry::EXTENSION,
    if_unread: "Until the nodes of a cluster have connected, other clients can use its name",
    if_unwritten: "After a restart, other clients can use the name of a cluster until its nodes have connected",
};

const SAVE_DELAY: Millis = Millis(1_000);
