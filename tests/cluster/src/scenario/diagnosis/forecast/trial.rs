//! Reads the forecasts of a cluster, causes each failure in them, and compares which nodes serve
//! afterwards, and when.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::program::Side;
use crate::quorum_status::{Flag, QuorumStatus};
use crate::scenario::Outcome;
use crate::{interrupt, reports};
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::NodeId;
use qdevice_health::forecast::{Forecast, Prediction, SingleFailure};
use std::collections::BTreeMap;
use std::time::Duration;

/// Largest difference between a predicted and a measured time.
const TOLERANCE: Duration = Duration::from_millis(1_500);

/// Comparison of the forecasts of one cluster with its failures.
pub(super) struct Trial {
    /// Nodes that run.
    pub(super) members: Vec<u32>,
    /// Nodes whose forecast is read.
    pub(super) asked: Vec<u32>,
    /// The only node whose heuristics pass. `None` if all have the same result.
    pub(super) fittest: Option<NodeId>,
    /// Brings a cluster with all votes into the state in which the forecast is read.
    pub(super) prepare: fn(&Cluster) -> Result<()>,
}

/// Effect of a failure on the remaining nodes.
#[derive(Debug, Default)]
struct Observed {
    /// Nodes that serve, and the time after which they did. Zero if they were not interrupted.
    go_on: BTreeMap<NodeId, Duration>,
    /// Nodes without quorum, and the time after which they lost it.
    stop: BTreeMap<NodeId, Duration>,
    /// Time by which the failure may have begun earlier, because the packet filters are set one by
    /// one.
    lead: Duration,
}

impl Trial {
    /// Creates a trial that asks all members.
    pub(super) fn on(members: Vec<u32>) -> Self {
        Self {
            asked: members.clone(),
            members,
            fittest: None,
            prepare: |_| Ok(()),
        }
    }

    /// Causes every failure that a forecast names, and records one time for each. Fails if a
    /// prediction was wrong.
    pub(super) fn run(&self, cluster: &mut Cluster, outcome: &mut Outcome) -> Result<()> {
        // Every change of the quorum comes with a notification.
        cluster.watch_rarely()?;
        let mut caused = Vec::new();
        let mut mistakes = Vec::new();
        loop {
            self.wait_for_votes(cluster)?;
            (self.prepare)(cluster)?;
            // The nodes learn through the arbiter which of them it reaches.
            interrupt::pause(Duration::from_secs(2))?;
            let mut predictions = self.read(cluster)?;
            predictions.retain(|(_, one)| !caused.contains(&one.failure));
            let Some((_, first)) = predictions.first() else {
                break;
            };
            let failure = first.failure.clone();
            let is_last = predictions.iter().all(|(_, one)| one.failure == failure);
            predictions.retain(|(_, one)| one.failure == failure);

            let first_step = Moment::now();
            let began = self.cause(cluster, &failure)?;
            let ends = predictions.iter().map(|(_, one)| last_change(one));
            interrupt::pause((began + ends.max().context("a prediction")? + TOLERANCE).left())?;
            let observed = Observed {
                lead: began.since(first_step),
                ..self.observe(cluster, &failure, began)
            };
            for (node, prediction) in &predictions {
                if !self.is_true(prediction, &observed) {
                    mistakes.push(format!("node {node} said {prediction:?}, but {observed:?}"));
                }
            }
            outcome.add(label(&failure), observed.last_change());
            caused.push(failure);
            cluster.heal()?;
            if is_last {
                break;
            }
        }
        ensure!(mistakes.is_empty(), "{}", mistakes.join("\n"));
        // The last node has only its arbiter to lose. Otherwise there is each node, an arbiter and
        // a split.
        let fewest = match self.members.len() {
            1 => 1,
            members => members + 2,
        };
        ensure!(caused.len() >= fewest, "only {caused:?} were predicted");
        self.wait_for_votes(cluster)
    }

    fn wait_for_votes(&self, cluster: &Cluster) -> Result<()> {
        let votes = u32::try_from(self.members.len())? + cluster.conf().device_votes();
        let goal = format!("{votes} votes on every running node");
        cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
            now.all(&self.members, |one| one.total == votes && one.in_service())
        })?;
        Ok(())
    }

    /// Returns the predictions of the asked nodes, except those of failures that leave no node to
    /// observe.
    fn read(&self, cluster: &Cluster) -> Result<Vec<(u32, Prediction)>> {
        let mut predictions = Vec::new();
        for &node in &self.asked {
            let shown = cluster.qdevice_tool(node, Side::Ours, &["forecast", "--json"])?;
            let report = reports::validated(&shown.success("forecast")?)?;
            let forecast: Forecast = serde_json::from_value(report)?;
            for mut prediction in forecast.predictions {
                if cluster.pairing().qnetd == Side::C {
                    // The range allows for a C program on the other nodes, but all run ours here.
                    prediction.resume_range_ms = None;
                }
                if !prediction.go_on.is_empty() || !prediction.stop.is_empty() {
                    predictions.push((node, prediction));
                }
            }
        }
        Ok(predictions)
    }

    /// Returns the time at which the failure was complete.
    fn cause(&self, cluster: &Cluster, failure: &SingleFailure) -> Result<Moment> {
        match failure {
            SingleFailure::Node { node } => cluster.isolate(Place::Node(node.0)),
            SingleFailure::Server { host } => {
                let rule = ["-w", "-A", "INPUT", "-s", host, "-p", "tcp", "-j", "DROP"];
                for &node in &self.members {
                    cluster.node(node)?.host().succeed("iptables", &rule)?;
                }
                Ok(Moment::now())
            }
            SingleFailure::Split { parts } => cluster.cut(&places(&parts[0]), &places(&parts[1])),
        }
    }

    /// Returns the state of the remaining nodes. A node whose ring still forms is in neither list.
    fn observe(&self, cluster: &Cluster, failure: &SingleFailure, began: Moment) -> Observed {
        let mut observed = Observed::default();
        for &id in &self.members {
            let node = NodeId(id);
            if *failure == (SingleFailure::Node { node }) {
                continue;
            }
            let is_inquorate = |status: &QuorumStatus| !status.has(Flag::Quorate);
            if let Some(at) = cluster.votes().since(id, QuorumStatus::in_service) {
                observed.go_on.insert(node, at.max(began).since(began));
            } else if let Some(at) = cluster.votes().since(id, is_inquorate) {
                observed.stop.insert(node, at.max(began).since(began));
            }
        }
        observed
    }

    fn is_true(&self, prediction: &Prediction, observed: &Observed) -> bool {
        let (mut go_on, mut stop) = (&prediction.go_on, &prediction.stop);
        let is_fittest_stopped = self.fittest.is_some_and(|node| stop.contains(&node));
        if prediction.depends_on_heuristics && is_fittest_stopped {
            (go_on, stop) = (stop, go_on);
        }
        let is_in_time = |measured: &Duration, predicted: Option<u64>| {
            let range = prediction.resume_range_ms.or(predicted.map(|at| [at, at]));
            match range.map(|range| range.map(Duration::from_millis)) {
                None => false,
                Some([_, Duration::ZERO]) => measured.is_zero(),
                Some([first, last]) => {
                    let earliest = first.saturating_sub(TOLERANCE + observed.lead);
                    (earliest..=last + TOLERANCE).contains(measured)
                }
            }
        };
        let matches = |measured: &BTreeMap<NodeId, Duration>, nodes: &Vec<NodeId>, predicted| {
            measured.keys().eq(nodes) && measured.values().all(|at| is_in_time(at, predicted))
        };
        matches(&observed.go_on, go_on, prediction.resume_ms)
            && matches(&observed.stop, stop, prediction.stop_ms)
    }
}

impl Observed {
    fn last_change(&self) -> Duration {
        let times = self.go_on.values().chain(self.stop.values());
        times.copied().fold(Duration::ZERO, Duration::max)
    }
}

/// Returns the time after which nothing changes any more, according to a prediction.
fn last_change(prediction: &Prediction) -> Duration {
    if let SingleFailure::Server { .. } = prediction.failure {
        // Even if it predicts no change, the lease must have ended.
        return Duration::from_millis(prediction.stop_ms.unwrap_or(11_200));
    }
    let longest = prediction.resume_range_ms.map(|[_, last]| last);
    let times = [prediction.resume_ms, prediction.stop_ms, longest];
    Duration::from_millis(times.into_iter().flatten().fold(0, u64::max))
}

fn label(failure: &SingleFailure) -> String {
    match failure {
        SingleFailure::Node { node } => format!("node {node} fails"),
        SingleFailure::Server { .. } => "arbiter fails".to_owned(),
        SingleFailure::Split { .. } => "split".to_owned(),
    }
}

fn places(nodes: &[NodeId]) -> Vec<Place> {
    nodes.iter().map(|node| Place::Node(node.0)).collect()
}
