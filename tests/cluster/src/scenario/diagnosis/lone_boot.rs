//! Tests what `join` and `doctor` say about a node that boots alone despite `wait_for_all`, and the
//! setting that they propose.

use crate::cluster::EVENT_TIMEOUT;
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::interrupt;
use crate::scenario::steps::administrator::{edit, run_tool};
use crate::scenario::steps::commands::{
    STOP, expect_partitions, heal, quick_token, reboot, start_without_device,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new(
        "wfa-lone-boot",
        "two nodes with two_node and wait_for_all join; node 2 boots alone, before and after expected_votes is set",
        only_ours(play),
    )]
}

const ADVICE: &str = "set quorum.expected_votes to 3";
const DOCTOR: &str = "corosync-qdevice-tool doctor";
const WAIT: &str = "corosync-qdevice-tool wait 30";

fn play(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let run = |id, command: &str| run_tool(cluster, cluster.node(id)?.host(), command);
        let boot_alone = |quorate: &[u32]| {
            run(2, STOP)?;
            expect_partitions(cluster, &[1], &[], &[1])?;
            run(1, STOP)?;
            reboot(cluster, 2)?;
            interrupt::until("the vote on node 2", EVENT_TIMEOUT, || {
                let votes = run(2, "corosync-quorumtool -s || true")?;
                Ok(votes.contains("A,V,").then_some(()))
            })?;
            expect_partitions(cluster, &[2], &[], quorate)
        };
        start_without_device(cluster, " two_node: 1\n wait_for_all: 1\n")?;
        let arbiter = cluster.qnetd_host();
        let token = quick_token(cluster, arbiter, CLUSTER, &QNETD.to_string())?;
        let join = format!("corosync-qdevice-tool join {token} 2>&1");
        for (id, command) in [(1, &*join), (2, &join), (2, DOCTOR)] {
            let text = run(id, command)?;
            ensure!(text.contains(ADVICE), "{text}");
        }
        boot_alone(&[2])?;
        reboot(cluster, 1)?;
        run(1, WAIT)?;

        for id in [1, 2] {
            edit(cluster, id, |text| {
                text.replace(" wait_for_all", " expected_votes: 3\n wait_for_all")
            })?;
        }
        run(1, "corosync-cfgtool -R")?;
        let text = run(2, DOCTOR)?;
        ensure!(!text.contains(ADVICE), "{text}");
        boot_alone(&[])?;

        // The drawback: even both nodes wait for the arbiter.
        run(2, STOP)?;
        run_tool(cluster, arbiter, "systemctl stop corosync-qnetd")?;
        reboot(cluster, 1)?;
        reboot(cluster, 2)?;
        expect_partitions(cluster, &[1, 2], &[], &[])?;
        run_tool(cluster, arbiter, "systemctl start corosync-qnetd")?;
        heal(cluster)
    })
}
