use super::thread::Connection;
use crate::ffi::{Cmap, ConnectFault, Track};
use crate::{CsError, Event, FollowFault, Service};
use libqdevice::client::{CmapSnapshot, CmapValue};
use qdevice_system::log::tell;
use std::ffi::CStr;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc::UnboundedSender;

/// Connection owned by the cmap thread.
#[derive(Debug)]
pub(super) struct CmapClient {
    connection: Option<Cmap>,
    events: UnboundedSender<Event>,
    /// Whether another client has taken the place of this one.
    is_replaced: Arc<AtomicBool>,
}

impl Connection for CmapClient {
    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.connection.as_ref()?.fd().ok()
    }

    fn dispatch(&mut self) {
        if self.report_changes().is_err() {
            self.connection = None;
            self.report(Event::Lost(Service::Cmap));
        }
    }
}

impl CmapClient {
    pub(super) fn new(events: UnboundedSender<Event>, is_replaced: Arc<AtomicBool>) -> Self {
        Self {
            connection: None,
            events,
            is_replaced,
        }
    }

    /// Connects to cmap, unless the connection already exists.
    pub(super) fn connect(&mut self) -> Result<(), ConnectFault> {
        if self.connection.is_none() {
            self.connection = Some(Cmap::connect()?);
        }
        Ok(())
    }

    /// Starts reporting changes to the configuration and to the `wait_for_all` status. [C:
    /// qdevice-cmap.c]
    pub(super) fn follow(&mut self) -> Result<(), FollowFault> {
        // If a ring has begun to form since the snapshot, a request on the old connection would
        // make corosync spin.
        if let Ok(fresh) = Cmap::connect() {
            self.connection = Some(fresh);
        }
        for (key, track, name) in FOLLOWED {
            self.connected()
                .and_then(|cmap| cmap.track(key, track))
                .map_err(|error| FollowFault { key: name, error })?;
        }
        // The key is missing without `wait_for_all`. The next dispatch notices a lost connection.
        if let Ok(Some(status)) = self.connected().and_then(|cmap| cmap.get(WAIT_STATUS)) {
            self.report_wait_status(&status);
        }
        Ok(())
    }

    /// Reports the current configuration if it differs from `known`. This catches changes made
    /// before [`Self::follow`] was called.
    ///
    /// Errors are ignored, because the next dispatch detects a lost connection.
    pub(super) fn report_change_since(&mut self, known: &CmapSnapshot) {
        // The consistency check consumes pending notifications, so compare the whole snapshot.
        if let Ok(Some(snapshot)) = self.consistent_snapshot() {
            if snapshot != *known {
                self.report(Event::Config(snapshot));
            }
        }
    }

    /// Reads all keys used by the daemon.
    pub(super) fn snapshot(&mut self) -> Result<CmapSnapshot, CsError> {
        let mut snapshot = CmapSnapshot::default();
        let cmap = self.connected()?;
        for prefix in CmapSnapshot::PREFIXES {
            for key in cmap.keys(prefix)? {
                // The key may have been deleted in the meantime.
                if let Some(value) = cmap.get(&key)? {
                    snapshot.set(key, value);
                }
            }
        }
        Ok(snapshot)
    }

    /// Cancels `wait_for_all` by setting the key `quorum.cancel_wait_for_all`. votequorum resets
    /// the key immediately. [votequorum(5)]
    pub(super) fn cancel_wait_for_all(&mut self) {
        const KEY: &CStr = c"quorum.cancel_wait_for_all";
        if let Err(error) = self.connected().and_then(|cmap| cmap.set_u8(KEY, 1)) {
            tell!(Error, "Can't cancel wait_for_all. Error {error}");
        }
    }

    fn report_changes(&mut self) -> Result<(), CsError> {
        if self.has_config_changed()? {
            if let Some(snapshot) = self.consistent_snapshot()? {
                self.report(Event::Config(snapshot));
            }
        }
        Ok(())
    }

    /// Reads the pending notifications, and reports any change of the `wait_for_all` status.
    /// Returns whether any other key has changed.
    ///
    /// The status is taken from the notification rather than requested from cmap. It often changes
    /// while a ring is synchronising, and a request at that time would send corosync into a busy
    /// loop.
    fn has_config_changed(&mut self) -> Result<bool, CsError> {
        let changes = self.connected()?.dispatch()?;
        if let Some((_, status)) = changes.iter().rfind(|(key, _)| key == WAIT_STATUS) {
            self.report_wait_status(status);
        }
        Ok(changes.iter().any(|(key, _)| key != WAIT_STATUS))
    }

    fn report_wait_status(&self, status: &CmapValue) {
        if let CmapValue::U8(status) = status {
            self.report(Event::WaitsForAll(*status != 0));
        }
    }

    /// Returns the configuration. `None` while a reload is in progress.
    fn consistent_snapshot(&mut self) -> Result<Option<CmapSnapshot>, CsError> {
        for _ in 0..ATTEMPTS {
            if self.reload_in_progress()? {
                // The end of the reload causes another notification.
                return Ok(None);
            }
            let snapshot = self.snapshot()?;
            // corosync applies a reload between two requests, so the snapshot is consistent if no
            // change was reported while it was read.
            if !self.has_config_changed()? {
                return Ok(Some(snapshot));
            }
        }
        // The configuration keeps changing, so accept this snapshot. The next change will trigger a
        // complete new one.
        self.snapshot().map(Some)
    }

    /// Whether corosync is reloading its configuration.
    ///
    /// The C program only checks `config.totemconfig_reload_in_progress`, but that key stays set
    /// after a failed reload. This method therefore checks `config.reload_in_progress` too.
    fn reload_in_progress(&mut self) -> Result<bool, CsError> {
        let cmap = self.connected()?;
        let parsing = cmap.get(TOTEM_RELOAD)?;
        let reloading = cmap.get(RELOAD)?;
        Ok(is_in_progress(parsing.as_ref(), reloading.as_ref()))
    }

    fn connected(&mut self) -> Result<&mut Cmap, CsError> {
        self.connection.as_mut().ok_or(CsError::LIBRARY)
    }

    fn report(&self, event: Event) {
        if !self.is_replaced.load(Ordering::Relaxed) {
            // The receiver is dropped at shutdown.
            let _ = self.events.send(event);
        }
    }
}

fn is_in_progress(parsing: Option<&CmapValue>, reloading: Option<&CmapValue>) -> bool {
    parsing == Some(&CmapValue::U8(1)) && reloading != Some(&CmapValue::U8(0))
}

const TOTEM_RELOAD: &str = "config.totemconfig_reload_in_progress";
const RELOAD: &str = "config.reload_in_progress";
const WAIT_STATUS: &str = "runtime.votequorum.wait_for_all_status";

/// Tracked keys, with the name used in error messages.
const FOLLOWED: [(&str, Track, &str); 8] = [
    (TOTEM_RELOAD, Track::Key, "totemconfig_reload_in_progress"),
    (RELOAD, Track::Key, "reload_in_progress"),
    ("nodelist.", Track::Prefix, "nodelist"),
    ("logging.", Track::Prefix, "logging"),
    ("quorum.device.", Track::Prefix, "quorum.device"),
    ("runtime.config.totem.token", Track::Key, "token"),
    ("runtime.config.totem.consensus", Track::Key, "consensus"),
    (WAIT_STATUS, Track::Key, "wait_for_all_status"),
];

/// Maximum number of attempts to read a consistent snapshot. An attempt fails if the configuration
/// changes while it is being read.
const ATTEMPTS: u32 = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_reload_is_not_in_progress() {
        let (set, clear) = (CmapValue::U8(1), CmapValue::U8(0));
        assert!(is_in_progress(Some(&set), Some(&set)));
        assert!(
            is_in_progress(Some(&set), None),
            "a corosync without the second flag"
        );
        assert!(!is_in_progress(Some(&set), Some(&clear)));
        assert!(!is_in_progress(Some(&clear), Some(&set)));
        assert!(!is_in_progress(None, None));
    }
}
