//! Reads `status` and the first fix of the doctor, and makes the failure that a verdict names.

use super::follow::Reader;
use super::list::{Line, Shell};
use super::machines::Machines;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::scenario::commands::{STOP, expect_partitions, heal, reboot};
use crate::scenario::{Outcome, Stage};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;

pub(super) const SURVIVES: &str = "The cluster keeps its quorum after any single failure.";
pub(super) const KEEPS_VOTE: &str = "keeps the vote of this arbiter if any one node fails.";

/// Waits until `status` on a node has all these words. Returns its output.
pub(super) fn says(machines: Machines<'_>, node: &str, words: &[&str]) -> Result<String> {
    let text = until_printed(machines, node, "corosync-qdevice-tool status", words)?;
    ensure!(
        words.contains(&SURVIVES) || !text.contains(SURVIVES),
        "{text}"
    );
    Ok(text)
}

/// Waits until the first finding of the doctor has this code. Returns its fix.
pub(super) fn first_fix(machines: Machines<'_>, node: &str, code: Code) -> Result<String> {
    machines.until(node, code.word(), |problems| {
        problems
            .first()
            .filter(|one| one.code == code)?
            .remedy
            .clone()
            .map(String::from)
    })
}

/// Follows the first fix, after which every node must be content.
pub(super) fn cure(machines: Machines<'_>, here: &str, code: Code, lines: &[Line]) -> Result<()> {
    let fix = first_fix(machines, here, code)?;
    Reader {
        machines,
        here,
        lines,
    }
    .follow(&fix)?;
    expect_content(machines)
}

pub(super) fn expect_content(machines: Machines<'_>) -> Result<()> {
    machines.until_healthy()?;
    for id in machines.0.ids() {
        says(machines, &format!("n{id}"), &[SURVIVES])?;
    }
    Ok(())
}

pub(super) const fn hand(
    words: &'static str,
    machines: &'static str,
    command: &'static str,
) -> Line {
    Line::Hand(words, Shell { machines, command })
}

/// Plays on two nodes that have joined the server `arbiter`.
pub(super) fn with_device(
    stage: &Stage<'_>,
    play: impl FnOnce(Machines<'_>) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let machines = Machines::set_up(cluster)?;
        expect_content(machines)?;
        play(machines)
    })
}

/// Stops node 1, and waits until exactly these of the others are quorate. Then starts it again.
pub(super) fn lose_first_node(cluster: &Cluster, quorate: &[u32]) -> Result<()> {
    Machines(cluster).run("n1", STOP)?;
    expect_partitions(cluster, &cluster.ids()[1..], &[], quorate)?;
    reboot(cluster, 1)?;
    heal(cluster)
}

/// Waits until `status` on the server has all these words. Returns its output.
pub(super) fn server_says(machines: Machines<'_>, words: &[&str]) -> Result<String> {
    until_printed(machines, "server", "corosync-qnetd-tool status", words)
}

/// Waits until the output of a command has all these words, whatever its exit status. Returns the output.
pub(super) fn until_printed(
    machines: Machines<'_>,
    machine: &str,
    command: &str,
    words: &[&str],
) -> Result<String> {
    let mut text = String::new();
    let found = interrupt::until(&format!("{words:?} on {machine}"), EVENT_TIMEOUT, || {
        text = machines.run(machine, &format!("{command} || true"))?;
        Ok(words.iter().all(|one| text.contains(one)).then_some(()))
    });
    found.with_context(|| format!("{command}: {text}"))?;
    Ok(text)
}

/// Command of the plugin for Nagios.
pub(super) const NAGIOS: &str = concat!(
    "'",
    env!("CARGO_MANIFEST_DIR"),
    "/../../examples/monitoring/check_corosync_qdevice'"
);
