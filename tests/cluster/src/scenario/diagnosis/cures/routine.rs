//! The journals and the doctors during routine work, and the order of the lines after faults.

use super::machines::Machines;
use super::status::{expect_content, says, server_says, until_printed, with_device};
use crate::cluster::Place;
use crate::conf::{Conf, Device, QNETD};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::{Code, Severity};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "routine",
            "set-up, boots, reloads, an update and rewritten files: no journal has a warning, and no doctor a finding",
            only_ours(routine),
        ),
        Scenario::new(
            "journal-order",
            "the arbiter is away, and then a node loses a split: its journal says so in that order",
            only_ours(order),
        ),
    ]
}

const REWRITE: &str = r#"for file in corosync.conf $(find . -path '*nssdb/*' -type f); do
    [ ! -e "$file" ] || { cp -p "$file" copy; mv copy "$file"; touch "$file"; }; done"#;

fn routine(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let machines = Machines(cluster);
        set_up(machines)?;
        let by_address = format!("corosync-qdevice-tool arbiters set {QNETD}");
        let (stop, start) = ("systemctl stop corosync", "systemctl start corosync");
        let reload = "kill -HUP $(cat /run/corosync-q*/*.pid)";
        for steps in [
            &[("n1", stop), ("n1", start)][..],
            &[("n2", stop), ("n2", start)],
            &[
                ("n1", "corosync-cfgtool -R"),
                ("nodes", reload),
                ("server", reload),
            ],
            // An update of the packages restarts the daemons.
            &[("server", "systemctl restart corosync-qnetd")],
            &[("nodes", "systemctl restart corosync-qdevice")],
            &[("nodes", REWRITE), ("server", REWRITE)],
            &[("nodes", &by_address)],
            &[("nodes", "corosync-qdevice-tool arbiters set arbiter")],
            &[("nodes", stop), ("nodes", start)],
        ] {
            for (machine, command) in steps {
                machines.run(machine, command)?;
            }
            expect_calm(machines).with_context(|| format!("after {steps:?}"))?;
        }
        Ok(())
    })
}

fn set_up(machines: Machines<'_>) -> Result<()> {
    let join = machines.prepare_join()?;
    machines.run("n1", &join)?;
    let waiting = ["Code: joining", "once all nodes join"];
    server_says(machines, &waiting)?;
    let text = says(machines, "n1", &waiting)?;
    ensure!(
        text.lines()
            .any(|line| line.starts_with("1 n1") && line.ends_with("waiting")),
        "{text}"
    );
    let problems = machines.problems("server")?;
    ensure!(
        matches!(&problems[..], [only] if (only.code, only.severity) == (Code::Joining, Severity::Warning)),
        "{problems:#?}"
    );
    machines.run("n2", &join)?;
    expect_calm(machines)
}

fn expect_calm(machines: Machines<'_>) -> Result<()> {
    expect_content(machines)?;
    machines.until("server", "no problem", |problems| {
        problems.is_empty().then_some(())
    })?;
    for machine in ["n1", "n2", "server"] {
        let journal = machines.run(machine, "journal")?;
        let is_alarm = |line: &str| {
            ["warning", "error", "crit"]
                .iter()
                .any(|level| line.starts_with(level))
        };
        ensure!(
            journal.contains("info ") && !journal.lines().any(is_alarm),
            "{machine}: {journal}"
        );
    }
    Ok(())
}

fn order(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let (away, lost, back) = (
            "warning This node is not connected to arbiter",
            "warning This node has lost the vote and its quorum, because it has lost contact with n1",
            "notice  This node has the vote and its quorum again",
        );
        machines.run("server", "systemctl stop corosync-qnetd")?;
        until_printed(machines, "n2", "journal", &[away])?;
        machines.run("server", "systemctl start corosync-qnetd")?;
        expect_content(machines)?;
        machines.0.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        until_printed(machines, "n2", "journal", &[lost])?;
        machines.0.heal()?;
        until_printed(machines, "n2", "journal", &[back])?;
        // The daemon logs all remaining counts when it stops.
        let journal = machines.run("n2", "systemctl stop corosync-qdevice; journal")?;
        let places = [away, "Can't connect", "Connected to qnetd", lost, back]
            .map(|words| journal.rfind(words));
        ensure!(
            places.is_sorted() && journal.contains("(repeated "),
            "{journal}"
        );
        Ok(())
    })
}
