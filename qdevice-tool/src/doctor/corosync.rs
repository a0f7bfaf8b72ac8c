//! Finds out why corosync does not run on this node or on another one.

use crate::site::{COROSYNC, MASKED_FIX};
use libqdevice::base::NodeId;
use libqdevice::report::Code;
use libqdevice::report::checks::Finding;
use std::fs;
use std::process::Command;
use tool_common::doctor::no_permission;

/// State of the process of a corosync that does not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Process {
    Stopped,
    /// It is stopped, and systemd must not start it.
    Masked,
    Running,
    /// It may run, because it answers only to root.
    Closed,
}

pub(super) fn process() -> Process {
    if !rustix::process::geteuid().is_root() {
        return Process::Closed;
    }
    let name = fs::read_to_string("/run/corosync.pid")
        .and_then(|id| fs::read_to_string(format!("/proc/{}/comm", id.trim())));
    if name.is_ok_and(|name| name == "corosync\n") {
        Process::Running
    } else if COROSYNC.is_masked() {
        Process::Masked
    } else {
        Process::Stopped
    }
}

/// Describes a corosync that does not answer. `why` is the error of the request.
pub(super) fn without_answer(process: Process, why: &str) -> Finding {
    let text = format!("corosync does not answer: {why}");
    match process {
        Process::Stopped => {
            Finding::error(Code::CorosyncStopped, text, "run systemctl start corosync")
        }
        Process::Masked => Finding::error(Code::CorosyncStopped, "corosync is masked", MASKED_FIX),
        Process::Running => Finding::error(
            Code::CheckFailed,
            text,
            "run this command again in some seconds. If corosync still does not answer, run systemctl restart corosync corosync-qdevice",
        ),
        Process::Closed => no_permission("corosync"),
    }
}

/// Finds that corosync has exited because of the `config_version` that its file still has.
///
/// Only its log shows that. [C: exec/cmap.c, `cmap_sync_activate`]
pub(super) fn outdated_here(log: &str, version: u64) -> Option<Finding> {
    let end = format!(") is different than my config version ({version})");
    let newer = log.lines().rev().find_map(|line| {
        let (_, rest) = line.split_once("Received config version (")?;
        rest.split_once(&end)?.0.parse::<u64>().ok()
    })?;
    Some(Finding::error(
        Code::ConfOutdated,
        format!(
            "corosync.conf on this node is outdated: it has config_version {version}, and the other nodes have {newer}. So \
             corosync exits when it meets them"
        ),
        format!(
            "copy corosync.conf from a running node to this node, then run {START}. If this node was removed from the \
             cluster, leave it stopped instead"
        ),
    ))
}

/// Describes an absent node that has last run with a lower `config_version` than this one.
pub(super) fn outdated_there(node: &str, its: u64, own: u64) -> Finding {
    Finding::warning(
        Code::ConfOutdated,
        format!(
            "corosync on {node} has last run with config_version {its}, and this node has {own}. It cannot return with \
             the older corosync.conf"
        ),
        format!("copy corosync.conf from this node to {node}, then run {START} on {node}"),
    )
}

const START: &str = "systemctl restart corosync corosync-qdevice";

/// Returns the `config_version` that a node has last sent. corosync keeps it after the node has left.
pub(super) fn last_version(node: NodeId) -> Option<u64> {
    let key = format!("runtime.members.{node}.config_version");
    let output = Command::new("corosync-cmapctl")
        .args(["-g", &key])
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.rsplit_once(" = ")?.1.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_log_line_does_not_count_for_a_newer_file() {
        let log = "[CMAP  ] Received config version (14) is different than my config version (3)! Exiting\n";
        let found = outdated_here(log, 3).unwrap();
        assert!(
            found
                .text
                .contains("config_version 3, and the other nodes have 14")
        );
        assert_eq!(outdated_here(log, 14), None);
    }
}
