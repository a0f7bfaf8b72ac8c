//! Health events of the server, for each of its clusters.

use super::cluster_view::Contact;
use super::tracker::{BOOT, StoredProblems};
use super::troubles::Troubles;
use super::urgency::{Departure, RECONNECTING};
use super::watched::Watched;
use crate::checks::Finding;
use crate::events::{Event, EventKind};
use crate::judgement::ClusterDiagnosis;
use libqdevice::base::{ClusterName, Millis, NodeId, Time};
use libqdevice::report::{ClusterReport, HealthLevel, LostCluster, Moment, UnstableCluster};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// Judges a cluster shortly after its other events, so that many of them cost one report.
#[derive(Debug, Default)]
pub struct ClusterHealth {
    clusters: BTreeMap<ClusterName, Box<Watched>>,
    /// The `check_at` of all clusters, earliest first.
    checks: BTreeSet<(Time, ClusterName)>,
    /// Known clusters without a connected node.
    lost: BTreeMap<ClusterName, Loss>,
    unstable: BTreeMap<ClusterName, Finding>,
    is_changed: bool,
    started_at: Time,
}

#[derive(Debug, Clone, Copy)]
struct Loss {
    forget_at: Time,
    is_shut_down: bool,
    /// Whether the server has not seen the nodes leave, because it was not running.
    is_since_start: bool,
}

/// The clusters of a server and their open problems, as its next start needs them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownClusters {
    version: u64,
    /// Names of the clusters about which there is nothing else to store.
    healthy: Vec<String>,
    others: Vec<KnownCluster>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KnownCluster {
    name: String,
    name_hex: Option<String>,
    open: Option<StoredProblems>,
    lost_since_ms: Option<Moment>,
    shut_down: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    since_start: bool,
}

impl Default for KnownClusters {
    fn default() -> Self {
        Self {
            version: VERSION,
            healthy: Vec::new(),
            others: Vec::new(),
        }
    }
}

impl KnownClusters {
    /// Returns each cluster, and whether it had connected nodes.
    pub fn names(&self) -> BTreeMap<ClusterName, bool> {
        let healthy = self.healthy.iter().map(|name| (name.as_str().into(), true));
        let others = self.others.iter().map(|cluster| {
            let name = ClusterName::of_text(&cluster.name, cluster.name_hex.as_deref());
            (name, cluster.lost_since_ms.is_none())
        });
        healthy.chain(others).collect()
    }

    /// Adds clusters that the next process reports as lost unless they connect.
    pub fn expect(&mut self, names: &BTreeSet<ClusterName>) {
        let known = self.names();
        let is_new = |name: &&ClusterName| is_storable(name) && !known.contains_key(name);
        for (name, name_hex) in names.iter().filter(is_new).map(ClusterName::to_text) {
            self.others.push(KnownCluster {
                name,
                name_hex,
                open: None,
                lost_since_ms: None,
                shut_down: false,
                since_start: false,
            });
        }
    }
}

/// The server has no memory of this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownCluster;

impl ClusterHealth {
    /// Continues with the clusters of the last process. `wall` is the calendar time of `now`.
    pub fn restored(now: Time, wall: Moment, known: KnownClusters) -> Self {
        let mut health = Self {
            started_at: now,
            ..Self::default()
        };
        for cluster in known.others.into_iter().take(MAX_KNOWN) {
            let name = ClusterName::of_text(&cluster.name, cluster.name_hex.as_deref());
            if let Some(since) = cluster.lost_since_ms {
                let age = u32::try_from(wall.0.saturating_sub(since.0)).unwrap_or(u32::MAX);
                let loss = Loss {
                    forget_at: now.after(Millis(WEEK.0.saturating_sub(age)).max(BOOT)),
                    is_shut_down: cluster.shut_down,
                    is_since_start: cluster.since_start,
                };
                health.lost.insert(name.clone(), loss);
            }
            health.expect(now, &name, cluster.open, DELAY);
        }
        let room = MAX_KNOWN - health.clusters.len();
        for name in known.healthy.into_iter().take(room) {
            health.expect(now, &ClusterName::new(name), None, RECONNECTING);
        }
        health
    }

    /// Adds a stored cluster, and checks it after `delay`.
    fn expect(
        &mut self,
        now: Time,
        name: &ClusterName,
        open: Option<StoredProblems>,
        delay: Millis,
    ) {
        let entry = self.clusters.entry(name.clone());
        let watched = entry.or_insert_with(|| Box::new(Watched::restored(now, open)));
        watched.schedule(name, now.after(delay), &mut self.checks);
    }

    /// Whether the [known clusters](Self::known) have changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        take(&mut self.is_changed)
    }

    /// Returns the clusters for the health file. `wall` is the calendar time of `now`.
    pub fn known(&self, now: Time, wall: Moment) -> KnownClusters {
        let mut healthy = Vec::new();
        let mut others = Vec::new();
        let known = self
            .clusters
            .iter()
            .filter(|(name, watched)| watched.is_known() && is_storable(name));
        for (name, watched) in known.take(MAX_KNOWN) {
            let loss = self.lost.get(name);
            match (name.to_text(), watched.tracker().stored(), loss) {
                ((name, None), None, None) => healthy.push(name),
                ((name, name_hex), open, _) => others.push(KnownCluster {
                    name,
                    name_hex,
                    open,
                    lost_since_ms: loss.map(|loss| loss.since(now, wall)),
                    shut_down: loss.is_some_and(|loss| loss.is_shut_down),
                    since_start: loss.is_some_and(|loss| loss.is_since_start),
                }),
            }
        }
        KnownClusters {
            version: VERSION,
            healthy,
            others,
        }
    }

    /// Returns the announced level of a cluster.
    pub fn level(&self, cluster: &ClusterName) -> HealthLevel {
        let watched = self.clusters.get(cluster);
        watched.map_or(HealthLevel::Starting, |one| one.tracker().level())
    }

    /// Returns the known clusters without a connected node. After a start, they first get the time
    /// to boot.
    pub fn lost(&self, now: Time, wall: Moment) -> Vec<LostCluster> {
        let report = |(name, loss): (&ClusterName, &Loss)| {
            let rejected = self
                .clusters
                .get(name)
                .is_some_and(|watched| watched.is_rejected());
            let (name, name_hex) = name.to_text();
            LostCluster {
                name,
                name_hex,
                since_ms: loss.since(now, wall),
                shut_down: loss.is_shut_down,
                since_start: loss.is_since_start,
                rejected,
            }
        };
        self.lost.iter().map(report).collect()
    }

    /// Returns the names of the [lost](Self::lost) clusters.
    pub fn lost_names(&self) -> impl Iterator<Item = &ClusterName> {
        self.lost.keys()
    }

    /// Returns the known clusters, each with the state that it has if no node is connected. Unlike
    /// [`lost`](Self::lost), it includes those that still have time to return after a start.
    pub fn states_if_absent(&self) -> impl Iterator<Item = (&ClusterName, &'static str)> {
        let state = |name| match self.lost.get(name) {
            Some(loss) if loss.is_shut_down => "shut-down",
            Some(_) => "lost",
            None => "not-connected",
        };
        self.clusters
            .iter()
            .filter(|(_, watched)| watched.is_known())
            .map(move |(name, _)| (name, state(name)))
    }

    /// Returns the clusters with a problem that keeps returning.
    pub fn unstable(&self) -> Vec<UnstableCluster> {
        let report = |(name, finding): (&ClusterName, &Finding)| {
            let (name, name_hex) = name.to_text();
            UnstableCluster {
                name,
                name_hex,
                finding: finding.clone().into(),
            }
        };
        self.unstable.iter().take(MAX_KNOWN).map(report).collect()
    }

    /// Returns the problems of all clusters for the mail. `report_of` is as in
    /// [`check_next`](Self::check_next).
    pub fn troubles<'a>(
        &'a self,
        now: Time,
        report_of: impl Fn(&ClusterName) -> Option<ClusterReport> + 'a,
    ) -> Troubles<'a> {
        let troubled = self.clusters.iter().filter(|(_, one)| !one.is_clear());
        Troubles {
            trackers: troubled.map(|(name, one)| (name, one.tracker())).collect(),
            describe: Box::new(move |name, tracker| {
                let report = report_of(name);
                let contact = Contact {
                    report: report.as_ref(),
                    found: report
                        .as_ref()
                        .map(ClusterDiagnosis::of)
                        .unwrap_or_default(),
                    is_shut_down: self.lost.get(name).is_some_and(|loss| loss.is_shut_down),
                };
                self.clusters[name].event(tracker.summary(now), name, &contact)
            }),
        }
    }

    /// Returns when to call [`check_next`](Self::check_next).
    pub fn next_deadline(&self) -> Option<Time> {
        self.checks.first().map(|(at, _)| *at)
    }

    /// Handles another event of the server.
    pub fn note(&mut self, now: Time, event: &Event) {
        let (Some(name), false) = (&event.cluster, event.kind.is_only_stored()) else {
            return;
        };
        if matches!(event.kind, EventKind::ClientRejected { .. }) {
            // Anyone can cause a rejection, with any name, so it must not add a cluster.
            if self
                .clusters
                .get_mut(name)
                .is_some_and(|watched| watched.note_rejection(now, event))
            {
                self.schedule(name, now.after(DELAY));
            }
            return;
        }
        let entry = self.clusters.entry(name.clone());
        let watched = entry.or_insert_with(|| Box::new(Watched::new(now)));
        watched.note(now, event);
        if matches!(event.kind, EventKind::ClusterAppeared { .. }) {
            self.is_changed |= self.lost.remove(name).is_some();
        }
        let is_urgent = watched.has_loss() || event.kind == EventKind::ClusterGone;
        let at = if is_urgent { now } else { now.after(DELAY) };
        watched.schedule(name, at, &mut self.checks);
    }

    /// Records that a node which has just disconnected had announced the clean stop of its daemon.
    pub fn note_clean_stop(&mut self, cluster: &ClusterName, node: NodeId) {
        if let Some(watched) = self.clusters.get_mut(cluster) {
            watched.note_clean_stop(node);
        }
    }

    /// Forgets a cluster without a connected node. Returns the event that ends its alarm, if there
    /// was one.
    pub fn forget(&mut self, name: &ClusterName) -> Result<Option<Event>, UnknownCluster> {
        let watched = self.remove(name).ok_or(UnknownCluster)?;
        Ok(watched.last_event(
            name,
            "An administrator has told this arbiter to forget the cluster",
        ))
    }

    /// Judges one cluster whose check is due, if there is one. Returns its event, if it has one.
    ///
    /// `report_of` returns the report of a cluster, or `None` if none of its nodes is connected.
    pub fn check_next(
        &mut self,
        now: Time,
        report_of: impl FnOnce(&ClusterName) -> Option<ClusterReport>,
    ) -> Option<Event> {
        if self.next_deadline()? > now {
            return None;
        }
        let (_, name) = self.checks.pop_first()?;
        if self
            .lost
            .get(&name)
            .is_some_and(|loss| loss.forget_at <= now)
        {
            let why = "No node has connected for a week, so this arbiter has stopped tracking the cluster";
            return self.remove(&name)?.last_event(&name, why);
        }
        let event = self.check(now, &name, report_of(&name).as_ref());
        if let Some(loss) = self.lost.get(&name) {
            self.schedule(&name, loss.forget_at);
            let has_room = self.lost.len() <= MAX_KNOWN && is_storable(&name);
            if !has_room && self.level(&name) == HealthLevel::Gone {
                self.remove(&name);
            }
        }
        event
    }

    fn check(
        &mut self,
        now: Time,
        name: &ClusterName,
        report: Option<&ClusterReport>,
    ) -> Option<Event> {
        let watched = self.clusters.get_mut(name)?;
        if report.is_none() && !watched.is_known() {
            self.remove(name);
            return None;
        }
        let last_departure = watched.last_departure();
        let is_shut_down = match self.lost.get(name) {
            Some(loss) => loss.is_shut_down,
            None => last_departure == Some(Departure::Clean),
        };
        let before = (watched.is_known(), watched.tracker().stored());
        let contact = Contact {
            report,
            found: report.map(ClusterDiagnosis::of).unwrap_or_default(),
            is_shut_down,
        };
        let (event, unstable) = watched.check(now, name, &contact);
        self.is_changed |= before != (watched.is_known(), watched.tracker().stored());
        match unstable {
            Some(finding) => self.unstable.insert(name.clone(), finding),
            None => self.unstable.remove(name),
        };
        if report.is_none() && watched.tracker().level() != HealthLevel::Starting {
            let is_since_start = last_departure.is_none();
            let since = if is_since_start { self.started_at } else { now };
            self.lost.entry(name.clone()).or_insert(Loss {
                forget_at: since.after(WEEK),
                is_shut_down,
                is_since_start,
            });
        }
        if let Some(at) = watched.next_deadline() {
            watched.schedule(name, at, &mut self.checks);
        }
        event
    }

    fn schedule(&mut self, name: &ClusterName, at: Time) {
        if let Some(watched) = self.clusters.get_mut(name) {
            watched.schedule(name, at, &mut self.checks);
        }
    }

    fn remove(&mut self, name: &ClusterName) -> Option<Box<Watched>> {
        let watched = self.clusters.remove(name)?;
        if let Some(at) = watched.check_at() {
            self.checks.remove(&(at, name.clone()));
        }
        self.lost.remove(name);
        self.unstable.remove(name);
        self.is_changed |= watched.is_known();
        Some(watched)
    }
}

impl Loss {
    /// Returns the calendar time of the loss, which may have been before the boot of this machine.
    fn since(self, now: Time, wall: Moment) -> Moment {
        Moment((wall.0 + self.forget_at.since(now)).saturating_sub(WEEK.0.into()))
    }
}

fn is_storable(name: &ClusterName) -> bool {
    name.as_bytes().len() <= MAX_NAME
}

const VERSION: u64 = 1;

/// Time from an event of a cluster until its check.
const DELAY: Millis = Millis(1_000);

/// Time for which a lost cluster is reported.
const WEEK: Millis = Millis(7 * 24 * 3_600_000);

/// Maximum number of stored clusters, and of lost ones. The return of a further one is like a first
/// start.
pub(super) const MAX_KNOWN: usize = 8192;

/// Longest name of a stored or lost cluster, in bytes. A client can send much longer ones.
const MAX_NAME: usize = 128;
