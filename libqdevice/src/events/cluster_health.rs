//! Health events of the server, for each of its clusters.

use super::health::Announcer;
use super::{Event, EventKind};
use crate::base::{ClusterName, Millis, Quorate, Time};
use crate::report::{ClusterReport, HealthLevel, cluster_condition};
use std::collections::{BTreeMap, BTreeSet};

/// Judges a cluster shortly after its other events, so that many of them cost one report.
#[derive(Debug, Default)]
pub struct ClusterHealth {
    clusters: BTreeMap<ClusterName, Watched>,
    /// The `check_at` of all clusters, earliest first.
    checks: BTreeSet<(Time, ClusterName)>,
    /// Clusters that were announced as gone. They stay known, so that their return is announced.
    gone: BTreeSet<ClusterName>,
}

#[derive(Debug)]
struct Watched {
    announcer: Announcer,
    check_at: Option<Time>,
    /// Whether a node has lost its quorum since the last check.
    has_loss: bool,
}

impl ClusterHealth {
    /// Returns the announced level of a cluster.
    pub fn level(&self, cluster: &ClusterName) -> HealthLevel {
        let watched = self.clusters.get(cluster);
        watched.map_or(HealthLevel::Starting, |one| one.announcer.announced())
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
        let watched = self.clusters.entry(name.clone()).or_insert(Watched {
            announcer: Announcer::new(),
            check_at: None,
            has_loss: false,
        });
        let quorum = Quorate::No.word();
        let is_loss = event.kind == EventKind::QuorumReported { quorum };
        watched.has_loss |= is_loss;
        let at = if is_loss { now } else { now.after(DELAY) };
        if watched.check_at.is_none_or(|planned| at < planned) {
            if let Some(planned) = watched.check_at.replace(at) {
                self.checks.remove(&(planned, name.clone()));
            }
            self.checks.insert((at, name.clone()));
        }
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
        let mut watched = self.clusters.remove(&name)?;
        let report = report_of(&name);
        if report.is_none() && watched.announcer.announced() == HealthLevel::Starting {
            return None;
        }
        let condition = cluster_condition(report.as_ref());
        let event = if watched.has_loss {
            watched.announcer.update_after_loss(now, condition)
        } else {
            watched.announcer.update(now, condition)
        };
        (watched.check_at, watched.has_loss) = (watched.announcer.next_deadline(), false);
        self.keep(name.clone(), watched);
        Some(Event {
            cluster: Some(name),
            ..event?
        })
    }

    fn keep(&mut self, name: ClusterName, watched: Watched) {
        self.gone.remove(&name);
        if watched.announcer.announced() == HealthLevel::Gone {
            if self.gone.len() == MAX_GONE {
                return;
            }
            self.gone.insert(name.clone());
        }
        if let Some(at) = watched.check_at {
            self.checks.insert((at, name.clone()));
        }
        self.clusters.insert(name, watched);
    }
}

/// Time from an event of a cluster until its check.
const DELAY: Millis = Millis(1_000);

/// Maximum number of known clusters without a node. The return of a further one is like a first start.
const MAX_GONE: usize = 4096;

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, from_value, json};

    /// Returns the report of a cluster of n1 and n2. Each connected node has its id, whether it has the vote, and its quorum.
    fn report(connected: &[(u32, bool, bool)]) -> Option<ClusterReport> {
        let named = [1, 2].map(|id| json!({"id": id, "name": format!("n{id}"), "data_center": 0}));
        let node = |(id, may_cast, quorate): &(u32, bool, bool)| {
            json!({"id": id, "address": "a", "protection": "plain", "connected_at_ms": 0, "last_heard_at_ms": 0,
                "heartbeat_ms": 1, "configured": named, "ring": {"node": 1, "seq": 4}, "membership": [1, 2],
                "heuristics": {"latest": "pass", "membership": "pass", "regular": "pass"},
                "quorate": quorate, "may_cast": may_cast})
        };
        let nodes: Vec<Value> = connected.iter().map(node).collect();
        let report = json!({"name": "K", "algorithm": "ffsplit", "tie_breaker": {"rule": "lowest"},
            "keep_active_partition": true, "finding": crate::vote::Finding::Nobody, "last_decision": 0,
            "counts": crate::report::Counts::default(), "nodes": nodes});
        (!connected.is_empty()).then(|| from_value(report).unwrap())
    }

    #[derive(Default)]
    struct Bench {
        health: ClusterHealth,
        now: Time,
    }

    impl Bench {
        fn healthy() -> Self {
            let mut bench = Self::default();
            bench.after(ANY, BOTH);
            assert_eq!(bench.health.level(&"K".into()), HealthLevel::Ok);
            bench
        }

        /// Handles an event and all checks that follow. Returns the seconds until each health event, and its sentence.
        fn after(&mut self, kind: EventKind, connected: &[(u32, bool, bool)]) -> Vec<String> {
            let (start, cluster) = (self.now, Some("K".into()));
            let event = Event {
                cluster,
                ..kind.into()
            };
            self.health.note(start, &event);
            let mut lines = Vec::new();
            while let Some(now) = self.health.next_deadline() {
                self.now = now;
                let event = self.health.check_next(now, |_| report(connected));
                lines.extend(event.map(|event| format!("{} {event}", now.since(start) / 1_000)));
            }
            lines
        }
    }

    const ANY: EventKind = EventKind::HeuristicsChanged;
    const LOSS: EventKind = EventKind::QuorumReported {
        quorum: "inquorate",
    };
    const BOTH: &[(u32, bool, bool)] = &[(1, true, true), (2, true, true)];

    #[test]
    fn missing_nodes_and_their_return_are_announced() {
        let mut bench = Bench::healthy();
        assert_eq!(
            bench.after(ANY, &[(1, true, true)]),
            ["11 Cluster K is degraded: n2 is not connected to this arbiter"]
        );
        assert_eq!(
            bench.after(ANY, &[]),
            ["11 Cluster K is gone: No node is connected to this arbiter"]
        );
        assert_eq!(
            bench.after(ANY, BOTH),
            ["11 Cluster K is ok: All nodes have the vote of this arbiter"]
        );
        assert!(bench.health.gone.is_empty());
    }

    #[test]
    fn only_the_loss_of_all_quorum_is_urgent() {
        let mut bench = Bench::healthy();
        assert_eq!(
            bench.after(LOSS, &[(1, true, true), (2, false, false)]),
            ["10 Cluster K is degraded: n2 does not get the vote of this arbiter"]
        );
        assert_eq!(
            bench.after(LOSS, &[(1, true, false), (2, true, false)]),
            ["0 Cluster K is inquorate: n1 and n2 have the vote, but no quorum"]
        );
    }

    #[test]
    fn cluster_that_never_was_healthy_is_forgotten() {
        let mut bench = Bench::default();
        assert_eq!(bench.after(ANY, &[]), [""; 0]);
        assert!(bench.health.clusters.is_empty());
    }

    #[test]
    fn memory_of_gone_clusters_is_limited() {
        let mut bench = Bench::healthy();
        bench.health.gone = (0..MAX_GONE)
            .map(|number| ClusterName::new(number.to_string()))
            .collect();
        assert_eq!(bench.after(ANY, &[]).len(), 1);
        assert!(bench.health.clusters.is_empty());
    }
}
