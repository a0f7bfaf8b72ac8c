//! The fact behind the first advice of each fix.
//!
//! An administrator acts on the first advice, so it asserts that the fault may be where it points.

use super::claim::{Case, Claim, bad, cause, good, seen};
use super::phrases::{has_ended_daemon, has_no_node, is_alone, is_separated};
use super::truth::Daemon;

/// Advice that points to no fault.
pub(super) const NEUTRAL: [&str; 3] = [
    "run corosync-qdevice-tool",
    "run corosync-qnetd-tool",
    "wait a few seconds",
];

/// Returns the claims of the words that begin a fix.
///
/// Advice that follows from the last attempt to connect may be as old as a silent connection.
/// Advice on a problem that keeps returning refers to its earlier occurrences.
pub(super) fn claims() -> Vec<Claim> {
    vec![
        good("check this node's network first", hears_no_host),
        good("check the network connection of {n} first", hears_no_host),
        good("check the network of {n}", hears_no_host),
        good("check that corosync-qnetd is running on {a}", |it| {
            !it.truth.may_use(it.node, it.arbiter) || it.machine().is_congested
        }),
        bad("start {n}", |it| it.is_absent()),
        bad("bring back {n} or", |it| it.is_absent()),
        bad("reduce the load on the link", |it| {
            let mut arbiters = it.truth.all_arbiters();
            it.machine().is_congested || arbiters.any(|one| !it.truth.could_connect(it.node, one))
        }),
        cause("find out why {n} is stalling", |it| {
            it.machine().daemon == Daemon::Stalled
        }),
        good("repair the network between the nodes", is_split),
        cause("check the network between the nodes", |it| {
            it.any(is_separated)
        }),
        cause("check the network between {n} and", has_bad_link),
        cause("check the network between this arbiter and", |it| {
            it.any(has_bad_link)
        }),
        cause("check the state of {n}", |it| {
            it.is_absent() || it.lacks_quorum()
        }),
        cause("check the power and the network connection of {n}", |it| {
            it.is_absent()
        }),
        seen("check the nodes now", has_no_node),
        // The other nodes see only that a daemon has ended before its node has left.
        cause(
            "if this is not planned start the cluster on {n}",
            has_ended_daemon,
        ),
        cause("if this is not planned start the cluster on its", |it| {
            it.any(|it| it.machine().daemon == Daemon::Stopped)
        }),
    ]
}

/// Whether the node is alone, and no arbiter host accepts or refuses its connections.
///
/// An attempt to connect to a stalled arbiter ends with the same timeout as one to a dead host.
fn hears_no_host(case: &Case<'_>) -> bool {
    let answers = |arbiter: usize| {
        let host = &case.truth.arbiters[arbiter];
        host.is_up && host.daemon != Daemon::Stalled && case.machine().paths[arbiter].is_open
    };
    let is_heard = case.truth.all_arbiters().any(answers) && !case.machine().is_congested;
    is_alone(case) && !is_heard
}

/// Whether the network separates the node from another one that is up.
fn is_split(case: &Case<'_>) -> bool {
    let mut nodes = case.truth.all_nodes();
    nodes.any(|other| case.truth.nodes[other].is_up && !case.truth.could_meet(case.node, other))
}

/// Whether the link between the node and an arbiter fails, or one of its ends is silent.
fn has_bad_link(case: &Case<'_>) -> bool {
    let is_silent = |daemon| matches!(daemon, Daemon::Stalled | Daemon::Gone);
    let mut arbiters = case.truth.all_arbiters();
    case.machine().is_congested
        || is_silent(case.machine().daemon)
        || arbiters.any(|one| {
            !case.machine().paths[one].is_open || is_silent(case.truth.arbiters[one].daemon)
        })
}
