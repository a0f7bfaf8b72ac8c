//! Findings of the server's `status`, each with its fix and with the harm that it names.

use super::follow::Reader;
use super::list::Line;
use super::machines::Machines;
use super::status::{
    KEEPS_VOTE, NAGIOS, SURVIVES, expect_content, hand, lose_first_node, says, server_says,
    until_printed, with_device,
};
use crate::scenario::steps::commands::{STOP, expect_partitions};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(Machines<'_>) -> Result<()>| {
        let play = move |stage: &Stage<'_>| -> Result<Outcome> { with_device(stage, play) };
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-server-options",
            "the server has an invalid option, and then vote_handover=c",
            options,
        ),
        scenario(
            "verdict-server-keys",
            "the server loses its keys, and then moves away",
            keys,
        ),
        scenario(
            "verdict-server-votes",
            "corosync expects too many votes, which the server cannot see",
            too_many_votes,
        ),
    ]
}

/// Follows the last fix in the output of `status`. Then the server and all nodes must be content.
fn cure(machines: Machines<'_>, status: &str, lines: &[Line]) -> Result<()> {
    let (_, fix) = status.rsplit_once("Fix: ").context("no fix")?;
    let (fix, _) = fix.split_once('\n').context("no code")?;
    let here = "server";
    Reader {
        machines,
        here,
        lines,
    }
    .follow(fix)?;
    let status = machines.run(here, "corosync-qnetd-tool status || true")?;
    if status.contains("Code: daemon-stopped") {
        ensure!(status.contains("Fix: run systemctl start"), "{status}");
        machines.run(here, "systemctl start corosync-qnetd")?;
    }
    expect_content(machines)?;
    until_printed(machines, here, &format!("{NAGIOS} --qnetd"), &["OK: "]).map(drop)
}

fn options(machines: Machines<'_>) -> Result<()> {
    let nagios = format!("{NAGIOS} --qnetd");
    let invalid = "cannot start with its configured options: tls must be one of";
    machines.run("server", "options -s require")?;
    server_says(machines, &[invalid])?;
    until_printed(machines, "server", &nagios, &["WARNING: ", invalid])?;
    machines.run(
        "server",
        "systemctl stop corosync-qnetd; ! corosync-qnetd -f -s require",
    )?;
    let status = server_says(machines, &["Code: daemon-stopped", invalid])?;
    ensure!(!status.contains("systemctl start"), "{status}");
    until_printed(machines, "server", &nagios, &["CRITICAL: ", invalid])?;
    let correct = hand("correct this option", "server", "options -s req");
    cure(machines, &status, &[correct])?;

    machines.run("server", "options -s req -l 10.77.0.77")?;
    let status = server_says(machines, &["the next time it starts: -l 10.77.0.77"])?;
    cure(
        machines,
        &status,
        &[hand("undo this change", "server", "options -s req")],
    )?;

    let overlap = "both halves can be quorate for a few seconds";
    machines.run(
        "server",
        "options -s req -S vote_handover=c; systemctl restart corosync-qnetd",
    )?;
    says(machines, "n1", &[SURVIVES, overlap])?;
    let status = server_says(machines, &[KEEPS_VOTE, "Code: early-handover"])?;
    let remove = hand("remove vote_handover=c", "server", "options -s req");
    cure(machines, &status, &[remove])?;
    let text = says(machines, "n1", &[SURVIVES])?;
    ensure!(!text.contains(overlap), "{text}");
    lose_first_node(machines.0, &[2])
}

fn keys(machines: Machines<'_>) -> Result<()> {
    machines.run(
        "server",
        "corosync-qnetd-tool backup keys.tar; rm -r qnetd/nssdb",
    )?;
    server_says(machines, &[KEEPS_VOTE, "Fix: put the database back"])?;
    machines.run("server", "systemctl stop corosync-qnetd")?;
    let status = server_says(machines, &["Code: daemon-stopped", "Code: no-database"])?;
    let (status, _) = status
        .split_once(", and start it again")
        .context("no restore")?;
    let restore = [
        Line::Choose("if you have a backup"),
        Line::Word("FILE", "keys.tar --yes"),
    ];
    cure(machines, &format!("{status}\n"), &restore)?;

    machines.run(
        "server",
        "corosync-qnetd-tool backup --move moved.tar --yes",
    )?;
    let moved = "This arbiter has moved to another machine";
    let status = server_says(machines, &[moved, "Fix: leave this arbiter off"])?;
    for command in [
        "corosync-qnetd-tool status",
        "corosync-qnetd-tool doctor",
        &format!("{NAGIOS} --qnetd"),
    ] {
        let text = until_printed(machines, "server", command, &[moved])?;
        ensure!(
            !text.contains("systemctl start") && !text.contains("certutil -i"),
            "{command}: {text}"
        );
    }
    let restore = [Line::Word("FILE with the backup", "moved.tar --yes")];
    cure(machines, &status, &restore)?;
    lose_first_node(machines.0, &[2])
}

fn too_many_votes(machines: Machines<'_>) -> Result<()> {
    machines.run("nodes", "add provider: expected_votes: 4")?;
    machines.run("n1", "corosync-cfgtool -R")?;
    says(machines, "n1", &["does NOT survive the failure of n1"])?;
    lose_first_node_beside_vote(machines)
}

/// Stops node 1 of a cluster that does not survive that. The server must have promised only its own
/// vote, and keep that promise.
pub(super) fn lose_first_node_beside_vote(machines: Machines<'_>) -> Result<()> {
    let ask_node = "To see whether a cluster would survive a failure, run corosync-qdevice-tool status on its nodes.";
    let status = server_says(machines, &[KEEPS_VOTE, ask_node])?;
    let metrics = "corosync-qnetd-tool metrics";
    let page = until_printed(
        machines,
        "server",
        metrics,
        &["keeps_vote{cluster=\"test\"} 1"],
    )?;
    let nagios = machines.run("server", &format!("{NAGIOS} --qnetd || true"))?;
    let all = status.replace(ask_node, "") + &page + &nagios;
    ensure!(!all.contains("surviv"), "{all}");

    machines.run("n1", STOP)?;
    expect_partitions(machines.0, &[2], &[], &[])?;
    let vote = "client_has_vote{cluster=\"test\",node_id=\"2\"} 1";
    until_printed(machines, "server", metrics, &[vote])?;
    server_says(machines, &["has NO QUORUM"]).map(drop)
}
