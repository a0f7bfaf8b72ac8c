//! Formats the reports of the daemon as tables.

use libqdevice::base::phrases::with_port;
use libqdevice::base::{NodeId, NodeNames, NodeState, Vote};
use libqdevice::report::{
    CommandEnd, CommandResult, DeviceReport, HeuristicsRun, Moment, QuorumView, VoteChange,
    VoterReport,
};
use qdevice_cli::table::{certificates, pairs, result, table};
use qdevice_cli::words;
use qdevice_health::judgement::judge;

/// Shows a node, then the configured nodes of its cluster.
pub(crate) fn node(report: &DeviceReport, width: u16) -> String {
    let now = report.heading.at_ms;
    let link = &report.link;
    let cast = &report.cast;
    let when =
        |at: Option<Moment>| at.map_or("never".to_owned(), |at| words::ago(at, now) + " ago");
    let vote = match (cast.vote, cast.active) {
        (Vote::Ack, _) => "ACK",
        (_, true) => "NACK",
        (_, false) => "wait",
    };
    let node = words::cell(report.node, report.names().get(report.node));
    let mut rows = vec![
        ("Node", format!("{node} of cluster {}", report.cluster)),
        ("Health", judge(report, None).state.word().to_owned()),
        (
            "Arbiter",
            with_port(&report.server.host, report.server.port),
        ),
        ("State", link.state.word().to_owned()),
        ("Last echo reply", when(link.echo_reply_at_ms)),
        ("Algorithm", report.server.algorithm.word().to_owned()),
        ("Vote", vote.to_owned()),
        ("Last poll", when(cast.last_poll_at_ms)),
        ("Heuristics", result(report.heuristics.latest).to_owned()),
        (
            "Ring",
            report.ring.map_or("-".to_owned(), |ring| ring.to_string()),
        ),
        (
            "Quorum",
            if report.quorate { "quorate" } else { "blocked" }.to_owned(),
        ),
        ("Expected votes", report.expected_votes.to_string()),
    ];
    if let Some(failure) = &link.last_failure {
        let text = format!("{}: {}", when(Some(failure.at_ms)), failure.text);
        rows.push(("Last failure", text));
    }
    rows.extend(certificates(&report.certificates));
    format!("{}\n{}", pairs(width, &rows), nodes(report, width))
}

fn nodes(report: &DeviceReport, width: u16) -> String {
    let state_of = |id: NodeId| {
        let known = report.quorum_nodes.iter().find(|node| node.id == id);
        let state = known.and_then(|node| node.state);
        state.map_or("-", NodeState::word)
    };
    let rows = report.configured.iter().map(|node| {
        let in_ring = if report.membership.contains(&node.id) {
            "yes"
        } else {
            "no"
        };
        let note = if node.id == report.node {
            "this node"
        } else {
            ""
        };
        let name = words::cell(node.id, node.name.as_ref());
        let cells = [&name, in_ring, state_of(node.id), note];
        cells.map(str::to_owned).to_vec()
    });
    table(
        width,
        &["NODE", "IN RING", "VOTEQUORUM", ""],
        rows.collect(),
    )
}

/// Shows the state of votequorum.
pub(crate) fn quorum(names: &NodeNames, view: &QuorumView, width: u16) -> String {
    let quorate = if view.quorate { "quorate" } else { "blocked" };
    let rows = [
        ("votequorum", quorate.to_owned()),
        ("Expected votes", view.expected_votes.to_string()),
        ("Highest expected", view.highest_expected.to_string()),
        ("Total votes", view.total_votes.to_string()),
        ("Quorum", view.quorum.to_string()),
        ("Device votes", view.device_votes.to_string()),
        ("Flags", view.flags.join(", ")),
    ];
    let row = |node: &VoterReport| {
        vec![
            words::cell(node.id, names.get(node.id)),
            node.votes.to_string(),
            node.state.word().to_owned(),
            node.device.join(", "),
        ]
    };
    let nodes = view.nodes.iter().map(row).collect();
    let header = ["NODE", "VOTES", "STATE", "DEVICE"];
    format!("{}\n{}", pairs(width, &rows), table(width, &header, nodes))
}

/// Shows the results of the last heuristics run.
pub(crate) fn heuristics(run: &HeuristicsRun, width: u16) -> String {
    let Some(ended) = run.ended_at_ms else {
        return "No heuristics have run.\n".to_owned();
    };
    let row = |command: &CommandResult| {
        let end = match (command.end, command.status, command.signal) {
            (CommandEnd::Exited, Some(status), _) => format!("status {status}"),
            (CommandEnd::Killed, _, Some(signal)) => format!("signal {signal}"),
            (CommandEnd::NotStarted, ..) => command.error.clone().unwrap_or_default(),
            (CommandEnd::Exited | CommandEnd::Killed | CommandEnd::Unfinished, ..) => {
                "not finished".to_owned()
            }
            (CommandEnd::Unknown, ..) => "unknown".to_owned(),
        };
        vec![
            command.name.clone(),
            if command.pass { "pass" } else { "fail" }.to_owned(),
            end,
            format!("{}ms", command.took_ms),
            command.stderr.last().cloned().unwrap_or_default(),
        ]
    };
    let rows = run.commands.iter().map(row).collect();
    format!(
        "{}\n{}",
        pairs(width, &[("Last run", words::local(ended))]),
        table(
            width,
            &["COMMAND", "RESULT", "END", "TOOK", "LAST LINE"],
            rows
        )
    )
}

/// Shows the changes of the vote.
pub(crate) fn history(changes: &[VoteChange], width: u16) -> String {
    let row = |change: &VoteChange| {
        vec![
            change.sequence.to_string(),
            words::local(change.at_ms),
            change.old.as_str().to_owned(),
            change.new.as_str().to_owned(),
            change.ring.map_or("-".to_owned(), |ring| ring.to_string()),
            words::why(change).to_owned(),
        ]
    };
    let rows = changes.iter().map(row).collect();
    table(
        width,
        &["NO", "WHEN", "FROM", "TO", "RING", "BECAUSE"],
        rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn node_fits_into_80_columns() {
        for width in [80, 200] {
            let captured = include_str!("../captured/node.txt");
            assert_eq!(node(&fixture::device(), width), captured);
        }
    }

    #[test]
    fn shows_last_line_of_heuristics_commands() {
        let shown = heuristics(&fixture::run(), 80);
        let captured = include_str!("../captured/heuristics.txt");
        // The first line has the local time.
        assert_eq!(
            shown.lines().skip(1).collect::<Vec<_>>(),
            captured.lines().skip(1).collect::<Vec<_>>()
        );
    }
}
