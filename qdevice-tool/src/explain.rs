//! Explains in sentences whether this node has the vote, and why.

use libqdevice::base::Vote;
use libqdevice::base::phrases::with_port;
use libqdevice::report::{BackingServer, ConnectionState, DeviceReport, VoteChange};
use qdevice_cli::words;
use qdevice_health::judgement::judge;
use qdevice_system::problem::fix_sentence;

/// Explains what vote a node casts and why.
pub(super) fn device(report: &DeviceReport) -> String {
    let names = &report.names();
    let server = with_port(&report.server.host, report.server.port);
    let link = match report.link.state {
        ConnectionState::Connected => format!("is connected to {server}"),
        ConnectionState::Connecting => format!("is connecting to {server}"),
        ConnectionState::ConnectFailed => format!("cannot reach {server} and will try again"),
        ConnectionState::Disconnected => format!("is not connected to {server} and will try again"),
    };
    let cast = match (report.cast.vote, report.cast.active) {
        (Vote::Ack, _) => "It has been casting the device's vote for its partition",
        (_, true) => "It has been withholding the device's vote from its partition",
        (_, false) => "It has not been casting the vote",
    };
    let ring = report.ring.map_or_else(
        || "corosync has not reported a membership yet".to_owned(),
        |ring| {
            let members = names.list(&report.membership);
            format!("it is in ring {ring} with nodes {members}")
        },
    );
    let since = report
        .history
        .last()
        .map(|last| format!(" since {}", words::local(last.at_ms)));
    let failure = report
        .link
        .last_failure
        .as_ref()
        .map(|failure| words::failure(failure, report.heading.at_ms) + ".\n");
    let health = judge(report, None).finding;
    let fix = health.remedy.map(|remedy| fix_sentence(remedy) + "\n");
    let mut text = format!(
        "{}.\n{}\n{} of cluster \"{}\" {link}; {ring}.\n{}{cast}{}.\n",
        health.text,
        fix.unwrap_or_default(),
        words::sentence(&names.phrase(report.node)),
        report.cluster,
        failure.unwrap_or_default(),
        since.unwrap_or_default(),
    );
    text.extend(report.servers.iter().map(backing_server));
    let shown = report.history.len().saturating_sub(LAST);
    text.push_str("Latest changes:\n");
    text.push_str(&history(&report.history[shown..]));
    text
}

/// Describes one of several servers.
fn backing_server(server: &BackingServer) -> String {
    let state = match (server.link.state, server.vote) {
        (ConnectionState::Connected, Vote::Ack) => "connected, grants its vote to this node",
        (ConnectionState::Connected, _) => "connected, does not grant its vote to this node",
        (_, Vote::Ack) => "not connected, but its last vote is still valid",
        (_, _) => "not connected",
    };
    let counts = if server.counts {
        ""
    } else {
        " (this arbiter is not active)"
    };
    format!("    Arbiter {}: {state}{counts}\n", server.host)
}

/// Lists the changes of a node's vote.
fn history(changes: &[VoteChange]) -> String {
    if changes.is_empty() {
        return "The vote has not changed yet.\n".to_owned();
    }
    let line = |change: &VoteChange| {
        let state = match change.new {
            Vote::Ack => "has the vote",
            Vote::Nack => "does not have the vote",
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => "is waiting for the vote",
        };
        format!(
            "{} #{}: this node {state}, because {}\n",
            words::local(change.at_ms),
            change.sequence,
            words::why(change)
        )
    };
    changes.iter().map(line).collect()
}

/// Number of latest changes that are shown.
const LAST: usize = 5;
