//! The clusters whose mail an administrator has muted.

use libqdevice::base::Millis;
use libqdevice::report::{Moment, MutedCluster};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Limit for the length of a mute. The arbiter forgets a lost cluster after a week, so a longer
/// mute could hide that loss for good.
pub const LONGEST_MUTE: Millis = Millis(7 * 24 * 3_600_000);

/// The mutes by the name of their topic. Unlike the other times of the outbox, theirs are calendar
/// times, because the administrator has been told at which hour the mute ends.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mutes(BTreeMap<String, Mute>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Mute {
    until_ms: Moment,
    length_ms: u32,
}

impl Mutes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Starts a mute, which replaces an earlier one.
    pub(super) fn start(&mut self, wall: Moment, name: String, length: Millis) {
        let mute = Mute {
            until_ms: end(wall, length),
            length_ms: length.0,
        };
        self.0.insert(name, mute);
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Whether a cluster was muted at the last call of [`expire`](Self::expire), or has been since.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the end of a cluster's mute. `None` if it has none, or if that has expired.
    pub(super) fn until(&self, wall: Moment, name: &str) -> Option<Moment> {
        let until = self.0.get(name)?.until_ms;
        (wall < until).then_some(until)
    }

    pub(super) fn report(&self, wall: Moment) -> Vec<MutedCluster> {
        let report = |name: &String| {
            Some(MutedCluster {
                name: name.clone(),
                until_ms: self.until(wall, name)?,
            })
        };
        self.0.keys().filter_map(report).collect()
    }

    /// Removes the expired mutes, and shortens those that a clock which has been set back would
    /// extend beyond their whole length. Returns whether anything has changed.
    pub(super) fn expire(&mut self, wall: Moment) -> bool {
        let mut is_changed = false;
        self.0.retain(|_, mute| {
            let until = mute.until_ms.min(end(wall, Millis(mute.length_ms)));
            is_changed |= until != mute.until_ms || until <= wall;
            mute.until_ms = until;
            wall < until
        });
        is_changed
    }
}

fn end(wall: Moment, length: Millis) -> Moment {
    Moment(wall.0.saturating_add(length.min(LONGEST_MUTE).0.into()))
}
