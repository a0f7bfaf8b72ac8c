//! Reads `status` and the first fix of the doctor, and makes the failure that a verdict names.

use super::follow::Reader;
use super::list::{Line, Shell};
use super::machines::Machines;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::scenario::steps::commands::{STOP, expect_partitions, heal, reboot};
use crate::scenario::{Outcome, Stage};
use crate::{interrupt, reports};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;

pub(super) const SURVIVES: &str = "The cluster keeps its quorum after any single failure.";
pub(super) const KEEPS_VOTE: &str = "will keep this arbiter's vote if any one node fails.";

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
pub(in crate::scenario) fn first_fix(
    machines: Machines<'_>,
    node: &str,
    code: Code,
) -> Result<String> {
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
pub(in crate::scenario) fn cure(
    machines: Machines<'_>,
    here: &str,
    code: Code,
    lines: &[Line],
) -> Result<()> {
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
        let node = format!("n{id}");
        // Metrics and Nagios need the daemon.
        if machines.run(&node, "cat corosync.conf")?.contains("model:") {
            all_say(machines, &node, Answer::SAFE, &[])?;
        } else {
            says(machines, &node, &[SURVIVES])?;
        }
    }
    Ok(())
}

/// The verdict about a state, as programs read it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Answer {
    pub(super) survives: Option<bool>,
    pub(super) can_spare_host: bool,
    /// First word of the plugin.
    pub(super) nagios: &'static str,
}

impl Answer {
    pub(super) const SAFE: Self = Self {
        survives: Some(true),
        can_spare_host: true,
        nagios: "OK",
    };
    pub(super) const AT_RISK: Self = Self {
        survives: Some(false),
        can_spare_host: false,
        nagios: "WARNING",
    };
}

/// Waits until every outlet of a node gives this answer. `status`, `doctor`, `wait --safe` and
/// Nagios must have the reasons.
///
/// The commands get more time than usual, because the machine of a test may be busy.
pub(super) fn all_say(
    machines: Machines<'_>,
    node: &str,
    answer: Answer,
    reasons: &[&str],
) -> Result<()> {
    let ask = |command: &str, words: &[&str]| {
        until_printed(
            machines,
            node,
            &format!("corosync-qdevice-tool {command}"),
            words,
        )
    };
    let code = format!("code {}\n", u8::from(!answer.can_spare_host));
    ask(
        "wait --safe 0 && echo code 0 || echo code $?",
        &[reasons, &[&code]].concat(),
    )?;
    let survives = format!(r#""survives":{}"#, serde_json::json!(answer.survives));
    let spares = format!(r#""can_spare_host":{}"#, answer.can_spare_host);
    reports::validated(&ask("status --json --timeout 30", &[&survives, &spares])?)?;
    for command in ["status --timeout 30", "doctor"] {
        let text = ask(command, reasons)?;
        let is_good = text.contains(SURVIVES.trim_end_matches('.'));
        ensure!(
            is_good == (answer.survives == Some(true)),
            "{command}: {text}"
        );
    }
    let page = ask("metrics --timeout 30", &["corosync_qdevice_up"])?;
    let value = page
        .lines()
        .find_map(|line| line.strip_prefix("corosync_qdevice_survives_failure "));
    ensure!(value.map(|it| it == "1") == answer.survives, "{page}");
    let level = format!("{}: ", answer.nagios);
    until_printed(
        machines,
        node,
        &format!("{NAGIOS} --timeout 30"),
        &[reasons, &[&level]].concat(),
    )
    .map(drop)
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

/// Waits until the output of a command has all these words, whatever its exit status. Returns the
/// output.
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
    "/../../dist/check_corosync_qdevice'"
);
