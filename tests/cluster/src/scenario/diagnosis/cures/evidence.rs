//! Findings need evidence: the time of a file is none.

use super::status::{SURVIVES, expect_content, says, with_device};
use crate::sbd::{self, Sbd};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "verdict-edited-sbd",
            "the file of the real sbd changes: only a short timeout in it is a finding",
            only_ours(edited_sbd),
        )
        .with_pacemaker()
        .release_only(),
    ]
}

fn edited_sbd(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        sbd::install(machines.0)?;
        machines.run("n1", "echo SBD_WATCHDOG_TIMEOUT=35 >/etc/default/sbd")?;
        let sbd = Sbd::start(machines.0.node(1)?.host())?;
        says(machines, "n1", &[SURVIVES])?;
        machines.run(
            "n1",
            "echo SBD_DELAY_START=71 >>/etc/default/sbd; touch corosync.conf",
        )?;
        expect_content(machines)?;
        machines.run("n1", "sed -i s/=35/=5/ /etc/default/sbd")?;
        says(machines, "n1", &["SBD can RESET this node"])?;
        sbd.stop()
    })
}
