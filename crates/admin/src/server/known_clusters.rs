//! The clusters that the arbiter knows, with one state for each. Every command takes them from
//! here.

use crate::server::saved_file::SavedFile;
use crate::server::site::ArbiterSite;
use crate::shared::failure::Failure;
use crate::shared::inventory::{self, read_crls};
use anyhow::Result;
use libqdevice::base::{ClusterName, Millis};
use libqdevice::report::{
    ClusterList, ClusterReport, LostCluster, Moment, MutedCluster, ServerReport,
};
use libqdevice::server::StoredRegistry;
use qdevice_health::events::{KnownClusters, StoredAlarms};
use qdevice_health::incidents::{Kind, NodeEvent};
use qdevice_pki::certs::{CertError, Side, read_deny_list};
use qdevice_system::deadline;
use qdevice_system::ipc::QnetdJson;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClusterState {
    Connected,
    /// The last node has stopped cleanly.
    ShutDown,
    /// The last node has left in another way, and the arbiter reports that as a problem.
    Lost,
    /// The cluster has used this arbiter, but no node is connected.
    NotConnected,
    /// The cluster has a certificate, but the arbiter has no record of a connection.
    Enrolled,
    /// All certificates of the cluster are revoked. `forget` removes it from this list.
    Revoked,
}

impl ClusterState {
    /// Returns the state of a cluster that the daemon misses, as far as the daemon knows it.
    pub const fn of_loss(cluster: &LostCluster) -> Self {
        if cluster.shut_down {
            Self::ShutDown
        } else {
            Self::Lost
        }
    }

    pub const fn label(self) -> &'static str {
        match self {
            Self::Connected => "connected",
            Self::ShutDown => "shut down",
            Self::Lost => "lost",
            Self::NotConnected => "not connected",
            Self::Enrolled => "enrolled",
            Self::Revoked => "revoked",
        }
    }
}

#[derive(Debug)]
pub struct KnownCluster {
    pub state: ClusterState,
    /// When a node was last connected. `None` if the arbiter has no record of that.
    pub last_seen: Option<Moment>,
    /// The daemon's report of a connected cluster.
    pub report: Option<ClusterReport>,
    /// When the running daemon's mute of the cluster expires.
    pub muted_until: Option<Moment>,
}

/// Returns all clusters that the arbiter knows, by their names as the log shows them.
pub fn known_clusters(site: &ArbiterSite) -> Result<BTreeMap<String, KnownCluster>> {
    let mut sources = Sources {
        remembered: remembered(site),
        certified: certified(site).map_err(|error| Failure::from(error).for_tool(Side::Server))?,
        last_seen: last_seen(site),
        ..Sources::default()
    };
    if site.is_running() {
        let status: ServerReport = site.daemon().ask(&QnetdJson::Status)?;
        let list: ClusterList = site.daemon().ask(&QnetdJson::List(None))?;
        (sources.lost, sources.connected) = (status.lost_clusters, list.clusters);
        sources.muted = status.muted_clusters;
        sources.now = list.heading.at_ms;
    }
    Ok(sources.combine())
}

/// Returns the part of [`known_clusters`] that the daemon misses. It reads only the sources that
/// decide their states, because `status` must be fast.
pub fn missed_clusters(
    site: &ArbiterSite,
    lost: Vec<LostCluster>,
) -> Result<BTreeMap<String, KnownCluster>, CertError> {
    let dir = &site.database;
    let mut sources = Sources::default();
    if !lost.is_empty()
        && site.has_database()
        && read_deny_list(dir)?.fingerprints().len() + read_crls(dir)?.entries() > 0
    {
        sources.certified = certified(site)?;
        sources.certified.retain(|_, is_valid| !*is_valid);
    }
    Ok(Sources { lost, ..sources }.combine())
}

/// Returns the clusters that are connected, or were when the daemon last saw them.
pub(super) fn connected_clusters(site: &ArbiterSite) -> BTreeSet<ClusterName> {
    let mut names = monitored(site);
    // The file is a few seconds behind the daemon. A daemon that hangs must not prevent a backup.
    deadline::within(DAEMON_TIME, || {
        if let Ok(status) = site.daemon().ask::<ServerReport>(&QnetdJson::Status) {
            names.extend(
                status
                    .lost_clusters
                    .iter()
                    .map(|one| (one.cluster_name(), false)),
            );
        }
        if let Ok(list) = site.daemon().ask::<ClusterList>(&QnetdJson::List(None)) {
            names.extend(list.clusters.iter().map(|one| (one.cluster_name(), true)));
        }
    });
    names.retain(|_, is_connected| *is_connected);
    names.into_keys().collect()
}

const DAEMON_TIME: Millis = Millis(3_000);

#[derive(Debug, Default)]
struct Sources {
    /// The clusters in the daemon's files.
    remembered: Vec<ClusterName>,
    /// The clusters with certificates, and whether any of these has not been revoked.
    certified: BTreeMap<String, bool>,
    last_seen: BTreeMap<String, Moment>,
    lost: Vec<LostCluster>,
    muted: Vec<MutedCluster>,
    connected: Vec<ClusterReport>,
    /// The time of `connected`.
    now: Moment,
}

impl Sources {
    /// Each source knows more about a cluster than those before it.
    fn combine(self) -> BTreeMap<String, KnownCluster> {
        let mut last_seen = self.last_seen;
        let mut states = BTreeMap::new();
        for name in self.remembered {
            states.insert(name.to_string(), ClusterState::NotConnected);
        }
        for cluster in self.lost {
            let name = cluster.cluster_name().to_string();
            if !cluster.since_start {
                last_seen.entry(name.clone()).or_insert(cluster.since_ms);
            }
            states.insert(name, ClusterState::of_loss(&cluster));
        }
        for (name, is_valid) in self.certified {
            let name = ClusterName::new(name).to_string();
            if !is_valid {
                let known = states.entry(name);
                known.and_modify(|state| *state = ClusterState::Revoked);
            } else if last_seen.contains_key(&name) {
                states.entry(name).or_insert(ClusterState::NotConnected);
            } else {
                states.entry(name).or_insert(ClusterState::Enrolled);
            }
        }
        let mut reports = BTreeMap::new();
        for cluster in self.connected {
            let name = cluster.cluster_name().to_string();
            states.insert(name.clone(), ClusterState::Connected);
            last_seen.insert(name.clone(), self.now);
            reports.insert(name, cluster);
        }
        let muted = self.muted.into_iter().map(|one| (one.name, one.until_ms));
        let mut muted: BTreeMap<_, _> = muted.collect();
        let describe = |(name, state): (String, ClusterState)| {
            let cluster = KnownCluster {
                state,
                last_seen: last_seen.remove(&name),
                report: reports.remove(&name),
                muted_until: muted.remove(&name),
            };
            (name, cluster)
        };
        states.into_iter().map(describe).collect()
    }
}

fn certified(site: &ArbiterSite) -> Result<BTreeMap<String, bool>, CertError> {
    if site.has_database() {
        inventory::clusters(&site.database)
    } else {
        Ok(BTreeMap::new())
    }
}

fn remembered(site: &ArbiterSite) -> Vec<ClusterName> {
    let registry = StoredRegistry::from_text(&read_state(site.options.registry_file()));
    let registered = registry.iter().flat_map(StoredRegistry::names);
    registered.chain(monitored(site).into_keys()).collect()
}

/// Returns the clusters in the health file, and whether each was connected. Unlike the registry, it
/// also has the clusters of the C version.
fn monitored(site: &ArbiterSite) -> BTreeMap<ClusterName, bool> {
    let stored = StoredAlarms::<KnownClusters>::from_text(&read_state(site.options.health_file()));
    stored.iter().flat_map(|it| it.problems.names()).collect()
}

/// Returns the contents of a file of the daemon, or nothing. The daemon reports a file that it
/// cannot use.
fn read_state(file: Option<PathBuf>) -> Vec<u8> {
    file.and_then(|file| SavedFile::contents(&file).ok())
        .unwrap_or_default()
}

/// Returns when the history last shows each cluster as connected.
fn last_seen(site: &ArbiterSite) -> BTreeMap<String, Moment> {
    let mut last_seen = BTreeMap::new();
    let mut connected = BTreeSet::new();
    let mut last_at = Moment::default();
    let Some(file) = site.history() else {
        return last_seen;
    };
    // The command `history` reports any faults.
    let _ = file.read(None, |entry, _| {
        match (&entry.kind, entry.cluster) {
            (Kind::Node(_, NodeEvent::Connected), Some(cluster)) => {
                connected.insert(cluster);
            }
            (Kind::ClusterGone, Some(cluster)) => {
                connected.remove(&cluster);
                last_seen.insert(cluster, entry.at_ms);
            }
            // The previous process had these clusters at least until its last event.
            (Kind::DaemonStarted { .. }, _) => {
                last_seen.extend(take(&mut connected).into_iter().map(|it| (it, last_at)));
            }
            _ => {}
        }
        // The commands also write while the daemon is down.
        if !matches!(entry.kind, Kind::Backup | Kind::Command | Kind::Restored(_)) {
            last_at = entry.at_ms;
        }
    });
    last_seen.extend(connected.into_iter().map(|it| (it, last_at)));
    last_seen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_has_one_state() {
        let loss = |name: &str, shut_down| LostCluster {
            name: name.to_owned(),
            name_hex: None,
            since_ms: Moment(7),
            shut_down,
            since_start: false,
            rejected: false,
        };
        let certified = [
            ("new", true),
            ("old", true),
            ("off", true),
            ("out", false),
            ("x", false),
        ];
        let sources = Sources {
            remembered: ["away", "dead", "off"].map(Into::into).into(),
            certified: certified
                .map(|(name, is_valid)| (name.to_owned(), is_valid))
                .into(),
            last_seen: [("old".to_owned(), Moment(3))].into(),
            lost: vec![loss("dead", false), loss("off", true), loss("out", false)],
            ..Sources::default()
        };
        let known = sources.combine();
        let shown = known
            .iter()
            .map(|(name, one)| (name.as_str(), one.state.label()));
        let expected = [
            ("away", "not connected"),
            ("dead", "lost"),
            ("new", "enrolled"),
            ("off", "shut down"),
            ("old", "not connected"),
            ("out", "revoked"),
        ];
        assert_eq!(shown.collect::<Vec<_>>(), expected);
    }
}
