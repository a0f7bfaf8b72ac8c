//! Lets the planner and the judge of the commands review each fix that runs one of them, or takes
//! one of their steps.

use crate::refusal::{refusal, refusal_of};
use crate::setup::{dry_run, join_needs_arbiters, obstacle};
use crate::site::{Corosync, Node, Site, TWO_NODE};
use libqdevice::report::Code;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Place, Step};
use qdevice_health::remedy::Remedy;

/// The fix that loads a device or starts its daemon for the first time. The single steps would have
/// no guards.
pub(super) const JOIN: Step = Step::Join(Place::Here);

pub(super) const START_DAEMON: Step = Step::Run("systemctl start corosync-qdevice", Place::Here);

/// Replaces a fix whose command would refuse, or would do harm that a preparation avoids. Names the
/// other dangers.
///
/// `unreachable` has a finding for each arbiter that a test connection has not reached.
pub(super) fn review(site: &Site, unreachable: &[Finding], finding: &mut Finding) {
    // A site that cannot be read has a finding of its own.
    let (Ok(Some(node)), Some(fix)) = (site.node(), finding.remedy.clone()) else {
        return;
    };
    if command_in(&fix).is_none() {
        let fix = with_safe_steps(node, fix);
        finding.remedy = Some(review_steps(node, fix, finding));
        return;
    }
    let starts_device =
        fix.steps() == [JOIN] && [Code::DaemonStopped, Code::ConfNotLoaded].contains(&finding.code);
    let mut fix = review_command(site, fix, unreachable, finding);
    if starts_device && may_have_had_device(node) {
        let is_loaded = node.corosync.is_some_and(Corosync::has_device);
        let plain = if is_loaded {
            vec![START_DAEMON]
        } else {
            vec![Step::Reload, START_DAEMON]
        };
        let steps = [&[Step::IfDeviceWasUsed(plain)], fix.steps()].concat();
        fix = fix.with_steps(steps);
    }
    finding.remedy = Some(fix);
}

/// Returns the first step that runs one of our commands, and the name of that command.
fn command_in(fix: &Fix) -> Option<(&Step, &'static str)> {
    fix.steps().iter().find_map(|step| {
        let names = [
            (matches!(step, Step::Enrol { .. } | Step::Join(_)), "join"),
            (*step == Step::MoveArbiter, "arbiters set"),
            (*step == Step::Remove, "remove"),
        ];
        let (_, name) = names.into_iter().find(|(is_it, _)| *is_it)?;
        Some((step, name))
    })
}

/// Returns the fix, or the preparation that its command needs.
fn review_command(site: &Site, fix: Fix, unreachable: &[Finding], finding: &mut Finding) -> Fix {
    let Some(preparation) = preparation_for(site, &fix, unreachable, finding) else {
        return fix;
    };
    let is_join = matches!(command_in(&fix), Some((Step::Join(_), _)));
    let must_enrol = matches!(preparation.steps().first(), Some(Step::Enrol { .. }));
    if !is_join || !must_enrol || concerns_every_node(&preparation) {
        return postpone(fix, preparation);
    }
    // Enrolling runs `join` with a token, which may need a preparation of its own.
    let enrolment = preparation;
    match preparation_for(site, &enrolment, unreachable, finding) {
        Some(preparation) => postpone(enrolment, preparation),
        None => enrolment,
    }
}

/// Returns the steps to show for a fix whose command needs a preparation.
///
/// The preparation usually replaces the fix, because the next run of `doctor` proposes it again.
/// That does not work after a preparation on every node, which leaves the cluster stopped: `doctor`
/// would then advise starting it. In that case the fix directly follows the preparation.
fn postpone(fix: Fix, preparation: Fix) -> Fix {
    if !concerns_every_node(&preparation) {
        return preparation;
    }
    let mut steps = preparation.steps().to_vec();
    steps.pop();
    steps.extend_from_slice(fix.steps());
    fix.with_steps(steps)
}

fn concerns_every_node(preparation: &Fix) -> bool {
    preparation.steps().last() == Some(&Step::AgainOnEveryNode)
}

/// Returns what must be done before the command in a fix can run, or `None` if it can run now.
/// Adds the reason or the dangers to the text of the finding.
fn preparation_for(
    site: &Site,
    fix: &Fix,
    unreachable: &[Finding],
    finding: &mut Finding,
) -> Option<Fix> {
    let (step, command) = command_in(fix)?;
    let is_join = matches!(step, Step::Join(_));
    let repair = unreachable.first().and_then(|cause| cause.remedy.clone());
    let refusal = match (dry_run(site, step), repair) {
        (Err(error), _) => refusal_of(error),
        (Ok(_), Some(repair)) if is_join && join_needs_arbiters(site, unreachable.len()) => {
            refusal("It needs to reach the arbiter", repair)
        }
        (Ok(dangers), _) => {
            for danger in dangers {
                add(
                    finding,
                    &format!("The command {command} will ask for confirmation: \"{danger}\""),
                );
            }
            return None;
        }
    };
    add(
        finding,
        &format!(
            "The command {command} cannot be run yet. {}",
            refusal.reason
        ),
    );
    Some(refusal.fix)
}

/// Whether `join` may withhold a vote that the cluster has had, and needs. Only the administrator
/// knows.
///
/// The C daemon stores nothing, and our daemon forgets its arbiters when a reload removes the
/// device.
fn may_have_had_device(node: Node<'_>) -> bool {
    let (daemon, Some(corosync)) = (&node.site.daemon, node.corosync) else {
        return false;
    };
    let may_need_vote = corosync.has_device() || !corosync.view.quorate;
    node.lacks_first_wait() && (daemon.has_voted || may_need_vote && !node.absent().is_empty())
}

/// Leaves the steps that bring a new device into use to the next diagnosis, which proposes `join`.
/// Keeps `two_node` beside sbd.
fn with_safe_steps(node: Node<'_>, fix: Fix) -> Fix {
    let is_unloaded =
        node.conf.text.has_device() && node.corosync.is_some_and(|it| !it.has_device());
    let is_unused = !node.has_used_device() && !node.site.daemon.process.answers();
    let mut steps = Vec::new();
    for mut step in fix.steps().iter().cloned() {
        if step == Step::Reload && is_unloaded || step == Step::RestartDaemons && is_unused {
            steps.push(Step::Again);
            break;
        }
        if let Step::Edit(remedy, _) | Step::EditShared(remedy) = &mut step {
            // A running sbd does not notice that the key is deleted.
            if *remedy == Remedy::Remove(TWO_NODE) && node.site.sbd.is_some() {
                *remedy = Remedy::Set(TWO_NODE, "0".to_owned());
            }
        }
        steps.push(step);
    }
    fix.with_steps(steps)
}

/// Returns the fix, or postpones it if its reload or restart would end the quorum, or let sbd reset
/// the nodes.
fn review_steps(node: Node<'_>, fix: Fix, finding: &mut Finding) -> Fix {
    let Some(refusal) = obstacle(node, &fix, finding.code) else {
        return fix;
    };
    add(
        finding,
        &format!("The fix cannot be applied yet. {}", refusal.reason),
    );
    refusal.fix
}

fn add(finding: &mut Finding, sentence: &str) {
    finding.text = format!("{}. {sentence}", finding.text);
}
