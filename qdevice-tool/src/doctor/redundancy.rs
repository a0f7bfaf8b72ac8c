//! Finds a cluster that a single failure stops, although all its nodes and arbiters are there.

use super::situation::{Situation, members};
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::report::checks::Finding;
use libqdevice::report::{Code, SingleFailure};
use tool_common::words;

/// Returns `None` if the effect of failures is unknown.
pub(crate) fn check(situation: &Situation<'_>, conf: &CorosyncConf) -> Option<Finding> {
    let fatal = situation.fatal_failures()?;
    if fatal.is_empty() {
        return Some(Finding::ok("The cluster survives any single failure"));
    }
    let (view, names) = (situation.quorum.as_ref().ok()?, situation.names());
    let text = format!("The cluster does not survive {}", describe(&names, &fatal));
    let without_vote: Vec<NodeId> = members(view).filter(|node| !view.has_vote(*node)).collect();
    if situation.has_device() && !without_vote.is_empty() {
        let nodes = words::nodes(&names, &without_vote);
        return Some(Finding::warning(
            Code::NodeApart,
            format!("{text}, because the device casts no vote on {nodes}"),
            format!("run corosync-qdevice-tool doctor on {nodes}"),
        ));
    }
    let votes = conf.votes();
    let all = votes.node_votes()
        + if situation.has_device() {
            votes.device_votes()
        } else {
            0
        };
    let edit = situation.places.edit();
    let (cause, remedy) = if u64::from(view.expected_votes) <= all {
        (
            "its votes are spread unevenly".to_owned(),
            edit.remedy("give every node the same number of votes in quorum_votes"),
        )
    } else {
        let cause = format!(
            "it expects {} votes, but has only {all}",
            view.expected_votes
        );
        if votes.expected_at_start() > all {
            (
                cause,
                edit.remedy(&format!("set quorum.expected_votes to {all}")),
            )
        } else {
            (cause, format!("run corosync-quorumtool -e {all}"))
        }
    };
    Some(Finding::warning(
        Code::NoRedundancy,
        format!("{text}, because {cause}"),
        remedy,
    ))
}

/// Lists failures as the object of a sentence, such as `the failure of n1 or arbiter a, or a split`.
pub(crate) fn describe(names: &NodeNames, failures: &[SingleFailure]) -> String {
    let machines: Vec<String> = failures
        .iter()
        .filter_map(|failure| match failure {
            SingleFailure::Node { node } => Some(names.phrase(*node)),
            SingleFailure::Server { host } => Some(format!("arbiter {}", host.escape_debug())),
            SingleFailure::Split { .. } => None,
        })
        .collect();
    let text = match &machines[..] {
        [] => return "a split into halves".to_owned(),
        [only] => format!("the failure of {only}"),
        [some @ .., last] => format!("the failure of {} or {last}", some.join(", ")),
    };
    if machines.len() < failures.len() {
        text + ", or a split"
    } else {
        text
    }
}
