//! Checks the harms that the verdict of `status` reads from the forecast.

use super::claim::{Case, Claim, bad, good, second_arbiter};
use crate::plan::{Fault, FaultKind};
use crate::world::World;
use libqdevice::base::NodeId;
use libqdevice::client::RunReport;
use libqdevice::report::{DeviceReport, Moment, QuorumView};
use qdevice_health::forecast::{Prediction, SingleFailure, Site, forecast};
use qdevice_health::judgement::without_stale_votes;

/// Returns the effect of each single failure, as the tool on a node would predict it.
pub(super) fn predictions(report: &DeviceReport, view: &QuorumView) -> Vec<Prediction> {
    let heading = report.heading.clone();
    let heuristics = RunReport::report(None, heading.clone(), &|_| Moment(0));
    let view = without_stale_votes(report, view);
    forecast(report, &view, &heuristics, &Site::default(), heading).predictions
}

const SURVIVES: Claim = good("verdict: survives any single failure", can_spare_node);
const CLUSTER_STOPS: Claim = bad("verdict: does not survive", |it| !it.truth.is_whole());
const MEMBERS_STOP: Claim = bad("verdict: some nodes lose quorum", |it| !it.truth.is_whole());
/// The rules about votes show that these worlds have no split brain.
const SPLIT_BRAIN: Claim = second_arbiter("verdict: SPLIT BRAIN");

pub(super) const CLAIMS: [Claim; 4] = [SURVIVES, CLUSTER_STOPS, MEMBERS_STOP, SPLIT_BRAIN];

/// Returns the claims of the verdict that follows from these predictions.
pub(super) fn claims(predictions: &[Prediction]) -> Vec<Claim> {
    let harm = |row: &Prediction| match (row.serving_parts(), &row.failure) {
        (0, _) => Some(CLUSTER_STOPS),
        (1, SingleFailure::Split { .. }) => None,
        (1, _) => (!row.stop.is_empty()).then_some(MEMBERS_STOP),
        (_, _) => Some(SPLIT_BRAIN),
    };
    let harms: Vec<Claim> = predictions.iter().filter_map(harm).collect();
    if harms.is_empty() && !predictions.is_empty() {
        return vec![SURVIVES];
    }
    harms
}

/// Whether the ring of the speaker would be a majority without any one node, or still have a voter.
///
/// This goes by what corosync and the arbiters have noticed. The failure at the end of each world
/// shows whether a prediction is exactly right.
fn can_spare_node(case: &Case<'_>) -> bool {
    let (truth, ring) = (case.truth, case.machine().ring);
    let is_voter = |node: &usize| {
        let paths = truth.nodes[*node].paths.iter();
        paths.filter(|path| path.is_held).count() * 2 > truth.all_arbiters().len()
    };
    let others = ring.iter().count() - 1;
    others * 2 > truth.all_nodes().len() || ring.iter().filter(is_voter).count() > 1
}

/// Lets the failure of a prediction happen, for good.
pub(super) fn cause(world: &mut World, failure: &SingleFailure) {
    let kind = match failure {
        SingleFailure::Node { node } => FaultKind::Crash(node.0 as usize - 1),
        SingleFailure::Server { host } => {
            let arbiter = crate::config::name_of(host);
            FaultKind::Only(vec![arbiter], Box::new(FaultKind::LoseServer))
        }
        SingleFailure::Split { parts } => {
            let nodes = world.nodes.iter();
            let sides = nodes.map(|node| u8::from(parts[0].contains(&NodeId(node.id))));
            FaultKind::Partition(sides.collect())
        }
    };
    let (at, duration) = (world.now, u64::MAX);
    world.plan.faults.push(Fault { at, duration, kind });
    world.begin_fault(world.plan.faults.len() - 1);
}

/// Whether a prediction has come true for the nodes that were quorate when it was made.
///
/// The verdict does not say which half wins a split.
pub(super) fn has_come_true(world: &World, prediction: &Prediction, before: &[NodeId]) -> bool {
    let outcome = Prediction {
        go_on: quorate_nodes(world),
        ..prediction.clone()
    };
    let is_right = |node| outcome.go_on.contains(node) == prediction.go_on.contains(node);
    outcome.serving_parts() == prediction.serving_parts()
        && (matches!(prediction.failure, SingleFailure::Split { .. })
            || before.iter().all(is_right))
}

pub(super) fn quorate_nodes(world: &World) -> Vec<NodeId> {
    let quorate = world.nodes.iter().filter(|node| node.is_quorate());
    quorate.map(|node| NodeId(node.id)).collect()
}
