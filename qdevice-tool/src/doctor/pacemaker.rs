//! Finds a Pacemaker that does not run, or whose settings defeat the vote.

use super::harm::NO_FENCING;
use super::rows;
use super::situation::Situation;
use crate::site::{Pacemaker, PacemakerSettings, QuorumPolicy, Sbd, Votequorum};
use libqdevice::base::NodeId;
use libqdevice::report::Code;
use qdevice_cli::doctor::with_fix;
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, by_hand};
use qdevice_system::daemon_options::qdevice_socket;
use qdevice_system::deadline;
use std::path::Path;

pub(super) fn check(situation: &Situation) -> Vec<Finding> {
    match &situation.machine.pacemaker {
        Ok(Pacemaker::Running(settings)) if situation.nodes().len() > 1 => {
            let policy = check_policy(situation, settings);
            let policy = policy.or_else(|| check_sbd_policy(situation, settings));
            let standby = check_standby(situation, settings);
            policy.into_iter().chain(standby).collect()
        }
        Ok(Pacemaker::Unused | Pacemaker::Running(_)) => Vec::new(),
        Ok(Pacemaker::Stopped) | Err(_) if situation.corosync().is_none() => Vec::new(),
        Ok(Pacemaker::Stopped) => vec![Finding::warning(
            Code::PacemakerStopped,
            "corosync is running on this node but Pacemaker is not, so the node cannot run any resources",
            by_hand("run systemctl start pacemaker"),
        )],
        Err(why) => vec![Finding::warning(
            Code::CheckFailed,
            format!("Cannot read the Pacemaker configuration: {why}"),
            by_hand(
                "run this command again in a few seconds. If Pacemaker still does not respond, check its log",
            ),
        )],
    }
}

/// Asks Pacemaker, and describes each of its settings that defeats the vote.
pub(crate) fn what_defeats_vote(socket: &Path, votequorum: Votequorum) -> Vec<String> {
    let Ok(Pacemaker::Running(settings)) = deadline::within(deadline::DOCTOR, Pacemaker::look)
    else {
        return Vec::new();
    };
    let Some(text) = harm_of_policy(&settings) else {
        return Vec::from_iter((!settings.has_fencing).then(|| NO_FENCING.to_owned()));
    };
    let situation = deadline::within(deadline::DOCTOR, || {
        Situation::look(&qdevice_socket(socket), votequorum)
    });
    let finding = Finding::warning(Code::QuorumIgnored, text, set_policy(&situation, &settings));
    vec![format!(
        "The vote does not prevent split brain yet. {}",
        with_fix(&finding)
    )]
}

fn check_policy(situation: &Situation, settings: &PacemakerSettings) -> Option<Finding> {
    Some(Finding::warning(
        Code::QuorumIgnored,
        harm_of_policy(settings)?,
        set_policy(situation, settings),
    ))
}

/// Describes a policy with which a partition without quorum does harm.
fn harm_of_policy(settings: &PacemakerSettings) -> Option<&'static str> {
    Some(match (settings.policy, settings.has_fencing) {
        (QuorumPolicy::Stop | QuorumPolicy::Fence, _) | (QuorumPolicy::Freeze, true) => {
            return None;
        }
        (QuorumPolicy::Ignore, true) => {
            "Pacemaker has no-quorum-policy=ignore, so after a split, the half without quorum can fence the other one"
        }
        (QuorumPolicy::Ignore, false) => {
            "Pacemaker has no-quorum-policy=ignore and no fencing, so after a split, both halves run the services"
        }
        (QuorumPolicy::Freeze, false) => {
            "Pacemaker has no-quorum-policy=freeze and no fencing, so after a split, both halves can run the same service"
        }
    })
}

fn check_sbd_policy(situation: &Situation, settings: &PacemakerSettings) -> Option<Finding> {
    let is_missing =
        needs_self_fencing(situation, settings) && settings.policy != QuorumPolicy::Fence;
    is_missing.then(|| {
        Finding::warning(
            Code::SbdPolicy,
            "Pacemaker relies on diskless SBD without no-quorum-policy=suicide, so one broken link \
             between nodes can make a service run twice",
            set_policy(situation, settings),
        )
    })
}

/// Whether the majority could wrongly assume that a node with stalled rings has reset itself.
///
/// Only with `suicide` does Pacemaker reset a node without first sending messages to itself. The
/// rings only stall if a third node reaches both ends of the broken link.
fn needs_self_fencing(situation: &Situation, settings: &PacemakerSettings) -> bool {
    settings.has_fencing
        && settings.has_watchdog_timeout
        && situation.site.sbd.as_ref().is_some_and(Sbd::is_diskless)
        && situation.nodes().len() >= 3
}

/// Returns the fix that sets the right policy for this cluster.
fn set_policy(situation: &Situation, settings: &PacemakerSettings) -> Fix {
    // Pacemaker 2.1.9 has renamed `suicide` to `fence`, but only the old name works everywhere.
    let policy = if needs_self_fencing(situation, settings) {
        "suicide"
    } else {
        "stop"
    };
    by_hand(format!(
        "run crm_attribute --name no-quorum-policy --update {policy}"
    ))
}

/// Finds a split that only nodes in standby win, while a node that can run the services loses.
/// Heuristics may prevent that.
fn check_standby(situation: &Situation, settings: &PacemakerSettings) -> Option<Finding> {
    let is_standby = |node: &NodeId| settings.standby.contains(node);
    let split = standby_halves(situation, settings)
        .iter()
        .filter_map(|half| rows::split(situation, half))
        .find(|split| {
            !split.go_on.is_empty()
                && split.go_on.iter().all(is_standby)
                && !split.stop.iter().all(is_standby)
                && !split.depends_on_heuristics
        })?;
    Some(Finding::warning(
        Code::StandbyWins,
        format!(
            "Pacemaker has {} in standby, but that half would win a split, leaving no node to run the services",
            words::nodes(&situation.names(), &split.go_on)
        ),
        by_hand(
            "take the nodes out of standby. Alternatively, use the heuristics command /usr/share/corosync-qdevice/prefer-active \
             so that the half running the services wins (see fencing.md in the manual)",
        ),
    ))
}

/// Returns sets of members in standby, each at most half of the partition. Every such member is in
/// one, as it may be the tie-breaker.
fn standby_halves(situation: &Situation, settings: &PacemakerSettings) -> Vec<Vec<NodeId>> {
    let mut standby = situation.members();
    let half = standby.len().div_ceil(2);
    standby.retain(|node| settings.standby.contains(node));
    if standby.is_empty() {
        return Vec::new();
    }
    standby
        .windows(half.min(standby.len()))
        .map(<[NodeId]>::to_vec)
        .collect()
}
