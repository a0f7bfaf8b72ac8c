//! Settings of the real Pacemaker that defeat the vote, each with its fix.

use super::machines::Machines;
use super::status::{Answer, SURVIVES, all_say, cure, expect_content, hand, says, until_printed};
use crate::cluster::Place;
use crate::conf::{Conf, Device};
use crate::pacemaker::service::{Resource, Service};
use crate::scenario::steps::commands::expect_partitions;
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "verdict-defeated",
            "Pacemaker ignores the quorum, and then has the winner of a tie in standby, which prefer-active lets lose",
            only_ours(defeated_vote),
        )
        .with_pacemaker()
        .release_only(),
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
        all_say(machines, "n2", Answer::AT_RISK, &["does NOT STOP", "both halves run the services"])?;
        let joined = machines.run("n2", "corosync-qdevice-tool join")?;
        ensure!(joined.contains("both halves run the services. Fix: run crm_attribute"), "{joined}");
        cure(machines, "n2", Code::QuorumIgnored, &[])?;
        says(machines, "n2", &[SURVIVES, "Pacemaker has no fencing"])?;

        machines.run("n1", "crm_attribute -N n1 -n standby -v on -l reboot")?;
        let end = hand("take the nodes out of standby", "n1", "crm_attribute -N n1 -n standby -D -l reboot");
        cure(machines, "n1", Code::StandbyWins, &[end])?;

        machines.run("n1", "crm_attribute -N n1 -n standby -v on -l forever")?;
        says(machines, "n2", &[SURVIVES, "prefer-active"])?;
        all_say(machines, "n2", Answer::SAFE, &[])?;
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../../dist/prefer-active");
        machines.run("nodes", &format!("install '{program}' /run/bin"))?;
        machines.run("nodes", r"add model: 'heuristics {\nmode: sync\nexec_active: /run/bin/prefer-active\n}'")?;
        machines.run("n1", "corosync-cfgtool -R")?;
        expect_content(machines)?;

        // With only a clone, no node is active. Node 1 would win the tie.
        let clone = r#"<resources><clone id="all"><primitive id="one" class="ocf" provider="pacemaker" type="Dummy"/></clone></resources>"#;
        machines.run("n1", &format!("cibadmin --replace --xml-text '<constraints/>'; cibadmin --replace --xml-text '{clone}'"))?;
        let list = "crm_resource --list | grep -c writer; crm_resource --locate --resource all";
        until_printed(machines, "n2", &format!("set +e; {list}"), &["0\n", "running on: n2"])?;
        machines.0.cut(&[Place::Node(1)], &[Place::Node(2)])?;
        expect_partitions(machines.0, &[1], &[2], &[2])
    })
}
