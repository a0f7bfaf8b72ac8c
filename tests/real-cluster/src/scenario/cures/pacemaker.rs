//! Settings of the real Pacemaker that defeat the vote, each with its fix.

use super::machines::Machines;
use super::status::{SURVIVES, cure, expect_content, hand, says};
use crate::conf::{Conf, Device};
use crate::pacemaker::service::{Resource, Service};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "verdict-defeated",
            "Pacemaker ignores the quorum, and then has the winner of a split in standby",
            only_ours(defeated_vote),
        )
        .with_pacemaker()
        .by_name_only(),
    ]
}

fn defeated_vote(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        Machines::set_up(cluster)?;
        let mut service = Service::prepare(cluster, Resource::on(2))?;
        service.start()?;
        let machines = Machines(service.cluster());
        expect_content(machines)?;

        machines.run("n1", "crm_attribute -n no-quorum-policy -v ignore; crm_attribute -n stonith-enabled -v false")?;
        says(machines, "n2", &["does NOT STOP", "both halves run the services"])?;
        cure(machines, "n2", Code::QuorumIgnored, &[])?;
        says(machines, "n2", &[SURVIVES, "Pacemaker has no fencing"])?;

        machines.run("n1", "crm_attribute -N n1 -n standby -v on -l reboot")?;
        let end = hand("end the standby", "n1", "crm_attribute -N n1 -n standby -D -l reboot");
        cure(machines, "n1", Code::StandbyWins, &[end])?;

        machines.run("n1", "crm_attribute -N n1 -n standby -v on -l forever")?;
        says(machines, "n2", &["only nodes in STANDBY", "prefer-active"])?;
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../../dist/prefer-active");
        machines.run("nodes", &format!("install '{program}' /run/bin"))?;
        machines.run("nodes", r"add model: 'heuristics {\nmode: sync\nexec_active: /run/bin/prefer-active\n}'")?;
        machines.run("n1", "corosync-cfgtool -R")?;
        expect_content(machines)
    })
}
