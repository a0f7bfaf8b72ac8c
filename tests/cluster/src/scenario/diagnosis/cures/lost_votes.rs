//! Verdicts about a member whose device casts no vote: the failure that they name, and the fix.

use super::machines::Machines;
use super::status::{
    KEEPS_VOTE, SURVIVES, cure, expect_content, hand, lose_first_node, says, server_says,
};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::scenario::steps::administrator::edit;
use crate::scenario::steps::commands::{STOP, quick_token, reboot, start_without_device};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::Result;
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-revoked",
            "the certificate of node 2 is revoked",
            revoked,
        ),
        scenario(
            "verdict-lms",
            "one of three nodes has no vote, and then a removal is left half done",
            last_man_standing,
        ),
        scenario(
            "verdict-stranger",
            "node 3 uses the arbiter before the other nodes have its entry",
            stranger,
        ),
    ]
}

/// Plays on nodes that have joined with lms. Their certificates have the names of the nodes.
fn with_nodes(
    stage: &Stage<'_>,
    count: u32,
    play: impl FnOnce(Machines<'_>) -> Result<()>,
) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(count, Device::default()), |cluster, _| {
        let machines = Machines(cluster);
        start_without_device(cluster, "")?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("corosync-qdevice-tool join {token} --algorithm lms");
        machines.run("nodes", &join)?;
        expect_content(machines)?;
        play(machines)
    })
}

fn revoked(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, |machines| {
        let revoke = format!("corosync-qnetd-tool certs revoke {CLUSTER} --node n2 --yes");
        machines.run("server", &revoke)?;
        let words = [
            "does NOT survive the failure of n1",
            "Fix: run corosync-qdevice-tool doctor",
        ];
        says(machines, "n2", &words)?;
        lose_first_node(machines.0, &[])?;
        cure(machines, "n2", Code::WrongCertificate, &[])?;
        lose_first_node(machines.0, &[2])
    })
}

fn last_man_standing(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, |machines| {
        let cluster = machines.0;
        machines.run("n3", "systemctl stop corosync-qdevice")?;
        let harm =
            "After the failure of n1 or n2, the cluster stays quorate, but n3 has NO QUORUM.";
        says(machines, "n1", &[harm, "Code: node-apart"])?;
        server_says(machines, &[KEEPS_VOTE, "Code: node-apart"])?;
        lose_first_node(cluster, &[2])?;
        cure(machines, "n1", Code::NodeApart, &[])?;
        lose_first_node(cluster, &[2, 3])?;

        for node in ["n1", "n2", "n3", "n2"] {
            machines.run(node, "corosync-qdevice-tool remove --yes")?;
        }
        says(
            machines,
            "n1",
            &["the removal of the device is not finished"],
        )?;
        cure(machines, "n1", Code::DaemonStopped, &[])?;
        machines.run("nodes", "! grep device corosync.conf")?;
        lose_first_node(cluster, &[2, 3])
    })
}

fn stranger(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, |machines| {
        let cluster = machines.0;
        machines.run("nodes", STOP)?;
        let third = " node {\n  ring0_addr: 10.77.0.3\n  name: n3\n  nodeid: 3\n }\n";
        for id in [1, 2] {
            edit(cluster, id, |text| text.replace(third, ""))?;
            reboot(cluster, id)?;
        }
        says(machines, "n1", &[SURVIVES])?;
        reboot(cluster, 3)?;
        says(machines, "n1", &["It is unknown", "Code: name-shared"])?;
        let copy = r#"cp corosync.conf "$N1"; cp corosync.conf "$N2""#;
        let lines = [hand("give every node the same corosync.conf", "n3", copy)];
        cure(machines, "n1", Code::NameShared, &lines)?;
        lose_first_node(cluster, &[2, 3])
    })
}
