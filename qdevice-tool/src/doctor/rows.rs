//! The effect of each single failure: from the forecast, or from the votes alone in a cluster
//! without a device.

use super::harm::Doubt;
use super::machines::arbiters_lost_with_nodes;
use super::situation::Situation;
use libqdevice::base::NodeId;
use libqdevice::report::{Heading, QuorumView};
use qdevice_health::forecast::{self, Forecast, Prediction, SingleFailure};
use qdevice_health::judgement::without_stale_votes;
use std::collections::BTreeMap;

/// Predicts the effect of each single failure. `None` unless both corosync and the daemon answer.
pub(crate) fn forecast(situation: &Situation) -> Option<Forecast> {
    predict(situation, None)
}

/// Predicts the split that separates `part` from the other members.
pub(super) fn split(situation: &Situation, part: &[NodeId]) -> Option<Prediction> {
    predict(situation, Some(part))?
        .predictions
        .into_iter()
        .find(|row| matches!(row.failure, SingleFailure::Split { .. }))
}

fn predict(situation: &Situation, part: Option<&[NodeId]>) -> Option<Forecast> {
    let report = situation.report_of_listed_nodes()?;
    let view = situation.view()?;
    let view = &without_stale_votes(&report, view);
    let site = forecast::Site {
        servers_on_nodes: arbiters_lost_with_nodes(situation),
        has_proxmox_ha: situation.machine.has_proxmox_ha,
    };
    let heading = Heading {
        report: "qdevice-forecast".to_owned(),
        ..view.heading.clone()
    };
    let heuristics = situation.heuristics.as_ref()?;
    Some(match part {
        Some(part) => {
            forecast::forecast_with_split(&report, view, heuristics, &site, heading, part)
        }
        None => forecast::forecast(&report, view, heuristics, &site, heading),
    })
}

/// Each single failure, with the number of partitions that are quorate after it.
pub(super) type Rows = Vec<(SingleFailure, usize)>;

/// An error says why the rows are unknown.
pub(super) fn rows(
    situation: &Situation,
    view: &QuorumView,
    forecast: Option<&Forecast>,
) -> Result<Rows, Doubt> {
    if view.has_flag("auto-tie-breaker") {
        return Err(Doubt::AutoTieBreaker);
    }
    if !situation.has_device() {
        return Ok(rows_without_device(view, &situation.members()));
    }
    let predictions = forecast.ok_or(Doubt::NoReport)?.predictions.iter();
    Ok(predictions
        .map(|one| (one.failure.clone(), one.serving_parts()))
        .collect())
}

fn rows_without_device(view: &QuorumView, members: &[NodeId]) -> Rows {
    let serves = |nodes: &[NodeId]| {
        let voters = view.nodes.iter().filter(|voter| nodes.contains(&voter.id));
        usize::from(voters.map(|voter| voter.votes).sum::<u32>() >= view.quorum)
    };
    let mut rows = Rows::new();
    for &node in members {
        let others: Vec<NodeId> = members
            .iter()
            .copied()
            .filter(|other| *other != node)
            .collect();
        rows.push((SingleFailure::Node { node }, serves(&others)));
    }
    if members.len() > 1 {
        let parts = closest_halves(view, members);
        let serving = parts.iter().map(|part| serves(part)).sum();
        rows.push((SingleFailure::Split { parts }, serving));
    }
    rows
}

/// Returns the split whose halves differ least in their votes. If any split leaves none or both of
/// them quorate, this one does.
fn closest_halves(view: &QuorumView, members: &[NodeId]) -> Vec<Vec<NodeId>> {
    // One set of nodes for each sum of votes.
    let mut sets = BTreeMap::from([(0, Vec::new())]);
    let mut all = 0;
    for node in members {
        let found = view.nodes.iter().find(|one| one.id == *node);
        let votes = found.map_or(0, |one| u64::from(one.votes));
        all += votes;
        for (sum, set) in sets.clone() {
            sets.entry(sum + votes)
                .or_insert([set, vec![*node]].concat());
        }
    }
    let lighter = sets.range(..=all / 2).next_back().map(|(_, set)| set);
    let (left, right) = members
        .iter()
        .partition(|node| lighter.is_some_and(|set| set.contains(node)));
    vec![left, right]
}
