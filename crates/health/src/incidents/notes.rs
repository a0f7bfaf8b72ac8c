//! Selects the events that are worth a line between the incidents.

use super::entry::{Entry, Kind, between};
use crate::times::duration;
use libqdevice::report::Moment;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The time of the latest rejection, by cluster and reason.
    rejections: BTreeMap<(String, String), Moment>,
    /// A stop or a start of the daemon, which the next event may complete.
    restart: Option<Entry>,
}

impl Notes {
    /// Whether a rejection is the first of its series.
    pub(super) fn is_new_rejection(&mut self, entry: &Entry, text: &str) -> bool {
        // A client that has named no cluster is not a node.
        let Some(cluster) = entry.cluster.clone() else {
            return false;
        };
        let at = entry.at_ms;
        let is_recent = |last: Moment| between(last, at) < REPEAT_MS;
        if self.rejections.len() >= MAX_REJECTIONS {
            self.rejections.retain(|_, last| is_recent(*last));
            if self.rejections.len() >= MAX_REJECTIONS / 2 {
                self.rejections.clear();
            }
        }
        let last = self.rejections.insert((cluster, text.to_owned()), at);
        !last.is_some_and(is_recent)
    }

    /// Handles a stop or a start of the daemon, so that a restart takes one line. Returns the line
    /// of an earlier restart.
    pub(super) fn on_restart(&mut self, mut entry: Entry) -> Option<Entry> {
        let Some(last) = self.restart.take() else {
            self.restart = Some(entry);
            return None;
        };
        let earlier = match (&last.kind, &entry.kind) {
            (Kind::DaemonStopped, Kind::DaemonStarted { .. }) => {
                let pause = duration(between(last.at_ms, entry.at_ms));
                entry.sentence = format!("{}, {pause} after a clean stop", entry.sentence);
                None
            }
            (Kind::DaemonStarted { .. }, Kind::UnplannedRestart(_)) => None,
            _ => Some(last),
        };
        self.restart = Some(entry);
        earlier
    }

    /// Returns the line of the last restart.
    pub(super) fn finish(self) -> Option<Entry> {
        self.restart
    }
}

/// Time within which a rejection only repeats the last one. The history stores one in ten minutes.
const REPEAT_MS: u64 = 30 * 60_000;

/// Far more than a daemon stores within that time.
const MAX_REJECTIONS: usize = 2_000;
