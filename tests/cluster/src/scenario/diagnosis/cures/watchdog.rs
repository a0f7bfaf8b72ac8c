//! Verdicts about SBD: the reset that they name, and the fix.

use super::follow::Reader;
use super::machines::PRIVATE_ETC;
use super::status::{expect_content, first_fix, hand, says, with_device};
use crate::sbd::{self, Sbd};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;
use libqdevice::report::Code;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-watchdog",
            "the timeout of an sbd that starts with corosync is too short, and then has a unit",
            watchdog,
        ),
        scenario(
            "verdict-reset",
            "sync_timeout outgrows the timeout of the real sbd, which then would reset its node",
            reset,
        )
        .with_pacemaker(),
    ]
}

fn watchdog(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        machines.run("n1", PRIVATE_ETC)?;
        let folder = "/etc/systemd/system/corosync.service.requires";
        machines.run("n1", &format!("mkdir -p {folder} && ln -sf unit {folder}/sbd.service && echo SBD_WATCHDOG_TIMEOUT=5 >/etc/default/sbd"))?;
        says(
            machines,
            "n1",
            &[
                "SBD can RESET this node",
                "set SBD_WATCHDOG_TIMEOUT=35 in /etc/default/sbd",
            ],
        )?;
        machines.run("n1", "echo SBD_WATCHDOG_TIMEOUT=35s >/etc/default/sbd")?;
        expect_content(machines)
    })
}

fn reset(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let cluster = machines.0;
        sbd::install(cluster)?;
        machines.run("nodes", "echo SBD_WATCHDOG_TIMEOUT=35s >/etc/default/sbd")?;
        let first = Sbd::start(cluster.node(1)?.host())?;
        expect_content(machines)?;

        machines.run("nodes", "add model: sync_timeout: 40000")?;
        machines.run(
            "nodes",
            "corosync-cfgtool -R; systemctl restart corosync-qdevice",
        )?;
        says(machines, "n1", &["SBD can RESET this node"])?;
        let fix = first_fix(machines, "n1", Code::Watchdog)?;
        first.wait_for_log("Would have fenced")?;
        first.stop()?;

        let set = "echo SBD_WATCHDOG_TIMEOUT=45 >/etc/default/sbd";
        let lines = &[hand(
            "set SBD_WATCHDOG_TIMEOUT=45 in /etc/default/sbd",
            "nodes",
            set,
        )];
        let here = "n1";
        Reader {
            machines,
            here,
            lines,
        }
        .follow(&fix)?;
        expect_content(machines)?;
        // The log of node 1 still has the reset.
        let second = Sbd::start(cluster.node(2)?.host())?;
        expect_content(machines)?;
        second.expect_no_reset(Duration::from_secs(51))
    })
}
