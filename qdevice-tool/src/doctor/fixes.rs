//! Lets the planner and the judge of the commands review each fix that names one of them.

use super::new_device::{WITH_FFSPLIT, WITH_LMS};
use crate::setup::{Proposal, dry_run};
use crate::site::Site;
use libqdevice::base::Algorithm;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;

/// Replaces a fix whose command would refuse, or would do harm that a preparation avoids. Names the other dangers.
pub(super) fn review(site: &Site, finding: &mut Finding) {
    let Some(remedy) = &finding.remedy else {
        return;
    };
    // A site that cannot be read has a finding of its own. The fix of `joining` is for other nodes.
    let (Ok(Some(_)), false) = (site.node(), finding.code == Code::Joining) else {
        return;
    };
    let Some((proposal, command)) = proposal(remedy) else {
        return;
    };
    let objections = match dry_run(site, proposal) {
        Ok(dangers) => dangers,
        Err(refusal) => vec![format!("{refusal:#}")],
    };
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
        return;
    }
    finding.text = text;
}

/// Returns the command that the first alternative of a fix names for this node.
fn proposal(remedy: &str) -> Option<(Proposal, &'static str)> {
    let ends = [". If ", ". Or "]
        .into_iter()
        .filter_map(|end| remedy.find(end));
    let first = &remedy[..ends.min().unwrap_or(remedy.len())];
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
