//! Compares `corosync-qdevice-tool --forecast` with what happens: reads it, makes each failure happen, and measures.

use super::{Outcome, Scenario, Stage};
use crate::arbiters::{Arbiters, Failure as ArbiterFailure};
use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::overlap::time_without_service;
use crate::program::Side;
use crate::quorum_status::{Flag, QuorumStatus};
use crate::reports;
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::{Algorithm, NodeId};
use libqdevice::report::{Forecast, Prediction, SingleFailure};
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for nodes in [2, 3, 4] {
        for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
            for arbiters in [1, 3] {
                let name = format!("forecast-{nodes}-{}-{arbiters}", algorithm.word());
                let about =
                    "every single failure has the effect and the duration that --forecast says";
                let scenario = Scenario::new(name, about, move |stage| {
                    every_failure(stage, nodes, algorithm, arbiters)
                });
                // These two have everything that the others have.
                let is_usual = [(2, 1), (3, 3)].contains(&(nodes, arbiters))
                    && (algorithm == Algorithm::Lms) == (nodes == 3);
                scenarios.push(if is_usual {
                    scenario
                } else {
                    scenario.by_name_only()
                });
            }
        }
    }
    scenarios
}

fn every_failure(
    stage: &Stage<'_>,
    nodes: u32,
    algorithm: Algorithm,
    count: usize,
) -> Result<Outcome> {
    if stage.pairing.qdevice == Side::C {
        // The C qdevice has no forecast.
        return Ok(Outcome::LEFT_OUT);
    }
    let device = Device {
        host: Arbiters::host_names(count),
        algorithm,
        ..Device::with_default_times()
    };
    let conf = Conf {
        // Once with the default of corosync.
        token: Duration::from_secs(count.try_into()?),
        ..Conf::of_nodes(nodes, device)
    };
    stage.with_cluster(conf, |cluster, outcome| {
        let mut arbiters = Arbiters::start(cluster, count)?;
        cluster.start_cluster()?;
        let forecast = agreed_forecast(cluster, None)?;
        // Each node, each arbiter, and a split.
        ensure!(
            forecast.predictions.len() == nodes as usize + count + 1,
            "{forecast:?}"
        );
        for prediction in &forecast.predictions {
            compare(cluster, &mut arbiters, prediction, outcome)?;
            cluster.heal()?;
            agreed_forecast(cluster, Some(&forecast))?;
        }
        if nodes == 2 {
            without_node_2(cluster, &mut arbiters, outcome)?;
        }
        Ok(())
    })
}

/// Waits until all nodes have all votes and the same forecast. Returns it.
///
/// A short heartbeat begins some seconds after the last membership change.
fn agreed_forecast(cluster: &Cluster, expected: Option<&Forecast>) -> Result<Forecast> {
    cluster.wait_for_all_votes()?;
    let last_change = Moment::now() + Duration::from_secs(4);
    interrupt::until("same forecast on all nodes", EVENT_TIMEOUT, || {
        let ids = cluster.ids();
        let forecasts: Result<Vec<Forecast>> = ids.iter().map(|id| read(cluster, *id)).collect();
        let forecasts = forecasts?;
        let first = expected.unwrap_or(&forecasts[0]);
        let is_same = |one: &Forecast| one.predictions == first.predictions;
        let is_short = |one: &Prediction| one.resume_ms.is_some_and(|millis| millis < 10_000);
        let is_final = first.predictions.iter().all(is_short) || last_change.left().is_zero();
        let is_settled = forecasts.iter().all(is_same) && is_final;
        Ok(is_settled.then(|| first.clone()))
    })
}

fn read(cluster: &Cluster, node: u32) -> Result<Forecast> {
    let shown = cluster.qdevice_tool(node, Side::Ours, &["--forecast", "--json"])?;
    let report = reports::validated(&shown.success("--forecast")?)?;
    let mut forecast: Forecast = serde_json::from_value(report)?;
    // With the C server, each node allows for a C program on the others. All nodes run ours here.
    for prediction in &mut forecast.predictions {
        prediction.resume_range_ms = None;
    }
    Ok(forecast)
}

/// Makes a failure happen. Fails if other nodes go on than predicted, or much sooner or later.
fn compare(
    cluster: &mut Cluster,
    arbiters: &mut Arbiters,
    prediction: &Prediction,
    outcome: &mut Outcome,
) -> Result<()> {
    let failure = &prediction.failure;
    let began = Moment::now();
    match failure {
        SingleFailure::Node { node } => {
            cluster.isolate(Place::Node(node.0))?;
        }
        SingleFailure::Server { host } => {
            let hosts = cluster.conf().device.host.clone();
            let index = hosts.split(", ").position(|one| one == host);
            let index = index.context("a configured arbiter")?;
            // Long enough for the lease.
            let length = prediction.stop_ms.unwrap_or(4_000) + 2_000;
            let length = Duration::from_millis(length);
            arbiters.fail(cluster, index, ArbiterFailure::CutOff, length)?;
        }
        SingleFailure::Split { parts } => {
            let [left, right] = [&parts[0], &parts[1]].map(|part| places(part));
            cluster.cut(&left, &right)?;
        }
    }
    let (go_on, stop) = (&prediction.go_on, &prediction.stop);
    if prediction.resume_ms == Some(0) {
        let lost = time_without_service(&cluster.votes().entries(), began, Moment::now());
        ensure!(
            lost.is_zero(),
            "{failure:?} interrupts all nodes for {lost:?}"
        );
    }
    if !matches!(failure, SingleFailure::Server { .. }) {
        let goal = format!("{go_on:?} are quorate after {failure:?}, {stop:?} are not");
        cluster.votes().settle(&goal, EVENT_TIMEOUT, |now| {
            go_on.iter().all(|node| serves(&now.node(node.0), go_on))
                && stop.iter().all(|node| !now.node(node.0).has(Flag::Quorate))
        })?;
    }
    for node in go_on.iter().filter(|_| prediction.resume_ms != Some(0)) {
        let back = cluster
            .votes()
            .since(node.0, |status| serves(status, go_on));
        check(outcome, failure, *node, back, began, prediction.resume_ms)?;
    }
    if matches!(failure, SingleFailure::Server { .. }) {
        for node in stop {
            let lost = cluster.votes().entries().into_iter().find(|entry| {
                let status = entry.quorum_status.as_ref();
                entry.node == *node
                    && entry.at > began
                    && status.is_some_and(|now| !now.in_service())
            });
            let lost = lost.map(|entry| entry.at);
            check(outcome, failure, *node, lost, began, prediction.stop_ms)?;
        }
    }
    Ok(())
}

/// Whether a node is quorate in a partition of these nodes.
fn serves(status: &QuorumStatus, members: &[NodeId]) -> bool {
    status.in_service() && status.members == members
}

/// Compares a measured time with the predicted one.
fn check(
    outcome: &mut Outcome,
    failure: &SingleFailure,
    node: NodeId,
    at: Option<Moment>,
    began: Moment,
    predicted: Option<u64>,
) -> Result<()> {
    let predicted = Duration::from_millis(predicted.context("a predicted time")?);
    let measured = at.context("the change happened")?.since(began);
    let what = match failure {
        SingleFailure::Node { node } => format!("{node} fails"),
        SingleFailure::Server { .. } => "arbiter fails".to_owned(),
        SingleFailure::Split { .. } => "split".to_owned(),
    };
    let said = predicted.as_secs_f64();
    outcome.add(
        format!("{what}: node {node} (forecast {said:.1})"),
        measured,
    );
    let allowed = predicted.mul_f64(0.25).max(Duration::from_secs(1));
    ensure!(
        measured.abs_diff(predicted) <= allowed,
        "{failure:?}: node {node} after {measured:?}, predicted {predicted:?}"
    );
    Ok(())
}

/// Lets the only arbiter fail while node 1 depends on it. Three arbiters must keep the node quorate.
fn without_node_2(
    cluster: &mut Cluster,
    arbiters: &mut Arbiters,
    outcome: &mut Outcome,
) -> Result<()> {
    cluster.isolate(Place::Node(2))?;
    cluster
        .votes()
        .settle("node 1 is alone", EVENT_TIMEOUT, |now| {
            serves(&now.node(1), &[NodeId(1)])
        })?;
    let forecast = read(cluster, 1)?;
    ensure!(forecast.absent == [NodeId(2)], "{forecast:?}");
    let is_server = |one: &&Prediction| matches!(one.failure, SingleFailure::Server { .. });
    let prediction = forecast.predictions.iter().find(is_server);
    compare(
        cluster,
        arbiters,
        prediction.context("an arbiter")?,
        outcome,
    )?;
    cluster.heal()?;
    cluster.wait_for_all_votes()?;
    Ok(())
}

fn places(nodes: &[NodeId]) -> Vec<Place> {
    nodes.iter().map(|node| Place::Node(node.0)).collect()
}
