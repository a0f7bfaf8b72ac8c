//! Makes the situation of each finding code, follows the doctor's fix, and checks that it is cured.
//!
//! `tests/cluster/cures.txt` has the situations.

mod after_reboot;
mod evidence;
mod follow;
mod list;
mod looking;
mod lost_votes;
mod machines;
mod outlets;
mod pacemaker;
mod routine;
mod server;
mod status;
mod two_halves;
mod unloaded;
mod verdicts;
mod watchdog;

pub(in crate::scenario) use machines::Machines;
pub(in crate::scenario) use status::{cure as follow_first_fix, first_fix};

use crate::conf::{Conf, Device};
use crate::program::Side;
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result, ensure};
use follow::Reader;
use libqdevice::report::Code;
use list::{Entry, Line};
use qdevice_health::checks::Finding;

/// Name and number of nodes of each group of situations. Only the first one runs in the usual
/// suites.
const GROUPS: [(&str, u32); 8] = [
    ("usual", 2),
    ("device", 2),
    ("file", 2),
    ("votes", 2),
    ("network", 2),
    ("names", 2),
    ("certificates", 2),
    ("odd", 3),
];

#[cfg(test)]
fn is_group(name: &str) -> bool {
    GROUPS.iter().any(|(group, _)| *group == name)
}

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |(group, nodes): (&'static str, u32)| {
        let about = "each fix that a doctor proposes is followed literally, and cures its finding";
        let scenario = Scenario::new(format!("cure-{group}"), about, move |stage| {
            play(stage, group, nodes)
        });
        if group == "usual" {
            scenario
        } else {
            scenario.release_only()
        }
    };
    let groups = GROUPS.map(scenario).into_iter();
    let verdicts = [
        verdicts::scenarios(),
        two_halves::scenarios(),
        server::scenarios(),
        unloaded::scenarios(),
        lost_votes::scenarios(),
        watchdog::scenarios(),
        looking::scenarios(),
        outlets::scenarios(),
        evidence::scenarios(),
        pacemaker::scenarios(),
        after_reboot::scenarios(),
        routine::scenarios(),
    ];
    groups.chain(verdicts.into_iter().flatten()).collect()
}

fn play(stage: &Stage<'_>, group: &str, nodes: u32) -> Result<Outcome> {
    if [stage.pairing.qdevice, stage.pairing.qnetd] != [Side::Ours; 2] {
        return Ok(Outcome::LEFT_OUT);
    }
    stage.with_cluster(Conf::of_nodes(nodes, Device::default()), |cluster, _| {
        let machines = Machines::set_up(cluster)?;
        if group == "usual" {
            other_user_is_told_to_be_root(machines)?;
        }
        for entry in list::entries()?.iter().filter(|entry| entry.group == group) {
            cure(machines, entry).with_context(|| format!("code {}", entry.code))?;
        }
        Ok(())
    })
}

fn cure(machines: Machines<'_>, entry: &Entry) -> Result<()> {
    let here = entry.machine.context("no machine")?;
    for line in &entry.lines {
        if let Line::Break(shell) = line {
            machines.run(shell.machines, shell.command)?;
        }
    }
    let find = |problems: &[Finding]| {
        problems
            .iter()
            .find(|one| one.code.word() == entry.code)
            .cloned()
    };
    let fix = machines
        .until(here, "the finding", find)?
        .remedy
        .context("no fix")?;
    let lines = &entry.lines;
    Reader {
        machines,
        here,
        lines,
    }
    .follow(&fix)?;
    let cured = machines.until(here, "the end of the finding", |problems| {
        find(problems).is_none().then_some(())
    });
    cured.with_context(|| format!("after the fix: {fix}"))?;
    // Without these lines, the fix alone must make all nodes healthy.
    for line in lines {
        if let Line::After(shell) = line {
            machines.run(shell.machines, shell.command)?;
        } else if let Line::Reset = line {
            machines.reset()?;
        }
    }
    machines.until_healthy()
}

/// A user who may not look must get no finding that is not true.
fn other_user_is_told_to_be_root(machines: Machines<'_>) -> Result<()> {
    machines.until_healthy()?;
    for (machine, programs) in [
        ("n1", "corosync-qdevice-tool corosync-qdevice-net-certutil"),
        ("server", "corosync-qnetd-tool corosync-qnetd-certutil"),
    ] {
        // The packages give these directories such modes. The user may not reach the build folder
        // either.
        let prepare = format!(
            "chmod o= /run/corosync-q* $(find . -name nssdb); mkdir /run/copy; for one in {programs}; do cp $(command -v $one) /run/copy; done"
        );
        machines.run(machine, &prepare)?;
        let user = "setpriv --reuid=nobody --regid=65534 --clear-groups env PATH=/run/copy:/usr/sbin:/usr/bin";
        let problems = machines.problems_of(machine, user)?;
        machines.run(machine, "rm -r /run/copy")?;
        let is_unknown = |finding: &Finding| finding.code == Code::NoPermission;
        ensure!(
            !problems.is_empty() && problems.iter().all(is_unknown),
            "{problems:#?}"
        );
        ensure!(!machines.problems(machine)?.iter().any(is_unknown));
    }
    Ok(())
}
