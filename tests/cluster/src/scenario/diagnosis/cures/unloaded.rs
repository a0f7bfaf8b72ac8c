//! Verdicts about a file that differs from the running corosync: the reboot that they name, and the
//! fix.

use super::follow::Reader;
use super::machines::{Machines, PRIVATE_ETC};
use super::status::{cure, expect_content, first_fix, hand, lose_first_node, says, with_device};
use crate::scenario::steps::commands::{STOP, expect_partitions, heal, reboot};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name, about, play: fn(&Stage<'_>) -> Result<Outcome>| {
        Scenario::new(name, about, only_ours(play)).release_only()
    };
    vec![
        scenario(
            "verdict-unloaded",
            "the file of node 1 loses its provider, and then gets another port",
            unloaded_edits,
        ),
        scenario(
            "verdict-proxmox",
            "the local file differs from the shared one, and a node has not joined",
            edited_copy,
        ),
        scenario(
            "verdict-proxmox-device",
            "only the local files have the device, so a reboot takes it away",
            device_in_copy,
        ),
    ]
}

fn unloaded_edits(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let cluster = machines.0;
        machines.run("n1", "sed -i /provider:/d corosync.conf")?;
        let fix = first_fix(machines, "n1", Code::ConfConflict)?;
        ensure!(!fix.contains("stop the cluster"), "{fix}");
        cure(machines, "n1", Code::ConfConflict, &[])?;

        let edit = r"add cluster_name 'interface {\nlinknumber: 0\nmcastport: 5415\n}'";
        let undo = "cp joined.conf corosync.conf";
        machines.run("n1", edit)?;
        let words = [
            "It is unknown",
            "mcastport to 5415, but corosync is running with 5405",
        ];
        says(machines, "n1", &words)?;
        reboot(cluster, 1)?;
        expect_partitions(cluster, &[1], &[2], &[2])?;
        machines.run("n1", undo)?;
        reboot(cluster, 1)?;
        expect_content(machines)?;

        machines.run("n1", edit)?;
        let lines = [hand("undo this change", "n1", undo)];
        cure(machines, "n1", Code::ConfNotLoaded, &lines)?;
        reboot(cluster, 1)?;
        heal(cluster)
    })
}

fn edited_copy(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        machines.run("nodes", PRIVATE_ETC)?;
        machines.run("nodes", "mkdir /etc/pve && cp corosync.conf /etc/pve")?;
        expect_content(machines)?;
        machines.run(
            "n1",
            "add cluster_name token_retransmits_before_loss_const: 5",
        )?;
        says(
            machines,
            "n1",
            &[
                "It is unknown",
                "a reboot would change corosync.conf",
                "Code: proxmox-copy",
            ],
        )?;
        cure(machines, "n1", Code::ProxmoxCopy, &[])?;

        // A node gets the device with the shared file, but no certificate.
        machines.run("n2", "systemctl stop corosync-qdevice; systemctl disable corosync-qdevice; rm -r qdevice/net/nssdb")?;
        let text = says(
            machines,
            "n2",
            &["has not joined", "corosync-qnetd-tool token"],
        )?;
        lose_first_node(machines.0, &[])?;
        let (_, fix) = text.split_once("Fix: ").context("no fix")?;
        Reader {
            machines,
            here: "n2",
            lines: &[],
        }
        .follow(fix)?;
        expect_content(machines)?;
        lose_first_node(machines.0, &[2])
    })
}

/// Reboots node 2 as Proxmox VE does: pmxcfs copies the shared file before corosync starts.
fn reboot_with_shared_file(machines: Machines<'_>) -> Result<()> {
    let boot = "cp /etc/pve/corosync.conf . && systemctl start corosync";
    machines.run("n2", &format!("{STOP} && {boot}"))?;
    heal(machines.0)
}

fn device_in_copy(stage: &Stage<'_>) -> Result<Outcome> {
    with_device(stage, |machines| {
        let (cluster, conf) = (machines.0, machines.0.conf());
        let without_device = conf.to_string().replace(&conf.device.to_string(), "");
        machines.run("nodes", PRIVATE_ETC)?;
        machines.run(
            "nodes",
            &format!("mkdir /etc/pve && printf %s '{without_device}' >/etc/pve/corosync.conf"),
        )?;
        let words = [
            "After a reboot, this node will have NO DEVICE",
            "Code: proxmox-copy",
        ];
        says(machines, "n2", &words)?;
        reboot_with_shared_file(machines)?;
        lose_first_node(cluster, &[])?;

        machines.run("n2", "cp joined.conf corosync.conf")?;
        reboot(cluster, 2)?;
        heal(cluster)?;
        let share = "cp corosync.conf /etc/pve";
        let lines = [hand(
            "make the same edit in the file that all nodes share",
            "nodes",
            share,
        )];
        cure(machines, "n2", Code::ProxmoxCopy, &lines)?;
        reboot_with_shared_file(machines)?;
        expect_content(machines)?;
        lose_first_node(cluster, &[2])
    })
}
