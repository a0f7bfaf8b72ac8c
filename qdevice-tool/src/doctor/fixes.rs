//! Lets the planner and the judge of the commands review each fix that names one of them, or takes one of their steps.

use super::conf::RESTART_DEVICE;
use super::new_device::{WITH_FFSPLIT, WITH_LMS};
use crate::setup::{Obstacle, Proposal, StepsByHand, dry_run, join_needs_arbiters, obstacle};
use crate::site::{Corosync, Node, Site, TWO_NODE};
use libqdevice::base::Algorithm;
use libqdevice::corosync_conf::Remedy;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;

/// The fix that loads a device or starts its daemon for the first time. The single steps would have no guards.
pub(super) const JOIN: &str = "run corosync-qdevice-tool join";

/// Replaces a fix whose command would refuse, or would do harm that a preparation avoids. Names the other dangers.
///
/// `unreachable` has a finding for each arbiter that a test connection has not reached.
pub(super) fn review(site: &Site, unreachable: &[Finding], finding: &mut Finding) {
    let Some(remedy) = &finding.remedy else {
        return;
    };
    // A site that cannot be read has a finding of its own. The fix of `joining` is for other nodes.
    let (Ok(Some(node)), false) = (site.node(), finding.code == Code::Joining) else {
        return;
    };
    let Some((proposal, command)) = named_command(remedy) else {
        finding.remedy = Some(with_safe_steps(node, remedy));
        return review_steps(node, finding);
    };
    let starts_device =
        remedy == JOIN && [Code::DaemonStopped, Code::ConfNotLoaded].contains(&finding.code);
    review_command(site, proposal, command, unreachable, finding);
    if starts_device && may_have_had_device(node) {
        finding.remedy = finding.remedy.take().map(|join| start_or(node, &join));
    }
}

fn review_command(
    site: &Site,
    proposal: Proposal,
    command: &str,
    unreachable: &[Finding],
    finding: &mut Finding,
) {
    let remedy = finding.remedy.as_deref().unwrap_or_default();
    let mut objections = match dry_run(site, proposal) {
        Ok(dangers) => dangers,
        Err(refusal) => vec![format!("{refusal:#}")],
    };
    if let Some(fix) = unreachable.first().and_then(|cause| cause.remedy.as_ref()) {
        if proposal == Proposal::Join && join_needs_arbiters(site, unreachable.len()) {
            objections.push(format!("It needs the arbiter. Fix: {fix}"));
        }
    }
    let mut text = finding.text.clone();
    for objection in objections {
        let objection = objection.replace("This command", "It");
        let Some((reason, fix)) = objection.split_once(". Fix: ") else {
            let danger = objection.trim_end_matches('.');
            text = format!("{text}. The command {command} will ask for consent. {danger}");
            continue;
        };
        finding.text = format!(
            "{}. The command {command} must wait. {reason}",
            finding.text
        );
        // The site is another one after the preparation, so the doctor must judge again. But it would start a stopped cluster.
        let next = if fix.ends_with("Then run this command on every node") {
            remedy
        } else {
            "run this command again"
        };
        finding.remedy = Some(format!("{}. Then {next}", preparation(fix)));
        // The preparation can be the same command with a token.
        if let (Proposal::Join, Some((enrol @ Proposal::Enrol(_), _))) =
            (proposal, named_command(fix))
        {
            review_command(site, enrol, command, unreachable, finding);
        }
        return;
    }
    finding.text = text;
}

/// Whether `join` may withhold a vote that the cluster has had, and needs. Only the administrator knows.
///
/// The C daemon stores nothing, and our daemon forgets its arbiters when a reload removes the device.
fn may_have_had_device(node: Node<'_>) -> bool {
    let (daemon, Some(corosync)) = (&node.site.daemon, node.corosync) else {
        return false;
    };
    let may_need_vote = corosync.has_device() || !corosync.view.quorate;
    node.lacks_first_wait() && (daemon.has_voted || may_need_vote && !node.absent().is_empty())
}

/// Offers the plain start beside the fix that leads to `join`.
fn start_or(node: Node<'_>, join: &str) -> String {
    let reload = if node.corosync.is_some_and(Corosync::has_device) {
        ""
    } else {
        "run corosync-cfgtool -R, then "
    };
    format!(
        "if all nodes have run with this device, and none has run without it since, {reload}run systemctl start \
         corosync-qdevice. Otherwise that could cause split brain, so the vote must wait for all nodes: {join}"
    )
}

/// Leaves the steps that bring a new device into use to the next diagnosis, which proposes `join`. Keeps `two_node` beside sbd.
fn with_safe_steps(node: Node<'_>, remedy: &str) -> String {
    let mut remedy = remedy.to_owned();
    if node.site.sbd.is_some() {
        // A running sbd does not notice that the key is deleted.
        let (remove, set) = (
            Remedy::Remove(TWO_NODE),
            Remedy::Set(TWO_NODE, "0".to_owned()),
        );
        remedy = remedy.replace(&remove.to_string(), &set.to_string());
    }
    let is_unloaded =
        node.conf.text.has_device() && node.corosync.is_some_and(|it| !it.has_device());
    let reload = first_alternative(&remedy).find(", then run corosync-cfgtool -R");
    match reload {
        Some(at) if is_unloaded => format!("{}. {AGAIN}", &remedy[..at]),
        _ if !node.has_used_device() && !node.site.daemon.process.answers() => {
            remedy.replace(RESTART_DEVICE, AGAIN)
        }
        _ => remedy,
    }
}

const AGAIN: &str = "Then run this command again";

/// Postpones a fix whose reload or restart would end the quorum, or let sbd reset the nodes.
fn review_steps(node: Node<'_>, finding: &mut Finding) {
    let Some(remedy) = &finding.remedy else {
        return;
    };
    let (reason, remedy) = match obstacle(node.site, steps_of(node, remedy)) {
        Some(Obstacle::Absent(nodes)) => (
            format!("It could end the quorum while this partition is without {nodes}"),
            format!(
                "start {nodes}, but only with a working network to this node. Then run this command again. If the services may \
                 stop, you need not wait: {remedy}"
            ),
        ),
        // The fix of that finding is the preparation itself.
        Some(Obstacle::Watchdog(found)) if finding.code != Code::Watchdog => (
            format!("After a reload, {}", found.harm),
            format!("{}. Then run this command again", found.fix),
        ),
        Some(Obstacle::Watchdog(_)) | None => return,
    };
    finding.text = format!("{}. The fix must wait. {reason}", finding.text);
    finding.remedy = Some(remedy);
}

/// Returns the steps that the first alternative of a fix names.
fn steps_of(node: Node<'_>, remedy: &str) -> StepsByHand {
    let first = first_alternative(remedy);
    let conflicts = node.conf.text.conflicts().into_iter();
    let is_named = |edit: &Remedy| edit.keys().iter().any(|key| first.contains(key));
    StepsByHand {
        edits: conflicts.map(|it| it.remedy).filter(is_named).collect(),
        // Proxmox VE reloads the shared file by itself.
        reloads: first.contains("corosync-cfgtool -R") || first.contains("corosync.conf.new"),
        restarts_daemon: first.contains("systemctl restart corosync-qdevice"),
        stops_cluster: first.contains("stop the cluster"),
    }
}

fn first_alternative(remedy: &str) -> &str {
    let ends = [". If ", ". Or "]
        .into_iter()
        .filter_map(|end| remedy.find(end));
    &remedy[..ends.min().unwrap_or(remedy.len())]
}

/// Returns the command that the first alternative of a fix names for this node.
fn named_command(remedy: &str) -> Option<(Proposal, &'static str)> {
    let first = first_alternative(remedy);
    if first.starts_with("on ") || first.starts_with("if ") {
        return None;
    }
    let options = [
        (WITH_LMS, Algorithm::Lms),
        (WITH_FFSPLIT, Algorithm::FfSplit),
    ];
    let algorithm = options
        .into_iter()
        .find_map(|(option, algorithm)| first.contains(option).then_some(algorithm));
    let commands = [
        ("qnetd-tool token", Proposal::Enrol(algorithm), "join"),
        ("qdevice-tool join", Proposal::Join, "join"),
        ("qdevice-tool remove", Proposal::Remove, "remove"),
        (
            "qdevice-tool arbiters set HOST",
            Proposal::Move,
            "arbiters set",
        ),
    ];
    let mut named = commands.into_iter();
    let (_, proposal, command) = named.find(|(words, ..)| first.contains(words))?;
    Some((proposal, command))
}

/// Returns the fix of a refusal without its last step, which is to repeat the command.
fn preparation(fix: &str) -> &str {
    let ends = [
        ", then run this command",
        ". Then run this command",
        ", then this command",
    ];
    let end = ends.into_iter().filter_map(|end| fix.find(end)).min();
    fix[..end.unwrap_or(fix.len())].trim_start_matches("first ")
}
