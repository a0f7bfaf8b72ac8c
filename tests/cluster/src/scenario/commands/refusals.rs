//! Runs `join`, `arbiters set` and `remove` where they must refuse, ask, or name a way out.

use crate::arbiters::addresses;
use crate::cluster::{EVENT_TIMEOUT, Place};
use crate::conf::{CLUSTER, Conf, Device, QNETD};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::program::Side;
use crate::scenario::steps::administrator::{run_tool, shell, stop_arbiter};
use crate::scenario::steps::commands::{
    STOP, expect_partitions, expect_refusal, expect_state, expect_waiting, expect_warning, heal,
    on_node, places, reboot, reboot_majority, split, start_joined, token, with_nodes,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "command-port",
            "a second server runs on another port of the arbiter; the nodes change to it only after the first has stopped",
            only_ours(change_port),
        )
        .release_only(),
        Scenario::new(
            "command-half-joined",
            "node 2 dies before it has joined; node 1 takes over, and node 2 joins later",
            only_ours(half_joined),
        )
        .release_only(),
        Scenario::new(
            "command-stopped-daemon",
            "three nodes with lms remove the device while one daemon is stopped but enabled; then all reboot in a split",
            only_ours(remove_with_stopped_daemon),
        )
        .release_only(),
        Scenario::new(
            "command-half-removed",
            "two of three nodes with lms have removed the device; the third joins again, and the others reboot in a split",
            only_ours(join_after_half_removal),
        )
        .release_only(),
        Scenario::new(
            "command-forced",
            "join asks before it ends a forced vote",
            only_ours(end_forced_vote),
        )
        .release_only(),
    ]
}

fn change_port(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let arguments = [
            "-f",
            "-p",
            "5404",
            "-S",
            "lock_file=/run/second.pid",
            "-S",
            "local_socket_file=/run/second.sock",
            "-S",
            "state_file=/var/lib/corosync/second.json",
        ];
        let program = cluster.programs().ours.join("corosync-qnetd");
        let second = Daemon::start(cluster.qnetd_host(), &program, &arguments)?;
        interrupt::until("a reply of the second arbiter", EVENT_TIMEOUT, || {
            let status = cluster.qnetd_tool(Side::Ours, &["-s", "-p", "/run/second.sock"])?;
            Ok((status.code == Some(0)).then_some(()))
        })?;
        let set = format!("arbiters set {QNETD}:5404");
        let confirmed = format!("{set} --yes");
        expect_refusal(cluster, 1, &confirmed, "is still responding")?;
        stop_arbiter(cluster)?;
        expect_warning(
            cluster,
            1,
            &set,
            "cannot all change the port at the same moment",
        )?;
        // Node 2 may still have a lease of the first server, so the state can be "voting" or
        // "waiting".
        let first = on_node(cluster, 1, &confirmed)?;
        ensure!(
            first["notes"]
                .to_string()
                .contains("un the same command on"),
            "{first}"
        );
        split(cluster, &[1], &[2], &[1])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, &confirmed)?, "voting")?;
        split(cluster, &[1], &[2], &[1])?;
        second.kill()
    })
}

fn half_joined(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 2, " two_node: 1\n", |cluster, join| {
        // The option does not pass over a node that runs.
        expect_waiting(
            &on_node(cluster, 1, &format!("{join} --take-over --yes"))?,
            &[2],
        )?;
        run_tool(cluster, cluster.node(2)?.host(), STOP)?;
        expect_partitions(cluster, &[1], &[], &[])?;
        for command in ["remove --yes", "force-quorum --yes", "take-over --yes"] {
            expect_refusal(cluster, 1, command, "join --take-over")?;
        }
        let advice = run_tool(
            cluster,
            cluster.node(1)?.host(),
            "corosync-qdevice-tool doctor --json || true",
        )?;
        ensure!(advice.contains("join --take-over"), "{advice}");
        expect_refusal(cluster, 1, "join --take-over", "must be powered off")?;
        expect_state(&on_node(cluster, 1, "join --take-over --yes")?, "voting")?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        on_node(cluster, 2, join)?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, join)?, "voting")?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn remove_with_stopped_daemon(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        for id in cluster.ids() {
            on_node(cluster, id, &format!("{join} --algorithm lms"))?;
        }
        run_tool(
            cluster,
            cluster.node(3)?.host(),
            "systemctl stop corosync-qdevice",
        )?;
        expect_waiting(&on_node(cluster, 1, "remove --yes")?, &[2, 3])?;
        let second = on_node(cluster, 2, "remove --yes")?;
        ensure!(
            second["notes"].to_string().contains("merely stopped"),
            "{second}"
        );
        expect_waiting(&second, &[1, 3])?;
        let third = cluster.node(3)?.host();
        shell(
            cluster,
            third,
            "mkdir -p /run/corosync-qdevice && touch /run/corosync-qdevice/interrupted",
        )?;
        on_node(cluster, 3, "remove --yes")?;
        shell(
            cluster,
            third,
            "test ! -e /run/corosync-qdevice/interrupted",
        )?;
        on_node(cluster, 1, "remove --yes")?;
        cluster.cut(&[Place::Node(3)], &places(&[1, 2]))?;
        reboot(cluster, 3)?;
        reboot_majority(cluster, &[1, 2])
    })
}

fn join_after_half_removal(stage: &Stage<'_>) -> Result<Outcome> {
    with_nodes(stage, 3, "", |cluster, join| {
        for id in cluster.ids() {
            on_node(cluster, id, &format!("{join} --algorithm lms"))?;
        }
        for id in [3, 1, 2, 1] {
            on_node(cluster, id, "remove --yes")?;
        }
        let joined = on_node(cluster, 3, "join")?;
        cluster.cut(&[Place::Node(3)], &places(&[1, 2]))?;
        reboot_majority(cluster, &[1, 2])?;
        expect_waiting(&joined, &[1, 2])
    })
}

fn end_forced_vote(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let new = addresses(2)[1].to_string();
        let second = cluster.add_host("second", addresses(2)[1])?;
        let join = format!(
            "join {} --take-over",
            token(cluster, &second, CLUSTER, &new)?
        );
        run_tool(cluster, cluster.node(2)?.host(), STOP)?;
        stop_arbiter(cluster)?;
        expect_partitions(cluster, &[1], &[], &[])?;
        on_node(cluster, 1, "force-quorum --yes")?;
        expect_refusal(cluster, 1, &join, "cancels the forced vote")?;
        expect_partitions(cluster, &[1], &[], &[1])?;
        expect_state(&on_node(cluster, 1, &format!("{join} --yes"))?, "voting")
    })
}
