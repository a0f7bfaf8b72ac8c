//! The present problems of a daemon, from which its mail is written.

use super::tracker::Tracker;
use crate::events::Event;
use libqdevice::base::ClusterName;
use std::fmt;

/// The clusters for which an all-clear would not be true now.
pub struct Troubles<'a> {
    pub(in crate::events) trackers: Vec<(&'a ClusterName, &'a Tracker)>,
    /// Describes the open problems of one of these clusters.
    pub(in crate::events) describe: Describe<'a>,
}

type Describe<'a> = Box<dyn Fn(&ClusterName, &Tracker) -> Event + 'a>;

impl fmt::Debug for Troubles<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.trackers.fmt(f)
    }
}
