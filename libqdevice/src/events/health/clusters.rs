//! Health events of the server, for each of its clusters.

use super::cluster_view::{ClusterView, Departed};
use super::message::{event, unstable_finding};
use super::problem::{Departure, Problem};
use super::tracker::{BOOT, OpenProblems, Tracker};
use crate::base::{
    Change, ClusterName, DisconnectReason, Millis, NodeId, Quorate, StoredFault, Time, parse_stored,
};
use crate::events::{Event, EventKind};
use crate::report::checks::Finding;
use crate::report::{ClusterReport, HealthLevel, LostCluster, Moment, UnstableCluster};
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
    is_unsaved: bool,
    /// Earliest time for the next copy of all known clusters.
    next_save_at: Time,
}

#[derive(Debug)]
struct Watched {
    tracker: Tracker,
    departed: Vec<Departed>,
    check_at: Option<Time>,
    /// Whether a node has lost its quorum since the last check.
    has_loss: bool,
    /// Whether the cluster has ever had a level. A client that only tries the server out is not missed.
    is_known: bool,
}

#[derive(Debug, Clone, Copy)]
struct Loss {
    forget_at: Time,
    is_shut_down: bool,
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
    open: Option<OpenProblems>,
    lost_since_ms: Option<Moment>,
    shut_down: bool,
}

impl KnownClusters {
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[VERSION])
    }
}

/// The server has no memory of this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownCluster;

impl ClusterHealth {
    /// Continues with the clusters of the last process. `wall` is the calendar time of `now`.
    pub fn restored(now: Time, wall: Moment, known: KnownClusters) -> Self {
        let mut health = Self::default();
        for cluster in known.others.into_iter().take(MAX_KNOWN) {
            let name = ClusterName::of_text(&cluster.name, cluster.name_hex.as_deref());
            if let Some(since) = cluster.lost_since_ms {
                let age = u32::try_from(wall.0.saturating_sub(since.0)).unwrap_or(u32::MAX);
                let loss = Loss {
                    forget_at: now.after(Millis(WEEK.0.saturating_sub(age)).max(BOOT)),
                    is_shut_down: cluster.shut_down,
                };
                health.lost.insert(name.clone(), loss);
            }
            health.expect(now, &name, cluster.open);
            health.schedule(&name, now.after(DELAY));
        }
        let room = MAX_KNOWN - health.clusters.len();
        for name in known.healthy.into_iter().take(room) {
            let name = ClusterName::new(name);
            health.expect(now, &name, None);
            health.schedule(&name, now.after(RECONNECTING));
        }
        health
    }

    fn expect(&mut self, now: Time, name: &ClusterName, open: Option<OpenProblems>) {
        let entry = self.clusters.entry(name.clone());
        entry
            .or_insert_with(|| Box::new(Watched::new(now, open)))
            .is_known = true;
    }

    /// Returns when to call [`take_unsaved`](Self::take_unsaved), so that a burst of changes costs one write.
    pub fn save_due_at(&self) -> Option<Time> {
        self.is_unsaved.then_some(self.next_save_at)
    }

    /// Returns the known clusters, if they have changed since the last call. `wall` is the calendar time of `now`.
    pub fn take_unsaved(&mut self, now: Time, wall: Moment) -> Option<KnownClusters> {
        if !take(&mut self.is_unsaved) {
            return None;
        }
        self.next_save_at = now.after(SAVE_INTERVAL);
        let (mut healthy, mut others) = (Vec::new(), Vec::new());
        let known = self
            .clusters
            .iter()
            .filter(|(name, watched)| watched.is_known && is_storable(name));
        for (name, watched) in known.take(MAX_KNOWN) {
            let loss = self.lost.get(name);
            match (name.to_text(), watched.tracker.open_problems(), loss) {
                ((name, None), None, None) => healthy.push(name),
                ((name, name_hex), open, _) => others.push(KnownCluster {
                    name,
                    name_hex,
                    open,
                    lost_since_ms: loss.map(|loss| loss.since(now, wall)),
                    shut_down: loss.is_some_and(|loss| loss.is_shut_down),
                }),
            }
        }
        Some(KnownClusters {
            version: VERSION,
            healthy,
            others,
        })
    }

    /// Returns the announced level of a cluster.
    pub fn level(&self, cluster: &ClusterName) -> HealthLevel {
        let watched = self.clusters.get(cluster);
        watched.map_or(HealthLevel::Starting, |one| one.tracker.level())
    }

    /// Returns the known clusters without a connected node. After a start, they first get the time to boot.
    pub fn lost(&self, now: Time, wall: Moment) -> Vec<LostCluster> {
        let report = |(name, loss): (&ClusterName, &Loss)| {
            let (name, name_hex) = name.to_text();
            LostCluster {
                name,
                name_hex,
                since_ms: loss.since(now, wall),
                shut_down: loss.is_shut_down,
            }
        };
        self.lost.iter().map(report).collect()
    }

    /// Returns the names of the [lost](Self::lost) clusters.
    pub fn lost_names(&self) -> impl Iterator<Item = &ClusterName> {
        self.lost.keys()
    }

    /// Returns the clusters with a problem that keeps returning.
    pub fn unstable(&self) -> Vec<UnstableCluster> {
        let report = |(name, finding): (&ClusterName, &Finding)| {
            let (name, name_hex) = name.to_text();
            UnstableCluster {
                name,
                name_hex,
                finding: finding.clone(),
            }
        };
        self.unstable.iter().take(MAX_KNOWN).map(report).collect()
    }

    /// Returns when to call [`check_next`](Self::check_next).
    pub fn next_deadline(&self) -> Option<Time> {
        self.checks.first().map(|(at, _)| *at)
    }

    /// Handles another event of the server.
    pub fn note(&mut self, now: Time, event: &Event) {
        // Anyone can cause a rejection, with any name.
        let is_stranger = matches!(event.kind, EventKind::ClientRejected { .. });
        let (Some(name), false) = (&event.cluster, is_stranger) else {
            return;
        };
        let entry = self.clusters.entry(name.clone());
        let watched = entry.or_insert_with(|| Box::new(Watched::new(now, None)));
        watched.note(now, event);
        if matches!(event.kind, EventKind::ClusterAppeared { .. }) {
            self.is_unsaved |= self.lost.remove(name).is_some();
        }
        let is_urgent = watched.has_loss || event.kind == EventKind::ClusterGone;
        let at = if is_urgent { now } else { now.after(DELAY) };
        watched.schedule(name, at, &mut self.checks);
    }

    /// Records that a node which has just disconnected had announced the clean stop of its daemon.
    pub fn note_clean_stop(&mut self, cluster: &ClusterName, node: NodeId) {
        let watched = self.clusters.get_mut(cluster);
        let mut departed = watched.into_iter().flat_map(|one| &mut one.departed);
        if let Some(departed) = departed.find(|one| one.node == node) {
            departed.how = Departure::Clean;
        }
    }

    /// Forgets a cluster without a connected node. Returns the event that ends its alarm, if there was one.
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
        Some(Event {
            cluster: Some(name),
            ..event?
        })
    }

    fn check(
        &mut self,
        now: Time,
        name: &ClusterName,
        report: Option<&ClusterReport>,
    ) -> Option<Event> {
        let watched = self.clusters.get_mut(name)?;
        watched.check_at = None;
        if report.is_none() && !watched.is_known {
            self.remove(name);
            return None;
        }
        let view = ClusterView {
            name,
            report,
            departed: &watched.departed,
            has_loss: take(&mut watched.has_loss),
        };
        let tracker = &mut watched.tracker;
        let before = (watched.is_known, tracker.open_problems());
        let mut announcement = tracker.update(now, &view.problems(now, tracker));
        let has_level = tracker.level() != HealthLevel::Starting;
        watched.is_known |= has_level;
        self.is_unsaved |= before != (watched.is_known, tracker.open_problems());
        match unstable_finding(tracker.unstable(now), &view) {
            Some(finding) => self.unstable.insert(name.clone(), finding),
            None => self.unstable.remove(name),
        };
        if report.is_none() && has_level {
            self.lost.entry(name.clone()).or_insert(Loss {
                forget_at: now.after(WEEK),
                is_shut_down: view.is_shut_down(),
            });
        }
        if let (Some(announcement), None) = (&mut announcement, report) {
            // The other problems may have ended unseen.
            let unchanged = &mut announcement.unchanged;
            unchanged.retain(|(problem, _)| *problem == Problem::ClusterLost);
        }
        let event = announcement.map(|announcement| event(&announcement, &view));
        for departed in &mut watched.departed {
            departed.is_new = false;
        }
        if let Some(at) = watched.tracker.next_deadline() {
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
        if let Some(at) = watched.check_at {
            self.checks.remove(&(at, name.clone()));
        }
        self.lost.remove(name);
        self.unstable.remove(name);
        self.is_unsaved |= watched.is_known;
        Some(watched)
    }
}

impl Watched {
    fn new(now: Time, open: Option<OpenProblems>) -> Self {
        Self {
            tracker: Tracker::new(now, open),
            departed: Vec::new(),
            check_at: None,
            has_loss: false,
            is_known: false,
        }
    }

    fn note(&mut self, now: Time, event: &Event) {
        match (&event.kind, event.node) {
            (EventKind::QuorumReported { quorum }, _) => {
                self.has_loss |= *quorum == Quorate::No.word();
            }
            (EventKind::ClusterAppeared { .. }, _) => {
                let may_boot =
                    self.tracker.is_ongoing(&Problem::ClusterLost) || self.departed.is_empty();
                let grace = if may_boot { BOOT } else { RECONNECTING };
                self.tracker.extend_grace(now.after(grace));
            }
            (EventKind::NodeConnected { .. }, Some(node)) => {
                self.departed.retain(|one| one.node != node);
                self.departed.shrink_to_fit();
            }
            (EventKind::NodeDisconnected { .. }, Some(node)) => {
                if self.departed.len() == MAX_DEPARTED {
                    self.departed.remove(0);
                }
                let is_silent = event.reason == Some(DisconnectReason::Silent.word());
                self.departed.push(Departed {
                    node,
                    name: event.node_name.clone(),
                    how: if is_silent {
                        Departure::Silent
                    } else {
                        Departure::Unknown
                    },
                    at: now,
                    is_new: true,
                });
            }
            _ => {}
        }
    }

    /// Plans a check, unless an earlier one is planned.
    fn schedule(
        &mut self,
        name: &ClusterName,
        at: Time,
        checks: &mut BTreeSet<(Time, ClusterName)>,
    ) {
        if self.check_at.is_none_or(|planned| at < planned) {
            if let Some(planned) = self.check_at.replace(at) {
                checks.remove(&(planned, name.clone()));
            }
            checks.insert((at, name.clone()));
        }
    }

    /// Returns the event that closes the open problems of a forgotten cluster. `None` if it has none.
    fn last_event(&self, name: &ClusterName, why: &str) -> Option<Event> {
        self.tracker.open_problems()?;
        Some(Event {
            cluster: Some(name.clone()),
            change: Some(Change {
                old: self.tracker.level().word(),
                new: HealthLevel::Gone.word(),
            }),
            reason: Some("forgotten"),
            summary: Some("no longer monitored".to_owned()),
            text: Some(format!(
                "{why}. This is not an all-clear: unless the cluster was retired, check its nodes now. Monitoring resumes when \
                 a node connects"
            )),
            ..EventKind::HealthChanged.into()
        })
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

/// Time within which all nodes have reconnected after a short outage.
const RECONNECTING: Millis = Millis(20_000);

const SAVE_INTERVAL: Millis = Millis(2_000);

/// Time for which a lost cluster is reported.
const WEEK: Millis = Millis(7 * 24 * 3_600_000);

/// Maximum number of stored clusters, and of lost ones. The return of a further one is like a first start.
pub(super) const MAX_KNOWN: usize = 8192;

/// Longest name of a stored or lost cluster, in bytes. A client can send much longer ones.
const MAX_NAME: usize = 128;

const MAX_DEPARTED: usize = 32;
