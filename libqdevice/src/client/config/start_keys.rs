use super::{CmapSnapshot, CmapValue};
use crate::base::Algorithm;
use std::collections::BTreeMap;

/// Values from corosync.conf that the daemon reads only at start.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct StartKeys(BTreeMap<String, CmapValue>);

impl StartKeys {
    pub(in crate::client) fn from_cmap(cmap: &CmapSnapshot) -> Self {
        let found = KEY_PREFIXES
            .iter()
            .flat_map(|start| cmap.starting_with(start));
        Self(
            found
                .map(|(key, value)| (key.to_owned(), value.clone()))
                .collect(),
        )
    }

    /// Returns the keys that differ and need a restart with `algorithm`, sorted.
    pub(in crate::client) fn differing(&self, other: &Self, algorithm: Algorithm) -> Vec<String> {
        let mut keys: Vec<&String> = self.0.keys().chain(other.0.keys()).collect();
        keys.sort();
        keys.dedup();
        keys.into_iter()
            .filter(|key| self.0.get(*key) != other.0.get(*key) && needs_restart(key, algorithm))
            .cloned()
            .collect()
    }
}

/// Prefixes of the keys that the daemon reads only at start.
const KEY_PREFIXES: [&str; 4] = [MODEL, VOTES, "quorum.device.net.", "totem.cluster_name"];

const MODEL: &str = "quorum.device.model";
const VOTES: &str = "quorum.device.votes";

/// Whether the daemon must be restarted when `key` changes. A change of `quorum.device.votes` only
/// requires a restart with ffsplit, because no other algorithm checks that key at startup.
fn needs_restart(key: &str, algorithm: Algorithm) -> bool {
    key != VOTES || algorithm == Algorithm::FfSplit
}
