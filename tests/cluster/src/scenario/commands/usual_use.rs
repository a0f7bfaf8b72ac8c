//! Runs `join`, `arbiters set` and `remove` on one node after the other, and splits the cluster in
//! between and afterwards.

use crate::arbiters::addresses;
use crate::cluster::{Cluster, Place};
use crate::conf::{CLUSTER, Conf, Device, PLACE, QNETD, address_of};
use crate::interrupt;
use crate::keys::NODE_DB;
use crate::scenario::steps::administrator::{run_tool, shell, stop_arbiter};
use crate::scenario::steps::commands::{
    STOP, back_up_arbiter, conf_of, expect_partitions, expect_refusal, expect_state,
    expect_waiting, heal, on_node, places, reboot, reboot_majority, split, start_joined,
    start_without_device, token,
};
use crate::scenario::{Outcome, Scenario, Stage, only_ours};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use serde_json::json;
use std::time::Duration;

pub(super) fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::new(
            "command-join",
            "two nodes with two_node join and then remove the device, with a split after each command",
            only_ours(join_and_remove),
        ),
        Scenario::new(
            "command-arbiters",
            "arbiters set replaces the arbiter; after the first node and after the last, each half reaches another one",
            only_ours(replace_arbiter),
        )
        .release_only(),
        Scenario::new(
            "command-lms",
            "three nodes join with lms and remove it; the last node splits off inside its command, and the others reboot",
            only_ours(last_man_standing),
        )
        .release_only(),
        Scenario::new(
            "command-lost-arbiter",
            "node 2 and the arbiter are lost; node 1 joins an arbiter with another CA and takes over; node 2 follows",
            only_ours(lost_arbiter),
        )
        .release_only(),
        Scenario::new(
            "command-rename",
            "a stopped cluster gets another name, and its nodes join again with a token",
            only_ours(rename),
        )
        .release_only(),
    ]
}

fn join_and_remove(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        let original = start_without_device(cluster, " two_node: 1\n expected_votes: 2\n")?;
        let token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        let join = format!("join {token}");
        let planned = on_node(cluster, 1, &format!("{join} --dry-run"))?;
        ensure!(conf_of(cluster, 1)? == original && !has_certificates(cluster, 1)?);

        let first = on_node(cluster, 1, &join)?;
        ensure!(
            first["steps"] == planned["steps"],
            "{first} after {planned}"
        );
        expect_waiting(&first, &[2])?;
        // Node 2 still has two_node. Node 1 would win the vote, also after a reboot.
        split(cluster, &[1], &[2], &[2])?;
        reboot(cluster, 1)?;
        interrupt::pause(Duration::from_secs(3))?;
        heal(cluster)?;

        expect_state(&on_node(cluster, 2, &join)?, "voting")?;
        for id in [1, 2] {
            let again = on_node(cluster, id, &join)?;
            expect_state(&again, "voting")?;
            ensure!(again["steps"] == json!([]), "{again}");
        }
        ensure!(conf_of(cluster, 1)? == conf_of(cluster, 2)?);
        split(cluster, &[1], &[2], &[1])?;
        expect_refusal(cluster, 1, "remove --yes", "All nodes must be up")?;
        heal(cluster)?;

        expect_refusal(cluster, 1, "remove", "requires confirmation")?;
        expect_waiting(&on_node(cluster, 1, "remove --yes")?, &[2])?;
        split(cluster, &[1], &[2], &[2])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, "remove --yes")?, "removed")?;
        for id in [1, 2] {
            // Nothing proves that these nodes can fence each other.
            let plain = original.replace(" two_node: 1\n expected_votes: 2\n", "");
            ensure!(conf_of(cluster, id)? == plain && !has_certificates(cluster, id)?);
            let again = on_node(cluster, id, "remove")?;
            ensure!(again["steps"] == json!([]), "{again}");
        }
        split(cluster, &[1], &[2], &[])?;
        reboot(cluster, 1)?;
        reboot(cluster, 2)?;
        heal(cluster)
    })
}

fn replace_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let (old, new) = (QNETD.to_string(), addresses(2)[1].to_string());
        let second = cluster.add_host("second", addresses(2)[1])?;
        let set = format!("arbiters set {new}");
        expect_refusal(cluster, 1, &set, "cannot be reached")?;
        token(cluster, &second, "other", &new)?;
        expect_refusal(cluster, 1, &set, "does not accept this node")?;
        let restore = back_up_arbiter(cluster)?;
        run_tool(cluster, &second, &restore)?;

        let before = conf_of(cluster, 1)?;
        expect_waiting(&on_node(cluster, 1, &set)?, &[2])?;
        ensure!(conf_of(cluster, 1)? == before.replace(&old, &new));
        // Node 1 has the new arbiter for itself, but that does not count yet.
        cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        split(cluster, &[1], &[2], &[2])?;
        heal(cluster)?;

        expect_state(&on_node(cluster, 2, &set)?, "voting")?;
        let again = on_node(cluster, 1, &set)?;
        ensure!(again["steps"] == json!([]), "{again}");
        let listed = shell(
            cluster,
            cluster.node(1)?.host(),
            "corosync-qdevice-tool arbiters",
        )?;
        ensure!(
            listed.contains(&format!("{new}  connected, grants its vote to this node\n")),
            "{listed}"
        );
        // Node 2 has the old arbiter for itself, but that no longer counts.
        cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        shell(
            cluster,
            &second,
            &format!("iptables -w -A INPUT -s {} -j DROP", address_of(NodeId(2))),
        )?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn last_man_standing(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(3, Device::default()), |cluster, _| {
        let original = start_without_device(cluster, "")?;
        let token = token(cluster, cluster.qnetd_host(), CLUSTER, &QNETD.to_string())?;
        expect_refusal(cluster, 3, &format!("join {token}"), "add --algorithm lms")?;
        let join = format!("join {token} --algorithm lms");
        expect_waiting(&on_node(cluster, 3, &join)?, &[1, 2])?;
        expect_refusal(
            cluster,
            1,
            &format!("join {token} --algorithm ffsplit"),
            "the same --algorithm",
        )?;
        // The rebooted nodes know of no device. With the vote, node 3 would be quorate beside them.
        cluster.cut(&[Place::Node(3)], &places(&[1, 2]))?;
        reboot_majority(cluster, &[1, 2])?;
        heal(cluster)?;
        expect_waiting(&on_node(cluster, 1, &join)?, &[2])?;
        split_before(cluster, "corosync-cmapctl", "-s", 2, &[1, 3])?;
        expect_waiting(&on_node(cluster, 2, &join)?, &[1, 3])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, &join)?, "voting")?;
        split(cluster, &[1, 2], &[3], &[1, 2])?;
        heal(cluster)?;

        expect_waiting(&on_node(cluster, 1, "remove --yes")?, &[2, 3])?;
        expect_waiting(&on_node(cluster, 2, "remove --yes")?, &[1, 3])?;
        // Without the device in their files, the rebooted nodes would be quorate beside node 3.
        cluster.cut(&[Place::Node(3)], &places(&[1, 2]))?;
        reboot_majority(cluster, &[3])?;
        heal(cluster)?;
        split_before(cluster, "corosync-cfgtool", "-R", 3, &[1, 2])?;
        on_node(cluster, 3, "remove --yes")?;
        // The wrapper removes itself when it splits the network.
        shell(
            cluster,
            cluster.node(3)?.host(),
            "test ! -e /run/bin/corosync-cfgtool",
        )?;
        heal(cluster)?;
        on_node(cluster, 1, "remove --yes")?;
        expect_state(&on_node(cluster, 2, "remove --yes")?, "removed")?;
        for id in cluster.ids() {
            ensure!(conf_of(cluster, id)? == original && !has_certificates(cluster, id)?);
        }
        split(cluster, &[1, 2], &[3], &[1, 2])
    })
}

fn lost_arbiter(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let new = addresses(2)[1].to_string();
        let second = cluster.add_host("second", addresses(2)[1])?;
        let join = format!("join {}", token(cluster, &second, CLUSTER, &new)?);
        expect_refusal(cluster, 1, &join, "uses a different CA")?;
        // Node 2 is not off, but only cut off. It has the vote of the old arbiter until that ends.
        cluster.cut(&[Place::Node(1)], &[Place::Qnetd])?;
        split(cluster, &[1], &[2], &[2])?;
        expect_refusal(cluster, 1, &join, "again with --take-over")?;
        expect_partitions(cluster, &[1], &[2], &[2])?;
        stop_arbiter(cluster)?;
        expect_state(
            &on_node(cluster, 1, &format!("{join} --take-over"))?,
            "voting",
        )?;
        expect_partitions(cluster, &[1], &[2], &[1])?;
        heal(cluster)?;
        expect_state(&on_node(cluster, 2, &join)?, "voting")?;
        split(cluster, &[1], &[2], &[1])
    })
}

fn rename(stage: &Stage<'_>) -> Result<Outcome> {
    stage.with_cluster(Conf::of_nodes(2, Device::default()), |cluster, _| {
        start_joined(cluster)?;
        let token = token(cluster, cluster.qnetd_host(), "renamed", &QNETD.to_string())?;
        let join = format!("join {token}");
        for id in [1, 2] {
            let renamed =
                conf_of(cluster, id)?.replace("cluster_name: test", "cluster_name: renamed");
            cluster.node(id)?.host().write(PLACE, &renamed)?;
        }
        expect_refusal(cluster, 1, &join, "stop the cluster on all nodes")?;
        let with_certutil = format!(
            "corosync-qdevice-net-certutil --join {token} 2>&1 | grep 'a different cluster_name'"
        );
        shell(cluster, cluster.node(1)?.host(), &with_certutil)?;
        for id in [1, 2] {
            run_tool(cluster, cluster.node(id)?.host(), STOP)?;
        }
        on_node(cluster, 1, &join)?;
        expect_state(&on_node(cluster, 2, &join)?, "voting")?;
        // The guide's last step must find the old key, and leave the new one.
        for id in [1, 2] {
            let remove = format!("rm -r {NODE_DB}.old-* && test -e {NODE_DB}/key4.db");
            shell(cluster, cluster.node(id)?.host(), &remove)?;
        }
        split(cluster, &[1], &[2], &[1])
    })
}

fn has_certificates(cluster: &Cluster, id: u32) -> Result<bool> {
    Ok(cluster.node(id)?.host().outside(NODE_DB)?.exists())
}

/// Lets a node lose the others when its next command is about to run this program with this option.
fn split_before(
    cluster: &Cluster,
    program: &str,
    option: &str,
    id: u32,
    others: &[u32],
) -> Result<()> {
    let addresses: Vec<String> = others
        .iter()
        .map(|other| address_of(NodeId(*other)).to_string())
        .collect();
    let others = addresses.join(",");
    let wrapper = format!(
        "#!/bin/sh\nif [ \"$1\" = {option} ]; then\nrm /run/bin/{program}\niptables -w -A INPUT -s {others} -j DROP\n\
         iptables -w -A OUTPUT -d {others} -j DROP\nsleep 4\nfi\nPATH=${{PATH#/run/bin:}} exec {program} \"$@\"\n"
    );
    let host = cluster.node(id)?.host();
    host.write("/var/lib/corosync/wrapper", &wrapper)?;
    shell(
        cluster,
        host,
        &format!("install /var/lib/corosync/wrapper /run/bin/{program}"),
    )
    .map(drop)
}
