//! The wait after `join`: no node casts its first vote before the nodes count the same arbiters.

use crate::arbiters::addresses;
use crate::cluster::{Cluster, EVENT_TIMEOUT, Place, QNETD_NAME};
use crate::conf::{CLUSTER, Conf, Device, PLACE, QNETD};
use crate::program::{Program, Side};
use crate::scenario::steps::administrator::{run_tool, script, watch_for_split_brain};
use crate::scenario::steps::commands::{
    back_up_arbiter, expect_partitions, expect_refusal, expect_state, expect_waiting, heal,
    on_node, places, quick_token, split, start_without_device, token, type_on,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use crate::{disk, interrupt};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "join-two-arbiters",
            "two nodes join with the tokens of different arbiters, and split at once",
            only_ours(two_arbiters),
        ),
        Scenario::new(
            "join-left-registration",
            "a failed C daemon has left node 2 registered beside two_node; node 1 joins, and the nodes split",
            only_ours(left_registration),
        )
        .against_c()
        .release_only(),
        Scenario::new(
            "join-apart-c-arbiter",
            "node 1 joins a C arbiter without reaching node 2, which restarts and gets the vote again",
            only_ours(apart_at_c_arbiter),
        )
        .against_c()
        .release_only(),
        Scenario::new(
            "join-full-disk",
            "join refuses on a full disk; a disk that fills up later is named on both nodes, which vote when it has space",
            only_ours(full_disk),
        ),
        Scenario::new(
            "join-overtaken",
            "node 1 joins while the join of node 2 waits for the arbiter",
            only_ours(overtaken),
        )
        .release_only(),
        Scenario::new(
            "join-one-of-three",
            "a node that has lost its device joins one of three arbiters, and is told to add the others",
            only_ours(one_of_three),
        )
        .release_only(),
        Scenario::new(
            "join-two-names",
            "two nodes join one arbiter under different names; they vote, say so, and agree after the fix",
            only_ours(two_names),
        )
        .release_only(),
        Scenario::new(
            "join-two-spellings",
            "two nodes join one arbiter, one of them in capitals and with a dot; they agree, also on a third spelling",
            only_ours(two_spellings),
        )
        .release_only(),
    ]
}

fn two_arbiters(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, " two_node: 1\n")?;
        let address = addresses(2)[1];
        let second = cluster.add_host("second", address)?;
        let first_token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let second_token = token(cluster, &second, CLUSTER, &address.to_string())?;
        expect_waiting(&on_node(cluster, 1, &format!("join {first_token}"))?, &[2])?;
        // The command would wait until the nodes have agreed.
        let join =
            format!("corosync-qdevice-tool join {second_token} >/dev/null 2>&1 </dev/null &");
        run_tool(cluster, cluster.node(2)?.host(), &join)?;
        wait_for_report(cluster, 2, "a connection", |now| {
            now["link"]["state"] == "connected"
        })?;
        interrupt::pause(Duration::from_secs(2))?;
        cluster.cut(&places(&[1]), &places(&[2]))?;
        watch_for_split_brain(cluster)?;

        heal(cluster)?;
        wait_for_report(cluster, 1, "the vote", |now| now["cast"]["vote"] == "ack")?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn left_registration(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, " two_node: 1\n")?;
        let c_daemon = cluster
            .programs()
            .path(Side::C, Program::Qdevice)
            .map_err(anyhow::Error::msg)?;
        let start = format!(
            "mkdir -p /run/corosync-qdevice; '{}' -f",
            c_daemon.display()
        );
        let failed = cluster.node(2)?.host().run("sh", &["-c", &start])?;
        ensure!(failed.code == Some(1), "{failed:?}");
        let quorum = on_node(cluster, 2, "quorum")?;
        ensure!(quorum.to_string().contains("registered"), "{quorum}");

        let token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let first = on_node(cluster, 1, &format!("join {token}"))?;
        split(cluster, &[1], &[2], &[2])?;
        expect_waiting(&first, &[2])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, &format!("join {token}"))?, "voting")?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn apart_at_c_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let _arbiter = cluster.run_qnetd(Side::C, QNETD_NAME, &[])?;
        cluster.cut(&places(&[1]), &places(&[2]))?;
        type_on(cluster, 2, "systemctl start corosync-qdevice")?;
        expect_partitions(cluster, &[2], &[], &[2])?;

        let joined = on_node(cluster, 1, "join")?;
        expect_waiting(&joined, &[2])?;
        ensure!(joined["notes"].to_string().contains("repair the network"));
        type_on(cluster, 2, "systemctl stop corosync-qdevice corosync")?;
        type_on(cluster, 2, "systemctl start corosync-qdevice")?;
        expect_partitions(cluster, &[1], &[2], &[2])?;

        heal(cluster)?;
        wait_for_report(cluster, 1, "the vote", |now| now["cast"]["vote"] == "ack")?;
        Ok(())
    })
}

fn full_disk(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, " two_node: 1\n")?;
        let first = cluster.node(1)?.host();
        disk::mount_small(first)?;
        // corosync exits if it cannot store the id of a new ring, so that file needs its space
        // before the disk is full.
        first.succeed("fallocate", &["-l", "8", "/var/lib/corosync/ringid_1"])?;
        disk::fill(first)?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("join {token}");
        expect_refusal(cluster, 1, &join, "No space left on device")?;

        disk::free(first)?;
        expect_waiting(&on_node(cluster, 1, &join)?, &[2])?;
        disk::fill(first)?;
        // The command would wait for the vote.
        let join = format!("corosync-qdevice-tool {join} >/dev/null 2>&1 </dev/null &");
        run_tool(cluster, cluster.node(2)?.host(), &join)?;
        for id in cluster.ids() {
            wait_for_report(cluster, id, "the full disk", |now| {
                now["health"]["state"] == "cannot-store"
            })?;
        }
        disk::free(first)?;
        wait_for_agreement(cluster)
    })
}

fn overtaken(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, " two_node: 1\n")?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("corosync-qdevice-tool join {token} >/dev/null 2>&1 </dev/null &");
        let second = cluster.node(2)?.host();
        cluster.cut(&places(&[2]), &[Place::Qnetd])?;
        run_tool(cluster, second, &join)?;
        interrupt::until("the call of node 2", EVENT_TIMEOUT, || {
            let sockets = second.succeed("ss", &["-Htn", "state", "syn-sent"])?;
            Ok(sockets.contains(":5403").then_some(()))
        })?;
        run_tool(cluster, cluster.node(1)?.host(), &join)?;
        wait_for_report(cluster, 1, "a connection", |now| {
            now["link"]["state"] == "connected"
        })?;
        cluster.join(&places(&[2]), &[Place::Qnetd])?;
        wait_for_agreement(cluster)
    })
}

fn one_of_three(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let original = start_without_device(cluster, "")?;
        let token = quick_token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("join {token}");
        on_node(cluster, 1, &join)?;
        on_node(cluster, 2, &join)?;
        let (restore, all) = (back_up_arbiter(cluster)?, addresses(3));
        let start = format!("mkdir -p qnetd && {restore} && systemctl start corosync-qnetd");
        let copies = [
            cluster.add_host("second", all[1])?,
            cluster.add_host("third", all[2])?,
        ];
        for copy in &copies {
            run_tool(cluster, copy, &start)?;
        }
        let set = format!("arbiters set {} {} {}", all[0], all[1], all[2]);
        on_node(cluster, 1, &set)?;
        expect_state(&on_node(cluster, 2, &set)?, "voting")?;

        let host = cluster.node(2)?.host();
        let stop = "systemctl stop corosync-qdevice && systemctl stop corosync";
        run_tool(cluster, host, stop)?;
        host.write(PLACE, &original)?;
        run_tool(cluster, host, "systemctl start corosync")?;
        heal(cluster)?;
        let again = on_node(cluster, 2, &join)?;
        ensure!(again["notes"].to_string().contains(&set), "{again}");
        expect_state(&on_node(cluster, 2, &set)?, "voting")?;
        wait_for_agreement(cluster)
    })
}

fn two_names(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, "")?;
        for id in cluster.ids() {
            let host = cluster.node(id)?.host();
            host.set_names(&format!("{QNETD} arbiter\n"))?;
        }
        let by_name = token(cluster, cluster.qnetd_host(), CLUSTER, "arbiter")?;
        let by_address = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        on_node(cluster, 1, &format!("join {by_name}"))?;
        let second = on_node(cluster, 2, &format!("join {by_address}"))?;
        expect_state(&second, "voting")?;

        let set = format!("arbiters set {QNETD}");
        let fix = format!("on n1, run corosync-qdevice-tool {set}");
        let notes = second["notes"].to_string();
        ensure!(
            notes.contains(&fix) && notes.contains("this node has the vote of"),
            "{second}"
        );
        wait_for_report(cluster, 2, "a warning", |now| {
            now["health"]["code"] == "changing-arbiters" && now["health"]["remedy"] == fix
        })?;

        // Without an agreement, the daemon waits until the other node counts the same arbiter. So
        // nothing asks.
        expect_state(&on_node(cluster, 1, &set)?, "voting")?;
        wait_for_agreement(cluster)?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn two_spellings(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_without_device(cluster, "")?;
        let server = cluster.qnetd_host();
        let tokens = [
            quick_token(cluster, server, CLUSTER, "q.example")?,
            token(cluster, server, CLUSTER, "Q.Example.")?,
        ];
        for (id, token) in (1..).zip(tokens) {
            let host = cluster.node(id)?.host();
            host.set_names(&format!("{QNETD} q.example q.example.\n"))?;
            on_node(cluster, id, &format!("join {token}"))?;
        }
        wait_for_agreement(cluster)?;

        // The node needs the vote while its daemon restarts with a spelling that the agreement does
        // not have.
        split(cluster, &[1], &[2], &[1])?;
        expect_state(&on_node(cluster, 1, "arbiters set Q.EXAMPLE")?, "voting")?;
        expect_partitions(cluster, &[1], &[2], &[1])?;
        heal(cluster)?;
        wait_for_agreement(cluster)
    })
}

fn wait_for_agreement(cluster: &Cluster) -> Result<()> {
    for id in cluster.ids() {
        wait_for_report(cluster, id, "an agreement", |now| {
            now["health"]["state"] == "healthy" && now["agreement"]["is_configured"] == true
        })?;
    }
    Ok(())
}

/// Waits until the daemon of a node runs and its report matches.
fn wait_for_report(
    cluster: &Cluster,
    id: u32,
    goal: &str,
    matches: impl Fn(&Value) -> bool,
) -> Result<Value> {
    let command = script(cluster, "corosync-qdevice-tool -s --json");
    interrupt::until(&format!("{goal} on node {id}"), EVENT_TIMEOUT, || {
        let ended = cluster.node(id)?.host().run("sh", &["-c", &command])?;
        Ok(serde_json::from_str(&ended.stdout).ok().filter(&matches))
    })
}
