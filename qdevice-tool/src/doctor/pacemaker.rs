//! Finds a Pacemaker that does not run, or whose settings defeat the vote.

use super::situation::Situation;
use super::verdict::forecast;
use crate::site::{Pacemaker, PacemakerSettings, QuorumPolicy};
use libqdevice::report::checks::Finding;
use libqdevice::report::{Code, SingleFailure};
use tool_common::words;

pub(super) fn check(situation: &Situation) -> Vec<Finding> {
    if situation.corosync().is_none() {
        return Vec::new();
    }
    match &situation.machine.pacemaker {
        Ok(Pacemaker::Running(settings)) if situation.nodes().len() > 1 => check_policy(settings)
            .into_iter()
            .chain(check_standby(situation, settings))
            .collect(),
        Ok(Pacemaker::Unused | Pacemaker::Running(_)) => Vec::new(),
        Ok(Pacemaker::Stopped) => vec![Finding::warning(
            Code::PacemakerStopped,
            "corosync runs on this node, but Pacemaker does not. So this node runs no resource",
            "run systemctl start pacemaker",
        )],
        Err(why) => vec![Finding::warning(
            Code::CheckFailed,
            format!("Cannot read the settings of Pacemaker: {why}"),
            "run this command again in some seconds. If Pacemaker still does not answer, read its log",
        )],
    }
}

fn check_policy(settings: &PacemakerSettings) -> Option<Finding> {
    let text = match (settings.policy, settings.has_fencing) {
        (QuorumPolicy::Stop, _) | (QuorumPolicy::Freeze, true) => return None,
        (QuorumPolicy::Ignore, true) => {
            "Pacemaker has no-quorum-policy=ignore. After a split, the half without quorum can fence the other one"
        }
        (QuorumPolicy::Ignore, false) => {
            "Pacemaker has no-quorum-policy=ignore and no fencing. After a split, both halves run the services"
        }
        (QuorumPolicy::Freeze, false) => {
            "Pacemaker has no-quorum-policy=freeze and no fencing. After a split, both halves can run a service"
        }
    };
    Some(Finding::warning(
        Code::QuorumIgnored,
        text,
        "run crm_attribute --name no-quorum-policy --update stop",
    ))
}

/// Finds a split that only nodes in standby win, while a node that can run the services loses.
fn check_standby(situation: &Situation, settings: &PacemakerSettings) -> Option<Finding> {
    let split = forecast(situation)?
        .predictions
        .into_iter()
        .find(|row| matches!(row.failure, SingleFailure::Split { .. }))?;
    let is_defeated = !split.go_on.is_empty()
        && split
            .go_on
            .iter()
            .all(|node| settings.standby.contains(node))
        && split
            .stop
            .iter()
            .any(|node| !settings.standby.contains(node));
    if !is_defeated || split.depends_on_heuristics && prefers_active(situation) {
        return None;
    }
    Some(Finding::warning(
        Code::StandbyWins,
        format!(
            "Pacemaker has {} in standby, but that half would win a split. The services would then run nowhere",
            words::nodes(&situation.names(), &split.go_on)
        ),
        "end the standby. Or let the half that runs the services win, with the heuristics command \
         /usr/share/corosync-qdevice/prefer-active: see fencing.md of the manual",
    ))
}

/// Whether corosync has loaded the heuristics command that the packages ship.
fn prefers_active(situation: &Situation) -> bool {
    situation
        .corosync()
        .into_iter()
        .flat_map(|corosync| &corosync.loaded)
        .any(|(key, command)| {
            key.starts_with("quorum.device.heuristics.exec_") && command.contains("prefer-active")
        })
}
